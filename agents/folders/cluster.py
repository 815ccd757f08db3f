"""Reads and writes what the copies of some folders tell each other. The record is kept like that of a database."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, NamedTuple

from agents import measurement
from agents.folders import words
from agents.folders.ledger import Ledger
from agents.folders.rules import Moment, Notes, Report
from agents.folders.scope import Scope
from agents.replicated import facts, record, rules
from agents.replicated.cluster import Cluster, View
from agents.replicated.record import Record
from crm.api.base_client import Client
from crm.api.errors import ApiError

ANSWER_S: Final = 600.0
"""Time in which a node has to check its stopped copy. The daemon gives up earlier."""


class Sight(NamedTuple):
    """`record`: the newest one. `agreed`: the newest whose writer has seen it stored. `informed`: none is later."""

    view: View
    record: Record | None
    agreed: Record | None
    informed: bool
    reports: Mapping[str, Report]

    @property
    def chosen(self) -> frozenset[str]:
        return self.view.restored


class Members(Cluster):
    @property
    def home(self) -> Path:
        return Path(self._settings()["paths"]["state_dir"], "folders", self._given.instance)

    @property
    def key_file(self) -> Path:
        return Path(self._settings()["cluster"]["key_file"])

    def hosts_of(self, node: str) -> list[str]:
        """Return a node's address on each link that is not cut."""
        return self.usable_addresses().get(node, [node])

    def sight(self, noted: str) -> Sight:
        """Return the cluster as a node sees it that has this record in its notes."""
        view = self.view()
        notes = rules.learn(facts.Notes(record.parse(noted)), view.reports.values())
        known = rules.know(self._given.node, view.stored, notes, view.reports, len(view.nodes), doubtful=view.doubtful)
        reports = {}
        for node in view.present:
            with suppress(KeyError, TypeError, ValueError):
                reports[node] = _parsed(view.values[node][f"{self._given.instance}-copy"])
        return Sight(view, known.record, notes.record, known.informed, reports)

    def tell(self, sight: Sight, report: Report, public: Mapping[str, str], measured: str = "") -> None:
        """Set the attributes of this node. `public` has their names with {} for the resource."""
        name, view = self._given.instance, sight.view
        shared = facts.Report(sight.agreed, informed=sight.informed, running=bool(report.health))
        self.set(view, f"{name}-copy", json.dumps(report), private=True)
        self.set(view, self._report, facts.text_of(shared), private=True)
        self.set(view, f"{measurement.PREFIX}{name}", measured, private=True)
        for each in (*words.WARNINGS, words.LOSS, words.SCORE, words.CONDITION):
            self.set(view, each.format(name), words.printable(public.get(each, "")))

    def examine(self, scope: Scope, units: Sequence[str], node: str) -> Report | None:
        """Let a node check its stopped copy. Return None if it cannot, as with version 0.3.0. This is thread-safe."""
        lists = {"paths": "\n".join(scope.roots), "exclude": "\n".join(scope.excluded), "units": "\n".join(units)}
        with suppress(ApiError), closing(Client(timeout_s=ANSWER_S)) as client:
            answer = client.call("folders.examine", node=node, resource=self._given.instance, **lists)
            return Report(**{name: value for name, value in answer.items() if name in Report._fields})
        return None

    def report_rest(self) -> None:
        """Tell the others what this node knows, although its instance is stopped."""
        with closing(Ledger(self.home / "ledger")) as ledger:
            notes = ledger.notes()
            front = ledger.front(notes)
        self.tell_rest(notes, front)

    def tell_rest(self, notes: Notes, front: Moment) -> None:
        end = notes.end if notes.led else None
        self.tell(
            self.sight(notes.record), Report(position=notes.position, crashed=notes.leading, end=end, front=front), {}
        )

    def _settings(self) -> Any:
        return json.loads(self._resolved.read_bytes())


@lru_cache(maxsize=facts.PARSED)
def _parsed(report: str) -> Report:
    return Report(*json.loads(report)[: len(Report._fields)])
