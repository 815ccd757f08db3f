"""Reads a secret from standard input. Unlike an argument, it does not appear in `ps`."""

import getpass
import sys
from typing import Final

MAX_CHARACTERS: Final = 65_536
"""Maximum length of a value. Agents get it in their environment."""


def read(name: str) -> str:
    """Return the value without its line end. A terminal asks for it. Raise ValueError."""
    try:
        text = getpass.getpass(f"{name}: ") if sys.stdin.isatty() else sys.stdin.read(MAX_CHARACTERS + 1)
    except UnicodeDecodeError, EOFError:
        text = ""
    value = text.rstrip("\r\n")
    if not value or len(text) > MAX_CHARACTERS:
        raise ValueError(f"expected the value of {name} on standard input: a text of 1 to {MAX_CHARACTERS} characters")
    return value
