"""Finds the places in which an application keeps state that does not follow it.

Theory of operation. A place is firm if the unit was seen to write there (`agents.services.units.writes`), or has a
file there open for writing. It is also firm if it is meant for state: the unit declares it, the package has it below
/var/lib, or a link in other state leads there. One file with data makes it a finding.

Other places are only named, by the unit or in its settings. They may have code that is deployed to each node. So
they count only if a file there has changed while the unit ran, and the nodes then have different files. A named file
never counts without what the application keeps beside it, such as a journal.

The application itself chooses some places: by a link, in settings that it may change, or by writing a file. These
count only if its user may write there (`agents.services.units.rights`).

Logs, locks, caches and what is in memory or on shared storage are no state.
"""

import grp
import os
import pwd
import re
import socket
import stat
import time
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from itertools import islice
from pathlib import Path
from typing import Final

from agents.checks.check import SCRIPTS, SETTINGS
from agents.checks.replaced_programs import processes_in
from agents.checks.settings import digest_of
from agents.common.linux import presence
from agents.common.linux.open_files import open_files
from agents.services.units import dispensable, neighbours
from agents.services.units.facts import Place, is_cron_unit
from agents.services.units.rights import Rights, account_of, has_person, name_of
from agents.services.units.settings import UnitSettings
from agents.services.units.writes import host_names
from agents.services.units.writes.ledger import UNKNOWN_USER, Written
from agents.services.units.writes.places import OF_MANY, place_of, widest_first
from agents.storage.mirror import embedded_databases, mounts
from agents.storage.mirror.scope import Scope, is_within, parent_of
from agents.storage.mirror.scratch_files import LOGS, is_rotated, is_scratch_name

MAX_PLACES: Final = 30
MAX_ENTRIES: Final = 2000
"""So many entries of one place are looked at, the upper ones first."""
SMALL_BYTES, MAX_READ = 4096, 50
"""A counter keeps its size. So the content of some small files counts, too."""
_PROGRAMS: Final = re.compile(r"/(etc|usr(?!/local/(var|www))|s?bin|lib\w*|snap)(/|$)|.*/s?bin$")
_OF_ACCOUNTS: Final = ("/srv", "/var/lib", "/var/log", "/var/spool")
_NO_LOCAL_DISK: Final = re.compile(r"nfs4?|cifs|smb3|gfs2|ocfs2|ceph|virtiofs|9p|autofs|fuse\..*|tmpfs|ramfs|squashfs")


class State:
    """One look at an application.

    `followed`: the places that the cluster mirrors or mounts. `foreign`: those of them that other services have.
    `written`: what the observer has noted.
    """

    def __init__(
        self,
        application: UnitSettings,
        followed: Iterable[str],
        foreign: Iterable[str] = (),
        written: Written | None = None,
    ) -> None:
        self._application, self._followed = application, list(followed)
        self._written = written or Written()
        self._own_followed = {*self._followed} - {*foreign}
        self._mounts = mounts.mounted()
        self._own = (*application.row.own.split(), *application.made("CacheDirectory", "LogsDirectory"))
        self._output: set[str] = set()
        self._data_folders: dict[str, bool] = {}
        self._links: dict[str, list[str]] = {}
        self._chosen: dict[str, set[int]] = {}
        """The users who have chosen a place; none if root has named it, too."""
        self.refused: dict[str, Place] = {}
        """The places that users have chosen without the right to write there. `places` finds them."""
        self.has_more = False
        """Whether `places` has left some out."""

    def places(self) -> list[Place]:
        firm = _outermost(self._firm())
        named = _outermost({path: why for path, why in self._named() if not _is_below(path, firm) and path not in firm})
        found = (
            replace(self._looked_at(part, why, is_firm=path in firm, beside=firm), chosen_by=self._choosers(path))
            for path, why in (*firm.items(), *named.items())
            for part in self._parts(path)
        )
        # Of a folder that follows in part, the rest only matters if it has files.
        counted = (each for each in found if each.path in firm or each.path in named or each.digest or each.written)
        places = list(islice(counted, MAX_PLACES + 1))
        self.has_more = len(places) > MAX_PLACES
        rests = (each.path for each in places if each.written and not (each.path in firm or each.path in named))
        foreign = {path for each in self.of_neighbours(list(rests)).values() for path in each}
        return [replace(each, written=False) if each.path in foreign else each for each in places[:MAX_PLACES]]

    def of_neighbours(self, places: Collection[str]) -> dict[str, dict[str, bool]]:
        """Return each neighbour with its folders in these places, unless the unit uses them. True: it has data."""
        if not places:
            return {}
        used = (*self._open, *self._written.files, *self._application.settings.named, *dict(self._declared()))

        def is_its_own(folder: str) -> bool:
            is_inside = _is_in(folder, places) and os.path.isdir(folder) and os.path.realpath(folder) == folder
            return is_inside and not any(is_within(each, folder) for each in used)

        return {
            unit: {
                each: any(found.st_size for _, found in self._files(each, ())) for each in filter(is_its_own, folders)
            }
            for unit, folders in self.neighbours.items()
        }

    @cached_property
    def neighbours(self) -> dict[str, list[str]]:
        return neighbours.of(self._application)

    def complete_settings(self, read_elsewhere: Iterable[str] = ()) -> None:
        """Add the settings that links lead to, and those that the unit was seen to read on any node."""
        settings = self._application.settings
        settings.add(self.linked_settings())
        read = [each for each in (*self._written.read, *read_elsewhere) if each not in settings.files]
        settings.add_files(read, "the application" if self.accounts else "")

    def linked_settings(self) -> list[str]:
        """Return the files in /etc to which links in the application's folders lead.

        Vigil reads them as root. So a link that a user has chosen counts only if that user may write the file.
        """
        links = (link for place in sorted(self._own_followed) for link in self._links_in(place))
        targets = (self._rights.resolve(each) for each in links if _target(each).startswith("/etc/"))
        return [
            path
            for path, choosers in targets
            if path.startswith("/etc/")
            and os.path.isfile(path)
            and (not choosers or self._rights.writers(path, choosers))
        ]

    def harmless(self) -> tuple[list[str], list[str]]:
        """Return the places of written files that follow, and those that are dispensable."""
        noted = (each for each in self._written.files if each not in self._observed and _size(each))
        paths = (*self._written.harmless, *noted, *islice(self._open, MAX_ENTRIES))
        follow = sorted({top for each in paths for top in self._followed if is_within(each, top)})
        others = (each for each in paths if not _is_in(each, follow) and self._is_dispensable(each))
        return follow[:MAX_PLACES], sorted({dispensable.top_of(each) or each for each in others})[:MAX_PLACES]

    def owned(self, users: Iterable[str], known: Collection[str]) -> Iterator[Place]:
        """Yield the other folders of these users that have data.

        They stand in for an observation before the unit is in the cluster. An application may only have read its data
        since its start. Such a folder has a digest, and counts if the nodes differ there.
        """
        for account in filter(None, map(account_of, users)):
            home = [account.pw_dir] if self._is_data(account.pw_dir) and not has_person(account) else []
            entries = sorted(each.path for top in {*_OF_ACCOUNTS, *home} for each in _entries(top))
            own = (each for each in entries if self._is_data(each) and _owner(each) == account.pw_uid)
            for path in (part for each in own for part in self._parts(each)):
                is_new = not any(is_within(each, path) or is_within(path, each) for each in known)
                if not (is_new and self._is_data(path) and _owner(path) == account.pw_uid):
                    continue
                why, by = f"it belongs to {account.pw_name}", [account.pw_name]
                if (changed_s := self._last_change_s(path)) is None:
                    continue
                if changed_s > self._started_s:
                    yield Place(path, f"{why}, and has changed", written=True, writable=True, chosen_by=by)
                else:
                    yield Place(
                        path, why, digest=self._looked_at(path, why, is_firm=False, beside=()).digest, chosen_by=by
                    )

    def _last_change_s(self, folder: str) -> float | None:
        """Return the time of the newest file with data; None if the folder has none, or is no place for state."""
        is_plain = os.path.realpath(folder) == folder and os.path.isdir(folder) and not self._has_code(folder)
        if not is_plain or is_scratch_name(os.path.basename(folder)) or self._application.follows(folder):
            return None
        files = (found for name, found in self._files(folder, ()) if not dispensable.top_of(name))
        return max((each.st_mtime for each in files if each.st_size), default=None)

    @property
    def running_s(self) -> int:
        """The time since the unit's start, or 0. A timer runs without a process."""
        return int(time.time() - self._activated_s) if self._application.unit.running else 0

    @property
    def processes(self) -> Sequence[str]:
        return self._pids

    def writers(self) -> dict[str, list[str]]:
        """Return who may write in each followed place that exists: its owner, and the unit's users."""
        local = (each for each in self._followed if each.startswith("/etc/") or self._is_data(each))
        return {
            each: list(map(name_of, self._rights.writers(each, {_owner(each), *self.accounts})))
            for each in filter(os.path.lexists, local)
        }

    def is_for_another_unit(self, refused: Place) -> bool:
        """Return whether only another unit can judge a place. Its user may have a group from that unit."""
        with suppress(OSError):
            is_shared = os.lstat(refused.path).st_mode & stat.S_IWGRP
            return bool(is_shared) and {*refused.chosen_by}.isdisjoint(map(name_of, self.accounts))
        return False

    def with_host_name(self, places: Iterable[Place] = ()) -> list[str]:
        """Return the open paths that have the name of this host, and such files in `places` and in those that follow.

        Old folders and the names of mails do not count.
        """
        host, found = socket.gethostname().partition(".")[0], set[str]()
        word = re.compile(rf"(?<![a-z0-9]){re.escape(host)}(?![a-z0-9])", re.IGNORECASE)
        # A host is often called after its application.
        if word.search(f"{self._application.unit.name} {self._application.package.name} data db mail www files"):
            return []
        for path in self._open:
            if len(found) >= MAX_PLACES:
                break
            if (
                (match := word.search(path))
                and not re.search("/(tmp|new|cur)/[^/]*$", path)
                and not self._is_scratch(path)
            ):
                found.add(path[: match.end()] + path[match.end() :].partition("/")[0])
        tops = {*(each.path for each in places if each.firm or each.writable or each.chosen_by), *self._own_followed}
        files = (one for top in filter(self._is_data, tops) for one in host_names.files_in(top, word, self._started_s))
        found |= {each for each in files if not (_is_below(each, found) or self._is_log(each))}
        return sorted(found)[:MAX_PLACES]

    def open_in(self, place: str) -> list[str]:
        inside = f"{place.rstrip('/')}/"
        return [each for each in self._open if each.startswith(inside) or each == place]

    def stores(self, places: Iterable[str]) -> list[str]:
        """Return the stores in some places. This reads the open files of all processes, and waits."""
        found = embedded_databases.presumed(name for each in places for name in self.open_in(each))
        return [each for each in found if not self._is_log(each)]

    @cached_property
    def accounts(self) -> set[int]:
        """The users of the unit and of its processes, without root."""
        found = set()
        for name in self._application.listed("User"):
            with suppress(KeyError):
                found.add(int(name) if name.isdecimal() else pwd.getpwnam(name).pw_uid)
        return {*found, *self._users.values()} - {0}

    @cached_property
    def _users(self) -> dict[str, int]:
        """The user of each process."""
        found = {}
        for pid in self._pids:
            with suppress(OSError, TypeError):
                found[pid] = int(re.search(rb"\nUid:\s+\d+\s+(\d+)", Path("/proc", pid, "status").read_bytes())[1])  # type: ignore[index]
        return found

    @cached_property
    def _rights(self) -> Rights:
        groups = set()
        for name in (*self._application.listed("Group"), *self._application.listed("SupplementaryGroups")):
            with suppress(KeyError):
                groups.add(int(name) if name.isdecimal() else grp.getgrnam(name).gr_gid)
        return Rights(self.accounts, groups)

    def _admit(self, path: str, choosers: Collection[int], why: str, *, is_firm: bool) -> bool:
        """Return whether a real path may count, and note who has chosen it."""
        if path in self._of_root:
            choosers = ()
        able = self._rights.writers(path, choosers)
        if choosers and not able:
            self.refused.setdefault(path, Place(path, why, is_firm, chosen_by=sorted(map(name_of, choosers))))
            return False
        self._note(path, able)
        return True

    @cached_property
    def _of_root(self) -> set[str]:
        """The places that the unit or its package declares. It is no choice of the application to name them, too."""
        resolved = (self._rights.resolve(name) for name, _ in self._declared())
        return {path for path, choosers in resolved if not choosers}

    def _note(self, path: str, choosers: Collection[int]) -> None:
        known = self._chosen.setdefault(path, set(choosers))
        self._chosen[path] = {*known, *choosers} if known and choosers else set()

    def _choosers(self, path: str) -> list[str]:
        return sorted(map(name_of, self._chosen.get(path, ())))

    def _declared(self) -> Iterator[tuple[str, str]]:
        application = self._application
        yield from ((each, "StateDirectory= names it") for each in application.declared("StateDirectory"))
        if "@" not in application.unit.name:  # Instances share the folders of their package.
            yield from ((each, f"the package {application.package.name} has it") for each in application.package.state)
        for pattern in application.row.state.split():
            yield from ((each, f"{application.stem} keeps data there") for each in _expanded(pattern))

    def _firm(self) -> dict[str, str]:
        application, found = self._application, {}
        for name, why in self._declared():
            path, choosers = self._rights.resolve(name)
            counts = self._is_data(path) or path in application.row.state.split()
            if counts and self._admit(path, choosers, f"the link {name} leads there", is_firm=True):
                found[path] = why
        volumes = (each for each in application.unit.volumes if _is_volume(each) and self._is_data(each))
        found |= dict.fromkeys(volumes, "a container has it as a volume")
        found |= {path: why for path, why in self._in_use() if path not in found}
        found |= dict(self._seen_written(found))
        for link in (
            one
            for each in sorted({*islice(_outermost(found), MAX_PLACES), *self._own_followed})
            for one in self._links_in(each)
        ):
            why = f"the link {link} leads there"
            for path, choosers in self._possible([link]) if self._is_data(_target(link)) else ():
                is_other = os.path.isdir(path) and not self._has_code(path) and not is_within(link, path)
                for place in self._permitted(path, choosers, why, is_firm=True) if is_other else ():
                    if not application.follows(place):
                        found.setdefault(place, why)
        return found

    def _in_use(self) -> Iterator[tuple[str, str]]:
        """Yield the places of the open files. The right to write one file is no right to its folder."""
        done, count = set(self._followed), 0
        for path, user in self._open.items():
            if count >= MAX_ENTRIES:  # Only `MAX_PLACES` of them are told.
                return
            if _is_below(path, done) or self._is_dispensable(path) or self._application.follows(path):
                continue
            folder, count = parent_of(path), count + 1
            own = (each for each in (place_of(path), folder) if not user or self._rights.may_change(user, each))
            place = path if place_of(path) == path else next(own, path)
            if place != path:
                done.add(place := self._with_files_above(place, user))
            if place == path or place not in self._chosen:
                self._note(place, {user} - {0})
                yield place, f"{os.path.basename(path)} is open for writing"

    def _with_files_above(self, place: str, user: int) -> str:
        """Return the folder that also has what the application has written once, such as a key beside its store."""
        while not OF_MANY.fullmatch(above := parent_of(place)) and self._is_folder_of(user, above):
            files = (each for each in _entries(above) if each.is_file(follow_symlinks=False))
            if not any(_owner(each.path) == user and not self._is_scratch(each.path) for each in files):
                break
            place = above
        return place

    def _seen_written(self, known: Collection[str]) -> Iterator[tuple[str, str]]:
        """Yield the places of the observed files. As for open files, a user's right to a file is none to its folder."""
        done, settings = set(known), self._application.package.settings
        for file, user in self._observed.items():
            if _is_in(file, done):
                continue
            users = self._rights.writers(file, self.accounts) if user == UNKNOWN_USER else sorted({user} - {0})
            folders = widest_first(file, settings, partial(self._is_folder_of, user))
            local = (each for each in folders if self._is_data(each))
            # If nobody knows who has written the file, it counts alone.
            place = next((each for each in local if user == 0 or self._rights.writers(each, users)), file)
            done.add(place)
            self._note(place, users)
            yield place, f"{self._application.stem} has written {os.path.basename(file)}"

    def _is_folder_of(self, user: int, folder: str) -> bool:
        """Return whether a folder seems to have only data of a user. Root owns all kinds of folders."""
        if user == 0 or _owner(folder) != user or self._has_code(folder):
            return False
        has_scripts = any(each.name.endswith(SCRIPTS) for each in _entries(folder))
        return not has_scripts and not any(is_within(each, folder) for each in self._followed)

    @cached_property
    def _observed(self) -> dict[str, int]:
        """The noted files that have data now, and do not follow. A link may have replaced a folder on the way."""
        return {
            file: user
            for file, user in sorted(self._written.files.items())
            if not (self._is_dispensable(file) or self._application.follows(file))
            and os.path.realpath(file) == file
            and _size(file)
        }

    def _links_in(self, place: str) -> list[str]:
        """Return the links of a place. A mirror or a volume carries them without their targets."""
        if place not in self._links:
            self._links[place] = list(self._find_links(place))
        return self._links[place]

    def _find_links(self, place: str) -> Iterator[str]:
        waiting, seen = deque([place] if self._is_data(place) else ()), 0
        while waiting and seen < MAX_ENTRIES:
            entries = _entries(waiting.popleft())
            seen += len(entries)
            for entry in (each for each in entries if not each.is_file(follow_symlinks=False)):
                if is_scratch_name(entry.name) or entry.path in self._mounts:
                    continue
                if presence.is_symlink(entry):
                    yield entry.path
                else:
                    waiting.append(entry.path)

    def _named(self) -> Iterator[tuple[str, str]]:
        application = self._application
        if is_cron_unit(application.unit.name):  # Its jobs name all kinds of paths, and users may have written them.
            return
        writable = (each.lstrip("-+") for each in application.listed("ReadWritePaths"))
        # A file that the application may change can include any other.
        texts = (self._rights.resolve(each) for each in application.settings.watched)
        editors = {user for path, by in texts for user in (*self._rights.changers(path), *(by & self.accounts))}
        for paths, why, authors in (
            (application.settings.named, "its settings name it", editors),
            ((application.folder,), "WorkingDirectory= names it", set()),
            (writable, "ReadWritePaths= names it", set()),
            (application.package.state, "its package has it", set()),
        ):
            for path, choosers in self._possible(paths):
                for place in self._whole(path):
                    yield from ((each, why) for each in self._permitted(place, choosers | authors, why, is_firm=False))

    def _permitted(self, place: str, choosers: Collection[int], why: str, *, is_firm: bool) -> Iterator[str]:
        """Yield what counts of a place. Of a folder of others, that is the users' own folders in it.

        Their files directly in a folder of others cannot follow. The refusal is then marked as written, to be told.
        """
        if self._admit(place, choosers, why, is_firm=is_firm):
            yield place
            return
        waiting, seen = deque([place]), 0
        while waiting and seen < MAX_ENTRIES:
            entries = _entries(waiting.popleft())
            seen += len(entries)
            for entry in (
                each for each in entries if not self._is_scratch(each.path) and each.path not in self._mounts
            ):
                if not entry.is_dir(follow_symlinks=False):
                    if _owner(entry.path) in choosers:
                        self.refused[place] = replace(self.refused[place], written=True)
                elif able := self._rights.writers(entry.path, choosers):
                    self._note(entry.path, able)
                    yield entry.path
                else:
                    waiting.append(entry.path)

    def _whole(self, path: str) -> list[str]:
        """Return a named folder, or a named file with what belongs to it."""
        if not os.path.isfile(path):
            return [path] if os.path.isdir(path) else []
        if self._rights.changers(parent_of(path)) and not self._has_code(place := place_of(path)) and place != path:
            return [place if self._rights.changers(place) else parent_of(path)]
        beside = (each.path for each in _entries(parent_of(path)) if each.path.startswith((f"{path}.", f"{path}-")))
        return [path, *(each for each, choosers in self._possible(beside) if os.path.isfile(each) and not choosers)]

    def _possible(self, paths: Iterable[str]) -> Iterator[tuple[str, set[int]]]:
        """Yield the real names of those paths that can have the state of one application, and who has chosen them."""
        for path, choosers in (self._rights.resolve(each) for each in paths if self._is_data(each)):
            is_place = self._is_data(path) and not (_PROGRAMS.match(path) or OF_MANY.fullmatch(path))
            if is_place and not self._is_scratch(path) and not self._is_code(path):
                yield path, choosers

    def _has_code(self, place: str) -> bool:
        return any(is_within(each, place) for each in (*self._application.unit.files, *self._application.unit.programs))

    def _parts(self, path: str) -> Iterator[str]:
        """Yield a place, or what is left of it beside the folders in it that follow."""
        if self._application.follows(path) or not os.path.exists(path):
            return
        if not any(is_within(each, path) for each in self._followed):
            yield path
            return
        for entry in _entries(path)[:MAX_PLACES]:
            if not presence.is_symlink(entry) and not is_scratch_name(entry.name):
                yield from self._parts(entry.path)

    def _looked_at(self, path: str, why: str, *, is_firm: bool, beside: Iterable[str]) -> Place:
        files = self._files(path, () if is_firm else tuple(beside))
        if is_firm:
            observed = any(is_within(each, path) for each in self._observed)
            written = observed or any(found.st_size for _, found in files)
            return Place(path, why, firm=True, written=written, observed=observed)
        listed = dict(files)
        changed = any(each.st_size and each.st_mtime > self._started_s for each in listed.values())
        sizes = sorted((name, each.st_size) for name, each in listed.items())
        small = [name for name, size in sizes if size <= SMALL_BYTES][:MAX_READ]
        folders = [each.path for each in _entries(path) if each.is_dir(follow_symlinks=False)]
        has_code = self._has_code(path)
        # A server that runs as root writes for its users.
        writable = (
            any(map(self._rights.changers if self.accounts else _owner, (path, *folders[:MAX_PLACES]))) and not has_code
        )
        digest = digest_of(ascii((sizes, list(map(_head, small)))).encode()) if sizes else ""
        return Place(path, why, written=changed, digest=digest, writable=writable, has_code=has_code)

    def _files(self, place: str, without: tuple[str, ...]) -> Iterator[tuple[str, os.stat_result]]:
        shipped, waiting = set(self._application.package.shipped), deque([place])
        for _ in range(MAX_ENTRIES):
            if not waiting:
                return
            path = waiting.popleft()
            if path in without or (path in self._mounts and not self._is_data(path)):
                continue
            with suppress(OSError):
                found = os.lstat(path)
                if stat.S_ISDIR(found.st_mode) and len(waiting) < MAX_ENTRIES:
                    waiting += (each.path for each in _entries(path) if not is_scratch_name(each.name))
                elif stat.S_ISREG(found.st_mode) and not (path in shipped or self._is_code(path) or self._is_log(path)):
                    yield path, found

    def _is_data(self, path: str) -> bool:
        """Return whether a path is on a local disk, and could be copied. Nothing here touches it: NFS can hang."""
        point = path
        while point != "/" and point not in self._mounts:
            point = parent_of(point)
        is_local = point == "/" or not _NO_LOCAL_DISK.fullmatch(self._mounts[point])
        is_own = dispensable.VOLATILE.match(path) or any(is_within(path, each) for each in self._own)
        return is_local and not is_own and not Scope((path,)).mistakes()

    def _is_data_file(self, path: str) -> bool:
        """Judge each folder once, because a server may have 100,000 files open. A file can be a mount of its own."""
        if (folder := parent_of(path)) not in self._data_folders:
            self._data_folders[folder] = self._is_data(folder)
        return (self._data_folders[folder] and path not in self._mounts) or self._is_data(path)

    def _is_code(self, path: str) -> bool:
        """Return whether a file is a script or a setting. These are compared one by one."""
        return (
            path.endswith(SCRIPTS)
            or path in self._application.settings.files
            or path in self._application.unit.programs
        )

    def _is_scratch(self, path: str) -> bool:
        return any(map(is_scratch_name, path.split("/")[2:])) or self._is_log(path)

    def _is_dispensable(self, file: str) -> bool:
        """Judge a file that the unit really writes. Unlike a path that is only named, it can be data in /var/log."""
        return bool(dispensable.top_of(file)) or self._is_log(file) or not self._is_data_file(file)

    def _is_log(self, path: str) -> bool:
        stem = re.sub(r"[.-][\d-]+(\.\w+)?$", "", path)  # A rotated log has a number or a date.
        named = self._application.settings.logs | self._output
        if {path, stem, parent_of(path)} & named:
            return True
        # Files with a date are no rotations of a log that does not exist.
        return is_rotated(stem) and (stem == path or os.path.lexists(stem))

    @cached_property
    def _started_s(self) -> float:
        return self._activated_s if self._pids else float("inf")

    @cached_property
    def _activated_s(self) -> float:
        started_us = int(self._application.family[0].get("InactiveExitTimestampMonotonic") or 0)
        return time.time() - time.monotonic() + started_us / 1e6

    @cached_property
    def _pids(self) -> list[str]:
        return processes_in(each.get("ControlGroup", "") for each in self._application.family)

    @cached_property
    def _open(self) -> dict[str, int]:
        """The files that the processes have open for writing, each with the user of one such process."""
        found = {}
        for link, path in open_files(self._pids):
            if link.endswith(("/fd/1", "/fd/2")):
                self._output.add(path)
            elif path.startswith("/") and path not in found and self._is_data_file(path):
                pid = link.split("/")[2]
                with suppress(OSError, KeyError):
                    # The link has the rights of the descriptor (proc_pid_fd(5)). A container has other files.
                    if "/fd/" not in link or os.lstat(link).st_mode & stat.S_IWUSR:
                        own, seen = os.stat(link if "/fd/" in link else f"/proc/{pid}/root{path}"), os.lstat(path)
                        if os.path.samestat(own, seen) and stat.S_ISREG(seen.st_mode):
                            found[path] = self._users[pid]
        return dict(sorted(found.items()))


def _is_volume(path: str) -> bool:
    """Return whether a container's mount is meant for state. People also mount settings without `:ro`."""
    is_other = _PROGRAMS.match(path) or OF_MANY.fullmatch(path) or path.endswith((*SCRIPTS, *SETTINGS))
    return not is_other and not path.startswith(LOGS) and not is_scratch_name(os.path.basename(path))


def _outermost(places: Mapping[str, str]) -> dict[str, str]:
    return {path: why for path, why in places.items() if not _is_below(path, places)}


def _is_in(path: str, places: Collection[str]) -> bool:
    return path in places or _is_below(path, places)


def _is_below(path: str, places: Collection[str]) -> bool:
    while path != "/":
        if (path := parent_of(path)) in places:
            return True
    return False


def _expanded(pattern: str) -> Iterator[str]:
    """Yield the paths of a row that are in use. For homes in one folder of their own, yield that folder."""
    if not pattern.startswith("~"):
        yield from [pattern] if _entries(pattern) else ()
        return
    for line in Path("/etc/passwd").read_text("utf-8", "replace").splitlines():  # A directory server may be slow.
        home = "".join(line.split(":")[5:6])
        if home.startswith("/") and os.path.isdir(path := home + pattern[1:]):
            yield path if OF_MANY.fullmatch(parent_of(home)) else parent_of(home)


def _entries(folder: str) -> list[os.DirEntry[str]]:
    with suppress(OSError), os.scandir(folder) as entries:
        return sorted((each for each, _ in zip(entries, range(MAX_ENTRIES), strict=False)), key=lambda each: each.name)
    return []


def _target(link: str) -> str:
    with suppress(OSError):
        return os.path.normpath(os.path.join(parent_of(link), os.readlink(link)))
    return link


def _head(path: str) -> bytes:
    # The application's user may have replaced the file by a link or a pipe.
    with suppress(OSError), open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb", 0) as file:
        return file.read(SMALL_BYTES) or b""
    return b""


def _size(file: str) -> int:
    with suppress(OSError):
        return found.st_size if stat.S_ISREG((found := os.lstat(file)).st_mode) else 0
    return 0


def _owner(path: str) -> int:
    with suppress(OSError):
        return os.lstat(path).st_uid
    return 0
