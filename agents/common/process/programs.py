"""Runs a program and waits for it, within a time limit. All blocking code does that through this module.

A call without a limit of its own gets the one of its program (`usual_limit_s`). A late program is killed. Only
`run_attended` has no limit, because a person is there to end it.

The daemon must not wait, so it has `agents.runner.process`. `agents.sdk` loads this module, also in Python 3.9.
"""

from __future__ import annotations

import errno
import os
import subprocess

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any


LIMIT_S = 120
"""Time for a question or a small change."""
JOB_S = 40 * 60
"""Time for a program that waits for another one with limits of its own. The stop of our units may take 31 minutes."""
WORK_S = 7 * 24 * 3600
"""Time for work that grows with the data, or that must not be interrupted. Its step or action has the real limit."""
LATE = 124
"""The exit code that `try_run` gives to a late program, as timeout(1) does."""

_WORKERS = (
    *("cp", "find", "mv", "rm", "rsync", "sync"),
    *("debugfs", "e2fsck", "mkfs.ext4", "mount", "resize2fs", "umount"),
    *("lvcreate", "lvextend", "lvremove"),
)
_WAITERS = ("drbdadm", "drbdsetup", "pg_ctlcluster")
_SYSTEMD_JOBS = ("start", "stop", "restart", "reload", "--now")


class Overdue(TimeoutError, subprocess.TimeoutExpired):
    """A program has not ended in time. This is an OSError: like a program that cannot start, it gives no answer."""

    def __init__(self, program: str, limit_s: float) -> None:
        OSError.__init__(self, errno.ETIMEDOUT, f"it has not ended within {limit_s:g} s", program)
        self.cmd, self.timeout, self.output, self.stderr = program, limit_s, None, None

    def __str__(self) -> str:
        return f"{self.cmd} has not ended within {self.timeout:g} s"


def usual_limit_s(words: Sequence[str]) -> float:
    program = words[0].rpartition("/")[2]
    if program in _WORKERS:
        return WORK_S
    is_job = program == "systemctl" and any(word in _SYSTEMD_JOBS for word in words)
    return JOB_S if is_job or program in _WAITERS else LIMIT_S


def run_raw(
    command: Sequence[object], *, limit_s: float | None = None, **options: Any
) -> subprocess.CompletedProcess[Any]:
    """Run a program with the streams and `options` of `subprocess.run`. Raise OSError, also `Overdue`."""
    words = [str(word) for word in command]
    limit_s = usual_limit_s(words) if limit_s is None else limit_s
    try:
        return subprocess.run(words, timeout=limit_s, **options)
    except subprocess.TimeoutExpired:
        raise Overdue(words[0], limit_s) from None


def run_attended(command: Sequence[object], **options: Any) -> int:
    """Give the terminal to a program that a person operates, such as an editor. Return its exit code."""
    return subprocess.run([str(word) for word in command], **options).returncode


def run(
    command: Sequence[object],
    *,
    text: str | bytes = "",
    variables: Mapping[str, str] | None = None,
    limit_s: float | None = None,
    **options: Any,
) -> subprocess.CompletedProcess[str]:
    """Return how a program has ended. Raise OSError if it cannot start, and Overdue after `limit_s`.

    `text` is its whole standard input, and `variables` are added to its environment. `options` are those of
    `subprocess.run`, such as `cwd` or `user`.
    """
    usual: dict[str, Any] = {
        "env": {**os.environ, **variables} if variables else None,
        "stdout": subprocess.PIPE,
        "stderr": subprocess.PIPE,
    }
    given = text.encode("utf-8", "surrogateescape") if isinstance(text, str) else text
    ended = run_raw(command, input=given, limit_s=limit_s, **{**usual, **options})
    return subprocess.CompletedProcess(ended.args, ended.returncode, _decode(ended.stdout), _decode(ended.stderr))


def try_run(command: Sequence[object], **options: Any) -> subprocess.CompletedProcess[str]:
    """Like `run`, but let a late program fail with `LATE` and a message. Not for an exit code that is an answer."""
    try:
        return run(command, **options)
    except Overdue as error:
        return subprocess.CompletedProcess([str(word) for word in command], LATE, "", str(error))


def try_output(command: Sequence[object], **options: Any) -> str:
    """Return the output of a program, whatever its exit code is; "" if it is missing or late."""
    try:
        return run(command, **options).stdout
    except OSError:
        return ""


def last_words(ended: subprocess.CompletedProcess[str]) -> str:
    """Return the last line that a failed program has written, or else its exit code."""
    lines = (ended.stderr or ended.stdout).strip().splitlines()
    return lines[-1] if lines else f"exit code {ended.returncode}"


def _decode(output: bytes | None) -> str:
    return (output or b"").decode("utf-8", "replace").replace("\r\n", "\n").replace("\r", "\n")
