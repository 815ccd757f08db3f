"""Tokens of the web console are signed, have one purpose, expire, and can be revoked."""

import pytest

from crm.daemon.auth.sessions import LINK_S, SESSION_S, InvalidTokenError, Kind, Sessions
from messaging.wire import keyring

NOW = 1_800_000_000
RING = keyring.parse(keyring.generate(), "keys")


def test_a_session_names_its_user_at_every_member() -> None:
    token = Sessions().issue(RING, Kind.SESSION, "jürgen <b>", NOW)
    found = Sessions().check(RING, Kind.SESSION, token, NOW + SESSION_S - 1)
    assert (found.user, found.until) == ("jürgen <b>", NOW + SESSION_S)


@pytest.mark.parametrize(("kind", "lasts_s"), [(Kind.LINK, LINK_S), (Kind.SESSION, SESSION_S)])
def test_a_token_expires(kind: Kind, lasts_s: int) -> None:
    sessions = Sessions()
    token = sessions.issue(RING, kind, "alice", NOW)
    with pytest.raises(InvalidTokenError, match="expired"):
        sessions.check(RING, kind, token, NOW + lasts_s)


def test_a_link_is_no_session() -> None:
    sessions = Sessions()
    with pytest.raises(InvalidTokenError, match="not a session"):
        sessions.check(RING, Kind.SESSION, sessions.issue(RING, Kind.LINK, "alice", NOW), NOW)


def test_no_changed_token_is_accepted() -> None:
    sessions = Sessions()
    token = sessions.issue(RING, Kind.SESSION, "alice", NOW)
    kind, until, serial, user, tag = token.split(".")
    forged = [
        ".".join((kind, str(int(until) + 1), serial, user, tag)),
        ".".join((kind, until, serial, b"root".hex(), tag)),
        ".".join((kind, until, serial, user, tag[:-2])),
        ".".join((kind, until, serial, user, "")),
        token + "00",
        "",
        ".....",
        "session",
        "\N{SNOWMAN}" * 2000,
    ]
    for text in forged:
        with pytest.raises(InvalidTokenError):
            sessions.check(RING, Kind.SESSION, text, NOW)


def test_a_session_of_another_cluster_is_refused() -> None:
    other = keyring.parse(keyring.generate(), "keys")
    with pytest.raises(InvalidTokenError):
        Sessions().check(RING, Kind.SESSION, Sessions().issue(other, Kind.SESSION, "root", NOW), NOW)


def test_sessions_survive_the_replacement_of_the_key_while_both_are_accepted() -> None:
    token = Sessions().issue(RING, Kind.SESSION, "alice", NOW)
    both = keyring.parse(keyring.generate(2) + RING.sending.line, "keys")
    assert Sessions().check(both, Kind.SESSION, token, NOW).user == "alice"


def test_a_session_that_was_logged_out_is_over() -> None:
    sessions = Sessions()
    token = sessions.issue(RING, Kind.SESSION, "alice", NOW)
    found = sessions.check(RING, Kind.SESSION, token, NOW)
    sessions.end(found.serial, found.until, NOW)
    with pytest.raises(InvalidTokenError, match="logged out"):
        sessions.check(RING, Kind.SESSION, token, NOW)
    sessions.end("another", found.until + 99, found.until + 1)
    assert set(sessions.ended) == {"another"}, "expired sessions are forgotten"
