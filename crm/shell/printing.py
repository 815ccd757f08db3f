"""Print configurations, in colours on a terminal."""

import os
import sys


def print_configuration(text: str, display: str = "") -> None:
    """Print a configuration, with colours only on a terminal.

    `display` can override this (plain, color, color-always, uppercase).
    """
    chosen = display.split(",")
    coloured = "color-always" in chosen or (
        "plain" not in chosen and sys.stdout.isatty() and not os.environ.get("NO_COLOR")
    )
    if "uppercase" in chosen:
        text = "".join(_in_capitals(line) for line in text.splitlines(keepends=True))
    if not coloured:
        print(text, end="")
        return
    for line in text.splitlines():
        print(_paint(line))


def _in_capitals(line: str) -> str:
    if line.startswith(("#", "xml", " ", "<")):
        return line
    indent = "\t" if line.startswith("\t") else ""
    head, blank, rest = line.removeprefix("\t").partition(" ")
    return line if "=" in head else f"{indent}{head.upper()}{blank}{rest}"


def _paint(line: str) -> str:
    if line.startswith(("#", "xml", " ", "<")):
        return line
    indent = "\t" if line.startswith("\t") else ""
    head, _, rest = line.removeprefix("\t").partition(" ")
    if indent:
        return f"{indent}\x1b[36m{head}\x1b[0m {rest}" if "=" not in head else line
    identity, _, rest = rest.partition(" ")
    return f"\x1b[1m{head}\x1b[0m \x1b[32m{identity}\x1b[0m{' ' + rest if rest else ''}"
