"""The value of all that a service needs on a machine, apart from its data. This module has no I/O.

A manifest has no content of a file, but it has the hashes of passwords. So it travels and rests only encrypted.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum

lazy import msgspec

from agents.checks.own_names import Identity


@dataclass(frozen=True, slots=True)
class Subject:
    """What a manifest is made for. All paths are real names, without escapes."""

    units: tuple[str, ...]
    data: tuple[str, ...] = ()
    """The places that a mirror, a volume or a backup brings. Only their owners and the folders above them count."""
    left: tuple[str, ...] = ()
    """The places that stay on their machine, or belong to another service."""
    files: tuple[str, ...] = ()
    """Further files and folders of settings, such as those of cron."""
    shared: tuple[str, ...] = ()
    """The addresses that move between the nodes."""
    others: tuple[str, ...] = ()
    """The names and addresses of the other nodes. A file that lists several nodes belongs to none of them."""
    writes: str = ""
    """The ledger of the observer (`agents.services.units.writes`)."""


class Role(StrEnum):
    OWN = "own"
    """The package has the application itself, so its version counts."""
    USED = "used"
    LIKELY = "likely"
    """It may be used, as a module of the interpreter or a tool of the cluster is."""
    NEEDED = "needed"
    """Another package depends on it."""


@dataclass(frozen=True, slots=True)
class Package:
    name: str
    version: str
    role: Role
    needs: tuple[str, ...] = ()
    """The packages with which the first machine fulfils its dependencies."""
    units: tuple[str, ...] = ()
    archive: str = ""
    """Its file in the cache of the package manager, for a version that no source offers any longer."""
    answers: tuple[str, ...] = ()
    """Lines for debconf-set-selections(1), without passwords."""


@dataclass(frozen=True, slots=True)
class Group:
    name: str
    number: int


@dataclass(frozen=True, slots=True)
class Account:
    name: str
    number: int
    group: str
    home: str
    shell: str
    comment: str = ""
    groups: tuple[str, ...] = ()
    password: str = field(default="", repr=False)
    """Its hash."""


class Kind(StrEnum):
    FILE = "file"
    FOLDER = "folder"
    LINK = "link"


class Use(StrEnum):
    SETTING = "setting"
    """Units, drop-ins, keys and certificates count, too."""
    PROGRAM = "program"
    SOURCE = "source"
    """It tells the package manager where to find a package."""
    ARCHIVE = "archive"
    PLACE = "place"
    """A folder that only has to exist."""


@dataclass(frozen=True, slots=True)
class File:
    """A file, folder or link. No part of its `path` is a link, apart from the last one."""

    path: str
    kind: Kind
    use: Use
    mode: int
    owner: str
    group: str
    content: str = ""
    """The SHA-256 of a file, or the target of a link."""
    size: int = 0
    mtime_ns: int = 0
    attributes: tuple[tuple[str, str], ...] = ()
    """Its extended attributes, such as capabilities, with hexadecimal values."""
    is_own: bool = False
    """It has the name or an address of its machine. Another machine puts its own in their place."""
    is_chosen: bool = False
    """The application has chosen it, and not root. It replaces no file of another user."""

    @property
    def mark(self) -> str:
        """A word that is equal for equal files."""
        return f"{self.kind}:{self.mode:o}:{self.owner}:{self.group}:{self.content.encode(errors='replace').hex()}"


type Contents = Callable[[Sequence[File]], Iterator[Iterable[bytes]]]
"""Yields the blocks of each of some regular files, in their order. The caller reads each one before the next."""


@dataclass(frozen=True, slots=True)
class Manifest:
    units: tuple[str, ...]
    identity: Identity
    manager: str = ""
    """`dpkg`, `rpm`, or "" for a machine without either."""
    processor: str = ""
    packages: tuple[Package, ...] = ()
    groups: tuple[Group, ...] = ()
    accounts: tuple[Account, ...] = ()
    files: tuple[File, ...] = ()
    """Each folder comes before its content."""
    folders: tuple[str, ...] = ()
    """The folders of settings whose files are all listed."""
    programs: tuple[str, ...] = ()
    """The folders and files with programs that no package has."""
    skipped: tuple[str, ...] = ()
    """The places that are not listed on purpose."""
    refused: tuple[str, ...] = ()
    """The files that the application has chosen without a right to them. They are not copied."""
    helpers: tuple[str, ...] = ()
    """The units that each node runs for itself, and without which the service cannot work, such as php-fpm."""
    upkeep: tuple[str, ...] = ()
    """The timers of other packages, and cron. They start at the next boot."""
    shared: tuple[str, ...] = ()
    """The addresses that move, and so belong to no machine."""

    def text(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def of(cls, text: str | bytes) -> Manifest:
        """Raise ValueError."""
        return msgspec.convert(json.loads(text), cls)

    def used_as(self, *uses: Use) -> list[File]:
        return [each for each in self.files if each.use in uses]


@dataclass(frozen=True, slots=True)
class Wanted:
    """A package that a node is to get. `offered`: the version that it can get; "" if it can get none."""

    name: str
    version: str
    offered: str
    role: Role


@dataclass(frozen=True, slots=True)
class Gap:
    """What a node lacks, or has got."""

    units: tuple[str, ...] = ()
    packages: tuple[Wanted, ...] = ()
    sources: tuple[str, ...] = ()
    accounts: tuple[str, ...] = ()
    renumbered: tuple[str, ...] = ()
    """Those of the `accounts` whose number is taken here."""
    programs: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    """Those that are written or removed."""
    replaced: tuple[str, ...] = ()
    """The files that this node had before, and of which it keeps the former version."""
    translated: tuple[str, ...] = ()
    """The settings that get this machine's name or address."""
    edited: tuple[str, ...] = ()
    """The files that differ, and stay, because somebody has changed them on this node."""
    refused: tuple[str, ...] = ()
    helpers: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    """Why this node cannot get the rest."""
    kept_in: str = ""
    """The folder with the former files."""
    manager: str = ""
    """`dpkg`, `dnf` or `zypper`."""

    @property
    def installs(self) -> bool:
        return bool(self.units or self.packages or self.accounts or self.programs or self.helpers)

    @property
    def is_open(self) -> bool:
        return self.installs or bool(self.settings)

    @property
    def other_versions(self) -> list[Wanted]:
        """The packages of the application that this node can only get in another version."""
        return [each for each in self.packages if each.role is Role.OWN and each.offered not in ("", each.version)]

    @classmethod
    def of(cls, sent: object) -> Gap:
        return msgspec.convert(sent, cls)
