"""Describe constraints in sentences: "web runs on the node of ip", "db starts before web"."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from lxml.etree import _Element

from crm.cib import xml
from crm.policy.model import INFINITY
from crm.policy.values import parse_score, truthy

ACTIONS: Final = {"start": "starts", "stop": "stops", "promote": "is promoted", "demote": "is demoted"}
COMPARED: Final = {
    "eq": "is",
    "ne": "is not",
    "lt": "is less than",
    "gt": "is more than",
    "lte": "is at most",
    "gte": "is at least",
    "defined": "is set",
    "not_defined": "is not set",
}
"""Words for the comparison operations in rules."""
_DAYS: Final = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
WEEKDAYS: Final = {str(number): name for number, name in enumerate(_DAYS, 1)}
_ROLES: Final = {
    "Promoted": "the promoted ",
    "Master": "the promoted ",
    "Unpromoted": "the unpromoted ",
    "Slave": "the unpromoted ",
}


@dataclass(frozen=True, slots=True)
class Sentence:
    """Sentence about a constraint. `id` is the constraint's id."""

    id: str
    text: str


def about(cib: _Element, names: frozenset[str]) -> Iterator[Sentence]:
    """Yield a sentence for each constraint that refers to one of these resources."""
    for constraint in xml.elements(xml.section(cib, "constraints")):
        if names & set(resources(constraint)):
            yield Sentence(constraint.get("id", ""), describe(constraint))


def resources(constraint: _Element) -> list[str]:
    """Return the resources that a constraint refers to, in its order."""
    keys = ("rsc", "with-rsc", "first", "then")
    found = [constraint.get(key, "") for key in keys if constraint.get(key)]
    return found + [each.get("id", "") for each in constraint.iter("resource_ref")]


def describe(constraint: _Element) -> str:
    """Return the effect of a constraint as a sentence."""
    match constraint.tag:
        case "rsc_location":
            return _location(constraint)
        case "rsc_colocation":
            return _colocation(constraint)
        case "rsc_order":
            return _order(constraint)
        case "rsc_ticket":
            names = _and(resources(constraint))
            return f"{names} {_verb(constraint, 'need')} the ticket {constraint.get('ticket')}"
    return constraint.get("id", "")


def _location(constraint: _Element) -> str:
    who = constraint.get("rsc") or _and(resources(constraint)) or f"what is called {constraint.get('rsc-pattern')}"
    who = f"{_ROLES.get(constraint.get('role', ''), '')}{who}"
    rules = constraint.findall("rule")
    if not rules:
        return f"{who} {_wish(constraint.get('score'), str(constraint.get('node')))}"
    parts = []
    for rule in rules:
        # A time that is an alternative to other conditions does not limit them.
        dates = rule.findall("date_expression") if _joint(rule) == "and" else []
        terms = [each for each in rule.iterchildren("*") if each not in dates]
        condition, nodes = _condition(terms, _joint(rule)), _named(terms, _joint(rule))
        where = _and(nodes) if nodes else f"nodes where {condition}" if condition else "any node"
        role = _ROLES.get(rule.get("role", ""), "") if not constraint.get("role") else ""
        wish = _wish(rule.get("score") or rule.get("score-attribute"), where)
        parts.append(" ".join(filter(None, (role and f"as {role}instance", wish, *map(_time, dates)))))
    return f"{who} {'; '.join(parts)}"


def _named(terms: list[_Element], joint: str) -> list[str]:
    """Return the nodes of conditions that only list names. Empty if there are other conditions."""
    plain = all(each.get("attribute") == "#uname" and each.get("operation") == "eq" for each in terms)
    return [each.get("value", "") for each in terms] if plain and (len(terms) == 1 or joint == "or") else []


def _condition(terms: list[_Element], joint: str) -> str:
    parts = []
    for each in terms:
        if each.tag == "expression":
            parts.append(_expression(each))
        elif each.tag == "date_expression":
            parts.append(f"the time is {_time(each)}")
        elif each.tag == "rule" and (inner := _condition(each.findall("*"), _joint(each))):
            parts.append(f"({inner})" if f" {_joint(each)} " in inner else inner)
    return f" {joint} ".join(parts)


def _time(term: _Element) -> str:
    parts = [f"{word} {term.get(name)}" for word, name in (("from", "start"), ("until", "end")) if term.get(name)]
    for inner in term.iterchildren("*"):
        for unit in map(str, inner.attrib):
            value = inner.get(unit, "")
            if unit == "weekdays" and set(days := value.split("-")) <= WEEKDAYS.keys():
                parts.append(f"on {' to '.join(WEEKDAYS[day] for day in days)}")
            elif unit != "id":
                parts.append(f"for {value} {unit}" if inner.tag == "duration" else f"in the {unit} {value}")
    return " ".join(parts)


def _joint(rule: _Element) -> str:
    return (rule.get("boolean-op") or "and").lower()


def _expression(found: _Element) -> str:
    name, operation = found.get("attribute", ""), found.get("operation", "")
    name = "the name" if name == "#uname" else name
    return " ".join(filter(None, (name, COMPARED.get(operation, operation), found.get("value"))))


def _wish(text: str | None, where: str) -> str:
    score = parse_score(text) if text is not None else None
    if score is None:
        return f"is placed by {text} on {where}" if text else f"may run on {where}"
    if abs(score) >= INFINITY:
        return f"{'runs' if score > 0 else 'never runs'} on {where}"
    verb = "prefers" if score > 0 else "avoids" if score < 0 else "may run on"
    return f"{verb} {where}{_strength(score) if score else ''}"


def _colocation(constraint: _Element) -> str:
    score = parse_score(constraint.get("score") or "INFINITY") or 0
    if sets := constraint.findall("resource_set"):
        return _colocated_sets(sets, score) + _strength(score)
    dependent, primary = constraint.get("rsc", ""), constraint.get("with-rsc", "")
    dependent = f"{_ROLES.get(constraint.get('rsc-role', ''), '')}{dependent}"
    primary = f"{_ROLES.get(constraint.get('with-rsc-role', ''), '')}{primary}"
    if score < 0:
        return (
            f"{dependent} {'never runs' if score <= -INFINITY else 'avoids to run'} on the node of "
            f"{primary}{_strength(score)}"
        )
    return f"{dependent} {'runs' if score >= INFINITY else 'prefers to run'} on the node of {primary}{_strength(score)}"


def _members(found: _Element) -> list[str]:
    role = _ROLES.get(found.get("role", ""), "")
    return [role + name for name in resources(found)] or [f"the set {found.get('id-ref')}"]


def _is_chain(found: _Element) -> bool:
    return truthy(found.get("sequential", "true")) or len(resources(found)) == 1


def _colocated_sets(sets: list[_Element], score: int) -> str:
    within, between = ("together", "with") if score > 0 else ("apart", "apart from")
    if all(map(_is_chain, sets)) and (score > 0 or len(sets) == 1):
        return f"{_and([name for each in sets for name in _members(each)])} run {within}"
    parts = [f"{_and(_members(each))} run {within}" for each in sets if _is_chain(each) and len(resources(each)) > 1]
    for first, second in pairwise(sets):
        dependents = _members(first)[:1] if _is_chain(first) else _members(first)
        primaries = _members(second)[-1:] if _is_chain(second) else _members(second)
        parts.append(f"{_and(dependents)} {'each run' if dependents[1:] else 'runs'} {between} {_and(primaries)}")
    return "; ".join(parts) or f"{_and(_members(sets[0]))} do not depend on each other"


def _ordered_set(found: _Element) -> str:
    action = found.get("action", "start")
    names = [name if action == "start" else f"{name} {ACTIONS.get(action, action)}" for name in _members(found)]
    if _is_chain(found):
        return ", then ".join(names)
    return _and(names) if truthy(found.get("require-all", "true")) else " or ".join(names)


def _strength(score: int) -> str:
    return "" if abs(score) >= INFINITY else f" (score {score})"


def _order(constraint: _Element) -> str:
    kind = constraint.get("kind", "").lower()
    if kind == "serialize":
        return f"{_and(resources(constraint))} never start or stop at the same time"
    first, then = constraint.get("first", ""), constraint.get("then", "")
    action = constraint.get("first-action", "start")
    following = constraint.get("then-action", action)
    said = f"{first} {ACTIONS.get(action, action)} before {then} {ACTIONS.get(following, following)}"
    if sets := constraint.findall("resource_set"):
        said = (
            f"{', then '.join(map(_ordered_set, sets))}: in {'this' if sets[1:] or _is_chain(sets[0]) else 'any'} order"
        )
    optional = kind == "optional" or (not kind and parse_score(constraint.get("score")) == 0)
    return f"{said}, when {'they' if sets else 'both'} are about to" if optional else said


def _verb(constraint: _Element, verb: str) -> str:
    return f"{verb}s" if len(resources(constraint)) == 1 else verb


def _and(names: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1]))) if names else ""
