"""Finds the changes of the status section that a view causes: the `node_state` of every known node.

Theory of operation. These are pure functions of the document, the view, and the grace time of absent controllers. A
member of the group gets `in_ccm`, `crmd=online`, `join=member` and `expected=member`. A node outside the view is
recorded as absent. `expected` of an absent node stays unchanged, because it tells the policy engine how the node left:
`down` after a goodbye, `member` after a loss, which needs fencing.

A member without a crm counts like an absent node after its grace time: it stays off if it was off, and is fenced if it
may run resources. For the policy engine it must not stay "pending". Such a node cannot be probed, so no stopped
resource would start anywhere.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from lxml import etree

from crm.cib import xml
from crm.core.controller import properties, remote
from crm.core.controller.election import Facts, may_be_outdated
from crm.core.controller.status import (
    Attributes,
    History,
    NodeState,
    Quorum,
    Update,
    node_name,
    node_state,
    node_state_by_name,
    transient_attributes,
)
from crm.core.controller.status.reading import configured_nodes as configured_nodes
from messaging.types import View


def updates_for(
    document: etree._Element, view: View, facts: Mapping[int, Facts], dc: int, patience: Collection[int]
) -> list[Update]:
    """Return all changes of the status section that this view causes.

    Nodes in `patience` keep their present state, unless it may be outdated.
    """
    updates: list[Update] = [Quorum(view.quorate, str(dc))]
    present = {str(member.node_id) for member in view.members}
    rivals = _may_have_rivals(document, view, facts)
    for member in view.members:
        identity = str(member.node_id)
        if member.node_id in view.group:
            leaving = member.node_id in facts and facts[member.node_id].leaving
            updates.append(NodeState(identity, member.name, True, "online", "member", "down" if leaving else "member"))
        elif member.node_id not in patience:
            updates.append(_without_crm(document, identity, member.name))
            updates += _no_longer_leaving(document, identity)
    for state in xml.elements(xml.section(document, xml.STATUS), "node_state"):
        identity = state.get("id", "")
        waited_for = identity.isdecimal() and int(identity) in patience
        # A node that was never a member has a state if a client has set its attributes. It stays unseen, because its
        # resources are unknown.
        never_seen = state.get("in_ccm") is None
        if identity not in present and not waited_for and not never_seen and not _is_remote(state):
            expected = None if state.get("expected") else _expected_of_unheard(document, view, identity)
            if rivals and state.get("expected") == "down" and was_fenced(state):
                expected = "member"
            updates.append(NodeState(identity, state.get("uname", ""), False, "offline", "down", expected))
            updates += _no_longer_leaving(document, identity)
            if state.get("in_ccm") == "true" and not properties.fencing_enabled(document):
                updates += _unblocked(document, state)
    return updates + _doubted(document, facts, patience)


def _doubted(document: etree._Element, facts: Mapping[int, Facts], patience: Collection[int]) -> list[Update]:
    """Return the updates that mark the awaited nodes as lost, if nobody here knows what they have done last.

    They may have started resources that their history does not show. The DC still waits for them before it fences them.
    Without fencing, their history stays: the resources of a lost node would start elsewhere at once.
    """
    if not patience or not properties.fencing_enabled(document) or not may_be_outdated(facts.values()):
        return []
    updates: list[Update] = []
    for identity in (str(each) for each in sorted(patience) if _was_at_work(document, str(each))):
        updates.append(NodeState(identity, node_name(document, identity), False, "offline", "down"))
        updates += _no_longer_leaving(document, identity)
    return updates


def _unblocked(document: etree._Element, state: etree._Element) -> list[Update]:
    """Return the update that lets the resources of a lost node start elsewhere in a cluster without fencing.

    The policy engine ignores the history of such a node, unless it has to look for shutdown locks. It would then block
    these resources for ever. The node sends its history again when it is back.
    """
    lost = state.get("expected") == "member" and properties.shutdown_lock(document)
    return [History(state.get("id", ""), state.get("uname", ""), None)] if lost else []


def _may_have_rivals(document: etree._Element, view: View, facts: Mapping[int, Facts]) -> bool:
    """Return whether nodes that were fenced have to be fenced again, because they may be at work in another partition.

    With `no-quorum-policy=ignore`, two partitions may each have fenced the other. Each may go on with a node that has
    booted meanwhile, and that the other one takes for off. So such a node fences the absent ones, as if it were alone.
    """
    booted = any(not each.same_boot for each in facts.values())
    return properties.ignores_quorum(document) and booted and not view.quorate and properties.fences_unseen(document)


def never_quorate(document: etree._Element, view: View, facts: Iterable[Facts]) -> tuple[str, ...]:
    """Return the members that have never had quorum, if this view may move services although it has none."""
    if view.quorate or properties.setting(document, "no-quorum-policy").word not in ("freeze", "demote"):
        return ()
    return tuple(sorted(each.name for each in facts if not each.had_quorum))


def was_fenced(state: etree._Element) -> bool:
    """Return whether a node that is off has been fenced. One that has left cleanly keeps its history."""
    return state.find("lrm") is None


def _without_crm(document: etree._Element, node_id: str, name: str) -> NodeState:
    """Return the state of a member whose crm is not waited for any more."""
    state = node_state(document, node_id)
    if state is not None and state.get("expected") == "down":
        return NodeState(node_id, name, False, "offline", "down")
    return NodeState(node_id, name, True, "offline", "down", "member" if _is_unheard(document, node_id) else None)


def any_pending(document: etree._Element, view: View, patience: Collection[int]) -> bool:
    """Return whether the status section has a pending member for which nobody waits.

    This happens if the result of its fencing overtakes the updates of a view in which the node is back without a crm.
    """
    states = (node_state(document, str(each)) for each in view.member_ids - view.group - set(patience))
    return any(each is not None and (each.get("in_ccm"), each.get("expected")) == ("true", "down") for each in states)


def _is_unheard(document: etree._Element, node_id: str) -> bool:
    """Return whether a configured node has to be fenced unless its crm reports, because nobody knows what it runs."""
    state = node_state(document, node_id)
    if state is not None and state.get("expected"):
        return False
    configured = any(node.get("id") == node_id for node in xml.elements(xml.section(document, "nodes"), "node"))
    return configured and properties.fencing_enabled(document) and properties.fences_unseen(document)


def _expected_of_unheard(document: etree._Element, view: View, node_id: str) -> str | None:
    """Return `expected` for a node that has left the view and whose crm never joined the group.

    It is unknown what such a node runs, so it counts as a node that was never seen.
    """
    if int(node_id) in view.graceful:
        return "down"
    return "member" if properties.fences_unseen(document) else None


def _no_longer_leaving(document: etree._Element, node_id: str) -> list[Update]:
    """Return the update that clears the shutdown request of a node that was lost during its shutdown.

    With this request, the policy engine would assume that the offline node has shut down. Only the node's history
    contradicts that, and a refresh may have deleted it. So fencing has to confirm that the node is off.
    """
    state = node_state(document, node_id)
    if state is None or state.get("expected") != "member" or "shutdown" not in transient_attributes(document, node_id):
        return []
    return [Attributes(node_id, state.get("uname", ""), {"shutdown": None})]


def may_change(
    document: etree._Element, view: View, expected: Collection[str], votes: Mapping[str, int] | None = None
) -> bool:
    """Return whether the configuration can be changed as soon as this view is synchronised.

    `votes` is by name; a node that is not in it has one vote.

    The next group must know every change that this one accepts. Two groups with more than half of all votes always
    share a node. A smaller group (half of two nodes, or a view in which some members have no crm now) must first know
    that the others are off or have left, because they can then only return through this group. Without quorum, changes
    are accepted as well, but a later quorate view can replace them (`crm.cib.replication.lineage`).
    """
    missing = awaited(document, view, expected)
    if not missing or (not view.quorate and view.group == view.member_ids):
        return True
    present = sum(_votes(votes, name) for name in _group(view))
    if view.quorate and present > sum(_votes(votes, name) for name in missing):
        return True
    return all(is_off(document, name) for name in missing)


def speaks_for_all(view: View, votes: Mapping[str, int], unsaved: frozenset[int] = frozenset()) -> bool:
    """Return whether a change by this view's group counts as accepted with quorum.

    `votes` has the votes of all nodes of the cluster, by name. Quorum counts all members whose messaging runs, but only
    those with a crm know the configuration. A small part of a quorate view must not overrule a change that a majority
    of crms has accepted. This majority is counted in votes, like quorum.

    `unsaved`: the members whose disks lack the number of the view. They do not count. After a restart they could form a
    quorate view with a lower number, and the changes of this view would then replace the later ones.
    """
    view = replace(view, group=view.group - unsaved)
    present = sum(_votes(votes, name) for name in _group(view))
    return view.quorate and (view.group == view.member_ids or 2 * present > sum(votes.values()))


def _group(view: View) -> list[str]:
    return [member.name for member in view.members if member.node_id in view.group]


def _votes(votes: Mapping[str, int] | None, name: str) -> int:
    return 1 if votes is None else votes.get(name, 1)


def missed(document: etree._Element, view: View, died: Collection[int]) -> frozenset[int]:
    """Return the nodes whose crm should connect soon.

    These are members whose crm is restarting, and nodes that left before they were silent for deadtime (`died`): their
    messaging was killed and is restarting. Lost nodes that are members again also count. Their crm will report what
    they run. Usually they were rebooted, and need no fencing.
    """
    absent = {member.node_id for member in view.members if member.node_id not in view.group}
    vanished = {member.node_id for member in view.left} - view.member_ids - view.graceful - set(died)
    return returning(document, view) | {
        node_id for node_id in absent | vanished if _was_at_work(document, str(node_id))
    }


def returning(document: etree._Element, view: View) -> frozenset[int]:
    """Return the lost or unheard nodes that are members now, and whose crm has not joined yet."""
    absent = {member.node_id for member in view.members if member.node_id not in view.group}
    return frozenset(each for each in absent if _was_lost(document, str(each)) or _is_unheard(document, str(each)))


def still_missed(
    document: etree._Element, view: View, died: Collection[int], before: Collection[int]
) -> frozenset[int]:
    """Return the nodes that were missed in an earlier view, are still absent, and are not known to be dead."""
    unseen = set(before) - view.member_ids - set(died)
    return frozenset(node_id for node_id in unseen if _was_at_work(document, str(node_id)))


def unknown_to_configuration(document: etree._Element, view: View) -> tuple[tuple[str, str], ...]:
    """Return id and name of the group's members that have no `<node>` yet."""
    group = ((str(member.node_id), member.name) for member in view.members if member.node_id in view.group)
    return _without_entry(document, group)


def lost_strangers(document: etree._Element, view: View, expected: Collection[str]) -> tuple[tuple[str, str], ...]:
    """Return id and name of the lost members that have no `<node>`. `expected`: the names in vigil.toml.

    Such a node was lost during its first join. Another part of the cluster may have added it, and given it resources.
    """
    absent = set(expected).difference(_group(view))
    states = xml.elements(xml.section(document, xml.STATUS), "node_state")
    lost = (each for each in states if each.get("uname") in absent and each.get("expected") == "member")
    return _without_entry(document, ((each.get("id", ""), each.get("uname", "")) for each in lost))


def _without_entry(document: etree._Element, nodes: Iterable[tuple[str, str]]) -> tuple[tuple[str, str], ...]:
    known = list(xml.elements(xml.section(document, "nodes"), "node"))
    ids = {node.get("id") for node in known}
    names = {node.get("uname") for node in known}
    return tuple((identity, name) for identity, name in nodes if identity not in ids and name not in names)


def awaited(document: etree._Element, view: View, expected: Collection[str]) -> list[str]:
    """Return the names of the cluster's nodes that are not in the group."""
    there = {member.name for member in view.members if member.node_id in view.group}
    return sorted((set(expected) | configured_nodes(document)) - there)


def id_of(document: etree._Element, view: View | None, name: str) -> str:
    """Return the id of a node from the configuration, the status or the view; empty if none of them has it."""
    for node in xml.elements(xml.section(document, "nodes"), "node"):
        if node.get("uname") == name:
            return node.get("id", "")
    state = node_state_by_name(document, name)
    if state is not None:
        return state.get("id", "")
    if name in remote.known(document):
        return name
    return next((str(member.node_id) for member in view.members if member.name == name), "") if view else ""


def is_off(document: etree._Element, name: str) -> bool:
    """Return whether a node was fenced, or left on purpose."""
    state = node_state_by_name(document, name)
    return state is not None and state.get("crmd") == "offline" and state.get("expected") == "down"


def any_lost(document: etree._Element, view: View) -> bool:
    """Return whether a member is missing in a view although it has neither left on purpose nor been fenced."""
    states = xml.elements(xml.section(document, xml.STATUS), "node_state")
    expected = {state.get("id") for state in states if state.get("expected") == "member" and not _is_remote(state)}
    return bool(expected - {str(node_id) for node_id in view.group})


def _was_at_work(document: etree._Element, node_id: str) -> bool:
    state = node_state(document, node_id)
    return state is not None and state.get("expected") == "member" and state.get("crmd") == "online"


def _was_lost(document: etree._Element, node_id: str) -> bool:
    """Return whether a node was lost, and has not been a member since."""
    state = node_state(document, node_id)
    return state is not None and state.get("expected") == "member" and state.get("in_ccm") == "false"


def _is_remote(state: etree._Element) -> bool:
    return state.get("remote_node") == "true"
