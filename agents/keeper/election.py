"""Gets every acknowledged write to the standby that the cluster promotes, if commits wait only for some standbys.

Theory of operation. The cluster asks for a promotion only when no primary runs. The candidate then publishes a new
ballot, and each other copy answers with the end of its WAL. A keeper reads the cluster before its server, so no answer
is older than the last commit. The candidate streams from a copy that is ahead, until `rules.is_elected` holds. So the
cluster may choose any standby, and a copy that is never promoted can still supply the last writes.

A standby that has just started gets in the same way what the other copies have beyond it (`comparison`).
"""

import os
from collections.abc import Callable
from typing import Final

from agents.keeper import rules
from agents.keeper.clock import Clock
from agents.keeper.cluster import Cluster, NotNow, Replaying, View
from agents.keeper.facts import Copy, Position
from agents.keeper.files import Notebook
from agents.sdk import AgentFailure

FETCH_S: Final = 15.0
"""Time without progress after which a candidate leaves the promotion to the copy that is ahead."""
ANSWER_S: Final = 2.0
"""Time after which a copy ends the queries that keep it from answering a ballot."""


class Election:
    """One attempt at a promotion. `fetch` lets the copy stream from a node at an address."""

    def __init__(
        self, me: str, cluster: Cluster, notebook: Notebook, clock: Clock, fetch: Callable[[View, str, str], None]
    ) -> None:
        self.ballot = os.urandom(8).hex()
        self._me = me
        self._notebook = notebook
        self._clock = clock
        self._fetch = fetch
        self._cluster = cluster
        self._progress: tuple[Position, float] | None = None

    def win(self, view: View, known: rules.Knowledge, copy: Copy) -> dict[str, Position]:
        """Return the votes that elect this copy. Raise NotNow until it has them, and AgentFailure if it cannot."""
        record = known.record
        assert record is not None
        votes = rules.votes_for(self.ballot, record, view.reports)
        if rules.is_elected(self._me, record, copy, votes) and not rules.is_overtaken(
            known, self._notebook.notes.past, copy
        ):
            return votes
        ahead = [node for node, end in votes.items() if copy.position and end > copy.position]
        if not ahead or copy.position is None:
            raise NotNow("too few other copies have told how much WAL they have")
        # The server of a former primary may stay shut down.
        donor = max(ahead, key=lambda node: (node != record.primary, votes[node]))
        busy = view.reports[donor].replaying
        if self._progress is None or self._progress[0] != copy.position or busy:
            self._progress = copy.position, self._clock.steady_s()
        address = self._cluster.addresses().get(donor)
        if address is None or self._clock.steady_s() > self._progress[1] + FETCH_S:
            self._notebook.note_past(self._notebook.notes.past._replace(failed=True))
            raise AgentFailure(f"{self._me} is not promoted: it cannot get the last WAL from {donor}")
        self._fetch(view, donor, address)
        raise (Replaying if busy else NotNow)(f"it lacks commits that {donor} has")
