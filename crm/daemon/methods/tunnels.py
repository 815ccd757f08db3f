"""Carries the bytes of a tunnel (`agents.services.tunnel`) between two members.

Theory of operation. Root asks for a tunnel, and connects to the socket in the answer. The other member starts one fixed
program. Each daemon then sends what it reads, and waits until the other one has passed that on. So a tunnel has one
small message under way in each direction, and cannot crowd out those of the cluster. The ends encrypt for themselves.

A piece has a number, so it can be sent again after a change of the view. A silent tunnel sends empty pieces, and thus
notices that the other daemon is gone. The program is never killed: it may be a package manager.
"""

import asyncio
import base64
import os
import secrets
import socket
import struct
import sys
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.environment import base_environment
from agents.runner.process import unprotected
from crm.api.server import Call
from crm.daemon.auth import access
from crm.daemon.base.tasks import Tasks
from crm.daemon.methods.base import ASK_AGAIN_S, NodeMethods
from crm.daemon.node.assembly import Node

OPEN, CARRY = "tunnel.open", "tunnel.carry"
PIECE_BYTES: Final = 1 << 17
MAX_TUNNELS: Final = 64
OPEN_S, IDLE_S = 30, 5
PIECE_S: Final = 3600
"""Time for an end to take a piece. It may be installing packages."""
ATTEMPTS: Final = 20
_FAR: Final = "-far"
"""The two ends have different names, because both can be on one node."""
_PROGRAM: Final = (sys.executable, "-P", "-m", "agents.services.tunnel")


@dataclass(slots=True)
class _End:
    """`writer` comes when the local process has connected. `taken`: the number of the last piece for it."""

    member: str
    writer: asyncio.Future[asyncio.StreamWriter] = field(default_factory=asyncio.Future)
    taken: int = 0


class TunnelMethods(NodeMethods):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._tasks, self._ends = Tasks(node.broken), dict[str, _End]()

    def register(self) -> None:
        self.node.api.method(OPEN, self.open)
        self.node.peers.handler(OPEN, self._on_open)
        self.node.peers.handler(CARRY, self._on_piece)

    async def open(self, call: Call) -> dict[str, Any]:
        call.only("node")
        if access.user_of(call)[0]:
            raise ApiError(errors.PERMISSION_DENIED, "only root on a node can open a tunnel to another one")
        here, member = self.node.settings.node_name, self.known_node(call.need_text("node"))
        name = f"vigil-tunnel-{secrets.token_hex(16)}"
        self._add(name, member)
        listener = socket.create_server(f"\0{name}", family=socket.AF_UNIX)
        try:
            await self.ask_member(member, OPEN, {"name": name + _FAR, "caller": here}, self._on_open, OPEN_S)
        except BaseException:
            listener.close()
            del self._ends[name]
            raise
        self._tasks.start(self._accept(name, listener))
        return {"socket": name, "here": here, "node": member}

    def _add(self, name: str, member: str) -> None:
        if len(self._ends) >= MAX_TUNNELS:
            raise ApiError(errors.REFUSED, f"{self.node.settings.node_name} has {MAX_TUNNELS} tunnels already")
        self._ends[name] = _End(member)

    async def _accept(self, name: str, listener: socket.socket) -> None:
        plain = None
        with listener, suppress(OSError):
            listener.setblocking(False)
            async with asyncio.timeout(OPEN_S):
                while plain is None or not _is_own_user(plain):  # Each user can connect to such a socket.
                    if plain:
                        plain.close()
                    plain = None
                    plain, _ = await asyncio.get_running_loop().sock_accept(listener)
        await self._carry(name, plain)

    async def _on_open(self, params: dict[str, Any]) -> dict[str, Any]:
        settings, (ours, theirs) = self.node.settings, socket.socketpair()
        environment = base_environment(self.node.executing.runner.paths) | {"VIGIL_RUN_DIR": str(settings.run_dir)}
        words = (*_PROGRAM, settings.node_name, params["caller"], str(settings.state_dir))
        try:
            self._add(params["name"], params["caller"])
            with theirs, unprotected():
                process = await asyncio.create_subprocess_exec(
                    *words, stdin=theirs.fileno(), env=environment, cwd="/", start_new_session=True
                )
        except (OSError, ApiError) as error:
            ours.close()
            self._ends.pop(params["name"], None)
            raise ApiError(errors.FAILED, f"the other end of the tunnel cannot start: {error}") from None
        self._tasks.start(self._carry(params["name"], ours))
        self._tasks.start(process.wait())
        return {}

    async def _carry(self, name: str, plain: socket.socket | None) -> None:
        """Send what the local process writes, until it or the other end has closed."""
        end, number, writer = self._ends[name], 0, None
        with suppress(ApiError, OSError):
            if plain:
                reader, writer = await asyncio.open_unix_connection(sock=plain, limit=PIECE_BYTES)
                end.writer.set_result(writer)
                while (piece := await _next_piece(reader)) is not None:
                    await self._send(name, number := number + 1, base64.b64encode(piece).decode("ascii"))
        with suppress(ApiError):
            await self._send(name, number + 1, None)
        del self._ends[name]
        if writer:
            writer.close()
        else:
            end.writer.cancel()

    async def _send(self, name: str, number: int, data: str | None) -> None:
        piece = {
            "name": name.removesuffix(_FAR) if name.endswith(_FAR) else name + _FAR,
            "number": number,
            "data": data,
        }
        for left in reversed(range(ATTEMPTS)):
            try:
                await self.ask_member(self._ends[name].member, CARRY, piece, self._on_piece, PIECE_S)
                return
            except ApiError as error:
                if error.code != errors.UNAVAILABLE or not left:
                    raise
            await asyncio.sleep(ASK_AGAIN_S)

    async def _on_piece(self, params: dict[str, Any]) -> dict[str, Any]:
        if end := self._ends.get(params["name"]):
            await asyncio.wait([end.writer])
        if end is None or end.writer.cancelled():
            raise ApiError(errors.NOT_FOUND, "the tunnel is closed")
        writer, is_new = end.writer.result(), params["number"] > end.taken
        end.taken = max(end.taken, params["number"])
        with suppress(OSError):  # The local process has ended. What it has written still has to arrive.
            if params["data"] is None:
                writer.close()
            elif is_new and not writer.is_closing():
                writer.write(base64.b64decode(params["data"]))
                await writer.drain()
        return {}


async def _next_piece(reader: asyncio.StreamReader) -> bytes | None:
    """Return None at the end, and nothing after a silence."""
    try:
        return await asyncio.wait_for(reader.read(PIECE_BYTES), IDLE_S) or None
    except TimeoutError:
        return b""


def _is_own_user(plain: socket.socket) -> bool:
    _, user, _ = struct.unpack("3i", plain.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")))
    return user in (0, os.geteuid())
