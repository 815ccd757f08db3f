"""Chooses the user that alert agents run as: not root, if another user is available.

Theory of operation. `[alerts] user` names the user; the default is `hacluster`, as with Pacemaker. Agents run as the
daemon's own user if `hacluster` does not exist, or if this daemon cannot change its user (it is not root, or its user
namespace does not know the other user). A configured user that does not exist is an error of each alert: an agent that
was meant to run without root's rights never runs with them.

`setpriv` (util-linux) changes the user, between the daemon and the agent. If the daemon did this itself, it would have
to copy its own process, which blocks it for longer the larger it is.
"""

import logging
import os
import pwd
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.linux import presence

DEFAULT_USER: Final = "hacluster"
LOG_FOLDER: Final = Path("/var/log/vigil")
"""Folder where the agent `file` writes by default."""
LOG_FOLDER_MODE: Final = 0o770
SYSTEM_LOG_FOLDERS: Final = (Path("/var/log"), Path("/run"))
"""Folders where people put log files, but only root may create one."""

_log = logging.getLogger("vigil.alerts")


class NoSuchUser(Exception):
    """The configured user does not exist. The text names the user."""


@dataclass(frozen=True, slots=True)
class AlertUser:
    """The user that alert agents run as. An empty `name` means the daemon's own user."""

    name: str = ""
    uid: int = -1
    gid: int = -1
    home: str = "/"

    def command(self, path: str) -> tuple[str, ...]:
        """Return the command line that runs the agent at `path`."""
        if not self.name:
            return (path,)
        return ("setpriv", "--reuid", str(self.uid), "--regid", str(self.gid), "--init-groups", "--", path)

    def environment(self) -> dict[str, str]:
        """Return the variables that differ from the daemon's environment."""
        return {"USER": self.name, "LOGNAME": self.name, "HOME": self.home} if self.name else {}

    def make_log_folder(self, file: str) -> None:
        """Prepare the place of the log file `file`, where the agent's user may not: `LOG_FOLDER`, or the file.

        An empty `file` means that the agent uses its default. Raise OSError if the daemon cannot create it.
        """
        if self.name and (not file or LOG_FOLDER in Path(file).parents) and not presence.exists(LOG_FOLDER):
            LOG_FOLDER.mkdir(mode=LOG_FOLDER_MODE, parents=True)
            os.chown(LOG_FOLDER, self.uid, self.gid)
        self._make_log_file(file)

    def _make_log_file(self, file: str) -> None:
        """Create a missing `*.log` in one of `SYSTEM_LOG_FOLDERS` for this user. An existing file keeps its owner."""
        path = Path(file)
        if self.name and path.parent in SYSTEM_LOG_FOLDERS and path.suffix == ".log":
            with suppress(FileExistsError), path.open("xb") as made:
                os.fchmod(made.fileno(), 0o640)
                os.fchown(made.fileno(), self.uid, self.gid)


def find(name: str) -> AlertUser:
    """Return the user of that name, or the daemon's own. Raise NoSuchUser if a configured user does not exist."""
    if not name or os.geteuid() != 0:
        return AlertUser()
    try:
        found = pwd.getpwnam(name)
    except KeyError:
        if name != DEFAULT_USER:
            raise NoSuchUser(f"there is no user {name!r} on this node ([alerts] user)") from None
        _log.info("alert agents run as the user of this daemon: there is no user %s", name)
        return AlertUser()
    if found.pw_uid == os.geteuid():
        return AlertUser()
    if not (is_mapped(found.pw_uid, "uid_map") and is_mapped(found.pw_gid, "gid_map")):
        _log.info("alert agents run as the user of this daemon, which may not become %s here", name)
        return AlertUser()
    return AlertUser(name, found.pw_uid, found.pw_gid, found.pw_dir)


def is_mapped(number: int, table: str) -> bool:
    """Return whether this user namespace knows the user or group."""
    try:
        rows = [line.split() for line in Path(f"/proc/self/{table}").read_text(encoding="ascii").splitlines()]
    except OSError:
        return True
    return any(int(first) <= number < int(first) + int(count) for first, _, count in rows)
