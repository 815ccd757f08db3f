"""`crm_rule`: tells whether a rule of the configuration is in effect, now or on another date.

As in Pacemaker, it supports rules with one date expression. The exit code is that of the last rule: 0 in effect, 110
expired, 111 not yet in effect.
"""

import sys
import time
from typing import Final

from lxml import etree
lazy from lxml.etree import _Element

from crm.admin.verbs.target import read
from crm.admin.verbs.xmltext import element
from crm.cib import xml
from crm.cib.dates import SPEC_UNITS, add_duration, matches_spec, parse_date
from crm.shell.tools import exits
from crm.shell.tools.cluster import connect, standard_input
from crm.shell.tools.command import Failure, Given, Table, run, usage

NAME: Final = "crm_rule"
PURPOSE: Final = "evaluate rules from the Pacemaker configuration"
TABLE: Final[Table] = (
    "Modes (mutually exclusive):",
    ("c", "check", "", "Check whether a rule is in effect"),
    "Data:",
    ("X", "xml-text", "XML", "Use argument for XML (or stdin if '-')"),
    "Additional Options:",
    ("d", "date", "DATE", "Whether the rule is in effect on a given date"),
    ("r", "rule", "ID", "The ID of the rule to check (may be specified multiple times)"),
)
EXPIRED: Final = 110
NOT_YET: Final = 111
_UNKNOWN: Final = "Could not determine whether rule {} is in effect: {}"


def work(given: Given) -> int:
    if not given.has("check"):
        usage("No mode operation given")
    if not given.has("rule"):
        usage("--check requires use of --rule=")
    now: int | None = int(time.time())
    if given.has("date"):
        now = parse_date(given.text("date"), int(time.time()))
    if now is None:
        raise Failure(f"Invalid date specified: '{given.text('date')}'", exits.DATAERR)
    document = _document(given)
    code = exits.OK
    for identity in given.values["rule"]:
        code, text = check(document, identity, now)
        if code in (exits.OK, EXPIRED, NOT_YET):
            print(text)
        elif given.form == "text":
            print(text, file=sys.stderr)
        given.answer(element("rule-check", {"rule-id": identity, "rc": str(code)}))
    return code


def _document(given: Given) -> _Element:
    text = given.get("xml-text")
    if text is None:
        return read(connect())
    try:
        return xml.parse(standard_input() if text == "-" else text)
    except xml.CibSyntaxError as error:
        raise Failure(f"Couldn't parse input: {error}", exits.DATAERR) from None


def check(document: _Element, identity: str, now: int) -> tuple[int, str]:
    """Return the exit code and the sentence for a rule."""
    rule = next((each for each in document.iterfind("configuration//rule") if each.get("id") == identity), None)
    if rule is None:
        return exits.NOSUCH, _UNKNOWN.format(identity, "Rule not found")
    dates = rule.findall("date_expression")
    if len(dates) != 1:
        count = "more than one" if dates else "does not have a"
        text = f"Rule has {count} date expression" if dates else f"Rule {count} date expression"
        return exits.UNIMPLEMENTED, _UNKNOWN.format(identity, text)
    spec = dates[0].find("date_spec")
    if dates[0].get("operation") == "date_spec" or spec is not None:
        return _by_spec(identity, spec, now)
    return _by_range(identity, dates[0], now)


def _by_spec(identity: str, spec: _Element | None, now: int) -> tuple[int, str]:
    if spec is None or spec.get("years") is None or spec.get("moon") is not None:
        text = "Rule must either not use date_spec, or use date_spec with years= but not moon="
        return exits.UNIMPLEMENTED, _UNKNOWN.format(identity, text)
    if matches_spec(spec, now):
        return exits.OK, f"Rule {identity} satisfies conditions"
    # The largest unit that does not match decides.
    ranges = ((unit, spec.get(unit, "")) for unit in SPEC_UNITS if unit in spec.attrib)
    unit, text = next(each for each in ranges if not _within(*each, now))
    if _within(unit, f"{text.partition('-')[0] or 0}-", now):
        return EXPIRED, f"Rule {identity} is expired"
    return NOT_YET, f"Rule {identity} has not yet taken effect"


def _within(unit: str, text: str, now: int) -> bool:
    return matches_spec(etree.Element("date_spec", {unit: text}), now)


def _by_range(identity: str, expression: _Element, now: int) -> tuple[int, str]:
    start, end = parse_date(expression.get("start"), now), parse_date(expression.get("end"), now)
    duration = expression.find("duration")
    if end is None and duration is not None and start is not None:
        end = add_duration(start, duration)
    operation = expression.get("operation", "in_range")
    if operation != "lt" and start is not None and (now < start or (operation == "gt" and now == start)):
        return NOT_YET, f"Rule {identity} has not yet taken effect"
    if operation != "gt" and end is not None and (now > end or (operation == "lt" and now == end)):
        return EXPIRED, f"Rule {identity} is expired"
    return exits.OK, f"Rule {identity} is still in effect"


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
