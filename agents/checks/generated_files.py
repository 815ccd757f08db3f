"""Recognises the settings that a package has generated on this node, such as a self-signed certificate.

Theory of operation. Such files differ between all nodes, and nobody has chosen that. A file that a package ships keeps
the time of its build. So one that was last written while dpkg configured a package is the work of a script.

An image may have no log, and may renew its keys at the first boot. So a key also counts if a package cares for it
without shipping it: a script of dpkg names it, or rpm lists it as a ghost. That holds only for the key which the first
check has found, because a person may replace it later.
"""

import gzip
import os
import re
import shutil
import time
import zlib
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.checks.node_comparison import ABSENT
from agents.checks.notes import Notes
from agents.checks.settings import Settings
from agents.common.process import programs

_LOG_LINE: Final = re.compile(r"^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d) (configure|status installed) (\S+)", re.MULTILINE)
LONGEST_SCRIPT_S: Final = 600
"""During a longer configuration, a question has waited for a person, who may have edited files meanwhile."""
RPM_S: Final = 10


def among(settings: Settings, notes: Notes, root: Path = Path("/")) -> list[str]:
    """Return the generated files. Each version of a file is judged once, because the logs expire."""
    digests = {path: digest for path, (digest, _) in settings.files.items() if digest != ABSENT}
    known = notes.get("generated", {})
    new = [path for path, digest in digests.items() if path not in known or known[path][0] != digest]
    found = {path for path in digests.keys() - new if known[path][1]}
    if new:
        runs, keys = list(_configurations(root)), [each for each in new if not known and _is_key(each)]
        found |= {path for path in new if _was_written_in(path, runs)}
        found |= {*_named_by_scripts(keys, root), *_ghosts(keys, root)}
    notes.put("generated", {path: (digest, path in found) for path, digest in digests.items()})
    return sorted(found)


def is_of_a_script(path: str, root: Path = Path("/")) -> bool:
    """Return whether a file was last written while dpkg configured a package."""
    return _was_written_in(path, list(_configurations(root)))


def _configurations(root: Path) -> Iterator[tuple[float, float]]:
    """Yield when each run of a package's script began and ended. dpkg logs whole seconds of the local time."""
    for file in root.glob("var/log/dpkg.log*"):
        with suppress(OSError, EOFError, ValueError, zlib.error):
            content, begun = file.read_bytes(), {}
            text = (gzip.decompress(content) if file.suffix == ".gz" else content).decode(errors="replace")
            for when, event, package in _LOG_LINE.findall(text):
                if event == "configure":
                    begun[package] = when
                elif package in begun:
                    begin_s, end_s = map(_seconds, (begun.pop(package), when))
                    yield from [(begin_s, end_s + 1)] if end_s - begin_s <= LONGEST_SCRIPT_S else ()


def _seconds(text: str) -> float:
    return time.mktime(time.strptime(text, "%Y-%m-%d %H:%M:%S"))


def _was_written_in(path: str, runs: Collection[tuple[float, float]]) -> bool:
    with suppress(OSError):
        written_s = Path(path).stat().st_mtime
        return any(begin_s <= written_s < end_s for begin_s, end_s in runs)
    return False


def _is_key(path: str) -> bool:
    with suppress(OSError), os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", 0) as file:
        return path.endswith(".key") or (file.read(64) or b"").lstrip().startswith(b"-----BEGIN")
    return False


def _named_by_scripts(paths: Collection[str], root: Path) -> Iterator[str]:
    for script in root.glob("var/lib/dpkg/info/*.post*") if paths else ():
        with suppress(OSError):
            words = set(re.findall(r"/[\w./@+-]+", script.read_text("utf-8", "replace")))
            if named := [each for each in paths if {each, os.path.realpath(each)} & words]:
                shipped = script.with_suffix(".list").read_text("utf-8", "replace").splitlines()
                yield from (each for each in named if each not in shipped)


def _ghosts(paths: Collection[str], root: Path) -> list[str]:
    # A query would create a missing database.
    if not (paths and shutil.which("rpm") and any(root.glob("var/lib/rpm/[Pr]*"))):
        return []
    query = ("rpm", "--query", "--queryformat", "[%{FILEFLAGS:fflags} %{FILENAMES}\n]", "--file", *paths)
    with suppress(OSError):
        rows = (line.partition(" ") for line in programs.run(query, limit_s=RPM_S).stdout.splitlines())
        return [path for flags, _, path in rows if "g" in flags and path in paths]
    return []
