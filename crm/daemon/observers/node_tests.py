"""Probes this machine's networks, disks and ability to start a process. `crm.health.node_health` judges the outcomes.

Theory of operation. Each probe has a thread of its own, which begins before any fault. So a disk that hangs holds up
no other probe, and a machine that cannot start a thread can still say so.
"""

import errno
import json
import os
import queue
import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from functools import partial
from ipaddress import ip_address
from pathlib import Path, PurePath
from typing import Any, Final

from agents.checks.disk_space import LOST, is_read_only_on_purpose
from agents.common.foreign_text import unescape_path
from agents.common.linux import mount_table, writability
from agents.common.linux.mount_table import Mount
from agents.common.process import programs
from agents.common.process.daemon_thread import errand
from agents.storage.drbd import local_disk
from crm.cib.records.node_faults import Kind
from crm.daemon.base.own_thread import in_own_thread
from crm.daemon.observers import routing
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.routes import Routing
from crm.health.node_health.tracker import Outcome, Result, Target
from messaging.links.interface_probe import Check, InterfaceProbe, Reach, interface_for
from messaging.links.witness_probe import kernel_tables

_REMOTE: Final = ("nfs", "cifs", "smb", "fuse", "ceph", "9p", "virtiofs", "autofs")
_EXHAUSTED: Final = (errno.EAGAIN, errno.ENOMEM, errno.ENFILE)
_DAMAGED: Final = (*LOST, errno.EUCLEAN, errno.EBADMSG)
_WRITES: Final = 4
"""The field with the completed writes in a block device's `stat` (Linux's Documentation/block/stat.rst)."""
_REACHES: Final = {
    Reach.ANSWERED: (Result.PASSED, ""),
    Reach.LINKED: (Result.LINKED, ""),
    Reach.DOWN: (Result.FAILED, "{} has no carrier"),
    Reach.GATEWAY_LOST: (Result.SILENT, "the gateway on {} does not answer"),
    Reach.NOBODY: (Result.UNSURE, "no machine on {} answers"),
}


class _Lane:
    """A thread that does one piece of work after the other. Nobody joins it, because it may hang for ever."""

    def __init__(self) -> None:
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        threading.Thread(target=self._run, name="probe", daemon=True).start()

    async def call[T](self, work: Callable[[], T]) -> T:
        run, result = errand(work)
        self._work.put(run)
        return await result

    def close(self) -> None:
        self._work.put(None)

    def _run(self) -> None:
        for run in iter(self._work.get, None):
            run()


class NodeTests:
    """The probes of a real machine. The simulator replaces this class."""

    def __init__(self, run_dir: Path) -> None:
        self._resolved = run_dir / "resolved.json"
        self._lanes: dict[object, _Lane] = {}
        self._interfaces: dict[str, InterfaceProbe] = {}
        self._routes = routing.RouteReader()
        self._members: frozenset[str] = frozenset()
        self._addresses: frozenset[str] = frozenset()
        self._mounts: dict[str, Mount] = {}
        self._counters: dict[str, Path] = {}
        self._written: frozenset[str] = frozenset()
        """The mount points on which a service must write."""
        self._below_volumes: set[str] = set()

    @staticmethod
    async def beside[T](work: Callable[[], T]) -> T:
        """Return the result of long work on a tree of its own. Raise RuntimeError if no thread can start."""
        return await in_own_thread(work)

    async def locate(
        self, kind: Kind, requirements: Collection[Requirement], mounted: Collection[str]
    ) -> dict[Requirement, str | None]:
        """Return the interface or mount point of requirements. None: it is not to be probed.

        A requirement is left out if its place cannot be found now. `mounted`: the mount points of the cluster.
        """
        if kind is Kind.PROCESS or not requirements:
            return dict.fromkeys(requirements, "")
        work = self._networks if kind is Kind.NETWORK else partial(self._disks, mounted)
        return await self._lane(kind).call(partial(work, requirements))

    async def read_routes(self, interfaces: Collection[str]) -> dict[str, Routing]:
        """Return the present routes of some interfaces."""
        question = frozenset(interfaces), self._members | self._addresses
        if not interfaces:
            return {}
        if (known := self._routes.recall(question)) is not None:
            return known
        return await self._lane(Kind.ROUTE).call(partial(self._routes.read, question))

    async def probe(self, target: Target) -> Outcome:
        """Return the outcome of one attempt. That may take for ever."""
        attempts = {Kind.NETWORK: self._ask, Kind.DISK: self._write, Kind.PROCESS: _start}
        return await self._lane(target).call(partial(attempts[target.kind], target.item))

    def progress(self, target: Target) -> str:
        """Return a text that changes whenever the disk of a target completes a write. "" if that is not known."""
        with suppress(OSError, KeyError, IndexError):
            return self._counters[target.item].read_text(encoding="ascii").split()[_WRITES]
        return ""

    def keep(self, targets: Collection[Target]) -> None:
        """End the threads of all other targets."""
        for target in [each for each in self._lanes if isinstance(each, Target) and each not in targets]:
            self._lanes.pop(target).close()
            self._interfaces.pop(target.item, None)

    def _lane(self, key: object) -> _Lane:
        if key not in self._lanes:
            self._lanes[key] = _Lane()
        return self._lanes[key]

    # --- networks ----------------------------------------------------------------------------------------------------

    def _networks(self, requirements: Collection[Requirement]) -> dict[Requirement, str | None]:
        self._members = frozenset(_members(json.loads(self._resolved.read_bytes())))
        self._addresses = frozenset(each.place for each in requirements)
        if any(ip_address(each).is_loopback for each in self._members):  # A trial on one machine has no cable.
            return dict.fromkeys(requirements)
        tables = kernel_tables()
        return {each: found for each in requirements if (found := interface_for(tables, each.place, each.nic))}

    def _ask(self, interface: str) -> Outcome:
        probe = self._interfaces[interface] = self._interfaces.get(interface) or InterfaceProbe(interface)
        return judge_check(probe.ask(self._members, self._addresses), interface)

    # --- disks -------------------------------------------------------------------------------------------------------

    def _disks(self, mounted: Collection[str], requirements: Collection[Requirement]) -> dict[Requirement, str | None]:
        """Return one mount point for each file system, although it may be mounted in several places.

        A volume gets the device below DRBD instead.
        """
        mounts, moving = mount_table.read(), {*mounted, *map(os.path.realpath, mounted)}
        on = {each: _find_mount(each, mounts, moving) for each in requirements if not each.volume}
        below = {each: local_disk.find(each.volume) for each in requirements if each.volume}
        chosen: dict[str, Mount] = {}
        for mount in sorted(filter(None, on.values()), key=lambda each: (not each.writable, len(each.point))):
            chosen.setdefault(mount.device, mount)
        self._mounts = self._mounts | {each.point: each for each in chosen.values()}
        self._counters = {each.point: _counters_of(each) for each in chosen.values()}
        self._counters |= {disk: local_disk.statistics(disk) for disk in below.values() if disk}
        self._written = frozenset(chosen[mount.device].point for each, mount in on.items() if mount and each.writes)
        self._below_volumes.update(filter(None, below.values()))
        return below | {each: mount and chosen[mount.device].point for each, mount in on.items()}

    def _write(self, point: str) -> Outcome:
        try:
            if point in self._below_volumes:
                local_disk.probe(point)
            else:
                _write_block(self._mounts[point])
        except OSError as error:
            if error.errno == errno.EROFS:
                return self._judge_read_only(point)
            if error.errno in _DAMAGED:
                return Outcome(Result.FAILED, f"the disk of {point} fails: {error.strerror}")
            return Outcome(Result.UNKNOWN)
        return Outcome(Result.PASSED)

    def _judge_read_only(self, point: str) -> Outcome:
        with suppress(OSError):
            if point not in self._below_volumes and is_read_only_on_purpose(point, os.statvfs(point)):
                failure = Outcome(Result.FAILED, f"{point} is mounted read-only", remounted=True)
                return failure if point in self._written else Outcome(Result.PASSED)
        return Outcome(Result.FAILED, f"the disk of {point} has become read-only")


def judge_check(check: Check, interface: str) -> Outcome:
    result, cause = _REACHES[check.reach]
    if result is Result.UNSURE and check.neighbours:
        cause = "no gateway on {} answers"
    return Outcome(result, cause.format(interface), check.neighbours)


def _members(resolved: Any) -> Iterable[str]:
    """Yield the addresses of all members, on all links."""
    for host in (end["host"] for node in resolved["nodes"] for end in node["endpoints"]):
        with suppress(ValueError):  # a serial line
            yield str(ip_address(resolved.get("hosts", {}).get(host, host)))


def _find_mount(requirement: Requirement, mounts: Mapping[str, Mount], moving: Collection[str]) -> Mount | None:
    """Return None for a folder that the cluster mounts, and for a read-only one that the service need not write."""
    real = os.path.realpath(unescape_path(requirement.place))
    if any(PurePath(path).is_relative_to(point) for path in (requirement.place, real) for point in moving):
        return None
    mount = mount_table.of(mounts, real)
    return mount if mount and (mount.writable or requirement.writes) else None


def _counters_of(mount: Mount) -> Path:
    """Return the statistics of a mount's block device. Btrfs has a number of its own, so its source counts."""
    device = mount.device
    if device.startswith("0:") and mount.source.startswith("/dev/"):
        with suppress(OSError):
            number = Path(mount.source).stat().st_rdev
            device = f"{os.major(number)}:{os.minor(number)}"
    return Path("/sys/dev/block", device, "stat")


def _write_block(mount: Mount) -> None:
    """Write one block to a file without a name, and flush it. So no mirror and no backup sees the probe."""
    if mount.kind.startswith(_REMOTE):  # Other machines would see a file. This question reaches the server, too.
        os.statvfs(mount.point)
        return
    writability.write_block(Path(mount.point))


def _start(_: str) -> Outcome:
    try:
        # The tracker judges a test that hangs, so this one must not end by itself.
        ended = programs.run_raw(("/bin/true",), env={}, limit_s=programs.WORK_S)
    except OSError as error:
        if error.errno in (*_EXHAUSTED, *_DAMAGED):
            return Outcome(Result.FAILED, f"no process can be started: {error.strerror}")
        return Outcome(Result.UNKNOWN)
    return Outcome(Result.UNKNOWN if ended.returncode else Result.PASSED)
