"""Reads `.env` for the name of a project that a person's own unit runs. This module has no I/O.

Such a unit may use podman-compose or the first docker-compose, which cannot be asked for that name. So this follows the
rules of https://docs.docker.com/compose/how-tos/environment-variables/variable-interpolation/#env-file-syntax.
A project of `crm protect --compose` does not need it: Compose resolves that one.
"""

import re
from collections.abc import Mapping
from typing import Final

_ASSIGNMENT: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[\w.-]+)[ \t]*[=:][ \t]*
    (?:'(?P<literal>(?:\\.|[^'\\])*)'|"(?P<quoted>(?:\\.|[^"\\])*)"|(?P<plain>[^\n]*))""",
    re.MULTILINE | re.VERBOSE | re.DOTALL,
)
_INNERMOST: Final = re.compile(r"\$(\w+)|\$\{(\w+)(?:(:?)([-+?])((?:[^${}]|\$\w)*))?\}")
MAX_DEPTH: Final = 8
"""So many substitutions may stand in each other."""


def read(text: str, outer: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of a file. `outer`: those of the caller, which its values may use."""
    found: dict[str, str] = {}
    for each in _ASSIGNMENT.finditer(text):
        value = each["quoted"] or (each["plain"] or "").partition(" #")[0].strip()
        found[each["name"]] = each["literal"] or interpolate(value, {**found, **outer})
    return found


def interpolate(text: str, variables: Mapping[str, str]) -> str:
    """Return a text with the values of its variables. An unknown one without a default stays, with its `$`."""

    def replace(found: re.Match[str]) -> str:
        name, colon, sign, other = found[1] or found[2], found[3], found[4], found[5]
        is_set = bool(variables.get(name)) if colon else name in variables
        if sign == "+":
            return other if is_set else ""
        return variables[name] if is_set else other if sign == "-" else found[0]

    for _ in range(MAX_DEPTH):
        text = _INNERMOST.sub(replace, text)
    return text
