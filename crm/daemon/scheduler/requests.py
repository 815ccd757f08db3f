"""Prepares the DC's questions to the policy worker, and stores the input of each decision that the worker has made."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.replication.saved_copy import OF_A_DECISION
from crm.core.controller import properties
from crm.core.controller.effects import Decide, Effect, Record
from crm.core.controller.transitions.graph import Graph
from crm.core.events import causes
from crm.daemon.base.clock import epoch_s
from crm.daemon.base.journal import Journal
from crm.daemon.base.xml_attribute import attribute
from crm.daemon.scheduler.client import PolicyClient
from crm.daemon.scheduler.inputs import InputSeries

PANIC: Final = "no-quorum-panic"
"""Attribute that tells the policy engine that quorum was lost. It is not part of the replicated document."""
REFUSED: Final = "fencing-refused"
"""Attribute that tells the policy engine which living nodes may not be fenced because the fencing budget is spent.

It is not part of the replicated document.
"""
NEWCOMERS: Final = "never-quorate"
"""Attribute that names the members of a part without quorum that never had it. It is not replicated either."""
ELSEWHERE: Final = "may-run-elsewhere"
"""Attribute that names the resources which the part with quorum may have started. It is not replicated either."""
WATCHDOG: Final = "dc-has-watchdog"
"""Attribute that tells the policy engine that the DC has a watchdog. It is not part of the replicated document.

The option `have-watchdog` is not enough, because a client can delete it. Without any way to fence, the policy engine
stops nothing. A node would then shut down while its services run. The attribute is added only while the option is
missing, because Pacemaker's tools refuse a stored input that has it.
"""
_OF_A_DECISION: Final = re.compile(f' (?:{"|".join(OF_A_DECISION)})="[^"]*"'.encode())


@dataclass(frozen=True, slots=True)
class Question:
    """The input of one decision."""

    number: int
    document: bytes
    epoch_s: int


class SchedulerRequests:
    """The decisions of this node while it is the DC. `last` is its latest question."""

    def __init__(self, policy: PolicyClient, journal: Journal, folder: Path) -> None:
        self.inputs = InputSeries(folder)
        self.last = Question(0, b"", 0)
        self._policy = policy
        self._journal = journal

    def ask(self, wanted: Decide, text: bytes, spared: Iterable[str], *, unstated_watchdog: bool) -> None:
        """Send the CIB to the policy worker. `spared`: the nodes that the fencing budget protects."""
        text = _without_earlier_decisions(text)
        if wanted.lost_strangers:
            text = _with_nodes(text, wanted.lost_strangers)
        if wanted.panics:
            text = _with_attribute(text, PANIC, "1")
        if wanted.never_quorate:
            text = _with_attribute(text, NEWCOMERS, " ".join(wanted.never_quorate))
        if wanted.may_run_elsewhere:
            text = _with_attribute(text, ELSEWHERE, " ".join(wanted.may_run_elsewhere))
        if unstated_watchdog:
            text = _with_attribute(text, WATCHDOG, "1")
        if names := " ".join(spared):
            text = _with_attribute(text, REFUSED, names)
        self.last = Question(wanted.number, text, epoch_s())
        fields = {"number": wanted.number, "reason": wanted.reason, "after": list(wanted.causes[1:])}
        self._journal.record("decide", fields, causes.name_of(wanted.causes))
        self._policy.ask(wanted.number, text, self.last.epoch_s)

    def keep_input(
        self, number: int, graph: Graph | None, document: etree._Element, effects: list[Effect]
    ) -> list[Effect]:
        """Store the input of a decision, so that it can be replayed. `graph` is None if the worker has failed.

        Return the controller's effects, with the name of the file in the record of the transition.
        """
        if number != self.last.number:
            return effects
        series = "error" if graph is None else graph.attributes.get("series", "input")
        limit = properties.input_series_max(document, series)
        name = self.inputs.offer(self.last.document, self.last.epoch_s, series, limit)
        return effects if name is None else [_naming_input(effect, name) for effect in effects]


def _without_earlier_decisions(document: bytes) -> bytes:
    """Remove the attributes that only the DC may add. A client may have copied them from a stored input."""
    end = document.index(b">", document.index(b"<cib"))
    head, found = _OF_A_DECISION.subn(b"", document[:end])
    return head + document[end:] if found else document


def _with_nodes(document: bytes, nodes: Iterable[tuple[str, str]]) -> bytes:
    root = xml.parse(document)
    section = xml.ensure_section(root, "nodes")
    for identity, name in nodes:
        if all(each.get("id") != identity for each in section):  # A large CIB is read a moment later.
            etree.SubElement(section, "node", id=identity, uname=name)
    return xml.to_bytes(root)


def _with_attribute(document: bytes, name: str, value: str) -> bytes:
    return document.replace(b"<cib ", f"<cib {attribute(name, value)} ".encode(), 1)


def _naming_input(effect: Effect, file_name: str) -> Effect:
    if isinstance(effect, Record) and effect.name == "transition":
        return replace(effect, fields={**effect.fields, "input": file_name})
    return effect
