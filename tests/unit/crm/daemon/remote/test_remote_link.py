"""Connections between members and remote machines."""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, cast

import pytest

from agents.common.ipc import wire
from crm.config.certificates import Authorities, Credentials, Identity, Role
from crm.core.remote_link import channel
from crm.core.remote_link.frames import PING_S, NotServing, TooLarge
from crm.daemon.base.host import DaemonHost
from messaging.wire import keyring

HERE: Final = "127.0.0.1"
OURS: Final = Authorities(keyring.parse(keyring.generate(), "keys"))
MEMBER: Final = OURS.issue("n1", Role.MEMBER)
MACHINE: Final = OURS.issue("r1", Role.REMOTE)
LARGE: Final = "x" * 3_000_000
Transports = dict[channel.Stream, asyncio.Transport]


async def echo(stream: channel.Stream, who: Identity) -> None:
    while (frame := await stream.receive()) is not None:
        stream.send({**frame, "to": who.name})


@contextlib.asynccontextmanager
async def machine(serve: channel.Serve = echo, address: str = HERE) -> AsyncIterator[int]:
    listener = channel.Listener(MACHINE, serve)
    port = await listener.start(address, 0)
    try:
        yield port
    finally:
        await listener.stop()


@pytest.fixture
def transports(monkeypatch: pytest.MonkeyPatch) -> Transports:
    """Provide the transport below each stream, so that a test can break the protocol."""
    found: Transports = {}
    connection_made = channel.Stream.connection_made

    def note(stream: channel.Stream, transport: asyncio.Transport) -> None:
        found[stream] = transport
        connection_made(stream, transport)

    monkeypatch.setattr(channel.Stream, "connection_made", note)
    return found


def run(story: Callable[[], Awaitable[None]]) -> None:
    async def limited() -> None:
        async with asyncio.timeout(60):
            await story()

    asyncio.run(limited())


async def talks(stream: Any, *texts: str) -> None:
    for text in texts or ("", "\N{SNOWMAN}", LARGE):
        stream.send({"text": text})
        assert await stream.receive() == {"text": text, "to": "n1"}, stream.problem
    await stream.close()


def test_a_member_and_a_machine_exchange_objects() -> None:
    async def story() -> None:
        async with machine() as port:
            await talks(await channel.connect(HERE, port, "r1", MEMBER, 10))

    run(story)


def test_data_sent_before_the_close_arrives() -> None:
    async def tell_and_leave(stream: channel.Stream, who: Identity) -> None:
        for number in range(3 * channel.MAX_UNREAD):
            stream.send({"number": number})

    async def story() -> None:
        async with machine(tell_and_leave) as port:
            stream = await channel.connect(HERE, port, "r1", MEMBER, 10)
            for number in range(3 * channel.MAX_UNREAD):
                assert await stream.receive() == {"number": number}
            assert await stream.receive() is None
            assert stream.problem

    run(story)


def test_an_end_gives_signs_of_life_while_it_receives_a_large_object(monkeypatch: pytest.MonkeyPatch) -> None:
    """The pings of the other end wait behind that object. Without an answer, it would have the remote node fenced."""

    class Line(asyncio.Transport):
        def __init__(self) -> None:
            super().__init__()
            self.sent: list[bytes] = []

        def get_write_buffer_size(self) -> int:
            return 0

        def write(self, data: Any) -> None:
            self.sent.append(bytes(data))

    async def story() -> None:
        loop, clock = asyncio.get_running_loop(), [0.0]
        monkeypatch.setattr(loop, "time", lambda: clock[0])
        stream, line = channel.Stream(), Line()
        stream.connection_made(line)
        data = wire.encode({"text": "x" * 1000})
        for start in range(0, len(data), 100):
            stream.data_received(data[start : start + 100])
            clock[0] += PING_S / 2
        assert line.sent == [wire.encode({"do": "pong"})] * 4
        assert await stream.receive() == {"text": "x" * 1000}
        stream.data_received(wire.encode({}))
        assert len(line.sent) == 4

    asyncio.run(story())


def test_both_ends_may_close_at_the_same_time() -> None:
    """asyncio must not forget the TLS connection at the second `close`, or else `abort` fails."""

    class Closing(asyncio.Transport):
        aborted = False

        def is_closing(self) -> bool:
            return True

        def close(self) -> None:
            raise AssertionError("closed twice")

        def abort(self) -> None:
            self.aborted = True
            stream.connection_lost(None)

    async def story() -> None:
        stream.connection_made(transport)
        closing = asyncio.create_task(stream.close())
        await asyncio.sleep(0)
        stream.connection_lost(None)
        await closing

    stream, transport = channel.Stream(), Closing()
    run(story)
    assert transport.aborted


def test_the_end_of_a_silent_machine_waits_for_nothing(monkeypatch: pytest.MonkeyPatch, transports: Transports) -> None:
    monkeypatch.setattr(channel, "CLOSING_S", 1000.0)

    async def deaf(stream: channel.Stream, who: Identity) -> None:
        transports[stream].pause_reading()
        await asyncio.Event().wait()

    async def story() -> None:
        async with machine(deaf) as port:
            stream = await channel.connect(HERE, port, "r1", MEMBER, 10)
            stream.send({"text": LARGE * 5})  # more than the kernel takes, so some of it stays here
            stream.problem = "silent for 5 s"
            await stream.close()
            assert not stream.open

    run(story)


def test_an_object_that_is_too_large_is_refused_and_the_connection_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a request for a large answer would disconnect the remote node."""

    async def story() -> None:
        async with machine() as port:
            stream = await channel.connect(HERE, port, "r1", MEMBER, 10)
            monkeypatch.setattr(channel, "MAX_OBJECT_BYTES", len(LARGE))
            with pytest.raises(TooLarge):
                stream.send({"text": LARGE})
            await talks(stream, "")

    run(story)


def test_several_large_objects_may_be_under_way(monkeypatch: pytest.MonkeyPatch) -> None:
    """The agents of a remote node may all ask for the configuration at the same time."""
    monkeypatch.setattr(channel, "MAX_OBJECT_BYTES", len(LARGE) + 100)

    async def story() -> None:
        async with machine() as port:
            stream = await channel.connect(HERE, port, "r1", MEMBER, 10)
            for number in range(5):
                stream.send({"text": LARGE, "number": number})
            for number in range(5):
                while (frame := await stream.receive()) is not None and "text" not in frame:
                    pass  # A slow transfer causes pings.
                assert frame is not None and frame["number"] == number, stream.problem

    run(story)


def test_a_name_with_several_addresses_that_refuse_leads_to_a_machine_that_answers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """While its vigil-remote restarts, it must not count as lost: it would be fenced."""

    async def story() -> None:
        async def addresses(*_: object, **__: object) -> list[tuple[Any, ...]]:
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (each, port)) for each in (HERE, "127.0.0.2")]

        async with machine() as port:
            pass
        monkeypatch.setattr("crm.core.remote_link.addresses.look_up_host", addresses)
        with pytest.raises(NotServing, match="vigil-remote does not run on r1"):
            await channel.connect("r1", port, "r1", MEMBER, 10)

    run(story)


SILENT: Final = "127.0.0.2"


def leads_to(monkeypatch: pytest.MonkeyPatch, *places: tuple[str, int]) -> None:
    """Resolve every name to these addresses. SILENT never answers."""
    loop = asyncio.get_running_loop()
    real = loop.sock_connect

    async def addresses(*_: object, **__: object) -> list[tuple[Any, ...]]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", place) for place in places]

    async def connect(used: socket.socket, place: Any) -> None:
        if place[0] == SILENT:
            await asyncio.Event().wait()
        await real(used, place)

    monkeypatch.setattr("crm.core.remote_link.addresses.look_up_host", addresses)
    monkeypatch.setattr(loop, "sock_connect", connect)


def test_an_address_that_leads_nowhere_does_not_keep_a_member_from_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    async def story() -> None:
        async with machine() as port:
            leads_to(monkeypatch, (SILENT, port), (SILENT, port + 1), (HERE, port))
            await talks(await channel.connect("r1", port, "r1", MEMBER, 10))

    run(story)


def test_another_machine_at_an_old_address_does_not_keep_a_member_from_the_right_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story() -> None:
        other = channel.Listener(OURS.issue("r2", Role.REMOTE), echo)
        async with machine() as port:
            leads_to(monkeypatch, (HERE, await other.start(HERE, 0)), (HERE, port))
            await talks(await channel.connect("r1", port, "r1", MEMBER, 10))
        await other.stop()

    run(story)


def test_a_machine_that_refuses_at_one_address_and_is_silent_at_another_has_not_lost_its_power(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story() -> None:
        async with machine() as port:
            pass
        for places in (((SILENT, port), (HERE, port)), ((HERE, port), (SILENT, port))):
            leads_to(monkeypatch, *places)
            with pytest.raises(NotServing, match="vigil-remote does not run on r1"):
                await channel.connect("r1", port, "r1", MEMBER, 0.5)

    run(story)


async def talk_over_a_link_local_address() -> None:
    async with machine(address="fe80::1%lo") as port:
        await talks(await channel.connect("fe80::1%lo", port, "r1", MEMBER, 10))


@pytest.mark.needs("IPv6")
@pytest.mark.needs("namespaces")
def test_a_machine_listens_on_a_link_local_address() -> None:
    network = "ip link set lo up && ip addr add fe80::1/64 dev lo nodad"
    program = "import test_remote_link as link; link.run(link.talk_over_a_link_local_address)"
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    words = ["unshare", "--net", *user, "sh", "-c", f'{network} && exec "$0" -c "$1"', sys.executable, program]
    done = subprocess.run(words, cwd=Path(__file__).parent, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_a_client_without_the_greeting_is_cut_off() -> None:
    async def story() -> None:
        async with machine() as port:
            reader, writer = await asyncio.open_connection(HERE, port)
            writer.write(b"GET / HTTP/1.0\r\n\r\n")
            with contextlib.suppress(ConnectionResetError):
                assert await reader.read() == b""
            writer.close()

    run(story)


def test_a_server_without_the_greeting_is_no_remote_machine() -> None:
    def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        writer.close()

    async def story() -> None:
        async with await asyncio.start_server(answer, HERE, 0) as server:
            with pytest.raises(NotServing, match="is not r1 of this cluster"):
                await channel.connect(HERE, server.sockets[0].getsockname()[1], "r1", MEMBER, 10)

    run(story)


NESTED: Final = b"[" * 100_000


@pytest.mark.parametrize("said", [b"\xff\xff\xff\xff", b"\0\0\0\2[]", b"\0\0\0\1{", len(NESTED).to_bytes(4) + NESTED])
def test_an_end_that_sends_no_objects_is_cut_off(said: bytes, transports: Transports) -> None:
    async def story() -> None:
        ended = asyncio.Event()

        async def serve(stream: channel.Stream, who: Identity) -> None:
            assert await stream.receive() is None
            assert stream.problem.startswith("what came is no object: a frame ")
            ended.set()

        async with machine(serve) as port:
            stream = await channel.connect(HERE, port, "r1", MEMBER, 10)
            transports[stream].write(said)
            await ended.wait()
            assert await stream.receive() is None

    run(story)


def test_the_daemon_of_a_member_can_connect() -> None:
    """asyncio decides when it is imported whether it can use TLS."""
    program = "import crm.daemon.main, asyncio.sslproto; from crm.core.remote_link import channel; print(asyncio.sslproto.ssl)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert "module 'ssl'" in done.stdout


def test_a_member_has_one_certificate_until_the_key_of_the_cluster_is_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    used: list[Credentials] = []

    async def connect(address: str, port: int, name: str, own: Credentials, limit_s: float) -> None:
        used.append(own)

    monkeypatch.setattr(channel, "connect", connect)
    key = tmp_path / "key"
    surroundings = DaemonHost(cast(Any, SimpleNamespace(key_file=key, node_name="n1")))

    def replace_key() -> None:
        new = tmp_path / "new"
        new.write_text(keyring.generate())
        new.chmod(0o600)
        new.replace(key)

    async def story() -> None:
        replace_key()
        await surroundings.reach("r1", HERE, 1, 1)
        await surroundings.reach("r2", HERE, 1, 1)
        replace_key()
        await surroundings.reach("r1", HERE, 1, 1)
        key.unlink()
        with pytest.raises(OSError, match=str(key)):
            await surroundings.reach("r1", HERE, 1, 1)

    run(story)
    first, second, third = used
    assert first is second
    assert first.trusted != third.trusted
