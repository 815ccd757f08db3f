"""Keep the events of a period under a name, in files that `crm events --file` can read."""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from crm.shell.session import ShellError

FOLDER: Final = "~/.local/state/vigil/history"


def names() -> list[str]:
    folder = Path(FOLDER).expanduser()
    return sorted(path.stem for path in folder.glob("*.jsonl")) if folder.is_dir() else []


def path_of(name: str, *, there: bool = False) -> Path:
    """Return the path for a name.

    Raise ShellError if the name is invalid. With `there`, also raise it if the file does not exist.
    """
    if not name or "/" in name or name.startswith("."):
        raise ShellError(f"{name!r} cannot be a name; expected a plain word")
    path = Path(FOLDER).expanduser() / f"{name}.jsonl"
    if there and not path.is_file():
        raise ShellError(f"nothing is kept as {name!r}; there are {', '.join(names()) or 'none'}")
    return path


def save(name: str, records: Iterable[dict[str, Any]]) -> Path:
    path = path_of(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch(mode=0o600)
    path.write_text("".join(f"{json.dumps(record, ensure_ascii=False)}\n" for record in records), encoding="utf-8")
    return path
