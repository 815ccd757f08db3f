"""A machine whose process 1 is a real systemd, for tests: namespaces, and the host's file system with everything
written to it kept in memory.

    with SystemdMachine(tmp_path) as machine:
        machine.write("/run/systemd/system/counter.service", "...")
        machine.run("systemctl", "start", "counter")

The machine ends with its process 1, which ends with the `with`. Kernel settings are the host's and are read-only
inside.
"""

import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import evidence

from crm.shell.lab import systemd_init
from crm.shell.lab.cluster import wait_for

ROOT = Path(__file__).resolve().parents[3]
SYSTEMD = Path("/lib/systemd/systemd")
BOOT_LIMIT_S = 120.0
NAMESPACES = ("--pid", "--mount", "--uts", "--ipc", "--net", "--cgroup")

_BOOT = r"""
set -e
folder=$1 systemd=$2 system=$3
shift 3
mount --make-rprivate /
mountpoint -q "$folder" || mount -t tmpfs tmpfs "$folder"
mkdir -p "$folder/upper" "$folder/work" "$folder/root"
mount -t overlay overlay -o "lowerdir=$system,upperdir=$folder/upper,workdir=$folder/work" "$folder/root"
cd "$folder/root"
mount -t proc proc proc
mount -o bind,ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
if [ "$system" = / ]; then
    mount -t tmpfs tmpfs sys/fs/cgroup
    mkdir sys/fs/cgroup/systemd
    mount -t cgroup -o none,name=systemd cgroup sys/fs/cgroup/systemd
else  # systemd 256 and newer refuse version 1
    mount -t cgroup2 cgroup2 sys/fs/cgroup
fi
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
mount --rbind /dev dev
# The programs, wherever they are: on a file system of their own, or in a folder that has just been covered.
for program in "$@"; do
    mkdir -p "$folder/root$program"
    mount --bind "$program" "$folder/root$program"
done
mkdir -p run/old run/systemd/system
# Devices and terminals are the host's business. So are its timers: they would start jobs in a test that runs at midnight.
for unit in systemd-udevd.service systemd-udev-trigger.service systemd-logind.service getty.target timers.target; do
    ln -s /dev/null "run/systemd/system/$unit"
done
# Each `systemctl daemon-reload` would run some fifteen generators. No unit of the tests comes from one.
mkdir run/systemd/system-generators
for generator in lib/systemd/system-generators/*; do
    ln -s /dev/null "run/systemd/system-generators/${generator##*/}"
done
pivot_root . run/old
umount -l run/old
export container=test
exec "$systemd" --system --unit=basic.target --show-status=0 --log-target=journal
"""


@dataclass
class SystemdMachine(evidence.Witness):
    folder: Path
    pid: int = 0
    _outer: subprocess.Popen[bytes] | None = field(default=None, repr=False)
    _groups: tuple[Path, ...] = field(default=(), repr=False)
    kept: list[evidence.Section] | None = None
    system: Path = Path("/")
    """The root folder of the operating system."""
    lasting: bool = False
    """Whether its files survive a power cut, for `boot`."""
    limit_s: float = 240
    """The time for one command."""

    def __enter__(self) -> Self:
        evidence.call(self)
        root = self.folder / "machine"
        root.mkdir()
        if self.lasting:
            subprocess.run(["mount", "-t", "tmpfs", "tmpfs", root], check=True)
        self.boot()
        return self

    def boot(self) -> None:
        root, self.pid = self.folder / "machine", 0
        self._groups = systemd_init.groups(f"-test-{os.getpid()}-{self.folder.name}")
        if self.system != Path("/"):
            self._groups = self._groups[-1:]  # It sees only version 2.
        unshare = ["unshare", *NAMESPACES, "--fork", "--kill-child", "sh", "-c", _BOOT, "sh", str(root), str(SYSTEMD)]
        unshare.append(str(self.system))
        unshare += sorted({str(ROOT), sys.prefix, sys.base_prefix} - {"/usr"})
        with (self.folder / "boot.log").open("wb") as log:
            self._outer = subprocess.Popen(
                [*systemd_init.join(self._groups), *unshare], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        try:
            self.wait(self._booted, "systemd has not booted", BOOT_LIMIT_S)
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.kept = self.words() if error is not None and self.pid else []
        self.cut_power()
        if self.lasting:
            subprocess.run(["umount", "--lazy", self.folder / "machine"], check=False)
        shutil.rmtree(self.folder / "machine", ignore_errors=True)

    def cut_power(self) -> None:
        """Kill process 1, and with it everything in the machine."""
        if self.pid and not self.gone():
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
        if self._outer is not None:
            if not self.pid:
                self._outer.kill()
            self._outer.wait()
        deadline = time.monotonic() + 10
        while any(each.is_dir() for each in self._groups) and time.monotonic() < deadline:
            systemd_init.leave(self._groups)

    def _booted(self) -> bool:
        assert self._outer is not None
        assert self._outer.poll() is None, f"no machine: {(self.folder / 'boot.log').read_text()}"
        if not self.pid:
            children = Path(f"/proc/{self._outer.pid}/task/{self._outer.pid}/children").read_text().split()
            if not children or not Path(f"/proc/{children[0]}/comm").read_text().startswith("systemd"):
                return False
            self.pid = int(children[0])
        return self.run("systemctl", "is-active", "basic.target", check=False).stdout == "active\n"

    def gone(self) -> bool:
        """Whether the machine has switched itself off."""
        return self._outer is not None and self._outer.poll() is not None

    def command(self, *words: str) -> list[str]:
        """Return the command line with which the host runs these words in the machine."""
        enter = ["nsenter", "--target", str(self.pid), "--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup", "--"]
        return [*systemd_init.log_in(self._groups), *enter, *words]

    def run(self, *command: str, check: bool = True, **options: Any) -> subprocess.CompletedProcess[str]:
        ran = subprocess.run(
            self.command(*command),
            capture_output=True,
            text=True,
            check=False,
            cwd="/",
            timeout=self.limit_s,
            **options,
        )
        assert not check or ran.returncode == 0, f"{' '.join(command)}: {ran.returncode} {ran.stdout}{ran.stderr}"
        return ran

    def path(self, inside: str) -> Path:
        """Return the host's path for a file of the machine."""
        return Path(f"/proc/{self.pid}/root{inside}")

    def write(self, inside: str, text: str, mode: int = 0o644) -> None:
        path = self.path(inside)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)

    @staticmethod
    def wait(condition: Any, what: str, limit_s: float = 90.0) -> None:
        wait_for(condition, limit_s, what)

    def last_words(self) -> list[evidence.Section]:
        units = self.run("systemctl", "--no-pager", "list-units", "--failed", check=False).stdout
        sources = ("_TRANSPORT=journal", "+", "_TRANSPORT=stdout", "+", "_TRANSPORT=syslog")  # not the host's kernel
        journal = self.run("journalctl", "--no-pager", "-n", str(evidence.LOG_LINES), *sources, check=False).stdout
        return [("machine: failed units", units), ("machine: journal", journal)]
