"""Does what is due: `python -m crm.workflows.backup.rounds ROUND FILE`. ocf:vigil:Backup starts this.

The records in the configuration say what is due, so a round on another node goes on where this one has ended. The file
gets the version of the configuration, and the time before which nothing else is due. The agent's monitor reads that.
"""

import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from lxml.etree import _Element

from agents.backup.layout import CLUSTER, Reason
from agents.common.foreign_text import printable
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import backups
from crm.admin.verbs.backups import Settings
from crm.admin.verbs.target import Target, edit, read
from crm.api.client import Client
from crm.cib import xml
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.cib.settings import Reader
from crm.workflows.backup import restoring, saving

AGAIN_S: Final = 120
"""The pause after a backup or a restore that has failed."""
PROOF_AGAIN_S: Final = 3600
TIDY_S: Final = 24 * 3600
MAX_REST_S: Final = 600
"""The clock may be set meanwhile."""


def due_s(done: Note | None, failed: Note | None, every_s: int, again_s: int, now_s: int) -> int:
    """Return when some work is due. A record from the future comes from a wrong clock, and does not count."""
    if failed and failed.time_s <= now_s + every_s:
        return failed.time_s + min(every_s, again_s)
    return done.time_s + every_s if done and done.time_s <= now_s + every_s else 0


def list_saves(cib: _Element, settings: Settings, now_s: int) -> dict[str, int]:
    saved, failed = records.read(cib, Topic.SAVED), records.read(cib, Topic.UNSAVED)
    for name, restored in records.read(cib, Topic.RESTORED).items():
        if restored.time_s > saved.get(name, Note()).time_s:  # A new server must not get the replaced data.
            saved.pop(name, None)
    names = (each.name for each in backups.list_entries(cib))
    return {name: due_s(saved.get(name), failed.get(name), settings.every_s, AGAIN_S, now_s) for name in names}


def list_proofs(cib: _Element, settings: Settings, now_s: int) -> dict[str, int]:
    proven, failed = records.read(cib, Topic.PROVEN), records.read(cib, Topic.UNPROVEN)
    names = records.read(cib, Topic.SAVED).keys() & {each.name for each in backups.list_entries(cib)}
    return {
        each: due_s(proven.get(each), failed.get(each), settings.prove_every_s, PROOF_AGAIN_S, now_s) for each in names
    }


def _tidy_s(cib: _Element, now_s: int) -> int:
    notes = (records.read(cib, each).get(CLUSTER) for each in (Topic.TIDIED, Topic.UNTIDIED))
    return due_s(next(notes), next(notes), TIDY_S, PROOF_AGAIN_S, now_s)


def _list_due(times: Mapping[str, int], now_s: int) -> set[str]:
    return {name for name, time_s in times.items() if time_s <= now_s}


def _forget_ended(cib: _Element) -> None:
    records.keep_only(cib, [each.name for each in backups.list_entries(cib)])
    if Reader(cib).option("fencing-enabled").is_true:
        records.write_rebuilt(cib, None)


def save(target: Target, cib: _Element, settings: Settings, now_s: int) -> list[int]:
    """Make the backups that are due, or else the retention. Return when all were due."""
    entries, times = backups.list_entries(cib), list_saves(cib, settings, now_s)
    edit(target, _forget_ended, records.CLIENT)
    due, saved = _list_due(times, now_s), records.read(cib, Topic.SAVED)
    made = 0
    for entry in entries:
        # A new server needs a configuration that knows each service of the backups.
        if entry.name in due or (entry.name == CLUSTER and made):
            last_s = saved.get(entry.name, Note()).time_s
            made += len(saving.save(target, [entry], Reason.SCHEDULE, lambda _: None, since_s=last_s + 1).done)
    if _tidy_s(cib, now_s) <= now_s and not records.read_restores(cib) and saved:
        saving.tidy(target)
    return [*times.values(), _tidy_s(cib, now_s)]


def prove(target: Target, cib: _Element, settings: Settings, now_s: int) -> list[int]:
    times = list_proofs(cib, settings, now_s)
    due = [each for each in backups.list_entries(cib) if each.name in _list_due(times, now_s)]
    saving.prove(target, due, lambda _: None, Reason.SCHEDULE)
    return list(times.values())


def restore(target: Target, cib: _Element, settings: Settings, now_s: int) -> list[int]:
    """Finish the restores. Their commands may have been interrupted."""
    failed = records.read(cib, Topic.UNRESTORED)
    times = {name: due_s(None, failed.get(name), AGAIN_S, AGAIN_S, now_s) for name in records.read_restores(cib)}
    for name in _list_due(times, now_s):
        restoring.drive(target, name, lambda _: None, patience_s=MAX_REST_S)
    return list(times.values())


def main() -> None:
    work, rest = {"saving": save, "proving": prove, "restoring": restore}[sys.argv[1]], Path(sys.argv[2])
    try:
        with Client(timeout_s=None) as client:
            cib, now_s = read(client), int(time.time())
            times = work(client, cib, settings, now_s) if (settings := backups.find_settings(cib)) else []
    except ApiError as error:
        raise SystemExit(printable(f"the round for {sys.argv[1]} was interrupted: {error.message}")) from None
    # Work that was due and is not done waits for a source. A record of success or failure is another version.
    rest_s = min((MAX_REST_S, *(each - now_s if each > now_s else AGAIN_S // 2 for each in times)))
    until_s = time.monotonic() + rest_s - (time.time() - now_s)
    rest.write_text(f"{str(xml.version(cib)).rpartition('.')[0]} {until_s}", encoding="ascii")


if __name__ == "__main__":
    main()
