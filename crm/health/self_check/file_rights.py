"""Find files of this node that the wrong users can read or change: keys, certificates, secrets, configuration, state.

`crm cluster health` and `doctor` print these problems. The daemons run all the same, so `restart` does not refuse
because of them.
"""

import pwd
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from agents.checks.problem import Cause
from agents.common.foreign_text import command_line
lazy from crm.config import Config

SECRETS: Final = Path("/var/lib/pacemaker/lrm/secrets")
_OTHERS_READ: Final = 0o004
_OTHERS_WRITE: Final = 0o002


def problems(config: Config, user: int, secrets: Path = SECRETS) -> Iterator[str]:
    """Yield a sentence with the remedy for each file whose owner or rights are wrong.

    `user`: the id of the user whose daemons use the files. `secrets`: has a folder with the secret parameters of each
    resource. A key file that others can read is left out, since the daemons refuse it (`messaging.wire.keyring`).
    """
    private = [Path(config.state_dir) / "cib", *sorted(secrets.glob("*/"))]
    if certificate := config.quorum.tie_breaker.certificate:
        private.append(Path(certificate))
    shared = [Path(config.state_dir), Path(config.state_dir) / "messaging.json", Path(config.key_file)]
    for path in (*private, *shared):
        try:
            found = path.stat()
        except OSError:
            continue  # It does not exist yet, or `usable.problems` names it.
        if found.st_uid != user:
            owner, right = _name(found.st_uid), _name(user)
            yield Cause(
                f"{path} belongs to {owner}, who can read and change it; expected {right}: "
                + command_line(("chown", "-R", f"{right}:", path)),
                f"{path}:owner",
            )
        if found.st_mode & _OTHERS_WRITE:
            yield Cause(
                f"every user of this machine can change {path}: {command_line(('chmod', 'o-rwx', path))}",
                f"{path}:write",
            )
        elif path in private and found.st_mode & _OTHERS_READ and not _has_only_private_files(path):
            yield Cause(
                f"every user of this machine can read the passwords in {path}: "
                + command_line(("chmod", "o-rwx", path)),
                f"{path}:read",
            )


def _has_only_private_files(folder: Path) -> bool:
    """Return whether the files of an open folder protect themselves. Earlier versions made such folders."""
    try:
        return {each.stat().st_mode & _OTHERS_READ for each in folder.iterdir()} == {0}
    except OSError:
        return False


def _name(user: int) -> str:
    """Return the name of a user, or the number if there is no such user."""
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return str(user)
