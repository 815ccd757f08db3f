"""Counts records of the event log since the daemon's start, so the log explains every counter.

Prometheus sees an increase only between two samples. So the counters of faults are 0 before their first event.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from itertools import product
from typing import Any, Final

from crm.health.metrics.exposition import Family, Kind, counter, gauge

MAX_SERIES: Final = 500
"""Number of label values of one counter; further ones are counted together as `other`.

People choose these names, and memory is limited.
"""
_OPERATIONS: Final = ("start", "stop", "monitor", "promote", "demote", "migrate_to", "migrate_from")


class Counts:
    """All counters of this process. `on_record` is a listener of the journal."""

    def __init__(self) -> None:
        self.records = 0
        self.views = 0
        self.cib_changes = 0
        self.decisions_failed = 0
        self._late: Counter[str] = Counter()
        self._lost: Counter[str] = Counter()
        self._transitions = Counter(dict.fromkeys(("complete", "aborted", "incomplete"), 0))
        self._operations: Counter[tuple[str, str]] = Counter(
            dict.fromkeys(product(_OPERATIONS, ("ok", "failed", "timeout")), 0)
        )
        self._seconds: Counter[str] = Counter()
        self._fencing: Counter[tuple[str, str, str]] = Counter()
        self._fencing_failed_ms: dict[str, int] = {}

    def expect(self, nodes: Collection[str], here: str) -> None:
        """Begin the counters about these members at 0."""
        self._fencing.update(dict.fromkeys(product(nodes, ("off", "reboot", "on"), ("ok", "failed")), 0))
        for each in (self._late, self._lost):
            each.update({name: 0 for name in nodes if name != here})

    def on_record(self, record: Mapping[str, Any]) -> None:
        self.records += 1
        match record["event"]:
            case "action_result":
                operation = str(record["operation"])
                result = "ok" if record["ok"] else "timeout" if record["status"] == 2 else "failed"
                self._operations[(operation, result)] += 1
                self._seconds[operation] += record["exec_ms"]
            case "transition_end":
                self._transitions[str(record["outcome"])] += 1
            case "view":
                self.views += 1
            case "cib_changed":
                self.cib_changes += 1
            case "peer_late":
                self._late[_bounded(str(record["peer"]), self._late)] += 1
            case "peer_lost":
                self._lost[_bounded(str(record["peer"]), self._lost)] += 1
            case "fenced" | "fence_failed":
                target = str(record["target"]) if len(self._fencing) < MAX_SERIES else "other"
                result = "ok" if record["event"] == "fenced" else "failed"
                self._fencing[(target, str(record["action"]), result)] += 1
                if result == "failed":
                    self._fencing_failed_ms[target] = record.get("time_ms", 0)
            case "decision_failed":
                self.decisions_failed += 1

    def fencing_failures(self, epoch_s: int) -> Family:
        """Return the age of each target's last failed fencing. It also shows a failure before the first scrape."""
        ages = ((max(0, epoch_s - ms // 1000), {"target": name}) for name, ms in self._fencing_failed_ms.items())
        return gauge("vigil_fencing_failure_age_seconds", "How long ago the fencing of a node failed", ages)

    def families(self) -> list[Family]:
        seconds = Family("vigil_operation_seconds", Kind.SUMMARY, "How long this node's agents took, by operation")
        counts: Counter[str] = Counter()
        for (operation, _), count in self._operations.items():
            counts[operation] += count
        for operation, count in sorted(counts.items()):
            seconds.add(self._seconds[operation] / 1000, "_sum", operation=operation)
            seconds.add(count, "_count", operation=operation)
        operations = counter("vigil_operations_total", "Operations of this node's agents that ended, by result")
        for (operation, result), count in sorted(self._operations.items()):
            operations.add(count, operation=operation, result=result)
        fencing = counter("vigil_fencing_total", "Fencing that this node asked for and that ended, by result")
        for (target, action, result), count in sorted(self._fencing.items()):
            fencing.add(count, target=target, action=action, result=result)
        transitions = counter("vigil_transitions_total", "Transitions that this node has led as DC, by outcome")
        for outcome, count in sorted(self._transitions.items()):
            transitions.add(count, outcome=outcome)
        late = counter("vigil_peer_late_total", "How often a node was silent for longer than warntime")
        lost = counter("vigil_peer_lost_total", "How often a node was lost")
        for family, found in ((late, self._late), (lost, self._lost)):
            for peer, count in sorted(found.items()):
                family.add(count, peer=peer)
        return [
            counter("vigil_views_total", "Views that were installed", [(self.views, {})]),
            late,
            lost,
            counter("vigil_cib_changes_total", "Changes of the configuration", [(self.cib_changes, {})]),
            transitions,
            counter(
                "vigil_decisions_failed_total", "Failures of the policy engine itself", [(self.decisions_failed, {})]
            ),
            operations,
            seconds,
            fencing,
            counter("vigil_event_records_total", "Records of the event log", [(self.records, {})]),
        ]


def _bounded(name: str, known: Counter[str]) -> str:
    return name if name in known or len(known) < MAX_SERIES else "other"
