"""Compares a copy with the other entitled ones, before it is promoted for the first time after its start (sans-I/O).

Theory of operation. The floor shows that a copy was set back, but it is some seconds old. A snapshot from these seconds
passes it, and the newer copy would then be rewound. So while no primary serves, each entitled copy tells its position.
Each of them is compared with all others, and `rules.condition` judges. A standby with less leaves the promotion to the
copy with more. If the cluster does not promote that one, the standby fetches the rest from it (`election`).

A copy that comes too late may still have acknowledged rows that the new primary lacks. So a promotion that has not
been compared with all is noted as `unchecked`, and the others then keep what they have beyond it (`rules.learn`).

Nobody can put a snapshot under a running server. So the comparison ends when the keeper has seen a primary serve, and
it never delays a failover.
"""

from collections.abc import Collection, Mapping
from typing import Final

from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.keeper.facts import NOWHERE, Copy, Notes, Report
from agents.keeper.rules import Knowledge

PATIENCE_S: Final = 30.0
"""Time for which a copy waits for another one to start, to recover, or to be promoted because it has more."""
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
    """What one keeper has heard since its start. `_heard`: the copies that it has seen running under this record."""

    def __init__(self, me: str) -> None:
        self._me = me
        self._is_over = False
        self._record: ReplicationRecord | None = None
        self._ahead = NOWHERE
        self._heard: set[str] = set()
        self._since_s = 0.0

    def add_to(
        self, known: Knowledge, reports: Mapping[str, Report], members: Collection[str], now_s: float
    ) -> Knowledge:
        """Return the knowledge with the positions of the others. `members`: the nodes that are online."""
        record = known.record
        self._is_over |= known.source is not None
        if self._is_over or record is None:
            return known
        if record != self._record:
            self._record, self._ahead, self._heard, self._since_s = record, NOWHERE, set(), now_s
        has_led = self._me == record.primary
        names = set(record.entitled) - {self._me}
        others = {node: reports[node] for node in names if node in reports and reports[node].record == record}
        if started := {node for node, each in others.items() if each.running} - self._heard:
            self._heard, self._since_s = self._heard | started, now_s
        # A primary that was set back stays so when its standby stops. A standby waits only for copies that run.
        self._ahead = max([self._ahead if has_led else NOWHERE, *(each.reached for each in others.values())])
        ends = [each.reached for each in others.values() if each.reached != NOWHERE and not each.rising]
        # The last primary judges only after it has heard the standbys. A standby that got its score first would be
        # promoted, and has neither the unlogged rows nor the lowered limits.
        is_judging = others.get(record.primary, Report()).unready
        is_expected = self._expects(record, names - self._heard, members, len(ends))
        own = reports.get(self._me, Report()).reached
        return known._replace(
            ahead=self._ahead,
            patient=now_s < self._since_s + PATIENCE_S,
            rising=is_judging or is_expected or any(each.rising for each in others.values()),
            uncompared=sum(end <= own for end in ends) < len(names),
        )

    @staticmethod
    def _expects(record: ReplicationRecord, silent: set[str], members: Collection[str], compared: int) -> bool:
        """Return whether it is worth waiting for copies that have not started yet.

        Those on members are about to. An absent standby may be booting, and matters unless the other copies would show
        a snapshot. An absent primary is the usual reason for a promotion.
        """
        return not silent.isdisjoint(members) or (compared <= record.slack and not silent.isdisjoint(record.standbys))
