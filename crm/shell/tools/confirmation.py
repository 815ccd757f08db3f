"""Carry out the commands of Pacemaker's tools, and ask a person about their costs first.

Pacemaker's commands never ask, and agents and scripts rely on that: DRBD's handlers call `stonith_admin` while a disk
waits. So a command asks only at a terminal. `--force` answers with yes. Agents import this module in each monitor, so
it loads the commands only when it needs them.
"""

import os
import sys
lazy from collections.abc import Callable
lazy from typing import Final

from crm.shell.tools import exits
from crm.shell.tools.command import Failure, Given, Row
lazy from crm.admin.commands.command import Author, Command, Edit
lazy from crm.admin.commands.costs import EVERYTHING, Client, Refused, Stance, sentences
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.admin.verbs.values import CLIENT
lazy from crm.forecast.review.apply import apply
lazy from crm.forecast.review.command import review
lazy from crm.shell.tools.cluster import Cluster

FORCE: Final[Row] = ("", "force", "", "")
"""The row of `--force`. It has no help, so that abbreviations of Pacemaker's options, such as `--f`, stay unique."""


def carry_out[T](given: Given, cluster: Cluster, command: Command[T], *, for_agents: bool = False) -> T:
    """Apply a command. Raise Failure if the person declines, or if the table of costs refuses it.

    `for_agents`: agents and handlers depend on this call, so it is only reviewed at a terminal.
    """
    try:
        if given.has("force") or isinstance(cluster, DocumentTarget):  # A change of a file or a shadow stops nothing.
            accepted = EVERYTHING
        elif _may_ask(given):
            found = review(command, cluster, thorough=True)
            found.refuse(Client.TOOL.kinds(Stance.REFUSES))
            for each in found.problems(Client.TOOL.kinds(Stance.WARNS)):
                print(f"warning: {each.text}", file=sys.stderr)
            asked = found.costs(Client.TOOL.kinds(Stance.ASKS))
            _ask(sentences(asked))
            accepted = Client.TOOL.tolerated | {each.kind for each in asked}
        else:
            accepted = EVERYTHING if for_agents else Client.TOOL_IN_SCRIPT.tolerated
        return apply(command, cluster, accepted, Author(CLIENT))
    except Refused as refused:
        text = f"{sentences(refused.costs)} Nothing was changed; --force does it all the same"
        raise Failure(text, exits.UNSAFE) from None


def change[T](given: Given, cluster: Cluster, verb: Callable[[Cluster], T]) -> T:
    """Change a value, as `carry_out` does with `for_agents`. Without a terminal, this loads no further module."""
    if not _may_ask(given):
        return verb(cluster)
    return carry_out(given, cluster, Edit(verb))


def _may_ask(given: Given) -> bool:
    # An agent that its author runs by hand has a terminal, too.
    by_agent = "OCF_RESOURCE_INSTANCE" in os.environ
    at_terminal = all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr))
    return at_terminal and not by_agent and not given.has("force")


def _ask(lost: str) -> None:
    if lost:
        sys.stderr.write(f"{lost} Go on? (y/n) ")
        sys.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise Failure("nothing was done; --force leaves this question out", exits.UNSAFE)
