"""A node's part of a restore. `holds` has the phases. Each step can be repeated, also on another node."""

import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from agents.backup import fetching, images, readers, saving, scratch
from agents.backup.fetching import Fetched
from agents.backup.kinds.table import data_of
from agents.backup.layout import Reason
from agents.common.process.waiting import wait_until
from agents.runner.host import StepError
from crm.admin.verbs import backups, lifecycle
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import read
from crm.cib.records import backups as records
from crm.cib.records.backups import Phase, Restore
from crm.policy.model import ClusterState
from crm.policy.replicas import keepers
from crm.workflows.backup import holds
from crm.workflows.backup.site import Site

PURPOSE: Final = "restore"
CHANGE_S: Final = 1800
"""Time for the cluster to stop the service, or to demote or promote its mirror."""
IDLE_S: Final = 30
LOOK_S: Final = 0.5


def fetch(site: Site, job: Mapping[str, Any]) -> dict[str, Any]:
    """Prepare a restore while the service runs."""
    entry = site.find_entry(job["service"])
    with site.scratch.folder(PURPOSE, entry.name, lasts=True) as work:
        try:
            fetched = _fetch(site, entry, job["backup"], work)
            with readers.reading(site.run_dir, () if entry.subject.kind.is_database else entry.holders):
                fetching.check_fits(data_of(entry.subject), fetched)
        except BaseException:
            scratch.remove(work)
            raise
    return {}


def _fetch(site: Site, entry: Entry, backup: str, work: Path) -> Fetched:
    if not (fetched := Fetched(work)).has(backup):
        fetching.fetch(site.restic, site.find_backup(backup), work).mark(backup)
    if entry.subject.projects:
        images.load(site.restic, fetched.manifest.images, work)
    return fetched


def place(site: Site, job: Mapping[str, Any]) -> dict[str, Any]:
    """Take a restore through all phases that belong to this node."""
    entry, phases = site.find_entry(job["service"]), {Phase.SAVING: _save, Phase.PLACING: _place, Phase.COPYING: _copy}
    with site.scratch.folder(PURPOSE, entry.name, lasts=True) as work:
        while (now := records.read_restores(read(site.target)).get(entry.name)) and now.node == site.node:
            if now.phase not in phases:
                break
            try:
                phases[now.phase](site, entry, now, work)
            except holds.Overtaken:
                continue
        scratch.remove(work)
    return {}


def _await(site: Site, condition: Callable[[ClusterState], object], what: str) -> None:
    if not wait_until(lambda: condition(state_of(site.target)), CHANGE_S, LOOK_S):
        raise StepError(f"{what} within {CHANGE_S // 60} minutes; see:  crm status")


def _await_stop(site: Site, entry: Entry) -> None:
    """Return when the service runs nowhere."""

    def has_stopped(state: ClusterState) -> bool:
        return not any(each.active_nodes for each in backups.list_instances(state, entry.held))

    _await(site, has_stopped, f"{entry.name} has not stopped")
    lifecycle.idle_by(site.target, time.monotonic() + IDLE_S)  # A start may have been on its way.
    _await(site, has_stopped, f"{entry.name} has not stopped")


def _vouch(site: Site, entry: Entry) -> None:
    """Raise StepError unless the service is stopped, and its last data are on this node."""
    state = state_of(site.target)
    if not state.quorate or any(each.active_nodes for each in backups.list_instances(state, entry.held)):
        raise StepError(f"{entry.name} may be running")
    if not entry.subject.kind.is_database:
        site.need_source(entry)


def _save(site: Site, entry: Entry, now: Restore, work: Path) -> None:
    _fetch(site, entry, now.backup, work)
    _await_stop(site, entry)
    record = keepers.record_of(state := state_of(site.target), entry.name) if entry.subject.kind.is_database else None
    if record and record.primary != site.node and record.primary in (each.name for each in backups.list_members(state)):
        holds.change(site.target, entry, now, now._replace(node=record.primary))  # It has failed over meanwhile.
        return
    for each in entry.holders:
        readers.interrupt(site.run_dir, each)
    with readers.reading(site.run_dir, entry.holders), site.scratch.folder("save", entry.name) as folder:
        _vouch(site, entry)
        made = saving.save(
            entry.subject, Reason.RESTORE, site.restic, folder, lambda _: None, lambda: _vouch(site, entry)
        )
    holds.change(site.target, entry, now, now._replace(phase=Phase.PLACING, undo=made.id))


def _place(site: Site, entry: Entry, now: Restore, work: Path) -> None:
    fetched = _fetch(site, entry, now.backup, work)
    _await_stop(site, entry)
    with readers.reading(site.run_dir, entry.holders):
        _vouch(site, entry)
        fetching.place(data_of(entry.subject), fetched, site.node_id)
        _vouch(site, entry)
    if entry.subject.kind.is_database:
        record = keepers.record_of(state_of(site.target), entry.name)
        holds.change(site.target, entry, now, now._replace(phase=Phase.READY, era=record.era if record else 0))
    else:
        holds.change(site.target, entry, now, now._replace(phase=Phase.COPYING) if entry.mirror else None)


def _copy(site: Site, entry: Entry, now: Restore, _: Path) -> None:
    """Let no spare take over with a mixture. After a promotion, only those may that have been complete since."""

    def is_demoted(state: ClusterState) -> bool:
        return not any(each.promoted_on or each.changing for each in backups.list_instances(state, entry.mirror))

    holds.change(site.target, entry, now, now, demotes=True)
    _await(site, is_demoted, f"{entry.mirror} was not demoted")
    holds.change(site.target, entry, now, now)
    _await(site, lambda state: backups.find_source(state, entry), f"{entry.mirror} was not promoted")
    source = backups.find_source(state_of(site.target), entry) or site.node
    holds.change(
        site.target, entry, now, None if source == site.node else now._replace(phase=Phase.PLACING, node=source)
    )
