"""Compares a copy with the other entitled ones, before it is promoted for the first time after its start (sans-I/O).

Theory of operation. The floor shows that a copy was set back, but it is some seconds old. A snapshot from these seconds
passes it, and the newer copy would then be rewound. So while no primary serves, each entitled copy tells its position.
The last primary is compared with its standbys, and each standby with the last primary. `rules.condition` judges.

Nobody can put a snapshot under a running server. So the comparison ends when the keeper has seen a primary serve, and
it never delays a failover.
"""

from collections.abc import Mapping
from typing import Final

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.keeper.facts import NOWHERE, Copy, Notes, Report
from agents.keeper.rules import Knowledge

PATIENCE_S: Final = 30.0
"""Time for which a copy waits for the recovery of another one, or leaves the promotion to a last primary with more."""
_UNSOUND: Final = (Condition.FAILED, Condition.RESTORED)


def with_position(report: Report, me: str, known: Knowledge, notes: Notes, copy: Copy, found: Condition) -> Report:
    """Return the report with the copy's position, if all that it has is from the record's primary."""
    record, past = known.record, notes.past
    if record is None or known.source or me not in record.entitled or notes.era != record.era:
        return report
    # A promotion that has failed may have written a record of its own.
    if report.broken or found in _UNSOUND or past.outside or past.failed or notes.attempt:
        return report
    rising = copy.position is None or copy.rereading or (copy.unreplayed and not copy.stalled)
    return report._replace(reached=copy.position or NOWHERE, rising=rising)


class Comparison:
    """What one keeper has heard since its start."""

    def __init__(self, me: str) -> None:
        self._me = me
        self._is_over = False
        self._record: ReplicationRecord | None = None
        self._ahead = NOWHERE
        self._since_s: float | None = None

    def add_to(self, known: Knowledge, reports: Mapping[str, Report], now_s: float) -> Knowledge:
        """Return the knowledge with the positions of the others."""
        record = known.record
        self._is_over |= known.source is not None
        if self._is_over or record is None:
            return known
        if record != self._record:
            self._record, self._ahead, self._since_s = record, NOWHERE, None
        has_led = self._me == record.primary
        names = record.standbys if has_led else (record.primary,)
        others = [reports[node] for node in names if node in reports and reports[node].record == record]
        # A primary that was set back stays so when its standby stops. A standby waits only for a primary that runs.
        self._ahead = max([self._ahead if has_led else NOWHERE, *(each.reached for each in others)])
        if self._since_s is None and any(each.running for each in others):
            self._since_s = now_s
        patient = self._since_s is not None and now_s < self._since_s + PATIENCE_S
        # The last primary judges only after it has heard the standbys. A standby that got its score first would be
        # promoted, and has neither the unlogged rows nor the lowered limits.
        rising = any(each.rising or (each.unready and not has_led) for each in others)
        return known._replace(ahead=self._ahead, patient=patient, rising=rising)
