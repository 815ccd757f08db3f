"""Tells other programs of a node for which folders that node is the source."""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence

ROOTS: Final = "roots"
"""The ending of the file in which a keeper leaves its folders, beside the mark of its promotion."""


def note_roots(file: Path, roots: Sequence[str]) -> None:
    fresh = file.with_name(f"{file.name}.new")
    fresh.write_text(json.dumps(list(roots)), encoding="utf-8")
    fresh.replace(file)


def list_roots(rsctmp: Path) -> list[str]:
    """Return the folders of all promoted instances. `rsctmp`: the folder of the agents' files."""
    found: list[str] = []
    for mark in presence.glob(rsctmp, "Folders-*.promoted"):
        with suppress(FileNotFoundError):  # The instance may have stopped meanwhile.
            found += json.loads(mark.with_suffix(f".{ROOTS}").read_bytes())
    return found
