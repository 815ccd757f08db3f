"""Implements the methods of cluster.proto.

Theory of operation. Each call has its own connection to the node's daemon. All requests on it are made in the user's
name. If the user disconnects, the connection ends, and its requests with it. Verbs (`crm.admin.verbs`) block while they
wait for answers, so a limited number of threads runs them.
"""

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.admin.commands import nodes, resources, risks, switchover
from crm.admin.commands.cluster import ChangeTicket
from crm.admin.commands.command import Author, Command, Edit
from crm.admin.commands.costs import NAMED, UNNAMED, Client, Stance, as_items
from crm.admin.verbs import tickets
from crm.admin.verbs.target import Cluster, Target
from crm.api import grpc_errors
from crm.api.aio import AsyncClient
from crm.api.client import socket_path
from crm.api.proto import cluster_pb2 as pb
from crm.api.server import LOGIN
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.daemon.gateway import messages
from crm.daemon.gateway.users import connect, user_of
from crm.forecast.review import outcome
from crm.forecast.review.apply import PATIENCE_S, apply, fresh_review
from crm.forecast.review.command import Review
from crm.health.status.read import read

CHUNK_BYTES: Final = 64 * 1024
MAX_VERBS: Final = 32
"""Maximum number of verbs that run at a time. Further ones wait."""
REFRESH_S: Final = 5.0
"""Time after which a watched status is read again, even without an event."""
SETTLE_S: Final = 0.1
"""Pause after an event. Events come in bursts, and one status is enough for a burst."""
WAIT_MS: Final = 300_000
MAX_WAIT_MS: Final = 24 * 3600 * 1000
MAX_EVENTS: Final = 1000

PROGRAM: Final = "network API"
_OF_REVIEW: Final = ("careful", "accept")

_RESOURCE_ACTIONS: Final[dict[int, Callable[[pb.ActOnResourceRequest], Command[object]]]] = {
    pb.RESOURCE_ACTION_START: lambda asked: resources.start(asked.resource),
    pb.RESOURCE_ACTION_STOP: lambda asked: resources.stop(asked.resource),
    pb.RESOURCE_ACTION_PROMOTE: lambda asked: resources.promote(asked.resource),
    pb.RESOURCE_ACTION_DEMOTE: lambda asked: resources.demote(asked.resource),
    pb.RESOURCE_ACTION_MANAGE: lambda asked: resources.manage(asked.resource),
    pb.RESOURCE_ACTION_UNMANAGE: lambda asked: resources.unmanage(asked.resource),
    pb.RESOURCE_ACTION_MOVE: lambda asked: resources.Move(asked.resource, asked.node or None, asked.lifetime),
    pb.RESOURCE_ACTION_BAN: lambda asked: resources.Ban(asked.resource, asked.node or None, asked.lifetime),
    pb.RESOURCE_ACTION_CLEAR: lambda asked: resources.Clear(asked.resource, asked.node or None),
    pb.RESOURCE_ACTION_SWITCHOVER: lambda asked: switchover.Switchover(
        asked.resource, asked.node or None, limit_s=min(asked.timeout_ms, MAX_WAIT_MS) / 1000 or switchover.LIMIT_S
    ),
    pb.RESOURCE_ACTION_CLEANUP: lambda asked: resources.Cleanup(asked.resource, asked.node or None),
}
_NODE_ACTIONS: Final[dict[int, Callable[[tuple[str, ...]], Command[object]]]] = {
    pb.NODE_ACTION_STANDBY: nodes.Standby,
    pb.NODE_ACTION_ONLINE: nodes.Online,
    pb.NODE_ACTION_MAINTENANCE: nodes.Maintain,
    pb.NODE_ACTION_READY: nodes.Ready,
}
_FENCING: Final = {pb.NODE_ACTION_FENCE_OFF: "off", pb.NODE_ACTION_FENCE_REBOOT: "reboot"}
_TICKET_ACTIONS: Final[dict[int, str]] = {
    pb.TICKET_ACTION_GRANT: "grant",
    pb.TICKET_ACTION_REVOKE: "revoke",
    pb.TICKET_ACTION_STANDBY: "standby",
    pb.TICKET_ACTION_ACTIVATE: "activate",
}


class ClusterService:
    """The service of the gateway. Each method sends requests to the daemon in the name of its caller.

    `context`: the context of the call, from gRPC.
    """

    def __init__(self, run_dir: str | None) -> None:
        self._run_dir = run_dir
        self._threads = ThreadPoolExecutor(MAX_VERBS, "verb")

    # --- queries ------------------------------------------------------------------------------------------------------

    async def GetStatus(self, asked: pb.GetStatusRequest, context: Any) -> pb.Status:
        async with self._daemon(context) as client:
            return await _status(client)

    async def WatchStatus(self, asked: pb.WatchStatusRequest, context: Any) -> AsyncIterator[pb.Status]:
        async with self._daemon(context) as client:
            heard = asyncio.Event()
            listener = asyncio.create_task(_listen(client, heard))
            try:
                last = None
                while True:
                    heard.clear()
                    current = await _status(client)
                    if current != last:
                        yield current
                        last = current
                    with contextlib.suppress(TimeoutError):
                        async with asyncio.timeout(REFRESH_S):
                            await heard.wait()
                            await asyncio.sleep(SETTLE_S)
            finally:
                listener.cancel()
                await asyncio.gather(listener, return_exceptions=True)

    async def ListEvents(self, asked: pb.ListEventsRequest, context: Any) -> pb.ListEventsResponse:
        async with self._daemon(context) as client:
            found = await client.call(
                "events.query",
                cause=asked.cause or None,
                last_ms=asked.last_ms or None,
                limit=asked.limit or MAX_EVENTS,
                details=bool(asked.cause),
            )
            return pb.ListEventsResponse(events=map(messages.event, found["events"]), missing=found["missing"])

    async def WatchEvents(self, asked: pb.WatchEventsRequest, context: Any) -> AsyncIterator[pb.Event]:
        async with self._daemon(context) as client:
            # The headers tell the client that it misses no event from now on.
            await context.send_initial_metadata(())
            async for record in client.subscribe("events", since=asked.since or None):
                yield messages.event(record)

    async def GetConfiguration(self, asked: pb.GetConfigurationRequest, context: Any) -> pb.Configuration:
        async with self._daemon(context) as client:
            found = await client.call("cib.query", scope=asked.scope or None, xpath=asked.xpath or None)
            return pb.Configuration(xml=found["xml"], version=found["version"])

    # --- changes ------------------------------------------------------------------------------------------------------

    async def ChangeConfiguration(
        self, asked: pb.ChangeConfigurationRequest, context: Any
    ) -> pb.ChangeConfigurationResponse:
        async with self._daemon(context) as client:
            given = {field.name: value for field, value in asked.ListFields() if field.name not in _OF_REVIEW}
            edit = Edit(lambda copy: copy.call("cib.apply", **given))
            found, accepted = await self._review(context, edit, asked.accept, careful=asked.careful)
            done = await client.call("cib.apply", client=PROGRAM, **given)
            await self._record(context, accepted)  # An earlier entry would be a conflict for `if_version`.
            items = grpc_errors.items(ErrorItem(**item) for item in done.get("items", ()))
            said = {(each.code, each.element, each.message) for each in items}  # The daemon has some checks, too.
            found = [each for each in found if (each.code, each.element, each.message) not in said]
            return pb.ChangeConfigurationResponse(version=done["version"], items=[*found, *items])

    async def ActOnResource(self, asked: pb.ActOnResourceRequest, context: Any) -> pb.ActOnResourceResponse:
        async with _refusing(context):
            command = _known(_RESOURCE_ACTIONS, asked)(asked)
        return pb.ActOnResourceResponse(
            items=await self._carry_out(context, command, asked.accept, careful=asked.careful)
        )

    async def ActOnNode(self, asked: pb.ActOnNodeRequest, context: Any) -> pb.ActOnNodeResponse:
        if asked.action in _FENCING:
            fence = nodes.Fence(asked.node, _FENCING[asked.action])
            items, accepted = await self._review(context, fence, asked.accept, careful=asked.careful)
            await self._record(context, accepted)
            # Fencing has no time limit, so it may not occupy a thread.
            async with self._daemon(context, timeout_s=None) as client:
                await client.call("node.fence", **fence.request)
            return pb.ActOnNodeResponse(items=items)
        async with _refusing(context):
            command = _known(_NODE_ACTIONS, asked)((asked.node,))
        return pb.ActOnNodeResponse(items=await self._carry_out(context, command, asked.accept, careful=asked.careful))

    async def ActOnTicket(self, asked: pb.ActOnTicketRequest, context: Any) -> pb.ActOnTicketResponse:
        async with _refusing(context):
            command = ChangeTicket(_known(_TICKET_ACTIONS, asked), asked.ticket)
        return pb.ActOnTicketResponse(items=await self._carry_out(context, command, asked.accept, careful=False))

    async def Wait(self, asked: pb.WaitRequest, context: Any) -> pb.WaitResponse:
        async with self._daemon(context, timeout_s=None) as client:
            await client.call("wait", timeout_ms=min(asked.timeout_ms or WAIT_MS, MAX_WAIT_MS))
        return pb.WaitResponse(items=await self._act(context, lambda live, _: _outages(live)))

    # --- the local API ------------------------------------------------------------------------------------------------

    async def Connect(self, pieces: AsyncIterator[pb.Bytes], context: Any) -> AsyncIterator[pb.Bytes]:
        async with _refusing(context):
            reader, writer = await connect(self._run_dir, user_of(context.auth_context()))
        upward = asyncio.create_task(_send(pieces, writer))
        try:
            with contextlib.suppress(OSError):  # the daemon has ended, which also ends a connection to its own socket
                while data := await reader.read(CHUNK_BYTES):
                    yield pb.Bytes(data=data)
        finally:
            upward.cancel()
            await asyncio.gather(upward, return_exceptions=True)
            writer.close()

    # --- asking the daemon --------------------------------------------------------------------------------------------

    @contextlib.asynccontextmanager
    async def _daemon(self, context: Any, timeout_s: float | None = 60.0) -> AsyncIterator[AsyncClient]:
        """Connect to the daemon in the name of the caller. A refusal by the daemon ends the call."""
        async with _refusing(context):
            reader, writer = await connect(self._run_dir, user_of(context.auth_context()))
            async with AsyncClient(socket_path(self._run_dir), reader, writer, timeout_s) as client:
                yield client

    async def _review(
        self, context: Any, command: Command[object], accept: Iterable[str], *, careful: bool
    ) -> tuple[list[pb.ErrorItem], list[risks.Risk]]:
        """Return the warnings and the accepted risks of a command that the caller makes itself, or end the call."""
        accepted: list[risks.Risk] = []

        def act(live: Target, _: Author) -> list[ErrorItem]:
            codes = risks.read_codes(accept)
            try:
                found = fresh_review(command, live, patience_s=PATIENCE_S if careful else 0)
            except ApiError:
                if careful:
                    raise
                return []  # The change is impossible. Programs rely on the daemon's own error for that.
            warnings = _warnings(found, codes) if careful else []
            found.refuse(NAMED, codes)
            accepted.extend(found.risks())
            return warnings

        return await self._act(context, act), accepted

    async def _record(self, context: Any, accepted: list[risks.Risk]) -> None:
        def act(live: Target, _: Author) -> list[ErrorItem]:
            risks.record(live, accepted, PROGRAM)
            return []

        if accepted:
            await self._act(context, act)

    async def _carry_out(
        self, context: Any, command: Command[object], accept: Iterable[str], *, careful: bool
    ) -> list[pb.ErrorItem]:
        def act(live: Target, author: Author) -> list[ErrorItem]:
            codes = risks.read_codes(accept)
            warnings = _warnings(fresh_review(command, live), codes) if careful else []
            # A program that is not careful relies on getting back the constraints as they asked for them.
            author = author if careful else Author(PROGRAM)
            apply(command, live, codes | UNNAMED, author)
            return warnings

        return await self._act(context, act)

    async def _act(self, context: Any, act: Callable[[Target, Author], list[ErrorItem]]) -> list[pb.ErrorItem]:
        """Run an action in the name of the caller, in a thread. Return its warnings, and those of the daemon.

        A refusal ends the call.
        """
        items: list[ErrorItem] = []
        async with _refusing(context):
            user = user_of(context.auth_context())

            def ask() -> None:
                with Cluster(self._run_dir, warn=lambda item: items.append(ErrorItem(**item))) as client:
                    client.call(LOGIN, user=user.name, certificate=user.certificate)
                    items.extend(act(client, Author(PROGRAM, f"{user.name} via the {PROGRAM}")))

            await asyncio.get_running_loop().run_in_executor(self._threads, ask)
        return grpc_errors.items(items)


def _known[T](
    table: Mapping[int, T], asked: pb.ActOnResourceRequest | pb.ActOnNodeRequest | pb.ActOnTicketRequest
) -> T:
    """Return the entry of a request's action. Raise ApiError if it has none, or one that only a newer client knows."""
    action = asked.action
    if not action:
        values = asked.DESCRIPTOR.fields_by_name["action"].enum_type.values
        names = ", ".join(each.name.partition("_ACTION_")[2] for each in values if each.number)
        raise ApiError(errors.BAD_REQUEST, f"action: missing; expected one of {names}")
    verb = table.get(action)
    if verb is None:
        raise ApiError(errors.BAD_REQUEST, f"this server knows no action {action}; it may be older than the client")
    return verb


@contextlib.asynccontextmanager
async def _refusing(context: Any) -> AsyncIterator[None]:
    """End the call with the refusal if an ApiError is raised inside."""
    try:
        yield
    except ApiError as error:
        await context.abort(grpc_errors.code_of(error), error.message, grpc_errors.trailer(error))


async def _status(client: AsyncClient) -> pb.Status:
    overview = StatusAnswer.decode(await client.call("status"))
    text = (await client.call("cib.query"))["xml"]

    def understood() -> pb.Status:
        cib = xml.parse(text)
        return messages.status(read(cib, overview, int(time.time())), tickets.tickets_in(cib))

    return await asyncio.to_thread(understood)


async def _listen(client: AsyncClient, heard: asyncio.Event) -> None:
    """Set `heard` at every event. Users who may not see events get a status every `REFRESH_S`."""
    with contextlib.suppress(ApiError):
        async for _ in client.subscribe("events"):
            heard.set()


async def _send(pieces: AsyncIterator[pb.Bytes], writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        async for piece in pieces:
            writer.write(piece.data)
            await writer.drain()
        writer.write_eof()


def _warnings(found: Review, codes: frozenset[str]) -> list[ErrorItem]:
    """Return the warnings for a careful client, or raise the refusal."""
    found.refuse(Client.CAREFUL_API.kinds(Stance.REFUSES, Stance.BY_NAME), codes)
    told = Client.CAREFUL_API.kinds(Stance.WARNS)
    return as_items((*found.costs(told), *found.problems(told)))


def _outages(live: Target) -> list[ErrorItem]:
    return [ErrorItem("warning", each.code, each.subject, each.cause) for each in outcome.outages(live)]
