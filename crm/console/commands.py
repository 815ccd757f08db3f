"""Parse the `crm` commands that the buttons of the console stand for.

Theory of operation. A page has no actions of its own. It has command lines, such as `crm resource move web n2 2h`, and
`understand` finds the value of `crm.commands` for each. The page shows its review, and applies it when the user agrees.
So users learn the commands from the console, and each proposal of `crm why` can be a button.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from crm.api import errors
from crm.api.errors import ApiError
from crm.cib import xml
from crm.commands import cluster, command, nodes, resources
from crm.commands.apply import apply
from crm.commands.costs import Client, Refused, Stance, sentences
from crm.commands.switchover import Switchover
from crm.verbs import attributes, values
from crm.verbs.nodes import unset_until_restart

if TYPE_CHECKING:
    from crm.commands.review import Review
    from crm.verbs.target import Target

Make = Callable[..., command.Command[object]]
PROGRAM: Final = "console"
_REFUSED: Final = Client.CONSOLE.kinds(Stance.REFUSES)


@dataclass(frozen=True, slots=True)
class Form:
    """A known form of a command. Words in capitals are placeholders, and `[X]` is optional."""

    words: str
    title: str
    make: Make
    danger: bool = False
    typed: bool = False
    """True if the user has to type the name of the resource or node to confirm the command."""
    caution: str = ""
    """Warning about something that the user has to check, because the cluster cannot."""


BLANKS: Final = frozenset(("NUMBER", "VALUE", "ADDRESS"))
"""Placeholders at the end of commands. The user replaces them by a value."""


@dataclass(frozen=True, slots=True)
class Command:
    """A command that the page offers. `about`: the resource or node that it names first."""

    text: str
    title: str
    form: Form
    arguments: tuple[str, ...]

    @property
    def about(self) -> str:
        return self.arguments[0] if self.arguments else ""

    @property
    def blank(self) -> str:
        """Return the word that the user has to replace by a value; "" if there is none."""
        return self.arguments[-1] if self.form.words.endswith(" VALUE") and self.arguments[-1] in BLANKS else ""

    @property
    def lifetime(self) -> str:
        """Return how long a move or ban lasts, as it was given; "" if the command does not say it."""
        return dict(zip(self.form.words.split(), shlex.split(self.text)[1:], strict=False)).get("[LIFETIME]", "")

    @property
    def caution(self) -> str:
        """Return the warning about something that the user has to check, because the cluster cannot."""
        return self.form.caution.format(*self.arguments)

    @property
    def checked(self) -> bool:
        """Return whether the page needs a checkbox for `caution`.

        It needs none if the user has to type the name of the resource or node, since this confirms the check, too.
        """
        return bool(self.form.caution) and not self.form.typed

    def review(self, target: Target) -> Review:
        """Return the steps and costs. Raise ApiError if the command would be refused."""
        from crm.commands.review import review  # The policy engine needs much memory, and most pages do without it.

        found = review(self.form.make(*self.arguments), target)
        if costs := found.costs(_REFUSED):
            raise self._explained(Refused(costs))
        return found

    def run(self, target: Target, user: str, *, lose: bool = False) -> object:
        """Run the command, or raise ApiError. `lose`: the user has agreed to the costs that the console asks about."""
        accepted = Client.CONSOLE.tolerated | (Client.CONSOLE.kinds(Stance.ASKS) if lose else frozenset())
        author = command.Author(PROGRAM, f"{user} via the {PROGRAM}")
        try:
            return apply(self.form.make(*self.arguments), target, accepted, author)
        except Refused as refused:
            raise self._explained(refused) from None

    def _explained(self, refused: Refused) -> ApiError:
        """Return the refusal with the way to overrule it."""
        text = f"{sentences(refused.costs)} Nothing was changed"
        if any(each.kind in _REFUSED for each in refused.costs):
            return ApiError(refused.code, f"{text}. To do it all the same: crm --force{self.text.removeprefix('crm')}")
        return ApiError(errors.CONFLICT, f"{text}: look at the plan again, and agree there")


def _edit(verb: Callable[..., object]) -> Make:
    """Return the maker of a command that calls a verb. Its first argument names a resource or node."""
    return lambda *words: command.Edit(lambda target: verb(target, *words), words[:1])


def _parameter(target: Target, resource: str, name: str, value: str) -> object:
    """Set a parameter that is not secret.

    Secrets are refused, because the command is visible in the page and in the browser's history.
    """
    from crm.console.hidden_secrets import Cover

    if Cover().hides(name):
        raise ApiError(
            errors.BAD_REQUEST, f"{name} is a secret: change it in the form with the parameters of {resource}"
        )
    return values.put(target, resource, name, value)


def _delete_meta(target: Target, resource: str, name: str) -> object:
    return values.delete(target, resource, name, "meta")


def _need(target: Target, resource: str, name: str, value: str) -> object:
    return values.put(target, resource, name, value, "utilization")


def _capacity(target: Target, node: str, name: str, value: str) -> None:
    attributes.put(target, attributes.utilization(node, name), value)


def _configured(target: Target, path: str, value: str) -> None:
    """Set a value by its path, such as `web.stop.timeout`."""
    from crm.console.drafts import put
    from crm.editing.configuration import Configuration
    from crm.editing.single_values import set_value

    cib = xml.parse(target.call("cib.query")["xml"])  # With its comments, which the commit compares, too.
    configuration = Configuration(cib)
    try:
        set_value(configuration, path, value)
    except ValueError as error:
        raise ApiError(errors.INVALID, str(error)) from None
    put(target, cib, configuration.root)


def _property(target: Target, pair: str) -> None:
    name, _, value = pair.partition("=")
    attributes.put(target, attributes.option(name), value)


def _delete(target: Target, identity: str) -> object:
    """Delete a constraint.

    Resources are deleted on the configuration page, because it shows the consequences.
    """
    return target.call(
        "cib.apply", operation="delete", xpath=f"//constraints/*[@id={_quoted(identity)}]", client="console"
    )


def _quoted(text: str) -> str:
    from crm.verbs.xmltext import quoted

    return quoted(text)


FORMS: Final = (
    Form("resource start RESOURCE", "Start {0}", resources.start),
    Form("resource stop RESOURCE", "Stop {0}", resources.stop, danger=True),
    Form("resource restart RESOURCE", "Restart {0}", resources.Restart, danger=True),
    Form("resource move RESOURCE NODE [LIFETIME]", "Move {0} to {1}", resources.Move),
    Form("resource switchover RESOURCE [NODE]", "Switch the primary of {0}", Switchover),
    Form("resource ban RESOURCE NODE [LIFETIME]", "Keep {0} off {1}", resources.Ban),
    Form("resource clear RESOURCE", "Let the cluster choose the node of {0} again", resources.Clear),
    Form("resource clear RESOURCE NODE", "End the move or ban of {0} on {1}", resources.Clear),
    Form("resource refresh RESOURCE", "Look again where {0} runs", partial(resources.Cleanup, refresh=True)),
    Form("resource cleanup RESOURCE [NODE]", "Forget the failures of {0}, and try again", resources.Cleanup),
    Form("resource manage RESOURCE", "Resume the automatic start and stop of {0}", resources.manage),
    Form("resource unmanage RESOURCE", "Pause the automatic start and stop of {0}", resources.unmanage),
    Form("resource promote RESOURCE", "Promote {0}", resources.promote),
    Form("resource demote RESOURCE", "Demote {0}", resources.demote, danger=True),
    Form("resource param RESOURCE set NAME VALUE", "Set {1} of {0}", _edit(_parameter)),
    Form("resource meta RESOURCE delete NAME", "Delete {1} of {0}", _edit(_delete_meta)),
    Form("resource utilization RESOURCE set NAME VALUE", "Set how much {1} {0} needs", _edit(_need)),
    Form("node standby NODE", "Move everything off {0}", lambda node: nodes.Standby((node,))),
    Form("node online NODE", "Let {0} run services again", lambda node: nodes.Online((node,))),
    Form("node maintenance NODE", "Pause all automatic starts and stops on {0}", lambda node: nodes.Maintain((node,))),
    Form("node ready NODE", "Resume all automatic starts and stops on {0}", lambda node: nodes.Ready((node,))),
    Form(
        "node clearstate NODE",
        "Confirm that {0} is off",
        nodes.ConfirmOff,
        danger=True,
        typed=True,
        caution=(
            "Only if {0} has no power, or if you have switched it off by hand. Go there, or look at its remote "
            "console: a machine that does not answer a ping may still run. If it still runs, "
            "two nodes write the same data, and damage it."
        ),
    ),
    Form("node status-attr NODE delete NAME", "Delete {1} of {0}", _edit(unset_until_restart)),
    Form("node utilization NODE set NAME VALUE", "Set the capacity of {0}: {1}", _edit(_capacity)),
    Form("node fence NODE", "Switch {0} off and on", nodes.Fence, danger=True, typed=True),
    Form("maintenance on [NAME]", "Pause the automatic start and stop of {0}", cluster.BeginMaintenance),
    Form("maintenance on --for TIME", "Leave the cluster alone for {0}", partial(cluster.BeginMaintenance, None)),
    Form("maintenance on NAME --for TIME", "Leave {0} alone for {1}", cluster.BeginMaintenance),
    Form("maintenance off [NAME]", "End the maintenance of {0}", cluster.EndMaintenance),
    Form("configure property NAME=VALUE", "Set {0}", _edit(_property)),
    Form("configure set PATH VALUE", "Set {0}", _edit(_configured)),
    Form("configure delete CONSTRAINT", "Delete the constraint {0}", _edit(_delete)),
    Form(
        "cluster quorum unblock",
        "Let services run without the missing nodes",
        cluster.UnblockQuorum,
        danger=True,
        caution=(
            "Only if the missing nodes are off: look at the machines. If they still run, "
            "two nodes write the same data, and damage it."
        ),
    ),
    Form(
        "site ticket grant TICKET",
        "Grant the ticket {0} to this site",
        partial(cluster.ChangeTicket, "grant"),
        danger=True,
        caution=(
            "Only if no other site has this ticket. If two sites have it, each changes its own copy of the data, "
            "and the "
            "changes of one site are lost. The cluster cannot see the other sites. So type on a node of each one: "
            "`crm site ticket show {0}`. None may say that the ticket is granted."
        ),
    ),
    Form("site ticket revoke TICKET", "Revoke the ticket {0}", partial(cluster.ChangeTicket, "revoke"), danger=True),
    Form(
        "site ticket standby TICKET",
        "Stop what depends on the ticket {0}",
        partial(cluster.ChangeTicket, "standby"),
        danger=True,
    ),
    Form("site ticket activate TICKET", "Use the ticket {0} again", partial(cluster.ChangeTicket, "activate")),
)


TITLES: Final = {
    "maintenance-mode=false": "End the maintenance mode",
    "stop-all-resources=false": "Let all resources run again",
    "stonith-enabled=true": "Switch fencing on",
    "fencing-enabled=true": "Switch fencing on",
}
"""Titles of commands that set an option, by the option and its value. They say what the setting does."""


def understand(text: str) -> Command:
    """Return the action for a command. Raise ApiError if the console has none."""
    try:
        words = shlex.split(text)
    except ValueError as error:
        raise ApiError(errors.BAD_REQUEST, f"{text!r} is no command: {error}") from None
    if words[:1] == ["crm"]:
        words = words[1:]
    for form in FORMS:
        found = _arguments(form, words)
        if found is not None:
            names = (*found, "the cluster")
            title = TITLES.get(found[0] if found else "", form.title.format(*names))
            return Command(shlex.join(("crm", *words)), title, form, found)
    raise ApiError(errors.BAD_REQUEST, f"the console cannot run {text!r}; type it on a node")


def understood(text: str) -> Command | None:
    """Return the command, or None when the console can only show it."""
    try:
        return understand(text)
    except ApiError:
        return None


def _arguments(form: Form, words: Sequence[str]) -> tuple[str, ...] | None:
    wanted = form.words.split()
    least = sum(not word.startswith("[") for word in wanted)
    if not least <= len(words) <= len(wanted):
        return None
    found = []
    for word, given in zip(wanted, words, strict=False):
        if word.isupper() or word.startswith("["):
            if not given or (given.startswith("-") and word != "VALUE") or ("=" in word and "=" not in given):
                return None
            found.append(given)
        elif word != given:
            return None
    return tuple(found)
