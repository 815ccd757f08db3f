"""Finds all that an application has beside its unit, for the proposal of `crm protect`. It changes nothing."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Final

from agents.checks.check import is_in
from agents.checks.notes import Notes
from agents.common.foreign_text import escape_path, printable, unescape_path
from agents.runner import unit_properties
from agents.runner.containers.container_names import is_engine
from agents.runner.host import has_systemd, run
from agents.runner.systemd import parts
from agents.services.units import inspection
from agents.services.units.facts import Belongings, Place
from agents.services.units.inspection import Properties
from agents.services.units.rights import account_of, name_of
from agents.services.units.settings import UnitSettings, hosted
from agents.services.units.state_folders import MAX_PLACES, State
from agents.services.units.writes import ledger
from agents.storage.mirror import embedded_databases
from agents.storage.mirror.scope import is_within

ROOT = Path("/")
_COMMON_USERS: Final = frozenset(("", "root", "nobody", "daemon", "www-data", "apache", "nginx", "wwwrun"))
_CRON_FILES: Final = ("etc/crontab", "etc/cron.*/*", "var/spool/cron/*", "var/spool/cron/*tabs/*")
_GUARDED: Final = re.compile(r"is-active|crm_resource|crm resource (status|locate)")
"""Such a job asks whether its node is the active one."""
_OF_THE_NODE: Final = re.compile(r"(vigil|systemd-|logrotate\.|dbus\.)")


def belongings(name: str, followed: Sequence[str], foreign: Sequence[str] = (), writes: str = "") -> Belongings:
    """Inspect a unit. The other parameters are those of an `Order`."""
    unit, family = inspection.with_family(name) if has_systemd() else (None, ())
    if unit is None or not family:
        return Belongings()
    followed = list(map(unescape_path, followed))
    application = UnitSettings(unit, family, Notes(), lambda path: is_in(path, followed))
    written = ledger.of_units(writes, (name, unit.name))
    state, unit = State(application, followed, map(unescape_path, foreign), written), inspection.with_udp(unit)
    application.settings.add(state.linked_settings())
    places = state.places()
    users = sorted({*application.listed("User")} - _COMMON_USERS)
    places += islice(state.owned(users, [each.path for each in places]), MAX_PLACES)
    places = _described(places, application, state)
    places += _written_settings(application, state)
    own = [*(each.path for each in places), *hosted(application.settings), *application.made("StateDirectory")]
    own += [each for each in (application.folder,) if each.count("/") > 1]
    own += [
        each
        for each in followed
        if state.open_in(each) or any(is_within(path, each) for path in application.settings.named)
    ]
    signs = _Signs(application, own)
    return Belongings(
        list(map(_escaped, places)),
        {escape_path(path): mark for path, mark in application.settings.marks(Notes(), 0)[0].items()},
        application.test.line if application.test else "",
        list(map(escape_path, state.with_host_name(places))),
        list(_companions(application, signs)),
        list(map(escape_path, _cron_jobs(application, signs))),
        sorted(
            {
                f"{kind} {port}"
                for kind, each in (("TCP", unit.listens), ("UDP", unit.udp or ()))
                for host, port in each
                if not re.match(r"127\.|::1$", host)
            }
        ),
        installed=True,
        running=unit.running,
        has_more=state.has_more,
        refused=_refused(state, followed),
        writers={escape_path(path): users for path, users in state.writers().items()},
    )


def _refused(state: State, followed: Sequence[str]) -> list[Place]:
    used = (each for each in state.refused.values() if (each.firm or each.written) and not is_in(each.path, followed))
    return list(map(_escaped, used))[:MAX_PLACES]


def _escaped(place: Place) -> Place:
    stores = list(map(escape_path, place.stores))
    return replace(place, path=escape_path(place.path), why=printable(place.why), stores=stores)


def _described(places: Sequence[Place], application: UnitSettings, state: State) -> list[Place]:
    # Each look for stores reads the open files of all processes, and waits. So one serves all places.
    stores = embedded_databases.presumed(name for each in places for name in state.open_in(each.path))

    def stores_in(place: Place) -> list[str]:
        found = [each for each in stores if is_within(each, place.path)]
        return found or [place.path] * (application.row.has_store and place.firm)

    return [replace(each, stores=stores_in(each), is_file=os.path.isfile(each.path)) for each in places]


def _written_settings(application: UnitSettings, state: State) -> Iterator[Place]:
    """Yield the folders of settings that belong to the application's user, because it changes them itself."""
    settings, found = application.settings, list[str]()
    for path in sorted(each for each in settings.files if each.startswith("/etc/") and not settings.skips(each)):
        with suppress(OSError):
            folder = os.path.dirname(path)
            owned = {os.lstat(folder).st_uid, os.lstat(path).st_uid} <= state.accounts
            if owned and not any(is_within(folder, each) for each in found):
                found.append(folder)
    outer = (each for each in found if not any(each != other and is_within(each, other) for other in found))
    why, users = f"{application.stem} can change these settings itself", sorted(map(name_of, state.accounts))
    return (Place(each, why, writable=True, chosen_by=users) for each in outer)


class _Signs:
    """Tells whether a command works for an application."""

    def __init__(self, application: UnitSettings, folders: Sequence[str]) -> None:
        programs = (each for each in application.unit.programs if re.match("/(opt|srv|home|usr/local)/", each))
        paths = [*folders, *application.package.settings, *programs, *application.unit.files]
        paths = [each for each in paths if not is_engine(each)]  # Unrelated projects share one Compose.
        self._paths = re.compile("|".join(rf"{re.escape(each)}(?![\w.-])" for each in paths) or "$^x")
        self.folders = folders
        self._users = set(application.listed("User")) - _COMMON_USERS
        # People run unrelated things under their own account.
        self._users -= {each.pw_name for each in map(account_of, self._users) if each and each.pw_uid >= 1000}

    def fit(self, user: str, text: str) -> bool:
        return user in self._users or self._paths.search(text) is not None


def _companions(application: UnitSettings, signs: _Signs) -> Iterator[str]:
    """Yield the active units that work with an application: services first, then their timers."""
    states = "--state=active,auto-restart"  # A worker rests between two batches.
    listed = run("systemctl", "list-units", "--plain", "--no-legend", states, "--type=service,timer,path")
    active = [line.split()[0] for line in listed.splitlines() if not _OF_THE_NODE.match(line)]
    unit, own = application.unit, application.family[0]
    near = {*application.package.units, *parts.named(own, "ConsistsOf", "BoundBy")}
    near |= {f"{each}.service" for each in application.row.companions.split()}
    near |= _with_code_in(signs.folders, active)
    for name in sorted(
        {*active} - {unit.name, *unit.parts, *unit.triggers}, key=lambda each: (each.split(".")[-1] != "service", each)
    ):
        is_local = (ROOT / "etc/systemd/system" / re.sub(r"@.*\.", "@.", name)).exists()
        if name in near or is_local:
            shown = unit_properties.show(name)
            is_job = shown.get("Type") == "oneshot" and shown.get("RemainAfterExit") != "yes"
            if not is_job and (name in near or _works_for(application, signs, shown)):
                yield name


def _with_code_in(folders: Sequence[str], units: Sequence[str]) -> set[str]:
    """Return the units that run a script of these folders, as the worker of a hosted application does.

    Such a unit has another package than the server. A folder among its other arguments says too little.
    """
    services = {each: re.sub(r"\.(timer|path)$", ".service", each) for each in units}
    shown = run("systemctl", "show", "--property=Id,ExecStart", "--", *services.values()) if folders and units else ""
    own = {
        unit.get("Id")
        for unit in map(parts.all_properties, shown.split("\n\n"))
        for program, line, _ in parts.commands(unit, "ExecStart")
        for code in [program, *re.findall(r" (/\S+)", line)[: parts.is_interpreter(program)]]
        if any(is_within(code, each) for each in folders)
    }
    return {name for name, service in services.items() if service in own}


def _works_for(application: UnitSettings, signs: _Signs, unit: Properties) -> bool:
    if re.match(rf"{re.escape(application.stem)}[-_]", unit.get("Id", "")):
        return True
    worker = unit_properties.show(unit["Unit"]) if unit.get("Unit") else unit  # A timer only starts its service.
    if re.split("[@.]", worker.get("Id", ""))[0] == application.stem:  # Another instance is another application.
        return False
    texts = (worker.get(each, "") for each in ("ExecStart", "WorkingDirectory", "EnvironmentFiles", "Environment"))
    return signs.fit(worker.get("User", ""), " ".join(texts))


def _cron_jobs(application: UnitSettings, signs: _Signs) -> Iterator[str]:
    """Yield the files with jobs for an application. Their lines can have passwords, and stay here."""
    for file in sorted({each for pattern in _CRON_FILES for each in ROOT.glob(pattern) if each.is_file()}):
        with suppress(OSError):
            text = file.read_text("utf-8", "replace")
            lines = [each for each in text.splitlines() if each.strip() and not each.lstrip().startswith("#")]
            is_named = str(file) in application.package.cron_jobs or file.name == application.stem
            if file.parent.name not in ("etc", "cron.d") and "/var/spool/" not in str(file):  # It is one script.
                lines = [] if is_named and application.package.name else [f"@daily root {' '.join(lines)}"]
            jobs = (each for each in lines if re.match(r"\s*[\d*@]", each) and not _GUARDED.search(each))
            if any(is_named or signs.fit(_user_of(file, each), each) for each in jobs):
                yield str(file)


def _user_of(file: Path, job: str) -> str:
    """Return who runs a line of crontab(5)."""
    return file.name if "/var/spool/" in str(file) else "".join(job.split()[1 if "@" in job.split()[0] else 5 :][:1])
