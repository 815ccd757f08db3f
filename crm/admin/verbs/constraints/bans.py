"""Moves and bans: the location constraints that `crm resource move` and `ban` leave in the configuration."""

from collections.abc import Iterator
from dataclasses import dataclass

from lxml import etree

from crm.cib import xml
from crm.cib.dates import parse_date
from crm.cib.records import passing_moves
from crm.policy.reasons.facts import BAN, OWNER, PREFER


@dataclass(frozen=True, slots=True)
class Ban:
    """A move or a ban from an administrator's command. `until` is empty if it has no end."""

    constraint: str
    resource: str
    node: str
    prefers: bool
    until: str = ""
    expired: bool = False
    role: str = ""
    owner: str = ""
    """The user who made it, and the node: `alice on n1`. Empty when that is not known."""
    passing: bool = False
    """The cluster ends it when the move is done, or when the service needs the node again."""


def read_bans(cib: etree._Element, now: int) -> Iterator[Ban]:
    """Yield all moves and bans in document order."""
    passing = {each.constraint for each in passing_moves.read(cib)}
    for constraint in xml.elements(xml.section(cib, "constraints"), "rsc_location"):
        identity = constraint.get("id", "")
        if not identity.startswith((PREFER, BAN)):
            continue
        until = next((date.get("end", "") for date in constraint.iter("date_expression") if date.get("end")), "")
        end = parse_date(until, now) if until else None
        yield Ban(
            identity,
            constraint.get("rsc") or constraint.get("rsc-pattern") or "",
            _node_of(constraint),
            _prefers(constraint),
            until,
            end is not None and end <= now,
            constraint.get("role") or "",
            _owner_of(constraint),
            identity in passing,
        )


def _owner_of(constraint: etree._Element) -> str:
    notes = ((comment.text or "").strip() for comment in constraint.iterchildren(etree.Comment))
    return next((note.removeprefix(OWNER) for note in notes if note.startswith(OWNER)), "")


def _node_of(constraint: etree._Element) -> str:
    node = constraint.get("node")
    if node is not None:
        return node
    names = (item.get("value", "") for item in constraint.iter("expression") if item.get("attribute") == "#uname")
    return next(names, "")


def _prefers(constraint: etree._Element) -> bool:
    rule = constraint.find("rule")
    score = constraint.get("score") or (rule.get("score") if rule is not None else None) or ""
    return not score.startswith("-")
