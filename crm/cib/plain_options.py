"""Reads cluster options for the parts that have no clock.

The sets have the same order as in the policy engine, but those with a rule are ignored.
"""

from __future__ import annotations

import re
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.nvpairs import FIRST_OPTIONS
from crm.cib.options import spellings

INFINITY: Final = 1_000_000
_NUMBER: Final = re.compile(r"[+-]?[0-9]{1,18}")


def option(document: etree._Element, name: str) -> str | None:
    """Return the value of a cluster option, by any of its names; None when it is not set."""
    return next((value for each in spellings(name) if (value := _named(document, each)) is not None), None)


def _named(document: etree._Element, name: str) -> str | None:
    sets = list(xml.elements(xml.section(document, "crm_config"), "cluster_property_set"))
    plain = len(sets) == 1 and sets[0].get("id-ref") is None and sets[0].find("rule") is None
    for properties in sets if plain else _by_precedence(document, sets):
        for nvpair in properties.iter("nvpair"):
            pair = _target(document, nvpair)
            if pair is not None and name == (nvpair.get("name") or pair.get("name")):
                return pair.get("value")
    return None


def _by_precedence(document: etree._Element, sets: list[etree._Element]) -> list[etree._Element]:
    """Return the property sets that apply at all times, highest precedence first.

    The order is `cib-bootstrap-options`, then the highest score, then the last in the document.
    """
    found = [each for each in (_target(document, each) for each in reversed(sets)) if each is not None]
    plain = [each for each in found if each.find("rule") is None]
    return sorted(plain, key=lambda each: (each.get("id") != FIRST_OPTIONS, -number(each.get("score"), 0)))


def _target(document: etree._Element, element: etree._Element) -> etree._Element | None:
    """Return the element that an `id-ref` refers to, or the element itself; None when the target does not exist."""
    reference = element.get("id-ref")
    if reference is None:
        return element
    return next((each for each in document.iter(str(element.tag)) if each.get("id") == reference), None)


def number(text: str | None, default: int) -> int:
    """Return a number, or a million for INFINITY; `default` for anything else.

    The text comes from users. `int` raises an exception for many texts for which `str.isdigit` is true, such as "²" or
    a number with thousands of digits. An exception here would end the crm of every node.
    """
    word = (text or "").strip()
    if word.lstrip("+-").upper() == "INFINITY":
        return -INFINITY if word.startswith("-") else INFINITY
    return int(word) if _NUMBER.fullmatch(word) else default
