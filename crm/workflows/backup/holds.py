"""Stores the phases of a restore, each with its hold (`crm.policy.constraints.backup_holds`).

    phase     the service   its data
    saving    stopped       are the old ones. They are backed up, for an undo
    placing   stopped       may be a mixture, on any copy
    copying   stopped       are the new ones on the node. A mirror is demoted and promoted, which completes its spares
    ready     stopped       are the new ones on the node, whose copy of a database is then named for the promotion
    starting  starts        the same. If a power cut has lost that name, a copy with the old data may be promoted

Each change is one transaction, which fails if another driver has been faster. So no power cut lets a service start on a
mixture, and a later driver knows what is left to do.
"""

import time

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.target import Target, edit
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Phase, Restore, Topic


class Overtaken(ApiError):
    """Another driver has changed the restore."""


def change(
    target: Target, entry: Entry, old: Restore | None, new: Restore | None, *, demotes: bool = False, failure: str = ""
) -> None:
    """Replace the record of a restore. None ends it: with success, unless there is a `failure`. Raise Overtaken."""

    def write(cib: _Element) -> None:
        if records.read_restores(cib).get(entry.name) != old:
            raise Overtaken(errors.CONFLICT, f"another command is restoring {entry.name}")
        records.write_restore(cib, entry.name, new)
        is_held = new is not None and new.phase is not Phase.STARTING
        records.write_hold(cib, entry.name, entry.held * is_held, entry.mirror * demotes)
        now_s = int(time.time())
        records.write(cib, Topic.UNRESTORED, entry.name, Note(now_s, failure) if failure else None)
        if old and not new and not failure:
            records.write(cib, Topic.RESTORED, entry.name, Note(now_s, f"{old.backup} {old.undo}"))

    edit(target, write, "crm")
