"""Reads the variables of a unit, and says which of their values are secret.

Theory of operation. A program may log its password in any form, so only the value finds it. A value is secret by the
rule of `agents.common.secrecy`. In a file that not all users may read, so is each value that looks like a key,
whatever its name is. Hiding the other values, such as ports and paths, would make a failure unreadable.
"""

import glob
import re
import shlex
import stat
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common import secrecy
from agents.common.linux import presence
from agents.runner.systemd.parts import Properties, all_properties, commands

SHOW: Final = ("show", "--property=Environment,EnvironmentFiles,ExecStart,ExecStartPre", "--")
"""The arguments of systemctl before the names of the units."""
MAX_BYTES: Final = 1 << 20
_ASSIGNMENT: Final = re.compile(
    r"""^[ \t]*(\w+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|((?:[^\\\n]|\\.)*))""", re.MULTILINE | re.DOTALL
)
"""A value in an environment file. Quotes and a backslash continue it on the next line (systemd.exec(5))."""
_KEY: Final = re.compile(r"(?=.*[A-Za-z])(?=.*\d|.*[a-z].*[A-Z]|.*[A-Z].*[a-z])\S{8,}")
_URL: Final = re.compile(r"[\w+]+://(?:([^/@:]*)[^/@]*@)?")
_TOP_FOLDERS: Final = re.compile(r"/(bin|dev|data|etc|home|lib\w*|media|mnt|opt|root|run|sbin|srv|tmp|usr|var)/")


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
    lines = (line for key in ("ExecStartPre", "ExecStart") for _, line, _ in commands(unit, key))
    found = {value for line in lines for value in secrecy.values_in({"command": line})}
    for name, value, is_private in _assignments(unit):
        found |= secrecy.values_in({name: value}) | (_keys_in(value) if is_private else set())
    return {line.strip() for value in found for line in value.splitlines()}


def _keys_in(value: str) -> set[str]:
    """Return what looks like a key. In a URL, that can be the user. A key in base64 may begin with a slash."""
    url = _URL.match(value)
    key = (url[1] or "") if url else value
    return {key} if _KEY.fullmatch(key) and not _TOP_FOLDERS.match(key) else set()


def find_secrets_in(shown: str) -> set[str]:
    """Return the secret values of all units in the output of `SHOW`."""
    return {value for block in shown.split("\n\n") for value in find_secrets(all_properties(block))}


def _assignments(unit: Properties) -> Iterator[tuple[str, str, bool]]:
    """Yield name and value, and whether their file is closed to other users."""
    for name, _, value in (each.partition("=") for each in split_words(unit.get("Environment", ""))):
        yield name, value, False
    for path in (Path(each) for pattern in find_files(unit) for each in sorted(glob.glob(pattern)) or [pattern]):  # noqa: PTH207
        with suppress(OSError):
            if presence.is_file(path):
                with path.open("rb") as file:
                    text = file.read(MAX_BYTES).decode("utf-8-sig", "replace").replace("\0", "").replace("\r\n", "\n")
                is_private = not _is_public(path.resolve())
                yield from ((each[1], _unquote(each), is_private) for each in _ASSIGNMENT.finditer(text))


def _is_public(file: Path) -> bool:
    return bool(file.stat().st_mode & stat.S_IROTH) and all(each.stat().st_mode & stat.S_IXOTH for each in file.parents)


def _unquote(assignment: re.Match[str]) -> str:
    if assignment[3] is not None:
        return assignment[3]
    if assignment[2] is not None:
        return re.sub(r'\\(?:\n|(["\\`$]))', r"\1", assignment[2])
    return re.sub(r"\\(?:\n|(.))", r"\1", assignment[4].rstrip())
