"""Compares a restored tree with the present files, as far as those have not changed since the backup began.

restic's checksums prove that the repository gives back what it has got. This proves that it has got the right things.
"""

import filecmp
import os
import stat
from contextlib import suppress

from agents.backup import trees
from agents.backup.layout import Manifest
from agents.common.foreign_text import printable
from agents.runner.host import StepError
from agents.storage.mirror import tree
from agents.storage.mirror.scope import Scope


def compare(top: str, manifest: Manifest) -> int:
    """Return the number of files that are equal to their originals. Raise StepError for one that should be."""
    scope, count = Scope(tuple(manifest.folders), tuple(manifest.excluded)), 0
    for root in scope.roots:
        inner = (each.path for each in trees.walk(top + root)) if trees.is_folder(top + root) else ()
        for path in (top + root, *inner):
            with suppress(*tree.ABSENT), tree.reach(name := path.removeprefix(top)) as original:
                if _is_unchanged(original, path, manifest.began_ns):
                    if not _is_equal(original, path, name, scope) and _is_unchanged(original, path, manifest.began_ns):
                        raise StepError(f"the restored {printable(name)} differs from its unchanged original")
                    count += not trees.is_folder(path)
    return count


def _is_unchanged(original: str, restored: str, began_ns: int) -> bool:
    """Compare the times of the last write, too, because a renamed folder brings other old files to a name."""
    one, other = os.lstat(original), os.lstat(restored)
    kind = stat.S_IFMT(one.st_mode)
    is_alike = kind == stat.S_IFMT(other.st_mode) and kind in (stat.S_IFDIR, stat.S_IFREG)
    return is_alike and one.st_ctime_ns < began_ns and one.st_mtime_ns == other.st_mtime_ns


def _is_equal(original: str, restored: str, name: str, scope: Scope) -> bool:
    if not trees.is_folder(restored):
        filecmp.clear_cache()
        return filecmp.cmp(original, restored, shallow=False)
    with os.scandir(original) as listing:
        plain = (each for each in listing if each.is_symlink() or each.is_file(follow_symlinks=False) or each.is_dir())
        wanted = {each.name for each in plain if not scope.skips(f"{name}/{each.name}")}
    # SQLite makes its file -shm anew.
    return all(each.endswith("-shm") for each in wanted.difference(os.listdir(restored)))
