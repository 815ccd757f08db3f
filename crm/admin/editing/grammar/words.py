"""Write and read values and scores: add quotes where needed, and use `inf` for INFINITY."""

import re
from typing import Final

from crm.cib.values import FALSE

INFINITY: Final = "INFINITY"
BOOLEANS: Final = ("true", "false", "yes", "no", "on", "off", "1", "0", "y", "n")
_PLAIN = re.compile(r"[\w.-]+\Z")
_ID = re.compile(r"[^\W\d][\w.-]*\Z")
_SCORE = re.compile(r"([+-]?)(?:inf|infinity)\Z", re.IGNORECASE)
_NUMBER = re.compile(r"[+-]?\d+\Z")
_QUOTE_BACKSLASH = re.compile(r'\\(?=["\\\n]|\Z)')


def quote(text: str) -> str:
    """Return a value as one word. It is quoted unless it has only letters, digits, `_`, `.` and `-`."""
    if _PLAIN.match(text):
        return text
    escaped = _QUOTE_BACKSLASH.sub(r"\\\\", text).replace('"', '\\"')
    return f'"{escaped}"'


def boolean(text: str) -> str:
    """Return a boolean attribute as true or false, as the schemas require. Other texts are returned unchanged."""
    small = text.lower()
    return text if small not in BOOLEANS else "false" if small in FALSE else "true"


def attribute(name: str, value: str) -> str:
    return f"{name}={quote(value)}"


def is_id(text: str) -> bool:
    """Return whether a text can be an XML id: a letter or `_` first, then letters, digits, `_`, `.`, `-`."""
    return _ID.match(text) is not None


def show_score(score: str) -> str:
    """Return a score as text: `inf` for `INFINITY`, with its sign. Other scores are unchanged."""
    match = _SCORE.match(score)
    return f"{match[1]}inf" if match else score


def read_score(text: str) -> str | None:
    """Return a score in the form of the CIB, or None if the text is no score."""
    match = _SCORE.match(text)
    if match:
        return match[1] + INFINITY
    return text if _NUMBER.match(text) else None
