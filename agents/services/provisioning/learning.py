"""Finds out what a service needs, on the node that runs it. It changes nothing.

Theory of operation. The settings are those that the checks compare (`agents.services.units.settings`), with all else in
their folders. The programs are those that the units name, and those that their processes have loaded. A file leads to
its package, or else to the folder that a person has installed.

The application controls some of this: its links, the settings that it may change, and the files that it opens. Such a
file counts only if it is the application's, or if root has opened it to the application alone. Such a package counts
only if it is a library. In any case the other machine gets nothing that root has not installed on this one.
"""

import glob
import os
import re
import stat
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Final

from agents.checks import own_names
from agents.checks.notes import Notes
from agents.checks.own_names import Identity
from agents.checks.settings import MAX_BYTES
from agents.common.code_root import CODE_ROOT
from agents.runner import unit_properties
from agents.runner.host import StepError
from agents.runner.systemd import parts
from agents.services.provisioning import accounts, files, installers
from agents.services.provisioning.catalog import Catalog, Installed
from agents.services.provisioning.manifest import File, Kind, Manifest, Package, Role, Subject, Use
from agents.services.units import cron_jobs, dispensable, inspection, trust
from agents.services.units.facts import CRON_FILE, is_cron_unit
from agents.services.units.node_files import is_of_the_node
from agents.services.units.rights import account_of, name_of
from agents.services.units.settings import UnitSettings
from agents.services.units.state_folders import State
from agents.services.units.writes import backends, ledger
from agents.services.units.writes.places import OF_MANY
from agents.storage.mirror.scope import is_within, order_of, parent_of

MAX_SETTINGS, MAX_PROGRAM_FILES = 5000, 300_000
MAX_OWNED: Final = 20_000
"""So many entries of each place with data tell their owners."""
ENGINES: Final = ("docker.service", "docker.socket", "containerd.service")
_TOOLS: Final = ("/usr/bin/rsync", "/usr/sbin/drbdadm", "/usr/bin/wg")
_BY_NAME: Final = ("/etc/logrotate.d/{}", "/etc/pam.d/{}", "/etc/tmpfiles.d/{}.conf")
_OF_THE_SYSTEM: Final = re.compile(r"/(usr/(?!local/)|s?bin/|lib\w*/)")
_NOWHERE: Final = re.compile(r"/(proc|sys|dev|run|boot|snap|memfd:.*|SYSV.*|var/lib/(vigil|docker|containers))(/|$)")
_STANDARD: Final = re.compile(r"/etc|/usr/local/[^/]+|/usr/[^/]+")
_MODULES: Final = {
    "python": r"python3?-.*",
    "perl": r"lib.*-perl|perl-.*",
    "php": r"php[\d.]*-.*",
    "ruby": r"ruby(gem)?-.*",
    "node": r"node(js)?-.*",
}
"""An interpreter closes the modules that it has read, so a running one does not show them."""
_POWERFUL: Final = frozenset(("root", "adm", "shadow", "sudo", "wheel", "disk", "docker"))
_LOADED: Final = re.compile(rb"(?m)^\S+ ..x. \S+ \S+ \d+ +(/.*?)(?: \(deleted\))?$")


def learn(subject: Subject, wanted: Callable[[Sequence[str]], Collection[str]] = tuple) -> Manifest:
    """Return the manifest of some installed units. Raise StepError or OSError.

    `wanted` gets the places with programs outside packages, and returns those whose files are to be listed.
    """
    found, catalog = _Search(subject), Catalog.read()
    found.add_helpers()
    found.add_settings()
    programs = found.find_programs(catalog)
    for root in wanted(programs):
        found.add_program(root)
    found.add_places()
    packages = found.find_packages(catalog)
    others = (unit for each in packages if each.role is not Role.OWN for unit in each.units)
    upkeep = [each for each in others if each.endswith(".timer") or each in cron_jobs.DAEMONS]
    made = found.manifest()
    return replace(
        made,
        manager=catalog.manager,
        processor=os.uname().machine,
        packages=packages,
        programs=tuple(programs),
        refused=tuple(each for each in made.refused if not catalog.owners(os.path.realpath(each))),
        helpers=tuple(found.helpers),
        upkeep=tuple(each for each in upkeep if each not in made.units and _is_enabled(each)),
    )


def learn_settings(subject: Subject) -> Manifest:
    """Return a manifest that has only the settings and their owners. That is much quicker."""
    found = _Search(subject)
    found.add_settings()
    return found.manifest()


class _Application:
    """One unit. `users`: its accounts without root. `trusted`: the paths of its settings that root has chosen."""

    def __init__(self, name: str, subject: Subject, skips: Callable[[str], bool]) -> None:
        self.unit, self.family = inspection.with_family(name)
        if not self.family:
            raise StepError(f"{name} is not installed")
        self.known = UnitSettings(self.unit, self.family, Notes(), skips)
        self.state = State(self.known, subject.data, (), ledger.of_units(subject.writes, (name, self.unit.name)))
        self.state.complete_settings()
        self.settings = self.known.settings
        self.trusted = trust.chosen_by_root(self.settings)
        self.users = set(map(name_of, self.state.accounts))
        members = (each for each in map(account_of, self.users) if each)
        groups = (number for each in members for number in os.getgrouplist(each.pw_name, each.pw_gid))
        listed = (*self.known.listed("Group"), *self.known.listed("SupplementaryGroups"))
        self.groups = {*map(files.name_of_group, groups), *listed}

    def has_right_to(self, file: File) -> bool:
        """Return whether a file may be copied although the application has chosen it."""
        if not self.users or file.owner in self.users:  # Root can do what root can.
            return True
        if file.group in self.groups - _POWERFUL and file.mode & stat.S_IRGRP and not file.mode & stat.S_IROTH:
            return True
        is_public = file.kind is Kind.FILE and bool(file.mode & stat.S_IROTH) and "/certs/" not in file.path
        return is_public and next(files.read(file), b"").lstrip().startswith(b"-----BEGIN CERTIFICATE-----")

    def named_programs(self) -> Iterator[str]:
        """Yield the files that root has named for the unit, and the interpreters of its scripts."""
        definitions = (each.get("SourcePath") or each.get("FragmentPath", "") for each in self.family)
        patterns = (path for each in self.known.row.programs.split() for path in glob.glob(each))
        named = [*definitions, *self.unit.programs, *self.unit.files, *patterns]
        for _, line, _ in (one for each in self.family for one in parts.commands(each, "ExecStart")):
            named += (each for each in re.findall(r" (/\S+)", line) if os.access(each, os.X_OK))
        for path in filter(os.path.isfile, named):
            yield path
            with suppress(OSError), open(path, "rb") as file:
                if first := re.match(rb"#! *(/\S+)(?: +(\w[\w.]*))?", file.read(200)):
                    is_env = first[1].endswith(b"/env") and first[2]
                    yield os.fsdecode(b"/usr/bin/" + first[2] if is_env else first[1])

    def served(self) -> list[str]:
        """Return the code in /usr that root has named in its settings, as for a web server."""
        return [path for path in self.settings.named if path in self.trusted and path.startswith("/usr/")]

    def loaded(self) -> set[str]:
        """Return the programs and libraries of its processes. Those of a container are not the node's."""
        found = set[str]()
        for pid in self.state.processes:
            with suppress(OSError):
                if os.path.samefile(f"/proc/{pid}/root", "/"):
                    found |= set(map(os.fsdecode, _LOADED.findall(Path(f"/proc/{pid}/maps").read_bytes())))
                    opened = map(os.path.realpath, glob.glob(f"/proc/{pid}/fd/*"))
                    found |= {each for each in opened if each.endswith(".jar")}
        return found


class _Search:
    def __init__(self, subject: Subject) -> None:
        self._subject, self._skipped = subject, (*subject.data, *subject.left)
        self._own = [_Application(each, subject, self._skips) for each in subject.units]
        triggers = {name for each in self._own for name in each.unit.triggers} - {*subject.units}
        self._own += (_Application(each, subject, self._skips) for each in sorted(triggers))
        self._all = list(self._own)
        self._identity = Identity.read(" ".join(subject.units), subject.shared)
        self._files: dict[str, File] = {}
        self._folders: set[str] = set()
        self._refused: set[str] = set()
        self._used: set[str] = set()
        """The real paths that root has chosen, and that a package may have."""
        self._loaded: set[str] = set()
        self._chosen: set[str] = set()
        """The places with programs that the application has chosen."""
        self.helpers: list[str] = []

    def manifest(self) -> Manifest:
        for path in list(self._files):
            self._add_place(parent_of(path))
        found = sorted(self._files.values(), key=lambda each: order_of(each.path))
        owned = [*((each.owner, each.group) for each in found), *self._owners_of_data()]
        running = {name for each in self._all for name in each.users}
        groups = {*(group for _, group in owned), *(name for each in self._all for name in each.groups)}
        users, named = accounts.describe(running, {owner for owner, _ in owned}, groups)
        return Manifest(
            tuple(each.unit.name for each in self._own),
            self._identity,
            groups=named,
            accounts=users,
            files=tuple(found),
            folders=tuple(sorted(self._folders)),
            skipped=self._skipped,
            shared=self._subject.shared,
            refused=tuple(sorted(self._refused - self._files.keys())),
        )

    def _skips(self, path: str) -> bool:
        return any(is_within(path, each) for each in self._skipped) or bool(_NOWHERE.match(path))

    # --- settings -----------------------------------------------------------------------------------------------------

    def add_helpers(self) -> None:
        """Add the units that the service requires, and those that run its scripts or its containers."""
        own = {name for each in self._own for name in (each.unit.name, *each.unit.parts)}
        behind = [name for each in self._own for name in backends.units_behind(each.settings.gateways)]
        required = {name for each in self._own for name in each.known.listed("Requires")}
        required = {each for each in required if each.endswith((".service", ".socket"))}
        has_engine = not {*own, *required}.isdisjoint(ENGINES)
        self.helpers = [each for each in (*behind, *ENGINES * has_engine) if _is_enabled(each) or each in behind]
        for name in sorted({*self.helpers, *required} - own):
            if not name.startswith(("systemd-", "dbus.", "vigil")):
                with suppress(StepError):  # The inspection of the unit tells what it lacks.
                    self._all.append(_Application(name, self._subject, self._skips))

    def add_settings(self) -> None:
        for each in self._all:
            settings, stem = each.settings, each.known.stem
            named = (path for path in settings.named if path.startswith(("/etc/", "/usr/local/etc/")))
            tables = (f"{path}.db" for path in settings.named if path.startswith("/etc/"))
            paths = (*settings.folders, *settings.files, *named)
            for path in dict.fromkeys(paths):
                self._add_setting(each, path, is_trusted=path in each.trusted)
            for path in tables:
                self._add_setting(each, path, is_trusted=path.removesuffix(".db") in each.trusted)
            wanted = (f"/etc/systemd/system/{each.unit.name}.{kind}" for kind in ("wants", "requires"))
            for path in (*(form.format(stem) for form in _BY_NAME), *wanted):
                self._add_setting(each, path, is_trusted=True)
        further = (files.walk(os.path.realpath(each), Use.SETTING, self._skips) for each in self._subject.files)
        self._files |= {found.path: found for paths in further for path in paths if (found := files.describe(path))}

    def _add_setting(self, application: _Application, path: str, *, is_trusted: bool) -> None:
        links, real = trust.follow(path)
        if not os.path.lexists(links[0] if links else real) or self._skips(path) or files.is_unused_setting(path):
            return
        is_trusted = is_trusted and all(map(trust.is_roots, links))
        if not self._is_setting(real):
            self._used |= {real} if is_trusted else set()
        elif real not in self._files and (found := files.describe(real)):
            if not (is_trusted or application.has_right_to(found)):
                self._refused.add(path)
                return
            self._add_tree(application, real, is_chosen=not is_trusted)
        for link in (each for each in links if self._is_setting(each) and each not in self._files):
            if (is_trusted or real in self._files) and (found := files.describe(link)):
                self._files[link] = replace(found, is_chosen=not is_trusted)

    def _is_setting(self, path: str) -> bool:
        is_other = _OF_THE_SYSTEM.match(f"{path}/") or dispensable.VOLATILE.match(path) or path.startswith("/var/log/")
        return not (is_other or OF_MANY.fullmatch(path) or is_of_the_node(path) or self._skips(path))

    def _add_tree(self, application: _Application, top: str, *, is_chosen: bool) -> None:
        for path in files.walk(top, Use.SETTING, lambda each: not self._is_setting(each)):
            if len(self._files) > MAX_SETTINGS:
                raise StepError(f"{top} has more than {MAX_SETTINGS} settings; name it with --folder or --leave")
            if path in self._files or not (found := files.describe(path)):
                continue
            if is_chosen and not application.has_right_to(found):
                self._refused.add(path)
                continue
            self._files[path] = replace(found, is_chosen=is_chosen, is_own=self._is_own(found))
            self._used |= set() if is_chosen or found.kind is Kind.FOLDER else {path}
            # Another folder, such as sites-available, is listed as a whole only if the settings use it.
            if found.kind is Kind.LINK and os.path.isfile(path):
                self._add_setting(application, path, is_trusted=not is_chosen)
        if top in self._files and self._files[top].kind is Kind.FOLDER and not is_chosen:
            self._folders.add(top)

    def _is_own(self, file: File) -> bool:
        if file.kind is not Kind.FILE or file.size > MAX_BYTES or b"\0" in (content := b"".join(files.read(file))):
            return False
        text = content.decode(errors="surrogateescape")
        return own_names.is_named(text, self._identity.words) and not own_names.is_named(text, self._subject.others)

    # --- programs -----------------------------------------------------------------------------------------------------

    def find_programs(self, catalog: Catalog) -> list[str]:
        """Return the places with programs that no package has, and note the other programs."""
        roots = set[str]()
        for each in self._all:
            folder = each.known.folder
            paths = dict.fromkeys(each.loaded(), False) | dict.fromkeys((*each.named_programs(), *each.served()), True)
            for path, is_named in paths.items():
                links, real = trust.follow(path)
                is_trusted = is_named and all(map(trust.is_roots, links))
                for one in (*links, real):
                    if catalog.owners(one):
                        (self._used if is_trusted else self._loaded).add(one)
                    elif root := self._root_of(one, catalog, folder):
                        # The first link of a path is where root has said, whatever it leads to.
                        is_first = is_named and one == (*links, real)[0]
                        roots |= self._admitted(each, root, is_trusted=is_trusted or is_first)
            if any(is_within(path, folder) for path in (*each.unit.files, *each.unit.programs)) or _has_code(folder):
                roots |= {root for root in [self._root_of(folder, catalog, folder)] if root and _is_plain(folder)}
        roots |= self._libraries(roots)
        return sorted(each for each in roots if not any(each != one and is_within(each, one) for one in roots))

    def _admitted(self, application: _Application, root: str, *, is_trusted: bool) -> set[str]:
        if is_trusted or root.startswith("/usr/local/lib"):
            return {root}
        if (found := files.describe(root, Use.PROGRAM)) and application.has_right_to(found):
            self._chosen.add(root)
            return {root}
        return set()

    def _root_of(self, path: str, catalog: Catalog, folder: str) -> str:
        """Return the file or folder that a person has installed to get a path; "" if it is none to copy."""
        if path in self._files or not os.path.lexists(path) or path.startswith("/etc/") or path.count("/") < 2:
            return ""
        for each in map(str, (*reversed(Path(path).parents[:-1]), path)):
            is_disk = each.count("/") == 1 and each not in (folder, parent_of(path))
            if not (is_disk or OF_MANY.fullmatch(each) or _STANDARD.fullmatch(each) or catalog.owners(each)):
                ours = (str(CODE_ROOT), sys.prefix, sys.base_prefix)
                is_ours = any(is_within(one, each) or is_within(each, one) for one in ours if one.count("/") > 2)
                return "" if is_ours or self._skips(path) or dispensable.VOLATILE.match(each) else each
        return ""

    def _libraries(self, roots: Collection[str]) -> set[str]:
        """Return the folders into which pip and npm install for the whole machine, if the service may use them."""
        names = {os.path.basename(each) for each in (*self._used, *self._loaded)} if roots else set()
        has_own = any(os.path.exists(f"{each}/{one}/pyvenv.cfg") for each in roots for one in (".", "venv", ".venv"))
        found = [f"/usr/local/lib/{each}" for each in names if re.fullmatch(r"python3\.\d+", each) and not has_own]
        return {each for each in found if glob.glob(f"{each}/*-packages/*")}

    def add_program(self, root: str) -> None:
        listed = list(islice(files.walk(root, Use.PROGRAM, self._skips), MAX_PROGRAM_FILES + 1))
        if len(listed) > MAX_PROGRAM_FILES:
            raise StepError(f"{root} has more than {MAX_PROGRAM_FILES} files; name it with --folder or --leave")
        for found in filter(None, (files.describe(each, Use.PROGRAM) for each in listed if each not in self._files)):
            self._files[found.path] = replace(found, is_chosen=root in self._chosen)

    # --- folders and accounts -----------------------------------------------------------------------------------------

    def add_places(self) -> None:
        """Add the folders that have to exist, such as those of logs and the homes."""
        for each in self._all:
            homes = (account.pw_dir for account in map(account_of, each.users) if account)
            named = (*each.settings.named, *each.settings.logs)
            paths = dict.fromkeys(named, False) | dict.fromkeys((*each.trusted, *each.unit.folders, *homes), True)
            for path, is_trusted in paths.items():
                folder = path if os.path.isdir(path) else parent_of(path)
                found = files.describe(folder, Use.PLACE) if not self._skips(folder) and folder != "/" else None
                if found and found.kind is Kind.FOLDER and (is_trusted or each.has_right_to(found)):
                    self._add_place(folder)
        for path in self._subject.data:
            self._add_place(parent_of(path))

    def _add_place(self, folder: str) -> None:
        while folder != "/" and folder not in self._files:
            # systemd makes the private folders, and gives them to its dynamic users.
            if not self._skips(folder) and "/private/" not in folder and (found := files.describe(folder, Use.PLACE)):
                self._files |= {folder: found} if found.kind is Kind.FOLDER else {}
            folder = parent_of(folder)

    def _owners_of_data(self) -> set[tuple[str, str]]:
        numbers = set()
        for path in (one for top in self._subject.data for one in islice(_paths_in(top), MAX_OWNED)):
            with suppress(OSError):
                numbers.add(((found := os.lstat(path)).st_uid, found.st_gid))
        return {(files.name_of_user(user), files.name_of_group(group)) for user, group in numbers}

    # --- packages -----------------------------------------------------------------------------------------------------

    def find_packages(self, catalog: Catalog) -> tuple[Package, ...]:
        roles = self._roles(catalog)
        installer = installers.find(catalog.manager)
        direct = [name for name, role in roles.items() if role in (Role.OWN, Role.USED)]
        for path in installer.sources_of(direct) if installer else ():
            if found := files.describe(os.path.realpath(path), Use.SOURCE):
                self._files[found.path] = found
        made, waiting = dict[str, Package](), list(roles)
        while waiting:
            if (name := waiting.pop()) in made:
                continue
            each, role = catalog.packages[name], roles.get(name, Role.NEEDED)
            needs = tuple(catalog.fulfilling((*each.depends, *(each.recommends if role is Role.OWN else ()))))
            archive = installer.archive_of(name, each.version) if installer and role is Role.OWN else ""
            if archive and (found := files.describe(archive, Use.ARCHIVE)):
                self._files[archive] = found
            answers = (one for one in catalog.answers(name) if not own_names.is_named(one, self._identity.words))
            made[name] = Package(name, each.version, role, needs, each.units, archive, tuple(answers))
            waiting += needs
        return tuple(made[each] for each in sorted(made))

    def _roles(self, catalog: Catalog) -> dict[str, Role]:
        def having(paths: Iterable[str]) -> list[Installed]:
            return [owners[0] for each in sorted(paths) if len(owners := catalog.owners(each)) == 1]

        libraries = (each for each in having(self._loaded) if not each.units and not _has_jobs(each))
        has_jobs = any(map(CRON_FILE.fullmatch, self._subject.files)) or any(map(is_cron_unit, self._subject.units))
        used = [*having(self._used), *libraries, *having(["/usr/sbin/cron", "/usr/sbin/crond"] if has_jobs else ())]
        sources = {name for each in self._own for name in each.known.versions}
        for each in self._own:  # A wrapper can have another package than its server.
            servers = having(path for pattern in each.known.row.programs.split() for path in glob.glob(pattern))
            sources |= {one.source for one in servers if one.source.startswith(each.known.stem)}
        return (
            dict.fromkeys((*self._modules(catalog), *(each.name for each in having(_TOOLS))), Role.LIKELY)
            | dict.fromkeys((each.name for each in used), Role.USED)
            | {each.name: Role.OWN for each in catalog.packages.values() if each.source in sources}
        )

    def _modules(self, catalog: Catalog) -> list[str]:
        patterns = [pattern for name, pattern in _MODULES.items() if self._runs_scripts(name)]
        by_hand = catalog.chosen_by_hand() if patterns else set()
        return sorted(each for each in by_hand if each in catalog.packages and re.fullmatch("|".join(patterns), each))

    def _runs_scripts(self, interpreter: str) -> bool:
        """Return whether an interpreter runs code whose dependencies no package states."""
        is_local = any(not each.known.package.name for each in self._own) or interpreter == "php"
        names = map(os.path.basename, (*self._used, *self._loaded))
        return is_local and any(re.match(rf"(lib)?{interpreter}[\d.]*(\.so|-fpm.*)?$", each) for each in names)


def _is_enabled(unit: str) -> bool:
    return "@." not in unit and inspection.is_enabled(unit_properties.show(unit))


def _has_jobs(package: Installed) -> bool:
    return any(re.match(r"/etc/(cron\.\w+|sudoers\.d)/", each) for each in package.paths)


def _has_code(folder: str) -> bool:
    """Return whether a working folder has an application that is started as a module, as gunicorn's are."""
    return any(glob.glob(f"{glob.escape(folder)}/{each}") for each in ("*.py", "*/__init__.py", "package.json"))


def _is_plain(path: str) -> bool:
    return all(map(trust.is_roots, trust.follow(path)[0]))


def _paths_in(top: str) -> Iterator[str]:
    yield top
    for folder, folders, names in os.walk(top):
        yield from (f"{folder}/{each}" for each in (*folders, *names))
