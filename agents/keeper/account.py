"""Lets a process of root act as the owner of the database.

That user controls the data folder and its links, so root must not write there. Peer authentication also needs its id.
"""

import os
import pwd
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any, Final

from agents.common.linux import presence
from agents.common.process import cpu_weight
from agents.sdk import AgentFailure, NotInstalled

_URGENCY: Final = threading.RLock()
"""Held while this process is raised, so that no other thread starts a copy in its session."""


class Account:
    def __init__(self, name: str) -> None:
        try:
            self._entry = pwd.getpwnam(name)
        except KeyError:
            raise NotInstalled(f"there is no user {name} on this node") from None
        self.uid, self.gid = self._entry.pw_uid, self._entry.pw_gid

    def acting(self) -> AbstractContextManager[None]:
        if os.geteuid() == 0:
            os.initgroups(self._entry.pw_name, self.gid)  # Debian's server reads its TLS key through a group.
        return _effective(self.uid, self.gid)

    def make_folder(self, path: Path, mode: int = 0o700) -> None:
        """Create a folder for the user, unless it exists."""
        with privileged():
            if not presence.exists(path):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.mkdir(mode)
                os.chown(path, self.uid, self.gid, follow_symlinks=False)

    def spawn(
        self,
        words: Sequence[object],
        output: Any,
        *,
        detached: bool = False,
        source: int = subprocess.DEVNULL,
        errors: int = subprocess.STDOUT,
    ) -> subprocess.Popen[bytes]:
        """Start a server, a copy or a user's script as the user. It gets the normal weight."""
        with _URGENCY:
            if not detached:
                _lower()
            return self._start(words, source, output, errors, detached=detached)

    def _start(
        self, words: Sequence[object], source: int, output: Any, errors: int, *, detached: bool
    ) -> subprocess.Popen[bytes]:
        """Start a program. It does not get the agent's environment, which has the password."""
        return subprocess.Popen(
            [str(word) for word in words],
            stdin=source,
            stdout=output,
            stderr=errors,
            cwd="/",
            env={"PATH": os.environ.get("PATH", os.defpath), "HOME": self._entry.pw_dir, "LC_MESSAGES": "C"},
            user=self.uid,
            group=self.gid,
            start_new_session=detached,
        )

    def run(self, *words: object) -> str:
        """Return the output of a short tool. Raise AgentFailure if it fails."""
        process = self._start(words, subprocess.DEVNULL, subprocess.PIPE, subprocess.STDOUT, detached=False)
        said = process.communicate()[0].decode(errors="replace").strip()
        if process.returncode:
            raise AgentFailure(f"{words[0]}: {said}")
        return said


@contextmanager
def urgent() -> Iterator[None]:
    """Raise the weight of a keeper while clients wait for it."""
    with _URGENCY:
        with privileged():
            cpu_weight.raise_daemon()
        try:
            yield
        finally:
            _lower()


def _lower() -> None:
    if cpu_weight.is_raised():
        with privileged():
            cpu_weight.lower_daemon()


def privileged() -> AbstractContextManager[None]:
    """Act as the user who has started this process."""
    return _effective(os.getuid(), os.getgid())


@contextmanager
def _effective(uid: int, gid: int) -> Iterator[None]:
    before = os.geteuid(), os.getegid()
    if before == (uid, gid):  # The C library wakes each thread of the process for each change (nptl(7)).
        yield
        return
    _become(uid, gid)
    try:
        yield
    finally:
        _become(*before)


def _become(uid: int, gid: int) -> None:
    os.seteuid(os.getuid())
    os.setegid(gid)
    os.seteuid(uid)
