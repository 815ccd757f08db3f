"""Judges the records of `crm backup`. A service without a record has no backup, and one without a proof is unproven."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.backup.layout import CLUSTER
from agents.common.foreign_text import command_line
from crm.admin.verbs import backups
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.remedy import Step
from crm.health.row import Level
from crm.policy.model import ClusterState

OVERDUE: Final = 2
"""A backup or a proof is old after so many of its intervals, and GRACE_S."""
GRACE_S: Final = 600
_UNITS: Final = ((2 * 86400, 86400, "days"), (7200, 3600, "h"), (120, 60, "min"), (0, 1, "s"))


@dataclass(frozen=True, slots=True)
class Standing:
    """What is known of one service. The times are 0 for never. The texts say why the last attempts have failed."""

    service: str
    saved_s: int
    proven_s: int
    unsaved: str
    unproven: str


def list_standings(cib: _Element) -> list[Standing]:
    """Return nothing if the cluster makes no backups."""
    if backups.find_settings(cib) is None:
        return []
    notes = [records.read(cib, each) for each in (Topic.SAVED, Topic.PROVEN, Topic.UNSAVED, Topic.UNPROVEN)]
    found = []
    for entry in backups.list_entries(cib):
        saved, proven, unsaved, unproven = (each.get(entry.name, Note()) for each in notes)
        found.append(Standing(entry.name, saved.time_s, proven.time_s, unsaved.text, unproven.text))
    return found


def ago(time_s: int, now_s: int) -> str:
    age_s = max(0, now_s - time_s)
    return next(f"{age_s // unit} {word} ago" for least, unit, word in _UNITS if age_s >= least) if time_s else "never"


def read(state: ClusterState) -> Iterator[Finding]:
    if (settings := backups.find_settings(state.cib)) is None:
        return
    standings = list_standings(state.cib)
    for each in standings:
        yield from _judge(each, settings, state.now)
    saved_s, proven_s = min(each.saved_s for each in standings), min(each.proven_s for each in standings)
    if saved_s and proven_s:
        text = f"All services were last backed up {ago(saved_s, state.now)}, and proven {ago(proven_s, state.now)}."
        yield Finding(Code.BACKUP_AGES, Level.NOTICE, settings.id, text)
    if failure := records.read(state.cib, Topic.UNTIDIED).get(CLUSTER):
        text = f"The check of the repository, or the removal of old backups, has failed: {failure.text}."
        remedy = Step("Remove the cause. Then", "crm backup tidy")
        yield Finding(Code.BACKUP_FAILED, Level.WARNING, settings.id, text, remedy, condition="tidy")
    for name in backups.list_uncovered(state.cib, backups.list_entries(state.cib)):
        remedy = Step("Back its data up in another way, and accept this finding.")
        yield Finding(
            Code.BACKUP_INCOMPLETE, Level.WARNING, settings.id, f"No backup has the data of {name}.", remedy, item=name
        )
    yield from _of_restores(state.cib)


def _judge(standing: Standing, settings: backups.Settings, now_s: int) -> Iterator[Finding]:
    name, what = standing.service, backups.label(standing.service)
    save, prove = (command_line(("crm", "backup", verb, name)) for verb in ("now", "prove"))

    def warning(code: Code, text: str, remedy: Step) -> Finding:
        return Finding(code, Level.WARNING, settings.id, text, remedy, item=name)

    last = f"The last one was made {ago(standing.saved_s, now_s)}." if standing.saved_s else "It has none yet."
    if standing.unsaved:
        text = f"The backup of {what} has failed: {standing.unsaved}. {last}"
        yield warning(Code.BACKUP_FAILED, text, Step("Remove the cause. Then", save))
    elif now_s - standing.saved_s > OVERDUE * settings.every_s + GRACE_S:
        yield warning(
            Code.BACKUP_OLD, f"A backup of {what} is overdue. {last}", Step("To make one, or to see why", save)
        )
    if standing.unproven:
        text = f"The backup of {what} could not be restored: {standing.unproven}."
        yield warning(Code.BACKUP_UNUSABLE, text, Step("Remove the cause. Then", prove))
    elif standing.saved_s and now_s - standing.proven_s > OVERDUE * settings.prove_every_s + GRACE_S:
        when = f"was last proven {ago(standing.proven_s, now_s)}" if standing.proven_s else "is not proven yet"
        yield warning(Code.BACKUP_UNPROVEN, f"The backup of {what} {when}.", Step("To restore it for a test", prove))


def _of_restores(cib: _Element) -> Iterator[Finding]:
    failures = records.read(cib, Topic.UNRESTORED)
    for name, each in records.read_restores(cib).items():
        why = f" Its last attempt has failed: {failures[name].text}." if name in failures else ""
        text = f"{name} stays stopped until its restore has ended. That is {each.phase} on {each.node}.{why}"
        remedy = Step("The cluster goes on by itself. To watch that", f"crm backup restore {name} --id {each.backup}")
        yield Finding(Code.RESTORE_UNFINISHED, Level.WARNING, name, text, remedy)
