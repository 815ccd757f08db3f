"""Has backups made, proven and forgotten, for a person or for the schedule.

Theory of operation. The node with the current copy does the work, and stores the record of its success. It goes on if
its client is lost, and refuses a backup that is no longer due. So a failover of either side makes none twice.

The client stores the record of a failure, because the node may have died. A stop of the service is no failure, and the
work is tried again where the service then runs.
"""

import time
from collections.abc import Callable, Sequence
from typing import Final

from agents.backup.layout import CLUSTER, Reason
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import poll
from crm.admin.verbs import backups, secrets
from crm.admin.verbs.backups import Entry, label
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target, edit, read
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.workflows.backup import orders
from crm.workflows.driver.plan import Report, Tell

ATTEMPTS: Final = 2
SOURCE_S: Final = 60
"""A person's command waits so long for a service that is moving."""


class NoSource(ApiError):
    """No node is known to have the current data."""


def save(target: Target, entries: Sequence[Entry], reason: Reason, tell: Tell, *, since_s: int = 0) -> Report:
    """Back some services up, except those with a backup from after `since_s`. One failure does not stop the others."""

    def work(entry: Entry, node: str) -> str:
        tell(f"Backing up {label(entry.name)} on {node}.")
        made = orders.ask(target, node, "save", service=entry.name, reason=reason, since=since_s)
        amount = f", {made['files']:,} files, {size_text(made['size'])}" if made.get("files") else ""
        return f"{entry.name}: backup {made['id']}{amount}"

    return _each(target, entries, work, Topic.UNSAVED, reason)


def prove(target: Target, entries: Sequence[Entry], tell: Tell, reason: Reason = Reason.PERSON) -> Report:
    def work(entry: Entry, node: str) -> str:
        tell(f"Restoring {label(entry.name)} for a test on {node}.")
        proven = orders.ask(target, node, "prove", service=entry.name, reason=reason)
        return f"{entry.name}: backup {proven['id']} is proven: {proven['text']}"

    return _each(target, entries, work, Topic.UNPROVEN, reason)


def tidy(target: Target) -> Report:
    """Check the repository, forget old backups, and remove what interrupted work has left on the nodes."""
    state = state_of(target)
    orders.need_settings(state.cib)
    try:
        for node in backups.list_members(state):
            orders.ask(target, node.name, "sweep")
        answer = orders.ask(target, orders.this_node(target), "forget")
    except ApiError as error:
        _note_failure(target, Topic.UNTIDIED, CLUSTER, error)
        return Report((), (error.message,))
    if busy := answer.get("busy"):
        return Report((), (busy,))
    return Report((f"The repository has passed its check. {answer['count']} old snapshots were removed.",))


def _each(
    target: Target, entries: Sequence[Entry], work: Callable[[Entry, str], str], topic: Topic, reason: Reason
) -> Report:
    done, failures, patience_s = [], [], 0 if reason is Reason.SCHEDULE else SOURCE_S
    for entry in entries:
        try:
            done.append(_attempt(target, entry, work, patience_s))
        except ApiError as error:
            if error.code == errors.PERMISSION_DENIED:
                raise
            failures.append(f"{entry.name}: {error.message}")
            if not isinstance(error, NoSource):
                _note_failure(target, topic, entry.name, error)
    return Report(tuple(done), tuple(failures))


def _attempt(target: Target, entry: Entry, work: Callable[[Entry, str], str], patience_s: int) -> str:
    attempt = 1
    while True:
        node = _await_source(target, entry, patience_s)
        try:
            return work(entry, node)
        except ApiError as error:
            if error.code == errors.PERMISSION_DENIED:
                raise
            if (attempt := attempt + 1) > ATTEMPTS:
                if _await_source(target, entry, 0) != node:
                    raise NoSource(errors.UNAVAILABLE, "it has moved meanwhile") from None
                raise
            share_secrets(target, node)


def _await_source(target: Target, entry: Entry, limit_s: int) -> str:
    for _ in poll(limit_s, 1):
        state = state_of(target)
        if entry.name in records.read_restores(state.cib):
            raise NoSource(errors.UNAVAILABLE, "it is being restored")
        if node := backups.find_source(state, entry):
            return node
    why = f"crm why {entry.held}" if entry.held else "crm status"
    raise NoSource(errors.UNAVAILABLE, f"no node is known to have its current data. To see why:  {why}")


def share_secrets(target: Target, node: str) -> None:
    """Give the credentials to a node that was off during the set-up."""
    settings = orders.need_settings(read(target))
    for name in orders.ask(target, node, "lacks")["secrets"] if node != orders.this_node(target) else ():
        secrets.hide(target, settings.id, name, secrets.value_of(target, settings.id, name), cib=False)


def _note_failure(target: Target, topic: Topic, name: str, error: ApiError) -> None:
    note = Note(int(time.time()), error.message.rstrip("."))
    edit(target, lambda cib: records.write(cib, topic, name, note), records.CLIENT)
