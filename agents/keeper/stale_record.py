"""Decides how a database goes on after its resource was removed and has come back (sans-I/O).

Nobody has watched the copies in between, so the record in the CIB is void. It only says whom to wait for. What each
copy has noted beside its data, and what has happened to these data, counts instead. A promotion ends this state.
"""

from collections.abc import Collection, Mapping

from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper.facts import Notes, Report
from agents.keeper.rules import Knowledge


def doubt(me: str, known: Knowledge, notes: Notes, nodes: Collection[str], reports: Mapping[str, Report]) -> Knowledge:
    """Return what a node may rely on. No copy is promoted unasked before the others have examined their data.

    Another copy of the database that needs a repair may have served by hand. Then a person has to choose.
    """
    if (record := known.record) is None:
        return known
    if notes.record is None:
        return known._replace(record=None, informed=False, agreed=False)
    rivals = (each for node, each in reports.items() if node != me and each.database == record.database)
    return known._replace(
        informed=_all_run(record, set(nodes) - {me}, reports),
        agreed=False,
        outranked=known.outranked or (known.source is None and any(each.broken or each.rogue for each in rivals)),
    )


def may_adopt(
    first: str, void: ReplicationRecord | None, nodes: Collection[str], reports: Mapping[str, Report]
) -> bool:
    """Return whether `first_primary` may begin anew, when no copy has notes. No other one may have newer data."""
    if void is None:
        return True
    holders = {node for node, each in reports.items() if each.running and each.database == void.database}
    return _all_run(void, {first, *nodes}, reports) and (holders <= {first} or void.primary == first in holders)


def _all_run(record: ReplicationRecord, nodes: Collection[str], reports: Mapping[str, Report]) -> bool:
    return all(reports.get(node, Report()).running for node in record.entitled if node in nodes)
