"""Define what a person should do about a finding: steps, each with its command as a value.

Theory of operation. A remedy is also its own text, one step in each line. So terminals, JSON and the network API print
it without a conversion, while the console makes its buttons from the steps. A plain `str` among the steps is a text of
an agent or of another member, whose commands are not known.

Build a longer remedy with `Remedy(...)`. Formatting or joining one gives a plain `str`, which has lost its commands.
"""

from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self, SupportsIndex

from agents.common.foreign_text import printable

if TYPE_CHECKING:
    from crm.admin.commands.command import Command

ANY_NODE: Final = "any node"


class Layout(StrEnum):
    """Where the command stands in the text of a step."""

    APART = "{}:  {}"
    CLOSE = "{}: {}"
    ASIDE = "{} ({})."


class Remedy(str):
    """Steps in their order. Empty parts are left out."""

    __slots__ = ("_steps",)
    _steps: tuple[str, ...]

    def __new__(cls, *parts: str) -> Self:
        steps = tuple(step for part in parts for step in part.splitlines())
        made = super().__new__(cls, "\n".join(steps))
        made._steps = steps
        return made

    def splitlines(self, keepends: SupportsIndex = False) -> list[str]:
        """Return the steps, with their commands."""
        return str(self).splitlines(bool(keepends)) if keepends else list(self._steps)

    def __reduce__(self) -> tuple[Any, ...]:
        return Remedy, self._steps


NOTHING: Final = Remedy()


class Step(Remedy):
    """A remedy of one step: `CONDITION, SENTENCE:  COMMAND`. Each of the three may be missing.

    `command`: a value of `crm.admin.commands`, or the line of a command that has none, such as `journalctl -u vigild`.
    `condition`: the beginning of a step that is not always due, such as `If that lasts`. `node`: where the command must
    be typed, if that matters. The sentence names it, too.
    """

    __slots__ = ("command", "condition", "layout", "node", "sentence")
    sentence: str
    command: Command[object] | str
    condition: str
    node: str
    layout: Layout

    def __new__(
        cls,
        sentence: str = "",
        command: Command[object] | str = "",
        *,
        condition: str = "",
        node: str = "",
        layout: Layout = Layout.APART,
    ) -> Self:
        sentence, command = printable(sentence), printable(command) if isinstance(command, str) else command
        words = ", ".join(filter(None, (condition, sentence)))
        made = str.__new__(cls, layout.format(words, line_of(command)) if command else words)
        made.sentence, made.command, made.condition, made.node, made.layout = sentence, command, condition, node, layout
        return made

    @property
    def words(self) -> str:
        """The text without the command."""
        return ", ".join(filter(None, (self.condition, self.sentence)))

    def splitlines(self, keepends: SupportsIndex = False) -> list[str]:
        return [self]

    def __reduce__(self) -> tuple[Any, ...]:
        make = partial(Step, condition=self.condition, node=self.node, layout=self.layout)
        return make, (self.sentence, self.command)


def line_of(command: Command[object] | str) -> str:
    """Return a command as people type it."""
    return command if isinstance(command, str) else command.line


def on_nodes(nodes: str, hint: str) -> str:
    """Return a hint about a failure as a step that names its nodes: `On n1 and n2: ...`."""
    if not isinstance(hint, Step):
        return f"On {nodes}: {hint}"
    return Step(f"On {nodes}: {hint.words}", hint.command, layout=hint.layout)
