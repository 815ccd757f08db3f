"""The certificates that the cluster accepts. They are options in a set of their own in `crm_config`.

    <cluster_property_set id="certificates">
      <nvpair name="certificate-3f0c..." value="alice 2027-12-21" .../>
    </cluster_property_set>

Theory of operation. A member can sign a certificate with the cluster's key, but cannot take it back from its user. So a
certificate is accepted only while it is listed here. The entry has its number (the beginning of its SHA-256), its user
and its last day. Removing the entry ends the certificate on every node at once. If the configuration is lost, no
certificate is accepted. Expired entries are removed when another certificate is made.
"""

from dataclasses import dataclass
from typing import Final

from lxml import etree

from crm.cib import xml

SET_ID: Final = "certificates"
PREFIX: Final = "certificate-"
NUMBER_DIGITS: Final = 16


@dataclass(frozen=True, slots=True)
class Listed:
    """A certificate in the cluster's list. `until`: its last day, as `2027-12-21`."""

    number: str
    user: str
    until: str


def number_of(digest: bytes) -> str:
    """Return the number by which people refer to a certificate with this SHA-256 digest."""
    return digest.hex()[:NUMBER_DIGITS]


def listed(document: etree._Element) -> list[Listed]:
    """Return the certificates of a document in the order in which they were made."""
    found = []
    for pair in _pairs(document):
        user, _, until = pair.get("value", "").partition(" ")
        found.append(Listed(pair.get("name", "").removeprefix(PREFIX), user, until))
    return found


def accepts(document: etree._Element, number: str, user: str) -> bool:
    return any((each.number, each.user) == (number, user) for each in listed(document))


def add(document: etree._Element, entry: Listed, today: str) -> None:
    """Add a certificate to a document. Remove those that expired before `today`."""
    take_away(document, {each.number for each in listed(document) if each.until < today})
    holder = next((each for each in _sets(document) if each.get("id") == SET_ID), None)
    if holder is None:
        section = xml.ensure_section(document, "crm_config")
        holder = etree.SubElement(section, "cluster_property_set", id=SET_ID)
    value = f"{entry.user} {entry.until}"
    etree.SubElement(holder, "nvpair", id=f"{SET_ID}-{entry.number}", name=f"{PREFIX}{entry.number}", value=value)


def take_away(document: etree._Element, numbers: set[str]) -> None:
    """Remove certificates from a document, and the property set with its last entry."""
    for pair in _pairs(document):
        holder = pair.getparent()
        if holder is None or pair.get("name", "").removeprefix(PREFIX) not in numbers:
            continue
        holder.remove(pair)
        above = holder.getparent()
        if len(holder) == 0 and above is not None:
            above.remove(holder)


def _sets(document: etree._Element) -> list[etree._Element]:
    return list(xml.elements(xml.section(document, "crm_config"), "cluster_property_set"))


def _pairs(document: etree._Element) -> list[etree._Element]:
    return [
        pair
        for each in _sets(document)
        for pair in each.iterchildren("nvpair")
        if pair.get("name", "").startswith(PREFIX)
    ]
