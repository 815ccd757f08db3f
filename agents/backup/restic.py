"""Calls restic, in each version from 0.14 on. All failures are StepError, without secrets.

Theory of operation. A power cut leaves a lock in the repository. restic takes a lock for stale if it is 30 minutes old,
or if its host has this name and lacks its process (restic's design document, "Locks"). A rebuilt server may have the
name of an old one that still works. So restic runs under a host name that includes the site. Reading takes no lock.
"""

import json
import os
import re
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from agents.backup import scratch
from agents.backup.layout import SHORT, Snapshot
from agents.backup.repository import Repository
from agents.common.foreign_text import printable
from agents.common.process import programs
from agents.common.process.waiting import poll
from agents.common.secrecy import covered
from agents.runner.host import StepError, need

ANSWER_S: Final = 120
"""Time for a list. From 0.17 on, restic would try a dead server for 15 minutes."""
LOCK_S, LOCK_AGAIN_S = 600, 5
"""A backup waits so long for a prune."""
INCOMPLETE: Final = 3
"""restic's exit code for a snapshot that lacks some files."""
MAX_WORDS: Final = 300
NICENESS: Final = 10
_TAG: Final = "vigil"
# Before 0.17, all these failures have the same exit code.
_LOCKED: Final = re.compile("repository is already locked")
_ABSENT: Final = re.compile("Is there a repository at the following location|repository does not exist")
_EXPLAINED: Final = (
    (re.compile("wrong password or no key found"), "the password does not open the repository"),
    (re.compile("no space left on device|quota|SSH_FX_FAILURE", re.IGNORECASE), "a disk is full"),
    (
        re.compile("verification failed|invalid data returned|not found in (repo|index)|repository contains errors"),
        "the repository is damaged",
    ),
    (re.compile(r"Host key verification|Permission denied \(|ssh: "), "root's ssh does not reach the repository"),
)


class Locked(StepError):
    """Another restic has the repository to itself, or keeps this one from that."""


class Absent(StepError):
    """restic has found no repository."""


class Saved(NamedTuple):
    """`unread`: the names that the snapshot lacks, with U+FFFD for bytes that are no UTF-8."""

    id: str
    files: int
    size: int
    unread: frozenset[str]


@dataclass(frozen=True, slots=True)
class Restic:
    """`node`: this one. `list_dead` returns the site's nodes that are certainly off."""

    repository: Repository
    cache: Path
    site: str = ""
    node: str = ""
    list_dead: Callable[[], Iterable[str]] = tuple
    is_patient: bool = False
    """It yields to other work. A database's tool never does, because clients may be waiting for its lock."""

    def identify(self) -> str:
        """Return the id of the repository."""
        words = "cat", "config", "--no-lock", "--no-cache"
        if self.repository.place.startswith("s3:"):
            # restic 0.18 asks again and again for a bucket that `init` would make.
            first = self._run(*words, before=("timeout", "8"), good=range(256), limit_s=ANSWER_S)
            if "bucket does not exist" in first.stderr:
                raise Absent(f"no repository can be opened ({self.repository.place}: the bucket does not exist)")
        return str(json.loads(self._run(*words, limit_s=ANSWER_S).stdout)["id"])

    def create(self) -> None:
        self._run("init", "--no-cache", limit_s=ANSWER_S)

    def list_snapshots(self) -> list[Snapshot]:
        said = self._run("snapshots", "--no-lock", "--json", "--tag", _TAG, limit_s=ANSWER_S).stdout
        return [Snapshot.of(each) for each in json.loads(said) or ()]

    def save(self, paths: Sequence[str], tags: Mapping[str, object], *more: str, folder: Path = Path("/")) -> Saved:
        """Make a snapshot. Paths may be relative to `folder`."""
        values = {"time_s": int(time.time()), **tags, "site": self.site}
        marks = [f"--tag={each}" for each in (_TAG, *(f"{name}={value}" for name, value in values.items()))]
        words = ("backup", "--json", "--quiet", f"--host={self.site}", *marks, *more, "--", *paths)
        ended = self._with_lock(*words, limit_lock_s=LOCK_S, cwd=folder, good=(0, INCOMPLETE))
        summary = next(_messages(ended.stdout, "summary"), {})
        errors = (each for each in _messages(ended.stderr, "error") if each.get("during") != "scan")
        unread = frozenset(each.get("item", "") for each in errors)
        if not summary.get("snapshot_id") or (ended.returncode and not unread):
            raise self._failure(ended)
        counts = summary["total_files_processed"], summary["total_bytes_processed"]
        return Saved(summary["snapshot_id"][:SHORT], *counts, unread)

    def restore(self, snapshot: str, target: Path, only: Sequence[str] = ()) -> None:
        """Restore a snapshot, and compare each file with its checksums. The cache could hide a damaged repository."""
        chosen = (f"--include={re.sub(r'[][*?\\]', r'\\\g<0>', each)}" for each in only)
        target.mkdir(0o700, exist_ok=True)
        words = ("restore", "--no-lock", "--no-cache", "--verify", f"--target={target}", *chosen, snapshot)
        self._run(*words, into=target)

    def read(self, snapshot: str, name: str) -> str:
        return self._run("dump", "--no-lock", snapshot, name, limit_s=ANSWER_S).stdout

    def forget(self, snapshots: Sequence[str]) -> None:
        """Check the repository, remove snapshots, and free their room. A damaged one is left as it is."""
        self._with_lock("check", "--with-cache", "--quiet")
        if snapshots:
            self._with_lock("forget", "--quiet", *snapshots)
        self._with_lock("prune", "--quiet", "--cleanup-cache")

    def _with_lock(self, *words: str, limit_lock_s: float = 0, **options: Any) -> subprocess.CompletedProcess[str]:
        with suppress(Locked):
            return self._run(*words, **options)
        for _ in poll(limit_lock_s, LOCK_AGAIN_S):
            for node in (self.node, *self.list_dead()):
                self._run("unlock", node=node, limit_s=ANSWER_S)
            with suppress(Locked):
                return self._run(*words, **options)
        raise Locked(f"another restic has locked {self.repository.place}. A lock ends 30 minutes after its program")

    def _run(
        self, *words: str, node: str = "", good: Sequence[int] = (0,), before: Sequence[str] = (), **options: Any
    ) -> subprocess.CompletedProcess[str]:
        need({"restic": "restic"})
        # A variable of the caller could name another password, or another repository.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("RESTIC_", "AWS_"))}
        cache = {} if "--no-cache" in words else {"RESTIC_CACHE_DIR": str(self.cache)}
        try:
            ended = scratch.run(
                (*before, "restic", *self.repository.options, *words),
                env=inherited | cache | self.repository.variables,
                preexec_fn=partial(_prepare_child, f"{self.site}.{node or self.node}", NICENESS * self.is_patient),
                **options,
            )
        except programs.Overdue as error:
            raise StepError(f"{self.repository.place} has not answered within {error.timeout:g} s") from None
        if ended.returncode not in good:
            raise self._failure(ended)
        return ended

    def _failure(self, ended: subprocess.CompletedProcess[str]) -> StepError:
        said = ended.stderr
        lines = [_plain(each) for each in said.splitlines() if each.strip()]
        meaning, mark = next(((text, mark) for mark, text in _EXPLAINED if mark.search(said)), ("", None))
        telling = [each for each in lines if mark and mark.search(each)] + [each for each in lines if "Fatal" in each]
        line = next(iter(telling + lines), f"exit code {ended.returncode}").removeprefix("Fatal: ")
        words = printable(covered(line, self.repository.secrets.values()))[:MAX_WORDS]
        kind = Locked if _LOCKED.search(said) else Absent if _ABSENT.search(said) and not meaning else StepError
        meaning = "no repository can be opened" if kind is Absent else meaning
        return kind(f"{meaning or 'restic has failed'} ({self.repository.place}: {words})")


def _prepare_child(name: str, niceness: int) -> None:
    """Give this process a host name of its own, if the kernel permits that. Its priority for disks follows niceness."""
    os.nice(niceness)
    with suppress(OSError):
        os.unshare(os.CLONE_NEWUTS)
        socket.sethostname(name[:63])


def _messages(output: str, kind: str) -> Iterator[dict[str, Any]]:
    for line in output.splitlines():
        with suppress(ValueError):
            if isinstance(message := json.loads(line), dict) and message.get("message_type") == kind:
                yield message


def _plain(line: str) -> str:
    return str(next((each.get("message", "") for each in _messages(line, "exit_error")), line)).partition("\n")[0]
