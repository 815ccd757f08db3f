"""Finds the line of each key in a TOML document, since tomllib returns only values."""

import re

from crm.config.problems import Problem

MAX_KEY_PARTS = 100
"""Maximum number of parts of a dotted key. The time that tomllib needs grows with their square."""
_LONG_KEY = re.compile(rf"""(?<![\w-])(?:(?:[\w-]++|"[^"\n]*+"|'[^'\n]*+')[ \t]*+\.[ \t]*+){{{MAX_KEY_PARTS}}}""")
_TABLE = re.compile(r"\s*(\[\[?)([A-Za-z0-9_.\"' \t-]+)\]\]?\s*(#.*)?$")
_KEY = re.compile(
    r"\s*((?:[A-Za-z0-9_-]+|\"[^\"]*\"|'[^']*')(?:\s*\.\s*(?:[A-Za-z0-9_-]+|\"[^\"]*\"|'[^']*'))*)\s*=(.*)$"
)


def long_key(text: str) -> Problem | None:
    """Return the problem with the first key that has too many parts; None if there is none."""
    match = _LONG_KEY.search(text)
    if match is None:
        return None
    return Problem(text.count("\n", 0, match.start()) + 1, "", f"has a key with more than {MAX_KEY_PARTS} parts")


def key_lines(text: str) -> dict[str, int]:
    """Return the line of every key of a valid TOML document. Tables of an array are numbered from 1.

    This parses only the syntax that is needed to find keys: table headers, `key =`, and the end of values that span
    lines.
    """
    lines: dict[str, int] = {}
    counts: dict[str, int] = {}
    prefix, depth, quote = "", 0, ""
    for number, line in enumerate(text.removesuffix("\n").split("\n"), start=1):
        rest = line
        if not depth and not quote:
            table = _TABLE.match(line)
            key = _KEY.match(line)
            if table:
                name = _dotted(table[2])
                if table[1] == "[[":
                    counts[name] = counts.get(name, 0) + 1
                    lines.setdefault(name, number)
                    name = f"{name}.{counts[name]}"
                lines.setdefault(name, number)
                prefix = name + "."
                continue
            if not key:
                continue
            lines.setdefault(prefix + _dotted(key[1]), number)
            rest = key[2]
        depth, quote = _scan_value(rest, depth, quote)
    return lines


def table_lines(text: str) -> list[tuple[str, int]]:
    """Return the name of each table of a valid TOML document, and the line of its header, from 0."""
    found = []
    depth, quote = 0, ""
    for number, line in enumerate(text.removesuffix("\n").split("\n")):
        table = None if depth or quote else _TABLE.match(line)
        if table:
            found.append((_dotted(table[2]), number))
            continue
        key = None if depth or quote else _KEY.match(line)
        if key or depth or quote:
            depth, quote = _scan_value(key[2] if key else line, depth, quote)
    return found


def _dotted(key: str) -> str:
    return ".".join(part.strip().strip("\"'") for part in key.split("."))


def _scan_value(text: str, depth: int, quote: str) -> tuple[int, str]:
    """Follow brackets and multi-line strings over one line.

    Return the depth and the open multi-line quote at its end.
    """
    at = 0
    while at < len(text):
        if quote:
            end = text.find(quote, at)
            if end < 0:
                return depth, quote if len(quote) == 3 else ""
            at, quote = end + len(quote), ""
            continue
        char = text[at]
        if char == "#":
            break
        if char in "\"'":
            quote = char * 3 if text.startswith(char * 3, at) else char
            at += len(quote)
            continue
        depth += (char in "[{") - (char in "]}")
        at += 1
    return depth, quote if len(quote) == 3 else ""
