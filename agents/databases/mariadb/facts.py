"""Defines what a node notes and tells about its MariaDB, besides `agents.keeper.facts`."""

import json
from typing import Final, NamedTuple

from agents.keeper.facts import Position

TIMELINE: Final = 1
MAX_TERMS: Final = 8


class Life(NamedTuple):
    """The notes about the server."""

    starts: int = 0
    """The data folder has this number, too. If it has a lower one, a person has replaced the data."""
    server_id: int = 0
    socket: str = ""
    password: str = ""
    """The keeper logs in with it, until the next start."""
    promoted: bool = False
    terms: tuple[int, ...] = ()
    """The ids of the last primaries that this copy has been or followed. Any other writer was a person."""
    sealed: int | None = None
    """Its count of transactions, if it has applied all that it has confirmed, and gets no more."""
    threads: tuple[int, ...] = ()
    """While one of these replication threads runs, the relay log has all that the copy has confirmed."""
    fragile: bool = False
    """The database has tables without transactions."""
    damaged: bool = False
    """It has crashed with such tables, so they may not match its binary log."""
    relay: str = ""
    """Identifies the newest file of a relay log that has all that the copy has confirmed and not applied."""
    boot: str = ""
    """The run of the machine in which that log was written, or `relay_log.FLUSHED`."""
    relayed: str | None = None
    """The position at the end of a relay log that the keeper has read for a replay."""
    workers: int | None = None
    """The site's `slave_parallel_threads`, while a replay runs without them."""
    broken_replays: int = 0
    """How often the server has died during the replay of that log."""
    inherited: str | None = None
    """The `gtid_slave_pos` at its promotion. No standby can receive what a client adds to that, as a dump does."""
    copied: str = ""
    """The position of a new copy, as its donor has found it in the binary log."""
    unlogged: bool = False
    """As a primary it has left transactions out of its binary log."""
    events: tuple[str, ...] = ()
    """What the last primary has told about its scheduled events (`events`)."""
    events_due: bool = False
    """It was promoted, and has yet to adopt that."""
    limits: tuple[int, ...] = ()
    """The site's `max_connections`, and the value to which the keeper has raised it."""
    retired: tuple[int, ...] = ()
    """The range of the numbers of binary logs that the keeper has taken out of the server's index (`binlog`)."""

    def without_relay_log(self) -> Life:
        return self._replace(threads=(), relay="", relayed=None)

    def with_term(self, server_id: int) -> Life:
        return self._replace(terms=(*(each for each in self.terms if each != server_id), server_id)[-MAX_TERMS:])


class Pulse(NamedTuple):
    """The part of a node's report that only MariaDB needs. Its primary does not know how far the standbys are."""

    server_id: int = 0

    # of a standby
    follows: int = 0
    """The id of the server from which it streams."""
    received: int = 0
    applied: int = 0
    obeys: str = ""
    """The last invitation that it has carried out."""
    question: str = ""
    """It may have forgotten transactions, and asks for a position that is younger than this word."""
    wants_copy: bool = False
    aim: int | None = None
    """The position that the primary had told before `received` was read."""
    refused: bool = False
    """The primary has no connection for it."""

    # of a primary
    history: str = ""
    invitation: str = ""
    """A word that changes with `invited`."""
    invited: tuple[str, ...] = ()
    """The standbys that are to confirm commits."""
    starving: bool = False
    """Commits wait although nobody is invited. Any standby may confirm, because the record names none."""
    answered: tuple[str, ...] = ()
    """The questions that are older than the position in this report."""
    fragile: bool = False
    offers_copy: bool = False
    has_tls: bool | None = None
    events: tuple[str, ...] | None = None
    """See `events`. A primary goes on telling it after its demotion."""
    plugins: tuple[str, ...] = ()
    """See `plugins`. It is told only while a standby does not follow."""

    def invites(self, node: str) -> bool:
        return self.starving or node in self.invited


def position(count: int) -> Position:
    return Position(TIMELINE, count)


def text_of(value: Life | Pulse) -> str:
    given = {name: each for name, each in value._asdict().items() if each != value._field_defaults[name]}
    return json.dumps(given, separators=(",", ":"))


def parse[T: (Life, Pulse)](kind: type[T], text: str) -> T:
    """Return the value in a text. Another text gives the defaults, which promise nothing."""
    try:
        fields = json.loads(text)
        found = (fields.get(name, default) for name, default in kind._field_defaults.items())
        return kind._make(tuple(each) if isinstance(each, list) else each for each in found)
    except AttributeError, ValueError:
        return kind()
