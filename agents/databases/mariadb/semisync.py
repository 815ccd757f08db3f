"""Applies `rules.lead` to a server whose commits wait for any one confirmation (sans-I/O).

Theory of operation. The rules add a standby by waiting for it, too. MariaDB cannot do that: the confirmation of a
newcomer would replace that of an entitled standby. So only the standbys of the record are invited to confirm, or one
newcomer if it has none. Any other newcomer joins while all invited ones are entitled and keep up, and the slack grows
with it. A mark is taken only when each other standby has stopped confirming.
"""

from collections.abc import Mapping

from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper import rules
from agents.keeper.rules import NOBODY, Knowledge, Mode, Step, WaitFor


def invited(record: ReplicationRecord, waited: WaitFor) -> tuple[str, ...]:
    """Return the standbys that may confirm, once the steps of `lead` have succeeded. A change voids the mark."""
    return record.standbys or tuple(name for name in waited.names[-1:] if name != NOBODY)


def lead(
    known: Knowledge, mode: Mode, waited: WaitFor, confirming: tuple[str, ...], fit: Mapping[str, int], mark: int | None
) -> tuple[Step, ...]:
    """Return the next steps. `confirming`: the standbys that are invited now."""
    assert known.record is not None
    fit = {node: count for node, count in fit.items() if node not in known.broken}
    if fit:  # Strict mode would keep an absent standby, and so keep its successor from confirming.
        known = known._replace(broken=known.broken.union(set(known.record.standbys) - fit.keys()))
    assert known.record is not None
    if not confirming or confirming != known.record.standbys or not fit.keys() >= set(confirming):
        # The mark says nothing about later commits, unless the standby is the only one that confirms them.
        fit = {node: count if confirming == (node,) else -1 for node, count in fit.items()}
    return rules.lead(known, mode, waited.names, fit, mark, slack=waited.slack, quorum=1)
