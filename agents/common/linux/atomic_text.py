"""Changes of files that survive a power cut."""

from __future__ import annotations

import os
from pathlib import Path


def write(path: Path, text: str, mode: int = 0o644) -> None:
    """Replace a file in one step that survives a power cut."""
    if not path.parent.exists():
        path.parent.mkdir()
        flush(path.parent.parent)
    new = path.with_name(f".{path.name}.new")
    with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "w", encoding="utf-8") as file:
        os.fchmod(file.fileno(), mode)  # With the daemon's umask, systemd would warn at each look at a unit.
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)
    flush(path.parent)


def delete(path: Path) -> None:
    if os.path.lexists(path):
        path.unlink()
        flush(path.parent)


def flush(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
