"""Reads the fail counts of resources from node attributes, and finds out when they expire.

Theory of operation. Fail counts are node attributes named after resource, operation and interval. `FailCounts` groups
them by resource name, once for each node. The instances of an anonymous clone share all counts of its base name, with
any instance number. A failure that blocks the resource never expires.

By default the failures of a resource on a node expire together, after the last one. With `failure-expiry=each`, only
those within `failure-timeout` count (`crm.cib.records.failure_times`).

Spec: Fail counts.
"""

import re
from typing import Final

from crm.cib.records import failure_times
from crm.policy.model import INFINITY, ClusterState, HistoryEntry, Node, Primitive
from crm.policy.values import add_scores, base_name, parse_integer, parse_score

_ATTRIBUTE = re.compile(r"(fail-count|last-failure)-([^#]+)#(.+)_[0-9]+\Z", re.DOTALL)
_NUMBERED = re.compile(r"(.*):[0-9]+\Z", re.DOTALL)
POSTPONED_S: Final = 900
"""The least failure timeout on a node where a new attempt would interrupt another service."""


class _Counts:
    __slots__ = ("last_failure", "operations", "total")

    def __init__(self) -> None:
        self.total = 0
        self.last_failure = 0
        self.operations: list[str] = []
        """The parts of the attribute names after `fail-count-`."""


_NO_COUNTS: Final = _Counts()


class FailCounts:
    """The fail counts of all nodes. They are read from the node attributes, and cached until these change."""

    def __init__(self, state: ClusterState) -> None:
        self.state = state
        self._exact: dict[Node, dict[str, _Counts]] = {}
        self._base: dict[Node, dict[str, _Counts]] = {}

    def forget(self, node: Node) -> None:
        self._exact.pop(node, None)
        self._base.pop(node, None)

    def _read(self, node: Node) -> None:
        exact: dict[str, _Counts] = {}
        base: dict[str, _Counts] = {}
        for name, value in node.attributes.items():
            if name[:5] not in ("fail-", "last-"):
                continue
            match = _ATTRIBUTE.match(name)
            if match is None:
                continue
            kind, owner = match.group(1), match.group(2)
            numbered = _NUMBERED.match(owner)
            for table, key in ((exact, owner), (base, numbered.group(1) if numbered else owner)):
                counts = table.setdefault(key, _Counts())
                if kind == "fail-count":
                    counts.total = add_scores(counts.total, parse_score(value) or 0)
                    counts.operations.append(name.removeprefix("fail-count-"))
                else:
                    counts.last_failure = max(counts.last_failure, parse_integer(value) or 0)
        self._exact[node] = exact
        self._base[node] = base

    def _find(self, rsc: Primitive, node: Node) -> _Counts:
        if node not in self._exact:
            self._read(node)
        if not self._exact[node]:
            return _NO_COUNTS
        name = rsc.history_name or rsc.id
        if rsc.unique:
            return self._exact[node].get(name, _NO_COUNTS)
        return self._base[node].get(base_name(name), _NO_COUNTS)

    def total(self, rsc: Primitive, node: Node) -> int:
        """Return the number of failures, expired ones included."""
        return self._find(rsc, node).total

    def last_failure(self, rsc: Primitive, node: Node) -> int:
        return self._find(rsc, node).last_failure

    def timeout_s(self, rsc: Primitive, node: Node) -> int:
        """Return after how long failures on a node expire. 0: never."""
        if rsc.failure_timeout_s > 0 and (rsc.id, node.name) in self.state.postponed:
            return max(rsc.failure_timeout_s, POSTPONED_S)
        return rsc.failure_timeout_s

    def effective(self, rsc: Primitive, node: Node, entry: HistoryEntry | None = None) -> int:
        """Return the number of failures that still count (spec: Effective fail count).

        A failure that blocks the resource also disables its failure-timeout.
        """
        counts = self._find(rsc, node)
        if counts.total <= 0:
            return counts.total
        if rsc.failure_timeout_s > 0 and self._blocks(rsc, node, entry):
            rsc.failure_timeout_s = 0
        return self._at(self.state.now, rsc, node, counts)

    def next_expiry(self, rsc: Primitive, node: Node, timeout_s: int) -> int:
        """Return when the next failure expires, in epoch seconds. If all have expired: when the last one did."""
        counts = self._find(rsc, node)
        known = [counts.last_failure]
        if rsc.failures_expire_singly:
            known += [time for name in counts.operations for time in failure_times.read(node.attributes, name)]
        ends = [time + timeout_s + 1 for time in known]
        return min((end for end in ends if end > self.state.now), default=max(ends))

    def allowed_again(self, rsc: Primitive, node: Node) -> int:
        """Return when the failures are fewer than the migration threshold again. 0: not before a cleanup."""
        counts, timeout = self._find(rsc, node), self.timeout_s(rsc, node)
        if timeout <= 0 or counts.last_failure <= 0:
            return 0
        times = {time for name in counts.operations for time in failure_times.read(node.attributes, name)}
        ends = sorted(time + timeout for time in times | {counts.last_failure})
        return next((end for end in ends if self._at(end + 1, rsc, node, counts) < rsc.migration_threshold), 0)

    def _at(self, now: int, rsc: Primitive, node: Node, counts: _Counts) -> int:
        """Return the number of failures that count at a given time."""
        timeout = self.timeout_s(rsc, node)
        if timeout <= 0 or counts.last_failure <= 0:
            return counts.total
        if now > counts.last_failure + timeout:
            return 0
        if not rsc.failures_expire_singly:
            return counts.total
        total = 0
        for name in counts.operations:
            count = parse_score(node.attributes.get(f"fail-count-{name}")) or 0
            times = failure_times.read(node.attributes, name)
            recent = sum(now <= time + timeout for time in times)
            # A count of INFINITY stands for one fatal failure, such as a failed start.
            whole = recent == len(times) or (recent and count >= INFINITY)
            total = add_scores(total, count if whole else recent)
        return total

    def _blocks(self, rsc: Primitive, node: Node, entry: HistoryEntry | None) -> bool:
        """Return whether a configured `on-fail=block` applies to the failure (spec: Failures that block)."""
        for op in self.state.operations.ops(rsc):
            if op.xml.get("on-fail") != "block":
                continue
            if entry is not None:
                if op.name.lower() != entry.operation.lower() or op.interval_ms != entry.interval_ms:
                    continue
                name = rsc.history_name or rsc.id
                if entry.id == f"{name}_last_failure_0" or entry.rc != entry.expected_rc:
                    return True
            elif self._has_failure_of(rsc, node, op.name, op.interval_ms):
                return True
        return False

    def _has_failure_of(self, rsc: Primitive, node: Node, operation: str, interval: int) -> bool:
        history = rsc.history.get(node)
        if history is None:
            return False
        return any(
            entry.operation.lower() == operation.lower()
            and entry.interval_ms == interval
            and (entry.id.endswith("_last_failure_0") or entry.rc != entry.expected_rc)
            for entry in history.entries
        )
