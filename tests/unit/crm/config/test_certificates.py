"""Certificates of the cluster's own authority, checked by gRPC itself: which peers may connect to each other."""

from collections.abc import Iterator
from concurrent import futures
from contextlib import contextmanager

import grpc
import pytest

from crm.config.certificates import Authorities, Credentials, Identity, Role, authority, identity, server_name
from messaging.wire import keyring

OLD, NEW = "1 " + "ab" * 32, "2 " + "cd" * 32
NAMES = ["web1", "web_1.example.org", "Müller", "n" * 120]


def of(*lines: str) -> Authorities:
    return Authorities(keyring.parse("\n".join(lines), "keys"))


class Echo(grpc.GenericRpcHandler):
    """Answers with the identity of the client."""

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        return grpc.unary_unary_rpc_method_handler(self._who)

    def _who(self, request: bytes, context: grpc.ServicerContext) -> bytes:
        names = [name.decode() for name in context.auth_context()["x509_subject_alternative_name"]]
        return repr(identity(names)).encode()


@contextmanager
def served(own: Credentials) -> Iterator[int]:
    server = grpc.server(futures.ThreadPoolExecutor(1), handlers=(Echo(),))
    pairs = [(own.key, own.certificate)]
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials(pairs, own.trusted, True))
    server.start()
    try:
        yield port
    finally:
        server.stop(None).wait()


def ask(port: int, own: Credentials, expected: str) -> str:
    credentials = grpc.ssl_channel_credentials(own.trusted, own.key, own.certificate)
    options = [("grpc.ssl_target_name_override", expected)]
    with grpc.secure_channel(f"127.0.0.1:{port}", credentials, options) as channel:
        return str(channel.unary_unary("/test/Who")(b"", timeout=20).decode())


@pytest.mark.parametrize("name", NAMES)
def test_both_ends_know_name_and_role_of_the_other(name: str) -> None:
    ring = of(OLD)
    with served(ring.issue(name, Role.REMOTE)) as port:
        answer = ask(port, ring.issue(name, Role.MEMBER), server_name(Role.REMOTE, name))
    assert answer == repr(Identity(name, Role.MEMBER))


@pytest.mark.parametrize(
    ("server", "client", "expected"),
    [
        (of(OLD).issue("r1", Role.REMOTE), of(OLD).issue("n1", Role.MEMBER), server_name(Role.REMOTE, "r2")),
        (of(OLD).issue("n1", Role.REMOTE), of(OLD).issue("u", Role.USER), server_name(Role.MEMBER)),
        (of(OLD).issue("r1", Role.REMOTE), of(OLD).issue("r2", Role.REMOTE), server_name(Role.REMOTE)),
        (of(OLD).issue("u1", Role.USER), of(OLD).issue("u2", Role.USER), server_name(Role.USER)),
        (of(OLD).issue("r1", Role.REMOTE), of(OLD).issue("g", Role.GATEWAY), server_name(Role.REMOTE)),
        (of(OLD).issue("r1", Role.REMOTE), of(NEW).issue("n1", Role.MEMBER), server_name(Role.REMOTE)),
    ],
    ids=[
        "another's name",
        "another role",
        "a remote machine as client",
        "a user as server",
        "a gateway as client",
        "another cluster",
    ],
)
def test_an_unexpected_peer_gets_no_connection(server: Credentials, client: Credentials, expected: str) -> None:
    with served(server) as port, pytest.raises(grpc.RpcError) as refused:
        ask(port, client, expected)
    assert refused.value.code() is grpc.StatusCode.UNAVAILABLE


def test_a_replaced_key_is_trusted_while_messaging_accepts_it() -> None:
    """A remote node has a certificate from the old key.

    The member signs with the new key, and both sides accept both keys.
    """
    before, meanwhile = of(OLD, NEW), of(NEW, OLD)
    with served(before.issue("r1", Role.REMOTE)) as port:
        assert "n1" in ask(port, meanwhile.issue("n1", Role.MEMBER), server_name(Role.REMOTE, "r1"))


def test_every_member_derives_the_same_authority_from_the_same_key() -> None:
    with served(authority(b"k" * 32).issue("r1", Role.REMOTE)) as port:
        assert "n1" in ask(port, authority(b"k" * 32).issue("n1", Role.MEMBER), server_name(Role.REMOTE))


def test_credentials_are_saved_to_one_file_and_loaded_from_it() -> None:
    made = of(NEW, OLD).issue("web1", Role.REMOTE)
    assert Credentials.parse(made.text()) == made
    assert made.identity == Identity("web1", Role.REMOTE)


def test_an_invalid_credentials_file_is_refused_with_a_reason() -> None:
    one, other = of(OLD).issue("web1", Role.REMOTE), of(OLD).issue("web2", Role.REMOTE)
    for text in (
        "",
        "hello",
        one.key.decode(),
        one.certificate.decode(),
        (one.key + other.certificate + one.trusted).decode(),
    ):
        with pytest.raises(ValueError, match=r"does not contain a key|do not belong together"):
            Credentials.parse(text)


def test_invalid_names_are_refused() -> None:
    for name in ("", "n" * 121):
        with pytest.raises(ValueError, match="a name has 1 to 120 bytes"):
            of(OLD).issue(name, Role.USER)


def test_foreign_alternative_names_give_no_identity() -> None:
    assert identity(["example.org", "member.vigil", "61.boss.vigil"]) is None
