"""Runs a program, waits for it, and returns its output as text. All of `agents` does that through this module.

The daemon must not wait, so it has `agents.runner.process`. `agents.sdk` loads this module, also in Python 3.9.
"""

from __future__ import annotations

import os
import subprocess

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any


def run(
    command: Sequence[object],
    *,
    text: str | bytes = "",
    variables: Mapping[str, str] | None = None,
    limit_s: float | None = None,
    **options: Any,
) -> subprocess.CompletedProcess[str]:
    """Return how a program has ended. Raise OSError if it cannot start, and TimeoutExpired after `limit_s`.

    `text` is its whole standard input, and `variables` are added to its environment. `options` are those of
    `subprocess.run`, such as `cwd` or `user`.
    """
    words = [str(word) for word in command]
    usual: dict[str, Any] = {
        "env": {**os.environ, **variables} if variables else None,
        "stdout": subprocess.PIPE,
        "stderr": subprocess.PIPE,
    }
    given = text.encode("utf-8", "surrogateescape") if isinstance(text, str) else text
    ended = subprocess.run(words, input=given, timeout=limit_s, check=False, **{**usual, **options})
    return subprocess.CompletedProcess(words, ended.returncode, _decode(ended.stdout), _decode(ended.stderr))


def try_output(command: Sequence[object], **options: Any) -> str:
    """Return the output of a program, whatever its exit code is; "" if it is missing or late."""
    try:
        return run(command, **options).stdout
    except (OSError, subprocess.TimeoutExpired):
        return ""


def last_words(ended: subprocess.CompletedProcess[str]) -> str:
    """Return the last line that a failed program has written, or else its exit code."""
    lines = (ended.stderr or ended.stdout).strip().splitlines()
    return lines[-1] if lines else f"exit code {ended.returncode}"


def _decode(output: bytes | None) -> str:
    return (output or b"").decode("utf-8", "replace").replace("\r\n", "\n").replace("\r", "\n")
