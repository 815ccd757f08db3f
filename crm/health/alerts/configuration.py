"""Reads the `<alerts>` section: which agents get which events, and for which recipients.

Theory of operation. An alert names an agent (the path of a program, or the name of one that we ship) and has
recipients. Without recipients it is called once. Attributes of a recipient override those of its alert. `select` limits
an alert to some kinds of events; without it, an alert gets events about nodes, fencing and resources. Values may depend
on rules (`enabled` outside office hours). So they are evaluated for the time of each event, with the policy engine's
code for such sets.

Source: Pacemaker Explained, chapter "Alerts". An invalid value (a timeout of "soon") counts as missing; verification
reports it.
"""

import copy
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.options import ALERT_META
from crm.cib.settings import Reader, Setting
from crm.cib.windows import windows

DEFAULT_TIMEOUT_MS: Final = Setting("timeout", None, ALERT_META["timeout"]).ms
DEFAULT_TIMESTAMP: Final = ALERT_META["timestamp-format"].default


class Kind(StrEnum):
    NODE = "node"
    FENCING = "fencing"
    RESOURCE = "resource"
    ATTRIBUTE = "attribute"
    HEALTH = "health"


BY_DEFAULT: Final = frozenset((Kind.NODE, Kind.FENCING, Kind.RESOURCE))
_FOR_PEOPLE: Final = frozenset(("webhook", "mail"))
_SELECTIONS: Final = {
    "select_nodes": Kind.NODE,
    "select_fencing": Kind.FENCING,
    "select_resources": Kind.RESOURCE,
    "select_attributes": Kind.ATTRIBUTE,
}


@dataclass(frozen=True, slots=True)
class Call:
    """One recipient of one alert, as configured at a certain time.

    Calls with the same `key` run one after the other.
    """

    key: tuple[str, str]
    alert: str
    path: str
    recipient: str
    kinds: frozenset[Kind]
    attributes: frozenset[str]
    """Names of node attributes whose changes are sent; empty for all."""
    timeout_ms: int
    timestamp_format: str
    environment: tuple[tuple[str, str], ...]
    probes: bool = False
    """Whether the alert also gets probes that found the expected state."""

    @property
    def name(self) -> str:
        return "/".join(self.key)

    def wants(self, kind: Kind, attribute: str = "", *, probe: bool = False) -> bool:
        if kind not in self.kinds or (probe and not self.probes):
            return False
        return kind is not Kind.ATTRIBUTE or not self.attributes or attribute in self.attributes


class Configuration:
    """The alerts of one version of the CIB."""

    def __init__(self, document: etree._Element) -> None:
        found = xml.section(document, "alerts")
        # A copy, since the document keeps changing.
        self._section = etree.Element("alerts") if found is None else copy.deepcopy(found)
        self._conditional = next(self._section.iter("rule"), None) is not None
        self._calls: list[Call] | None = None
        self._windows = windows(document)

    def may_tell_health(self, epoch_s: int) -> bool:
        """Return whether a recipient gets messages about the health, or a rule can bring that about."""
        return self._conditional or any(call.wants(Kind.HEALTH) for call in self.calls(epoch_s))

    def mutes(self, node: str, resource: str, epoch_s: int) -> bool:
        """Return whether alerts about this node or resource are off because of its maintenance window."""
        return any(epoch_s < window.end_s and window.covers(node, resource) for window in self._windows)

    def calls(self, epoch_s: int) -> list[Call]:
        """Return all recipients of the enabled alerts, as configured at this time."""
        if self._calls is None or self._conditional:
            self._calls = [call for alert in self._section.iterchildren("alert") for call in self._of(alert, epoch_s)]
        return self._calls

    def _of(self, alert: etree._Element, epoch_s: int) -> list[Call]:
        identity = alert.get("id", "")
        meta, own = self._values(alert, "meta_attributes", epoch_s), self._values(alert, "instance_attributes", epoch_s)
        if not _meta(meta, "enabled").is_true:
            return []
        kinds, names = _selection(alert)
        found = []
        recipients: list[etree._Element | None] = list(alert.iterchildren("recipient"))
        for recipient in recipients or [None]:
            theirs, parameters = meta, own
            if recipient is not None:
                theirs = {**meta, **self._values(recipient, "meta_attributes", epoch_s)}
                parameters = {**own, **self._values(recipient, "instance_attributes", epoch_s)}
                if not _meta(theirs, "enabled").is_true:
                    continue
            found.append(
                Call(
                    key=(identity, "" if recipient is None else recipient.get("id", "")),
                    alert=identity,
                    path=alert.get("path", ""),
                    recipient="" if recipient is None else recipient.get("value", ""),
                    kinds=_kinds(alert, kinds, _meta(theirs, "messages").word),
                    attributes=names,
                    timeout_ms=_meta(theirs, "timeout").ms or DEFAULT_TIMEOUT_MS,
                    timestamp_format=theirs.get("timestamp-format") or DEFAULT_TIMESTAMP,
                    environment=tuple(parameters.items()),
                    probes=_meta(theirs, "probes").is_true,
                )
            )
        return found

    def _values(self, owner: etree._Element, tag: str, epoch_s: int) -> dict[str, str]:
        return Reader(self._section, epoch_s).all_own(owner, tag)


def _meta(given: dict[str, str], name: str) -> Setting:
    return Setting(name, given.get(name), ALERT_META[name])


def _kinds(alert: etree._Element, selected: frozenset[Kind], messages: str) -> frozenset[Kind]:
    """Return what a recipient gets. Agents for Pacemaker do not know the kind `health`, so they have to ask for it."""
    if messages == "health":
        return frozenset((Kind.HEALTH,))
    by_default = messages != "events" and alert.get("path") in _FOR_PEOPLE and alert.find("select") is None
    return selected | {Kind.HEALTH} if messages == "all" or by_default else selected


def _selection(alert: etree._Element) -> tuple[frozenset[Kind], frozenset[str]]:
    select = alert.find("select")
    if select is None or not any(child.tag in _SELECTIONS for child in select):
        return BY_DEFAULT, frozenset()
    kinds = frozenset(_SELECTIONS[str(child.tag)] for child in select if child.tag in _SELECTIONS)
    return kinds, frozenset(name.get("name", "") for name in select.iterfind("select_attributes/attribute"))
