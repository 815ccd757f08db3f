"""Separates an agent under test from the other processes and files of the machine.

Theory of operation. The test is process 1 of a PID namespace (pid_namespaces(7)). So an agent that kills by name, or
believes a stale pid file, reaches only processes of the test. The kernel ends all of them with the test. A user other
than root also needs a user namespace, and keeps the same id there.

Files and the network stay those of the machine, because the service needs them. For single rules, a temporary mount
namespace shows the files read-only, or /run as after a boot. Nothing is deleted or moved for that.

This protects against mistakes. It is no defence against a malicious agent.
"""

import contextlib
import ctypes
import os
import random
import struct
from collections.abc import Collection, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

from agents.common.linux import mount_table
from agents.common.linux.syscalls import by_library
from agents.runner.process import processes

RUN: Final = Path("/run")
_CLONE_FS, _NEW_MOUNTS, _NEW_USERS, _NEW_PIDS = 0x200, 0x20000, 0x10000000, 0x20000000
_BIND, _RECURSIVE, _SLAVE = 0x1000, 0x4000, 0x80000
_NO_SUID_DEVICES_PROGRAMS: Final = 0xE
_MOUNT_SETATTR, _AT_FDCWD, _AT_RECURSIVE, _READ_ONLY = 442, -100, 0x8000, 1


def obstacle() -> str:
    """Return why this process cannot `enter`; "" if it can. A child tries it."""
    if child := os.fork():
        number = _exit_code(child)
        return os.strerror(number) if number else ""
    try:
        enter()
    except OSError as error:
        os._exit(error.errno or 1)
    os._exit(0)


def enter() -> None:
    """Continue as process 1 of new namespaces. The calling process only waits, and ends with the same exit code."""
    user, group, first = os.geteuid(), os.getegid(), _unused_pid()
    _continue_in_child()  # The kernel gives no user namespace to a process with threads.
    by_library("unshare", _NEW_MOUNTS | _NEW_PIDS | (_NEW_USERS if user else 0))
    if user:
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_bytes(text.encode())
    _continue_in_child()
    _mount("none", "/", _RECURSIVE | _SLAVE)
    _mount("proc", "/proc", _NO_SUID_DEVICES_PROGRAMS, "proc")
    with contextlib.suppress(OSError):
        Path("/proc/sys/kernel/ns_last_pid").write_bytes(b"%d" % first)
    # systemctl refuses systemd's private socket if it cannot see the process behind it (systemd's ENVIRONMENT.md).
    os.environ["SYSTEMCTL_FORCE_BUS"] = "1"


def _unused_pid() -> int:
    """Return the start of a range of free ids. A pid file that the agent leaves then names no process outside."""
    limit = int(Path("/proc/sys/kernel/pid_max").read_bytes())
    low, high = max(pairwise(sorted((*processes(), limit))), key=lambda gap: gap[1] - gap[0])
    return low + int((high - low) * random.uniform(0.3, 0.5))


def _continue_in_child() -> None:
    if child := os.fork():
        os._exit(_exit_code(child))


def _exit_code(child: int) -> int:
    return abs(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))


@contextlib.contextmanager
def read_only(writable: Path) -> Iterator[None]:
    """Let programs that start meanwhile write only to one folder. Raise OSError before Linux 5.12."""
    with _own_mounts():
        _mount(writable, writable, _BIND)
        for path, flags, add, remove in ((b"/", _AT_RECURSIVE, _READ_ONLY, 0), (bytes(writable), 0, 0, _READ_ONLY)):
            change = struct.pack("=QQQQ", add, remove, 0, 0)
            by_library("syscall", _MOUNT_SETATTR, _AT_FDCWD, path, flags, change, ctypes.c_size_t(len(change)))
        yield


@contextlib.contextmanager
def run_without(hidden: Collection[Path]) -> Iterator[None]:
    """Show programs that start meanwhile a /run that lacks these of its folders."""
    with _own_mounts(), _opened(RUN) as real:
        _mount("tmpfs", RUN, 0, "tmpfs")
        RUN.chmod(0o755)
        for entry in Path(f"/proc/self/fd/{real}").iterdir():
            if RUN / entry.name not in hidden:
                with contextlib.suppress(FileNotFoundError, PermissionError):
                    _show(entry, RUN / entry.name)
        yield


def mounts_in(folder: Path) -> set[Path]:
    """Return the mount points at and below a folder."""
    return {path for path in map(Path, mount_table.read()) if path.is_relative_to(folder)}


def _show(entry: Path, place: Path) -> None:
    if entry.is_symlink():
        place.symlink_to(entry.readlink())
        return
    if entry.is_dir():
        place.mkdir()
    else:
        place.touch()
    _mount(entry, place, _BIND | _RECURSIVE)


@contextlib.contextmanager
def _own_mounts() -> Iterator[None]:
    with _opened(Path("/proc/self/ns/mnt")) as before:
        by_library("unshare", _NEW_MOUNTS)
        try:
            _mount("none", "/", _RECURSIVE | _SLAVE)
            yield
        finally:
            by_library("unshare", _CLONE_FS)  # setns(2) refuses while a thread shares the root folder.
            by_library("setns", before, _NEW_MOUNTS)


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _mount(source: Path | str, target: Path | str, flags: int, kind: str = "") -> None:
    by_library("mount", os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags), None)
