"""Tells at once that something has changed from which an agent derives its result.

As in `agents.runner.exit_watch`, the news is only a reason to run a monitor.

* ocf:vigil:Notify reads an address or a file, links, and the files with the results of checks.
* ocf:vigil:TrackFile reads files. Their folders are watched, because files are often replaced.
* The agents with a keeper read its verdict and its news.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from agents.common.linux import inotify
from agents.common.net.link_events import LinkEvents
from agents.runner.inline_monitors import KEEPERS
from agents.types import AgentId

VERDICT_DELAY_S: Final = 0.5
"""A failed primary withdraws its score, and is demoted at once. That would have to wait for a running monitor."""
_NOTIFY: Final = AgentId("ocf", "vigil", "Notify")
_TRACK_FILE: Final = AgentId("ocf", "vigil", "TrackFile")
_KEPT: Final = frozenset(AgentId("ocf", "vigil", each.type) for each in KEEPERS)
_CHANGES: Final = inotify.CLOSE_WRITE | inotify.MOVED_TO | inotify.MOVED_FROM | inotify.DELETE


class InputWatch:
    """Calls `changed` with the id of a watched resource. `rsctmp` is the folder of the agents' files."""

    def __init__(self, rsctmp: Path, changed: Callable[[str], None]) -> None:
        self._rsctmp = rsctmp
        self._changed = changed
        self._network = LinkEvents(changed, addresses=True)
        self._inotify: int | None = None
        self._paths: dict[str, list[Path]] = {}
        self._files: dict[str, set[tuple[int, str]]] = {}
        self._delayed: dict[str, asyncio.TimerHandle | None] = {}

    def watch(self, resource: str, agent: AgentId, parameters: Mapping[str, str]) -> None:
        """Watch the inputs of a resource. What cannot be watched is left to the monitor's interval."""
        if agent == _TRACK_FILE:
            entries = parameters.get("files", "").split(";")
            self._watch_files(resource, [Path(" ".join(each.split()[1:])) for each in entries])
        elif agent in _KEPT:
            self._delayed.setdefault(resource)
            files = f"{agent.type}-{resource.partition(':')[0]}"
            self._watch_files(resource, [self._rsctmp / f"{files}.{each}" for each in ("verdict", "news")])
        elif agent == _NOTIFY:
            checks = (self._rsctmp / f"Check-{each.partition(':')[0]}" for each in parameters.get("checks", "").split())
            self._watch_files(resource, [*checks, Path(parameters.get("file", ""))])
            address = parameters.get("address", "")
            with suppress(OSError, ValueError):
                self._network.watch(
                    resource, parameters.get("links", ""), ip_address(address).packed if address else b""
                )

    def has_files(self, resource: str) -> bool:
        """Return whether all files of a resource are watched."""
        return resource in self._paths

    def forget(self, resource: str) -> None:
        self._paths.pop(resource, None)
        self._files.pop(resource, None)
        self._network.forget(resource)
        if timer := self._delayed.pop(resource, None):
            timer.cancel()

    def close(self) -> None:
        for resource in list(self._delayed):
            self.forget(resource)
        self._network.close()
        if self._inotify is not None:
            asyncio.get_running_loop().remove_reader(self._inotify)
            os.close(self._inotify)
            self._inotify = None

    def _watch_files(self, resource: str, paths: list[Path]) -> None:
        if self._paths.get(resource) == paths:  # The daemon's loop should not ask the disk at each monitor.
            return
        self._paths[resource], self._files[resource] = paths, set()
        for path in filter(Path.is_absolute, paths):
            try:
                self._files[resource].add((inotify.watch(self._descriptor(), path.parent, _CHANGES), path.name))
            except OSError:
                self._paths.pop(resource, None)

    def _descriptor(self) -> int:
        if self._inotify is None:
            self._inotify = inotify.create()
            asyncio.get_running_loop().add_reader(self._inotify, self._on_files, self._inotify)
        return self._inotify

    def _on_files(self, descriptor: int) -> None:
        events = {(folder, name) for folder, name, _ in inotify.read(descriptor)}
        if is_unsure := not all(name for _, name in events):  # A folder has gone, or the kernel has dropped events.
            self._paths.clear()
        for resource in [name for name, files in self._files.items() if is_unsure or files & events]:
            if resource not in self._delayed:
                self._changed(resource)
            elif self._delayed[resource] is None:
                self._delayed[resource] = asyncio.get_running_loop().call_later(VERDICT_DELAY_S, self._tell, resource)

    def _tell(self, resource: str) -> None:
        self._delayed[resource] = None
        self._changed(resource)
