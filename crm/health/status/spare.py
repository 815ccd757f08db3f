"""Finds running services that no second node can take over, because of a constraint or an old failure.

Such a service still runs, but stops at the next fault of its node. A constraint makes that a warning, because nothing
else tells of it. Rules do not count: Vigil writes them for nodes that lack the software or the data. Nodes that are off
or lost have notices of their own. If all other nodes are on standby, one notice covers all services.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from crm.admin.commands.resources import Cleanup, Clear
from crm.admin.commands.values import DeleteConstraint
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.unmanaged import services_on
from crm.cib.records import drills
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status.model import Ban
from crm.health.status.standby import command_to_end
from crm.policy.failed_actions import finds_no_software
from crm.policy.model import INFINITY, Clone, ClusterState, Group, Node, Primitive, Resource
from crm.policy.reasons.facts import BAN, PREFER
from crm.policy.reasons.words import listed
from crm.policy.values import parse_score

MAX_NAMED: Final = 6
"""Maximum number of nodes that a notice names. The others are counted."""


def read(state: ClusterState) -> Iterator[Finding]:
    """Yield a notice for each service that can run on its present node only, with the commands that allow
    the others.
    """
    yield from _last_node(state)
    bans = _bans(state)
    for rsc in state.resources:
        notice = _about(state, rsc, bans)
        if notice is not None:
            yield notice


def of_service(state: ClusterState, rsc: Resource) -> Finding | None:
    """Return the notice about the service that a resource belongs to. None if a second node could run it."""
    return _about(state, rsc.top, _bans(state))


def obstacle(state: ClusterState, rsc: Resource, node: Node) -> tuple[str, Step] | None:
    """Return the ban, failure or missing software that keeps a service off a node, with its remedy."""
    return _obstacle(rsc, rsc.leaves(), node, _bans(state)) or _missing_software(state, rsc.leaves(), node)


def _last_node(state: ClusterState) -> Iterator[Finding]:
    """Yield a warning if one node runs services, and no other online node may take them over."""
    online = [node for node in state.nodes if node.online and not node.is_guest]
    resting = [node for node in online if node.standby]
    working = [node for node in online if not node.standby]
    if resting and len(working) == 1 and services_on(working[0]):
        are = "is" if len(resting) == 1 else "are"
        names = listed([node.name for node in resting], MAX_NAMED)
        text = f"No other node can take over from {working[0].name}: {names} {are} on standby."
        remedy = Step("To end the standby", command_to_end(resting[0]))
        yield from (Finding(Code.NO_SPARE_NODE, Level.WARNING, "", text, remedy, node=node.name) for node in resting)


def _bans(state: ClusterState) -> list[Ban]:
    every = read_bans(state.cib, state.now)
    passing = {each.get("id") for each in drills.constraints(state.cib)}
    every = (ban for ban in (*every, *_exclusions(state)) if ban.constraint not in passing and not ban.passing)
    return [ban for ban in every if not ban.prefers and not ban.expired and ban.role not in ("Unpromoted", "Slave")]


def _exclusions(state: ClusterState) -> Iterator[Ban]:
    """Yield the other locations that forbid one node. With `resource-discovery=never`, that node is no spare."""
    for each in state.cib.iterfind("configuration/constraints/rsc_location[@rsc][@node]"):
        identity, forbids = each.get("id", ""), parse_score(each.get("score")) == -INFINITY
        if forbids and not identity.startswith((BAN, PREFER)) and each.get("resource-discovery") != "never":
            yield Ban(identity, each.get("rsc", ""), each.get("node", ""), prefers=False, role=each.get("role", ""))


def _about(state: ClusterState, rsc: Resource, bans: Sequence[Ban]) -> Finding | None:
    leaves = rsc.leaves()
    promotable = isinstance(rsc, Clone) and rsc.promotable
    single = promotable or isinstance(rsc, Primitive | Group)
    if not single or rsc.removed or any(leaf.standard == "stonith" for leaf in leaves):
        return None
    serving = [leaf for leaf in leaves if leaf.promoted_on or not promotable]
    places = {node for leaf in serving for node in leaf.active_nodes}
    if len(places) != 1 or not all(leaf.active_nodes and leaf.pending_operation is None for leaf in serving):
        return None
    here = places.pop()
    found, is_forbidden = [], False
    for node in state.nodes:
        if node is here or node.is_remote or node.is_guest:
            continue
        hindrance = _obstacle(rsc, leaves, node, bans) or _missing_software(state, leaves, node)
        if hindrance is not None:
            found.append(hindrance)
            is_forbidden |= _forbidding(rsc, leaves, node, bans) is not None
        elif node.online and not (node.standby or node.maintenance or node.unclean or node.shutdown):
            return None
    if not found:
        return None
    reasons = " and ".join(reason for reason, _ in found)
    commands = dict.fromkeys(command for _, command in found)
    return Finding(
        Code.NO_SPARE_NODE,
        Level.WARNING if is_forbidden else Level.NOTICE,
        rsc.id,
        f"{rsc.id} can run{' as primary' if promotable else ''} on {here.name} only: {reasons}.",
        Remedy(*commands),
    )


def _missing_software(state: ClusterState, leaves: Sequence[Primitive], node: Node) -> tuple[str, Step] | None:
    """Return the probe that has not found a service's software on a node, with the command that repeats it, or None."""
    for failed in state.failed_ops:
        if failed.node is node and failed.resource in leaves and finds_no_software(failed):
            name = failed.resource.config_id
            command = Step(
                "install them. Then", Cleanup(name, node.name, refresh=True), condition="If it is to run there"
            )
            return f"{node.name} lacks the software or settings of {name}", command
    return None


def _forbidding(rsc: Resource, leaves: Sequence[Primitive], node: Node, bans: Sequence[Ban]) -> Ban | None:
    names = {rsc.id, *(leaf.config_id for leaf in leaves)}
    names |= {leaf.parent.id.partition(":")[0] for leaf in leaves if leaf.parent is not None}
    return next((ban for ban in bans if ban.node.lower() == node.name.lower() and ban.resource in names), None)


def _obstacle(rsc: Resource, leaves: Sequence[Primitive], node: Node, bans: Sequence[Ban]) -> tuple[str, Step] | None:
    """Return the ban or failure that keeps a service off a node, with the command that removes it, or None."""
    if (ban := _forbidding(rsc, leaves, node, bans)) is not None:
        if not ban.constraint.startswith(f"{BAN}{ban.resource}-on-"):  # `Clear` would not find it.
            step = Step("To allow it there", DeleteConstraint(ban.constraint))
            return f"the constraint {ban.constraint} forbids {node.name}", step
        maker = f" by {ban.owner}" if ban.owner else ""
        return f"it was banned from {node.name}{maker}", Step("To allow it there again", Clear(ban.resource))
    for leaf in leaves:
        if leaf.fail_counts.get(node, 0) >= leaf.migration_threshold:
            step = Step("", Cleanup(leaf.config_id, node.name), condition=f"Once it is repaired on {node.name}")
            return f"{leaf.config_id} failed on {node.name}", step
    return None
