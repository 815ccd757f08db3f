"""Gives a command in the warm process the groups, limits and priority of the process that called it.

Theory of operation. Normally a command is a child of its caller, and inherits everything from it. In the warm process
it is a child of that process. So `adopt` copies the caller's groups, control group, limits, priority and processors.

Rights are never copied. User, capabilities, namespaces, root folder and security label must already be equal. If they
are not, `Unlike` is raised, and the command runs in the calling process, which is slower.
"""

import contextlib
import os
import resource
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.process import cpu_weight

EQUAL: Final = ("Uid", "CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb", "NoNewPrivs", "Seccomp")
READ: Final = frozenset((*EQUAL, "Gid", "Groups"))
"""Lines of /proc/PID/status that are compared. Those in `EQUAL` must be the same in both processes."""
NAMESPACES: Final = ("cgroup", "ipc", "mnt", "net", "pid", "time", "user", "uts")
LIMITS: Final = tuple(sorted({getattr(resource, name) for name in dir(resource) if name.startswith("RLIMIT_")}))
CGROUPS: Final = Path("/sys/fs/cgroup")


class Unlike(Exception):
    """Raised if the caller has a property that this process cannot take over, such as another namespace."""


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The properties of a process, from /proc.

    The warm process reads its own only once, because all its children have the same.
    """

    status: Mapping[str, str]
    links: tuple[str, ...]
    label: str
    cgroup: str
    oom: str
    login: str

    @classmethod
    def of(cls, pid: int) -> Surroundings:
        """Read the properties of a process. Raise OSError if it has ended or is not accessible."""
        pairs = (line.partition(":") for line in _text(pid, "status").splitlines())
        links = (*(f"ns/{each}" for each in NAMESPACES), "root")
        return cls(
            {name: value.strip() for name, _, value in pairs if name in READ},
            tuple(_link(pid, name) for name in links),
            *(_text(pid, name) for name in ("attr/current", "cgroup", "oom_score_adj", "loginuid")),
        )


def adopt(pid: int, ours: Surroundings) -> None:
    """Give this process the properties of the calling process: its groups, limits, priority and so on.

    Raise Unlike if one of them cannot be taken over.
    """
    try:
        theirs = Surroundings.of(pid)
        if theirs.links != ours.links or theirs.label != ours.label:
            raise Unlike("another namespace, root folder or security label")
        if any(theirs.status.get(name) != ours.status.get(name) for name in EQUAL):
            raise Unlike("other rights")
        _take_groups(theirs.status, ours.status)
        _take_control_group(theirs.cgroup, ours.cgroup)
        for limit in LIMITS:
            wanted = resource.prlimit(pid, limit)
            if wanted != resource.getrlimit(limit):
                resource.setrlimit(limit, wanted)
        _take_priority(pid)
        if theirs.oom != ours.oom:
            Path("/proc/self/oom_score_adj").write_text(theirs.oom)
        if theirs.login != ours.login:
            with contextlib.suppress(OSError):  # for the audit log; not every kernel lets it be set
                Path("/proc/self/loginuid").write_text(theirs.login)
    except (OSError, ValueError) as error:
        raise Unlike(str(error)) from None


def begin_session(pid: int) -> None:
    """Give this process a new session, with the weight of the caller's session."""
    os.setsid()
    if nice := int(_text(pid, "autogroup").partition(" nice ")[2] or 0):
        cpu_weight.set_session(os.getpid(), nice)


def _take_groups(theirs: Mapping[str, str], ours: Mapping[str, str]) -> None:
    if theirs["Groups"].split() != ours["Groups"].split():
        os.setgroups([int(each) for each in theirs["Groups"].split()])
    if theirs["Gid"] != ours["Gid"]:
        real, effective, saved, _ = map(int, theirs["Gid"].split())
        os.setresgid(real, effective, saved)


def _take_control_group(theirs: str, ours: str) -> None:
    """Move this process into the caller's control groups.

    So the caller's memory limits apply to the command, and a stop of vigild does not end it.
    """
    for line in theirs.splitlines():
        if line in ours.splitlines():
            continue
        _, controllers, path = line.split(":", 2)
        unified = CGROUPS / "unified" if (CGROUPS / "unified").is_dir() else CGROUPS
        root = CGROUPS / controllers.removeprefix("name=") if controllers else unified
        (root / path.lstrip("/") / "cgroup.procs").write_text(str(os.getpid()))


def _take_priority(pid: int) -> None:
    wanted = os.getpriority(os.PRIO_PROCESS, pid)
    if wanted != os.getpriority(os.PRIO_PROCESS, 0):
        os.setpriority(os.PRIO_PROCESS, 0, wanted)
    policy = os.sched_getscheduler(pid)
    if policy != os.sched_getscheduler(0):
        os.sched_setscheduler(0, policy, os.sched_getparam(pid))
    if (processors := os.sched_getaffinity(pid)) != os.sched_getaffinity(0):
        os.sched_setaffinity(0, processors)


def _link(pid: int, name: str) -> str:
    try:
        return os.readlink(f"/proc/{pid}/{name}")  # noqa: PTH115
    except FileNotFoundError:  # The kernel lacks this kind of namespace.
        return ""


def _text(pid: int, name: str) -> str:
    try:
        # A file object of Python is slower, and each command reads five such files.
        descriptor = os.open(f"/proc/{pid}/{name}", os.O_RDONLY)
        try:
            return b"".join(iter(lambda: os.read(descriptor, 4096), b"")).decode(errors="replace")
        finally:
            os.close(descriptor)
    except FileNotFoundError, ProcessLookupError:
        return ""
    except OSError:
        if name.startswith("attr/"):  # no security module
            return ""
        raise
