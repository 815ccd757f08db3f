"""Defines what `crm drill` keeps in the configuration: constraints while it runs, and a note on each failed spare."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from crm.cib.dates import parse_date

if TYPE_CHECKING:
    from lxml.etree import _Element

CONSTRAINT: Final = "cli-ban-{}-on-{}-drill"
"""Id of a constraint, with resource and node. It has the form of a ban, so `crm resource clear` removes it."""
FAILED: Final = "drill-failed-{}"
"""Permanent node attribute, with the name of the service: a `Failure`. A reboot repairs nothing, so it stays."""


class Failure(NamedTuple):
    """Why a node has failed a drill, and when that drill has ended, in seconds since 1970."""

    at_s: int
    text: str

    @classmethod
    def parse(cls, value: str) -> Failure | None:
        time, _, text = value.partition(" ")
        return cls(int(time), text) if time.isascii() and time.isdecimal() and len(time) <= 10 else None

    @property
    def value(self) -> str:
        return f"{self.at_s} {self.text}"


def constraints(cib: _Element) -> dict[_Element, str]:
    """Return the constraints of all drills, each with the date of its end."""
    found = {}
    for each in cib.iterfind("configuration/constraints/rsc_location[@id]"):
        identity, date = each.get("id", ""), each.find("rule/date_expression[@end]")
        if identity.startswith(f"cli-ban-{each.get('rsc')}-on-") and identity.endswith("-drill") and date is not None:
            found[each] = date.get("end", "")
    return found


def endings(cib: _Element, now_s: int) -> dict[str, int]:
    """Return the end of each constraint, by its XPath. A renewed constraint no longer matches its former path."""
    path = '/cib/configuration/constraints/rsc_location[@id="{}"][rule/date_expression/@end="{}"]'
    ends = ((path.format(each.get("id"), end), parse_date(end, now_s)) for each, end in constraints(cib).items())
    return {where: end_s for where, end_s in ends if end_s is not None}
