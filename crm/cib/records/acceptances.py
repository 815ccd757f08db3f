"""Reads and writes the findings that a person has accepted (`crm cluster accept`).

Each is a cluster property with the id of the finding in its name.
"""

import hashlib
from datetime import UTC, datetime
from typing import Final

from lxml import etree

from crm.cib import nvpairs, xml

PREFIX: Final = "accepted-finding-"
FOREVER: Final = "forever"
_SET: Final = "accepted-findings"
_DIGITS_OF_ID: Final = 8


def id_of(code: str, subject: str = "", node: str = "", condition: str = "", item: str = "") -> str:
    """Return the id of a finding. The configuration stores it, so its formula must not change."""
    identity = "\0".join((code, subject, node, condition, item))
    return f"{code}-{hashlib.sha256(identity.encode(errors='backslashreplace')).hexdigest()[:_DIGITS_OF_ID]}"


def read(document: etree._Element, now_s: int) -> dict[str, str]:
    """Return the end of each acceptance that is in force, by the id of its finding: a date, or `FOREVER`."""
    ends = ((_finding(each), each.get("value", "")) for each in _pairs(document))
    return {finding: end for finding, end in ends if _lasts(end, now_s)}


def put(document: etree._Element, finding: str, end: str, now_s: int) -> None:
    remove(document, finding, now_s)
    section = xml.ensure_section(document, "crm_config")
    holder = section.find(f"{nvpairs.OPTIONS}[@id='{_SET}']")
    if holder is None:
        holder = etree.SubElement(section, nvpairs.OPTIONS, id=nvpairs.free_id(document, _SET))
    name = PREFIX + finding
    etree.SubElement(holder, "nvpair", id=nvpairs.pair_id(document, holder, name), name=name, value=end)


def remove(document: etree._Element, finding: str, now_s: int) -> None:
    """Remove one acceptance, and those that have ended."""
    for pair in _pairs(document):
        holder = pair.getparent()
        if holder is not None and (_finding(pair) == finding or not _lasts(pair.get("value", ""), now_s)):
            holder.remove(pair)
            if not len(holder):
                xml.ensure_section(document, "crm_config").remove(holder)


def _pairs(document: etree._Element) -> list[etree._Element]:
    pairs = document.iterfind(f"configuration/crm_config/{nvpairs.OPTIONS}/nvpair")
    return [each for each in pairs if each.get("name", "").startswith(PREFIX)]


def _finding(pair: etree._Element) -> str:
    return pair.get("name", "").removeprefix(PREFIX)


def _lasts(end: str, now_s: int) -> bool:
    try:
        date = datetime.fromisoformat(end)
    except ValueError:
        return end == FOREVER
    return now_s < date.replace(tzinfo=date.tzinfo or UTC).timestamp()
