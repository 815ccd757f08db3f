"""Finds the reason of a failure in the output of a database's tool. Its last line is seldom that reason."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

MAX_LENGTH: Final = 400
_MARKED: Final = re.compile(r"\[(ERROR|FATAL)\]|(?<![\w./-])(error|errcode|fatal|panic): ", re.IGNORECASE)
_WORDED: Final = re.compile(
    r"(?<![\w./-])(error|failed|cannot|can't|could not|no space left|permission denied)(?![\w/-]|\.\w)", re.IGNORECASE
)
"""The name of a file, such as app/error.ibd, is no complaint."""
_HARMLESS: Final = re.compile(r"\[(Note|Warning)\]|\bwarning:|my_thread_global_end", re.IGNORECASE)


def first_error(lines: Iterable[str]) -> str:
    """Return the first line that is marked as an error; else the first that reads like one; else the last."""
    worded = last = ""
    for line in filter(None, map(str.strip, lines)):
        harmless = _HARMLESS.search(line)
        if _MARKED.search(line) and not harmless:
            return line[:MAX_LENGTH]
        if not (worded or harmless) and _WORDED.search(line):
            worded = line
        last = last if harmless and last else line
    return (worded or last)[:MAX_LENGTH]


def first_error_in(path: Path) -> str:
    with path.open(encoding="utf-8", errors="replace") as file:
        return first_error(file)
