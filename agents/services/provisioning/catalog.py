"""Asks dpkg or rpm what is installed on this machine. It changes nothing."""

import hashlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from agents.common.process import programs
from agents.runner.host import run
from agents.services.provisioning import files
from agents.services.provisioning.manifest import File, Kind
from agents.services.units.packages import DATABASES

DPKG, RPM = "dpkg", "rpm"
_DPKG_FORMAT: Final = (
    "\x1e${db:Status-Status}\x1f${binary:Package}\x1f${Version}\x1f${source:Package}\x1f${Pre-Depends},${Depends}"
    "\x1f${Recommends}\x1f${Provides}\x1f${Conffiles}\x1f${db-fsys:Files}"
)
_RPM_FORMAT: Final = "\x1e%{NAME}\x1f%{EVR}\x1f%{SOURCERPM}\x1f[%{FILEDIGESTS} %{FILENAMES}\n]"
_UNIT: Final = re.compile(
    r"(?:/usr)?/lib/systemd/system/([^/]+\.(?:service|socket|timer|path|target))|/etc/init\.d/(.+)"
)
_MERGED: Final = re.compile(r"^/usr(?=/(s?bin|lib\w*)/)")
"""A package may list a file in /lib that is really in /usr/lib."""
_ANSWERS: Final = "/var/cache/debconf/config.dat"
_MD5_DIGITS: Final = 32


@dataclass(frozen=True, slots=True)
class Installed:
    """Each dependency is a list of alternatives. `shipped`: the digests of the settings as the package has them."""

    name: str
    version: str
    source: str
    paths: Sequence[str]
    shipped: Mapping[str, str]
    depends: Sequence[Sequence[str]] = ()
    recommends: Sequence[Sequence[str]] = ()
    provides: Sequence[str] = ()

    @property
    def units(self) -> tuple[str, ...]:
        found = filter(None, map(_UNIT.fullmatch, self.paths))
        return tuple(sorted({each[1] or f"{each[2].removesuffix('.sh')}.service" for each in found}))


class Catalog:
    """The packages at one moment, by name. One whose installation has not ended does not count."""

    def __init__(self, manager: str, packages: Iterable[Installed]) -> None:
        self.manager, self.packages = manager, {each.name: each for each in packages}

    @classmethod
    def read(cls) -> Catalog:
        # A query would create a missing database. Debian can have rpm as a mere tool.
        if os.path.exists(DATABASES[0]) and os.path.getsize(DATABASES[0]):
            return cls(DPKG, parse_dpkg(run("dpkg-query", "--show", "--showformat", _DPKG_FORMAT)))
        if any(map(os.path.exists, DATABASES[1:])):
            return cls(RPM, parse_rpm(run("rpm", "--query", "--all", "--queryformat", _RPM_FORMAT)))
        return cls("", ())

    def owners(self, path: str) -> list[Installed]:
        """Return the packages that list a real path. A folder can have several."""
        return self._owners.get(path) or self._owners.get(_MERGED.sub("", path), [])

    def fulfilling(self, dependencies: Iterable[Sequence[str]]) -> list[str]:
        """Return the first installed alternative of each dependency."""
        chosen = (next((self._by_name[one] for one in each if one in self._by_name), "") for each in dependencies)
        return list(dict.fromkeys(filter(None, chosen)))

    def is_as_shipped(self, file: File) -> bool:
        digests = [each.shipped[file.path] for each in self.owners(file.path) if file.path in each.shipped]
        if file.kind is not Kind.FILE or not digests:
            return False
        if len(digests[0]) != _MD5_DIGITS:
            return file.content == digests[0]
        return hashlib.md5(b"".join(files.read(file)), usedforsecurity=False).hexdigest() == digests[0]

    def chosen_by_hand(self) -> set[str]:
        """Return the packages that are more than dependencies. rpm does not know that."""
        if self.manager != DPKG:
            return set(self.packages)
        return {self._by_name.get(each, each) for each in programs.try_output(("apt-mark", "showmanual")).split()}

    def answers(self, name: str) -> tuple[str, ...]:
        return tuple(self._answers.get(name.partition(":")[0], ()))

    @cached_property
    def _owners(self) -> dict[str, list[Installed]]:
        found: dict[str, list[Installed]] = {}
        for package in self.packages.values():
            for path in package.paths:
                found.setdefault(path, []).append(package)
        return found

    @cached_property
    def _by_name(self) -> dict[str, str]:
        provided = {name: each.name for each in self.packages.values() for name in each.provides}
        return provided | {name.partition(":")[0]: name for name in self.packages}

    @cached_property
    def _answers(self) -> dict[str, list[str]]:
        with suppress(OSError), open(_ANSWERS, encoding="utf-8", errors="replace") as file:
            return parse_answers(file.read())
        return {}


def parse_dpkg(text: str) -> Iterator[Installed]:
    for fields in (each.split("\x1f") for each in f"\x1e{text}".split("\x1e")):
        if fields[0] in ("installed", "triggers-awaited", "triggers-pending"):
            _, name, version, source, depends, recommends, provides, settings, paths, *_ = (*fields, *[""] * 8)
            shipped = dict(re.findall(r"(?m)^ ?(/.*) ([0-9a-f]{32})", settings))
            listed = [each.removeprefix(" ") for each in paths.splitlines()]
            provided = [each[0] for each in _relations(provides)]
            needed, advised = _relations(depends), _relations(recommends)
            yield Installed(name, version, source, listed, shipped, needed, advised, provided)


def parse_rpm(text: str) -> Iterator[Installed]:
    for fields in (each.split("\x1f") for each in text.split("\x1e") if each):
        name, version, source, listed, *_ = (*fields, *[""] * 3)
        digests = {path: digest for digest, _, path in (line.partition(" ") for line in listed.splitlines())}
        settings = {path: digest for path, digest in digests.items() if digest and path.startswith("/etc/")}
        yield Installed(name, version, source.rsplit("-", 2)[0], list(digests), settings)


def parse_answers(text: str) -> dict[str, list[str]]:
    """Return the lines for debconf-set-selections(1) by package. debconf keeps passwords in another file.

    dbconfig-common must not set a database up again, because that may be the one which the service uses.
    """
    found: dict[str, list[str]] = {}
    for fields in (dict(re.findall(r"(?m)^(\w+): (.*)$", each)) for each in text.split("\n\n")):
        name, value = fields.get("Name", ""), fields.get("Value", "")
        value = "false" if name.endswith("/dbconfig-install") else value
        for owner in fields.get("Owners", "").split(", ") if value and "/" in name else ():
            found.setdefault(owner.partition(":")[0], []).append(f"{owner} {name} string {value}")
    return found


def _relations(text: str) -> list[list[str]]:
    return [names for each in text.split(",") if (names := re.findall(r"(?:^|\|)\s*([\w.+-]+)", each))]
