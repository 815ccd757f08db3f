"""Changes timers and links while the cluster runs.

Theory of operation. The administrator has changed vigil.toml on one node. This node asks all members to take the
following steps. Each step ends on all members before the next one begins:

  prepare   each member writes its file with the new timers, links and addresses next to the current one
  announce  each member relies on the watchdogs of the others only after the longer of the old and the new time
  widen     each member sends heartbeats for the shorter timers, waits for the longer ones, and uses old and new links
  place     each member replaces its file
  settle    each member uses only the new timers and links
  end       each member relies on the watchdogs of the others after the new time

So members can work together even if one of them is a step ahead. Before the files are replaced, every member must have
heard every other one over the new links. If not, all return to the old ones. If a member fails later, the command can
be repeated.
"""

import asyncio
import contextlib
import json
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.server import Call
from crm.daemon.base.settings import SettingsError, load
from crm.daemon.methods.change_lock import GOING_ON, ChangeLock
from crm.daemon.methods.members import NEXT, MemberMethods, config, next_file, replace_file
from crm.daemon.node.assembly import Node

HEARD_S: Final = 10.0
"""Time for every member to be heard over the new links."""
POLL_S: Final = 0.2
GIVEN: Final = "given.toml"
"""File in RUN_DIR with the text of vigil.toml from the node where the command runs."""


class TimingMethods(MemberMethods):
    """Implements the API's `settings.reload`, and the requests between members that it needs."""

    def __init__(self, node: Node, turn: ChangeLock) -> None:
        super().__init__(node, turn)
        self.handle("settings.prepare", self.prepare)
        self.handle("settings.place", self.place)
        self.handle("settings.step", self.step)

    async def reload(self, call: Call) -> dict[str, Any]:
        """Use the timers, links and addresses of this node's vigil.toml on all members.

        `deadtime_ms` replaces the deadtime of that file.
        """
        call.only("force", "deadtime_ms")
        if self._busy.locked():
            raise ApiError(errors.CONFLICT, GOING_ON)
        if (await self.ask_messaging("status", {})).get("backend") == "corosync":
            raise ApiError(
                errors.REFUSED, "corosync has its own timers and links: change corosync.conf, then corosync-cfgtool -R"
            )
        details = {"by": str(call.peer), "node_name": self.node.settings.node_name}
        work = self._reload(call.params.get("deadtime_ms"), force=bool(call.params.get("force", False)))
        answer: dict[str, Any] = await self.to_the_end("settings_reloaded", details, work)
        return answer

    async def _reload(self, deadtime_ms: int | None, *, force: bool) -> dict[str, Any]:
        self.check_all_there(None, force=force)
        members = self._group()
        await config("check", str(self._source()))  # else every member would report the same mistake
        source = self._source()
        if deadtime_ms is not None:
            source, timers = self.node.settings.run_dir / GIVEN, json.dumps({"deadtime_ms": deadtime_ms})
            await config("table", str(self._source()), "--output", str(source), "timers", timers)
        try:
            text = await asyncio.to_thread(source.read_text, "utf-8-sig")
        except (OSError, UnicodeDecodeError) as error:
            raise ApiError(errors.FAILED, f"{source} cannot be read: {error}") from None
        told = await self._all("settings.prepare", members, {"text": text})
        self._check_alike(told)
        try:
            for step in ("announce", "widen"):
                await self._all("settings.step", members, {"step": step})
            await self._until_heard(members)
        except ApiError:
            # Nodes that are lost meanwhile cannot return to the old settings. The error that counts is the first one.
            with contextlib.suppress(ApiError):
                await self._all("settings.step", members & self._group(), {"step": "undo"})
            raise
        before = await self._in_force()
        await self._all("settings.place", members, {})
        for step in ("settle", "end"):
            await self._all("settings.step", members, {"step": step})
        return {**next(iter(told.values())), "changed": await self._in_force() != before}

    async def _in_force(self) -> list[Any]:
        resolved = json.loads(await asyncio.to_thread((self.node.settings.run_dir / "resolved.json").read_bytes))
        return [resolved[name] for name in ("timers", "links", "nodes")]

    async def _until_heard(self, members: set[int]) -> None:
        """Return when every member hears every other one over the new links. Raise ApiError if that takes too long."""
        deadline = asyncio.get_running_loop().time() + HEARD_S
        here = {self.node.name_of(number) for number in members}
        while True:
            told = await self._all("settings.step", members, {"step": "heard"})
            silent = [
                f"{self.node.name_of(number)} does not hear {', '.join(unheard)}"
                for number, answer in sorted(told.items())
                if (unheard := [name for name in answer["silent"] if name in here])
            ]
            if not silent:
                return
            if asyncio.get_running_loop().time() >= deadline:
                text = (
                    f"over the new links {'; '.join(silent)}. All nodes go on with the old ones. "
                    f"Check the addresses and ports in {self._source()}, "
                    "and the firewalls"
                )
                raise ApiError(errors.REFUSED, text)
            await asyncio.sleep(POLL_S)

    # --- what a member does

    async def prepare(self, params: dict[str, Any]) -> dict[str, Any]:
        """Write the file with the new settings next to the current one. Return the new settings."""
        await self.admit(params)
        source, run_dir = self._source(), self.node.settings.run_dir
        given = run_dir / GIVEN
        await asyncio.to_thread(given.write_text, str(params.get("text", "")), "utf-8")
        text = await config("adopt", str(source), "--output", str(next_file(source)), str(given))
        await config("resolve", str(next_file(source)), "--output", str(run_dir / NEXT))
        await self.ask_messaging("settings.step", {"step": "check"})
        document: dict[str, Any] = json.loads(text)
        return document

    async def place(self, params: dict[str, Any]) -> dict[str, Any]:
        """Replace the configuration file, and what the daemons read at their next start."""
        source: Path = self._source()
        await asyncio.to_thread(replace_file, source)
        await config("resolve", str(source), "--output", str(self.node.settings.run_dir / "resolved.json"))
        return {}

    async def step(self, params: dict[str, Any]) -> dict[str, Any]:
        """Take one step of the change in messaging. At the step `settle`, this daemon also uses the new settings."""
        answer = await self.ask_messaging("settings.step", {"step": str(params.get("step", ""))})
        if params.get("step") == "settle":
            try:
                self.node.relist(load(self.node.settings.run_dir / "resolved.json"))
            except SettingsError as error:
                raise ApiError(errors.FAILED, str(error)) from None
        return answer
