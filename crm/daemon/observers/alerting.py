"""Runs alert agents for the records of this node.

Theory of operation. The core (`crm.health.alerts`) decides which agents run, for which recipients and in which order.
This module runs each agent as a process with a time limit, and reports its result to the core. It reads the
configuration again when the CIB says that it changed. The result of a fencing is known only to the member that asked
for it, but all members run their alert agents for it. So that member sends the result to the others.

Agents run as a user of their own (`crm.daemon.observers.alertuser`). They get a clean environment (without the daemon's
PYTHON* variables) with the cluster's tools in their PATH. Their output is kept only for the record of a failure.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from agents.common import secrecy
from agents.common.linux import presence
from agents.runner.environment import base_environment
from agents.runner.paths import SHIPPED_ALERTS
from agents.runner.process import Ended, run_process
from crm.api.name_services import look_up_users
from crm.cib import xml
from crm.daemon.base import clock
from crm.daemon.base.tasks import Tasks
from crm.daemon.node.assembly import Node
from crm.daemon.observers import alertuser
from crm.daemon.observers.alertuser import AlertUser, NoSuchUser
from crm.health.alerts.alert_events import AlertEvent
from crm.health.alerts.configuration import Call, Configuration, Kind
from crm.health.alerts.core import Alerts, Answer, Effect, Run, Tell

LEAVE_LIMIT_S: Final = 3.0
"""Time that a leaving node waits for its last alerts."""
TELL_LIMIT_S: Final = 10.0
"""Time for the other members to acknowledge the result of a fencing."""
TEXT_LIMIT: Final = 200
_CONFIGURED_BY: Final = frozenset(("dc", "cib_changed", "cib_taken"))

_log = logging.getLogger("vigil.alerts")


class Alerting:
    """Runs the agents that the core asks for. `on_record` is a listener of the journal."""

    def __init__(self, node: Node, version: str) -> None:
        self.core = Alerts(version)
        self.tells_health = False
        self.listeners: list[Callable[[], None]] = []
        """Callbacks for the end of each agent."""
        self._node = node
        self._configuration: Configuration | None = None
        self._answers: dict[int, asyncio.Future[str]] = {}
        self._tasks = Tasks(lambda error: _log.error("internal error in alerts: %r", error, exc_info=error))
        self._environment: dict[str, str] | None = None
        self._user: AlertUser | None = None
        self._making_folder = asyncio.Lock()
        node.peers.handler("fencing_known", self._on_fencing_known)

    def on_record(self, record: Mapping[str, Any]) -> None:
        name = record["event"]
        effects: list[Effect] = []
        if name in _CONFIGURED_BY:
            self._configuration = Configuration(self._node.cib.document)
            self.core.configure(self._configuration)
            self.tells_health = self._configuration.may_tell_health(clock.epoch_s())
        if name == "dc":
            effects += self.core.joined(_now_us())
        elif name in ("fenced", "fence_failed"):
            self._tasks.start(self._tell_others(dict(record)))
        effects += self.core.on_record(record, self._node_ids() if name == "view" else {}, _now_us())
        self._perform(effects)

    def calls(self) -> list[Call]:
        return self._configuration.calls(clock.epoch_s()) if self._configuration else []

    def is_muted(self, subject: str) -> bool:
        """Return whether a node or resource is in a maintenance window."""
        return self._configuration is not None and self._configuration.mutes(subject, subject, clock.epoch_s())

    async def deliver(self, call: Call, variables: Mapping[str, str], at_ms: int) -> str:
        """Send a message about the health to one recipient. Return why that has failed; empty after a success."""
        sender = {"node": self._node.settings.node_name, "cluster": self._node.settings.cluster}
        event = AlertEvent(Kind.HEALTH, "", tuple({**variables, **sender}.items()))
        answer: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._answers[id(event)] = answer
        self._perform(self.core.send(call, event, at_ms * 1000))
        return await asyncio.shield(answer)

    async def close(self) -> None:
        """Wait for the last alerts, and end those that take longer than `LEAVE_LIMIT_S`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LEAVE_LIMIT_S):
                while not self.core.idle:
                    await self._tasks.wait_for_one()
        await self._tasks.cancel()

    # --- inside ------------------------------------------------------------------------------------------------------

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Run():
                    self._tasks.start(self._run(effect))
                case Tell(name, fields, cause):
                    self._node.journal.record(name, fields, cause)
                case Answer(event, error):
                    self._answers.pop(id(event)).set_result(error)

    async def _run(self, run: Run) -> None:
        try:
            ok, text = await self._outcome(run)
        except Exception as error:  # After any error, the recipient's next alert must still be sent.
            _log.exception("internal error in the alert %s", run.call.alert)
            ok, text = False, f"internal error: {error!r}"
        self._perform(self.core.on_ended(run.token, ok, text))
        for listener in self.listeners:
            listener()

    async def _outcome(self, run: Run) -> tuple[bool, str]:
        """Return whether the agent succeeded, and the reason if it failed."""
        call = run.call
        path = call.path if "/" in call.path else str(SHIPPED_ALERTS / call.path)
        command: tuple[str, ...] = (path,)
        try:
            if self._user is None:
                self._user = await look_up_users(alertuser.find, self._node.settings.alerts_user)
            if self._environment is None:
                self._environment = base_environment(self._node.executing.runner.paths) | self._user.environment()
            command = self._user.command(path)
            if call.path == "file":
                async with self._making_folder:
                    await asyncio.to_thread(self._user.make_log_folder, call.recipient)
            limit = {"VIGIL_ALERT_TIMEOUT_MS": str(call.timeout_ms)}
            ended = await run_process(command, {**self._environment, **run.environment, **limit}, call.timeout_ms)
        except NoSuchUser as wrong:
            return False, str(wrong)
        except FileNotFoundError:
            return False, _missing(path, command[0])
        except (OSError, ValueError) as error:  # ValueError: a zero byte in a value
            return False, str(getattr(error, "strerror", None) or error)
        text = _how(ended, call.timeout_ms, secrecy.values_in(run.environment))
        if ended.code and len(command) > 1 and text.startswith(f"{command[0]}: "):
            # This message comes from setpriv: the agent never started.
            return False, _missing(path, path) if not _there(path) else f"as {self._user.name}: {text}"
        return ended.code == 0, text

    async def _tell_others(self, record: dict[str, Any]) -> None:
        """Send the result of a fencing to the other members, so that they run their alert agents too."""
        view = self._node.controller.view
        news = {
            "target": record["target"],
            "action": record["action"],
            "ok": record["event"] == "fenced",
            "text": record.get("text", ""),
            "by": self._node.settings.node_name,
            "cause": record["cause"],
        }
        others = [] if view is None else sorted(view.group - {self._node.settings.node_id})
        await self._node.peers.ask_all(others, "fencing_known", news, TELL_LIMIT_S)

    async def _on_fencing_known(self, params: dict[str, Any]) -> dict[str, Any]:
        names = ("target", "action", "ok", "text", "by")
        fields: dict[str, Any] = {name: params[name] for name in names if name in params}
        if fields.keys() >= {"target", "action", "ok", "by"}:
            self._node.journal.record("fencing_known", fields, str(params.get("cause", "")))
        return {}

    def _node_ids(self) -> dict[str, str]:
        found = {name: str(number) for number, name in self._node.settings.nodes}
        for element in xml.elements(xml.section(self._node.cib.document, "nodes"), "node"):
            found[element.get("uname", "")] = element.get("id", "")
        return found


def _how(ended: Ended, timeout_ms: int, secrets: set[str]) -> str:
    """Return why an agent failed: the last line of its output, or how the process ended."""
    if ended.timed_out:
        return f"it did not end within {timeout_ms} ms"
    said = secrecy.covered(ended.stderr.decode("utf-8", "replace"), secrets).strip().rpartition("\n")[2][:TEXT_LIMIT]
    return said or (f"exit code {ended.code}" if ended.code is not None else f"signal {ended.signal}")


def _missing(path: str, command: str) -> str:
    if not _there(path):
        return f"{path} is not installed"
    if command != path:
        return f"{command} (of util-linux) is not installed; it is needed to run agents as another user"
    return f"{path} names an interpreter that is not installed"


def _there(path: str) -> bool:
    return presence.exists(Path(path))


def _now_us() -> int:
    return int(clock.wall() * 1_000_000)
