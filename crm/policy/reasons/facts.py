"""Looks up facts behind a decision that a user can check: attribute values, the place of a setting, the users of a
node's capacity.

Theory of operation. The policy engine records which constraint changed a score, but not why the constraint applies. The
functions here look that up in the same CIB, only when somebody asks. Each returns a part of a sentence.
"""

import re
from collections.abc import Collection, Iterator
from copy import deepcopy
from typing import Final

from lxml.etree import Comment, Element, _Element

from crm.cib.dates import DAY, ahead_of_utc
from crm.cib.history import is_pending
from crm.cib.rules import Context, passes
from crm.policy.agent_values import setters
from crm.policy.model import Assignment, Clone, ClusterState, Node, Primitive, Resource
from crm.policy.values import parse_integer, parse_score

OWNER: Final = "# by "
"""The beginning of the XML comment that names the author of a move or ban."""
PREFER: Final = "cli-prefer-"
"""The beginning of the id of the constraint that `crm resource move NODE` creates."""
BAN: Final = "cli-ban-"
"""The beginning of the id of the constraint that `crm resource ban` creates, and `move` without a node."""
_COMPARED: Final = {"lt": "below", "lte": "not above", "gt": "above", "gte": "not below"}
_MAX_FACTS: Final = 4
_MAX_USERS: Final = 4


def find_resource(state: ClusterState, name: str) -> Resource:
    """Return a resource by its id. The id of a cloned resource means its clone. Raise KeyError if there is none."""
    found = state.by_id.get(name)
    if found is not None:
        return found
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and name in (rsc.config_id, rsc.history_name):
            return rsc.top
        if isinstance(rsc, Clone) and rsc.child_name == name:
            return rsc
    raise KeyError(name)


def lineage(rsc: Resource) -> list[Resource]:
    """Return a resource, then the group, clone or bundle around it, from inside to outside."""
    found = [rsc]
    while (parent := found[-1].parent) is not None:
        found.append(parent)
    return found


def names_of(rsc: Resource) -> set[str]:
    """Return the ids by which a constraint can name a resource."""
    return {
        name for each in lineage(rsc) for name in (each.id, each.config_id if isinstance(each, Primitive) else each.id)
    }


def constraint_element(state: ClusterState, identity: str) -> _Element | None:
    """Return a constraint by its id."""
    section = state.config.section("constraints")
    return next((each for each in section if each.get("id") == identity), None) if section is not None else None


def depends_on_circumstances(constraint: _Element) -> bool:
    """Return whether a constraint depends on attributes or dates, so that it protects from temporary conditions."""
    named = (each.get("attribute") != "#uname" for each in constraint.iter("expression"))
    return any(named) or constraint.find(".//date_expression") is not None


def location_facts(state: ClusterState, identity: str, node: Node, *, positive: bool = False) -> str:
    """Return the conditions because of which a location constraint applies to a node: `pingd is 0 on n1 (set by gw)`.
    "" without rules.

    `positive`: look at the rules that prefer the node, otherwise at those that avoid it.
    """
    constraint = constraint_element(state, identity)
    if constraint is None:
        return ""
    facts: dict[str, None] = {}
    for rule in constraint.iterchildren("rule"):
        score = parse_score(rule.get("score")) or 0
        if (score > 0 if positive else score < 0) or rule.get("score-attribute"):
            context = Context(state.now, attributes=node.attributes, resolve=state.config.resolve)
            facts |= dict.fromkeys(_facts_of(state, _resolved(state, rule), context, node))
    return " and ".join(list(facts)[:_MAX_FACTS])


def _resolved(state: ClusterState, rule: _Element) -> _Element:
    found = state.config.resolve("rule", rule.get("id-ref", "")) if rule.get("id-ref") else None
    return rule if found is None else found


def _facts_of(state: ClusterState, rule: _Element, context: Context, node: Node) -> list[str]:
    """Return the satisfied conditions of a rule in words. Empty if the rule as a whole is not satisfied."""
    if not passes(rule, context):
        return []
    found: list[str] = []
    compared = {term.get("attribute") for term in rule.iter("expression") if term.get("value") is not None}
    for condition in rule.iterchildren("rule", "expression", "date_expression"):
        if condition.tag == "rule":
            found += _facts_of(state, condition, context, node)
            continue
        if not _holds_alone(condition, context):
            continue
        if condition.tag == "date_expression":
            found.append(_date_fact(condition))
        elif condition.get("operation") == "defined" and condition.get("attribute") in compared:
            continue
        elif condition.get("attribute") != "#uname":
            found.append(_attribute_fact(state, condition, node))
    return found


def unmet(state: ClusterState, rsc: Resource, node: Node) -> str:
    """Return why no location constraint with a rule allows a node in an opt-in cluster: `l needs disk eq ssd, and disk
    is hdd on n1`.
    """
    found = []
    context = Context(state.now, attributes=node.attributes, resolve=state.config.resolve)
    for constraint in locations_of(state, rsc):
        for rule in constraint.iterchildren("rule"):
            for condition in _resolved(state, rule).iterchildren("expression"):
                name, value = condition.get("attribute", ""), condition.get("value", "")
                if name != "#uname" and not _holds_alone(condition, context):
                    wanted = " ".join(filter(None, (name, condition.get("operation"), value)))
                    actual = node.attributes.get(name, "not set")
                    found.append(f"{constraint.get('id')} needs {wanted}, and {name} is {actual} on {node.name}")
    return " and ".join(found[:_MAX_FACTS])


def exclusive_location(state: ClusterState, rsc: Resource) -> str:
    """Return the id of a constraint with `resource-discovery=exclusive` for the resource; "" if there is none.

    Such a constraint allows the resource only on the nodes that it names.
    """
    exclusive = (each for each in locations_of(state, rsc) if each.get("resource-discovery") == "exclusive")
    return next((each.get("id", "") for each in exclusive), "")


def locations_of(state: ClusterState, rsc: Resource) -> list[_Element]:
    """Return the location constraints for a resource or its group, clone or bundle.

    They can name it by a tag or template.
    """
    names = names_of(rsc)
    names |= {name for table in (state.tags, state.templates) for name in table if names.intersection(table[name])}
    section = state.config.section("constraints")
    return [
        each
        for each in (section.iterchildren("rsc_location") if section is not None else ())
        if each.get("rsc") in names or any(one.get("id") in names for one in each.iter("resource_ref"))
    ]


def _holds_alone(condition: _Element, context: Context) -> bool:
    rule = Element("rule", id="one")
    rule.append(deepcopy(condition))
    return passes(rule, context)


def _attribute_fact(state: ClusterState, condition: _Element, node: Node) -> str:
    name = condition.get("attribute", "")
    actual = node.attributes.get(name)
    if actual == "0" and (found := pinging(state, (name,))):
        setter, hosts = found[0]
        target = hosts if len(hosts.split()) == 1 else f"any of {', '.join(hosts.split())}"
        return f"{node.name} cannot ping {target} ({name}=0, measured by the resource {setter})"
    by = attribute_setter(state, name)
    source = f" ({by})" if by else ""
    operation, wanted = condition.get("operation", ""), condition.get("value", "")
    if operation == "ne" and condition.get("value-source", "literal") == "literal":
        avoids = any(rule.get("score", "").startswith("-") for rule in condition.iterancestors("rule"))
        other = f" and should be {wanted}" if avoids else f", which is not {wanted}"
        return f"{name} is {actual or 'not set'} on {node.name}{other}{source}"
    if actual is None:
        return f"{name} is not set on {node.name}{source}"
    if operation in _COMPARED and actual != wanted:
        return f"{name} is {actual} on {node.name}, {_COMPARED[operation]} {wanted}{source}"
    return f"{name} is {actual} on {node.name}{source}"


def _date_fact(condition: _Element) -> str:
    operation = condition.get("operation", "in_range")
    start, end = condition.get("start"), condition.get("end")
    if operation == "date_spec":
        spec = condition.find("date_spec")
        fields = [f"{name!s}={value!s}" for name, value in spec.items() if name != "id"] if spec is not None else []
        return f"the time is within {', '.join(fields)}"
    if operation == "gt" or end is None:
        return f"it is after {start}"
    return f"it is before {end}" if operation == "lt" or start is None else f"it is between {start} and {end}"


def attribute_setter(state: ClusterState, name: str) -> str:
    """Return `set by gw` for a node attribute that the agent of a resource sets; "" if there is no such resource."""
    rsc = setter_of(state, name)
    if rsc is None:
        return ""
    hosts = dict(pinging(state, (name,))).get(rsc.config_id)
    return f"set by {rsc.config_id}" + (f", which pings {hosts}" if hosts else "")


def setter_of(state: ClusterState, name: str) -> Primitive | None:
    """Return a resource whose agent sets a node attribute; an active instance if there is one.

    For an agent that is not known, the parameter `name` tells.
    """
    found = [rsc for rsc, setting in setters.known(state) if setting.name == name]
    found = found or [rsc for rsc in _primitives(state) if state.operations.parameters(rsc, None).get("name") == name]
    return next((rsc for rsc in found if rsc.active_nodes), found[0] if found else None)


def pinging(state: ClusterState, attributes: Collection[str]) -> list[tuple[str, str]]:
    """Return each resource that sets one of these node attributes, with the hosts that it pings."""
    counting = ((rsc, each) for rsc, each in setters.known(state) if each.name in attributes and each.each)
    return list({rsc.config_id: " ".join(each.subject) for rsc, each in counting if each.subject}.items())


def _primitives(state: ClusterState) -> Iterator[Primitive]:
    return (rsc for rsc in state.all_resources if isinstance(rsc, Primitive))


# --- constraints that were made by hand -------------------------------------------------------------------------------


def made_by(state: ClusterState, identity: str) -> str:
    """Return `by root on n1` for a move or ban; "" if its maker is not recorded."""
    constraint = constraint_element(state, identity)
    notes = [] if constraint is None else [str(each.text or "").strip() for each in constraint.iterchildren(Comment)]
    owner = next((note.removeprefix(OWNER) for note in notes if note.startswith(OWNER)), "")
    return f"by {owner}" if owner else ""


# --- failures ---------------------------------------------------------------------------------------------------------

_STAMP: Final = re.compile(r"\d{4}[/-]\d\d[/-]\d\d[ T]\d\d:\d\d:\d\d(?:[.,]\d+)?\s+|(?<=\] )\d+#\d+: ")
"""Matches the time and process id in a log line.

Without them, two nodes with the same problem have the same message.
"""


_IN_ORDER: Final = re.compile(
    r"^.{0,200}?\b(?:is|are) (?:ok|successful)\b\.?\s+(?=\S+ \[?(?:emerg|alert|crit|error|fatal))", re.IGNORECASE
)
"""Matches the beginning of a message that reports a success before the error."""


def without_stamps(words: str) -> str:
    """Return an agent's message without timestamps, process ids, and a beginning that reports no problem."""
    return _IN_ORDER.sub("", _STAMP.sub("", words))


def last_words(state: ClusterState, rsc: Resource, node: Node | None = None) -> str:
    """Return the agent's message about the last failure of a resource (on that node); "" if there is none."""
    names = {leaf.config_id for leaf in rsc.leaves()}
    said = [
        (failed.entry.last_rc_change, (failed.entry.xml.get("exit-reason") or "").strip())
        for failed in state.failed_ops
        if failed.resource.config_id in names and node in (None, failed.node) and not failed.ignored
    ]
    return max((each for each in said if each[1]), default=(0, ""))[1]


def pending_since(state: ClusterState, rsc: Primitive) -> int:
    """Return when the pending operation of a resource began, in seconds since 1970; 0 if the history does not tell.

    A pending operation has no time of its own. The operation before it in the same transition ended when this one
    began.
    """
    entries = [
        entry
        for history in state.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource")
        if history.get("id") in (rsc.id, rsc.config_id, rsc.history_name)
        for entry in history.iterchildren("lrm_rsc_op")
    ]
    pending = [each for each in entries if is_pending(each) and _transition(each)]
    if not pending:
        return 0
    own = parse_integer(pending[0].get("last-rc-change")) or 0
    before = [
        (parse_integer(each.get("last-rc-change")) or 0) + (parse_integer(each.get("exec-time")) or 0) // 1000
        for each in entries
        if not is_pending(each) and _transition(each) == _transition(pending[0])
    ]
    return own or max(before, default=0)


def _transition(entry: _Element) -> tuple[str, ...]:
    """Return the number and the UUID that identify the transition of an operation."""
    words = (entry.get("transition-key") or "").split(":")
    return (words[1], words[3]) if len(words) == 4 else ()


def clock(moment: int) -> str:
    """Return the local time of day."""
    seconds = (moment + ahead_of_utc(moment)) % DAY
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}"


# --- settings ---------------------------------------------------------------------------------------------------------


def where_set(state: ClusterState, rsc: Resource, name: str) -> str:
    """Return the place in the configuration that sets the effective value of a meta-attribute: the id of a resource,
    `template t` or `rsc_defaults`.
    """
    section = state.config.section("resources")
    for each in lineage(rsc):
        identity = each.config_id if isinstance(each, Primitive) else each.id
        # The engine's element of a primitive has its template merged in.
        element = section.find(f".//*[@id='{identity}']") if section is not None else None
        if element is not None and _has(element, name):
            return identity
        template = element.get("template") if element is not None else None
        if template and section is not None:
            found = section.find(f"template[@id='{template}']")
            if found is not None and _has(found, name):
                return f"template {template}"
    defaults = state.config.section("rsc_defaults")
    return "rsc_defaults" if defaults is not None and _has(defaults, name) else ""


def _has(element: _Element, name: str) -> bool:
    return any(pair.get("name") == name for pair in element.iterfind("meta_attributes/nvpair"))


# --- capacity ---------------------------------------------------------------------------------------------------------


def capacity_users(state: ClusterState, assignment: Assignment, leaf: Primitive, node: Node, lacking: str) -> str:
    """Return the resources that use the missing capacity of a node, such as `big uses 3 of 4 cpu (priority 10)`.

    `lacking` has the missing amounts, such as `cpu: 3 needed`.
    """
    found = []
    for name in leaf.utilization:
        if f"{name}: " not in lacking:
            continue
        there = [
            each
            for each in state.all_resources
            if isinstance(each, Primitive) and assignment.node[each.index] is node and each.utilization.get(name)
        ]
        there.sort(key=lambda each: -each.utilization[name])
        whole = node.utilization.get(name, 0)
        users = [f"{each.id} uses {each.utilization[name]}" for each in there[:_MAX_USERS]]
        if users:
            priority = f", priority {there[0].top.priority}" if there[0].top.priority > leaf.top.priority else ""
            found.append(f"{', '.join(users)} of {whole} {name}{priority}")
    return "; ".join(found)
