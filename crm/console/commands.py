"""Parse the `crm` commands that the buttons of the console stand for.

Theory of operation. A page has no actions of its own. It has command lines, such as `crm resource move web n2 2h`, and
`understand` finds the value of `crm.admin.commands` for each. The page shows its review, and applies it when the user
agrees. So users learn the commands from the console, and each proposal of `crm why` can be a button.
"""

import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands import command
from crm.admin.commands.catalogue import FORMS
from crm.admin.commands.costs import NOT_FORCED, Client, Refused, Stance, sentences
from crm.admin.commands.forms import Form
from crm.admin.commands.resources import Placement
from crm.admin.commands.risks import read_codes
from crm.admin.commands.values import SetValue
from crm.admin.verbs.target import Target
from crm.console.jobs import Awaited
from crm.forecast.review.apply import apply, fresh_review
lazy from crm.console.hidden_secrets import Cover
lazy from crm.forecast.review.command import Review, review

PROGRAM: Final = "console"
_REFUSED: Final = Client.CONSOLE.kinds(Stance.REFUSES)
BLANKS: Final = frozenset(("NUMBER", "VALUE", "ADDRESS"))
"""Placeholders at the end of commands. The user replaces them by a value."""


@dataclass(frozen=True, slots=True)
class Command:
    """A command that the page offers. `arguments`: the text of each placeholder of `form`."""

    text: str
    form: Form
    arguments: Mapping[str, str] = field(compare=False)
    value: command.Command[object] = field(compare=False)

    @property
    def title(self) -> str:
        return self.form.title.format_map(self.arguments)

    @property
    def about(self) -> str:
        """Return the resource or node that the command names first."""
        return next(iter(self.arguments.values()), "")

    @property
    def blank(self) -> str:
        """Return the word that the user has to replace by a value; "" if there is none."""
        return (
            self.arguments["value"] if self.form.words.endswith(" VALUE") and self.arguments["value"] in BLANKS else ""
        )

    @property
    def lifetime(self) -> str:
        """Return how long a move or ban lasts, as it was given; "" if the command does not say it."""
        return self.value.lifetime if isinstance(self.value, Placement) else ""

    @property
    def caution(self) -> str:
        """Return the warning about something that the user has to check, because the cluster cannot."""
        return self.form.caution.format_map(self.arguments)

    @property
    def checked(self) -> bool:
        """Return whether the page needs a checkbox for `caution`.

        It needs none if the user has to type the name of the resource or node, since this confirms the check, too.
        """
        return bool(self.form.caution) and not self.form.typed

    def permitted(self) -> command.Command[object]:
        """Return the value. Raise ApiError if it sets a secret, which the page and the browser's history would show."""
        if isinstance(value := self.value, SetValue) and value.kind == "param" and Cover().hides(value.name):
            text = f"{value.name} is a secret: change it in the form with the parameters of {value.resource}"
            raise ApiError(errors.BAD_REQUEST, text)
        return value

    def review(self, target: Target) -> Review:
        """Return the steps and costs. Raise ApiError if the command would be refused."""
        found = review(self.permitted(), target)
        try:
            found.refuse(_REFUSED)
        except Refused as refused:
            raise self._explained(refused) from None
        return found

    def run(self, target: Target, user: str, *, lose: bool = False, accept: Collection[str] = ()) -> object:
        """Run the command, or raise ApiError.

        `lose`: the user has agreed to the costs that the console asks about. `accept`: the codes of accepted risks.
        """
        asked = Client.CONSOLE.kinds(Stance.ASKS) if lose else frozenset()
        accepted = read_codes(accept) | Client.CONSOLE.tolerated | asked
        author = command.Author(PROGRAM, f"{user} via the {PROGRAM}")
        try:
            return apply(self.permitted(), target, accepted, author)
        except Refused as refused:
            raise self._explained(refused) from None

    def begin(self, target: Target, user: str, *, lose: bool = False, accept: Collection[str] = ()) -> Awaited | None:
        """Do the same for a job. Return what it has to judge later; None if the command has waited itself."""
        change = None if self.value.waits else fresh_review(self.permitted(), target, measure=False)
        self.run(target, user, lose=lose, accept=accept)
        return Awaited(change) if change else None

    def _explained(self, refused: Refused) -> ApiError:
        """Return the refusal with the way to overrule it."""
        text = f"{sentences(refused.costs)} Nothing was changed"
        if any(each.kind in NOT_FORCED for each in refused.costs):
            return ApiError(errors.INVALID, text)
        if any(each.kind in _REFUSED for each in refused.costs):
            return ApiError(refused.code, f"{text}. To do it all the same: crm --force{self.text.removeprefix('crm')}")
        return ApiError(errors.CONFLICT, f"{text}: look at the plan again, and agree there")


def understand(text: str) -> Command:
    """Return the action for a command. Raise ApiError if the console has none."""
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"{text!r} is no command: {error}") from None
    if words[:1] == ["crm"]:
        words = words[1:]
    for kind, form in FORMS:
        if form.title and (found := form.read(words)) is not None:
            value = kind.of(form, found)
            return Command(value.line, form, found, value)
    raise ApiError(errors.BAD_REQUEST, f"the console cannot run {text!r}; type it on a node")


def understood(text: str) -> Command | None:
    """Return the command, or None when the console can only show it."""
    try:
        return understand(text)
    except ApiError:
        return None
