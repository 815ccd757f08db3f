"""A remote machine on loopback with real agents. Members, other clients and noise connect to it."""

import asyncio
import contextlib
import random
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, Final

import pytest
from lxml import etree

from crm.config.certificates import Authorities, Credentials, Role
from crm.core.controller.messages import Order
from crm.core.controller.transitions.graph import Action, ActionKind, ResourceDefinition
from crm.core.remote_link import channel, frames, limits
from crm.core.remote_link.channel import Stream
from crm.core.remote_link.frames import Frame, Unreachable
from crm.daemon.remote.server import RemoteServer
from messaging.wire import keyring

SEED: Final = 20261221
HERE: Final = "127.0.0.1"
LIMIT_S: Final = 10.0
SOON_S: Final = 1.0
"""Time limit for a connection that is expected to fail."""
RING: Final = keyring.parse(keyring.generate(), "keys")
OURS: Final = Authorities(RING)
WEB: Final = ResourceDefinition("web", None, "ocf", "vigil", "Dummy")


class Room:
    """One remote machine, r1, with helpers to connect to it."""

    def __init__(self, station: RemoteServer, port: int) -> None:
        self.station = station
        self.port = port

    async def reach(self, own: Credentials, name: str = "r1", limit_s: float = LIMIT_S) -> Stream:
        return await channel.connect(HERE, self.port, name, own, limit_s)

    async def take(self, member: str, *, resume: bool = False) -> tuple[Stream, Frame]:
        """Take the connection as this member. Return the stream and the first answer."""
        stream = await self.reach(OURS.issue(member, Role.MEMBER))
        stream.send({"do": "take", "member": member, "resume": resume})
        return stream, await heard(stream)


@contextlib.asynccontextmanager
async def room(folder: Path) -> AsyncIterator[Room]:
    station = RemoteServer(OURS.issue("r1", Role.REMOTE), folder, folder, lonely_s=0.1)
    port = await station.start(HERE, 0)
    try:
        yield Room(station, port)
    finally:
        await station.close()


def in_room(folder: Path, story: Callable[[Room], Awaitable[None]]) -> None:
    async def run() -> None:
        async with asyncio.timeout(60), room(folder) as made:
            await story(made)

    asyncio.run(run())


async def heard(stream: Stream, *wanted: str) -> Frame:
    """Return the next object; with `wanted`, the next object of these kinds."""
    async with asyncio.timeout(LIMIT_S):
        while True:
            frame = await stream.receive()
            assert frame is not None, stream.problem
            if not wanted or frame["do"] in wanted:
                return frame


def order(task: str, target_rc: int = 0) -> dict[str, Any]:
    action = Action(1, ActionKind.RESOURCE, task, f"web_{task}_0", "r1", "r1", "n1", {}, WEB, 20_000, 0, target_rc)
    return frames.order(Order(f"1:1:{target_rc}:{task}", action))


def test_a_machine_that_cannot_create_files_keeps_its_connection_and_knows_its_holder(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        first, _ = await room.take("n1")
        (tmp_path / "executor" / "holder.next").mkdir()  # no new file can be written, as in a full /run
        second, _ = await room.take("n2")
        await heard(first, "over")
        second.send(order("monitor", 7))
        assert frames.read_report(await heard(second, "report")).rc == 7

    async def after_a_restart(room: Room) -> None:
        assert (await room.take("n1", resume=True))[1]["do"] == "refused"
        assert (await room.take("n2", resume=True))[1]["do"] == "taken"

    in_room(tmp_path, story)
    in_room(tmp_path, after_a_restart)


def test_a_started_resource_keeps_running_for_the_next_member(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        first, taken = await room.take("n1")
        assert taken["fresh"]
        first.send(order("start"))
        report = frames.read_report(await heard(first, "report"))
        assert (report.task, report.rc) == ("start", 0), report.text

        second, taken = await room.take("n2")
        assert not taken["fresh"]
        assert taken["active"] == ["web"]
        assert [entry.get("operation") for entry in etree.fromstring(taken["history"]).iter("lrm_rsc_op")] == ["start"]
        assert await heard(first, "over") == {"do": "over", "by": "n2", "open": []}

        first.send(order("stop"))  # The first member no longer holds the connection.
        second.send(order("monitor"))
        assert frames.read_report(await heard(second, "report")).rc == 0
        _, refused = await room.take("n1", resume=True)
        assert refused["do"] == "refused"
        assert "n2 has held the connection since" in refused["reason"]
        second.send(order("stop"))
        assert frames.read_report(await heard(second, "report")).ok

    in_room(tmp_path, story)


def test_a_secret_cannot_be_written_outside_its_folder(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        member, _ = await room.take("n1")
        for resource in ("..", "web"):
            member.send(frames.secret(resource, "password", "s3cret"))
        member.send({"do": "tell"})
        await heard(member, "taken")

    in_room(tmp_path, story)
    (file,) = tmp_path.rglob("password")
    assert (file, file.stat().st_mode & 0o777) == (tmp_path / "secrets/web/password", 0o600)


AGENT: Final = """#!/bin/sh
file=${OCF_RESKEY_run_opts##*-v }
cat "${file%%:*}" > "$OCF_RESKEY_found"
"""


@pytest.mark.parametrize("made", [True, False])
def test_a_container_that_starts_here_gets_its_certificate_from_the_member(tmp_path: Path, made: bool) -> None:
    agent, found = tmp_path / "resource.d" / "heartbeat" / "podman", tmp_path / "found"
    agent.parent.mkdir(parents=True)
    agent.write_text(AGENT)
    agent.chmod(0o755)
    parameters = {"run_opts": " -v /etc/pacemaker/authkey:/etc/pacemaker/authkey", "found": str(found)}
    container = ResourceDefinition("web-podman-0", None, "ocf", "heartbeat", "podman")
    key = "web-podman-0_start_0"
    action = Action(1, ActionKind.RESOURCE, "start", key, "r1", "r1", "n1", parameters, container, 20_000, 0, 0)

    async def story(room: Room) -> None:
        holder, _ = await room.take("n1")
        holder.send(frames.order(Order("1:1:0:start", action)))
        call = await heard(holder, "call")
        assert (call["method"], call["params"]) == ("certificate", {"container": "web-podman-0"})
        answer = {"result": "secret"} if made else {"error": {"code": "failed", "message": "the key cannot be read"}}
        holder.send({"do": "answer", "id": call["id"], **answer})
        report = frames.read_report(await heard(holder, "report"))
        assert report.ok is made
        assert found.exists() is made and (not made or found.read_text() == "secret")
        assert made or "the key cannot be read" in str(report.entry or report.failure_entry)

    in_room(tmp_path, story)


def test_a_member_resumes_its_connection_and_receives_the_missed_results(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        first, _ = await room.take("n1")
        first.send(order("start"))
        await heard(first, "report")
        await first.close()
        again, taken = await room.take("n1", resume=True)
        assert taken["do"] == "taken"
        assert taken["active"] == ["web"]
        again.send(order("stop"))
        assert frames.read_report(await heard(again, "report")).ok

    in_room(tmp_path, story)


def test_a_machine_that_shuts_down_is_released_first(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        holder, _ = await room.take("n1")
        ending = asyncio.create_task(room.station.shut_down())
        call = await heard(holder, "call")
        assert (call["method"], call["params"]["name"]) == ("attribute.update", "shutdown")
        holder.send({"do": "answer", "id": call["id"], "result": {}})
        holder.send({"do": "ping"})
        await heard(holder, "pong")
        assert not ending.done()
        holder.send({"do": "leave"})
        await heard(holder, "left")
        await ending

    in_room(tmp_path, story)


def test_a_machine_that_ends_does_not_wait_for_a_cluster_that_is_gone(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        holder, _ = await room.take("n1")
        ending = asyncio.create_task(room.station.shut_down())
        call = await heard(holder, "call")
        holder.send({"do": "answer", "id": call["id"], "result": {}})
        await holder.close()
        await ending

    in_room(tmp_path, story)


@pytest.mark.parametrize(
    ("own", "name"),
    [
        (Authorities(keyring.parse(keyring.generate(), "keys")).issue("n1", Role.MEMBER), "r1"),
        (OURS.issue("n1", Role.MEMBER), "r2"),
    ],
    ids=["a member of another cluster", "a member that wants another machine"],
)
def test_tls_rejects_peers_that_do_not_belong_together(tmp_path: Path, own: Credentials, name: str) -> None:
    async def story(room: Room) -> None:
        with pytest.raises(Unreachable):
            await room.reach(own, name, SOON_S)
        assert (await room.take("n1"))[1]["do"] == "taken"

    in_room(tmp_path, story)


@pytest.mark.parametrize("role", [Role.USER, Role.REMOTE, Role.GATEWAY])
def test_only_members_may_give_orders(tmp_path: Path, role: Role) -> None:
    async def story(room: Room) -> None:
        own = OURS.issue("n1", role)
        with contextlib.suppress(Unreachable):  # a certificate that is for servers only is refused by TLS
            stream = await room.reach(own, limit_s=SOON_S)
            stream.send({"do": "take", "member": "n1", "resume": False})
            assert await stream.receive() is None
        assert room.station.machine.holder == ""

    in_room(tmp_path, story)


@pytest.mark.parametrize(
    ("address", "port"),
    [("a..b", 3121), ("x" * 70, 3121), ("a\0b", 3121), ("", 3121), (HERE, 99_999), (HERE, 0), (HERE, -1)],
)
def test_an_invalid_address_counts_as_unreachable(address: str, port: int) -> None:
    """Any other exception would end the member's daemon."""
    with pytest.raises(Unreachable, match=r"no place to connect to|cannot be reached"):
        asyncio.run(channel.connect(address, port, "r1", OURS.issue("n1", Role.MEMBER), SOON_S))


def test_noise_ends_only_its_own_connection(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        holder, _ = await room.take("n1")
        rng = random.Random(SEED)
        for size in (1, 300, 70_000):
            reader, writer = await asyncio.open_connection(HERE, room.port)
            writer.write(rng.choice((b"\x16\x03\x01\x02\x00", b"")) + rng.randbytes(size))
            with contextlib.suppress(OSError):  # The machine may close the connection first.
                writer.write_eof()
                await reader.read()
            writer.close()
        for nonsense in ({"do": "take it"}, {"do": None}, {}):
            stream = await room.reach(OURS.issue("n2", Role.MEMBER))
            stream.send(nonsense)
            assert await stream.receive() is None
        holder.send({"do": "ping"})
        await heard(holder, "pong")

    in_room(tmp_path, story)


@pytest.mark.parametrize(
    "nonsense",
    [
        {"do": "order", "key": "1:1:0:x", "action": [1, 2]},
        {"do": "resources", "xml": "<cib"},
        {"do": "forget"},
        {"no": "verb"},
        {"do": "answer", "id": [1]},
    ],
)
def test_a_member_that_talks_nonsense_is_dropped_and_may_come_back(tmp_path: Path, nonsense: Frame) -> None:
    async def story(room: Room) -> None:
        holder, _ = await room.take("n1")
        holder.send(nonsense)
        while await holder.receive() is not None:
            pass
        assert (await room.take("n1", resume=True))[1]["do"] == "taken"

    in_room(tmp_path, story)


def test_silent_connections_leave_room_for_a_member_and_there_is_a_limit(tmp_path: Path) -> None:
    async def story(room: Room) -> None:
        with contextlib.ExitStack() as stack:
            half = [stack.enter_context(_open(room.port)) for _ in range(limits.MAX_CONNECTIONS // 2)]
            holder, taken = await room.take("n1")
            assert taken["do"] == "taken"
            more = [stack.enter_context(_open(room.port)) for _ in range(limits.MAX_CONNECTIONS)]
            async with asyncio.timeout(LIMIT_S):
                while not any(map(_closed, half + more)):
                    holder.send({"do": "ping"})
                    await heard(holder, "pong")

    in_room(tmp_path, story)


def _open(port: int) -> socket.socket:
    connection = socket.create_connection((HERE, port), LIMIT_S)
    connection.setblocking(False)
    return connection


def _closed(connection: socket.socket) -> bool:
    try:
        return connection.recv(1) == b""
    except BlockingIOError:
        return False
    except ConnectionError:
        return True
