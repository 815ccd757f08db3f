"""Runs one step of `crm backup` on this node: `python -m crm.workflows.backup.steps STEP`."""

import json
import os
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any, Final

from agents.backup import comparison, fetching, images, layout, needs, readers, retention, saving, scratch
from agents.backup.kinds.table import data_of
from agents.backup.layout import Backup, Kind, Manifest, Reason
from agents.backup.repository import Repository
from agents.backup.restic import Absent, Locked, Restic
from agents.checks.step_program import serve
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.common.process import programs
from agents.runner.host import StepError
from agents.sdk import AgentFailure
from agents.storage.mirror.scope import is_within
from crm.admin.verbs import backups
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.target import Cluster, read
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.workflows.backup import placing
from crm.workflows.backup.site import Site

Job = Mapping[str, Any]
MAX_LISTED: Final = 3000
"""So many of the newest backups fit into an answer."""


def reach(site: Site, job: Job, *, creates: bool = False) -> Job:
    """Return the id of a repository that the cluster does not use yet; "" if there is none."""
    repository = Repository(job["repository"], job["password"], job["access_key"], job["secret_key"], job["region"])
    for each in filter(None, (repository.place * repository.is_local, job["to"])):
        _check_apart(site, os.path.realpath(each))
    restic = Restic(repository, Path(os.devnull))
    try:
        return {"id": restic.identify()}
    except Absent:
        if not creates:
            return {"id": ""}
    restic.create()
    return {"id": restic.identify()}


def _check_apart(site: Site, place: str) -> None:
    for entry in backups.list_entries(site.cib):
        folders: list[str] = []
        with suppress(AgentFailure, OSError, StepError):  # This node may not have that database.
            folders = data_of(entry.subject).list_folders()
        for folder in (each for each in folders if is_within(place, each)):
            raise StepError(f"{place} is in {folder}, which is backed up; expected a place outside the services' data")


def show(site: Site, job: Job) -> Job:
    every, wanted = site.list_backups(), job["site"] or site.settings.site
    own = [each for each in every if each.site == wanted and job["service"] in ("", each.service)]
    rows = [{**asdict(each), "images": ()} for each in own[-MAX_LISTED:]]
    return {"backups": rows, "sites": {each.site: each.time_s for each in every}}


def describe(site: Site, job: Job) -> Job:
    backup = site.find_backup(job["backup"])
    backup.check_format()
    manifest = Manifest.of(site.restic.read(backup.id, f"/{layout.TOP}/{layout.MANIFEST}"))
    return {"backup": asdict(backup), "folders": manifest.folders}


def save(site: Site, job: Job) -> Job:
    entry = site.find_entry(job["service"])

    def vouch() -> None:
        if entry.name in records.read_restores(read(site.target)):
            raise StepError(f"{entry.name} is being restored")
        site.need_source(entry)

    with readers.reading(site.run_dir, entry.holders), site.scratch.folder("save", entry.name) as work:
        last = records.read(read(site.target), Topic.SAVED).get(entry.name, Note())
        if 0 < job["since"] <= last.time_s:
            return {"id": last.text}
        vouch()
        made = saving.save(entry.subject, Reason(job["reason"]), site.restic, work, partial(_add, site, entry), vouch)
    site.note(Topic.SAVED, Topic.UNSAVED, entry.name, made.id, made.time_s)
    return asdict(made)


def _add(site: Site, entry: Entry, top: Path) -> None:
    if entry.subject.kind is not Kind.CLUSTER:
        needs.save(data_of(entry.subject), top / layout.NEEDS)
        return
    config = json.loads((site.run_dir / "resolved.json").read_bytes())["source"]
    words = "cluster", "backup", top / layout.CONFIGURATION, "--config", config, "--password-file", "-"
    crm = sys.executable, "-P", "-m", "crm.shell.main"  # The PATH may have crmsh's.
    ended = programs.run((*crm, *words), text=f"{site.restic.repository.password}\n")
    if ended.returncode:
        raise StepError(" ".join(ended.stderr.split()).removeprefix("crm: "))


def prove(site: Site, job: Job) -> Job:
    entry = site.find_entry(job["service"])
    own = [each for each in site.list_backups() if (each.site, each.service) == (site.settings.site, entry.name)]
    if not own:
        raise StepError(f"the repository has no backup of {backups.label(entry.name)}")
    backup = max(reversed(own), key=lambda each: each.reason != Reason.RESTORE)
    with site.scratch.folder("proof", entry.name) as work:
        fetched = fetching.fetch(site.restic, backup, work)
        images.check(site.restic, fetched.manifest.images, work)
        said = ["all files have their checksums", _compare(site, entry, backup, fetched)]
        said.append(data_of(entry.subject).check(fetched.tree, set(fetched.changed)))
        needs.check(fetched.top / layout.NEEDS)
    site.note(Topic.PROVEN, Topic.UNPROVEN, entry.name, backup.id)
    return {"id": backup.id, "text": ", ".join(filter(None, said))}


def _compare(site: Site, entry: Entry, backup: Backup, fetched: fetching.Fetched) -> str:
    """Only the node that has made a backup knows which of its files have changed since."""
    if entry.subject.kind is not Kind.FILES or not backup.base or backup.node != site.node:
        return ""
    with readers.reading(site.run_dir, entry.holders):
        site.need_source(entry)
        return f"{comparison.compare(str(fetched.tree), fetched.manifest):,} unchanged ones equal their originals"


def copy(site: Site, job: Job) -> Job:
    """Restore files or one database into a new folder."""
    backup, folder = site.find_backup(job["backup"]), Path(job["to"])
    if not folder.is_absolute() or (presence.exists(folder) and (not presence.is_dir(folder) or any(folder.iterdir()))):
        raise StepError(f"the folder is {folder}; expected the whole path of a new or empty one")
    folder.mkdir(0o700, parents=True, exist_ok=True)
    if name := job["database"]:
        file = folder / f"{name.replace('/', '_')}.sql"
        with site.scratch.folder("copy", backup.service) as work:
            tree = fetching.fetch(site.restic, backup, work).tree
            try:
                data_of(site.find_entry(job["service"]).subject).export(tree, name, file)
            except StepError:
                file.unlink(missing_ok=True)
                raise
        return {"made": [str(file)]}
    (work := folder / ".vigil-restoring").mkdir(0o700)
    try:
        return {"made": _copy_files(fetching.fetch(site.restic, backup, work, job["paths"]), job["paths"], folder)}
    finally:
        scratch.remove(work)


def _copy_files(fetched: fetching.Fetched, paths: list[str], folder: Path) -> list[str]:
    if lacking := [each for each in paths if not os.path.lexists(f"{fetched.tree}{each}")]:
        raise StepError(f"the backup has no {lacking[0]}; it has {', '.join(fetched.manifest.folders) or 'no files'}")
    made = [f"{folder}{each}" for each in paths or fetched.manifest.folders]
    if presence.exists(file := fetched.top / layout.CONFIGURATION):
        made.append(str(file.rename(folder / file.name)))
    for each in list(fetched.tree.iterdir()):
        each.rename(folder / each.name)
    return made


def forget(site: Site, _: Job) -> Job:
    if records.read_restores(site.cib):
        return {"busy": "a restore is under way, so nothing was removed"}
    notes = (note for topic in (Topic.PROVEN, Topic.RESTORED) for note in records.read(site.cib, topic).values())
    pinned, counts = {each for note in notes for each in note.text.split()}, retention.parse(site.settings.keep)
    snapshots = retention.choose_forgotten(
        site.restic.list_snapshots(), site.settings.site, counts, pinned, int(time.time())
    )
    try:
        site.restic.forget(snapshots)
    except Locked as error:
        if time.time() - records.read(site.cib, Topic.TIDIED).get(layout.CLUSTER, Note()).time_s > 3 * retention.DAY_S:
            raise
        return {"busy": str(error)}
    site.note(Topic.TIDIED, Topic.UNTIDIED, layout.CLUSTER, "")
    return {"count": len(snapshots)}


def sweep(site: Site, _: Job) -> Job:
    site.scratch.sweep([site.scratch.locate(placing.PURPOSE, each) for each in records.read_restores(site.cib)])
    return {}


_STEPS: Final[Mapping[str, Callable[[Site, Job], Job]]] = {
    **{
        each.__name__: each
        for each in (reach, describe, save, prove, copy, forget, sweep, placing.fetch, placing.place)
    },
    "create": partial(reach, creates=True),
    "list": show,
    "lacks": lambda site, _: {"secrets": site.list_lacking_secrets()},
}


def perform(step: str, job: Job) -> Job:
    with Cluster(job["run_dir"], goes_on=True, warn=lambda _: None) as target:
        try:
            return _STEPS[step](Site(target, job), job)
        except (ApiError, AgentFailure, StepError) as error:  # The daemon passes only the last line on.
            raise StepError(" ".join(str(error).splitlines())) from None


if __name__ == "__main__":
    serve(perform, StepError)
