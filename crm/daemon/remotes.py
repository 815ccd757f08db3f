"""Connects this member to remote nodes: runs the operations of `ocf:pacemaker:remote`, and passes orders to the
executors there.

Theory of operation. A start connects to the machine and takes over from the member that held the connection before. The
machine then sends its whole history, which goes into the status section. Orders for the remote node reach this member
as its `router`, which passes them on. Reports of the machine are published like this node's own, with the remote node's
id. A stop releases the machine, unless the connection only restarts while resources run there. If the connection is no
longer wanted and nothing runs on the machine, a start that is still trying to connect gives up.

Either end counts as lost after some seconds of silence. A broken connection is resumed if possible: the machine keeps
its results, and orders that never reached it are sent again. If the machine does not answer at all, this ends soon. If
the machine answers while its vigil-remote is starting, it gets the time-out of the connection's monitor. Then that
monitor runs at once and fails, and the policy engine decides what follows.

An order that a restart of vigil-remote has interrupted is not sent again, because it may have had its effect. A second
live migration, for example, would fail. The machine probes the resource, and the DC decides again.

After a restart of this crm, the first monitor resumes the connection of the previous process. The modules for
connections are loaded only when one is needed.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from lxml import etree

from agents.types import ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.api import errors
from crm.api.errors import ApiError
from crm.api.server import Call, Peer
from crm.cib import connections
from crm.controller import properties, remote
from crm.controller.messages import Order
from crm.controller.types import OperationReport
from crm.daemon import containers, secret_parameters
from crm.daemon.clock import epoch_s, now_ms
from crm.daemon.tasks import Tasks
from crm.remote.link import frames
from crm.remote.link.silence import next_frame

if TYPE_CHECKING:
    from crm.daemon.node import Node
    from crm.remote.link.channel import Stream

TRY_S: Final = 2.0
"""Time for one attempt to connect."""
PAUSE_S: Final = 0.3
"""Pause between two attempts."""
MARGIN_S: Final = 0.5
"""How long before its time-out an operation ends, so that its result has the reason of the failure."""
SILENT_S: Final = TRY_S
"""Time without any answer to attempts to connect, after which a machine counts as lost.

One attempt to a machine without power takes that long. The machine was silent for `frames.SILENCE_S` before.
"""
PATIENCE_S: Final = 20.0
"""How long a broken connection is tried again while the machine answers. After the first monitor of the connection, the
monitor's time-out is used instead."""
PORT: Final = 3121
RECONNECTS: Final = "CRM_meta_reconnects"
"""Meta-attribute of the stop of a connection that the same transition starts again."""
ACTIVATING: Final = frozenset(("start", "promote", "migrate_to", "migrate_from"))
PENDING: Final = "-1"
"""The `op-status` of an operation in progress."""

_log = logging.getLogger("vigil.remotes")


class Refused(Exception):
    """The machine answers, but refuses the connection of this member."""


@dataclass(slots=True)
class Held:
    """A connection that this member holds.

    `settled` is set while it is certain whether the machine is connected. `problem` is the reason why it is not
    connected, if no further attempt is under way.
    """

    name: str
    address: str
    port: int
    stream: Stream | None = None
    problem: str = ""
    settled: asyncio.Event = field(default_factory=asyncio.Event)
    orders: dict[str, Order] = field(default_factory=dict)
    """Orders without a result, sent or not yet sent."""
    sent: set[str] = field(default_factory=set)
    """Transition keys of the orders that may have reached the machine."""
    secrets: set[tuple[str, str]] = field(default_factory=set)
    """The secret parameters, each with its resource, that orders to the machine have needed."""
    resources: str = ""
    patience_s: float = PATIENCE_S
    leaving: bool = False
    """Whether the connection is being ended on purpose."""
    to_be_stopped: bool = False
    """Whether a stop was ordered. It may wait for an earlier operation."""
    successor: str = ""
    """Name of the member that has taken the connection over."""
    parted: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when no more messages will arrive after `leaving`."""


class Remotes:
    """All connections of this member to remote nodes."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._held: dict[str, Held] = {}
        self._tasks = Tasks(node.broken)
        self._pinging = False
        """Whether a task sends pings to the connected remote nodes."""
        self._resources: str | None = None
        """Outline of the configured resources, for the remote nodes. None after a change of the configuration."""
        node.peers.handler("remote_connected", self._is_connected_for_peer)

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
        return name in self._held and self._held[name].stream is not None

    async def _is_connected_for_peer(self, params: dict[str, Any]) -> bool:
        return self._is_connected(str(params.get("remote")))

    # --- the connection as a resource ---------------------------------------------------------------------------------

    async def run(self, operation: Operation) -> OperationResult:
        """Run an operation of a connection, like the runner of agents."""
        began = now_ms()
        match operation.action:
            case "start" | "migrate_from":
                result = await self._start(operation)
            case "monitor":
                result = await self._monitor(operation)
            case "stop":
                result = await self._stop(operation.resource, reconnects=RECONNECTS in operation.meta)
            # migrate_to: the other member takes the connection over; reload-agent: parameters are read when they are
            # needed.
            case _:
                result = OperationResult(OcfCode.OK)
        return OperationResult(result.rc, result.status, result.exit_reason, run_ms=now_ms() - began)

    async def _start(self, operation: Operation) -> OperationResult:
        name = operation.resource
        held = self._held.get(name)
        if held is not None and held.stream is not None:
            return OperationResult(OcfCode.OK)
        held = self._held[name] = _held(operation)
        until = _now_s() + operation.timeout_ms / 1000 - MARGIN_S
        while True:
            try:
                await self._connect(held, resume=False)
                return OperationResult(OcfCode.OK)
            except (OSError, Refused) as error:
                held.problem = str(error)
            unwanted = self._is_unwanted(held)
            if unwanted or _now_s() + PAUSE_S + TRY_S > until:
                self._end_trying(held)  # kept until it is stopped, since its resources may still run there
                return _failed(held.problem, ExecStatus.CANCELLED if unwanted else ExecStatus.ERROR)
            await asyncio.sleep(PAUSE_S)

    async def _monitor(self, operation: Operation) -> OperationResult:
        held = self._held.get(operation.resource)
        if held is None and operation.interval_ms:
            # Only connections that this member started are monitored, so a previous process of this crm held this one.
            held = self._held[operation.resource] = _held(operation)
            held.patience_s = operation.timeout_ms / 1000 - MARGIN_S
            await self._until_synchronised(held.patience_s)
            await self._resume(held)
        if held is None:
            later = _held(operation)
            self._node.surroundings.expect(later.address, later.port)
            return OperationResult(OcfCode.NOT_RUNNING)
        if operation.interval_ms:
            held.patience_s = operation.timeout_ms / 1000 - MARGIN_S
        await held.settled.wait()
        if held.stream is not None:
            return OperationResult(OcfCode.OK)
        # A probe reports only that there is no connection. The machine's own history shows what it runs.
        return _failed(held.problem) if operation.interval_ms else OperationResult(OcfCode.NOT_RUNNING)

    async def _until_synchronised(self, limit_s: float) -> None:
        """Wait until this node is synchronised.

        The history of a remote node is compared with the cluster's data, which a crm that has just started does not
        have.
        """
        node = self._node
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit_s), node.changed:
                await node.changed.wait_for(lambda: node.controller.synced)

    def on_stop_ordered(self, name: str) -> None:
        """Note that a connection is about to be stopped.

        The stop waits for the operation before it, which may be trying to connect for as long as a machine needs to
        boot.
        """
        if (held := self._held.get(name)) is not None:
            held.to_be_stopped = True

    def _is_unwanted(self, held: Held) -> bool:
        """Return whether attempts to connect can end.

        While resources may run on the machine, a connection is needed to stop them.
        """
        document = self._node.cib.document
        going = held.to_be_stopped or held.name not in self._node.cib.inventory.remote_nodes
        return going and not remote.is_up(document, held.name)

    async def _stop(self, name: str, *, reconnects: bool) -> OperationResult:
        """End a connection. `reconnects`: a start follows, and the machine's resources continue meanwhile."""
        held = self._held.pop(name, None)
        if held is None:
            return OperationResult(OcfCode.OK)
        # A lost remote node may still run resources until it is fenced.
        known = not properties.fencing_enabled(self._node.cib.document)
        if (stream := held.stream) is not None:
            held.leaving, known = True, not reconnects
            if known:
                stream.send({"do": "leave"})
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(frames.SILENCE_S):
                        await held.parted.wait()
            held.stream = None
            await stream.close()
        for order in [] if held.successor else list(held.orders.values()):
            if order.action.task == "notify":  # No history has its result, and the stop does not wait for it.
                self._give_up(held, order)
        known = known and not held.successor  # the successor reports for the machine from now on
        self._node.perform(self._node.controller.on_remote_gone(name, left=known))
        return OperationResult(OcfCode.OK)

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

    # --- connecting ---------------------------------------------------------------------------------------------------

    async def _connect(self, held: Held, *, resume: bool) -> None:
        """Connect to the machine.

        Raise OSError if it cannot be reached, or Refused if it does not accept this member.
        """
        settings = self._node.settings
        stream = await self._node.surroundings.reach(held.name, held.address, held.port, TRY_S)
        stream.send({"do": "take", "member": settings.node_name, "resume": resume})
        first = await next_frame(stream)
        if first is None or first.get("do") != "taken":
            await stream.close()
            reason = stream.problem if first is None else str(first.get("reason"))
            raise Refused(f"{held.name} does not take this member: {reason}")
        if self._held.get(held.name) is not held:  # it was stopped meanwhile
            await stream.close()
            raise OSError(f"the connection to {held.name} is not wanted any more")
        held.stream, held.problem = stream, ""
        self._on_knowledge(held, first)
        self._tell_resources(held)
        self._send_again(held, first)
        held.settled.set()
        self._tasks.start(self._listen(held, stream))
        if not self._pinging:
            self._pinging = True
            self._tasks.start(self._ping())

    async def _resume(self, held: Held) -> None:
        """Try to restore a broken connection for a limited time. Set `settled` afterwards, whatever the result."""
        held.settled.clear()
        heard = _now_s()
        until = heard + held.patience_s
        while self._held.get(held.name) is held:
            try:
                await self._connect(held, resume=True)
                return
            except Refused as error:
                held.problem = str(error)
                break
            except frames.NotServing as error:
                held.problem, heard = str(error), _now_s()
            except OSError as error:
                held.problem = str(error)
            if _now_s() >= min(until, heard + SILENT_S):
                break
            await asyncio.sleep(PAUSE_S)
        _log.warning("the connection to %s is lost: %s", held.name, held.problem)
        self._end_trying(held)

    def _end_trying(self, held: Held) -> None:
        for order in list(held.orders.values()):
            self._give_up(held, order)
        held.settled.set()

    def _on_knowledge(self, held: Held, told: Mapping[str, Any]) -> None:
        history, heard = told.get("history"), _heard(told)
        interrupted = [held.orders.pop(key) for key in told.get("interrupted", ()) if key in held.orders]
        effects = self._node.controller.on_remote_up(
            held.name,
            None if history is None else str(history),
            fresh=bool(told.get("fresh")),
            epoch_s=epoch_s(),
            on_their_way=[order for key, order in held.orders.items() if key not in heard],
        )
        self._node.perform(effects)
        for order in interrupted:
            held.sent.discard(order.transition_key)
            self._publish(held.name, _cancelled(order, f"vigil-remote on {held.name} has restarted"))

    def _send_again(self, held: Held, told: Mapping[str, Any]) -> None:
        """Send the orders that never reached the machine."""
        heard = _heard(told)
        for key, order in list(held.orders.items()):
            if key in heard and heard[key] != PENDING:
                del held.orders[key]  # it has ended, and its result is in the history
            elif key not in heard and held.stream is not None:
                self._send(held, held.stream, order)

    async def _ping(self) -> None:
        """Send pings on all connections while there are any.

        One task for all of them wakes this process up less often.
        """
        while streams := [held.stream for held in self._held.values() if held.stream is not None]:
            for stream in streams:
                stream.send({"do": "ping"})
            await asyncio.sleep(frames.PING_S)
        self._pinging = False

    async def _listen(self, held: Held, stream: Stream) -> None:
        while held.stream is stream:
            frame = await next_frame(stream)
            if frame is None:
                break
            if frame.get("do") == "over":
                by = str(frame.get("by"))
                held.successor = "" if by == self._node.settings.node_name else by
                if held.successor:
                    self._give_up_ignored(held, frame.get("open"))
                break
            if frame.get("do") == "left":
                break
            self._on_frame(held, stream, frame)
        held.parted.set()
        if held.stream is not stream or held.leaving:
            return
        if held.successor:
            await self._taken_over(held, stream)
            return
        held.stream = None
        self._node.journal.record("remote_lost", {"remote": held.name, "text": stream.problem})
        await stream.close()
        await self._resume(held)
        if held.stream is None and self._held.get(held.name) is held:
            self._node.executing.look_now(held.name)

    def _give_up_ignored(self, held: Held, taken: Collection[str] | None) -> None:
        """End the orders that reached the machine after another member had taken over. Nobody would report them.

        `taken`: the transition keys of the orders that the machine carries out. Older versions do not send them.
        """
        for key in [] if taken is None else [key for key in held.orders if key not in taken]:
            held.sent.discard(key)
            self._give_up(held, held.orders[key])

    async def _taken_over(self, held: Held, stream: Stream) -> None:
        _log.info("%s has taken over the connection to %s", held.successor, held.name)
        held.stream, held.problem = None, f"{held.successor} has taken the connection over"
        if self._held.get(held.name) is held:
            del self._held[held.name]
            self._node.perform(self._node.controller.on_remote_gone(held.name, left=False, taken_over=True))
        await stream.close()

    def _on_frame(self, held: Held, stream: Stream, frame: Mapping[str, Any]) -> None:
        match frame.get("do"):
            case "report":
                try:
                    report = frames.read_report(frame)
                except ValueError as error:
                    _log.error("%s: %s", held.name, error)
                    return
                held.orders.pop(report.transition_key, None)
                held.sent.discard(report.transition_key)
                self._publish(held.name, report)
            case "taken":
                self._on_knowledge(held, frame)
            case "call":
                self._tasks.start(self._answer(held.name, stream, frame))

    # --- the executor there -------------------------------------------------------------------------------------------

    def order(self, order: Order) -> None:
        """Pass an order to a remote node."""
        held = self._held.get(order.action.node or "")
        if held is None or (held.stream is None and held.settled.is_set()):
            self._give_up(held, order)
            return
        held.orders[order.transition_key] = order
        if held.stream is not None:
            self._send(held, held.stream, order)

    @staticmethod
    def _send(held: Held, stream: Stream, order: Order) -> None:
        held.sent.add(order.transition_key)
        resource = "" if order.action.resource is None else order.action.resource.id.partition(":")[0]
        for name in (name for name, value in order.action.parameters.items() if value == secret_parameters.MARK):
            held.secrets.add((resource, name))
            # Without the value, the machine uses an earlier one, or reports that it has none.
            with contextlib.suppress(secret_parameters.SecretError):
                value = secret_parameters.read_value(secret_parameters.file_of(resource, name), name)
                stream.send(frames.secret(resource, name, value))
        stream.send(frames.order(order))

    def on_secret(self, resource: str, name: str, value: str | None) -> None:
        """Pass the new value of a secret parameter to the remote nodes that use it. None: it was deleted."""
        for held in self._held.values():
            if held.stream is not None and (resource, name) in held.secrets:
                held.stream.send(frames.secret(resource, name, value))

    def _give_up(self, held: Held | None, order: Order) -> None:
        """Report an order as failed because it was never sent, or because its result can no longer arrive.

        A resource that may have started on the machine must not start elsewhere until the machine is fenced or tells
        its history.
        """
        action = order.action
        sent = held is not None and order.transition_key in held.sent
        if held is not None:
            held.orders.pop(order.transition_key, None)
            held.sent.discard(order.transition_key)
        report = _cancelled(order, f"{action.node} is not connected to {self._node.settings.node_name}")
        report = replace(report, sent=sent, unheard=sent and action.task in ACTIVATING)
        if action.task == "notify":
            # Nothing may depend on a notification. It is not ordered with a move of the connection, so it may miss it.
            report = replace(report, rc=action.target_rc, op_status=int(ExecStatus.DONE))
        self._publish(action.node or "", report)

    def _publish(self, name: str, report: OperationReport) -> None:
        self._node.perform(self._node.controller.on_operation(report, epoch_s(), now_ms(), name))

    def forget(self, name: str, resource: str, entry_id: str | None) -> None:
        held = self._held.get(name)
        if held is not None and held.stream is not None:
            held.stream.send({"do": "forget", "resource": resource, "entry": entry_id})

    def on_configuration(self) -> None:
        """Send the configured resources to all connected remote nodes."""
        self._resources = None
        for held in self._held.values():
            self._tell_resources(held)

    def _tell_resources(self, held: Held) -> None:
        if held.stream is None:
            return
        if self._resources is None:
            self._resources = outline(self._node.cib.document)
        if self._resources != held.resources:
            held.resources = self._resources
            held.stream.send({"do": "resources", "xml": self._resources})

    def on_status(self, document: etree._Element) -> None:
        """Ask remote nodes to report again if a client's change of the status section says that they are
        not connected.
        """
        for held in self._held.values():
            if held.stream is not None and not remote.is_up(document, held.name):
                held.stream.send({"do": "tell"})

    def tell_again(self) -> None:
        """Ask all connected remote nodes to report again.

        This node has taken another member's document, which may lack what they had reported.
        """
        for held in self._held.values():
            if held.stream is not None:
                held.stream.send({"do": "tell"})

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
        orders = self._held[name].orders.values() if name in self._held else ()
        starting = {each.action.resource.id for each in orders if each.action.resource and each.action.task == "start"}
        if container not in starting:
            raise ApiError(errors.PERMISSION_DENIED, f"{name} was not told to start {container}")
        try:
            return await self._certificate(container)
        except OSError as error:
            raise ApiError(errors.FAILED, str(error)) from None

    # --- its end ------------------------------------------------------------------------------------------------------

    async def close(self) -> None:
        """Close all connections, because this process ends. The next process or another member takes them over."""
        await self._tasks.cancel()
        streams = [held.stream for held in self._held.values() if held.stream is not None]
        await asyncio.gather(*(stream.close() for stream in streams))


def _now_s() -> float:
    return now_ms() / 1000


def _heard(told: Mapping[str, Any]) -> dict[str | None, str | None]:
    """Return the orders in the history that a machine has sent: the state of the operation by transition key."""
    history = told.get("history")
    entries = () if history is None else etree.fromstring(history).iter("lrm_rsc_op")
    return {entry.get("transition-key"): entry.get("op-status") for entry in entries}


def _cancelled(order: Order, text: str) -> OperationReport:
    """Return the report that an order will have no result."""
    action = order.action
    return OperationReport(
        action.task,
        action.resource,
        action.interval_ms,
        int(OcfCode.UNKNOWN_ERROR),
        action.target_rc,
        int(ExecStatus.CANCELLED),
        order.transition_key,
        text=text,
    )


def _held(operation: Operation) -> Held:
    """Return a new connection. Its address is the parameter `server` or `addr`, or else the name of the resource."""
    parameters = operation.parameters
    address = parameters.get("server") or parameters.get("addr") or operation.resource
    return Held(operation.resource, address, properties.number(parameters.get("port"), PORT))


def _failed(text: str, status: ExecStatus = ExecStatus.ERROR) -> OperationResult:
    return OperationResult(OcfCode.UNKNOWN_ERROR, status, text)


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
