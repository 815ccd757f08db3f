"""Publishes the daemon's environment, so that programs can run and list agents by hand with the same settings.

Theory of operation. An agent that is run by hand must get the same environment as in the cluster. The daemon's unit has
proxies and search paths that a login shell does not have. So the daemon writes two files into RUN_DIR when it starts.
`agents.json` has the folders, and everybody may read it. `agents.env` has the environment, which may contain
credentials, so only root may read it. If neither can be read, a program uses its own environment.
"""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

PLACES: Final = "agents.json"
ENVIRONMENT: Final = "agents.env"


def publish(run_dir: Path, places: Mapping[str, str], environment: Mapping[str, str]) -> None:
    """Write `agents.json` and `agents.env`. Raise OSError if the folder is not writable."""
    _write(run_dir / PLACES, places, 0o644)
    _write(run_dir / ENVIRONMENT, environment, 0o600)


def places(run_dir: Path) -> dict[str, str]:
    """Return the variables that name the daemon's folders of agents. The result is empty if there is no daemon."""
    return _read(run_dir / PLACES)


def environment(run_dir: Path) -> dict[str, str] | None:
    """Return the daemon's environment. None if there is no daemon, or if this user may not read it."""
    return _read(run_dir / ENVIRONMENT) or None


def _write(path: Path, values: Mapping[str, str], mode: int) -> None:
    new = path.with_name(path.name + ".new")
    new.unlink(missing_ok=True)
    with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode), "w") as file:
        os.fchmod(file.fileno(), mode)
        json.dump(dict(values), file, ensure_ascii=True)
    new.replace(path)


def _read(path: Path) -> dict[str, str]:
    try:
        found: Any = json.loads(path.read_text(encoding="ascii"))
    except OSError, ValueError:
        return {}
    if not isinstance(found, dict):
        return {}
    return {name: value for name, value in found.items() if isinstance(value, str)}
