"""Saves what a service needs on a machine besides its data, and gives that to a new server.

`agents.services.provisioning` finds and installs packages, accounts, units and programs. A database has no unit in the
cluster, so its kind names its programs and its settings.

    needs/manifest.json   the manifest of `provisioning`, and files/ with the content that it lists
    needs/settings/       the settings of a database, under their whole paths
    needs/compose.json    the order that sets each project up
    needs/problem         why the others are missing
"""

import json
import os
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.backup import scratch, trees
from agents.backup.kinds.base import Data
from agents.common.durations import milliseconds
from agents.common.linux import durable, presence
from agents.keeper.files import read
from agents.runner import unit_properties
from agents.runner.host import StepError, has_systemd, run
from agents.runner.systemd.guard import DATA
from agents.services.compose import facts, setup
from agents.services.compose.images import Settings
from agents.services.provisioning import applying, files, installers, learning
from agents.services.provisioning.catalog import Catalog
from agents.services.provisioning.manifest import Gap, Kind, Manifest, Package, Role, Subject
from agents.storage.drbd.owners import Table

_MANIFEST, _FILES, _SETTINGS, _COMPOSE, _PROBLEM = "manifest.json", "files", "settings", "compose.json", "problem"
_TOOLS: Final = ("restic", "rsync")


def save(data: Data, folder: Path) -> None:
    """Fill a new folder. A failure does not keep the data from being saved, and the proof reports it."""
    folder.mkdir(0o700)
    try:
        _save(data, folder)
    except (StepError, OSError) as error:
        scratch.remove(folder)
        folder.mkdir(0o700)
        (folder / _PROBLEM).write_text(str(error), encoding="utf-8", errors="replace")


def _save(data: Data, folder: Path) -> None:
    subject = data.subject
    manifest = learning.learn(Subject(tuple(subject.units), tuple(data.list_folders())))
    packages = {each.name: each for each in (*_list_owners(data), *manifest.packages) if each.role is not Role.NEEDED}
    packages = {each.name: each for each in manifest.packages} | packages
    listed = [each for each in manifest.files if each.kind is Kind.FILE]
    scratch.check_room(folder, sum(each.size for each in listed))
    (folder / _FILES).mkdir()
    for each in listed:
        files.keep(each, str(folder / _FILES))
    if settings := data.list_settings():
        (folder / _SETTINGS).mkdir()
        run("cp", "--archive", "--parents", "-t", folder / _SETTINGS, "--", *map(os.path.realpath, settings))
    (folder / _COMPOSE).write_text(json.dumps([*map(_describe, subject.projects)]), encoding="utf-8")
    (folder / _MANIFEST).write_text(replace(manifest, packages=tuple(packages.values())).text(), encoding="utf-8")


def _list_owners(data: Data) -> Iterator[Package]:
    paths = [os.path.realpath(path) for each in data.list_programs() if (path := shutil.which(each))]
    catalog = Catalog.read() if paths else Catalog("", ())
    for each in (owner for path in paths for owner in catalog.owners(path)):
        # The packages of one source belong together, as Redis's server and its tools do.
        for one in (other for other in catalog.packages.values() if other.source == each.source):
            yield Package(one.name, one.version, Role.USED, units=one.units)


def _describe(project: str) -> dict[str, object]:
    own = Settings.load(project)
    limit = unit_properties.show(facts.name_unit(project)).get("TimeoutStopUSec", "")
    stop_s = max(facts.LEAST_STOP_S, sum(milliseconds(each) or 0 for each in limit.split()) // 1000)
    return {"name": project, "folder": own.folder, "port": own.port, "stop_s": stop_s, "keeper": own.keeper_name}


def check(folder: Path) -> None:
    if problem := read(folder / _PROBLEM):
        raise StepError(f"the data are whole, but a new server could not be built for them: {problem}")


def install_tools() -> list[str]:
    """Install the programs that a restore needs, and return those that were missing."""
    lacking = [each for each in _TOOLS if shutil.which(each) is None]
    if lacking and (installer := installers.find(Catalog.read().manager)):
        installer.refresh()
        installer.install(dict.fromkeys(lacking, ""), [])
    return lacking


def install(folder: Path, owners: Table, home: Path) -> Gap:
    """Give this machine what a service needs. Its sources may have newer versions than the backup names."""
    if not presence.exists(folder / _MANIFEST):
        return Gap(problems=(read(folder / _PROBLEM) or "its backup does not say what it needs",))
    if not has_systemd():
        return Gap(problems=("systemd does not run here, so nothing was installed",))
    manifest = Manifest.of((folder / _MANIFEST).read_bytes())
    gap = applying.apply(manifest, files.contents_in(str(folder / _FILES)), str(home), other_versions=True)
    if presence.exists(settings := folder / _SETTINGS):
        trees.translate_owners(str(settings), owners)
        tops = [f"{settings}/./{each.name}" for each in settings.iterdir()]
        run("rsync", "--archive", "--relative", "--backup", f"--backup-dir={home}/replaced/rebuild", "--", *tops, "/")
    for unit in manifest.units:  # The new server has no volume.
        durable.delete(setup.UNITS / f"{unit}.d" / DATA)
    run("systemctl", "daemon-reload")
    return gap


def install_projects(folder: Path, node: str, resolved: Path) -> None:
    """Set the projects of Compose up for a mirror on this node."""
    orders: Sequence[dict[str, object]] = json.loads(read(folder / _COMPOSE) or "[]")
    if projects := [facts.Order.of(json.dumps({**each, "nodes": [node], "is_mirrored": True})) for each in orders]:
        for each in (one for one in projects if not presence.exists(Settings.locate(one.name))):
            durable.delete(setup.UNITS / facts.name_unit(each.name))
        setup.install(projects, str(resolved))
