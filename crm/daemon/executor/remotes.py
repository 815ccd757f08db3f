"""Connects this member to remote nodes: runs the operations of `ocf:pacemaker:remote`, and passes orders to the
executors there.

Theory of operation. `crm.core.remote_link.connection` makes all decisions. This module gives it the operations, the
orders and the messages of the machine as events, and performs its effects.

Orders for a remote node reach this member as its `router`. Reports of the machine are published like this node's own,
with the remote node's id. A connected machine also gets the outline of the resources, its secret parameters, and the
answers for its tools. The modules for TLS are loaded only when a connection is needed.
"""

import asyncio
import contextlib
import logging
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.types import OcfCode, Operation, OperationResult, Standard
from crm.api.server import ApiServer, Call, Peer
from crm.cib import connections, protected_units
from crm.cib.history import is_pending
from crm.cib.options import RESOURCE_META
from crm.cib.settings import Reader
from crm.core.controller import properties, remote
from crm.core.controller.messages import Order
from crm.core.remote_link import effects, events, frames
from crm.core.remote_link.connection import TRY_MS, Connection, State
from crm.core.remote_link.events import ConnectFailure
from crm.core.remote_link.silence import SILENT, next_frame
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.tasks import Tasks
from crm.daemon.executor import containers, secret_parameters
from messaging.errors import InvariantBroken

if TYPE_CHECKING:
    from crm.core.controller.core import Controller
    from crm.core.controller.effects import Effect
    from crm.core.remote_link.channel import Stream
    from crm.daemon.base.counted_condition import CountedCondition
    from crm.daemon.base.host import DaemonHost
    from crm.daemon.base.journal import Journal
    from crm.daemon.base.peers import Peers
    from crm.daemon.base.settings import DaemonSettings
    from crm.daemon.cib.replication import Replication
    from crm.daemon.executor.local import LocalExecutor
    from crm.daemon.executor.spare_checking import SpareChecking

PORT: Final = int(RESOURCE_META["remote-port"].default)
RECONNECTS: Final = "CRM_meta_reconnects"
"""Meta-attribute of the stop of a connection that the same transition starts again."""

_log = logging.getLogger("vigil.remotes")


class RemotesHost(Protocol):
    """The parts of a member that its connections use."""

    settings: DaemonSettings
    surroundings: DaemonHost
    peers: Peers
    journal: Journal
    cib: Replication
    controller: Controller
    executing: LocalExecutor
    spares: SpareChecking
    api: ApiServer
    changed: CountedCondition

    def perform(self, effects: Iterable[Effect]) -> None: ...

    def name_of(self, node_id: int) -> str: ...

    def broken(self, error: BaseException) -> None: ...


@dataclass(slots=True)
class Line:
    """A connection, with what the event loop needs for it."""

    core: Connection
    address: tuple[str, int] = ("", PORT)
    attempt: int = 0
    """Rises when a stream or an attempt is given up. Its tasks see this, and cause no more events."""
    stream: Stream | None = None
    result: asyncio.Future[OperationResult] | None = None
    """The result of the latest operation of the connection."""
    secrets: set[tuple[str, str]] = field(default_factory=set)
    """The secret parameters, each with its resource, that orders to the machine have needed."""
    resources: frames.Frame | None = None
    """The outline that the stream has carried last."""

    def send(self, frame: frames.Frame) -> None:
        if self.stream is None:
            raise InvariantBroken(f"there is no stream to {self.core.name}")
        self.stream.send(frame)


class Remotes:
    """All connections of this member to remote nodes."""

    def __init__(self, node: RemotesHost) -> None:
        self._node = node
        self._lines: dict[str, Line] = {}
        self._tasks = Tasks(node.broken)
        self._pinging = False
        """Whether a task sends pings to the connected remote nodes."""
        self._resources: frames.Frame | None = None
        """Outline of the configured resources, for the remote nodes. None after a change of the configuration."""
        node.peers.handler("remote_connected", self._is_connected_for_peer)

    def _line(self, name: str) -> Line:
        if name not in self._lines:
            self._lines[name] = Line(Connection(name, self._node.settings.node_name))
        return self._lines[name]

    def _connected(self) -> list[Line]:
        return [line for line in self._lines.values() if line.core.state is State.CONNECTED]

    async def holder(self, name: str) -> str:
        """Return the name of the member that is connected to a remote node just now; empty when none is."""
        if self._is_connected(name):
            return self._node.settings.node_name
        view = self._node.controller.view
        others = sorted(view.group - {self._node.settings.node_id}) if view is not None else []
        questions = (self._node.peers.call(member, "remote_connected", {"remote": name}) for member in others)
        answers = await asyncio.gather(*questions, return_exceptions=True)
        found = (member for member, answer in zip(others, answers, strict=True) if answer is True)
        return next((self._node.name_of(member) for member in found), "")

    def _is_connected(self, name: str) -> bool:
        return name in self._lines and self._lines[name].core.state is State.CONNECTED

    async def _is_connected_for_peer(self, params: dict[str, Any]) -> bool:
        return self._is_connected(str(params.get("remote")))

    # --- events from this member --------------------------------------------------------------------------------------

    async def run(self, operation: Operation) -> OperationResult:
        """Run an operation of a connection, like the runner of agents."""
        event = self._event_of(operation)
        if event is None:
            return OperationResult(OcfCode.OK)
        began, line = now_ms(), self._line(operation.resource)
        if line.core.state is State.STOPPED or isinstance(event, events.Start):
            line.address = _address(operation)
            if isinstance(event, events.Probe):
                self._node.surroundings.expect(*line.address)
        line.result = asyncio.get_running_loop().create_future()
        try:
            self._handle(line, event)
        except InvariantBroken as error:  # The executor would take it for a failed operation, and go on.
            self._node.broken(error)
        return replace(await line.result, run_ms=now_ms() - began)

    def _event_of(self, operation: Operation) -> events.Event | None:
        match operation.action:
            case "start" | "migrate_from":
                return events.Start(operation.timeout_ms)
            case "monitor":
                return events.Monitor(operation.timeout_ms) if operation.interval_ms else events.Probe()
            case "stop":
                return events.Stop(RECONNECTS in operation.meta, properties.fencing_enabled(self._node.cib.document))
            # migrate_to: the other member takes the connection over; reload-agent: parameters are read when they are
            # needed.
            case _:
                return None

    @property
    def resuming(self) -> bool:
        """Whether this member is trying to get a broken connection back."""
        return any(line.core.state is State.RESUMING for line in self._lines.values())

    def on_stop_ordered(self, name: str) -> None:
        """Note that a connection is about to be stopped."""
        self._handle(self._line(name), events.StopOrdered())

    def order(self, order: Order) -> None:
        """Pass an order to a remote node."""
        self._handle(self._line(order.action.node or ""), events.Ordered(order))

    def expect(self, order: Order) -> None:
        """Tell a remote node which resource may arrive there by live migration."""
        if self._is_connected(name := order.action.node or ""):
            self._lines[name].send({**frames.order(order), "do": "expect"})

    def is_connected(self, name: str) -> bool:
        """Return whether a remote node is connected to this member."""
        return any(line.core.name == name for line in self._connected())

    async def certify(self, container: str) -> Path:
        """Return the file with the certificate that admits a container of a bundle.

        Raise OSError if it cannot be written.
        """
        return containers.keep(self._node.settings.run_dir, container, await self._certificate(container))

    async def _certificate(self, container: str) -> str:
        nodes = {around: node for node, around in self._node.cib.inventory.containers.items()}
        if container not in nodes:
            raise OSError(f"{container} is no container of a bundle any more")
        return await self._node.surroundings.certificate(nodes[container])

    # --- effects ------------------------------------------------------------------------------------------------------

    def _handle(self, line: Line, event: events.Event) -> None:
        for effect in line.core.handle(event, now_ms()):
            self._perform(line, effect)

    def _perform(self, line: Line, effect: effects.Effect) -> None:
        node, name = self._node, line.core.name
        match effect:
            case effects.Connect():
                self._close(line)
                self._tasks.start(self._connect(line, line.attempt, effect))
            case effects.Close():
                self._close(line)
            case effects.AwaitJoin(limit_ms):
                self._tasks.start(self._await_join(line, limit_ms))
            case effects.Send(order):
                _send(line, order)
            case effects.Leave():
                line.send({"do": "leave"})
                self._tasks.start(self._limit_leaving(line, line.attempt))
            case effects.Finish(result) if line.result is not None and not line.result.cancelled():
                line.result.set_result(result)
            case effects.Up(history, fresh, later):
                up = node.controller.on_remote_up(name, history, fresh=fresh, epoch_s=epoch_s(), on_their_way=later)
                node.perform(up)
            case effects.Publish(report) if not node.spares.on_report(report):
                node.perform(node.controller.on_operation(report, epoch_s(), now_ms(), name))
            case effects.Gone(left, taken_over):
                line.secrets.clear()
                node.perform(node.controller.on_remote_gone(name, left=left, taken_over=taken_over))
            case effects.Interrupted(problem):
                node.journal.record("remote_lost", {"remote": name, "text": problem})
            case effects.Lost(problem):
                _log.warning("the connection to %s is lost: %s", name, problem)
                node.executing.look_now(name)

    def _close(self, line: Line) -> None:
        if line.stream is not None:
            self._tasks.start(line.stream.close())
        line.stream, line.resources = None, None
        line.attempt += 1

    async def _await_join(self, line: Line, limit_ms: int) -> None:
        node = self._node
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit_ms / 1000), node.changed:
                await node.changed.wait_for(lambda: node.controller.synced)
        self._handle(line, events.Joined())

    async def _limit_leaving(self, line: Line, attempt: int) -> None:
        await asyncio.sleep(frames.SILENCE_S)
        if line.attempt == attempt:
            self._handle(line, events.Closed("it has not confirmed the end"))

    # --- events from the machine --------------------------------------------------------------------------------------

    async def _connect(self, line: Line, attempt: int, wanted: effects.Connect) -> None:
        """Make one attempt to connect. If it succeeds, listen until the stream is given up."""
        await asyncio.sleep(wanted.after_ms / 1000)
        event: events.Event | None
        try:
            event = await self._take(line, attempt, resume=wanted.resume)
        except frames.NotServing as error:
            event = self._failure(line, ConnectFailure.NOT_SERVING, str(error))
        except OSError as error:
            event = self._failure(line, ConnectFailure.SILENT, str(error))
        except Exception as error:  # A wrong address or a damaged answer must not end the crm.
            event = self._failure(line, ConnectFailure.REFUSED, repr(error))
        if event is not None and line.attempt == attempt:
            self._handle(line, event)
        while line.attempt == attempt and (stream := line.stream) is not None:
            self._keep_pinging()
            frame = await next_frame(stream)
            if line.attempt == attempt:
                self._on_frame(line, stream, frame)

    async def _take(self, line: Line, attempt: int, *, resume: bool) -> events.Event | None:
        """Ask the machine to take this member. Return its answer, or None if the attempt was given up meanwhile."""
        name = line.core.name
        stream = await self._node.surroundings.reach(name, *line.address, TRY_MS / 1000)
        if line.attempt != attempt:
            await stream.close()
            return None
        line.stream = stream
        stream.send({"do": "take", "member": self._node.settings.node_name, "resume": resume})
        first = await next_frame(stream)
        if line.attempt != attempt:
            return None
        if first is None or first.get("do") != "taken":
            reason = stream.problem if first is None else str(first.get("reason"))
            return self._failure(line, ConnectFailure.REFUSED, f"{name} does not take this member: {reason}")
        self._tell_resources(line)
        return _told(first)

    def _failure(self, line: Line, obstacle: ConnectFailure, problem: str) -> events.AttemptFailed:
        cib, name = self._node.cib, line.core.name
        configured, in_use = name in cib.inventory.remote_nodes, remote.is_up(cib.document, name)
        return events.AttemptFailed(obstacle, problem, configured, in_use)

    def _on_frame(self, line: Line, stream: Stream, frame: frames.Frame | None) -> None:
        match frame:
            case {"do": "over", "by": member, "open": list(orders)} if member != self._node.settings.node_name:
                _log.info("%s has taken over the connection to %s", member, line.core.name)
                self._handle(line, events.TakenOver(orders))
            case None | {"do": "over" | "left"}:
                self._handle(line, events.Closed(stream.problem, silent=stream.problem == SILENT))
            case {"do": "report"}:
                try:
                    report = frames.read_report(frame)
                except ValueError as error:
                    _log.error("%s: %s", line.core.name, error)
                else:
                    self._handle(line, events.Reported(report))
            case {"do": "taken"}:
                self._handle(line, _told(frame))
            case {"do": "call"}:
                self._tasks.start(self._answer(line.core.name, stream, frame))

    # --- messages that change no state --------------------------------------------------------------------------------

    def _keep_pinging(self) -> None:
        if not self._pinging:
            self._pinging = True
            self._tasks.start(self._ping())

    async def _ping(self) -> None:
        """Send pings on all connections while there are any. One task for all wakes this process up less often."""
        while lines := self._connected():
            for line in lines:
                line.send({"do": "ping"})
            await asyncio.sleep(frames.PING_S)
        self._pinging = False

    def on_secret(self, resource: str, name: str, value: str | None) -> None:
        """Pass the new value of a secret parameter to the remote nodes that use it. None: it was deleted."""
        for line in self._connected():
            if (resource, name) in line.secrets:
                line.send(frames.secret(resource, name, value))

    def forget(self, name: str, resource: str, entry_id: str | None) -> None:
        if self._is_connected(name):
            self._lines[name].send({"do": "forget", "resource": resource, "entry": entry_id})

    def on_configuration(self) -> None:
        """Send the configured resources to all connected remote nodes."""
        self._resources = None
        for line in self._connected():
            self._tell_resources(line)

    def _tell_resources(self, line: Line) -> None:
        if self._resources is None:
            document = self._node.cib.document
            units = [each.encode() for each in protected_units.read(Reader.agreed(document, epoch_s()))]
            self._resources = {"do": "resources", "xml": outline(document), "units": units}
        if self._resources != line.resources:
            line.resources = self._resources
            line.send(self._resources)

    def on_status(self, document: etree._Element) -> None:
        """Ask remote nodes to report again if a client's change of the status section says that they are
        not connected.
        """
        for line in self._connected():
            if not remote.is_up(document, line.core.name):
                line.send({"do": "tell"})

    def tell_again(self) -> None:
        """Ask all connected remote nodes to report again.

        This node has taken another member's document, which may lack what they had reported.
        """
        for line in self._connected():
            line.send({"do": "tell"})

    # --- tools there --------------------------------------------------------------------------------------------------

    async def _answer(self, name: str, stream: Stream, frame: Mapping[str, Any]) -> None:
        """Answer a tool on a remote node. Only root can ask there, so the question counts as root's."""
        answer = {"do": "answer", "id": frame.get("id")}
        params = dict(frame.get("params") or {})
        limit_s = frames.answer_limit_s(params)
        try:
            async with asyncio.timeout(limit_s):
                result = await self._ask(name, str(frame.get("method")), params)
            stream.send({**answer, "result": result})
            return
        except TimeoutError:
            refusal = ApiError(errors.TIMEOUT, f"{frame.get('method')} took longer than {limit_s:g} s")
        except ApiError as error:
            refusal = error
        except frames.TooLarge as error:
            refusal = ApiError(errors.TOO_LARGE, f"the answer to {frame.get('method')}: {error}")
        except Exception:
            _log.exception("%s asked for %s, which failed", name, frame.get("method"))
            refusal = ApiError(errors.INTERNAL, "it failed inside the daemon")
        stream.send({**answer, "error": refusal.to_json()})

    async def _ask(self, name: str, method: str, params: dict[str, Any]) -> Any:
        if method == frames.CERTIFICATE:
            return await self._certificate_for(name, str(params.get("container")))
        if method == "attribute.update":
            params.setdefault("node", name)
        result = await self._node.api.answer(Call(method, params, Peer(0, 0, 0)))
        return {**result, "node": name, "id": name} if method == "membership" else result

    async def _certificate_for(self, name: str, container: str) -> str:
        """Return a certificate for a container that this remote node is starting. Raise ApiError for any other one."""
        if not self._line(name).core.is_starting(container):
            raise ApiError(errors.PERMISSION_DENIED, f"{name} was not told to start {container}")
        try:
            return await self._certificate(container)
        except OSError as error:
            raise ApiError(errors.FAILED, str(error)) from None

    # --- its end ------------------------------------------------------------------------------------------------------

    async def close(self) -> None:
        """Close all connections, because this process ends. The next process or another member takes them over."""
        await self._tasks.cancel()
        streams = [line.stream for line in self._lines.values() if line.stream is not None]
        await asyncio.gather(*(stream.close() for stream in streams))


def _send(line: Line, order: Order) -> None:
    """Send an order, after the secret parameters that it needs."""
    resource = "" if order.action.resource is None else order.action.resource.id.partition(":")[0]
    for name in (name for name, value in order.action.parameters.items() if value == secret_parameters.MARK):
        line.secrets.add((resource, name))
        # Without the value, the machine uses an earlier one, or reports that it has none.
        with contextlib.suppress(secret_parameters.SecretError):
            value = secret_parameters.read_value(secret_parameters.file_of(resource, name), name)
            line.send(frames.secret(resource, name, value))
    line.send(frames.order(order))


def _told(frame: Mapping[str, Any]) -> events.Told:
    """Return the event for the message `taken`."""
    history = frame.get("history")
    entries = () if history is None else etree.fromstring(history).iter("lrm_rsc_op")
    by_key = {entry.get("transition-key", ""): entry for entry in entries}
    running = {key for key, entry in by_key.items() if is_pending(entry)}
    return events.Told(history, bool(frame.get("fresh")), set(by_key), running, tuple(frame.get("interrupted", ())))


def _address(operation: Operation) -> tuple[str, int]:
    """Return address and port. The address is the parameter `server` or `addr`, or else the name of the resource."""
    parameters = operation.parameters
    address = parameters.get("server") or parameters.get("addr") or operation.resource
    return address, properties.number(parameters.get("port"), PORT)


def outline(document: etree._Element) -> str:
    """Return the ids and agents of the resources that a remote node can run.

    This is all that its executor needs of the configuration. Connections and fence devices run only on members.
    """
    root = etree.Element("cib")
    resources = etree.SubElement(etree.SubElement(root, "configuration"), "resources")
    for primitive, agent in connections.agents(document):
        if agent != connections.REMOTE_AGENT and agent[0] != Standard.STONITH:
            known = zip(("id", "class", "provider", "type"), (primitive.get("id", ""), *agent), strict=True)
            etree.SubElement(resources, "primitive", {name: value for name, value in known if value})
    return etree.tostring(root, encoding="unicode")
