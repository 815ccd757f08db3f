"""Runs a remote machine: executes operations, remembers their results, and passes on the requests of its agents.

Theory of operation. The executor is the same as on members. One member at a time holds the connection. The machine
carries out its orders and reports the results to it. When another member takes over, the first one is informed and
disconnected; running operations are not affected. While no member is connected, everything continues, including
recurring operations, and the next holder gets the whole history. A member that lost its connection may resume it only
if no other member has held it since. Otherwise two members would give orders.

The machine has no cluster state. Its tools (`crm_attribute`, `crm_node`) find the same socket as on a member, and their
requests go to the member that holds the connection. They may wait a little for a connection, since agents call them
while connections move.

A machine that shuts down first asks the cluster to move its resources away, as a member does.
"""

import asyncio
import contextlib
import itertools
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.runner.core import Runner
from crm.cib.inventory import Inventory
from crm.cib.protected_units import ProtectedUnit
from crm.core.controller.types import OperationReport
from crm.core.executor.statefiles import replace_file
from crm.core.remote_link import frames
from crm.core.remote_link.frames import Frame
from crm.core.remote_link.silence import next_frame
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.tasks import Broken
from crm.daemon.executor import containers, secret_parameters
from crm.daemon.executor.local import ExecutorHost, LocalExecutor
lazy from crm.core.remote_link.channel import Stream

PATIENCE_S: Final = 10.0
"""Time that a tool on this machine waits for a connected member."""
LONELY_S: Final = 60.0
"""Time that a machine waits for a member when it shuts down, if no member is connected."""
NOBODY: Final = "-"

_log = logging.getLogger("vigil.remote")


class Machine:
    """One remote machine, without the sockets for members and tools."""

    def __init__(
        self, name: str, run_dir: Path, runner: Runner, boot: str, broken: Broken, lonely_s: float = LONELY_S
    ) -> None:
        self.name = name
        self._lonely_s = lonely_s
        self._secrets = run_dir / "secrets"
        host = ExecutorHost(self._on_report, broken, self._certify, self._secrets)
        self.executing = LocalExecutor(self.name, self.name, run_dir, runner, boot, host)
        self._run_dir = run_dir
        self._holder_file = run_dir / "executor" / "holder"
        """File next to the executor's files. It disappears with them when the machine is rebooted."""
        self.holder = self._holder_file.read_text() if presence.exists(self._holder_file) else ""
        """The member that had the connection last, or `NOBODY` if the connection was ended on purpose.

        Empty if no member has connected since the machine was booted.
        """
        self.units: list[ProtectedUnit] | None = None
        """The units that are resources. None until a member has named them."""
        self._stream: Stream | None = None
        self._open: set[str] = set()
        """Transition keys of the orders that were taken and have had no report."""
        self._connected = asyncio.Event()
        self._asked: dict[int, asyncio.Future[Any]] = {}
        self._numbers = itertools.count(1)
        self._left = asyncio.Event()
        """Set when the cluster has ended the connection on purpose."""

    async def have_all_taken_away(self) -> None:
        """Ask the cluster to move all resources away, if a member is connected.

        Without a member, the resources keep running for the next process.
        """
        if self._stream is not None:
            _log.info("asking the cluster to let this machine go")
            self._left.clear()
            try:
                await self.ask("attribute.update", {"name": "shutdown", "value": str(epoch_s())})
            except ApiError as error:
                _log.warning("the cluster was not told that this machine ends: %s", error)
            else:
                await self._be_let_go()

    async def _be_let_go(self) -> None:
        """Wait until the cluster has ended the connection. Give up if no member is connected for too long."""
        until = now_ms() / 1000 + self._lonely_s
        while now_ms() / 1000 < until:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(1.0, self._lonely_s)):
                    await self._left.wait()
                return
            if self._stream is not None:
                until = now_ms() / 1000 + self._lonely_s
        _log.warning("no member of the cluster is there to let this machine go")

    def _note_holder(self, name: str) -> None:
        """Remember who holds the connection. A full RUN_DIR must not end it, because the machine would be fenced."""
        self.holder = name
        try:
            replace_file(str(self._holder_file), str(self._holder_file.with_suffix(".next")), name)
        except OSError as error:
            _log.warning("%s cannot be replaced: %s", self._holder_file, error.strerror)
            with contextlib.suppress(OSError), self._holder_file.open("r+", encoding="utf-8") as file:
                file.write(name)  # in place, which needs no more space
                file.truncate()

    # --- members ------------------------------------------------------------------------------------------------------

    async def serve(self, stream: Stream, who: str) -> None:
        """Handle one member's connection, from beginning to end."""
        first = await next_frame(stream)
        if first is None or first.get("do") != "take":
            _log.warning("%s has connected and did not say what it wants", who)
            return
        before = self.holder
        if first.get("resume") and before != who:
            held = f"{before} has held the connection since" if before else "the machine has been restarted since"
            stream.send({"do": "refused", "reason": held})
            return
        if self._stream is not None:
            self._stream.send({"do": "over", "by": who, "open": sorted(self._open)})
        self._stream = stream
        _log.info("%s holds the connection%s", who, " again" if first.get("resume") else "")
        # `looks`: 0.6.0 reads it, and checks no machine without it.
        stream.send({**self._knowledge(), "do": "taken", "fresh": not before, "looks": True})
        self._note_holder(who)
        self._connected.set()
        try:
            await self._obey(stream)
        finally:
            if self._stream is stream:
                self._stream = None
                self._connected.clear()
                self._give_up_questions(f"the connection to {who} has ended")
                _log.info("%s is gone (%s)", who, stream.problem or "it has left")

    async def _obey(self, stream: Stream) -> None:
        """Follow a member's orders until it leaves, is silent for too long, or another member takes over."""
        while self._stream is stream:
            frame = await next_frame(stream)
            if frame is None or self._stream is not stream:
                return
            if frame.get("do") == "leave":
                self._note_holder(NOBODY)
                stream.send({"do": "left"})
                self._left.set()
                return
            try:
                self._on_frame(stream, frame)
            except (ValueError, KeyError, TypeError, etree.XMLSyntaxError) as error:
                stream.problem = f"it said what is not understood: {error!r}"
                return

    def _on_frame(self, stream: Stream, frame: Frame) -> None:
        match frame["do"]:
            case "ping":
                stream.send({"do": "pong"})
            case "order":
                order = frames.read_order(frame)
                self._open.add(order.transition_key)
                self.executing.order(order)
            case "expect":
                self.executing.expect(frames.read_order(frame))
            case "secret":
                self._keep_secret(str(frame["resource"]), str(frame["name"]), frame["value"])
            case "forget":
                self.executing.forget(str(frame["resource"]), frame["entry"])
            case "resources":
                # A member of 0.6.0 names no units. Their guards go, because nothing would permit a start.
                self.units = [ProtectedUnit.decode(each) for each in frame.get("units", ())]
                self.executing.on_configuration(Inventory.of(etree.fromstring(frame["xml"])))
            case "tell":
                stream.send({**self._knowledge(), "do": "taken", "fresh": False})
            case "answer":
                self._on_answer(frame)
            case "pong":
                pass
            case other:
                _log.debug("a newer member says %s", other)

    def _keep_secret(self, resource: str, name: str, value: object) -> None:
        """Store a secret parameter until the next reboot. Monitors need it while no member is connected, too."""
        try:
            file = secret_parameters.file_of(resource, name, self._secrets)
            secret_parameters.write_value(file, None if value is None else str(value))
        except (OSError, secret_parameters.SecretError) as error:
            _log.warning("the secret value of %s for %s cannot be kept: %s", name, resource, error)

    def _knowledge(self) -> Frame:
        core = self.executing.core
        return {"history": core.history(), "active": core.active_resources(), "interrupted": core.interrupted}

    def _on_report(self, report: OperationReport) -> None:
        self._open.discard(report.transition_key)
        if self._stream is not None:
            self._stream.send(frames.report(report))

    # --- tools --------------------------------------------------------------------------------------------------------

    async def ask(self, method: str, params: Mapping[str, Any]) -> Any:
        """Ask the member that holds the connection. Raise ApiError if there is none, or if it refuses."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE_S):
                await self._connected.wait()
        if self._stream is None:
            raise ApiError(errors.UNAVAILABLE, f"no member of the cluster is connected to {self.name} just now")
        number, limit_s = next(self._numbers), frames.answer_limit_s(params)
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._asked[number] = future
        try:
            self._stream.send({"do": "call", "id": number, "method": method, "params": dict(params)})
            async with asyncio.timeout(limit_s):
                return await future
        except frames.TooLarge as error:
            raise ApiError(errors.TOO_LARGE, f"{method}: {error}") from None
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"the cluster did not answer {method} within {limit_s:g} s") from None
        finally:
            self._asked.pop(number, None)

    async def _certify(self, container: str) -> Path:
        """Get the certificate for a bundle's container that starts here, from the member that ordered the start."""
        try:
            text = await self.ask(frames.CERTIFICATE, {"container": container})
        except ApiError as error:
            raise OSError(f"there is no certificate for {container}: {error.message}") from None
        return containers.keep(self._run_dir, container, str(text))

    def _on_answer(self, frame: Frame) -> None:
        future = self._asked.get(frame["id"])
        if future is None or future.done():
            return
        if "error" in frame:
            future.set_exception(ApiError.from_json(frame["error"]))
        else:
            future.set_result(frame["result"])

    def _give_up_questions(self, why: str) -> None:
        for future in self._asked.values():
            if not future.done():
                future.set_exception(ApiError(errors.UNCERTAIN, f"{why} before it had answered"))
