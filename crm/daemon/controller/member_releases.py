"""Knows the release of each node and of each keeper, for the gate of mixed versions (`crm.admin.verbs.version_gate`).

Theory of operation. Releases can have the same feature set, so the join does not tell them. Each crm process is asked
once, since an upgrade starts a new one. The answers are kept on disk, because a node that is off returns with the
release that it had.
"""

import asyncio
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol

from agents.common.version import VERSION
from crm.config import releases
from crm.daemon.base.saved_state import SavedValues

if TYPE_CHECKING:
    from crm.core.controller.core import Controller
    from crm.daemon.base.peers import Peers
    from crm.daemon.base.settings import DaemonSettings
    from messaging.types import View

FILE: Final = "releases.json"
ANSWER_S: Final = 1.0
PAUSE_S: Final = 0.5
"""Least time between two rounds of questions."""
_UNNAMED: Final = "0"
"""Stands for the release of a program that tells none. It is older than each release, so it is reported."""


class ReleasesHost(Protocol):
    """What this part needs of its node."""

    settings: DaemonSettings
    controller: Controller
    peers: Peers
    changed: asyncio.Condition

    def name_of(self, node_id: int, /) -> str: ...


class MemberReleases:
    """`last`: the last known release of each node."""

    def __init__(self, node: ReleasesHost) -> None:
        self.last: dict[str, str] = {}
        self._node = node
        self._view: View | None = None
        self._told = {node.settings.node_id: VERSION}
        self._answers: dict[int, tuple[str, str]] = {}
        """By member: the id of the crm process that has answered last, and its release."""

    async def present(self) -> dict[str, str]:
        """Return the release of each member that answers."""
        node, unasked = self._node, self._unasked()
        told, view, facts = self._told, self._view, node.controller.facts()

        async def take(member: int, answer: dict[str, str]) -> None:
            told[member] = answer.get("release", _UNNAMED)
            if node.controller.view is view:  # Otherwise a later process may have answered.
                self._answers[member] = facts[member].crm_id, told[member]

        await node.peers.ask_all(unasked, "describe", {}, ANSWER_S, take=take)
        found = {node.name_of(member): release for member, release in sorted(told.items())}
        self.last |= found
        return found

    async def remember(self) -> None:
        """Ask each new member, also if no client wants to know, and keep the answers on disk."""
        file = SavedValues(self._node.settings.state_dir / FILE)
        saved = {name: each for name, each in (await asyncio.to_thread(file.load)).items() if isinstance(each, str)}
        self.last = saved | self.last

        def has_work() -> bool:
            return bool(self._unasked()) or self.last != saved

        while True:
            async with self._node.changed:
                await self._node.changed.wait_for(has_work)
            await self.present()
            if self.last != saved:
                saved = dict(self.last)
                await asyncio.to_thread(file.save, saved)
            await asyncio.sleep(PAUSE_S)

    def older_keepers(self) -> dict[str, dict[str, str]]:
        """Return the releases of the keepers that have outlived an upgrade of their node, by resource and node."""
        found: dict[str, dict[str, str]] = {}
        for member, release in sorted(self._told.items()):
            for resource, its in keepers(self._node.controller.attributes.unwritten(str(member))):
                if releases.is_older(its, release):
                    found.setdefault(resource, {})[self._node.name_of(member)] = its
        return found

    def _unasked(self) -> list[int]:
        controller = self._node.controller
        if self._view is not controller.view:
            self._view, self._told = controller.view, {self._node.settings.node_id: VERSION}
        if self._view is None or not controller.synced:
            return []
        for member in self._answers.keys() & (self._view.group - self._told.keys()):
            crm_id, release = self._answers[member]
            if crm_id == controller.facts()[member].crm_id:
                self._told[member] = release
        return sorted(self._view.group - self._told.keys())


def keepers(attributes: Mapping[str, str | None]) -> Iterator[tuple[str, str]]:
    """Yield the resource and the release of each running keeper, from the private attributes of its node."""
    for name, value in attributes.items():
        resource = name.removesuffix("-report")
        with suppress(ValueError, KeyError, TypeError):  # Anybody can set an attribute.
            if resource != name and (report := json.loads(value or ""))["running"]:
                yield resource, str(report.get("release") or _UNNAMED)
