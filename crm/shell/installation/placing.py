"""Puts files in their places, and takes them away again.

Theory of operation. A record says what was put where. A file that differs from the record is somebody else's, and is
neither replaced nor removed. The record names a content before its file is written, so an interrupted run can be
repeated, also by another version.
"""

import hashlib
import json
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from crm.shell.installation.layout import Content


class InstallationError(Exception):
    """The installation cannot go on. The text says why, and what helps."""


def put(place: Path, content: Content) -> None:
    """Write a file or a link in one step. Every user can read it, whatever the umask is."""
    for folder in reversed(place.parents):
        if not folder.exists():
            folder.mkdir()
            folder.chmod(0o755)
    fresh = place.with_name(f".{place.name}.new")
    fresh.unlink(missing_ok=True)
    if isinstance(content, Path):
        fresh.symlink_to(content)
    else:
        fresh.write_bytes(content)
        fresh.chmod(0o755 if content.startswith(b"#!") else 0o644)
    fresh.replace(place)


def place(wanted: Mapping[Path, Content], record: Path) -> list[Path]:
    """Write these files, and remove the others of the record. Return the places that keep somebody else's file."""
    new = {path: [_digest(content)] for path, content in wanted.items()}
    old = _read(record)
    ours = {path: old.get(path, []) + new.get(path, []) for path in old | new}
    _write(record, ours)
    kept = []
    for path, digests in sorted(ours.items()):
        found = _found(path)
        if found is not None and found not in digests:
            kept.append(path)
        elif path not in wanted:
            _remove(path)
        elif found not in new[path]:
            put(path, wanted[path])
    if new:
        _write(record, new)
    else:
        _remove(record)
    return kept


def _digest(content: Content) -> str:
    return f"link to {content}" if isinstance(content, Path) else hashlib.sha256(content).hexdigest()


def _found(path: Path) -> str | None:
    """Return the digest of what is in a place. None if nothing is there, or a link to nothing."""
    if not path.exists():
        return None
    return _digest(path.readlink() if path.is_symlink() else path.read_bytes())


def _remove(path: Path) -> None:
    path.unlink(missing_ok=True)
    with suppress(OSError):  # The folder has other files.
        for folder in path.parents:
            if "vigil" in folder.parts:
                folder.rmdir()


def _read(record: Path) -> dict[Path, list[str]]:
    try:
        return {Path(path): list(digests) for path, digests in json.loads(record.read_bytes()).items()}
    except FileNotFoundError:
        return {}
    except ValueError, AttributeError, TypeError:
        raise InstallationError(f"{record} is damaged: remove it, and type  crm cluster install") from None


def _write(record: Path, digests: Mapping[Path, list[str]]) -> None:
    put(record, json.dumps({os.fspath(path): each for path, each in digests.items()}, indent=1).encode())
