"""A machine gets the cluster's files only with a token, and only from the member that made the token."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

import pytest

from crm.shell.cluster.handover import Invitation, Token, received
from crm.shell.session import ShellError

FILES = {"node": "beta", "vigil.toml": "name = 'ü'\n", "keys": "1 00\n"}


@contextmanager
def invited(limit_s: float = 30.0) -> Iterator[tuple[Token, list[str]]]:
    """Run a member that waits for a joining machine. Yield its token and its output, which ends with a success or an
    error.
    """
    invitation, said = Invitation("127.0.0.1", 0), []

    def serve() -> None:
        try:
            invitation.serve(FILES, limit_s, said.append)
            said.append("joined")
        except ShellError as error:
            said.append(str(error))

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield Token.parse(str(invitation.token)), said
    finally:
        thread.join()
        invitation.close()


def test_the_holder_of_the_token_gets_the_files_once() -> None:
    with invited() as (token, said), received(token) as files:
        assert files == FILES
    assert said == ["joined"]
    with pytest.raises(ShellError, match="cannot get the cluster's files"), received(token):
        pass


def test_a_failed_join_may_be_tried_again() -> None:
    with invited() as (token, said):
        with pytest.raises(ShellError, match="no address"), received(token):
            raise ShellError("this machine has no address of beta")
        with received(token):
            pass
    assert said == ["127.0.0.1 could not join: this machine has no address of beta. It can try again", "joined"]


def test_without_the_secret_no_files_are_sent() -> None:
    with invited() as (token, said):
        with (
            pytest.raises(ShellError, match="does not take this token"),
            received(replace(token, secret=bytes(16))),
        ):
            pytest.fail("got the files")
        with socket.create_connection((token.host, token.port)) as stranger:
            stranger.sendall(b"GET / HTTP/1.0\r\n\r\n")
            told = b""
            with suppress(ConnectionResetError):
                told = stranger.recv(4096)
            assert b"name" not in told
        with received(token):
            pass
    assert len(said) == 3
    assert all("did not get anything" in line for line in said[:2])


def test_files_from_another_machine_are_refused() -> None:
    with invited() as (token, said):
        with (
            pytest.raises(ShellError, match="is not the machine that made this token"),
            received(replace(token, fingerprint=bytes(32))),
        ):
            pytest.fail("took the files")
        with received(token):
            pass
    assert said[-1] == "joined"


def test_an_invitation_ends() -> None:
    with invited(limit_s=0.05) as (_, said):
        pass
    assert "nobody has joined" in said[0]


@pytest.mark.parametrize("text", ["", "10.0.0.1:5411", "10.0.0.1/AAAA", "10.0.0.1:5411/AAAA", "x:y/" + "A" * 64])
def test_half_a_token_is_named(text: str) -> None:
    with pytest.raises(ShellError, match="no whole token"):
        Token.parse(text)


def test_a_token_survives_being_written_down() -> None:
    for host in ("10.0.0.1", "2001:db8::1", "alpha.example.org"):
        token = Token(host, 5411, bytes(range(32)), bytes(range(16)))
        assert Token.parse(f" {token}\n") == token
