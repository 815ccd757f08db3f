"""Describes what an inspection would find, without starting a program. The daemon runs this in a thread.

Theory of operation. An inspection needs a new Python, and often further programs. It finds the same as last time while
its inputs are the same. So the daemon compares the inputs in each round, and starts the inspection when they differ.

Only kinds whose inputs can all be listed are described. Those of a unit include the open files of its processes, and
those of other databases include name servers, so they are inspected in each round. A description may change without
need, which costs one inspection. It must change with each input: if an inspection gets a new one, add it here.
"""

import os
import shutil
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.checks.check import Check, Result, Topic, stamps
from agents.common import known_agents
from agents.common.net import garp
from agents.common.net.local_addresses import SIOCGIFFLAGS, ask_interface

_OF_THE_MACHINE: Final = (
    *("/etc/passwd", "/etc/group", "/etc/ld.so.cache", "/usr/lib/locale", "/etc/sysconfig/postgresql"),
    *("/etc/systemd/system", "/run/systemd/generator"),
    *("/var/lib/dpkg/status", "/var/lib/rpm/rpmdb.sqlite", "/var/lib/rpm/Packages", "/var/lib/rpm/Packages.db"),
)
"""These change with users, libraries, locales, units and packages."""


def describe(check: Check, last: Result) -> object | None:
    """Return a value that changes with the inputs of a check. None: they are not all known.

    `check` has all that the daemon gives to an inspection. `last` is its last result, which names its files.
    """
    with suppress(OSError, ValueError):  # The inspection says what is wrong.
        if check.kind == Topic.ADDRESS and (network := _describe_network(check)):
            return check, network
        if check.kind == Topic.DATABASE and (files := _describe_postgresql(check, last)):
            return check, files
    return None


def _describe_network(check: Check) -> object | None:
    """Return the addresses in the kernel's order, which tells the machine's own ones, and the interfaces."""
    given = check.given
    if given.get("by_provider") or (given["active"] and (given["servers"] or given["programs"])):
        return None  # The inspection also reads routes, or the sockets of processes.
    links = {name: (index, ask_interface(name, SIOCGIFFLAGS)) for index, name in socket.if_nameindex()}
    if given["nic"] and given["nic"] not in links:  # It may be an alternative name.
        return None
    addresses = [each for family in (socket.AF_INET, socket.AF_INET6) for each in garp.address_entries(family)]
    return links, addresses, shutil.which("ip")


def _describe_postgresql(check: Check, last: Result) -> object | None:
    """Return the versions of a running server's settings, and of all files that it has loaded."""
    given = check.given
    if given["wizard"] != known_agents.POSTGRESQL.wizard or given["by_name"] or "test" in given or not last.folders:
        return None
    if last.has_tried_start:
        return None
    data = Path(last.folders[0]).parent
    own = (data, data / "postgresql.auto.conf", data / "pg_tblspc")
    pid = _read_pid(data / "postmaster.pid")
    paths = {*last.stamps, *_OF_THE_MACHINE, *map(str, own), *_list_loaded(pid)}
    # The server needs the right to enter these folders. It keeps writing pg_control, so only its existence counts.
    above = {folder for each in (*map(Path, last.stamps), data / "global/pg_control") for folder in each.parents}
    rights = {each: _find_rights(each) for each in above}
    return pid, rights, stamps(data / "global/pg_control", *last.stamps), {each: _find_version(each) for each in paths}


def _read_pid(pid_file: Path) -> int:
    # The file belongs to the server's user, who could put a pipe or a link in its place.
    with os.fdopen(os.open(pid_file, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW), "rb", buffering=0) as file:
        return int((file.read(32) or b"").partition(b"\n")[0])


def _list_loaded(pid: int) -> Iterator[str]:
    """Yield the program, libraries and locales of a process. Raise OSError if it does not run."""
    for line in os.fsdecode(Path(f"/proc/{pid}/maps").read_bytes()).splitlines():
        _, rights, _, _, _, *path = line.split(maxsplit=5)
        if rights.endswith("p"):  # The others are shared memory.
            yield from (each for each in path if each.startswith("/"))


def _find_rights(folder: Path) -> tuple[int, ...]:
    with suppress(OSError):
        found = folder.stat()
        return found.st_mode, found.st_uid, found.st_gid
    return ()


def _find_version(path: str) -> tuple[int, ...]:
    """Return what changes with each write to a file, and with each new name in a folder."""
    try:
        found = Path(path).stat()
    except OSError as error:
        return (error.errno or 0,)
    return found.st_dev, found.st_ino, found.st_ctime_ns
