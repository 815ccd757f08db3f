"""Gives this node what a manifest has. It starts nothing of the service, and removes no package.

Theory of operation. `compare` says what `apply` will do. The order is:

1. The units that are to come get their hold (`holding`).
2. The accounts are made, before the scripts of packages would give them other numbers.
3. The packages are installed, and their units are disabled.
4. The programs and settings are written. Each file that is replaced or removed is first copied to `KEPT`.
5. The holds end.

Each step looks at the machine first, so a second call goes on where the first one has ended.
"""

import fcntl
import hashlib
import json
import os
import shutil
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Final

from agents.checks import generated_files, own_names
from agents.checks.own_names import Identity
from agents.common import package_versions
from agents.common.linux import durable
from agents.common.process import programs
from agents.runner import unit_properties
from agents.runner.host import StepError, has_systemd, run
from agents.services.provisioning import accounts, choosing, files, holding, installers
from agents.services.provisioning.catalog import DPKG, Catalog
from agents.services.provisioning.choosing import Change, Choice, Memory, Rules
from agents.services.provisioning.manifest import Contents, File, Gap, Kind, Manifest, Package, Role, Use, Wanted
from agents.storage.mirror.scope import is_within

KEPT: Final = "replaced"
"""The folder in `home` with the former files, below the time of their replacement."""
_BEFORE: Final = "before-installation.json"
_NO_MEMORY: Final = Memory()


def compare(manifest: Manifest, home: str, memory: Memory = _NO_MEMORY) -> Gap:
    """Return what this node lacks. Only the lists of its package sources may change. `home`: Vigil's STATE_DIR."""
    return Installation(manifest, home, memory).gap()


def apply(manifest: Manifest, contents: Contents, home: str, *, other_versions: bool = False) -> Gap:
    """Install what this node lacks, and return that. Raise StepError or OSError.

    `other_versions`: take what the sources offer, if they no longer have the version of the application.
    """
    return Installation(manifest, home).apply(contents, other_versions=other_versions)


def lacking_units(units: Iterable[str]) -> list[str]:
    held = holding.held()
    return [each for each in units if each in held or unit_properties.show(each).get("LoadState") == "not-found"]


def is_bare(units: Sequence[str]) -> bool:
    """Return whether this node lacks an application. One that has its first service may have settings of its own."""
    return bool(lacking_units(sorted(units, key=lambda each: not each.endswith(".service"))[:1]))


@contextmanager
def alone(home: str) -> Iterator[None]:
    """Wait for the other changes of this node. The installation of an interrupted command may still run."""
    durable.make_folder(Path(home))
    with open(f"{home}/installation.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


class Writer:
    """Carries out the changes of one call. `marks`: the news for the `Memory`."""

    def __init__(self, manifest: Manifest, home: str) -> None:
        self._manifest, self.marks, self.done = manifest, dict[str, str](), list[Change]()
        self._kept = f"{home}/{KEPT}/{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"

    @property
    def kept_in(self) -> str:
        return self._kept if os.path.isdir(self._kept) else ""

    def make_places(self) -> None:
        for each in self._manifest.used_as(Use.PLACE):
            if not os.path.lexists(each.path):
                with suppress(FileNotFoundError, NotADirectoryError):  # It is inside a place that is yet to come.
                    files.write(each)

    def write(self, changes: Sequence[Change], contents: Contents) -> None:
        arriving = contents([each.new for each in changes if each.new and each.new.kind is Kind.FILE])
        places = {each.path: each for each in self._manifest.used_as(Use.PLACE)}
        for change in changes:
            new, old = change
            blocks = self._checked(new, next(arriving)) if new and new.kind is Kind.FILE else ()
            if old and old.kind is not Kind.FOLDER:
                files.keep(old, self._kept)
            if new is None:
                self._remove(change)
                continue
            if old and (old.kind is Kind.FOLDER) != (new.kind is Kind.FOLDER):
                self._clear(old)
            for folder in (str(each) for each in reversed(Path(new.path).parents) if str(each) in places):
                if not os.path.lexists(folder):
                    files.write(places[folder])
                del places[folder]
            files.write(new, blocks)
            self.done.append(change)
            if new.use is Use.SETTING and (written := files.describe(new.path)):
                self.marks[new.path] = choosing.mark_of(new, written)

    def undo(self) -> None:
        """Put the former settings back."""
        for new, old in reversed(self.done):
            if new and (old is None or old.kind is not new.kind):
                with suppress(OSError):  # A folder may have got other files.
                    files.remove(new)
            if old:
                files.write(old, files.read(old, self._kept) if old.kind is Kind.FILE else ())
        self.marks, self.done = {}, []
        shutil.rmtree(self._kept, ignore_errors=True)

    def _remove(self, change: Change) -> None:
        assert change.old is not None
        with suppress(OSError):  # A folder with other files stays.
            files.remove(change.old)
            self.marks[change.path] = ""
            self.done.append(change)

    @staticmethod
    def _clear(old: File) -> None:
        try:
            files.remove(old)
        except OSError:
            raise StepError(f"{old.path} is a folder with files here, and no folder there; move it away") from None

    def _checked(self, file: File, blocks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the content for this machine. Half of an edit must not arrive. A program may write its own files."""
        digest = hashlib.sha256()
        if file.is_own:
            digest.update(content := b"".join(blocks))
            text = own_names.translate(content.decode(errors="surrogateescape"), self._words)
            yield text.encode(errors="surrogateescape")
        for block in () if file.is_own else blocks:
            digest.update(block)
            yield block
        if file.use is not Use.PROGRAM and digest.hexdigest() != file.content:
            raise files.ChangedError(file.path)

    @cached_property
    def _words(self) -> dict[str, str]:
        manifest = self._manifest
        return manifest.identity.towards(Identity.read(" ".join(manifest.units), manifest.shared))


class Installation:
    """One call on this node. `memory`: what it has in common with the node of the manifest."""

    def __init__(self, manifest: Manifest, home: str, memory: Memory = _NO_MEMORY, gone: Sequence[str] = ()) -> None:
        if not has_systemd():
            raise StepError("systemd does not run on it")
        self._manifest, self._home, self._memory, self._gone = manifest, home, memory, gone
        self._packages = {each.name: each for each in manifest.packages}
        self._before = Path(home, _BEFORE)
        self.marks: dict[str, str] = {}
        """The news for the `Memory`."""

    def gap(self) -> Gap:
        return self._look()[0]

    def apply(self, contents: Contents, *, other_versions: bool = False) -> Gap:
        with alone(self._home):
            gap, rules = self._look()
            _refuse(gap, other_versions=other_versions)
            coming = self._units_of(gap.packages)
            if held := {*gap.units, *(each for each in coming if not _is_loaded(each))}:
                durable.write_atomically(self._before, json.dumps(sorted(rules.before)).encode())
                holding.hold(held)
            accounts.create(self._manifest.accounts, self._manifest.groups)
            writer = Writer(self._manifest, self._home)
            added = self._install(gap, writer, contents, other_versions=other_versions) if gap.packages else set()
            own = {*self._manifest.units, *(unit for each in self._manifest.packages for unit in each.units)}
            new = sorted({*added, *own.intersection(holding.held())})
            # Only a new catalog knows that a file is as one of the new packages has shipped it.
            rules = replace(rules, is_unedited=_recognising(Catalog.read())) if gap.packages else rules
            self._write(rules, writer, contents)
            if new or writer.done or gap.helpers:
                self._finish(new, gap, writer)
            return replace(gap, kept_in=writer.kept_in)

    # --- what it lacks ------------------------------------------------------------------------------------------------

    def _look(self) -> tuple[Gap, Rules]:
        manifest, catalog = self._manifest, Catalog.read()
        units = lacking_units(manifest.units)
        lacks_all = is_bare(manifest.units)
        before = self._listed_before() if lacks_all else set[str]()
        rules = Rules(self._memory, self._gone, lacks_all, before, _recognising(catalog))
        settings, code = choosing.choose_settings(manifest, rules), choosing.choose_programs(manifest, rules)
        packages, sources, problems = self._find_packages(catalog, is_bare=lacks_all)
        named, renumbered = self._find_accounts()
        changed = (*(each for each in settings.changes if each.path in before or not lacks_all), *code.changes)
        roots = _touched(manifest.programs, code)
        if roots and manifest.processor != os.uname().machine:
            problems.append(f"its processor is {os.uname().machine}, and {roots[0]} is for {manifest.processor}")
        comes = {*holding.held(), *self._units_of(packages)}
        gap = Gap(
            tuple(units),
            packages,
            sources,
            named,
            renumbered,
            tuple(roots),
            tuple(each.path for each in settings.changes),
            tuple(each.path for each in changed if each.old and each.old.kind is not Kind.FOLDER),
            tuple(each.path for each in settings.changes if each.new and each.new.is_own),
            (*settings.edited, *code.edited),
            tuple(each for each in manifest.refused if not os.path.lexists(each)),
            tuple(each for each in manifest.helpers if each in comes),
            tuple(problems),
            manager=DPKG if catalog.manager == DPKG else "zypper" if shutil.which("zypper") else "dnf",
        )
        return gap, rules

    def _units_of(self, packages: Iterable[Wanted]) -> set[str]:
        return {unit for each in packages for unit in self._packages[each.name].units}

    def _find_accounts(self) -> tuple[tuple[str, ...], tuple[str, ...]]:
        """Return the users and groups that are missing or lack a group, and those whose number is taken."""
        missing = accounts.lacking(self._manifest.accounts, self._manifest.groups)
        named = (each.name for each in (*missing, *filter(accounts.lacks_groups, self._manifest.accounts)))
        taken = (each.name for each in filter(accounts.is_taken, missing))
        return tuple(dict.fromkeys(named)), tuple(dict.fromkeys(taken))

    def _listed_before(self) -> set[str]:
        if not set(holding.held()).isdisjoint(self._manifest.units):
            with suppress(OSError, ValueError):
                return set(json.loads(self._before.read_bytes()))
        return choosing.present_settings(self._manifest)

    def _find_packages(
        self, catalog: Catalog, *, is_bare: bool
    ) -> tuple[tuple[Wanted, ...], tuple[str, ...], list[str]]:
        """Return the packages to install, the sources to add for them, and the problems."""
        if not (lacking := find_lacking(self._packages, catalog, is_bare=is_bare)):
            return (), (), []
        installer = installers.find(catalog.manager) if catalog.manager == self._manifest.manager else None
        if installer is None:
            return (), (), [f"it cannot install packages of {self._manifest.manager}, such as {lacking[0].name}"]
        wanted, trouble = _offered_now(installer, lacking)
        sources = [each.path for each in self._manifest.used_as(Use.SOURCE) if not os.path.lexists(each.path)]
        if sources and any(each.offered != each.version for each in wanted if each.role in (Role.OWN, Role.USED)):
            wanted = _offered(installer, lacking, has_source=True)
        else:
            sources = []
        # A node that has the application in an older version keeps that, unless it can get the very same one.
        wanted = [each for each in wanted if each.offered == each.version or each.name not in catalog.packages]
        problems = _absent(wanted, (Role.OWN, Role.USED))
        problems += [trouble] if problems and trouble else []
        return tuple(each for each in wanted if each.offered), tuple(sources), problems

    # --- the work -----------------------------------------------------------------------------------------------------

    def _install(self, gap: Gap, writer: Writer, contents: Contents, *, other_versions: bool) -> set[str]:
        """Return the units of the new packages."""
        manifest, before = self._manifest, Catalog.read()
        installer, lacking = installers.find(manifest.manager, holding.VARIABLES), gap.packages
        assert installer is not None
        if gap.sources:
            writer.write([Change(each, None) for each in manifest.files if each.path in gap.sources], contents)
            installer.refresh()
        packages = [self._packages[each.name] for each in lacking]
        offers = installer.offers([each.name for each in packages])
        wanted = _offered(installer, packages, has_source=False)
        absent = _absent(wanted, (Role.OWN,))
        _refuse(Gap(packages=tuple(wanted), problems=tuple(absent)), other_versions=other_versions)
        archives = {
            each.name: each.archive for each in packages if each.archive and each.version not in offers[each.name]
        }
        listed = (each for each in manifest.used_as(Use.ARCHIVE) if each.path in archives.values())
        writer.write([Change(each, files.describe(each.path, Use.ARCHIVE)) for each in listed], contents)
        with holding.nothing_starts(has_policy=manifest.manager == DPKG):
            installer.finish()
            attempts = list(_attempts([each for each in wanted if each.offered], archives))
            choice = next((each for each in attempts if not installer.obstacle(each)), attempts[-1])
            installer.install(choice, [line for each in packages for line in each.answers])
        return _note_new(installer, before, packages)

    def _write(self, rules: Rules, writer: Writer, contents: Contents) -> None:
        """Look at the files again, because the packages have brought some."""
        manifest = self._manifest
        writer.make_places()
        settings, code = choosing.choose_settings(manifest, rules), choosing.choose_programs(manifest, rules)
        added = sorted((each for each in (*code.changes, *settings.changes) if each.new), key=_by_path)
        writer.write([*added, *(each for each in settings.changes if not each.new)], contents)
        writer.make_places()
        copied = _touched(manifest.programs, code)
        self.marks = settings.marks | writer.marks | {top: choosing.describe_program(top, manifest) for top in copied}

    def _finish(self, new: Sequence[str], gap: Gap, writer: Writer) -> None:
        paths = [each.path for each in writer.done if each.new]
        if made := [each for each in paths if each.startswith("/etc/tmpfiles.d/")]:
            programs.try_run(("systemd-tmpfiles", "--create", *made))
        if os.path.isdir("/sys/fs/selinux/class") and shutil.which("restorecon"):
            programs.try_run(("restorecon", "-0", "-f", "-"), text="\0".join(paths))
        if any(each.startswith("/usr/local/lib") for each in gap.programs):
            programs.try_run(("ldconfig",))
        holding.disable(new)
        run("sync", "--file-system", "/etc", "/usr", "/var", *gap.programs)  # No hold may end before that.
        holding.release(new)
        if upkeep := [each for each in self._manifest.upkeep if each in new]:
            run("systemctl", "enable", "--", *upkeep)
        if gap.helpers:
            run("systemctl", "enable", "--now", "--", *gap.helpers)
        durable.delete(self._before)


def follow(
    manifest: Manifest, contents: Contents, home: str, rules: Rules, failure: Callable[[], str]
) -> tuple[Gap, dict[str, str]]:
    """Take the settings that have changed only on the other node. Return what was done, and the news for the `Memory`.

    `failure` tests this node's settings. New ones that break that test are taken back, so it can still take over.
    """
    with alone(home):
        choice: Choice = choosing.choose_settings(manifest, rules)
        if not choice.changes:
            return Gap(edited=tuple(choice.edited)), choice.marks
        writer, was_sound = Writer(manifest, home), not failure()
        try:
            writer.write(choice.changes, contents)
            _reload_for(choice.changes)
            if problem := failure() if was_sound else "":
                raise StepError(problem)
        except (StepError, OSError) as error:
            writer.undo()
            _reload_for(choice.changes)
            return Gap(edited=tuple(choice.edited), problems=(str(error),)), choice.marks
        done = tuple(each.path for each in writer.done)
        return Gap(settings=done, edited=tuple(choice.edited), kept_in=writer.kept_in), choice.marks | writer.marks


def find_lacking(packages: Mapping[str, Package], catalog: Catalog, *, is_bare: bool) -> list[Package]:
    """Return the packages that a node lacks, and those of the application that it has in an older version."""

    def is_lacking(package: Package) -> bool:
        if (present := catalog.packages.get(package.name)) is None:
            return True
        return package.role is Role.OWN and package_versions.is_older(present.version, package.version)

    roles = (Role.OWN, Role.USED, Role.LIKELY) if is_bare else (Role.OWN, Role.USED)
    found, waiting = dict[str, Package](), [each for each in packages.values() if each.role in roles]
    while waiting:
        if (each := waiting.pop()).name not in found and is_lacking(each):
            found[each.name] = each
            waiting += (packages[name] for name in each.needs if name in packages)
    return [found[each] for each in sorted(found)]


def _offered(installer: installers.Installer, packages: Sequence[Package], *, has_source: bool) -> list[Wanted]:
    """`has_source`: a further source is yet to come, and is expected to have the versions."""
    offers = installer.offers([each.name for each in packages])

    def choose(package: Package) -> str:
        if has_source or package.archive or package.version in offers[package.name]:
            return package.version
        return package_versions.newest(offers[package.name])

    return [Wanted(each.name, each.version, choose(each), each.role) for each in packages]


def _offered_now(installer: installers.Installer, packages: Sequence[Package]) -> tuple[list[Wanted], str]:
    """Fetch the lists of the sources only if a version is missing. Also return why that has failed, or ""."""
    wanted = _offered(installer, packages, has_source=False)
    if all(each.offered == each.version for each in wanted if each.role is not Role.LIKELY):
        return wanted, ""
    trouble = installer.refresh()
    return _offered(installer, packages, has_source=False), trouble


def _absent(wanted: Iterable[Wanted], roles: Sequence[Role]) -> list[str]:
    return [f"no source of its packages has {each.name}" for each in wanted if not each.offered and each.role in roles]


def _touched(roots: Iterable[str], choice: Choice) -> list[str]:
    return [top for top in roots if any(is_within(each.path, top) for each in choice.changes)]


def _note_new(installer: installers.Installer, before: Catalog, packages: Sequence[Package]) -> set[str]:
    """Mark the new dependencies as such. Return the units of all new packages."""
    new = [each for name, each in Catalog.read().packages.items() if name not in before.packages]
    needed = {each.name for each in packages if each.role is Role.NEEDED}
    installer.mark_as_dependencies([each.name for each in new if each.name in needed])
    known = {unit for each in before.packages.values() for unit in each.units}
    return {unit for each in new for unit in each.units} - known


def _attempts(wanted: Sequence[Wanted], archives: Mapping[str, str]) -> Iterator[installers.Choice]:
    """Yield the choices, the most faithful one first. The node's present libraries may not fit the older ones."""

    def choose(pinned: Sequence[Role], roles: Sequence[Role]) -> installers.Choice:
        named = {each.name: each.offered * (each.role in pinned) for each in wanted if each.role in roles}
        return {archives.get(name, name): "" if name in archives else version for name, version in named.items()}

    yield choose(list(Role), list(Role))
    yield choose([Role.OWN], list(Role))
    yield choose([Role.OWN], [Role.OWN, Role.USED])


def _refuse(gap: Gap, *, other_versions: bool) -> None:
    if gap.problems:
        raise StepError("; ".join(gap.problems))
    for each in () if other_versions else gap.other_versions:
        raise StepError(f"its sources have {each.name} {each.offered}, and not {each.version}")


def _recognising(catalog: Catalog) -> Callable[[File], bool]:
    def is_unedited(file: File) -> bool:
        if file.kind is not Kind.FILE:
            return False
        if any(file.path in each.shipped for each in catalog.owners(file.path)):
            return catalog.is_as_shipped(file)
        return generated_files.is_of_a_script(file.path)

    return is_unedited


def _reload_for(changes: Iterable[Change]) -> None:
    if any("/systemd/" in each.path for each in changes):
        run("systemctl", "daemon-reload")


def _is_loaded(unit: str) -> bool:
    if "@." in unit:
        return any(os.path.exists(f"{each}/systemd/system/{unit}") for each in ("/lib", "/usr/lib", "/etc"))
    return unit_properties.show(unit).get("LoadState") != "not-found"


def _by_path(change: Change) -> list[str]:
    return change.path.split("/")
