"""Finds the files of an application that it has named after its host. It would look for other ones on another node.

Theory of operation. Such a file may be read at a start and written once a year, so the folders are searched for it.
Only their upper levels count, because people's own files lie deeper and have all kinds of names. A file with the same
name around another word, or around none, can excuse it. If only that one is in use, the application has got a fixed
name. If both are, the application keeps a file for each of several hosts.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

from agents.storage.mirror.scratch_files import is_scratch_name

LEVELS, MAX_ENTRIES = 2, 2000
_BACKUP: Final = re.compile(r"\.(bak|backup|old|orig)$")
_OF_MAILS: Final = ("tmp", "new", "cur")


def files_in(place: str, host: re.Pattern[str], started_s: float) -> Iterator[str]:
    """`host` finds the host's name. `started_s`: the unit's start; a file that has changed since then is in use."""
    folders, left = [place], MAX_ENTRIES
    for _ in range(LEVELS):
        below: list[str] = []
        for folder in folders:
            entries = _entries(folder, left)
            left -= len(entries)
            files = [each for each in entries if each.is_file(follow_symlinks=False)]
            below += (each.path for each in entries if each.is_dir(follow_symlinks=False))
            yield from (each.path for each in files if _counts(each, files, host, started_s))
        folders = [each for each in below if os.path.basename(each) not in _OF_MAILS]


def _counts(file: os.DirEntry[str], beside: list[os.DirEntry[str]], host: re.Pattern[str], started_s: float) -> bool:
    if not (found := host.search(file.name)):
        return False
    before, after = file.name[: found.start()], file.name[found.end() :]
    same = (before[:-1] + after, before + after[1:])  # The separator goes with the name.
    other = re.compile(rf"{re.escape(before)}[a-z0-9-]+{re.escape(after)}", re.IGNORECASE)
    alike = (each for each in beside if each is not file and (each.name in same or other.fullmatch(each.name)))
    with suppress(OSError):
        own = file.stat(follow_symlinks=False)
        is_idle = own.st_mtime <= started_s
        return own.st_size > 0 and not any(is_idle or each.stat().st_mtime > started_s for each in alike)
    return False


def _entries(folder: str, limit: int) -> list[os.DirEntry[str]]:
    with suppress(OSError), os.scandir(folder) as entries:
        return [
            each for each in islice(entries, limit) if not (is_scratch_name(each.name) or _BACKUP.search(each.name))
        ]
    return []
