"""Gives all parts of the policy engine read access to one CIB: its configuration, its defaults and the time of the run.

Theory of operation. A `Configuration` wraps one CIB for one scheduling run. A configuration section in an older syntax
is first upgraded, on a copy. An element counts as found only if exactly one matches. A `Configuration` also collects
the times at which a rule's result will change, and the problems of the input that were treated leniently.

Spec: Exactly one match; References by id-ref; Sets of name-value pairs.
"""

from collections.abc import Iterable

from lxml.etree import _Element

from crm.cib.dates import parse_date
from crm.cib.nvsets import NvSet, apply_sets, conditional, read_sets
from crm.cib.report import Severity
from crm.cib.rules import Context
from crm.cib.schema import upgrade
from crm.cib.xml import CURRENT_SCHEMA
from crm.policy.model import ReportItem


class Configuration:
    """The configuration of a CIB at a certain time. Rules are evaluated for that time."""

    __slots__ = (
        "_referenced",
        "_root",
        "changes",
        "cib",
        "now",
        "op_defaults",
        "problems",
        "rsc_defaults",
        "static_defaults",
    )

    def __init__(self, cib: _Element, now: int) -> None:
        self.cib = cib
        self.now = now
        self.changes: list[int] = []  # when rules will come out differently (spec: Next evaluation time)
        self.problems: list[ReportItem] = []
        self._root = self._current_syntax()
        self._referenced: dict[tuple[str, str], _Element | None] = {}
        self.rsc_defaults = self._defaults("rsc_defaults", "meta_attributes")
        self.op_defaults = self._defaults("op_defaults", "meta_attributes")
        self.static_defaults: dict[str, str] | None = None  # of resources, when no rule decides about them
        if not conditional(self.rsc_defaults):
            self.static_defaults = {}
            apply_sets(self.rsc_defaults, self.context(), self.static_defaults)

    def _current_syntax(self) -> _Element | None:
        """Return the configuration section, upgraded if the CIB declares an older schema than the current one."""
        found = self.cib.findall("configuration")
        if len(found) != 1:
            return None
        if self.cib.get("validate-with", "none") in ("none", CURRENT_SCHEMA):
            return found[0]
        try:
            upgraded = upgrade(self.cib)
        except ValueError as refused:
            self.report("error", "schema", self.cib, str(refused), attribute="validate-with")
            return found[0]
        for note in upgraded.notes:
            if note.severity is not Severity.NOTICE:
                self.problems.append(ReportItem("warning", note.code, note.element, "", "", note.message))
        return upgraded.configuration

    def check_dates(self) -> None:
        """Report invalid dates in rules. Without a report, nobody would notice that their condition is never true."""
        for element in () if self._root is None else self._root.iter("date_expression"):
            for name in ("start", "end"):
                text = element.get(name)
                if text is not None and parse_date(text, self.now) is None:
                    self.report("error", "invalid-date", element, f"'{text}' is not a date and time", attribute=name)

    def section(self, name: str) -> _Element | None:
        """Return a section of the configuration, if there is exactly one."""
        found = [] if self._root is None else self._root.findall(name)
        return found[0] if len(found) == 1 else None

    def status(self) -> _Element | None:
        found = self.cib.findall("status")
        return found[0] if len(found) == 1 else None

    def resolve(self, tag: str, wanted: str) -> _Element | None:
        """Return the element with a tag and an id, from the configuration or the status.

        None unless there is exactly one.
        """
        key = (tag, wanted)
        if key not in self._referenced:
            places = [place for place in (self._root, self.status()) if place is not None]
            found = [element for place in places for element in place.iter(tag) if element.get("id") == wanted]
            self._referenced[key] = found[0] if len(found) == 1 else None
        return self._referenced[key]

    def context(self) -> Context:
        """Return a context for rules that has only the time."""
        return Context(self.now, self.changes)

    def sets(self, parent: _Element, tag: str, first: str | None = None) -> list[NvSet]:
        """Return the name-value sets of an element that is no resource.

        An id-ref in them may point to any part of the CIB.
        """
        return read_sets(parent, tag, self.resolve, first=first)

    def _defaults(self, section: str, tag: str) -> list[NvSet]:
        element = self.section(section)
        return [] if element is None else self.sets(element, tag)

    def report(
        self, severity: str, code: str, element: _Element | None, message: str, *, attribute: str = "", id: str = ""
    ) -> None:
        """Report a problem in the CIB for which a default is used."""
        tag = str(element.tag) if element is not None else ""
        name = id or (element.get("id", "") if element is not None else "")
        self.problems.append(ReportItem(severity, code, tag, name, attribute, message))


def only(found: Iterable[_Element]) -> _Element | None:
    """Return the single element of an iterable; None when there is none or more than one."""
    result: _Element | None = None
    for element in found:
        if result is not None:
            return None
        result = element
    return result
