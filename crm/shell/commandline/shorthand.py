"""Find commands by short forms that are unique: `crm conf sho`, `crm cfg show`, `crm rsc stat`.

A short form has the first letter of the command and only letters of it, in their order. If it is the beginning of
exactly one command, that command is meant.
"""

from collections.abc import Collection
from typing import Final

MAX_PICKED: Final = 4
"""Maximum number of letters in a short form that skips letters.

A longer word is a misspelling and gets a suggestion.
"""


def matches(word: str, names: Collection[str]) -> list[str]:
    """Return the commands that a word can stand for: the command itself, else those that begin with it, else those that
    have its letters."""
    text = word.lower().replace("_", "-")
    same = [name for name in names if text == name.replace("_", "-")]
    begun = [name for name in names if name.replace("_", "-").startswith(text)]
    if same or len(begun) == 1:
        return same or begun
    if len(text) > MAX_PICKED:
        return []
    return [name for name in names if name[:1] == text[:1] and _has_letters(name.replace("_", "-"), text)]


def _has_letters(name: str, text: str) -> bool:
    rest = iter(name)
    return all(letter in rest for letter in text)
