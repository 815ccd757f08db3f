"""Describe constraints in sentences: "web runs on the node of ip", "db starts before web"."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from crm.cib import xml
from crm.policy.model import INFINITY
from crm.policy.values import parse_score

if TYPE_CHECKING:
    from lxml.etree import _Element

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
        condition, nodes = _condition(rule), _named(rule)
        ends = [each.get("end", "") for each in rule.iter("date_expression") if each.get("end")]
        where = _and(nodes) if nodes else f"nodes where {condition}" if condition else "nodes"
        until = f" until {ends[0]}" if ends else ""
        parts.append(f"{_wish(rule.get('score') or rule.get('score-attribute'), where)}{until}")
    return f"{who} {'; '.join(parts)}"


def _named(rule: _Element) -> list[str]:
    """Return the nodes of a rule that only lists names. Empty if it has other conditions."""
    found = list(rule.iter("expression"))
    plain = all(each.get("attribute") == "#uname" and each.get("operation") == "eq" for each in found)
    return [each.get("value", "") for each in found] if plain and (len(found) == 1 or _joint(rule) == "or") else []


def _condition(rule: _Element) -> str:
    """Return the conditions of a rule about nodes, without those about dates."""
    parts = []
    for each in rule:
        if each.tag == "expression":
            parts.append(_expression(each))
        elif each.tag == "rule" and (inner := _condition(each)):
            parts.append(f"({inner})" if f" {_joint(each)} " in inner else inner)
    return f" {_joint(rule)} ".join(parts)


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
    names = resources(constraint)
    if constraint.find("resource_set") is not None:
        return f"{_and(names)} {'run together' if score > 0 else 'run apart'}{_strength(score)}"
    dependent, primary = constraint.get("rsc", ""), constraint.get("with-rsc", "")
    dependent = f"{_ROLES.get(constraint.get('rsc-role', ''), '')}{dependent}"
    primary = f"{_ROLES.get(constraint.get('with-rsc-role', ''), '')}{primary}"
    if score < 0:
        return (
            f"{dependent} {'never runs' if score <= -INFINITY else 'avoids to run'} on the node of "
            f"{primary}{_strength(score)}"
        )
    return f"{dependent} {'runs' if score >= INFINITY else 'prefers to run'} on the node of {primary}{_strength(score)}"


def _strength(score: int) -> str:
    return "" if abs(score) >= INFINITY else f" (score {score})"


def _order(constraint: _Element) -> str:
    kind = constraint.get("kind", "").lower()
    if constraint.find("resource_set") is not None:
        return f"{', then '.join(resources(constraint))}: in this order"
    first, then = constraint.get("first", ""), constraint.get("then", "")
    action = constraint.get("first-action", "start")
    following = constraint.get("then-action", action)
    said = f"{first} {ACTIONS.get(action, action)} before {then} {ACTIONS.get(following, following)}"
    if kind == "serialize":
        return f"{first} and {then} never start or stop at the same time"
    optional = kind == "optional" or (not kind and parse_score(constraint.get("score")) == 0)
    return f"{said}, when both are about to" if optional else said


def _verb(constraint: _Element, verb: str) -> str:
    return f"{verb}s" if len(resources(constraint)) == 1 else verb


def _and(names: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1]))) if names else ""
