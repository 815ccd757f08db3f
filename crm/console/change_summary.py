"""Say what a person has done, from the configurations before and after: "moved front to n3".

So the words are the same for the shell, the console and any other client. They name values but never show one, since
it may be a secret. This module has no I/O.
"""

from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.admin.editing.grammar import show
from crm.admin.verbs.constraints import sentences
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.lifecycle import RESTART
from crm.cib import ownership, windows
from crm.cib.dates import parse_date
from crm.cib.records import acceptances, updates
from crm.health.status.model import Ban
from crm.policy.reasons.words import listed
from crm.policy.values import truthy

MAX_NAMED: Final = 4
CLUSTER: Final = "the cluster"
"""The name for settings that concern every service."""
_GENERAL: Final = {
    "property": CLUSTER,
    "rsc_defaults": "the resource defaults",
    "op_defaults": "the operation defaults",
}
_SETS: Final = ("instance_attributes", "meta_attributes", "utilization", "cluster_property_set")
_MAINTENANCE: Final = ("ended the maintenance of {}", "put {} into maintenance")
_SWITCHES: Final = {
    "standby": ("ended the standby of {}", "put {} into standby"),
    "maintenance": _MAINTENANCE,
    "maintenance-mode": _MAINTENANCE,
    "is-managed": ("paused the automatic start and stop of {}", "resumed the automatic start and stop of {}"),
}
"""Phrases for switching a setting off and on."""
_ROLES: Final = {"stopped": "stopped", "promoted": "promoted", "unpromoted": "demoted", "slave": "demoted"}


@dataclass(frozen=True, slots=True)
class ChangeSummary:
    """One thing that was done. `about`: the objects whose settings it has changed; none for a restart.

    `holds`: the id of the move or ban that it began, or `maintenance NAME`. `until`: their end; 0 without one.
    """

    text: str
    about: frozenset[str] = frozenset()
    holds: str = ""
    until: int = 0
    record: bool = False
    """True for what agents write, such as the name of the primary. They run as root, but no person has done it."""


def deeds(before: etree._Element, after: etree._Element, at_s: int) -> tuple[ChangeSummary, ...]:
    """Return what was done at a time. The end of a restart and the removal of ended moves are not worth telling."""
    (before, old_records), (after, new_records) = map(_without_records, (before, after))
    old_bans, new_bans = ({each.constraint: each for each in read_bans(cib, at_s)} for cib in (before, after))
    old, new = (_objects(cib, {*old_bans, *new_bans}) for cib in (before, after))
    found = [*_of_bans(old_bans, new_bans, at_s)]
    for verb, these, those in (("added", new, old), ("deleted", old, new)):
        if only := [each for key, each in these.items() if key not in those and each.keyword not in _GENERAL]:
            about = frozenset(name for each in only for name in _about(each))
            found.append(ChangeSummary(f"{verb} {listed([_name(each) for each in only], MAX_NAMED)}", about))
    for key, each in (old | new).items():
        if each.keyword in _GENERAL or (key in old and key in new):
            found += _of_object(each, old.get(key), new.get(key))
    found += _of_windows(before, after, at_s)
    found += _of_update(updates.read(before), updates.read(after))
    if not found and (names := sorted({name for _, name, _ in old_records ^ new_records})):
        return (ChangeSummary(f"the record {listed(names, MAX_NAMED)} was updated", record=True),)
    # One kind of maintenance may replace the other.
    replaced = {_MAINTENANCE[False].format(each.holds.removeprefix("maintenance ")) for each in found}
    return tuple(each for each in found if each.text not in replaced)


def _without_records(cib: etree._Element) -> tuple[etree._Element, set[tuple[object, str, str]]]:
    """Return a copy without the records of agents and daemons, and the owner, name and value of each."""
    rest = deepcopy(cib)
    parts = ownership.take(rest, (ownership.Kind.RECORD,))
    return rest, {(x.owner, x.pair.get("name", ""), x.pair.get("value", "")) for x in parts if x.pair is not None}


def _objects(cib: etree._Element, bans: set[str]) -> dict[tuple[str, str], show.Shown]:
    return {(each.keyword, each.identity): each for each in show.objects(cib) if each.identity not in bans}


def _name(found: show.Shown) -> str:
    return _GENERAL.get(found.keyword) or found.element.get("uname") or found.identity or found.keyword


def _about(found: show.Shown) -> frozenset[str]:
    if found.keyword in _GENERAL or found.keyword == "node":
        return frozenset((CLUSTER,))
    return frozenset((found.identity, *sentences.resources(found.element)))


def _of_bans(old: dict[str, Ban], new: dict[str, Ban], at_s: int) -> Iterator[ChangeSummary]:
    for identity, ban in (old | new).items():
        what, about = subject(ban), frozenset((ban.resource,))
        if identity.endswith(RESTART):
            if identity not in old and not ban.prefers:
                yield ChangeSummary(f"restarted {ban.resource}{f' on {ban.node}' if ban.node else ''}")
        elif identity not in new:
            if not ban.expired and not ban.passing:
                text = f"ended the move of {what} to" if ban.prefers else f"lifted the ban of {what} from"
                yield ChangeSummary(f"{text} {ban.node}", about)
        elif old.get(identity) != ban:
            text = f"moved {what} to {ban.node}" if ban.prefers else f"banned {what} from {ban.node}"
            text = f"moved {what} away from {ban.node}" if ban.passing and not ban.prefers else text
            yield ChangeSummary(text, about, identity, end_of(ban, at_s))


def subject(ban: Ban) -> str:
    return f"the primary of {ban.resource}" if ban.role in ("Promoted", "Master") else ban.resource


def end_of(ban: Ban, now_s: int) -> int:
    return (parse_date(ban.until, now_s) or 0) if ban.until else 0


def _of_windows(before: etree._Element, after: etree._Element, at_s: int) -> Iterator[ChangeSummary]:
    old, new = ({each.name or CLUSTER: each.end_s for each in windows.windows(cib)} for cib in (before, after))
    for name, end_s in (old | new).items():
        if name not in new and end_s > at_s:
            yield ChangeSummary(_MAINTENANCE[False].format(name), frozenset((name,)))
        elif old.get(name) != end_s:
            yield ChangeSummary(_MAINTENANCE[True].format(name), frozenset((name,)), f"maintenance {name}", end_s)


def _of_update(old: updates.Update | None, new: updates.Update | None) -> Iterator[ChangeSummary]:
    if old and new and old != new:
        verb = "could not go on with" if new.problem else "went on with"
        yield ChangeSummary(f"{verb} the rolling update at {new.left[0]} (step: {new.step})")
    elif old != new:
        yield ChangeSummary("began a rolling update" if new else "ended the rolling update")


def _of_object(found: show.Shown, old: show.Shown | None, new: show.Shown | None) -> Iterator[ChangeSummary]:
    if old and new and _text(old.element) == _text(new.element):
        return
    name, about, others = _name(found), _about(found), []
    was, now = _values(old), _values(new)
    for key in was | now:
        (kind, _, setting), value = key, now.get(key)
        if was.get(key) == value or setting == updates.NAME:
            continue
        is_parameter = kind == "instance_attributes" and found.keyword != "node"
        if not is_parameter and (deed := _of_setting(found, setting, value)):
            yield deed
        else:
            others.append(setting)
    if others:
        yield ChangeSummary(f"changed {listed(list(dict.fromkeys(others)), MAX_NAMED)} of {name}", about)
    if old and new and not windows.is_window(found.element) and _rest(old.element) != _rest(new.element):
        yield ChangeSummary(f"changed {name}", about | _about(old))


def _of_setting(found: show.Shown, setting: str, value: str | None) -> ChangeSummary | None:
    """Return the deed for a setting that has words of its own."""
    name, about = _name(found), _about(found)
    if setting.startswith(acceptances.PREFIX):
        finding = setting.removeprefix(acceptances.PREFIX)
        return ChangeSummary(f"{'accepted' if value else 'no longer accepts'} the finding {finding}", about)
    if setting == "target-role":
        return ChangeSummary(f"{_ROLES.get((value or '').lower(), 'started')} {name}", about)
    if phrases := _SWITCHES.get(setting):
        on = setting == "is-managed" if value is None else truthy(value)
        return ChangeSummary(
            phrases[on].format(name), about, f"maintenance {name}" if on and phrases is _MAINTENANCE else ""
        )
    return None


def _sets(element: etree._Element) -> list[etree._Element]:
    return [each for each in (element, *element) if each.tag in _SETS and not windows.is_window(each)]


def _values(found: show.Shown | None) -> dict[tuple[str, str, str], str]:
    """Return the object's own values by kind of set, id of the set, and name."""
    return {
        (str(holder.tag), holder.get("id", ""), pair.get("name", "")): pair.get("value", "")
        for holder in (_sets(found.element) if found else ())
        for pair in holder.iterchildren("nvpair")
    }


def _rest(element: etree._Element) -> list[object]:
    """Return everything but the values. Members count by their id, because they are objects of their own."""
    parts = [each for each in element if each.tag not in (*_SETS, "nvpair")]
    parts += [rule for holder in _sets(element) for rule in holder.iterchildren("rule")]
    inside = (each.get("id") if each.tag in ("primitive", "group") else _text(each) for each in parts)
    return [sorted(element.items()), *inside]


def _text(element: etree._Element) -> bytes:
    return etree.tostring(element, with_tail=False)
