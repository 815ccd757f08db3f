"""Fields for the conditions of a rule: node attributes, a period, and times of the week.

The key of a row is the id of its condition. Free rows have numbers, which no id can be.
"""

from typing import Final

from lxml import etree

from crm.admin.verbs.constraints.sentences import COMPARED, WEEKDAYS
from crm.cib.dates import parse_date
from crm.cib.values import RANGE, Type
from crm.console.forms.model import Changes, Field, FieldError, Row, Section, choice, rows, set_attributes

FREE_ROWS: Final = 3
_DATE: Final = Type("a date such as 2030-12-24 or 2030-12-24 18:00", lambda text: parse_date(text) is not None)
_DAYS: Final = {"": "any day", "1-5": "Monday to Friday", "1-6": "Monday to Saturday", "6-7": "the weekend"} | WEEKDAYS


def _are_hours(text: str) -> bool:
    hours = [int(each) for each in text.split("-") if each] if RANGE.accepts(text) else []
    return bool(hours) and hours == sorted(hours) and hours[-1] < 24


_HOURS: Final = Type("an hour from 0 to 23, or a range within one day such as 9-16", _are_hours)


def section(rule: etree._Element) -> Section:
    """Return a row for each condition, and free rows."""
    terms = {each.get("id", ""): each for each in rule.findall("expression")}
    periods = [each for each in rule.findall("date_expression") if each.find("*") is None]
    weekly = rule.findall("date_expression[date_spec]")
    blank, used = etree.Element("blank"), len(terms)
    terms |= {str(number): blank for number in range(1, FREE_ROWS + 1)}
    found = [_term(key, each, place) for place, (key, each) in enumerate(terms.items(), 1)]
    shown = used if len(rule) else 1
    first = (*found[:shown], *map(_period, periods), *map(_weekly, weekly))
    text = "Empty a condition to remove it." if len(rule) else "The attribute `#uname` is the name of a node."
    if len(rule.findall("*")) > len(first):
        text += " Its nested rules and durations stay as they are."
    more = (*found[shown:], _period(blank), _weekly(blank))
    return Section("Conditions", first, more, text, "More conditions, dates and times")


def _term(key: str, term: etree._Element, place: int) -> Row:
    parts = (
        Field(f"term.{key}.attribute", "Node attribute", term.get("attribute", "")),
        choice(f"term.{key}.operation", "Comparison", term.get("operation", "eq"), COMPARED),
        Field(f"term.{key}.value", "Value", term.get("value", "")),
    )
    return Row(f"Condition {place}", parts)


def _period(term: etree._Element) -> Row:
    parts = (
        Field(f"period.{term.get('id', '1')}.{name}", label, term.get(name, ""), hint="YYYY-MM-DD hh:mm", type=_DATE)
        for name, label in (("start", "From"), ("end", "Until"))
    )
    return Row("Period", tuple(parts))


def _weekly(term: etree._Element) -> Row:
    row, times = f"weekly.{term.get('id', '1')}", next(term.iter("date_spec"), term)
    hours = Field(f"{row}.hours", "Hours", times.get("hours", ""), "9-16 is from 9:00 to 16:59.", type=_HOURS)
    return Row("Every week", (choice(f"{row}.weekdays", "Days", times.get("weekdays", ""), _DAYS), hours))


def write(rule: etree._Element, changes: Changes) -> None:
    """Add, change and remove conditions. New ones have no ids yet. Raise FieldError."""
    known = {each.get("id"): each for each in rule.iterchildren("*")}
    for kind, change in (("term", _write_term), ("period", _write_period), ("weekly", _write_weekly)):
        for key, given in rows(kind, changes).items():
            tag = "expression" if kind == "term" else "date_expression"
            term = known[key] if key in known else etree.SubElement(rule, tag)
            if not change(term, given, f"{kind}.{key}"):
                rule.remove(term)
    if rule.find("*") is None:
        raise FieldError({"term.1.attribute": "expected at least one condition"})


# Each of these returns whether the condition stays.


def _write_term(term: etree._Element, given: Changes, row: str) -> bool:
    set_attributes(term, {"operation": term.get("operation", "eq"), **given})
    if not term.get("attribute"):
        if given.get("value"):
            raise FieldError({f"{row}.attribute": "expected the attribute that has this value"})
        return False
    compares = not term.get("operation", "").lower().endswith("defined")
    if compares != bool(term.get("value")):
        raise FieldError({f"{row}.value": "expected a value" if compares else "expected no value for this comparison"})
    return True


def _write_period(term: etree._Element, given: Changes, row: str) -> bool:
    set_attributes(term, given)
    start, end = (parse_date(term.get(name)) for name in ("start", "end"))
    if start is not None and end is not None and end <= start:
        raise FieldError({f"{row}.end": "expected a date after the beginning"})
    term.set("operation", "lt" if start is None else "gt" if end is None else "in_range")
    return (start, end) != (None, None)


def _write_weekly(term: etree._Element, given: Changes, row: str) -> bool:
    term.set("operation", "date_spec")
    times = term.find("date_spec")
    if times is None:
        times = etree.SubElement(term, "date_spec")
    set_attributes(times, given)
    return bool(set(times.attrib) - {"id"})
