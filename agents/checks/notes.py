"""What the check of one resource remembers on this node, from one round to the next and across boots."""

import json
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from agents.checks.check import Check
from agents.common.linux import durable

FOLDER: Final = "checks"
"""It is in the daemon's state folder."""


def _name(check: Check) -> str:
    """Return the name of a check's file. That of a unit stays when its resource is renamed."""
    return quote(check.given.get("unit", check.subject), safe="")


def keep(folder: Path, checks: Iterable[Check]) -> None:
    """Delete the notes of resources that are gone, so that a new set-up begins anew."""
    names = set(map(_name, checks))
    with suppress(OSError):
        for file in [each for each in folder.iterdir() if each.name.removesuffix("+") not in names]:
            file.unlink()


class Notes:
    """JSON values by name. Without a file they last as long as this object."""

    def __init__(self, file: Path | None = None) -> None:
        self._file = file
        self._values: dict[str, Any] = {}
        with suppress(OSError, ValueError, TypeError):
            self._values = dict(json.loads(file.read_bytes())) if file else {}

    @classmethod
    def of(cls, check: Check) -> Notes:
        folder = check.given.get("notes")
        return cls(Path(folder, _name(check)) if folder else None)

    def get(self, name: str, default: Any = None) -> Any:
        return self._values.get(name, default)

    def put(self, name: str, value: object) -> bool:
        """Return whether the value is safe. An idle node writes nothing, because its values stay the same."""
        values = {**self._values, name: json.loads(json.dumps(value))}
        if self._file and values != self._values:
            try:
                self._file.parent.mkdir(0o700, exist_ok=True)
                durable.write_atomically(self._file, json.dumps(values).encode(), temporary=f"{self._file.name}+")
            except OSError:
                return False
        self._values = values
        return True

    def cached(self, name: str, key: str, find: Callable[[], Any]) -> Any:
        """Return the result of `find`. It is called again only for another key."""
        known, value = self.get(name, (None, None))
        if known != key:
            self.put(name, (key, value := find()))
        return value
