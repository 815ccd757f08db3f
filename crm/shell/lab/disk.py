"""Give a node its own disk. Other nodes and the host do not see the node's changes.

The changes survive a power cut, and are deleted with the lab. The disk is a sparse file in the lab's folder that
contains a file system. At boot, the root and each of its folders become overlays: the host's files are the lower
layer, and the node's changes go to the disk. Other mounted file systems get an overlay each. Some folders must be the
same for the host and the node: the lab's folder (sockets, state, logs), the programs, and the folders of agents under
development. They are mounted again on top of the overlays. /tmp is the host's, for files that nodes share. A node with
systemd has its own /tmp, because systemd cleans it at boot.

A disk that forgets (`volatile_disk`) has a journal, and also holds the node's STATE_DIR.

This module uses only the standard library, because it runs in the node's process 1. Without the right to mount such a
disk (a lab without root), the node only has a few folders of its own, in memory.
"""

import ctypes
import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from agents.common.code_root import CODE_ROOT
from agents.common.linux import mount_table
from agents.common.process.programs import run_raw

SIZE = 64 << 30
"""Size of the disk in bytes. The file only takes the space of its contents."""
KEPT = Path("/run/lab-host")
TOP = KEPT / "disk"
"""Where a node has mounted its disk."""
FILLER = TOP / "filler"
FILL = (
    f"for size in 1G 32M 1M 32K 4K; do while fallocate -o $(stat -c %s {FILLER} 2>/dev/null || echo 0) "
    f"-l $size {FILLER} 2>/dev/null; do :; done; done"
)
"""Script for a node that fills its disk until FREE or the next boot. The blocks take no space on the host."""
FREE = f"rm -f {FILLER}"
JOURNAL_MIB = 64
FORGETFUL = "noauto_da_alloc,commit=300,errors=remount-ro"
"""Mount options that end two favours of ext4 to programs without fsync (ext4(5)): it writes a file that replaces
another one, and it commits its journal every five seconds. After an error the disk is read-only, as on most servers."""
SHARED = frozenset(("boot", "dev", "lost+found", "proc", "run", "sys"))
"""Folders of the root that do not belong to the disk. /tmp is added if it is the host's."""
REAL = frozenset(("ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "overlay", "nfs", "nfs4", "9p", "virtiofs"))
"""File systems that can be the lower layer of an overlay."""
IN_MEMORY = ("/var/log", "/var/tmp", "/var/lib/nginx", "/var/lib/heartbeat")
"""Folders in memory that a node has for itself if it has no disk."""
_MS_BIND = 0x1000
_MS_MOVE = 0x2000
_MS_REC = 0x4000
_MS_UNBINDABLE = 0x20000
_MS_PRIVATE = 0x40000
_libc = ctypes.CDLL(None, use_errno=True)


def make(path: Path, *, forgets: bool = False) -> str:
    """Create an empty disk. Return the reason if that is impossible, else an empty text."""
    with path.open("wb") as file:
        file.truncate(SIZE)
    journal = ("-J", f"size={JOURNAL_MIB}") if forgets else ("-O", "^has_journal")
    options = ("-q", "-F", "-m", "0", *journal, "-E", "lazy_itable_init=1,lazy_journal_init=1", "-i", "65536")
    try:
        run_raw(("mkfs.ext4", *options, str(path)), check=True, capture_output=True)
    except (OSError, subprocess.CalledProcessError) as error:
        path.unlink()
        return f"the nodes have no disks of their own: {error}"
    return ""


def mount(source: str, target: Path, kind: str, flags: int = 0, options: str = "") -> None:
    """Call mount(2). Raise OSError if the kernel refuses."""
    words = [word.encode() for word in (source, str(target), kind, options)]
    if _libc.mount(words[0], words[1], words[2], flags, words[3]) != 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), f"{kind or 'bind'} on {target}")


def bind(source: Path, target: Path) -> None:
    mount(str(source), target, "", _MS_BIND)


def flush() -> None:
    """Return when all that the node has written is on its disk."""
    run_raw(("sync", "--file-system", str(TOP)), check=True)


def in_memory(folder: Path) -> None:
    """Cover a folder with an empty one in memory that has the same mode and owner."""
    status = folder.stat()
    mount("tmpfs", folder, "tmpfs", options=f"mode={stat.S_IMODE(status.st_mode):o}")
    with suppress(OSError):  # A lab without root has only one user.
        os.chown(folder, status.st_uid, status.st_gid)


def to_keep_in_memory(same: Iterable[str]) -> list[str]:
    """Return the folders of `IN_MEMORY` that would not hide a shared one, such as a checkout in /var/tmp."""
    shared = [Path(each).resolve() for each in same]
    return [folder for folder in IN_MEMORY if not any(each.is_relative_to(folder) for each in shared)]


def programs() -> list[Path]:
    """Return the folders of Vigil and of its Python, unless that is the system's."""
    pythons = sorted({sys.prefix, sys.base_prefix} - {"/usr", "/usr/local"})
    return [CODE_ROOT, *(Path(each).resolve() for each in pythons)]


def closed_on_the_way(path: Path) -> list[Path]:
    """Return the folders from the root to `path` that other users may not enter."""
    return [folder for folder in (path, *path.parents) if not folder.stat().st_mode & stat.S_IXOTH]


def to_open(same: Sequence[Path], own_tmp: bool) -> set[Path]:
    """Return the closed folders above the shared ones whose mode a node can change without changing the host's.

    On a server every user can reach Vigil's programs. A lab may run those of a checkout in /root.
    """
    of_host = [*same, *(Path("/", name) for name in _not_on_disk(own_tmp))]
    closed = {folder for path in same for folder in closed_on_the_way(path) if folder.name}
    return {folder for folder in closed if not any(folder.is_relative_to(each) for each in of_host)}


def _not_on_disk(own_tmp: bool) -> frozenset[str]:
    return SHARED if own_tmp else SHARED | {"tmp"}


def insert(disk: Path, same: Iterable[Path], own_tmp: bool, state: Path | None = None) -> None:
    """Cover the host's folders with overlays whose changes go to `disk`. The node must already have its own /run.

    `same`: folders that stay shared with the host. `own_tmp`: the node has its own /tmp. `state`: the node's
    STATE_DIR, if the disk forgets.
    """
    held, upper = KEPT / "same", TOP
    upper.mkdir(parents=True)
    run_raw(("mount", "-o", f"loop,{FORGETFUL}" if state else "loop", str(disk), str(upper)), check=True)
    FILLER.unlink(missing_ok=True)  # On a full disk, the overlays would be read-only.
    tops = sorted(path for path in Path("/").iterdir() if path.is_dir() and not path.is_symlink())
    own = [path for path in tops if path.name not in _not_on_disk(own_tmp)]
    below = [path for path in _mounted() if any(top in path.parents for top in own)]
    # The original folders are kept before an overlay covers them.
    kept = [path.resolve() for path in dict.fromkeys(same) if path.is_dir()]
    kept = [path for path in kept if any(top == path or top in path.parents for top in own)]
    for number, path in enumerate([*below, *kept]):
        (held / str(number)).mkdir(parents=True)
        mount(str(path), held / str(number), "", _MS_BIND | _MS_REC)
    for path in own:
        _cover(path, path, upper)
    for number, path in enumerate(below):
        _cover(held / str(number), path, upper)
    for number, path in enumerate(kept, len(below)):
        path.mkdir(parents=True, exist_ok=True)
        mount(str(held / str(number)), path, "", _MS_BIND | _MS_REC)
    for folder in to_open(kept, own_tmp):
        folder.chmod(folder.stat().st_mode | stat.S_IXOTH)
    if state:
        _take_state(state)
    _take_root(tops)


def _take_root(tops: Iterable[Path]) -> None:
    """Cover the root itself, so that a new folder like /data is on the disk too. The `tops` keep their mounts."""
    root, here = KEPT / "root", Path.cwd()
    root.mkdir()
    _cover(Path("/"), root, TOP)
    mount("", root, "", _MS_UNBINDABLE)  # Otherwise its /run would have another copy of it.
    for path in tops:
        mount(str(path), root / path.name, "", _MS_BIND | _MS_REC)
    mount("", root, "", _MS_PRIVATE)
    # A mount on / only counts for processes that enter the node later. This one has to change its root.
    os.chdir(root)
    mount(".", Path("/"), "", _MS_MOVE)
    os.chroot(".")
    os.chdir(here if here.is_dir() else "/")


def _take_state(state: Path) -> None:
    """Cover STATE_DIR with a folder on the disk. At the first boot, that gets what the lab has prepared."""
    own = TOP / "state"
    if not own.exists():
        shutil.copytree(state, own)
        flush()
    bind(own, state)


def _cover(lower: Path, target: Path, disk: Path) -> None:
    name = str(target)[1:].replace("/", "_")
    upper, work = disk / "files" / name, disk / "work" / name
    upper.mkdir(parents=True, exist_ok=True)
    work.mkdir(parents=True, exist_ok=True)
    status = lower.stat()
    os.chown(upper, status.st_uid, status.st_gid)
    upper.chmod(status.st_mode & 0o7777)
    mount(
        "overlay", target, "overlay", 0, f"lowerdir={_quoted(lower)},upperdir={_quoted(upper)},workdir={_quoted(work)}"
    )


def _quoted(path: Path) -> str:
    return str(path).replace("\\", "\\\\").replace(",", "\\,").replace(":", "\\:")


def _mounted() -> list[Path]:
    """Return the mount points of real file systems, those nearest to the root first."""
    found = {Path(each.point) for each in mount_table.read_all() if each.kind in REAL}
    return sorted((path for path in found if path.is_dir()), key=lambda path: len(path.parts))
