"""Find the consequences of a command before it runs.

Theory of operation. The command runs on a copy of the cluster's CIB, and the policy engine decides about the copy. Most
verbs change a document in the same way as the live cluster. `PAPERS` has functions for the others. Only pages with a
plan load this module, because the policy engine needs much memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from crm.api import errors
from crm.api.errors import ApiError
from crm.editing.review import leaving, plan
from crm.policy import inject
from crm.verbs import data_loss, lifecycle, losses, quorum, safeguards
from crm.verbs.documents import DocumentTarget
from crm.verbs.target import read
from crm.why.candidates import clean_up

if TYPE_CHECKING:
    from lxml.etree import _Element

    from crm.console.commands import Command
    from crm.verbs.target import Target


@dataclass(frozen=True, slots=True)
class Consequences:
    """The effects that a change would have.

    `steps` is None if the cluster is too large for a quick decision. `others` has the resources that are disturbed
    although the change does not name them. `lost` describes data that a standby lacks and that would be lost if it
    replaced its primary; "" if there are none. `warnings` are those that `crm` has for the same command.
    """

    steps: tuple[plan.Step, ...] | None
    others: tuple[str, ...] = ()
    lost: str = ""
    warnings: tuple[str, ...] = ()


def consequences(command: Command, cib: _Element, live: Target | None = None) -> Consequences:
    """Try a command on a copy of the cluster, and return its effects. Raise ApiError if it would be refused.

    `live`: the cluster, which knows its votes. Without it, there is no warning about a lost quorum.
    """
    copy = deepcopy(cib)
    try_on_paper(command, DocumentTarget(copy, check=False))
    safeguards.refuse(cib, copy, command.text.replace("crm ", "crm --force ", 1))
    found = plan.of(cib, copy)
    warnings = tuple(filter(None, (*_lost_by_fencing(command, cib, live), *losses.warnings(cib, copy))))
    if found is None:
        return Consequences(None, warnings=warnings)
    fenced = {line.removeprefix("  * ") for line in found.lines if line.startswith("  * Fence ")}  # a step says it
    others = tuple(each for each in found.others(command.arguments) if each not in fenced)
    warnings += tuple(f"No node can run {each} then: it stops." for each in found.lost(command.arguments))
    warnings += found.warnings
    return Consequences(found.steps, others, data_loss.of(cib, found.steps), warnings)


def _lost_by_fencing(command: Command, cib: _Element, live: Target | None) -> Iterator[str]:
    """Yield what the fencing of a node costs beside its plan: the quorum, unwatched services, the fencing of others."""
    if not command.form.words.startswith("node fence"):
        return
    if live is not None:
        with suppress(ApiError):  # A user may fence nodes without the right to see the votes.
            yield quorum.lost_without(quorum.messaging(live, "quorum"), cib, command.arguments)
    yield leaving.left_alone(cib, command.arguments, power=True)
    yield leaving.lost_fencing(cib, command.arguments)


def try_on_paper(command: Command, target: Target) -> None:
    """Apply a command to a copy of the configuration."""
    paper = PAPERS.get(" ".join(command.form.words.split()[:2]))
    if paper is not None:
        paper(target, *command.arguments)
    else:
        command.form.verb(target, *command.arguments)


def run(command: Command, target: Target, *, lose: bool) -> object:
    """Run a command on the live cluster.

    Raise ApiError if that would lose data of a standby. `lose`: the user has agreed to that.
    """
    if not lose:
        agreed(data_loss.lost_by(read(target), lambda copy: try_on_paper(command, copy)))
    return command.run(target)


def agreed(lost: str) -> None:
    """Raise ApiError if a command would lose data and the user has not agreed. The error says where to agree."""
    if lost:
        raise ApiError(errors.CONFLICT, f"{lost} Nothing was changed: look at the plan again, and agree there")


def _clean_up(target: DocumentTarget, resource: str, node: str = "") -> None:
    """Forget a failure on each node where it is known."""
    names = {
        resource,
        *(each.get("id", "") for each in lifecycle.resource_in(target.load(), resource).iter("primitive")),
    }
    places = [str(state.get("uname")) for state in target.load().iterfind("status/node_state")]
    for place in [node] if node else places:
        for name in sorted(names):
            clean_up(target, name, place)


def _restart(target: DocumentTarget, resource: str) -> None:
    """Change nothing: after a restart the configuration is the same."""


def _fence(target: DocumentTarget, node: str) -> None:
    """Mark the node as lost."""
    inject.node_fail(target.load(), node)


def _clear_state(target: DocumentTarget, node: str) -> None:
    """Mark the node as off."""
    inject.node_down(target.load(), node)


def _unblock(target: DocumentTarget) -> None:
    """Mark the cluster as quorate."""
    inject.quorum(target.load(), "true")


PAPERS: Final[Mapping[str, Callable[..., None]]] = {
    "resource cleanup": _clean_up,
    "resource restart": _restart,
    "node fence": _fence,
    "node clearstate": _clear_state,
    "cluster quorum": _unblock,
}
"""Functions for verbs that work differently on a document, by the first two words of their command."""
