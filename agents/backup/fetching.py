"""Restores a backup into a scratch folder, and from there to its place.

A backup reaches a service only after restic has restored all of it, and has compared each file with its checksums.
rsync then changes only what differs, so a mirror sends no more than that. It can be repeated after an interruption.
"""

import os
import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.backup import images, layout, scratch, trees
from agents.backup.kinds.base import Data
from agents.backup.kinds.database import inside
from agents.backup.layout import Backup, Manifest
from agents.backup.restic import Restic
from agents.common.linux import durable, presence, xattrs
from agents.keeper import set_aside
from agents.keeper.files import read
from agents.runner.host import StepError, need, run
from agents.storage.mirror.scope import is_within

_READY: Final = "ready"
_RSYNC: Final = (
    *("rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--numeric-ids", "--relative", "--no-implied-dirs"),
    *("--checksum", "--modify-window=-1", "--delete-before", "--force", *xattrs.RSYNC_FILTERS),
)


@dataclass(frozen=True, slots=True)
class Fetched:
    """A backup in a work folder. `tree` has its files under their whole paths, and `top` has all else."""

    work: Path

    @property
    def tree(self) -> Path:
        return self.work / "tree"

    @property
    def top(self) -> Path:
        return self.work / layout.TOP

    @property
    def manifest(self) -> Manifest:
        return Manifest.of((self.top / layout.MANIFEST).read_text(encoding="utf-8"))

    @property
    def changed(self) -> list[str]:
        """The names that have changed while restic was reading."""
        return [os.fsdecode(each) for each in (self.top / layout.REMOVED).read_bytes().split(b"\0") if each]

    def translate_owners(self) -> None:
        trees.translate_owners(str(self.tree), self.manifest.owners)

    def has(self, backup: str) -> bool:
        return read(self.work / _READY) == backup

    def mark(self, backup: str) -> None:
        """Note that the folder has all of this backup, also after a power cut."""
        run("sync", "--file-system", self.work)
        durable.write(self.work / _READY, backup)


def fetch(restic: Restic, backup: Backup, work: Path, only: Sequence[str] = (), *, translates: bool = True) -> Fetched:
    """Restore a backup, or `only` some of its paths, into a folder whose content it replaces."""
    backup.check_format()
    durable.delete(work / _READY)
    for each in list(work.iterdir()):
        scratch.remove(each)
    scratch.check_room(work, 0 if only else backup.room)
    fetched, top = Fetched(work), f"/{layout.TOP}"
    parts = [f"{top}/{layout.MANIFEST}", f"{top}/{layout.REMOVED}", *(f"{top}/{layout.FILES}{each}" for each in only)]
    restic.restore(backup.id, work, parts if only else ())
    if backup.base:
        restic.restore(backup.base, fetched.tree, only)
    fetched.tree.mkdir(exist_ok=True)
    for name in fetched.changed:
        trees.delete_below(str(fetched.tree), name)
    if presence.is_dir(changes := fetched.top / layout.FILES):
        trees.merge(str(changes), str(fetched.tree))
    if translates:
        fetched.translate_owners()
    return fetched


def choose_places(saved: Sequence[str], present: Sequence[str]) -> list[str]:
    """Return the folders that belong both to a backup and to the service as it is now."""
    pairs = ((one, other) for one in saved for other in present)
    return sorted({max(pair, key=len) for pair in pairs if is_within(*pair) or is_within(*reversed(pair))})


def list_places(data: Data, fetched: Fetched) -> list[str]:
    saved, present = fetched.manifest.folders, data.list_folders()
    if data.subject.kind.is_database:  # The backup may have a tablespace that was dropped since.
        if present[0] not in saved:
            raise StepError(f"the backup has {', '.join(saved) or 'no data'}; expected {present[0]}")
        return list(saved)
    return [each for each in choose_places(saved, present) if os.path.lexists(inside(fetched.tree, each))]


def check_fits(data: Data, fetched: Fetched) -> None:
    """Raise StepError if the places lack the room. rsync needs the largest file twice."""
    need({"rsync": "rsync"})
    needed: dict[int, tuple[Path, int, int]] = {}
    for name in list_places(data, fetched):
        place, new = next(filter(presence.exists, (Path(name), *Path(name).parents))), inside(fetched.tree, name)
        files = [each.path for each in trees.walk(str(new))] if trees.is_folder(str(new)) else [str(new)]
        found = [os.lstat(each) for each in files]
        sizes = [each.st_blocks * 512 for each in {each.st_ino: each for each in found}.values()]
        _, more, largest = needed.get(place.stat().st_dev, (place, 0, 0))
        more += sum(sizes) - set_aside.used_bytes([Path(name)])
        needed[place.stat().st_dev] = place, more, max(largest, *sizes, 0)
    for place, more, largest in needed.values():
        if (free := shutil.disk_usage(place).free) < more + largest:
            raise StepError(f"{place} needs {(more + largest) / 1e6:,.0f} MB more, and has {free / 1e6:,.0f} MB free")


def place(data: Data, fetched: Fetched, node_id: str) -> None:
    """Make the folders of a stopped service equal to the backup, and bring them to the disk."""
    places, kept = list_places(data, fetched), data.make_ready(fetched.tree)
    images.adopt_records(fetched.tree, data.subject.projects, node_id)
    patterns = (*fetched.manifest.excluded, *data.list_excluded(), *(re.sub(r"[*?[]", r"[\g<0>]", one) for one in kept))
    filters = [f"--exclude={each.rstrip('/')}" for each in dict.fromkeys(patterns)]
    if places:
        run(*_RSYNC, *filters, "--", *(f"{fetched.tree}/.{each}" for each in places), "/")
        run("sync", "--file-system", "--", *places)
