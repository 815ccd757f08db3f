"""Takes a snapshot of a node's disk, sets the disk back to it, or replaces the disk with an empty one.

A new image is made beside the old one, and then gets its name in one step. So a node has an image at every moment.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from pathlib import Path

from agents.common.process import programs
from crm.shell.lab import disk
from crm.shell.lab.layout import LabError


class ImageChange(StrEnum):
    SNAPSHOT = "snapshot"
    ROLL_BACK = "roll-back"
    EMPTY = "empty"


def change(image: Path, how: ImageChange) -> None:
    """Raise LabError or OSError if that fails. Nothing may write to the image meanwhile."""
    snapshot = image.with_suffix(".snapshot")
    if how is ImageChange.SNAPSHOT:
        _copy(image, snapshot)
    elif how is ImageChange.EMPTY:
        with _replacing(image) as new:
            if why := disk.make(new, forgets=True):
                raise LabError(why)
    elif snapshot.is_file():
        _copy(snapshot, image)
    else:
        raise LabError(f"this disk has no snapshot (crm lab disk {image.parent.name} snapshot)")


def _copy(source: Path, target: Path) -> None:
    with _replacing(target) as new:
        ended = programs.run(("cp", "--sparse=always", "--", source, new))
        if ended.returncode:
            raise LabError(programs.last_words(ended))


@contextmanager
def _replacing(target: Path) -> Iterator[Path]:
    new = target.with_suffix(".new")
    try:
        yield new
        new.replace(target)
    finally:
        new.unlink(missing_ok=True)
