"""Decide the next step of a rolling update (`crm cluster update`), also after an interruption.

This module only decides. An implementation of `Nodes` carries out the steps. Each node goes through four of them: its
services leave, the command runs, the node reboots, and the services may return. The progress is saved before each step.
`resumed` finds out how to continue after an interruption. A command that did not end is repeated. A node that has
rebooted is not rebooted again.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from typing import Protocol

from crm.cib.records.updates import Step as Step


@dataclass(frozen=True, slots=True)
class Progress:
    """The work of an update, and how much of it is done.

    `command` empty: only reboot. `step`: the next step on the first node that is `left`. `before`: incarnation of that
    node's daemons before the reboot.
    """

    nodes: tuple[str, ...]
    command: str = ""
    reboot: bool = False
    done: tuple[str, ...] = ()
    step: Step = Step.LEAVE
    before: int = 0

    @property
    def left(self) -> tuple[str, ...]:
        """Nodes that are not done yet."""
        return tuple(node for node in self.nodes if node not in self.done)

    def next(self) -> Progress:
        """Return the progress after the current step."""
        match self.step:
            case Step.LEAVE:
                return replace(self, step=Step.RUN if self.command else Step.REBOOT)
            case Step.RUN:
                return replace(self, step=Step.REBOOT if self.reboot else Step.RETURN)
            case Step.REBOOT:
                return replace(self, step=Step.RETURN)
            case Step.RETURN:
                return replace(self, step=Step.LEAVE, before=0, done=(*self.done, self.left[0]))


class Nodes(Protocol):
    """Actions of an update on the nodes of a cluster. Each method raises an error if it fails."""

    def check(self, node: str) -> None:
        """Check that the cluster is healthy, and keeps its quorum and its services without the node."""

    def leave(self, node: str) -> None:
        """Move all services to other nodes, and wait until this is done. The node may already be on standby."""

    def run(self, node: str, command: str) -> None:
        """Run a command on the node, and return when it has ended."""

    def incarnation(self, node: str) -> int:
        """Return the number of the current run of the node's daemons; 0 if the node is no member."""

    def reboot(self, node: str, before: int) -> None:
        """Reboot the node, and wait until it is a member again, with another incarnation than `before`."""

    def finish(self, node: str) -> None:
        """Let the node run services again, and wait until the cluster is idle. Check that it is healthy."""


def take(progress: Progress, nodes: Nodes, keep: Callable[[Progress], None]) -> Progress:
    """Take the next step on the first node that is left, and return the new progress.

    `keep`: function that saves the progress before the step.
    """
    node = progress.left[0]
    if progress.step is Step.LEAVE:
        nodes.check(node)
    elif progress.step is Step.REBOOT:
        nodes.leave(node)  # An administrator may have ended the standby since the command.
        progress = replace(progress, before=nodes.incarnation(node))
    keep(progress)
    match progress.step:
        case Step.LEAVE:
            nodes.leave(node)
        case Step.RUN:
            nodes.run(node, progress.command)
        case Step.REBOOT:
            nodes.reboot(node, progress.before)
        case Step.RETURN:
            nodes.finish(node)
    return progress.next()


def resumed(progress: Progress, nodes: Nodes) -> Progress:
    """Return the progress from which an interrupted update continues."""
    if progress.step is Step.RUN:
        return replace(progress, step=Step.LEAVE)
    if progress.step is Step.REBOOT and progress.before:
        if nodes.incarnation(progress.left[0]) != progress.before:
            return progress.next()
        progress = replace(progress, before=0)
    if progress.step is Step.REBOOT:
        nodes.check(progress.left[0])
    return progress


def ordered(progress: Progress, here: str, held: Collection[str]) -> Progress:
    """Return the progress with this node last, because its reboot ends the command.

    A node that is half done comes first, so that no two nodes are away at the same time. `held`: those on standby.
    """
    begun = () if progress.step is Step.LEAVE else progress.left[:1]
    left = sorted(progress.left, key=lambda node: (node not in begun, node not in held, node == here))
    return replace(progress, nodes=(*progress.done, *left))
