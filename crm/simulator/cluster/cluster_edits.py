"""Edits of the simulated administrator that concern all resources: options, defaults, sets and the fencing topology.

Each edit takes the first configuration of a run, and returns another one. `crm.simulator.cluster.editing` loads it.
"""

import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from crm.cib.operations import Kind, Operation
from crm.simulator.cluster.configuration import Configuration

Edit = Callable[[Configuration], Configuration]

CAPACITY: Final = 2
"""The number of services for which a node has room, if utilization counts."""


def _options(values: Mapping[str, str]) -> Edit:
    return lambda made: replace(made, options={**made.options, **values})


def _defaults(values: Mapping[str, str]) -> Edit:
    return lambda made: replace(made, defaults={**made.defaults, **values})


def _utilization(strategy: str) -> Edit:
    def needing(text: str) -> str:
        parts = text.split('<instance_attributes id="')
        for number, part in enumerate(parts[1:]):
            name = part.partition('"')[0]
            parts[number] += f'<utilization id="{name}-u"><nvpair id="{name}-cpu" name="cpu" value="1"/></utilization>'
        return '<instance_attributes id="'.join(parts)

    def edit(made: Configuration) -> Configuration:
        resources = [needing(text) if 'provider="sim"' in text else text for text in made.resources]
        return replace(made, resources=resources, options={**made.options, "placement-strategy": strategy})

    return edit


def _sets(*constraints: tuple[str, str, str]) -> Edit:
    """Return an edit that relates all services by sets. Each constraint is a tag, its attributes and those of its sets.

    Other orderings and colocations are removed, because they could contradict the sets.
    """

    def edit(made: Configuration) -> Configuration:
        kept = [text for text in made.constraints if not text.startswith(("<rsc_order", "<rsc_colocation"))]
        for tag, own, of_set in constraints:
            *firsts, last = (f'<resource_ref id="{top}"/>' for top in made.tops)
            sets = f'<resource_set id="{tag}-firsts" {of_set}>{"".join(firsts)}</resource_set>' if firsts else ""
            kept.append(f'<{tag} id="{tag}" {own}>{sets}<resource_set id="{tag}-last">{last}</resource_set></{tag}>')
        return replace(made, constraints=kept)

    return edit


def _without_topology(made: Configuration) -> Configuration:
    return replace(made, levels=[])


EDITS: Final[Mapping[str, Edit]] = {
    "everything stopped": _options({"stop-all-resources": "true"}),
    "opt-in": _options({"symmetric-cluster": "false"}),
    "one action at a time": _options({"batch-limit": "1", "concurrent-fencing": "false"}),
    "shutdown locks": _options({"shutdown-lock": "true", "shutdown-lock-limit": "5s"}),
    "no shutdown locks": _options({"shutdown-lock": "false"}),
    "later transitions": _options({"transition-delay": "1s"}),
    "one action on each node": _options({"node-action-limit": "1"}),
    "fenced nodes stay off": _options({"stonith-action": "off"}),
    "starts are repeated": _options({"start-failure-is-fatal": "false"}),
    "health counts": _options({"node-health-strategy": "migrate-on-red"}),
    "balanced": _utilization("balanced"),
    "packed": _utilization("minimal"),
    "stopped by default": _defaults({"target-role": "Stopped"}),
    "moved after one failure": _defaults({"migration-threshold": "1"}),
    "not critical": _defaults({"critical": "false", "migration-threshold": "1"}),
    "all migrate live": _defaults({"allow-migrate": "true"}),
    "only the unexpected stop": _defaults({"multiple-active": "stop_unexpected"}),
    "a chain": _sets(("rsc_order", "", "")),
    "a chain on one node": _sets(("rsc_order", "", ""), ("rsc_colocation", 'score="INFINITY"', "")),
    "one after all others": _sets(("rsc_order", "", 'sequential="false"')),
    "one after any other": _sets(("rsc_order", "", 'sequential="false" require-all="false"')),
    "starts in order": _sets(("rsc_order", 'symmetrical="false"', "")),
    "no topology": _without_topology,
}
NEED_HELP: Final = ("everything stopped", "opt-in", "stopped by default", "health counts")
"""These may stop the fence devices, or the connections to remote nodes."""


def node_states(members: Mapping[int, str], remotes: Iterable[str], rng: random.Random | None) -> list[Operation]:
    """Return the steps that set capacity and health of all nodes, and standby of remote nodes.

    Without `rng`, all nodes are healthy and none is in standby.
    """
    named = [(str(number), name, "") for number, name in members.items()]
    named += [(name, name, ' type="remote"') for name in remotes]
    steps = []
    for identity, name, kind in named:
        values = {"#health-sim": "red" if rng and rng.random() < 0.3 else "green"}
        if kind:
            values["standby"] = "on" if rng and rng.random() < 0.3 else "off"
        pairs = "".join(
            f'<nvpair id="state-{name}-{key.lstrip("#")}" name="{key}" value="{value}"/>'
            for key, value in values.items()
        )
        room = f'<utilization id="room-{name}"><nvpair id="cpu-{name}" name="cpu" value="{CAPACITY}"/></utilization>'
        state = f'<instance_attributes id="state-{name}">{pairs}</instance_attributes>'
        text = f'<node id="{identity}" uname="{name}"{kind}>{state}{room}</node>'
        steps.append(Operation(Kind.MODIFY, xml=text, scope="nodes", allow_create=True))
    return steps
