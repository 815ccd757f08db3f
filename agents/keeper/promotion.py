"""Carries out the steps of `rules.promote` in their order, and gives the entitlement back if they fail.

Theory of operation. The notes keep the former record from the Store until the server is writable. So a later keeper can
end the promotion, too. The former record is stored again only with proof that the server has taken no write. A subclass
does the work on its kind of server, and supplies that proof.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable

from agents.common.formats.replication_record import ReplicationRecord
from agents.keeper import rules
from agents.keeper.cluster import Cluster, View
from agents.keeper.facts import Past, Report
from agents.keeper.files import Notebook
from agents.keeper.rules import Do, Knowledge, Step, Store, WaitFor


class Promoting(ABC):
    def __init__(self, me: str, cluster: Cluster, notebook: Notebook, log: Callable[[str], None]) -> None:
        self._me = me
        self._cluster = cluster
        self._notebook = notebook
        self._log = log
        self._before: ReplicationRecord | None = None
        self._watched = False

    @abstractmethod
    def _stored(self, past: Past) -> Past:
        """Return the past to note together with the record that names only this node."""

    @abstractmethod
    def _wait_for(self, step: WaitFor) -> None: ...

    @abstractmethod
    def _open(self, deadline: float) -> None:
        """Make the server writable, or raise AgentFailure."""

    @abstractmethod
    def _succeeded(self, past: Past) -> Past | None:
        """Return the past of a server that is writable; None if it is not."""

    @abstractmethod
    def _halt(self, past: Past, *, watched: bool) -> Past | None:
        """Keep the server from becoming writable. Return its past if it never was; None if that is not certain.

        `watched`: this keeper has tried to make it writable, and has seen that fail.
        """

    @property
    def is_open(self) -> bool:
        """Whether a promotion has begun, and is neither finished nor taken back."""
        return (self._before or self._notebook.notes.attempt) is not None

    def carry_out(self, steps: tuple[Step, ...], view: View, known: Knowledge, deadline: float) -> None:
        for step in steps:
            match step:
                case Store(record):
                    # An earlier Store may have failed and yet taken effect.
                    if not (self._before and rules.is_promoting(self._me, known.record, self._before)):
                        self._before = known.record or record
                    if known.uncompared:  # The note comes first, because the Store removes the evidence.
                        self._notebook.note(rules.learn(self._notebook.notes, [Report(unchecked=record.version)]))
                    self._cluster.succeed(known.record, record, view)
                    notes = rules.learn(self._notebook.notes, [Report(record)])
                    past = self._stored(notes.past)._replace(passed_over=False)
                    self._notebook.note(notes._replace(era=record.era, attempt=self._before, past=past))
                    self._log(f"stored {record.text()}")
                case WaitFor():
                    self._wait_for(step)
                case Do.PROMOTE:
                    self._watched = True
                    self._open(deadline)

    def settle(self, view: View, known: Knowledge) -> None:
        """End an open promotion: note its success, or give the entitlement back."""
        before, past = self._before or self._notebook.notes.attempt, self._notebook.notes.past
        assert before is not None
        back = None
        if (writable := self._succeeded(past)) is not None:
            past = writable
        elif known.record and rules.is_promoting(self._me, known.record, before):
            untouched = self._halt(past, watched=self._watched)
            if untouched is not None:
                past, back = untouched._replace(failed=True), rules.given_back(known.record, before)
        # The note comes first. After a Store whose answer is lost, this node could take itself for the only one.
        try:
            self._close(past, back)
        finally:
            if back is not None:  # also with a full disk, which may be the cause
                self._cluster.succeed(known.record, back, view)
                self._log(f"the promotion has failed; stored {back.text()}")

    def _close(self, past: Past, back: ReplicationRecord | None = None) -> None:
        """Note that the promotion has ended. Nothing is given back after this."""
        try:
            self._notebook.note(rules.learn(self._notebook.notes, [Report(back)])._replace(attempt=None, past=past))
        finally:
            self._before, self._watched = None, False
