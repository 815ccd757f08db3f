"""What a report hides beyond the usual secrets: the values of all variables of containers.

Theory of operation. A report leaves the site, and a name such as `APP_KEY` does not tell that it is secret. A value is
hidden wherever its name stands before it. A long value is also hidden alone. Short ones, such as `true`, are too common
for that.
"""

import re
import shlex
from collections.abc import Callable, Iterator
from copy import deepcopy
from typing import Final

lazy from lxml.etree import _Element

from agents.common.secrecy import HIDDEN, SHORTEST_INSIDE_WORDS
from crm.admin.verbs.secrecy import Secrets, name_of, texts

_PARAMETERS: Final = ("options", "run_opts")
"""Parameters with options of `podman run` or `docker run`."""
_VARIABLE: Final = re.compile(
    r"""(?<!\S)(?P<option>(?:--env|-[dit]*e)\s+|(?=["']?(?:--env=|-e)))
    (?P<word>(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|\S)+)""",
    re.VERBOSE | re.DOTALL,
)
_JOINED_OPTION: Final = re.compile(r"\A(?:--env=|-e=?)")


class ReportSecrets(Secrets):
    """The secrets of a CIB, and the variables of its containers."""

    def __init__(self, also: Callable[[str], object]) -> None:
        super().__init__(also=also)
        self._variables: set[str] = set()

    @property
    def names(self) -> frozenset[str]:
        return super().names | self._variables

    def learn(self, cib: _Element) -> None:
        super().learn(cib)
        for _, _, options in _options(cib):
            for name, value in map(_assignment, _VARIABLE.finditer(options)):
                self._variables.add(_JOINED_OPTION.sub("", name))
                if len(value) >= SHORTEST_INSIDE_WORDS or " " in value.strip():
                    self.values |= {value, value.replace("'", "'\"'\"'")}  # The second is its form inside quotes.

    def hidden(self, cib: _Element) -> _Element:
        copy = deepcopy(cib)
        for element, key, options in _options(copy):
            element.set(key, _VARIABLE.sub(_without_value, options))
        return super().hidden(copy)


def _options(cib: _Element) -> Iterator[tuple[_Element, str, str]]:
    return ((each, key, text) for each, key, text in texts(cib) if key == "options" or name_of(each) in _PARAMETERS)


def _assignment(match: re.Match[str]) -> tuple[str, str]:
    """Return the word up to the end of the variable's name, and the value."""
    try:
        word = "".join(shlex.split(match["word"]))
    except ValueError:
        word = match["word"].strip("'\"")
    value = _JOINED_OPTION.sub("", word).partition("=")[2]
    return word.removesuffix(f"={value}"), value


def _without_value(match: re.Match[str]) -> str:
    name, value = _assignment(match)
    return f"{match['option']}{name}={HIDDEN}" if value else match[0]
