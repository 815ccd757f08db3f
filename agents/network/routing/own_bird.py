"""Runs Vigil's own BIRD beside whatever routing daemon the machine has."""

import os
import pwd
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.formats.routing_attributes import Peering
from agents.common.process import programs
from agents.network.routing import daemons, interfaces
from agents.sdk import AgentFailure

USER: Final = "bird"
_CONFIGURATION: Final = "bird.conf"
_OSPF, _BFD_PORT = 89, 3784


class OwnBird:
    """BIRD as a child of this process, with its files in `folder`. It runs as `USER` if the machine has that user."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._process: subprocess.Popen[bytes] | None = None
        self._loaded = ""

    def follow(self, configuration: str) -> None:
        """Start BIRD, or give it a changed configuration. Raise AgentFailure if it has ended or refuses that."""
        if self._process is None:
            self._start(configuration)
        elif self._process.poll() is not None:
            raise AgentFailure(f"BIRD has ended with status {self._process.returncode}")
        elif configuration != self._loaded:
            (self._folder / _CONFIGURATION).write_text(configuration, encoding="utf-8")
            with suppress(daemons.NoAnswer):
                said = daemons.Bird(self._folder).ask("configure")
                if "Reconfigur" not in said:
                    raise AgentFailure(f"BIRD refuses its configuration: {said.splitlines()[-1]}")
                self._loaded = configuration

    def _start(self, configuration: str) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)
        self._folder.mkdir(0o700)
        file, command = self._folder / _CONFIGURATION, ["bird", "-f", "-c", _CONFIGURATION, "-s", daemons.SOCKET]
        file.write_text(configuration, encoding="utf-8")
        with suppress(KeyError, OSError):  # There is no such user, or this is a user namespace without it.
            group = pwd.getpwnam(USER).pw_gid
            # BIRD makes its socket in the folder. The sticky bit keeps it from replacing the file that root writes.
            for path, mode in ((file, 0o640), (self._folder, 0o1770)):
                os.chown(path, -1, group)
                path.chmod(mode)
            command += ["-u", USER, "-g", str(group)]
        parsed = programs.try_run([*command, "-p"], cwd=self._folder)
        if parsed.returncode != 0:
            raise AgentFailure(f"BIRD refuses its configuration; expected BIRD 2 or 3: {parsed.stderr.strip()}")
        self._process, self._loaded = subprocess.Popen(command, cwd=self._folder), configuration

    def close(self) -> None:
        """Let BIRD say goodbye to the routers."""
        if self._process is not None:
            self._process.terminate()
            with suppress(subprocess.TimeoutExpired):  # The agent's stop kills it.
                self._process.wait(daemons.ANSWER_S)


def conflict(peering: Peering) -> str:
    """Return what another daemon of this machine does that a second one would disturb; "" if there is nothing."""
    if peering.protocol == "ospf" and _sockets("--raw", "--all", f"sport = :{_OSPF}"):
        return "already speaks OSPF"
    for each in interfaces.neighbours(peering.routers) if peering.protocol == "bgp" else ():
        used = _sockets("--tcp", "state", "established", f"dst [{each.router}] and ( dport = :179 or sport = :179 )")
        for other in (daemons.Bird(None), daemons.Frr()):
            with suppress(daemons.NoAnswer):
                used = used or other.session("bgp", each) != daemons.UNKNOWN_ROUTER
        if used:
            return f"already has {each.router} as its BGP neighbour"
    return "already speaks BFD" if peering.bfd and _sockets("--udp", "--all", f"sport = :{_BFD_PORT}") else ""


def _sockets(*selection: str) -> bool:
    return bool(programs.run(["ss", "-Hn", *selection]).stdout.strip())
