"""Sends a poison pill, and finds out when it has worked.

All disks get the pill at once, so a disk that hangs delays no other. When enough of them have it
(`watcher_core.TO_WRITE`), the wait begins. After `msgwait`, the node has read the pill and ended itself, or it could
not read the pill and its watchdog has ended it. Before the success is reported, the mailboxes are read again. Another
deadly message counts as well as ours, and so does a mailbox that the node has emptied after a reboot. Any other content
has overwritten the pill, perhaps before the node saw it, and is a failure. A slot that no longer belongs to the node is
a failure too.

This is reliable only if a watcher runs whenever the cluster does, which its service ensures. If none of our watchers
has ever signed a slot, its node has no watcher, or SBD's own daemon does the work. In the second case, the caller must
set `foreign`.
"""

import queue
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from agents.common.process.waiting import poll
from fencing.poison.disk import Disk, DiskError
from fencing.poison.layout import Mail, Message, Sign, State, clean_name
from fencing.poison.times import Times
from fencing.poison.watcher_core import MAX_DISKS, TO_WRITE

LOOKS_APART_LOOPS = 3
"""Number of loops within which a running watcher writes its sign of life at least once."""


class PillError(Exception):
    """Raised when it is uncertain whether the node has ended. The message has the reason."""


@dataclass(frozen=True, slots=True)
class Sent:
    """A message that was written to one disk."""

    disk: str
    slot: int
    mail: Mail
    times: Times
    sign: Sign
    """The watcher's sign just before the message was written."""


def send(disks: Sequence[str], node: str, message: Message, sender: str, within_s: float) -> list[Sent]:
    """Write the message to enough disks, and return what was written. Raise PillError if `within_s` is too short."""

    def write(path: str) -> Sent:
        with Disk(path) as disk:
            entry = disk.post(node, message, sender)
            return Sent(path, entry.index, entry.mail, disk.times_of(entry.slot), entry.slot.sign)

    return _from_most(disks, write, within_s)


def kill(
    disks: Sequence[str],
    node: str,
    message: Message,
    sender: str,
    within_s: float,
    *,
    foreign: bool = False,
    member: bool = False,
    sleep: Callable[[float], None] = time.sleep,
) -> None:
    """Send a poison pill to a node, and return when the node is certainly off.

    Raise PillError if this is uncertain, or if `within_s` is too short. `foreign`: SBD's own daemon runs on the node.
    `member`: the cluster has seen the node, so it may run although its watcher has stopped.

    There is one exception: a virtual machine that its host has paused (docs/reference/fence-devices.md).
    Its watchdog is paused, too.
    """
    began = time.monotonic()
    sent = send(disks, node, message, sender, within_s)
    if not foreign and all(each.sign.state is State.UNKNOWN for each in sent):
        raise PillError(
            f"the message is written, but no watcher has ever run on {node}: "
            f"start vigil-sbd watch there (or set watcher=sbd where SBD's own "
            "daemon runs)"
        )
    if not foreign and member and all(each.sign.state is not State.WATCHING for each in sent):
        raise PillError(
            f"the message is written, but the watcher on {node} has stopped, and nobody else reads it: "
            f"make sure that {node} is off, then run: "
            f"crm node clearstate {node}"
        )
    wait_s = max(each.times.safe_msgwait_s for each in sent)
    left_s = within_s - (time.monotonic() - began)
    if left_s < wait_s:
        raise PillError(
            f"the message is written, but its end cannot be awaited: "
            f"msgwait is {wait_s} s and {left_s:.0f} s are left; the fencing time-out must "
            f"be at least {max(each.times.needed_s for each in sent)} s"
        )
    sleep(wait_s)
    _verify(sent, node)


def answered(sent: Sequence[Sent], within_s: float) -> bool:
    """Return whether the node's watcher has read a message, on any disk. Only Vigil's watcher answers, not SBD's."""
    for _ in poll(within_s, 0.1):
        for each in sent:
            with Disk(each.disk) as disk:
                entry = next((entry for entry in disk.entries() if entry.index == each.slot), None)
            if entry is not None and entry.slot.sign.seen == each.mail.number:
                return True
    return False


def look(disks: Sequence[str], within_s: float) -> dict[str, Disk]:
    """Open at least as many disks as a pill needs, and return them by path. Raise PillError if there are fewer."""
    found = _from_most(disks, Disk, within_s)
    return {disk.path: disk for disk in found}


def watched(disks: Sequence[str], within_s: float, sleep: Callable[[float], None] = time.sleep) -> frozenset[str]:
    """Return the nodes where Vigil's watcher runs. Such a watcher changes its slot between two reads.

    Raise PillError if the disks cannot be read.
    """
    before = look(disks, within_s)
    first = _counters(before)
    sleep(max(LOOKS_APART_LOOPS * disk.header.times.loop_s for disk in before.values()))
    second = _counters(look(disks, within_s))
    return frozenset(place[1] for place in first.keys() & second.keys() if first[place] != second[place])


def _counters(found: dict[str, Disk]) -> dict[tuple[str, str], int]:
    """Return the counter of each slot, by disk and node name. Close the disks."""
    counters: dict[tuple[str, str], int] = {}
    for path, disk in found.items():
        with disk:
            counters |= {(path, entry.slot.name): entry.slot.sign.counter for entry in disk.entries()}
    return counters


def _verify(sent: Sequence[Sent], node: str) -> None:
    for each in sent:
        with Disk(each.disk) as disk:
            slot, mail = disk.slot(each.slot), disk.mail(each.slot)
        if slot is None or slot.name.lower() != clean_name(node):
            whose = "nobody's" if slot is None else f"{slot.name}'s"
            raise PillError(
                f"slot {each.slot} of {each.disk} was {node}'s and is {whose} now: {node} may not have read its message"
            )
        if mail.message is Message.CLEAR and each.sign.state is State.WATCHING and slot.sign.life == each.sign.life:
            raise PillError(
                f"the message for {node} on {each.disk} is gone, and {node} has not started anew: "
                f"somebody has removed it"
            )
        if mail.message not in (each.mail.message, Message.CLEAR) and not mail.message.deadly:
            raise PillError(
                f"the message for {node} on {each.disk} was overwritten by {mail.message.name.lower()} from "
                f"{mail.sender or 'nobody'}"
            )


def _from_most[T](disks: Sequence[str], work: Callable[[str], T], within_s: float) -> list[T]:
    """Run a function for all disks at once. Return the results as soon as enough disks for a pill have succeeded.

    Raise PillError if too few succeed in time.
    """
    if len(disks) not in TO_WRITE:
        raise PillError(f"{len(disks)} disks are named, expected 1 to {MAX_DISKS}")
    needed = TO_WRITE[len(disks)]
    results: queue.SimpleQueue[tuple[T | None, str]] = queue.SimpleQueue()

    def run(path: str) -> None:
        try:
            results.put((work(path), ""))
        except DiskError as error:
            results.put((None, str(error)))

    for path in disks:
        threading.Thread(target=run, args=(path,), daemon=True).start()
    done: list[T] = []
    errors: list[str] = []
    patience = time.monotonic() + within_s
    while len(done) < needed and len(done) + len(errors) < len(disks):
        try:
            result, error = results.get(timeout=max(0.0, patience - time.monotonic()))
        except queue.Empty:
            errors.append(f"a disk has not answered within {within_s:.0f} s")
            break
        if result is None:
            errors.append(error)
        else:
            done.append(result)
    if len(done) < needed:
        raise PillError("; ".join(errors))
    return done
