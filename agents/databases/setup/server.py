"""Programs, files and processes of a database's machine."""

import os
import pwd
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import presence, syscalls
from agents.keeper import set_aside
from agents.runner.host import StepError, has_systemd, run

ENABLED_UNITS: Final = "/etc/systemd/system/multi-user.target.wants"
ROOT = Path("/")
_USUAL_PLACES: Final = (
    *("var/lib/*", "var/lib/postgresql/*/*", "var/lib/pgsql/data", "var/lib/pgsql/*/data", "var/opt/*"),
    *("srv/*", "srv/*/*", "opt/*/data", "data", "data/*", "usr/local/*/data"),
)
"""Where a database that is stopped may lie."""
LOOK_AGAIN_S: Final = 0.2
REACH_LIMIT_S: Final = 10
"""Time for a connection to the first primary."""


def earlier_cluster(notes_dir: Path) -> Iterator[str]:
    if presence.exists(notes_dir):
        yield (
            "a cluster has run this database before, and its agent knows the newest copy. Load that configuration "
            f"again, or remove {notes_dir} on all nodes"
        )


def started_at_boot(*units: str) -> Iterator[HostProblem]:
    """Yield the units of a database that somebody has enabled again."""
    shown = run("systemctl", "show", "--property=Id,UnitFileState", "--", *units) if units and has_systemd() else ""
    states = (dict(line.partition("=")[::2] for line in block.splitlines()) for block in shown.split("\n\n"))
    for name in sorted({each["Id"] for each in states if each.get("UnitFileState") == "enabled"}):
        cause = f"systemd starts {name} at boot, without the cluster"
        yield HostProblem(
            Unmet.STARTS_ITSELF, cause, "disable it", command_line(("systemctl", "disable", name)), item=name
        )


def is_free(port: str) -> bool:
    with suppress(OSError), socket.create_server(("", int(port))):
        return True
    return False


def reach(node: str, port: str) -> None:
    try:
        socket.create_connection((node, int(port)), REACH_LIMIT_S).close()
    except OSError as error:
        raise StepError(f"port {port} of {node} cannot be reached ({error}); open it in the firewall") from None


def works_in(process: Path, folder: Path) -> bool:
    return (process / "cwd").samefile(folder)


@dataclass(frozen=True, slots=True)
class Server:
    """A database server of this machine. Each kind works in the folder of its data, which identifies its process."""

    programs: tuple[str, ...]
    user: str
    folder: Path
    port: str
    units: tuple[str, ...]
    """The units with which distributions start it."""
    serves: Callable[[Path, Path], bool] = works_in
    """Returns whether an entry of /proc with one of the programs is the server of a folder."""

    def processes(self) -> list[int]:
        return [pid for pid, folder in self._running().items() if folder == self.folder.resolve()]

    def _running(self) -> dict[int, Path]:
        """Return the folder of each server of this kind. Those in containers have other files, and do not count."""
        found: dict[int, Path] = {}
        for each in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (each / "comm").read_text().strip() in self.programs:
                    places = (self.folder.resolve(), (each / "cwd").readlink())
                    same = (place for place in places if presence.exists(place) and self.serves(each, place))
                    found |= {int(each.name): place for place in list(same)[:1]}
        return found

    def other_databases(self, has_data: Callable[[Path], bool]) -> Iterator[str]:
        """Yield the databases outside the server's folder, which has no data. The cluster would serve an empty one."""
        places = {*self._running().values(), *(each for pattern in _USUAL_PLACES for each in ROOT.glob(pattern))}
        for place in sorted({each.resolve() for each in places} - {self.folder.resolve()}):
            with suppress(OSError):
                if "vigil" not in place.name and has_data(place):
                    yield (
                        f"it has a database in {place}, but {self.folder} has no data; to serve that database, add "
                        f"folder={place}. For an empty one, add folder={self.folder}"
                    )

    def problems(self) -> Iterator[str]:
        try:
            pwd.getpwnam(self.user)
        except KeyError:
            yield f"it has no user {self.user}; install the database's server package"
        if not self.processes() and not is_free(self.port):
            if other := next(iter(self._running().values()), None):
                yield f"a server runs with data in {other}, but the settings name {self.folder}; make them agree"
            else:
                yield f"another program uses port {self.port}; stop it"

    def wait(self, ready: Callable[[], object], log: object) -> None:
        """Wait for the running server. Raise StepError if it ends."""
        while self.processes():
            with suppress(StepError):
                if ready():
                    return
            time.sleep(LOOK_AGAIN_S)
        raise StepError(f"{self.programs[0]} has ended; {log} says why")

    def start(self, *command: str) -> None:
        """Start the server as its user. It outlives this step."""
        account, nothing = pwd.getpwnam(self.user), subprocess.DEVNULL
        subprocess.Popen(
            command,
            cwd=self.folder,
            user=account.pw_uid,
            group=account.pw_gid,
            extra_groups=os.getgrouplist(self.user, account.pw_gid),
            stdin=nothing,
            stdout=nothing,
            stderr=nothing,
        )

    def disable(self) -> None:
        """Stop the server's units, and keep them from starting at boot."""
        for unit in self.units if has_systemd() else ():
            if run("systemctl", "show", "--value", "--property=LoadState", unit) == "loaded":
                run("systemctl", "disable", "--now", unit)

    def stop(self) -> None:
        """Stop the server, whoever has started it."""
        self.disable()
        for pid in self.processes():
            with suppress(ProcessLookupError), os.fdopen(syscalls.pidfd_open(pid)) as process:
                syscalls.pidfd_send_signal(process.fileno(), signal.SIGTERM)
                select.select([process], [], [])

    def own(self, folder: Path, mode: int = 0o755) -> None:
        """Make a folder for the server, unless it exists."""
        if not presence.is_dir(folder):
            folder.mkdir(mode, parents=True)
            shutil.chown(folder, self.user, pwd.getpwnam(self.user).pw_gid)

    def write(self, path: Path, text: str) -> None:
        """Write a file that only root and the server can read."""
        with tempfile.NamedTemporaryFile("w", dir=path.parent, delete=False) as file:
            os.fchown(file.fileno(), 0, pwd.getpwnam(self.user).pw_gid)
            os.fchmod(file.fileno(), 0o640)
            file.write(text)
        Path(file.name).replace(path)

    def set_aside(self, prefix: str = "") -> Path | None:
        """Move the data of the stopped server to a new folder on their file system, and return it."""
        place = self.folder.resolve()
        if not (content := [each for each in set_aside.content(place) if not set_aside.is_mount_point(each)]):
            return None
        target = set_aside.new_folder(place, f"before-vigil.{time.strftime('%Y%m%d.%H%M%S')}", prefix)
        for each in (target.parent, target):
            if not presence.exists(each):
                each.mkdir(0o700)
                os.chown(each, place.stat().st_uid, place.stat().st_gid, follow_symlinks=False)
        set_aside.label(target)
        run("mv", "-t", target, "--", *content)
        return target
