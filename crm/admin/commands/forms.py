"""Define how a command is typed. Its command line, its button and its right to a preview follow from this.

Theory of operation. A form has the words after `crm`, such as `resource move RESOURCE NODE [LIFETIME]`. A word in
capitals stands for the command's field of that name. `NAMES...` takes several values. A word in brackets is left out if
its field is empty. A lower-case one, such as `[--promoted]`, is a switch for the field of that name. Every other field
has the value in `fixed`, or its default.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Final

_VALUE: Final = "VALUE"
"""The only placeholder that may begin with a dash, or be empty."""
_NO_OPTION: Final = "--"
"""Tells the shell that the next word is no option."""


@dataclass(frozen=True, slots=True)
class Form:
    """One way to type a command. `title` and `caution` may name its fields: `Move {resource} to {node}`.

    The console has a button for each form with a title. Such a form has no switches, and its optional words come last.
    """

    words: str
    title: str = ""
    fixed: Mapping[str, object] = field(default_factory=dict, hash=False)
    _: KW_ONLY
    danger: bool = False
    typed: bool = False
    """True if the user has to type the name of the resource or node to confirm the command."""
    caution: str = ""
    """Warning about something that the user has to check, because the cluster cannot."""
    previews: bool = True
    """False if the shell's function writes past its sessions, so that it must refuse `--preview`."""

    def line(self, values: Mapping[str, object], defaults: Mapping[str, object]) -> str | None:
        """Return the command line for the fields of a command. None if this form cannot express them."""
        words = self.words.split()
        free = {name for word in words for name in _fields(word)}
        if any(value != {**defaults, **self.fixed}.get(name) for name, value in values.items() if name not in free):
            return None
        typed = ["crm"]
        for word in words:
            if (found := _typed(word, values)) is None:
                return None
            typed += found
        return shlex.join(typed)

    def read(self, typed: Sequence[str]) -> dict[str, str] | None:
        """Return the text of each field in the words after `crm`. None if they have another form.

        A button is about one resource or node, so `NAMES...` takes one word here.
        """
        words = self.words.split()
        if words[-1] == _VALUE and len(typed) == len(words) + 1 and typed[-2] == _NO_OPTION:
            typed = (*typed[:-2], typed[-1])
        if not sum(not word.startswith("[") for word in words) <= len(typed) <= len(words):
            return None
        found: dict[str, str] = {}
        for word, given in zip(words, typed, strict=False):
            names = _fields(word)
            if not names:
                if word != given:
                    return None
                continue
            parts = given.split("=", len(names) - 1)
            if len(parts) != len(names) or not parts[0] or (given.startswith("-") and word != _VALUE):
                return None
            found.update(zip(names, parts, strict=True))
        return found


def _fields(word: str) -> list[str]:
    """Return the fields that a word stands for: none for a literal word, two for `NAME=VALUE`."""
    return word.strip("[-.]").lower().split("=") if word.isupper() or word.startswith("[") else []


def _typed(word: str, values: Mapping[str, object]) -> list[str] | None:
    """Return what is typed for a word of a form. None if its field has no fitting value."""
    given = [values[name] for name in _fields(word)]
    match given:
        case []:
            return [word]
        case [bool(on)]:
            return [word.strip("[]")] if on else []
        case [tuple(several)]:
            return list(several) if len(several) == 1 or (several and word.endswith("...")) else None
        case [str(text)] if word == _VALUE and text.startswith("-"):
            return [_NO_OPTION, text]
        case [None | ""] if word != _VALUE:
            return [] if word.startswith("[") else None
    return ["=".join(map(str, given))]
