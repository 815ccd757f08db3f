"""Makes one backup of a subject on this node. The caller vouches that this node has the current copy."""

import grp
import os
import pwd
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from agents.backup import images, layout, moment, scratch, trees
from agents.backup.kinds.base import Data
from agents.backup.kinds.database import Database
from agents.backup.kinds.table import data_of
from agents.backup.layout import Backup, Manifest, Reason, Subject
from agents.backup.restic import Restic, Saved
from agents.common.foreign_text import printable
from agents.keeper import set_aside
from agents.runner.host import StepError
from agents.storage.mirror.scope import Scope

ATTEMPTS: Final = 3


@dataclass(frozen=True, slots=True)
class _Copy:
    folders: Sequence[str]
    base: Saved | None = None
    began_ns: int = 0
    removed: Sequence[str] = ()


def save(
    subject: Subject,
    reason: Reason,
    restic: Restic,
    work: Path,
    add: Callable[[Path], object],
    vouch: Callable[[], object],
) -> Backup:
    """Return the new backup. A database that a restore is about to replace has stopped, and is saved as files.

    `work`: an empty folder. `add` puts more files into the backup's folder. `vouch` raises an error unless this node
    still has the current copy. It is called after the moment, and before the backup begins to exist.
    """
    data, top, known = data_of(subject), work / layout.TOP, restic.list_snapshots()
    former = (each for each in layout.list_backups(known) if (each.site, each.service) == (restic.site, subject.name))
    present = {each.id[: layout.SHORT] for each in known}
    parent = next((each.base for each in reversed(list(former)) if each.base in present), "")
    top.mkdir()
    top.chmod(0o755)
    add(top)
    wanted, tree = images.list_wanted(subject.projects), top / layout.FILES
    if isinstance(data, Database) and reason is not Reason.RESTORE:
        copy = _dump(data, tree, work)
    else:
        copy = _copy_files(data, restic, tree, parent)
    time_s = int(time.time())
    saved = images.save(restic, wanted | images.list_wanted(subject.projects), known, work)
    vouch()
    manifest = Manifest(copy.folders, data.list_excluded(), copy.began_ns, _list_owners(subject), saved)
    (top / layout.MANIFEST).write_text(manifest.text(), encoding="utf-8")
    (top / layout.REMOVED).write_bytes(b"".join(os.fsencode(each) + b"\0" for each in copy.removed))
    base = copy.base or Saved("", 0, 0, frozenset())
    backup = Backup("", restic.site, subject.name, subject.kind, time_s, reason, restic.node, base.id)
    backup = replace(backup, images=[each for _, each in saved.values()], room=base.size + trees.measure(str(top)))
    backup = replace(backup, files=base.files, size=base.size)
    if isinstance(data, Database):
        own = list(data.list_user_files(Path("/") if copy.base else tree))
        backup = replace(backup, files=len(own), size=sum(trees.measure(str(each)) for each in own))
    last = restic.save([layout.TOP], backup.tags, "--force", folder=work)
    if last.unread:
        raise StepError(f"restic cannot read {printable(min(last.unread))}")
    return replace(backup, id=last.id)


def _dump(data: Database, tree: Path, work: Path) -> _Copy:
    scratch.check_room(work, set_aside.with_reserve(data.estimate_bytes()))
    tree.mkdir()
    tree.chmod(0o755)
    for each in (folders := data.list_folders()):
        trees.make_like(str(tree), each)
    with data.admitted(work):
        data.dump(tree)
    return _Copy(folders)


def _copy_files(data: Data, restic: Restic, tree: Path, parent: str) -> _Copy:
    scope, attempt = Scope(tuple(data.list_folders()), tuple(data.list_excluded())), 1
    while True:
        scratch.remove(tree)
        tree.mkdir()
        if not (present := list(filter(os.path.lexists, scope.roots))):
            return _Copy(())
        # Go's patterns have [^a] where those of a shell have [!a].
        options = [f"--exclude={each.rstrip('/').replace('[!', '[^')}" for each in scope.excluded]
        try:
            with moment.watching(scope, str(tree)) as watch:
                tags = {"part": "base", "service": data.subject.name}
                base = restic.save(present, tags, *options, f"--parent={parent}" if parent else "--force")
                parent, removed = base.id, watch.finish()
        except moment.LostTrack:
            if (attempt := attempt + 1) > ATTEMPTS:
                raise
        else:
            _check_complete(base, removed)
            return _Copy(present, base, watch.began_ns, removed)


def _check_complete(base: Saved, removed: Sequence[str]) -> None:
    """Raise StepError if restic has left out a file that has not merely changed or vanished meanwhile."""
    covered = {"".join("\ufffd" if "\udc80" <= sign <= "\udcff" else sign for sign in name) for name in removed}
    for name in sorted(base.unread):
        if name not in covered and not (name.startswith("/") and moment.is_below(name, covered)):
            raise StepError(f"{printable(name)} cannot be read; dmesg may say why")


def _list_owners(subject: Subject) -> dict[str, dict[str, int]]:
    """Return the ids of this node's accounts. A container knows its owners only by number."""
    if subject.projects:
        return {}
    users = {each.pw_uid: each.pw_name for each in reversed(pwd.getpwall())}
    groups = {each.gr_gid: each.gr_name for each in reversed(grp.getgrall())}
    return {"users": {name: uid for uid, name in users.items()}, "groups": {name: gid for gid, name in groups.items()}}
