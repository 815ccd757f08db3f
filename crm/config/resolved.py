"""Keeps the checked form of a node's `vigil.toml` beside the node's state, so that the next start needs no check.

A check loads libraries that take longer than everything else that vigild does. Its result holds for the same text, the
same path, the same host name and the same code. This module only uses the standard library, because vigild does.
"""

import contextlib
import importlib.util
import json
import os
import re

TYPE_CHECKING = False  # vigild does without the module typing, which takes half a MiB
if TYPE_CHECKING:
    from typing import Final

FILE: Final = "resolved.cache"
"""Name of the file in STATE_DIR."""
DEFAULT_STATE_DIR: Final = "/var/lib/vigil"


class Kept:
    """The checked form of one configuration file, as it was read when this object was created."""

    def __init__(self, config: str, host: str = "") -> None:
        """`host`: name of the host that the file is for, by default of this one."""
        try:
            with open(config, encoding="utf-8") as file:  # noqa: PTH123
                source = file.read()
        except OSError, UnicodeDecodeError:
            source = ""  # the check reports the error
        self._folder = _state_dir(source)
        self._path = os.path.join(self._folder, FILE)  # noqa: PTH118
        self._key = [source, os.path.abspath(config), host or os.uname().nodename, _code_ns()]  # noqa: PTH100

    def read(self) -> str:
        """Return the text for RUN_DIR/resolved.json; empty if the file has to be checked."""
        key, text = self._load()
        if not self._folder or key != self._key:
            return ""
        return "" if '"hosts"' in text else text  # host names may have other addresses now

    def earlier(self) -> str:
        """Return the result of the last successful check of this file, even if its text has changed since."""
        key, text = self._load()
        return text if key[1:2] == self._key[1:2] else ""

    def _load(self) -> tuple[list[object], str]:
        try:
            with open(self._path, encoding="utf-8") as file:  # noqa: PTH123
                kept = json.load(file)
            return list(kept["key"]), str(kept["resolved"])
        except OSError, ValueError, KeyError, TypeError:
            return [], ""

    def write(self, text: str) -> None:
        """Keep the result of a check. Without a place for it, the next start checks again."""
        if self._folder:
            with contextlib.suppress(OSError):
                os.makedirs(self._folder, mode=0o700, exist_ok=True)  # noqa: PTH103
                write_file(self._path, json.dumps({"key": self._key, "resolved": text}))


def write_file(path: str, text: str) -> None:
    """Replace a file by one with this text. Readers see the old or the new one."""
    temporary = f"{path}.new"
    with open(temporary, "w", encoding="utf-8") as file:  # noqa: PTH123
        file.write(text)
    os.replace(temporary, path)  # noqa: PTH105


def _code_ns() -> int:
    """Return when the code of the check was last changed."""
    checker = importlib.util.find_spec("crm.config")
    folder = os.path.dirname(checker.origin) if checker is not None and checker.origin else ""  # noqa: PTH120
    # Not `__pycache__`: it changes when a module is used for the first time.
    sources = [file for file in os.scandir(folder) if file.name.endswith(".py")] if folder else []
    return max((file.stat().st_mtime_ns for file in sources), default=0)


def _state_dir(source: str) -> str:
    """Return the folder with the node's state; empty when a simple search of the text cannot find it."""
    found = re.search(r'^\s*state_dir\s*=\s*"([^"\\]+)"\s*(?:#.*)?$', source, re.MULTILINE)
    return found.group(1) if found else DEFAULT_STATE_DIR if source else ""
