"""Reads the variables of a unit, and says which of their values are secret.

Theory of operation. A program may log its password in any form, so only the value finds it. A value is secret by the
rule of `agents.common.secrecy`. In a file that not all users may read, so is each value that looks like a key,
whatever its name is. Hiding the other values, such as ports and paths, would make a failure unreadable.
"""

from __future__ import annotations

import glob
import os
import re
import shlex
import stat
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common import secrecy
from agents.runner.systemd.parts import Properties, all_properties, commands

SHOW: Final = ("show", "--property=Environment,EnvironmentFiles,ExecStart", "--")
"""The arguments of systemctl before the names of the units."""
MAX_BYTES: Final = 1 << 20
_ASSIGNMENT: Final = re.compile(
    r"""^[ \t]*(\w+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|((?:[^\\\n]|\\.)*))""", re.MULTILINE | re.DOTALL
)
"""A value in an environment file. Quotes and a backslash continue it on the next line (systemd.exec(5))."""
_KEY: Final = re.compile(r"(?!/\w+/|\w+://)(?=.*[A-Za-z])(?=.*(\d|[a-z][A-Z]))\S{8,}")


def split_words(text: str) -> list[str]:
    """Return the words of a property, as systemctl quotes them."""
    try:
        return shlex.split(text)
    except ValueError:
        return text.split()


def find_files(unit: Properties) -> list[str]:
    """Return the environment files of a unit. They may be patterns."""
    return re.findall(r"(?m)^(/.*) \(ignore_errors=\w+\)$", unit.get("EnvironmentFiles", ""))


def read(units: Iterable[Properties]) -> dict[str, str]:
    return {name: value for unit in units for name, value, _ in _assignments(unit)}


def find_secrets(unit: Properties) -> set[str]:
    """Return the secret values. A log has each line of a long one by itself."""
    found = {value for _, line, _ in commands(unit, "ExecStart") for value in secrecy.values_in({"command": line})}
    for name, value, is_private in _assignments(unit):
        found |= {value} if is_private and _KEY.fullmatch(value) else secrecy.values_in({name: value})
    return {line.strip() for value in found for line in value.splitlines()}


def find_secrets_in(shown: str) -> set[str]:
    """Return the secret values of all units in the output of `SHOW`."""
    return {value for block in shown.split("\n\n") for value in find_secrets(all_properties(block))}


def _assignments(unit: Properties) -> Iterator[tuple[str, str, bool]]:
    """Yield name and value, and whether their file is closed to other users."""
    for name, _, value in (each.partition("=") for each in split_words(unit.get("Environment", ""))):
        yield name, value, False
    for path in (Path(each) for pattern in find_files(unit) for each in sorted(glob.glob(pattern)) or [pattern]):  # noqa: PTH207
        with suppress(OSError):
            if path.is_file():
                with path.open("rb") as file:
                    text = file.read(MAX_BYTES).decode("utf-8-sig", "replace").replace("\0", "").replace("\r\n", "\n")
                    is_private = not os.fstat(file.fileno()).st_mode & stat.S_IROTH
                yield from ((each[1], _unquote(each), is_private) for each in _ASSIGNMENT.finditer(text))


def _unquote(assignment: re.Match[str]) -> str:
    if assignment[3] is not None:
        return assignment[3]
    if assignment[2] is not None:
        return re.sub(r'\\(?:\n|(["\\`$]))', r"\1", assignment[2])
    return re.sub(r"\\(?:\n|(.))", r"\1", assignment[4].rstrip())
