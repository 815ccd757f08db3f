"""Tells why a value of a setting is not in effect.

Theory of operation. The sets are read and ordered as for a decision (`crm.cib.settings`). The current name of an
option goes before its older one. A rule about the time is evaluated. A rule about a node, an agent or an operation is
meant to hold only sometimes, so its values neither override others nor count as overridden.

Messages name no values, because a parameter can be a password.
"""

import time
from collections.abc import Iterable, Iterator
from enum import IntEnum
from typing import Final

lazy from lxml.etree import _Element

from crm.cib import nvpairs, xml
from crm.cib.lenient import parse_boolean
from crm.cib.nvsets import NvSet, read_sets
from crm.cib.options import CLONE_META, ENABLE_ACL, spellings
from crm.cib.report import ReportItem, Severity
from crm.cib.rules import Context, passes
from crm.cib.settings import Reader
lazy from crm.cib.editor import IdIndex

NO_EFFECT: Final = "no-effect"
MAX_CHECKED: Final = 500
"""Maximum number of values of one change that are checked at once. `crm configure verify` checks all."""
_MEMBERS: Final = ("primitive", "group")


class Validity(IntEnum):
    """When the values of a set apply, the most relevant first."""

    NOW = 0
    DEPENDS = 1
    LATER = 2
    ENDED = 3


class Settings:
    """The settings of a CIB at one time, in seconds since 1970. By default, that is now."""

    def __init__(self, document: _Element, now: int | None = None) -> None:
        self._document = document
        self._now = int(time.time()) if now is None else now
        self._reader = Reader(document, self._now)

    def ranked(self, pairs: Iterable[_Element]) -> list[_Element]:
        """Return pairs without those whose rule has ended. A value in effect comes before the others."""
        found = [pair for pair in pairs if self.validity(pair.find("../rule")) is not Validity.ENDED]
        return sorted(found, key=lambda pair: (self.validity(pair.find("../rule")), bool(self._rival(pair))))

    def validity(self, rule: _Element | None) -> Validity:
        """Return when a rule holds. None stands for a set without a rule."""
        if rule is not None and (reference := rule.get("id-ref")):
            rule = self._reader.resolve("rule", reference)
        if rule is None:
            return Validity.NOW
        if any(True for _ in rule.iter("expression", "rsc_expression", "op_expression")):
            return Validity.DEPENDS
        context = Context(self._now, resolve=self._reader.resolve)
        if passes(rule, context):
            return Validity.NOW
        return Validity.LATER if context.changes or rule.find(".//date_spec") is not None else Validity.ENDED

    def after_change(self, ids: IdIndex, written: tuple[str, ...]) -> list[ReportItem]:
        """Return `without_effect` for the ids of the pairs that a change has written."""
        return self.without_effect(pair for each in written[:MAX_CHECKED] if (pair := ids.get(each)) is not None)

    def without_effect(self, written: Iterable[_Element]) -> list[ReportItem]:
        """Return a warning for each of the pairs of one change that is not in effect now.

        A member's own value that is a part of the same change is an intended exception.
        """
        pairs = dict.fromkeys(written)
        together = {(owner, pair.get("name", "")) for pair in pairs for owner in pair.iterfind("../..")}
        reasons = ((pair, self._rule(pair) or self._rival(pair) or self._inner(pair, together)) for pair in pairs)
        return [_item(pair, reason) for pair, reason in reasons if reason]

    def overridden(self) -> Iterator[tuple[_Element, ReportItem]]:
        """Yield the pairs that another name or set overrides at all times, each with a warning."""
        for pair in self._document.iterfind("configuration//nvpair"):
            if reason := self._rival(pair, always=True):
                yield pair, _item(pair, reason)

    def _rule(self, pair: _Element) -> str:
        rule = pair.find("../rule")
        validity = self.validity(rule)
        if rule is not None and pair.get("name") == ENABLE_ACL and pair.find(f"../../{nvpairs.OPTIONS}") is not None:
            return "" if self._reader.option(ENABLE_ACL).pair is pair else ": it cannot depend on a rule"
        if rule is None or validity < Validity.LATER:
            return ""
        name = rule.get("id") or rule.get("id-ref")
        return f": its rule {name} has expired" if validity is Validity.ENDED else f" until its rule {name} holds"

    def _rival(self, pair: _Element, *, always: bool = False) -> str:
        """Return the set or name of the same object that takes precedence, as the end of a sentence."""
        holder, name, value = pair.getparent(), pair.get("name", ""), pair.get("value")
        owner = None if holder is None else holder.getparent()
        if holder is None or owner is None or value is None:
            return ""
        tag = str(holder.tag)
        alone = len(owner.findall(tag)) == len(spellings(name, tag)) == 1
        if alone or self.validity(holder.find("rule")) is not Validity.NOW:
            return ""
        found = self._winner(owner, tag, name)
        if found is None or _same(found[2], value) or (always and found[0].rule is not None):
            return ""
        when = "" if found[0].rule is None else " now"
        return f"{when}: {found[1]} in the set {found[0].id} takes precedence. Change or delete that value"

    def _inner(self, pair: _Element, together: set[tuple[_Element, str]]) -> str:
        """Return the members, or the transient attribute, with another value, as the end of a sentence."""
        holder, name, value = pair.getparent(), pair.get("name", ""), pair.get("value", "")
        owner = None if holder is None else holder.getparent()
        if holder is None or owner is None:
            return ""
        tag = str(holder.tag)
        if owner.tag == "node" and tag == nvpairs.PARAMETERS:
            states = (
                each for each in self._document.iterfind("status/node_state") if each.get("id") == owner.get("id")
            )
            if self._differs((each for state in states for each in state.iterfind("transient_attributes")), tag, pair):
                command = f"crm_attribute -N {owner.get('uname')} -l reboot -n {name} -D"
                return f": the node has another value until its restart. To delete that:  {command}"
        if tag == "utilization" or not value or spellings(name)[0] in CLONE_META:
            return ""
        members = (each for each in owner.iterdescendants(*_MEMBERS) if (each, name) not in together)
        names = [each.get("id", "") for each in members if self._differs(self._with_template(each), tag, pair)]
        return f" on {', '.join(names)}: a member's own value takes precedence" if names else ""

    def _with_template(self, member: _Element) -> Iterator[_Element]:
        yield member
        if (name := member.get("template")) and (template := self._reader.resolve("template", name)) is not None:
            yield template

    def _differs(self, owners: Iterable[_Element], tag: str, pair: _Element) -> bool:
        """Return whether the first of the owners that has the pair's setting has another value."""
        found = next(filter(None, (self._winner(each, tag, pair.get("name", "")) for each in owners)), None)
        return found is not None and not _same(found[2], pair.get("value", ""))

    def _winner(self, owner: _Element, tag: str, name: str) -> tuple[NvSet, str, str] | None:
        """Return set, name and value of an object's own setting; None if it has none now."""
        every = read_sets(owner, tag, self._reader.resolve, nvpairs.FIRST_OPTIONS if tag == nvpairs.OPTIONS else None)
        sets = [each for each in every if self.validity(each.rule) is Validity.NOW]
        found = (
            (each, *pair) for word in spellings(name, tag) for each in sets for pair in each.pairs if pair[0] == word
        )
        return next(found, None)


def is_planned(pair: _Element) -> bool:
    """Return whether a pair is under a rule about the time that does not hold now, but later."""
    return Settings(pair.getroottree().getroot()).validity(pair.find("../rule")) is Validity.LATER


def _same(one: str, other: str) -> bool:
    return one == other or (parse_boolean(one) is not None and parse_boolean(one) == parse_boolean(other))


def _item(pair: _Element, reason: str) -> ReportItem:
    _, owner, *_ = pair.iterancestors()
    whose = owner.get("uname") or owner.get("id")
    message = f"{pair.get('name')}{f' of {whose}' if whose else ''} has no effect{reason}"
    return ReportItem(Severity.WARNING, NO_EFFECT, xml.describe(owner), message, pair.get("name", ""))
