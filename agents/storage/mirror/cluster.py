"""Reads and writes what the copies of some folders tell each other. The record is kept like that of a database."""

import json
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, NamedTuple

from agents.common.foreign_text import escape_path, printable
from agents.common.formats import mirror_attributes, replication_lag, replication_record
from agents.common.formats.replication_record import ReplicationRecord
from agents.common.ipc.client import Client
from agents.common.ipc.errors import ApiError
from agents.keeper import facts, membership, rules
from agents.keeper.cluster import Cluster, View
from agents.storage.mirror.ledger import Ledger
from agents.storage.mirror.rules import Moment, Notes, Report
from agents.storage.mirror.scope import Scope

ANSWER_S: Final = 600.0
"""Time in which a node has to check its stopped copy. The daemon gives up earlier."""


class Sight(NamedTuple):
    """`record`: the newest one. `agreed`: the newest whose writer has seen it stored. `informed`: none is later."""

    view: View
    record: ReplicationRecord | None
    agreed: ReplicationRecord | None
    informed: bool
    reports: Mapping[str, Report]

    @property
    def chosen(self) -> frozenset[str]:
        return self.view.restored

    @property
    def running(self) -> list[str]:
        return [node for node, each in self.reports.items() if each.health]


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

    def own_hosts(self) -> list[str]:
        """Return the addresses at which this node listens. This is thread-safe."""
        node, settings = self._given.node, self._settings()
        # A given address may be one that a router translates to that of a link.
        named = membership.own_addresses(settings, node, self._given.given_addresses)
        return [*named, *membership.own_addresses(settings, node)] or [node]

    def sight(self, noted: str) -> Sight:
        """Return the cluster as a node sees it that has this record in its notes."""
        view = self.view()
        notes = rules.learn(facts.Notes(replication_record.parse(noted)), view.reports.values())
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
        self.set(view, f"{replication_lag.PREFIX}{name}", measured, private=True)
        for each in (
            *mirror_attributes.WARNINGS,
            mirror_attributes.MOVABLE,
            mirror_attributes.NO_MOMENT,
            mirror_attributes.SILENT,
            mirror_attributes.LOSS,
            mirror_attributes.SCORE,
            mirror_attributes.CONDITION,
        ):
            self.set(view, each.format(name), printable(public.get(each, "")))

    def examine(self, scope: Scope, units: Sequence[str], node: str) -> Report | None:
        """Let a node check its stopped copy. Return None if it cannot. This is thread-safe."""
        paths = "\n".join(map(escape_path, scope.roots))
        lists = {"paths": paths, "exclude": "\n".join(scope.excluded), "units": "\n".join(units)}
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
