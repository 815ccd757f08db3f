"""Tells at once that the unit or the process of a resource has ended, or that its unit has started.

Theory of operation. The news is only a reason to run the monitor, which alone judges the resource. So false news costs
one monitor, and missing news costs one interval.

* systemd keeps a link `invocation:UNIT` in `UNITS` for its journal, and removes it when the unit has become inactive or
  has failed. One inotify(7) descriptor watches all units (docs/internals/decisions/0021-exits-without-dbus.md).
  The end of a wrapper's part is news, too (`agents.runner.systemd.parts`).
* Agents that use `agents.sdk.Daemon` have a pid file with a known name. A pidfd becomes readable when that process
  ends.
* An ocf:vigil:Check with the parameter `link` gets the same news when that link is lost
(`agents.common.net.link_events`).

Other agents are not watched. Log rotation and packages restart their daemons, and nothing tells that from a crash.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from agents.common.linux import inotify, presence
from agents.common.linux.syscalls import pidfd_open
from agents.common.net.link_events import LinkEvents
from agents.runner.systemd.units import unit_name
from agents.types import AgentId, Standard

UNITS: Final = Path("/run/systemd/units")
MAX_PROCESSES: Final = 400
"""Maximum number of watched processes. Each needs a descriptor, and the daemon may have only 1024."""
_WEB_SERVER: Final = AgentId("ocf", "vigil", "WebServer")
_CHECK: Final = AgentId("ocf", "vigil", "Check")
_IN_NEW: Final = inotify.CREATE | inotify.MOVED_TO

_log = logging.getLogger("vigil.executor")


class ExitWatch:
    """Calls `ended` or `started` with the id of a watched resource. `rsctmp` is the folder of the agents' pid files."""

    def __init__(
        self, rsctmp: Path, ended: Callable[[str], None], started: Callable[[str], None], units: Path = UNITS
    ) -> None:
        self._rsctmp = rsctmp
        self._ended = ended
        self._started = started
        self._folder = units
        self._inotify: int | None = None
        self._refused = False
        self._links: dict[str, str] = {}
        self._parts: dict[str, set[str]] = {}
        self._interfaces = LinkEvents(ended)
        self._pids: dict[str, int] = {}
        self._pidfds: dict[str, int] = {}

    def watch(self, resource: str, agent: AgentId, link: str = "", parts: Iterable[str] = ()) -> None:
        """Watch a resource. Call this before each monitor: an earlier end is found by that, and a later one is told."""
        try:
            if agent.standard == Standard.SYSTEMD:
                self._links[resource] = f"invocation:{unit_name(agent.type)}"
                self._parts[resource] = {f"invocation:{each}" for each in parts}
                self._watch_units()
            elif agent == _CHECK and link:
                self._interfaces.watch(resource, link)
            elif agent.standard == Standard.OCF:
                self._watch_process(resource, agent)
        except FileNotFoundError, ProcessLookupError:
            pass  # There is no systemd, no pid file, or no process.
        except OSError as error:
            if not self._refused:
                _log.warning("a crash of %s is noticed only by its next monitor: %s", resource, error)
            self._refused = True

    def has_process(self, resource: str) -> bool:
        """Return whether a process of the resource is watched, and has not ended."""
        return resource in self._pidfds

    def forget(self, resource: str) -> None:
        self._links.pop(resource, None)
        self._parts.pop(resource, None)
        self._interfaces.forget(resource)
        self._pids.pop(resource, None)
        _close(self._pidfds.pop(resource, None))

    def close(self) -> None:
        for resource in list(self._pids):
            self.forget(resource)
        self._interfaces.close()
        _close(self._inotify)
        self._inotify = None

    def _watch_units(self) -> None:
        if self._inotify is not None or not presence.is_dir(self._folder):
            return
        descriptor = inotify.create()
        try:
            inotify.watch(descriptor, self._folder, inotify.DELETE | _IN_NEW)
        except OSError:
            os.close(descriptor)
            raise
        self._inotify = descriptor
        asyncio.get_running_loop().add_reader(descriptor, self._on_units, descriptor)

    def _on_units(self, descriptor: int) -> None:
        events = [(name, mask) for _, name, mask in inotify.read(descriptor)]
        added = {name for name, mask in events if mask & _IN_NEW}
        removed = {name for name, mask in events if not mask & _IN_NEW}
        overflow = "" in removed  # The kernel has dropped events.
        ended = [name for name, link in self._links.items() if overflow or removed & {link, *self._parts[name]}]
        for resource in ended:
            self._ended(resource)
        for resource in [name for name, link in self._links.items() if link in added]:
            self._started(resource)

    def _watch_process(self, resource: str, agent: AgentId) -> None:
        prefix = "vigil-" if agent == _WEB_SERVER else ""
        words = (self._rsctmp / f"{prefix}{agent.type}-{resource}.pid").read_bytes().split()
        # Other agents have files of this name too, but without the start time after the id.
        pid = int(words[0]) if len(words) == 2 and words[0].isdigit() and len(words[0]) < 10 else 0
        if not pid or pid == self._pids.get(resource):
            return
        self.forget(resource)
        if len(self._pidfds) < MAX_PROCESSES:
            descriptor = self._pidfds[resource] = pidfd_open(pid)
            self._pids[resource] = pid
            asyncio.get_running_loop().add_reader(descriptor, self._on_process, resource)

    def _on_process(self, resource: str) -> None:
        _close(self._pidfds.pop(resource))  # The id stays known, so a zombie is told only once.
        self._ended(resource)


def _close(descriptor: int | None) -> None:
    if descriptor is not None:
        asyncio.get_running_loop().remove_reader(descriptor)
        os.close(descriptor)
