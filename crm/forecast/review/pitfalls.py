"""Give advice about valid settings with unexpected effects: which resources are affected, and what to write instead.

Theory of operation. These settings are no errors, and no edit is refused because of them. Each rule looks for one trap:

- a constraint on one member of a group affects the other members, or does not include them;
- a clone without `interleave` that follows another clone restarts on all nodes when the other one stops on one;
- constraints that together leave a resource no node, even if all nodes are online;
- a timeout that an operation has nearly reached already;
- fencing is enabled, but there is no fence device, so nothing starts;
- two nodes can lose contact, and no tie-breaker decides between them.

`Advice.better` is a statement that replaces the existing one, or a command. A test checks that the advice disappears
after it.
"""

import time
from collections.abc import Iterator
from copy import deepcopy
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from crm.admin.editing.grammar import show
from crm.cib import xml
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import recorded
from crm.forecast.review.advice import Advice, some
from crm.forecast.review.data_risks import risks
from crm.forecast.review.dependencies import ORDER, Dependencies
from crm.forecast.review.lone_addresses import lone_addresses
from crm.policy.explain import Explanation
from crm.policy.model import Clone, ClusterState
from crm.policy.reasons.facts import depends_on_circumstances
from crm.policy.state import unpack

MAX_RESOURCES: Final = 500
"""Maximum number of resources. In larger clusters it takes too long to find resources without a node."""
NEARLY: Final = 0.8
"""Part of its timeout that an operation may take without advice."""
_NAMED: Final = ("rsc", "with-rsc", "first", "then")
_HAPPENED: Final = ("standby", "maintenance", "fail-count-", "last-failure-", "#failure-times-", "shutdown")
"""Beginnings of the names of node attributes that record events, such as failures, not properties of the node."""
_TIMED: Final = ("start", "stop", "monitor", "promote", "demote")


def advise(cib: etree._Element, *, tie_breaker: bool = False) -> list[Advice]:
    """Return the advice. `tie_breaker`: something outside the nodes decides which half continues.

    The CIB does not say that.
    """
    state = unpack(deepcopy(cib), int(time.time()), masked=False)
    found = Dependencies(cib)
    return [
        *_on_members(cib, found),
        *_not_interleaved(state, found),
        *_nowhere(cib, found),
        *_slow(cib),
        *lone_addresses(cib),
        *_duel(cib, state, tie_breaker=tie_breaker),
        *risks(cib),
    ]


# --- constraints on a member of a group


def _on_members(cib: etree._Element, found: Dependencies) -> Iterator[Advice]:
    for constraint in xml.elements(xml.section(cib, "constraints")):
        if constraint.tag not in ("rsc_location", "rsc_colocation", "rsc_order"):
            continue
        references = [(constraint, key) for key in _NAMED if constraint.get(key)]
        references += [(reference, "id") for reference in constraint.iter("resource_ref")]
        groups: dict[str, str] = {}
        for element, key in references:
            member = element.get(key, "")
            group = next((name for name in found.holders(member) if found.resources[name].tag == "group"), "")
            if group:
                groups[member] = group
        if not groups or len(set(groups.values())) < len(groups):
            continue  # Both are members of one group. The constraint is about their own order or place.
        member, group = next(iter(groups.items()))
        wider = deepcopy(constraint)
        for element in wider.iter("*"):
            for key in (*_NAMED, "id"):
                if (element.tag == "resource_ref" or (element is wider and key != "id")) and element.get(key) in groups:
                    element.set(key, groups[element.get(key, "")])
        yield Advice(
            "on-a-member",
            xml.describe(constraint).replace("rsc_", ""),
            _what_a_member_brings(constraint, member, found.members(group)[1:], group),
            _statement(cib, wider),
        )


def _what_a_member_brings(constraint: etree._Element, member: str, members: list[str], group: str) -> str:
    others = [name for name in members if name != member]
    if constraint.tag != "rsc_order":
        return f"is about {member}, but binds all of the group {group}: {some(members)} run on one node"
    number = members.index(member)
    if constraint.get("first") == member and number + 1 < len(members):
        return f"waits for {member} alone; {some(members[number + 1 :])} of the same group {group} may not run yet"
    if constraint.get("then") == member and number:
        return f"holds up {member}, but not {some(members[:number])} of the same group {group}"
    return (
        f"names {member} of the group {group}, not {some(others)}"
        if others
        else f"names {member}, not its group {group}"
    )


def _statement(cib: etree._Element, element: etree._Element) -> str:
    holder = etree.Element("constraints")
    holder.append(element)
    keyword = str(element.tag).removeprefix("rsc_")
    shown = show.Shown(keyword, element.get("id", ""), element)
    return " ".join(show.show_object(shown, show.naming_of(cib)).replace("\\\n", " ").split())


# --- clones that follow each other


def _not_interleaved(state: ClusterState, found: Dependencies) -> Iterator[Advice]:
    nodes = [node.name for node in state.nodes if not node.is_guest]
    seen = set()
    for need in found.needs:
        first, then = (state.by_id.get(name) for name in (need.first, need.second))
        if need.kind != ORDER or not need.firm or not isinstance(first, Clone) or not isinstance(then, Clone):
            continue
        if then.interleave or then.id in seen or len(nodes) < 2:
            continue
        seen.add(then.id)
        yield Advice(
            "not-interleaved",
            f"clone {then.id}",
            f"{need.reason} lets each instance wait for all of {first.id}: when one of those stops on {nodes[0]}, "
            f"{then.id} restarts on {some(nodes[1:])}, too",
            f"crm resource meta {then.id} set interleave true",
        )


# --- resources without a place


def _nowhere(cib: etree._Element, found: Dependencies) -> Iterator[Advice]:
    if sum(1 for _ in cib.iter("primitive")) > MAX_RESOURCES or cib.find("configuration/constraints/*") is None:
        return
    well = deepcopy(cib)
    _undo_what_happened(well)
    assumed.all_is_well(well)
    assumed.agents_are_content(well)
    explanation = Explanation.of(well, int(time.time()))
    blamed: set[tuple[str, ...]] = set()
    for element in cib.iterfind("configuration/resources/*"):
        name = element.get("id", "")
        if element.tag == "template" or element.get("class") == "stonith":
            continue
        conflict = explanation.conflict(explanation.resource(name))
        if conflict is None or conflict.constraints in blamed:
            continue
        blamed.add(conflict.constraints)
        also = [each for each in found.impact(name) if found.resources[each].tag == "primitive"]
        follows = f"; without it {some(also)} cannot run either" if also else ""
        yield Advice(
            "no-place",
            f"{element.tag} {name}",
            f"can never run, with every node there: {some(conflict.constraints)} together leave it no node{follows}",
            _without_a_ban(cib, conflict.constraints),
        )


def _undo_what_happened(cib: etree._Element) -> None:
    """Forget running resources and failures, and end standby and maintenance of nodes.

    Other attributes stay, because rules may need them.
    """
    gone = cib.findall("status/node_state/lrm")
    for pair in (
        *cib.iterfind("configuration/nodes/node//nvpair"),
        *cib.iterfind("status//transient_attributes//nvpair"),
    ):
        if (pair.get("name") or "").startswith(_HAPPENED):
            gone.append(pair)
    for element in gone:
        parent = element.getparent()
        if parent is not None:
            parent.remove(element)


def _without_a_ban(cib: etree._Element, constraints: tuple[str, ...]) -> str:
    """Return the command that deletes an unconditional location constraint among these; "" if there is none."""
    for element in cib.iterfind("configuration/constraints/rsc_location"):
        if element.get("id") in constraints and not depends_on_circumstances(element):
            return f"crm configure delete {element.get('id')}"
    return ""


# --- timeouts


def _slow(cib: etree._Element) -> Iterator[Advice]:
    took = recorded(cib)
    for primitive in cib.iterfind("configuration/resources//primitive"):
        name = primitive.get("id", "")
        given = {op.get("name", ""): milliseconds(op.get("timeout")) for op in primitive.iterfind("operations/op")}
        for task in _TIMED:
            longest, limit = took.get((name, task), 0), given.get(task)
            if limit is None or longest < NEARLY * limit:
                continue
            after = (
                "its resource counts as failed" if task != "stop" else "its node is fenced, with all that runs there"
            )
            yield Advice(
                "timeout-nearly-used",
                f"primitive {name}",
                f"{task} has taken {longest / 1000:.1f} s of the {limit / 1000:.0f} s it may take; "
                f"if it takes longer, {after}",
                f"crm configure set {name}.{task}.timeout {max(1, round(2 * longest / 1000))}s",
            )


# --- two nodes


def _duel(cib: etree._Element, state: ClusterState, *, tie_breaker: bool) -> Iterator[Advice]:
    members = [
        node.get("uname", "")
        for node in cib.iterfind("configuration/nodes/node")
        if node.get("type", "member") == "member"
    ]
    resources = [
        each for each in cib.iterfind("configuration/resources/*") if each.tag not in ("template", "clone", "master")
    ]
    single = [each.get("id", "") for each in resources if each.get("class") != "stonith"]
    if len(members) != 2 or state.options.fencing_enabled or tie_breaker or not single:
        return
    yield Advice(
        "two-nodes-alone",
        "cluster",
        f"when {members[0]} and {members[1]} cannot hear each other, nothing decides between them (no fencing, "
        f"no tie-breaker): "
        f"{some(single)} may run on both, or on neither",
    )
