"""Find out by trial how well this host can isolate the nodes of a lab.

Machine isolation needs `unshare` and `nsenter` (util-linux), `ip` (iproute2), namespaces, and a bridge. It is tried as
root, then inside an unprivileged user namespace. A failure is kept as the reason, so that `auto` can say why it uses
plain processes.
"""

import os
import shutil
from dataclasses import dataclass

from agents.common.process import programs
from crm.shell.lab.layout import Isolation, LabError

TRY_TIMEOUT_S = 60
# Small version of what a lab does: the namespaces of one node below a network with a bridge.
_TRIAL = (
    "ip link add br0 type bridge && ip link set br0 up && "
    "unshare --net --mount --uts --ipc --pid --fork --mount-proc sh -c "
    "'mount -t tmpfs none /run && ip link set lo up && hostname trial'"
)


@dataclass(frozen=True, slots=True)
class Verdict:
    isolation: Isolation
    rootless: bool
    reason: str


def _try(prefix: list[str]) -> str:
    """Try to isolate a process like a machine. Return an empty text if this works, else the reason."""
    try:
        result = programs.run([*prefix, "sh", "-c", _TRIAL], limit_s=TRY_TIMEOUT_S)
    except OSError as error:
        return str(error)
    return programs.last_words(result) if result.returncode else ""


def namespace_prefix(rootless: bool) -> list[str]:
    """Return the words to put before the keeper's command, so that it gets a network namespace of its own."""
    user = ["--user", "--map-root-user"] if rootless else []
    return ["unshare", *user, "--net"]


def choose(wanted: str) -> Verdict:
    """Return the kind of isolation for `auto`, `machine` or `process`, with the reason.

    Raise LabError if `machine` is impossible.
    """
    if wanted == Isolation.PROCESS:
        return Verdict(Isolation.PROCESS, False, "as asked for")
    if wanted not in ("auto", Isolation.MACHINE):
        raise LabError(f"--isolation is auto, machine or process; got {wanted!r}")
    missing = [tool for tool in ("unshare", "nsenter", "ip") if shutil.which(tool) is None]
    rootless = os.geteuid() != 0
    why = f"{' and '.join(missing)} not installed" if missing else _try(namespace_prefix(rootless))
    if not why:
        how = "unprivileged user namespaces" if rootless else "root"
        return Verdict(Isolation.MACHINE, rootless, f"namespaces, through {how}")
    if wanted == Isolation.MACHINE:
        raise LabError(f"machine isolation is not possible here: {why}")
    return Verdict(Isolation.PROCESS, False, f"machine isolation is not possible here: {why}")
