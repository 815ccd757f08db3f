"""Suggests repairs that a person must make outside the cluster: the network, a port that another program uses,
capacity.
"""

from collections.abc import Collection, Iterator, Sequence

from lxml.etree import _Element

from agents.common import known_agents
from agents.runner.diagnosis.hints import GeneralHint
from agents.runner.diagnosis.ports import port_in
from crm.admin.commands.resources import Cleanup
from crm.admin.commands.values import SetNodeValue, SetValue
from crm.cib.settings import Reader
from crm.forecast.why import port_user
from crm.forecast.why.needed import needed
from crm.forecast.why.where_to_look import where_to_look
from crm.health.remedy import Layout, Step, on_nodes
from crm.health.status.read import failure_hint
from crm.health.status.words import where_mounted
from crm.policy.explain import Explanation
from crm.policy.model import INFINITY, ClusterState, Group, Node, NodeKind, Primitive, Resource
from crm.policy.reasons.facts import constraint_element, locations_of, pinging, setter_of
from crm.policy.reasons.words import listed


def repairs(
    explanation: Explanation, rsc: Resource, node: Node | None, here: str, blocking: Collection[tuple[str, str]] = ()
) -> Iterator[str]:
    """Yield a sentence for each repair.

    `here`: the node on which this program runs, "" if unknown. `blocking`: other resources whose failures on a node
    must be cleaned up first.
    """
    needs = needed(explanation.state.cib, explanation.state, rsc)
    banned = [
        change
        for change in explanation.assignment.contributions
        if change.change < 0 and change.resource in needs and node in (None, change.node)
    ]
    rules = {ban.cause.id for ban in banned if ban.cause.kind in ("location", "promotion-location")}
    yield from _attributes(explanation, needs, rules, node)
    yield from _several(rsc)
    short = [each for each in banned if each.cause.kind == "utilization" and each.result <= -INFINITY]
    if short and isinstance(short[0].resource, Primitive):
        lacking = [each.cause.detail for each in short if each.resource is short[0].resource]
        yield from _capacity(explanation, short[0].resource, node, " ".join(lacking))
    yield from _failures(explanation, rsc, node, here, blocking)


def _capacity(explanation: Explanation, rsc: Primitive, node: Node | None, lacking: str) -> Iterator[str]:
    """Yield what helps against a lack of capacity (`cpu: 3 needed, 1 left`): limits that are not set, nodes that are
    too small, or other resources.
    """
    places = [each for each in explanation.state.nodes if not each.is_remote] if node is None else [node]
    together = rsc.parent if isinstance(rsc.parent, Group) else rsc
    for name in sorted(name for name in rsc.utilization if f"{name}: " in lacking):
        need = sum(leaf.utilization.get(name, 0) for leaf in together.leaves())
        most = max(each.utilization.get(name, 0) for each in places)
        without = [each.name for each in places if name not in each.utilization]
        lower = f"lower what {rsc.id} needs"
        need_less = SetValue(rsc.id, "utilization", name, "NUMBER")
        if without:
            yield Step(
                f"{listed(without)} {'has' if len(without) == 1 else 'have'} no {name} in the configuration, "
                "which counts as 0",
                SetNodeValue(without[0], "utilization", name, "NUMBER"),
                layout=Layout.CLOSE,
            )
        if most < need and len(without) < len(places):
            text = f"{together.id} needs {need} {name}, and no node has more than {most}: add capacity, or {lower}"
            yield Step(text, need_less, layout=Layout.ASIDE)
        elif most >= need:
            text = f"Free capacity: stop or move something on these nodes, add capacity, or {lower}"
            yield Step(text, need_less, layout=Layout.ASIDE)


def _attributes(
    explanation: Explanation, needs: Sequence[Resource], bans: set[str], node: Node | None
) -> Iterator[str]:
    """Yield the repairs if rules about node attributes keep a resource away."""
    state = explanation.state
    elements = [constraint_element(state, identity) for identity in sorted(bans)]
    if not state.options.symmetric:
        elements += [element for rsc in needs for element in locations_of(state, rsc)]
    places = [each for each in state.nodes if each.online and each.kind is NodeKind.CLUSTER] if node is None else [node]
    expressions = {
        str(each.get("attribute")): each
        for element in elements
        if element is not None
        for each in element.iter("expression")
        if not (each.get("attribute") or "#").startswith("#")
    }
    for name, expression in expressions.items():
        missing = [each.name for each in places if name not in each.attributes]
        setter = setter_of(state, name)
        if setter is None:
            # A transient value comes from an unknown program, so there is no advice for it.
            if missing and state.cib.find(f"status/node_state/transient_attributes//nvpair[@name='{name}']") is None:
                yield _not_set(name, expression, missing)
            continue
        running = {each.name for leaf in setter.top.leaves() for each in leaf.active_nodes}
        if idle := [each for each in missing if each not in running]:
            yield Step(
                f"{name} is set by {setter.config_id}, which does not run on {listed(idle)}. To see why",
                f"crm why {setter.config_id}",
                layout=Layout.CLOSE,
            )
        else:
            yield from _network(state, name)


def _not_set(name: str, expression: _Element, missing: list[str]) -> Step:
    """Return how to set an attribute that no agent sets."""
    if name == "pingd":
        return Step(
            "No resource sets pingd. An ocf:pacemaker:ping resource in a clone does",
            "crm ra info ocf:pacemaker:ping",
            layout=Layout.CLOSE,
        )
    literal = expression.get("operation") in ("eq", "ne") and expression.get("value-source", "literal") == "literal"
    value = expression.get("value") if literal else None
    return Step(
        f"{name} is not set on {listed(missing)}. If {f'it is {value} there' if value else 'that was forgotten'}",
        SetNodeValue(missing[0], "attribute", name, value or "VALUE"),
        layout=Layout.CLOSE,
    )


def _network(state: ClusterState, attribute: str) -> Iterator[str]:
    """Yield the repair if no ping target answers."""
    for name, hosts in pinging(state, (attribute,)):
        yield Step(
            f"Repair the network to {listed(hosts.split())}; ping and ip route show what is wrong. "
            f"No command has to follow: the cluster notices "
            "that the ping works. If the address is wrong (it should always answer, as the router does)",
            SetValue(name, "param", "host_list", "ADDRESS"),
            layout=Layout.CLOSE,
        )


def _several(rsc: Resource) -> Iterator[str]:
    """Yield the repair for a resource that is active on several nodes, if the cluster may not stop it."""
    for leaf in rsc.leaves():
        if isinstance(leaf, Primitive) and leaf.blocked and len(leaf.active_nodes) > 1 and not leaf.failed:
            places = [each.name for each in leaf.active_nodes]
            yield Step(
                f"Find out on which of {listed(places)} the data of {leaf.config_id} is right, "
                f"and stop it on the others without "
                "the cluster. Then",
                Cleanup(leaf.config_id),
                layout=Layout.CLOSE,
            )


def broken(rsc: Resource) -> bool:
    """Return whether a resource has failed or is blocked. A failed stop, for example, blocks it where it is."""
    return any(leaf.blocked or leaf.failed for leaf in rsc.leaves() if isinstance(leaf, Primitive))


def _failures(
    explanation: Explanation, rsc: Resource, node: Node | None, here: str, blocking: Collection[tuple[str, str]]
) -> Iterator[str]:
    """Yield what probably helps against the last failure on each node. Nodes with the same problem share a sentence."""
    names = {leaf.config_id for leaf in rsc.leaves()}
    last = {
        (failed.node.name, failed.resource.config_id): failed
        for failed in sorted(explanation.state.failed_ops, key=lambda each: each.entry.last_rc_change)
        if not failed.ignored
        and (
            (failed.resource.config_id in names and node in (None, failed.node))
            or (failed.resource.config_id, failed.node.name) in blocking
        )
    }
    alike: dict[str, list[str]] = {}
    for (place, _), failed in last.items():
        port = _port(failed.resource, failed.entry.xml.get("exit-reason") or "")
        user = port_user.user_of(port) if port and place == here else None
        if user is not None:
            yield Step(
                f"Port {port} of {here} is used by {user.words}. If nobody needs it, stop it on {here}",
                user.stop,
                node=here,
            )
        elif port and place != here:
            yield Step(
                f"Another program uses port {port} of {place}. To see which one, type on {place}",
                f"crm why {rsc.id}",
                node=place,
            )
        elif (hint := failure_hint(failed.entry.xml)) and not isinstance(hint, GeneralHint):
            alike.setdefault(hint, []).append(place)
        elif found := where_to_look(failed.resource):
            alike.setdefault(Step(f"look for the cause in {found}"), []).append(place)
        elif hint:
            alike.setdefault(hint, []).append(place)
    disks = {
        place.name: each.config_id
        for leaf in rsc.leaves()
        if isinstance(leaf.parent, Group)
        for each in leaf.parent.leaves()
        if isinstance(each, Primitive) and known_agents.row(each.type).claim(known_agents.Kind.MOUNT_POINT)
        for place in each.active_nodes
    }
    for hint, places in alike.items():
        yield on_nodes(where_mounted(sorted(set(places)), disks), hint)


def _port(rsc: Primitive, words: str) -> str:
    """Return the port to which a failure refers; "" if there is none."""
    return port_in(words, Reader(rsc.xml).parameter(rsc.xml, "port").text)
