"""Finds the mounts of a device and the processes that use them, and frees the device.

A failed stop gets the node fenced. So `release` ends whatever holds the file system: a shell that stands in a folder,
a backup, or a process with its own copy of the mount. The kernel holds it for inner mounts, loop devices, swap files
and NFS exports.
"""

import glob
import os
import signal
import stat
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.foreign_text import command_line
from agents.common.linux import mount_table, presence
from agents.common.linux.mount_table import unescaped
from agents.common.process import programs

GRACE_S: Final = 3
"""Time between the request to end and the kill."""
_PROC: Final = Path("/proc")
_EXPORTS: Final = Path("/var/lib/nfs/etab")


def table(process: Path = _PROC / "self") -> list[tuple[str, str]]:
    """Return the device number, such as 147:0, and the mount point of each mount."""
    return [(each.device, each.point) for each in mount_table.read_all(process / "mountinfo")]


def points(device: str, process: Path = _PROC / "self") -> list[str]:
    try:
        number = Path(device).stat().st_rdev
    except FileNotFoundError:
        return []
    return [point for each, point in table(process) if each == f"{os.major(number)}:{os.minor(number)}"]


def is_held(device: str) -> bool:
    """Return whether the file system is alive, also after a lazy unmount or in another namespace."""
    return presence.exists(Path("/sys/fs/ext4", Path(device).resolve().name))


def release(device: str, log: Callable[[str], object]) -> None:
    """Unmount a device everywhere. This goes on until it is done, so the caller needs a time limit."""
    began, asked = time.monotonic(), set[object]()
    while is_held(device):
        for point in reversed(points(device)):
            _try("umount", "--", point)
        if not is_held(device):
            return
        is_late, loops = time.monotonic() > began + GRACE_S, _loops(device)
        for command in _ends_of_kernel_uses(device, loops):
            if command not in asked:
                asked.add(command)
                log(f"freeing the volume: {command_line(command)}")
            _try(*command)
        for process in {one for each in (device, *loops) for one in _holders(each, anywhere=is_late)}:
            with suppress(OSError):
                if process not in asked:
                    asked.add(process)
                    log(f"ending {_name(process)}, which uses the volume")
                # An interactive shell ignores SIGTERM.
                for number in (signal.SIGKILL,) if is_late else (signal.SIGTERM, signal.SIGHUP):
                    os.kill(int(process.name), number)
        time.sleep(0.5)


def writers(folders: Sequence[Path]) -> Iterator[str]:
    """Yield a sentence for each process that has a file in these folders open for writing."""
    for process in _processes():
        with suppress(OSError):
            opened = [each for each in (process / "fd").iterdir() if _mode(each) & stat.S_IWUSR]
            shared = [process / "map_files" / _range(row[0]) for row in _maps(process) if row[1][1::2] == "ws"]
            for folder in folders:
                if any(_leads_to(each, [str(folder)], folder.stat().st_dev) for each in (*opened, *shared)):
                    yield f"{_name(process)} still writes in {folder}"


def residents(folders: Sequence[Path]) -> Iterator[str]:
    """Yield a sentence for each process whose current folder is in one of these."""
    for process in _processes():
        with suppress(OSError):
            for folder in (each for each in folders if _leads_to(process / "cwd", [str(each)], each.stat().st_dev)):
                yield f"{_name(process)} stands in {folder}"


def _loops(device: str) -> list[str]:
    """Return the loop devices whose files are on a device, with their partitions."""
    number = Path(device).stat().st_rdev
    rows = map(str.split, _try("losetup", "--list", "--noheadings", "--output", "NAME,BACK-MAJ:MIN").splitlines())
    whole = [row[0] for row in rows if row[1:] == [f"{os.major(number)}:{os.minor(number)}"]]
    return [each for loop in whole for each in (*glob.glob(f"{loop}p*"), loop)]  # noqa: PTH207


def _ends_of_kernel_uses(device: str, loops: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """Yield the commands that end each use of a device that belongs to no process."""
    own = points(device)

    def is_inside(path: str) -> bool:
        return any(map(Path(path).is_relative_to, own))

    for loop in loops:
        yield from (("umount", "--", point) for point in reversed(points(loop)))
        yield "losetup", "--detach", loop
    yield from (
        ("umount", "--lazy", "--", each) for _, each in reversed(table()) if each not in own and is_inside(each)
    )
    yield from (("swapoff", "--", row[0]) for row in _rows(_PROC / "swaps") if is_inside(row[0]))
    for path, clients, *_ in (row for row in _rows(_EXPORTS) if is_inside(row[0])):
        yield "exportfs", "-u", f"{clients.partition('(')[0]}:{path}"


def _rows(file: Path) -> list[list[str]]:
    with suppress(OSError):
        return [list(map(unescaped, line.split())) for line in file.read_bytes().splitlines() if line.strip()]
    return []


def _try(*command: str) -> str:
    return programs.try_output(command)


def _holders(device: str, *, anywhere: bool) -> Iterator[Path]:
    """Yield the users of a device's mounts. `anywhere`: if there are none, those of hidden or foreign mounts."""
    try:
        number, places = Path(device).stat().st_rdev, points(device)
    except FileNotFoundError:  # The partition of a loop device has gone.
        return
    hidden = anywhere and not places
    for process in _processes():
        with suppress(OSError):
            links = [*(process / each for each in ("cwd", "root", "exe")), *(process / "fd").iterdir()]
            if (
                any(_leads_to(each, ["/"] if hidden else places, number) for each in links)
                or any(row[3] == f"{os.major(number):02x}:{os.minor(number):02x}" for row in _maps(process))
                or (hidden and points(device, process))
            ):
                yield process


def _leads_to(link: Path, folders: Sequence[str], device: int) -> bool:
    # The name comes first, because a look at a file of a dead NFS server would hang.
    with suppress(OSError):
        return any(map(link.readlink().is_relative_to, folders)) and link.stat().st_dev == device
    return False


def _processes() -> Iterator[Path]:
    return (each for each in _PROC.glob("[0-9]*") if int(each.name) not in (1, os.getpid()))


def _maps(process: Path) -> list[list[str]]:
    return [line.decode("latin-1").split(" ", 4) for line in (process / "maps").read_bytes().splitlines()]


def _range(text: str) -> str:
    return "-".join(each.lstrip("0") for each in text.split("-"))


def _mode(link: Path) -> int:
    with suppress(OSError):
        return link.lstat().st_mode
    return 0


def _name(process: Path) -> str:
    return f"{(process / 'comm').read_text(errors='replace').strip()} (process {process.name})"
