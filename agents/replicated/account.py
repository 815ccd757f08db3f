"""Lets a process of root act as the owner of the database.

That user controls the data folder and its links, so root must not write there. Peer authentication also needs its id.
"""

from __future__ import annotations

import os
import pwd
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

from agents.sdk import AgentFailure, NotInstalled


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
            if not path.exists():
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
        """Start a program as the user. It does not get the agent's environment, which has the password."""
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
        """Return the output of a program. Raise AgentFailure if it fails."""
        process = self.spawn(words, subprocess.PIPE)
        said = process.communicate()[0].decode(errors="replace").strip()
        if process.returncode:
            raise AgentFailure(f"{words[0]}: {said}")
        return said


def privileged() -> AbstractContextManager[None]:
    """Act as the user who has started this process."""
    return _effective(os.getuid(), os.getgid())


@contextmanager
def _effective(uid: int, gid: int) -> Iterator[None]:
    before = os.geteuid(), os.getegid()
    _become(uid, gid)
    try:
        yield
    finally:
        _become(*before)


def _become(uid: int, gid: int) -> None:
    os.seteuid(os.getuid())
    os.setegid(gid)
    os.seteuid(uid)
