"""Finds the program that listens on a port of this machine. An agent only says that its port is in use."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common import secrecy
from agents.common.foreign_text import command_line
from agents.common.process import programs

_USER: Final = re.compile(r'\(\("([^"]+)",pid=(\d+)')
_SERVICE: Final = re.compile(r"/([^/\n]+\.service)(?:/[^\n]*)?$", re.MULTILINE)
_OF_CLUSTER: Final = ("vigild.service", "vigil-remote.service")
LOOK_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class PortUser:
    """The program that listens on a port, as `python3 -m http.server (pid 27)`, and the command that stops it."""

    words: str
    stop: str


def user_of(port: str) -> PortUser | None:
    """Return the program that listens on a port. None if there is none, or if it cannot be found out."""
    listed = programs.try_output(["ss", "-Htulnp", f"sport = :{port}"], limit_s=LOOK_S)
    # Nearly all messages are about TCP, and UDP has ports of its own.
    lines = sorted(listed.splitlines(), key=lambda line: not line.startswith("tcp"))
    found = _USER.search("\n".join(lines))
    if found is None:
        return None
    try:
        words = Path(f"/proc/{found[2]}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace").strip()
    except OSError:
        words = ""
    unit = _unit(int(found[2]))
    # Systemd would start a service again after a kill.
    stop = command_line(("systemctl", "disable", "--now", unit)) if unit else f"kill {found[2]}"
    return PortUser(f"{secrecy.covered(words) or found[1]} (pid {found[2]}{f', of {unit}' if unit else ''})", stop)


def _unit(pid: int) -> str:
    """Return the systemd service that a process belongs to; "" for none."""
    try:
        return unit_in(Path(f"/proc/{pid}/cgroup").read_text(encoding="utf-8", errors="replace"))
    except OSError:
        return ""


def unit_in(groups: str) -> str:
    """Return the service in the text of /proc/PID/cgroup. Processes that the cluster started have no service of their
    own.
    """
    found = next((each[1] for each in _SERVICE.finditer(groups)), "")
    return "" if found in _OF_CLUSTER else found
