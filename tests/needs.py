"""What a test may need besides Python, and whether this machine has it.

    @pytest.mark.needs("root", "nginx", "ocf:heartbeat:IPaddr2", "/usr/share/pacemaker", "../shared/conformance")

A need is one of `CAPABILITIES`, an OCF agent, a commit of the git history ("commit:ac50b573"), a path (absolute, or
from the root of the checkout), or a program.
"""

import os
import platform
import re
import shutil
import subprocess
from collections.abc import Callable
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
EMULATOR_KERNEL = Path(os.environ.get("VIGIL_EMULATOR_KERNEL", "/var/cache/vigil/kernel"))


def program(name: str) -> str:
    """Return the path of a program, or an empty text. An ordinary user's PATH lacks the folders of servers."""
    return shutil.which(name) or shutil.which(name, path="/usr/sbin:/sbin") or ""


def browser() -> str:
    return program("chromium-headless-shell") or program("chromium")


def boothd() -> str:
    return os.environ.get("VIGIL_BOOTHD") or program("/var/cache/vigil/booth/boothd") or program("boothd")


def _namespaces() -> bool:
    from crm.shell.lab import isolation
    from crm.shell.lab.layout import Isolation

    return isolation.choose("auto").isolation is Isolation.MACHINE


def _systemd() -> bool:
    from crm.shell.lab import systemd_init

    return has("root") and not systemd_init.why_not()


def _emulator() -> bool:
    programs = ("qemu-system-x86_64", "busybox", "modprobe", "ipvsadm")
    return platform.machine() == "x86_64" and EMULATOR_KERNEL.is_dir() and all(map(program, programs))


def _booth() -> bool:
    """booth 1.0 of Debian 12 never starts on Linux 6.9 or newer. `.ci/newer-booth` installs another one."""
    said = boothd() and subprocess.run([boothd(), "--version"], capture_output=True, text=True, check=False).stdout
    found = re.search(r"(\d+)\.(\d+)", said)
    return found is not None and (int(found[1]), int(found[2])) >= (1, 2)


CAPABILITIES: dict[str, Callable[[], object]] = {
    "root": lambda: os.geteuid() == 0,
    "namespaces": _namespaces,
    "systemd": _systemd,
    "loop devices": lambda: os.access("/dev/loop-control", os.W_OK),
    "IPv6": Path("/proc/net/if_inet6").exists,
    "emulator": _emulator,
    "chromium": browser,
    "booth 1.2": _booth,
}


OUTSIDE = ("../shared/", "commit:")
"""The needs that no installation can provide: the large outside sets, and the history that a shallow clone lacks."""


def _commit(name: str) -> bool:
    words = ["git", "cat-file", "-e", f"{name}^{{commit}}"]
    return has("git") and subprocess.run(words, cwd=ROOT, capture_output=True, check=False).returncode == 0


@cache
def has(need: str) -> bool:
    if need in CAPABILITIES:
        return bool(CAPABILITIES[need]())
    if need.startswith("commit:"):
        return _commit(need.removeprefix("commit:"))
    if need.startswith("ocf:"):
        return Path("/usr/lib/ocf/resource.d", *need.split(":")[1:]).exists()
    return os.access(ROOT / need, os.F_OK) if "/" in need else bool(program(need))
