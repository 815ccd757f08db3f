"""Bans what must not run because of `crm backup` (spec: Holds of backups).

Theory of operation. The bans come from records (`crm.cib.records.backups`), so no rollback and no loaded file ends
them.

A service whose data may be a mixture runs nowhere. A rebuilt site has no fencing, because it is one node. Its data must
not get a second primary when a node joins. So it stays on its node until fencing is on, or a person has accepted
its lack.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from crm.cib.records import acceptances, backups
from crm.policy.constraints.model import Location, Locations
from crm.policy.model import INFINITY, Cause, ClusterState, Role

CAUSE: Final = "local-data"
_NO_FENCING: Final = acceptances.id_of("fencing-disabled")


def with_backup_holds(state: ClusterState, locations: Locations) -> Locations:
    bans = [*_of_restores(state), *_of_rebuild(state)]
    return replace(locations, records=[*locations.records, *bans]) if bans else locations


def _of_restores(state: ClusterState) -> Iterator[Location]:
    for name, (stopped, demoted) in backups.read_holds(state.cib).items():
        scores, cause = (
            dict.fromkeys(state.nodes, -INFINITY),
            Cause(CAUSE, name, f"the data of {name} are being restored"),
        )
        for each in state.resources:
            if each.id == stopped:
                yield Location(each, scores, cause)
            elif each.id == demoted:
                yield Location(each, scores, cause, Role.PROMOTED)


def _of_rebuild(state: ClusterState) -> Iterator[Location]:
    home = backups.read_rebuilt(state.cib)
    if home and not state.options.fencing_enabled and _NO_FENCING not in acceptances.read(state.cib, state.now):
        scores = {node: -INFINITY for node in state.nodes if node.id != home}
        cause = Cause(CAUSE, "", "the rebuilt site stays on one node until you type crm fencing setup")
        yield from (
            Location(each, scores, cause) for each in state.resources if scores and each.xml.get("class") != "stonith"
        )
