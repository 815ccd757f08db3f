"""Reports what the checks of spare nodes have found (`crm.core.controller.spare_checks`)."""

from collections.abc import Iterator

from crm.admin.commands.resources import Cleanup
from crm.cib.records import reprobes
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Step
from crm.health.row import Level
from crm.policy.model import ClusterState, Node, Primitive
from crm.policy.reasons.words import listed
from crm.policy.reprobe_triggers import Situation


def read(state: ClusterState) -> Iterator[Finding]:
    """Yield a warning for each finding on a node that is online."""
    situation = Situation(state, [])
    for node in state.nodes:
        for name, finding in reprobes.findings(node.attributes) if node.online else ():
            alike = situation.instances.get(name, [])
            if (
                alike
                and finding is not reprobes.Finding.REPAIRED
                and not any(node in each.active_nodes for each in alike)
            ):
                yield _notice(alike[0], node, finding)


def _notice(rsc: Primitive, node: Node, finding: reprobes.Finding) -> Finding:
    name = rsc.config_id
    refresh = Cleanup(name, node.name, refresh=True)
    if finding is reprobes.Finding.RUNNING:
        others = listed([each.name for each in rsc.active_nodes]) if rsc.unique else ""
        also = f" It also runs on {others}." if others else ""
        text = f"{name} runs on {node.name}, where the cluster has not started it.{also}"
        hint = Step(f"Stop it on {node.name} by hand, or let the cluster recover it", refresh)
        return Finding(Code.UNEXPECTED_COPY, Level.WARNING, name, text, hint, node=node.name)
    if finding is reprobes.Finding.MISSING:
        text = f"{node.name} cannot take over {name}: it lacks the software or a file."
        hint = Step(f"Install them on {node.name}. The next check ends this warning, and so does", refresh)
        return Finding(Code.SPARE_UNABLE, Level.WARNING, name, text, hint, node=node.name, condition="probe")
    text = f"It is unknown whether {name} runs on {node.name}: its check there has failed or timed out."
    return Finding(
        Code.SPARE_UNKNOWN,
        Level.WARNING,
        name,
        text,
        Step("The reason", "crm events --kind spare_checked"),
        node=node.name,
    )
