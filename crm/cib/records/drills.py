"""Defines what `crm drill` keeps in the configuration: constraints while it runs, and notes on the spares."""

import re
from typing import Final, NamedTuple

lazy from lxml.etree import _Element

from crm.cib.dates import parse_date

CONSTRAINT: Final = "cli-ban-{}-on-{}-drill"
"""Id of a constraint, with resource and node. It has the form of a ban, so `crm resource clear` removes it."""
FAILED: Final = "drill-failed-{}"
"""Permanent node attribute, with the name of the service: a `Failure`. A reboot repairs nothing, so it stays."""
LAST: Final = "drill-last-{}"
"""Transient node attribute, with the name of the service: a `Visited`. A drill that passes changes no configuration."""


class Visited(NamedTuple):
    """When a spare's last drill has ended, its grade (`crm.health.proof`), and its gap. None: that is unknown."""

    at_s: int
    grade: str
    gap_ms: int | None

    @classmethod
    def parse(cls, value: str) -> Visited | None:
        found = re.fullmatch(r"([0-9]{1,10}) ([a-z]{1,20})(?: ([0-9]{1,10}))?", value)
        return cls(int(found[1]), found[2], int(found[3]) if found[3] else None) if found else None

    @property
    def value(self) -> str:
        return " ".join(str(each) for each in self if each is not None)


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
