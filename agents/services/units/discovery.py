"""Finds all that an application has beside its unit, for the proposal of `crm protect`. It changes nothing."""

import os
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from agents.checks import generated_files
from agents.checks.check import is_in
from agents.checks.notes import Notes
from agents.common.foreign_text import escape_path, printable, unescape_path
from agents.common.linux import presence
from agents.runner import unit_properties
from agents.runner.containers.container_names import is_engine
from agents.runner.host import has_systemd, run
from agents.runner.systemd import parts
from agents.services.units import cron_jobs, inspection, neighbours
from agents.services.units.facts import CRON_FILE, CRON_PREFIX, Belongings, Place, Unit, is_cron_unit
from agents.services.units.inspection import Properties
from agents.services.units.rights import FIRST_PERSON, account_of, has_person, name_of
from agents.services.units.settings import UnitSettings
from agents.services.units.state_folders import MAX_PLACES, State
from agents.services.units.writes import ledger
from agents.services.units.writes.places import OF_MANY
from agents.storage.mirror.scope import is_within

ROOT = Path("/")
_WHOLE_NODE: Final = re.compile(r"\s/(boot|etc|home|root|usr|var)/?(\s|$)")
"""A backup or a scan with such an argument serves each node, even if it also names an application's folder."""
_COMMON_USERS: Final = frozenset(("", "root", "nobody", "daemon", "www-data", "apache", "nginx", "wwwrun"))
_CRON_FILES: Final = ("etc/crontab", "etc/cron.*/*", "var/spool/cron/*", "var/spool/cron/*tabs/*")
_IGNORED: Final = re.compile(r"^[.#]|~$|\.((dpkg|ucf)-\w+|rpm\w+|bak|old|orig|disabled)$")
"""cron does not run these files."""
_GUARDED: Final = re.compile(r"is-active|crm_resource|crm resource (status|locate)")
"""Such a job asks whether its node is the active one."""
_OF_THE_NODE: Final = re.compile(rf"(vigil|{CRON_PREFIX}|systemd-|logrotate\.|dbus\.)")


def belongings(name: str, followed: Sequence[str], foreign: Sequence[str] = (), writes: str = "") -> Belongings:
    """Inspect a unit. The other parameters are those of an `Order`."""
    unit, family = inspection.with_family(name) if has_systemd() else (None, ())
    if unit is None or not family:
        return Belongings()
    followed = list(map(unescape_path, followed))
    application = UnitSettings(unit, family, Notes(), lambda path: is_in(path, followed))
    written = ledger.of_units(writes, (name, unit.name))
    state, unit = State(application, followed, map(unescape_path, foreign), written), inspection.with_udp(unit)
    state.complete_settings()
    places = state.places()
    users = _own_users(application, state)
    places += islice(state.owned(sorted(users), [each.path for each in places]), MAX_PLACES)
    places = _described(places, state)
    places += _written_settings(application, state)
    signs = _Signs(application, _own_folders(application, state, places, followed), users)
    is_application = not is_cron_unit(unit.name)
    jobs = list(_cron_jobs(application, signs)) if is_application else []
    return Belongings(
        list(map(_escaped, places)),
        {escape_path(path): mark for path, mark in application.settings.marks(Notes(), 0)[0].items()},
        application.test.line if application.test else "",
        list(map(escape_path, state.with_host_name(places))),
        list(_companions(application, signs)) if is_application else [],
        [escape_path(each.file) for each in jobs if not each.unit],
        _ports(unit),
        installed=True,
        running=unit.running,
        has_more=state.has_more,
        refused=_refused(state, followed),
        writers={escape_path(path): users for path, users in state.writers().items()},
        has_cron=cron_jobs.is_installed(ROOT),
        cron_files={each.file: each.unit for each in jobs if each.can_move},
        neighbours=_neighbours(state, places, signs),
        generated=list(map(escape_path, generated_files.among(application.settings, Notes()))),
    )


def _own_users(application: UnitSettings, state: State) -> set[str]:
    """Return the accounts that are the application's alone. A daemon may start as root, and then change to its own."""
    users = {*application.listed("User"), *(name_of(each) for each in state.accounts if each < FIRST_PERSON)}
    return set() if is_cron_unit(application.unit.name) else users - _COMMON_USERS


def _own_folders(
    application: UnitSettings, state: State, places: Sequence[Place], followed: Sequence[str]
) -> list[str]:
    own = [*(each.path for each in places), *application.hosted_folders, *application.made("StateDirectory")]
    own += [each for each in (application.folder,) if each.count("/") > 1]
    own += [
        each
        for each in followed
        if state.open_in(each) or any(is_within(path, each) for path in application.settings.named)
    ]
    return own


def _ports(unit: Unit) -> list[str]:
    sockets = ((kind, *place) for kind, each in (("TCP", unit.listens), ("UDP", unit.udp or ())) for place in each)
    return sorted({f"{kind} {port}" for kind, host, port in sockets if not re.match(r"127\.|::1$", host)})


def _neighbours(state: State, places: Sequence[Place], signs: _Signs) -> dict[str, dict[str, bool]]:
    inside, names = state.of_neighbours([each.path for each in places]), list(state.neighbours)
    workers = _with_code_in(signs.folders, names) if names else set()
    return {
        name: {escape_path(path): has_data for path, has_data in inside.get(name, {}).items()}
        for name in names
        if name not in workers
    }


def _refused(state: State, followed: Sequence[str]) -> list[Place]:
    used = (each for each in state.refused.values() if (each.firm or each.written) and not is_in(each.path, followed))
    return list(map(_escaped, used))[:MAX_PLACES]


def _escaped(place: Place) -> Place:
    stores = list(map(escape_path, place.stores))
    return replace(place, path=escape_path(place.path), why=printable(place.why), stores=stores)


def _described(places: Sequence[Place], state: State) -> list[Place]:
    stores = state.stores(each.path for each in places)
    return [
        replace(each, stores=[one for one in stores if is_within(one, each.path)], is_file=os.path.isfile(each.path))
        for each in places
    ]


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

    def __init__(self, application: UnitSettings, folders: Sequence[str], users: Collection[str]) -> None:
        programs = (each for each in application.unit.programs if re.match("/(opt|srv|home|usr/local)/", each))
        paths = [*folders, *application.package.settings, *programs, *application.unit.files]
        # Unrelated projects share one Compose, and folders such as /var/lib.
        paths = [each for each in paths if not (is_engine(each) or OF_MANY.fullmatch(each))]
        self._paths = re.compile("|".join(rf"{re.escape(each)}(?![\w.-])" for each in paths) or "$^x")
        self.folders = folders
        # People run unrelated things under their own account.
        ordinary = [each for each in map(account_of, users) if each and each.pw_uid >= FIRST_PERSON]
        self._users = {*users} - {each.pw_name for each in ordinary}
        self._unattended = {each.pw_name for each in ordinary if not has_person(each)}

    def fit_job(self, user: str, text: str) -> bool:
        return user in self._unattended or self.fit(user, text)

    def fit(self, user: str, text: str) -> bool:
        return user in self._users or self._paths.search(text) is not None


def _companions(application: UnitSettings, signs: _Signs) -> Iterator[str]:
    """Yield the active units that work with an application: services first, then their timers."""
    states = "--state=active,auto-restart"  # A worker rests between two batches.
    listed = run("systemctl", "list-units", "--plain", "--no-legend", states, "--type=service,timer,path")
    active = [line.split()[0] for line in listed.splitlines() if not _OF_THE_NODE.match(line)]
    unit, near = application.unit, neighbours.bound_to(application)
    near |= _with_code_in(signs.folders, active)
    for name in sorted(
        {*active} - {unit.name, *unit.parts, *unit.triggers}, key=lambda each: (each.split(".")[-1] != "service", each)
    ):
        is_local = presence.exists(ROOT / "etc/systemd/system" / re.sub(r"@.*\.", "@.", name))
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
    is_for_the_node = _WHOLE_NODE.search(worker.get("ExecStart", "")) is not None
    return signs.fit(worker.get("User", ""), "" if is_for_the_node else " ".join(texts))


class _Jobs(NamedTuple):
    """A file with jobs of an application. `unit`: the one to which it has moved."""

    file: str
    can_move: bool
    unit: str = ""


def _cron_jobs(application: UnitSettings, signs: _Signs) -> Iterator[_Jobs]:
    """Yield the files with jobs for an application. Their lines can have passwords, and stay here."""
    runs = _does_cron_run()
    # A web server hosts the application of another package, which names its folder and its jobs after itself.
    names = {application.stem, *(each.split("/")[3] for each in signs.folders if each.startswith("/var/lib/"))}
    packaged = {file for each in (application.package, *application.hosted) for file in each.cron_jobs}
    for unit, file, place in _cron_files():
        is_named = file in packaged or os.path.basename(file) in names
        jobs = _jobs_in(file, place)
        own = [job for user, job in jobs if is_named or signs.fit_job(user, job)]
        if not all(map(_GUARDED.search, own)):
            is_whole = len(own) == len(jobs) and not any(each.lstrip().startswith("@reboot") for each in own)
            if runs or not is_named or _is_table(file):  # Packages bring scripts, also to machines without cron.
                yield _Jobs(file, runs and is_whole and CRON_FILE.fullmatch(file) is not None, unit)


def _cron_files() -> list[tuple[str, str, Path]]:
    """Return the unit that has taken each file of cron, if one has, the file's usual path, and its present place."""
    files = sorted({each for pattern in _CRON_FILES for each in ROOT.glob(pattern) if presence.is_file(each)})
    usual = [("", f"/{each.relative_to(ROOT)}", each) for each in files if not _IGNORED.search(each.name)]
    return [*cron_jobs.moved_files(ROOT), *usual]


def _does_cron_run() -> bool:
    daemons = map(unit_properties.show, cron_jobs.DAEMONS)
    return cron_jobs.is_installed(ROOT) and any(map(inspection.is_running, daemons))


def _is_table(file: str) -> bool:
    return file.startswith(("/etc/crontab", "/etc/cron.d/", "/var/spool/"))


def _jobs_in(file: str, place: Path) -> list[tuple[str, str]]:
    """Return the user and the text of each job in a crontab(5), or of a whole script."""
    with suppress(OSError):
        text = place.read_text("utf-8", "replace")
        lines = [each for each in text.splitlines() if each.strip() and not each.lstrip().startswith("#")]
        if not _is_table(file):
            return [("root", " ".join(lines))] if lines and os.access(place, os.X_OK) else []
        jobs = [each for each in lines if re.match(r"\s*[\d*@]", each)]
        if file.startswith("/var/spool/"):
            return [(os.path.basename(file), each) for each in jobs]
        return [("".join(each.split()[1 if "@" in each.split()[0] else 5 :][:1]), each) for each in jobs]
    return []
