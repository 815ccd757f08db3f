"""Keeps systemd from ending virtual machines and containers at a shutdown before the cluster has stopped them.

Theory of operation. Each guest runs in a scope of its own, which systemd would end at once. `libvirt-guests` would shut
the machines down, and without libvirtd none could migrate. So a target in /run is ordered after all these, and before
the daemon. A drop-in for a prefix covers all scopes (systemd.unit(5)), whoever has started them.

The daemon's own unit cannot have this order. It would delay the boot, because `libvirt-guests` waits for the time
server, which may be a guest. And no scope could begin during `systemctl stop vigild`. Only a shutdown stops a target.
"""

import asyncio
import logging
import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.process import run_process
from agents.types import Operation

LIMIT_MS: Final = 20_000
"""Time for one call of systemctl."""
_SYSTEMD: Final = Path("/run/systemd")
_log = logging.getLogger("vigil.executor")


@dataclass(frozen=True, slots=True)
class Guests:
    """A kind of guests. It counts if one of `programs` is installed, and a resource has one of `agents` (none: any)."""

    target: str
    programs: tuple[str, ...]
    agents: tuple[str, ...]
    scopes: tuple[str, ...]
    services: tuple[str, ...]

    def write(self) -> None:
        after = " ".join(f"{name}.service" for name in self.services)
        files = {f"{prefix}-.scope.d/50-vigil.conf": f"Before={self.target}" for prefix in self.scopes}
        files[self.target] = f"Description=Guests of Vigil\nAfter={after}\nBefore=vigild.service vigil-remote.service"
        for name, text in files.items():
            path = _SYSTEMD / "system" / name
            path.parent.mkdir(exist_ok=True)
            path.write_text(f"[Unit]\n{text}\n", encoding="ascii")
            path.chmod(0o644)

    def have_scopes(self) -> bool:
        return any(any(_SYSTEMD.glob(f"transient/{prefix}-*.scope")) for prefix in self.scopes)


KINDS: Final = (
    Guests(
        "vigil-machines.target",
        ("virsh",),
        ("VirtualDomain", "VirtualMachine"),
        ("machine",),
        ("libvirtd", "libvirt-guests", "virtqemud", "virtnetworkd", "virtstoraged", "virtlogd", "virtlockd"),
    ),
    # Units and scripts run containers, too.
    Guests(
        "vigil-containers.target",
        ("podman", "docker"),
        (),
        ("libpod", "docker"),
        ("podman-restart", "docker", "containerd"),
    ),
)
_SERVICES: Final = frozenset(f"{name}.service" for kind in KINDS for name in kind.services)
OUT_OF_TURN: Final = '$([ "$("$0" is-system-running)" != stopping ] || echo --job-mode=ignore-dependencies)'
"""Shell words for the stop of a unit that `outlives_daemon`. Otherwise the two would wait for each other."""


def outlives_daemon(unit: str) -> bool:
    """Return whether a shutdown stops a unit only after the daemon. Sockets and paths come before basic.target."""
    return unit in _SERVICES or unit.endswith((".socket", ".path"))


class ShutdownOrder:
    """Sets the order before the first operation that needs it. It does nothing outside the unit of a daemon."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self._missing = list(KINDS) if runs_as_unit() else []
        self._busy = asyncio.Lock()

    async def prepare(self, operation: Operation) -> None:
        path = self._environment.get("PATH")
        for kind in [each for each in self._missing if not each.agents or operation.agent.type in each.agents]:
            if any(shutil.which(name, path=path) for name in kind.programs):
                async with self._busy:
                    if kind in self._missing:
                        await self._set(kind)
                        self._missing.remove(kind)

    async def _set(self, kind: Guests) -> None:
        try:
            kind.write()
            await self._systemctl("start", "--job-mode=ignore-dependencies", kind.target)
            if kind.have_scopes():  # Only new units read their drop-ins by themselves.
                await self._systemctl("daemon-reload")
        except OSError as error:
            _log.warning("a shutdown may end guests before the cluster does: %s: %s", kind.target, error)

    async def _systemctl(self, *words: str) -> None:
        program = shutil.which("systemctl", path=self._environment.get("PATH")) or "systemctl"
        ended = await run_process((program, *words), self._environment, LIMIT_MS)
        if ended.code != 0:
            raise OSError(ended.stderr.decode(errors="replace").strip() or "systemctl does not answer")


def runs_as_unit() -> bool:
    """Return whether this process belongs to the unit of a daemon."""
    try:
        groups = Path("/proc/self/cgroup").read_text(encoding="utf-8")
    except OSError:
        return False
    return presence.is_dir(_SYSTEMD / "system") and re.search(r"/(vigild|vigil-remote)\.service\b", groups) is not None
