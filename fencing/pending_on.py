"""The `on` that is still due after the `off` of a reboot was confirmed. No I/O.

Theory of operation. All members keep the same record for each node, so the `on` survives the member that has fenced it.
Copies of a record may arrive twice and in any order. A record only shrinks: a device that has switched the node on
leaves it, and an empty record stays, so that an old copy cannot bring the `on` back.

Nothing is due any more when

- somebody asks for the node to be off, whether that succeeds or not, or confirms that it is off;
- a later reboot succeeds, since it has a record of its own;
- the node is back. If it has several outlets, one is enough for that. So the others are still switched on, but only as
  long as the node stays.

The `on` pauses during every other request for the node. It is repeated for `REPEAT_MS` only, because somebody may be
working on the server by then. The record then stays for the status.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from fencing.history import History
from fencing.types import Event, FenceAction, Outcome

REPEAT_MS: Final = 5 * 60_000
"""Time after the `off` in which an `on` may begin."""


@dataclass(frozen=True, slots=True)
class PendingOn:
    """The rest of one reboot.

    - `key`: that of the reboot in the history
    - `off_ms`: when the `off` was confirmed, on this node's monotonic clock
    - `limits_ms`: the devices that still have to switch the node on, each with its time limit
    - `witnesses`: the other members at the time of the `off`
    - `several`: more than one device has switched the node off
    - `life`: the incarnation that the `off` has ended (0: unknown)
    - `back`: the node has returned
    - `failures`, `failure`: the number of failed attempts, and the reason of the last one
    """

    target: str
    key: tuple[str, int, int]
    off_ms: int
    limits_ms: Mapping[str, int]
    witnesses: frozenset[str] = frozenset()
    several: bool = False
    life: int = 0
    back: bool = False
    failures: int = 0
    failure: str = ""

    def is_repeated(self, now_ms: int) -> bool:
        return bool(self.limits_ms) and now_ms - self.off_ms < REPEAT_MS

    def without(self, devices: Collection[str]) -> PendingOn:
        return replace(self, limits_ms={name: ms for name, ms in self.limits_ms.items() if name not in devices})

    def to_json(self, now_ms: int) -> dict[str, Any]:
        """Return the record for other members. It has an age instead of a time, since the clocks differ."""
        return {
            "target": self.target,
            "key": list(self.key),
            "ago_ms": now_ms - self.off_ms,
            "limits_ms": dict(self.limits_ms),
            "witnesses": sorted(self.witnesses),
            "several": self.several,
            "life": self.life,
            "back": self.back,
            "failures": self.failures,
            "failure": self.failure,
        }

    @classmethod
    def from_json(cls, told: Mapping[str, Any], now_ms: int) -> PendingOn:
        origin, began, identity = told["key"]
        same = {name: told[name] for name in ("target", "limits_ms", "several", "life", "back", "failures", "failure")}
        off_ms = now_ms - max(0, told["ago_ms"])
        return cls(key=(origin, began, identity), off_ms=off_ms, witnesses=frozenset(told["witnesses"]), **same)


class PendingOns:
    """One member's records of the last reboot of each node. `past` is that member's fencing history."""

    def __init__(self, past: History) -> None:
        self._past = past
        self._records: dict[str, PendingOn] = {}

    def of(self, target: str) -> PendingOn | None:
        """Return the node's record, which may be empty."""
        return self._records.get(target)

    def all(self) -> list[PendingOn]:
        """Return all records, including empty ones."""
        return list(self._records.values())

    def open(self) -> list[PendingOn]:
        """Return the records in which an `on` is due, even if it is no longer repeated."""
        return [record for record in self._records.values() if record.limits_ms]

    def is_held(self, target: str) -> bool:
        """Return whether no `on` may run for the node now: none is due, or a request for it is under way."""
        record = self._records.get(target)
        if record is None or not record.limits_ms:
            return True
        return any(event.key != record.key for event in self._past.pending(target))

    def take(self, record: PendingOn) -> None:
        """Store a new record, or merge another copy of a known one."""
        known = self._records.get(record.target)
        if known is not None and known.key == record.key:
            latest = max(known, record, key=lambda each: each.failures)
            record = replace(
                known.without(known.limits_ms.keys() - record.limits_ms.keys()),
                life=max(known.life, record.life),
                back=known.back or record.back,
                failures=latest.failures,
                failure=latest.failure,
            )
        elif known is not None and known.off_ms > record.off_ms:
            return
        self._records[record.target] = record
        self.consult_history(record.target)

    def consult_history(self, target: str) -> None:
        """Remove what later requests for the node have made obsolete. Call this after each new entry of the history."""
        record = self._records.get(target)
        if record is None or not record.limits_ms:
            return
        for event in (*self._past.pending(target), *self._past.finished(target)):
            if event.key != record.key and (
                event.outcome is Outcome.PENDING or self._past.when(event) >= record.off_ms
            ):
                record = record.without(_settled_by(event, record))
        self._records[target] = record

    def end(self, target: str) -> None:
        """Give up the `on` for a node."""
        if (record := self._records.get(target)) is not None:
            self._records[target] = replace(record, limits_ms={})

    def on_members(self, incarnations: Mapping[str, int]) -> None:
        """Note which nodes are present, with their incarnations. A fenced member stays in the view for a while."""
        for record in self.open():
            here = incarnations.get(record.target, record.life) != record.life
            if here and record.several:
                self._records[record.target] = replace(record, back=True)
            elif here or record.back:
                self.end(record.target)

    def on_result(self, target: str, key: tuple[str, int, int], device: str, failure: str) -> None:
        """Note the result of an `on` for the reboot with this key. `failure` is empty after a success."""
        record = self._records.get(target)
        if record is not None and record.key == key and device in record.limits_ms:
            failed = replace(record, failures=record.failures + 1, failure=failure)
            self._records[target] = failed if failure else record.without((device,))


def _settled_by(event: Event, record: PendingOn) -> Collection[str]:
    """Return the devices of a record that need no `on` after this later request."""
    done = event.outcome is Outcome.DONE
    if event.action is FenceAction.ON:
        return event.device.split(", ") if done else ()
    return record.limits_ms if done or event.action is FenceAction.OFF else ()
