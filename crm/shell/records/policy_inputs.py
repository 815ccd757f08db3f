"""Find the inputs of decisions that this node has kept: `pe-input-N.bz2` and similar files below its state folder."""

import bz2
import os
import re
from pathlib import Path
from typing import Final
lazy import json

from lxml import etree

from crm.cib import xml
from crm.shell.session import ShellError
from crm.shell.shell import Shell

PLACES: Final = ("/var/lib/vigil/pengine", "/var/lib/pacemaker/pengine")
_NUMBER: Final = re.compile(r"pe-(?:input|warn|error)-(\d+)\.")


def folder(shell: Shell) -> Path:
    """Return the folder of the inputs, from the daemon's resolved configuration, else the default."""
    run_dir = shell.run_dir or os.environ.get("VIGIL_RUN_DIR") or "/run/vigil"
    try:
        resolved = json.loads((Path(run_dir) / "resolved.json").read_text(encoding="utf-8"))
        return Path(resolved["paths"]["state_dir"]) / "pengine"
    except OSError, ValueError, KeyError, TypeError:
        return next((Path(each) for each in PLACES if Path(each).is_dir()), Path(PLACES[0]))


def files(shell: Shell) -> list[Path]:
    """Return the files, the newest last. Raise ShellError if there are none."""
    place = folder(shell)
    found = sorted(place.glob("pe-*.bz2"), key=lambda path: path.stat().st_mtime) if place.is_dir() else []
    if not found:
        raise ShellError(f"there are no inputs of decisions in {place}; they are on the node that was the DC then")
    return found


def is_meant(path: Path, word: str) -> bool:
    """Return whether a word selects a file: by its number, a range of numbers such as 440:444, or a part of
    the name.
    """
    match = _NUMBER.search(path.name)
    number = int(match[1]) if match else -1
    first, colon, last = word.partition(":")
    if colon and first.isdigit() and last.isdigit():
        return int(first) <= number <= int(last)
    return number == int(word) if word.isdigit() else word in path.name


def read(shell: Shell, word: str) -> etree._Element:
    """Return the CIB that a decision was based on. Raise ShellError if there is none.

    `word`: a file, a number, 0 for the last one, -1 for the one before it, or `live` for the current CIB.
    """
    if word == "live":
        return shell.session.query_cib()
    path = Path(word)
    if not path.is_file():
        known = files(shell)
        if re.fullmatch(r"-\d+|0", word) and int(word) > -len(known):
            path = known[int(word) - 1]
        else:
            meant = [each for each in known if is_meant(each, word)]
            if not meant:
                raise ShellError(f"there is no input {word!r} on this node; crm history peinputs prints them")
            path = meant[-1]
    try:
        data = path.read_bytes()
        return xml.parse(bz2.decompress(data) if path.suffix == ".bz2" else data)
    except (OSError, xml.CibSyntaxError) as error:
        raise ShellError(f"{path} cannot be used: {error}") from None
