"""Defines typed parameters: attributes of an agent's class that are read from the environment, checked, and described
in the meta-data.

The type is the attribute's annotation: `str`, `int`, `float`, `bool`, `Path` or `Seconds` (a time such as "500ms", "30"
or "2min"). A parameter without a default is required. `str | None` with `default=None` is optional.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, NewType

from agents.common.durations import milliseconds
from agents.sdk.errors import Misconfigured

Seconds = NewType("Seconds", float)

REQUIRED: Final = object()
_TRUE: Final = frozenset(("1", "true", "yes", "on", "y"))
_FALSE: Final = frozenset(("0", "false", "no", "off", "n"))


def _boolean(text: str) -> bool:
    if text.lower() not in _TRUE | _FALSE:
        raise ValueError
    return text.lower() in _TRUE


def _seconds(text: str) -> float:
    found = milliseconds(text, fractions=True)
    if found is None:
        raise ValueError
    return found / 1000


_TYPES: Final[Mapping[str, tuple[str, Callable[[str], Any], str]]] = {
    "str": ("string", str, "a text"),
    "int": ("integer", int, "a whole number"),
    "float": ("string", float, "a number"),
    "bool": ("boolean", _boolean, "true or false"),
    "Path": ("string", Path, "a path"),
    "Seconds": ("second", _seconds, "a time such as 30s"),
}
"""Types by the annotation's name: the type in the meta-data, the reader, and the expected value for error messages."""


class Parameter:
    """Python descriptor that reads one parameter of an agent from the environment.

    The function `parameter` creates it.
    """

    def __init__(self, text: str, default: Any, **traits: Any) -> None:
        self.text = text
        self.default = default
        self.unique = traits.get("unique", False)
        self.reloadable = traits.get("reloadable", False)
        self.private = traits.get("private", False)
        self.choices: tuple[str, ...] = tuple(traits.get("choices", ()))
        self.least, self.most = traits.get("least"), traits.get("most")
        self.name = ""
        self.type = "str"

    def __set_name__(self, owner: type, name: str) -> None:
        self.name = name
        annotation = getattr(owner, "__annotations__", {}).get(name, "str")
        word = annotation if isinstance(annotation, str) else getattr(annotation, "__name__", str(annotation))
        self.type = word.partition("|")[0].strip().rpartition(".")[2]
        if self.type not in _TYPES:
            raise TypeError(f"parameter {name} has the type {word}; expected one of {', '.join(_TYPES)}")

    def __get__(self, agent: Any, owner: type | None = None) -> Any:
        return self if agent is None else self.read()

    @property
    def required(self) -> bool:
        return self.default is REQUIRED

    @property
    def kind(self) -> str:
        """Type in the meta-data."""
        return "select" if self.choices else _TYPES[self.type][0]

    def read(self) -> Any:
        """Return the value of this agent's parameter. Raise Misconfigured if it is missing or invalid."""
        return self.parse(os.environ.get(f"OCF_RESKEY_{self.name}", ""))

    def parse(self, text: str) -> Any:
        """Return the value of a text, or the default if the text is empty.

        Raise Misconfigured if it is missing or invalid.
        """
        if not text:
            if self.required:
                raise Misconfigured(f"the parameter {self.name} is missing: {self.text}")
            return self.default
        _, reader, expected = _TYPES[self.type]
        try:
            value = reader(text)
        except ValueError:
            raise Misconfigured(f"{self.name} is {text!r}, expected {expected}") from None
        if self.choices and text not in self.choices:
            expected = " or ".join(filter(None, (", ".join(self.choices[:-1]), self.choices[-1])))
            raise Misconfigured(f"{self.name} is {text!r}, expected {expected}")
        if (self.least is not None and value < self.least) or (self.most is not None and value > self.most):
            bounds = f"from {self.least}" if self.most is None else f"from {self.least or 0} to {self.most}"
            raise Misconfigured(f"{self.name} is {text}, expected {expected} {bounds}")
        return value

    def shown_default(self) -> str | None:
        """Return the default for the meta-data, or None."""
        if self.required or self.default is None:
            return None
        return str(self.default).lower() if isinstance(self.default, bool) else str(self.default)


def parameter(
    text: str,
    *,
    default: Any = REQUIRED,
    unique: bool = False,
    reloadable: bool = False,
    private: bool = False,
    choices: tuple[str, ...] = (),
    least: float | None = None,
    most: float | None = None,
) -> Any:
    """Define a parameter of an agent. `text` describes it. Its first sentence is the short description.

    `unique`: no two resources may have the same value. `reloadable`: `reload` applies a new value without a restart.
    `private`: the value is a secret, such as a password.
    """
    traits = {"unique": unique, "reloadable": reloadable, "private": private, "choices": choices}
    return Parameter(text, default, **traits, least=least, most=most)
