"""What a backup is in the repository (sans-I/O). docs/reference/backups.md describes this stored format.

Theory of operation. restic reads a running service's folders for some time, so that snapshot, the *base*, shows no
single moment. A second snapshot has all that has changed meanwhile, as it was at one instant. It is written last, so a
backup exists exactly if that one does. A database's tool makes a whole copy, which needs no base.

All that a list needs is in the tags. A site writes and forgets only snapshots with its own tag.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any, Final

from agents.common.formats.step_values import known

FORMAT: Final = 1
TOP: Final = "vigil-backup"
MANIFEST, REMOVED, FILES, NEEDS, CONFIGURATION = "manifest.json", "removed", "files", "needs", "cluster.backup"
"""The names in TOP."""
IMAGE: Final = "image.tar"
CLUSTER: Final = "@cluster"
"""The name under which configuration and keys are saved. No resource can have it."""
SHORT: Final = 8


class Kind(StrEnum):
    FILES = "files"
    POSTGRESQL = "postgresql"
    MARIADB = "mariadb"
    REDIS = "redis"
    CLUSTER = "cluster"

    @property
    def is_database(self) -> bool:
        return self not in (Kind.FILES, Kind.CLUSTER)


class Reason(StrEnum):
    SCHEDULE = "schedule"
    PERSON = "person"
    UPDATE = "update"
    RESTORE = "restore"
    """It has the data that a restore has replaced."""


@dataclass(frozen=True, slots=True)
class Subject:
    """What is backed up as one. `parameters`: those of a database's agent. `projects`: those of Compose."""

    name: str
    kind: Kind
    folders: Sequence[str] = ()
    excluded: Sequence[str] = ()
    units: Sequence[str] = ()
    projects: Sequence[str] = ()
    parameters: Mapping[str, str] = frozendict()


@dataclass(frozen=True, slots=True)
class Snapshot:
    """One of restic's, with the values of its tags."""

    id: str
    tags: Mapping[str, str]

    @classmethod
    def of(cls, listed: Mapping[str, Any]) -> Snapshot:
        return cls(listed["id"], dict(each.partition("=")[::2] for each in listed.get("tags") or ()))

    def number(self, name: str) -> int:
        text = self.tags.get(name, "")
        return int(text) if text.isascii() and text.isdecimal() and len(text) < 20 else 0


@dataclass(frozen=True, slots=True)
class Backup:
    """`id`: the short one of its last snapshot. `base` and `images` are such ids, too.

    `files` and `size` count the users' data. `room`: the bytes that a restore needs.
    """

    id: str
    site: str
    service: str
    kind: str
    time_s: int
    reason: str = Reason.SCHEDULE
    node: str = ""
    base: str = ""
    images: Sequence[str] = ()
    files: int = 0
    size: int = 0
    room: int = 0
    format: int = FORMAT

    @classmethod
    def of(cls, snapshot: Snapshot) -> Backup:
        texts = {name: snapshot.tags.get(name, "") for name in ("site", "service", "kind", "reason", "node", "base")}
        numbers = {name: snapshot.number(name) for name in ("time_s", "files", "size", "room", "format")}
        images = tuple(filter(None, snapshot.tags.get("images", "").split("+")))
        made: Backup = known(cls, {"id": snapshot.id[:SHORT], **texts, **numbers, "images": images})
        return made

    @property
    def tags(self) -> dict[str, object]:
        values = {**asdict(self), "images": "+".join(self.images), "part": "backup"}
        return {name: value for name, value in values.items() if name != "id" and value != ""}

    @property
    def snapshots(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.id, self.base, *self.images)))

    def check_format(self) -> None:
        if self.format != FORMAT:
            raise ValueError(f"the backup {self.id} has the format {self.format}; it needs a newer version of Vigil")


def list_backups(snapshots: Iterable[Snapshot]) -> list[Backup]:
    """Return the backups of all sites, the oldest first."""
    found = (Backup.of(each) for each in snapshots if each.tags.get("part") == "backup")
    return sorted(found, key=lambda each: each.time_s)


@dataclass(frozen=True, slots=True)
class Manifest:
    """`began_ns`: when restic began to read. `owners`: the ids of "users" and "groups", where names count.

    `images`: the name and the snapshot of each image, by its id.
    """

    folders: Sequence[str] = ()
    excluded: Sequence[str] = ()
    began_ns: int = 0
    owners: Mapping[str, Mapping[str, int]] = frozendict()
    images: Mapping[str, Sequence[str]] = frozendict()
    format: int = FORMAT

    def text(self) -> str:
        return json.dumps(asdict(self), indent=1)

    @classmethod
    def of(cls, text: str) -> Manifest:
        made: Manifest = known(cls, json.loads(text))
        return made
