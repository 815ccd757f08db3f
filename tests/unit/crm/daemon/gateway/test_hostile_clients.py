"""Hostile clients on the gateway's port cannot harm its users."""

import random
import socket
import ssl
import struct
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest
from gateway_standin import Node

from agents.common.ipc import wire
from crm.api.proto import cluster_pb2 as pb
from crm.client import ApiError, Cluster
from crm.client.connection import credentials, method, open_channel
from crm.client.tunnel import Tunnel
from crm.daemon.gateway import command

SEED = 20261221
LIMIT_S = 10.0


def well(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        assert cluster.status().node == "n1"
    assert node.alive


def test_garbage_instead_of_tls_is_dropped(node: Node, alice: Path) -> None:
    rng = random.Random(SEED)
    for size in (0, 1, 5, 300, 70_000):
        # An invalid TLS handshake record, or plain noise.
        noise = rng.choice((b"\x16\x03\x01\x02\x00", b"")) + rng.randbytes(size)
        with socket.create_connection(("127.0.0.1", node.port), LIMIT_S) as connection:
            try:
                connection.sendall(noise)
                connection.shutdown(socket.SHUT_WR)
                while connection.recv(65536):
                    pass
            except TimeoutError:
                raise  # the connection was not dropped
            except OSError:
                pass  # dropped while data was still being sent or received
    well(node, alice)


def authentic(alice: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=credentials(alice).trusted.decode())
    context.load_cert_chain(alice)
    context.check_hostname = False
    context.set_alpn_protocols(["h2"])
    return context


def test_garbage_inside_tls_ends_only_its_own_connection(node: Node, alice: Path) -> None:
    rng = random.Random(SEED)
    context = authentic(alice)
    for noise in (rng.randbytes(4000), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + rng.randbytes(4000)):
        with (
            socket.create_connection(("127.0.0.1", node.port), LIMIT_S) as plain,
            context.wrap_socket(plain, server_hostname="gateway.vigil") as connection,
        ):
            connection.sendall(noise)
            try:
                while connection.recv(65536):
                    pass
            except ConnectionResetError, ssl.SSLError:
                pass
    well(node, alice)


def test_invalid_messages_are_refused(node: Node, alice: Path) -> None:
    channel, _ = open_channel([node.host], credentials(alice))
    with channel:
        call = channel.unary_unary("/vigil.v1.Cluster/ActOnNode", request_serializer=bytes)
        with pytest.raises(grpc.RpcError):
            call(b"\xff\xff\xff", timeout=LIMIT_S)
        # An action of a later version is refused with a message, and has no effect.
        with pytest.raises(grpc.RpcError) as refused:
            method(channel, "ActOnNode")(pb.ActOnNodeRequest(node="n1", action=77), timeout=LIMIT_S)  # type: ignore[arg-type]
        assert "knows no action 77" in str(refused.value)
        for name, request, one in (
            ("ActOnResource", pb.ActOnResourceRequest(resource="web"), "START"),
            ("ActOnNode", pb.ActOnNodeRequest(node="n1"), "FENCE_OFF"),
            ("ActOnTicket", pb.ActOnTicketRequest(ticket="T"), "GRANT"),
        ):
            with pytest.raises(grpc.RpcError, match=f"action: missing; expected one of .*{one}"):
                method(channel, name)(request, timeout=LIMIT_S)
    well(node, alice)


def test_garbage_in_the_local_api_ends_as_on_its_own_socket(node: Node, alice: Path) -> None:
    tunnel = Tunnel([node.host], credentials(alice))
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(LIMIT_S)
            connection.connect(str(tunnel.run_dir / wire.SOCKET_NAME))
            connection.sendall(struct.pack(">I", wire.MAX_REQUEST_BYTES + 1))
            answer = b""
            while data := connection.recv(65536):
                answer += data
        assert b"larger than the limit" in answer
    finally:
        tunnel.close()
    well(node, alice)


def test_silent_connections_leave_room_for_users(node: Node, alice: Path) -> None:
    with ExitStack() as stack:
        for _ in range(command.MAX_CONNECTIONS // 2):
            stack.enter_context(socket.create_connection(("127.0.0.1", node.port), LIMIT_S))
        well(node, alice)


def test_connections_over_the_limit_are_closed_and_slots_are_freed_again(node: Node, alice: Path) -> None:
    """The admitted connections send the HTTP/2 preface. A connection without it loses its slot after a while."""
    context, greeting = authentic(alice), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\x04\0\0\0\0\0"
    with ExitStack() as stack:

        def connect() -> socket.socket:
            return stack.enter_context(socket.create_connection(("127.0.0.1", node.port), LIMIT_S))

        for _ in range(command.MAX_CONNECTIONS):
            stack.enter_context(context.wrap_socket(connect(), server_hostname="gateway.vigil")).sendall(greeting)
        closed = 0
        for connection in [connect() for _ in range(20)]:
            connection.settimeout(LIMIT_S / 2)
            try:
                closed += connection.recv(1) == b""
            except ConnectionResetError:
                closed += 1
            except TimeoutError:
                pass
        assert closed == 20
        with pytest.raises(ApiError, match="cannot be reached"):
            Cluster(node.host, alice)
    well(node, alice)


def test_the_daemons_never_load_grpc() -> None:
    """gRPC is larger than the daemons.

    The process that listens for users must not be the one that keeps services running.
    """
    program = "import sys, messaging.daemon.main, crm.daemon.main, crm.daemon.methods, crm.daemon.supervisor; print('grpc' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, check=True).stdout == b"False\n"
