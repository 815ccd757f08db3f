"""Implement `crm cluster quorum` and `expected-votes`: show the votes, predict the quorum after failures, and let the
administrator override it."""

from dataclasses import replace
from typing import Annotated, Any, Final

import typer

from agents.common.process.waiting import poll
from crm.api.status_answer import StatusAnswer
from crm.shell import for_programs
from crm.shell.cluster.level import MARKS, app
from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm import config as configuration
lazy from crm.admin.commands.cluster import UnblockQuorum
lazy from crm.admin.commands.costs import EVERYTHING
lazy from crm.admin.verbs import quorum as votes
lazy from crm.admin.verbs.fence import fencing
lazy from crm.admin.verbs.quorum import standing as votes_of
lazy from crm.forecast.review.apply import apply
lazy from crm.shell.cluster import quorum as words
lazy from messaging.config import from_document
lazy from messaging.quorum import forecast
lazy from messaging.quorum.forecast import Standing

AGREED_S: Final = 10.0
POLL_S: Final = 0.1


@app.command()
def quorum(
    context: typer.Context,
    action: Annotated[
        str, typer.Argument(help="what-if (see --down, --split) or unblock. Default: show the current state.")
    ] = "",
    down: Annotated[str, typer.Option("--down", help="what-if: nodes that are off, NODE,NODE.")] = "",
    split: Annotated[
        str, typer.Option("--split", help="what-if: groups of nodes that hear each other, NODE,NODE/NODE,NODE.")
    ] = "",
    seeing: Annotated[
        str | None, typer.Option("--seeing", help="what-if: the nodes that see the ping target, NODE,NODE.")
    ] = None,
    cold: Annotated[bool, typer.Option("--cold", help="what-if: all nodes have just been booted.")] = False,
    config: Annotated[
        str | None, typer.Option("--config", help="what-if: use this vigil.toml instead of the running cluster.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show the votes, and why there is quorum or not.

    what-if: say what would happen in a failure. unblock: end wait_for_all.
    """
    shell = shell_of(context)
    question = words.Question(down, split, seeing, cold)
    match action:
        case "":
            if question != words.Question() or config is not None:
                raise ShellError("these options belong to: crm cluster quorum what-if")
            answer = shell.live.call("messaging.query", name="quorum")
            lines, fields = words.report(answer), words.fields(answer)
        case "what-if":
            if config is None:
                answer = shell.live.call("messaging.query", name="quorum")
                standing, names = votes_of(answer)
                cib = shell.live.query_cib()
                then = words.consequences(cib)
                if then.fencing:
                    away = {*words.away(answer), *(name.strip() for name in down.split(","))}
                    then = replace(then, unfenced=fencing.unreachable(shell.live.target, cib, away))
                absent = words.absent(answer, names)
            else:
                standing, names = _standing_of(config)
                then, absent = words.Consequences(), frozenset()
            lines = words.what_if(standing, names, question, then, absent)
            fields = {"sides": words.sides_as_fields(standing, names, question, absent), "text": lines}
        case "unblock":
            with for_programs.only_json(as_json):
                lines = _unblock(shell)
            fields = words.fields(shell.live.call("messaging.query", name="quorum")) if as_json else {}
        case _:
            raise ShellError(f"{action}: expected what-if, unblock or nothing")
    if as_json:
        for_programs.answer(**fields)
        return
    for line in lines:
        shell.say(line, MARKS)


def _standing_of(config: str) -> tuple[Standing, dict[int, str]]:
    """Return the quorum state of a cluster with this configuration and all nodes online, and the names of the nodes."""
    try:
        loaded = from_document(configuration.load(config).to_document())
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    names = {node.node_id: node.name for node in loaded.nodes}
    return forecast.whole(loaded.votes, loaded.quorum.expected_votes, loaded.quorum.rules()), names


def _unblock(shell: Shell) -> list[str]:
    """Let this part of the cluster go on without nodes that are off. Return lines with the new state of the quorum.

    The cluster waits because of `wait_for_all`. It also waits if one half fences nobody because its own network is
    down.
    """
    answer: dict[str, Any] = shell.live.call("messaging.query", name="quorum")
    absent = words.away(answer)
    if answer.get("quorate"):
        raise ShellError("nothing to unblock: this part of the cluster has quorum")
    waits = answer.get("wait_for_all") and not answer.get("seen_all")
    cut_off = (answer.get("network") or {}).get("cut_off")
    if not absent or not (waits or cut_off):
        raise ShellError(
            f"nothing to unblock: {answer.get('reason')}. "
            f"This part waits neither for nodes that it has not seen since its start, nor for its network",
            tuple(line.strip() for line in words.solo_start(answer)),
        )
    names, them = ", ".join(absent), "it" if len(absent) == 1 else "them"
    _say_newest_state(shell, answer)
    shell.warn(
        f"DANGER: not here: {names}. Make sure that {names} {'is' if len(absent) == 1 else 'are'} switched off. "
        f"If not, both parts may "
        "start the same resources, and shared data is lost."
    )
    if not shell.confirm(
        f"{'Is' if len(absent) == 1 else 'Are'} {names} off, and shall this part go on without {them}?"
    ):
        raise ShellError("nothing was changed")
    after = apply(UnblockQuorum(), shell.live, EVERYTHING)
    for _ in poll(AGREED_S, POLL_S):  # The members first have to agree on a new view.
        if after.quorate or (after := votes.state(shell.live)).quorate:
            break
    _confirm_off(shell, absent)
    return [f"{'quorate' if after.quorate else 'NOT quorate'}: {after.reason}"]


def _say_newest_state(shell: Shell, answer: dict[str, Any]) -> None:
    """Say whether an absent node may have newer data, before the administrator decides to go on without it."""
    for line in words.newest_state(answer):
        shell.warn(line)


def _confirm_off(shell: Shell, absent: list[str]) -> None:
    """Confirm that nodes are off. The administrator has just said so, and the cluster need not fence them."""
    lost = {node.name for node in StatusAnswer.ask(shell.live).nodes if node.state == "unclean"}
    for name in absent:
        if name in lost:
            shell.live.call("node.confirm_fenced", node=name)


@app.command("expected-votes")
def expected_votes(
    context: typer.Context,
    votes: Annotated[
        int, typer.Argument(help="The new number of expected votes. More than half of them are a quorum.")
    ],
) -> None:
    """Set the expected votes of the running cluster, until absent nodes come back. Without quorum it needs --force."""
    shell = shell_of(context)
    answer: dict[str, Any] = shell.live.call("messaging.query", name="quorum")
    danger, question = words.danger_of(answer, votes)
    if danger:
        _say_newest_state(shell, answer)
        shell.warn(f"DANGER: {danger}")
        if not shell.confirm(question):
            raise ShellError("nothing was changed")
    forced = not answer.get("quorate")
    after = shell.live.call("quorum.change", action="expected-votes", votes=votes, force=forced)
    shell.say(f"{'quorate' if after.get('quorate') else 'NOT quorate'}: {after.get('reason')}")
