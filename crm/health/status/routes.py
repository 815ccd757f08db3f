"""Translates the node attributes of `ocf:vigil:Routing` and `ocf:vigil:RoutedAddress`.

A started address is of no use without its route, so these notices say whether the routers have it.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from agents.common.formats import routing_attributes
from crm.admin.commands.values import SetValue
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.policy.model import Clone, ClusterState, Node, Primitive
from crm.policy.reasons.words import listed

SESSION_AGENT: Final = "Routing"
_REMEDIES: Final = {
    routing_attributes.NO_SESSION: Step("Repair the session. It needs a started clone of ocf:vigil:Routing."),
    routing_attributes.RECOVERING: Step("Wait. The route returns by itself."),
    routing_attributes.NOT_EXPORTED: Step(
        f"Let BIRD or FRR export the routes of the interface {routing_attributes.ANNOUNCING}."
    ),
}
_REPAIR: Final = Step("Repair that. The route then returns by itself.")


def read(state: ClusterState) -> Iterator[Finding]:
    for name, (_, nodes) in running(state, SESSION_AGENT).items():
        for node in nodes:
            yield from _sessions(name, node)
    for name, (rsc, nodes) in running(state, "RoutedAddress").items():
        ip = state.operations.parameters(rsc, None).get("ip", name)
        yield from _route(name, ip, nodes, single=not isinstance(rsc.top, Clone))


def running(state: ClusterState, agent: str) -> Mapping[str, tuple[Primitive, list[Node]]]:
    """Return an instance and the online nodes of each resource of this agent that runs."""
    found: dict[str, tuple[Primitive, list[Node]]] = {}
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and (rsc.type, rsc.provider) == (agent, "vigil") and not rsc.start_pending:
            for node in rsc.active_nodes:
                if node.online and not node.unclean:
                    found.setdefault(rsc.config_id, (rsc, []))[1].append(node)
    return found


def _sessions(name: str, node: Node) -> Iterator[Finding]:
    def notice(text: str, remedy: str, router: str = "", condition: str = "session") -> Finding:
        step = Step(remedy, f"crm configure show {name}")
        return Finding(
            Code.ROUTER_SESSION_DOWN,
            Level.WARNING,
            node.name,
            text,
            step,
            node=node.name,
            condition=condition,
            item=router,
        )

    said = node.attributes.get(routing_attributes.SESSIONS, "")
    if not said:
        yield notice(f"{node.name} has not reported its sessions with routers.", "If that lasts, check the resource")
    elif not routing_attributes.reported(said):
        yield notice(f"None of the routers is in a network of {node.name}.", "Add its router to the parameter routers")
    for router, state in routing_attributes.reported(said).items():
        if state == routing_attributes.UP_WITHOUT_BFD:
            text = f"The router {router} has a session with {node.name}, but BFD is down."
            yield notice(text, "Enable BFD on the router and open UDP port 3784, or remove bfd=true", router, "bfd")
        elif state != routing_attributes.UP:
            text = f"The router {router} has no session with {node.name}: {state}."
            yield notice(text, "Check the firewall, and compare the router's settings and password", router)


def _route(name: str, ip: str, nodes: list[Node], *, single: bool) -> Iterator[Finding]:
    by_outcome: dict[str, list[Node]] = {}
    for node in sorted(nodes, key=lambda node: node.name):
        by_outcome.setdefault(node.attributes.get(routing_attributes.ROUTE.format(name), ""), []).append(node)
    may_work = any(not each or each.startswith(routing_attributes.ANNOUNCED) for each in by_outcome)
    for outcome, some in by_outcome.items():
        who, level, code = listed([node.name for node in some]), Level.WARNING, Code.ROUTE_UNCONFIRMED
        remedy: Remedy
        if outcome == routing_attributes.ANNOUNCED:
            level, code, remedy = Level.NOTICE, Code.ROUTE_ANNOUNCED, Remedy()
            text = f"{ip} is announced by {who}, in sessions with {listed(_routers(ip, some))}."
        elif not outcome:
            text, remedy = f"The route to {ip} on {who} is not confirmed yet.", Step("Wait a few seconds.")
        elif outcome.startswith((routing_attributes.UNCONFIRMED, routing_attributes.FILTERED)):
            router = outcome.removeprefix(routing_attributes.UNCONFIRMED).removeprefix(routing_attributes.FILTERED)
            text = f"{ip} is announced by {who}, but a ping through {router} does not reach it."
            if outcome.startswith(routing_attributes.FILTERED):
                level, code = Level.WARNING if may_work else Level.ERROR, Code.ROUTE_WITHDRAWN
                text += " Other pings pass, so the route is not in use."
            remedy = Remedy(
                Step("Let the router's import filter accept this host route."),
                Step("If it accepts another node, move the service there: the cluster does not.") if single else "",
                Step("", SetValue(name, "param", "verify", "false"), condition="If only pings are blocked"),
            )
        else:
            level, code = Level.WARNING if may_work else Level.ERROR, Code.ROUTE_WITHDRAWN
            text, remedy = f"{ip} is not announced by {who}: {outcome}.", _REMEDIES.get(outcome, _REPAIR)
        # A single address takes its fault along to the next node.
        places = [""] if single else [node.name for node in some]
        yield from (Finding(code, level, name, text, remedy, node=each, item=ip) for each in places)


def _routers(ip: str, nodes: list[Node]) -> list[str]:
    sessions = (
        each
        for node in nodes
        for each in routing_attributes.reported(node.attributes.get(routing_attributes.SESSIONS, "")).items()
    )
    return sorted(
        {router for router, state in sessions if routing_attributes.is_up(state) and (":" in router) == (":" in ip)}
    )
