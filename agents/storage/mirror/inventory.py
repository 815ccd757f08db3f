"""Tells `crm protect` what a node has in some folders. Order and result are JSON on the standard streams."""

import hashlib
import os
import re
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

from agents.checks.problem import HostProblem, Unmet
from agents.checks.step_program import serve
from agents.common.foreign_text import escape_path, printable
from agents.common.linux import presence
from agents.common.linux.open_files import open_files
from agents.storage.mirror import embedded_databases, mounts, tree
from agents.storage.mirror.embedded_databases import MAX_STORES
from agents.storage.mirror.scope import Scope, is_within, parent_of
from agents.storage.mirror.tree import Entry

LIMIT_S: Final = 15
_ADD: Final = "install the application there, or add that account"
MAX_LISTED: Final = 2000
MAX_READ_BYTES: Final = 1 << 20
"""Larger files, and those that are not listed, are compared by size and time."""
_DATABASES: Final = {
    "PostgreSQL": re.compile(r"/global/pg_control$|/PG_VERSION$"),
    "MariaDB": re.compile(r"/(ibdata1|aria_log_control)$"),
    "Redis": re.compile(r"/(dump\.rdb|appendonly\.aof[^/]*)$"),
}
_SERVERS: Final = {"postgres": "PostgreSQL", "mariadbd": "MariaDB", "mysqld": "MariaDB", "redis-server": "Redis"}
"""These programs work in the folder of their data."""
_HIDDEN: Final = re.compile(r"^/var/(lib|cache|log)/")
"""systemd keeps the folders of dynamic users in `private` below these (systemd.exec(5))."""
_SHARED: Final = re.compile(r"nfs4?|cifs|smb3|gfs2|ocfs2|ceph|virtiofs|9p|fuse\.(glusterfs|sshfs|ceph.*)")


@dataclass(slots=True)
class Content:
    """What one root has. `listed`: a short text for each of the first files. `rest`: a digest of the others."""

    exists: bool = False
    files: int = 0
    size: int = 0
    newest_s: int = 0
    listed: dict[str, str] = field(default_factory=dict)
    rest: str = ""


@dataclass(frozen=True, slots=True)
class Stock:
    """The answer of a node. `owners`: texts such as `www-data:adm`."""

    contents: Mapping[str, Content]
    problems: Sequence[str] = ()
    owners: Sequence[str] = ()
    mount_points: Sequence[str] = ()
    """Those among the folders, or in them."""
    private: Mapping[str, str] = frozendict()
    """The real paths of the roots that systemd has replaced by links, for a unit with `DynamicUser=`."""
    stores: Sequence[str] = ()


def take_stock(scope: Scope, owners: Sequence[str] = ()) -> Stock:
    """Inspect the folders. `owners`: those of the source's files, which this node needs."""
    problems, contents, seen = list(_of_places(scope)), {}, set()
    databases: dict[str, str] = {}
    closed = set[str]()
    written = {path for _, path in open_files() if scope.has(path)}
    for root in scope.roots:
        contents[escape_path(root)] = content = Content()
        deadline = time.monotonic() + LIMIT_S / len(scope.roots)
        for entry in tree.walk(scope, root):
            _count(content, entry)
            if entry.kind == tree.FILE and content.files <= MAX_LISTED and tree.has_writer(entry.name):
                written.add(entry.name)  # A container has it open under another path.
            elif entry.kind == tree.FILE and content.files <= MAX_LISTED and embedded_databases.is_known(entry.name):
                closed.add(entry.name)  # The application may be stopped, or open it only for each request.
            seen.add(f"{entry.owner}:{entry.group}")
            for product in (product for product, sign in _DATABASES.items() if sign.search(entry.name)):
                databases.setdefault(product, entry.name)
            if time.monotonic() > deadline:
                content.rest = os.urandom(8).hex()  # What is unknown counts as different.
                break
    problems += _of_users(list(_in_use(scope)), databases)
    lacking = {each for pair in owners for each in tree.strangers(*pair.partition(":")[::2])}
    problems += [_not_copied(each, f"{each} is missing, and owns some of the files", _ADD) for each in sorted(lacking)]
    points = sorted(printable(each) for each in mounts.mounted() if scope.has(each))
    texts = list(map(str, problems))
    return Stock(
        contents,
        texts,
        sorted(seen),
        points,
        _private(scope),
        list(map(escape_path, sorted({*embedded_databases.presumed(written), *sorted(closed)[:MAX_STORES]}))),
    )


def _private(scope: Scope) -> dict[str, str]:
    hidden = {root: _HIDDEN.sub(r"\g<0>private/", root) for root in scope.roots}
    linked = ((root, real) for root, real in hidden.items() if real != root and os.path.realpath(root) == real)
    return {escape_path(root): escape_path(real) for root, real in linked}


def lasting(scope: Scope) -> list[HostProblem]:
    """Return the obstacles that can be found without reading the folders."""
    return [*_of_places(scope), *_of_users(list(_in_use(scope)), {})]


def _of_users(in_use: Sequence[tuple[str, str, bool]], databases: Mapping[str, str]) -> Iterator[HostProblem]:
    """Yield the programs whose files cannot be copied. `databases`: a file of each product that is known already."""
    for name in sorted(
        {name for program, name, is_folder in in_use if not is_folder and re.match("qemu|kvm$", program)}
    ):
        yield _not_copied(
            name, f"a running virtual machine uses {name}", "put it on shared storage, then", "crm protect --vm"
        )
    running = {_SERVERS[program]: name for program, name, is_folder in in_use if is_folder and program in _SERVERS}
    for product, name in {**databases, **running}.items():
        cause = f"{name} belongs to {product}, and a copy of its files would be corrupt"
        yield _not_copied(product, cause, "use", f"crm script run {product.lower()}")


def _not_copied(item: str, cause: str, remedy: str = "", command: str = "") -> HostProblem:
    return HostProblem(Unmet.NOT_COPIED, cause, remedy, command, item=item)


def _count(content: Content, entry: Entry) -> None:
    content.exists = True
    if entry.kind == tree.FOLDER:
        return
    content.files, content.size = content.files + 1, content.size + entry.size
    content.newest_s = max(content.newest_s, entry.mtime_ns // 10**9)
    mark = entry.traits if entry.kind == tree.LINK else f"{entry.size} {entry.mtime_ns // 10**9}"
    if len(content.listed) < MAX_LISTED:
        readable = entry.kind == tree.FILE and entry.size <= MAX_READ_BYTES
        content.listed[printable(entry.name)] = tree.checksum(entry.name, entry.size)[:16] if readable else mark
    else:
        content.rest = hashlib.sha256(ascii((content.rest, entry.name, mark)).encode()).hexdigest()


def _of_places(scope: Scope) -> Iterator[HostProblem]:
    if shutil.which("rsync") is None:
        yield HostProblem(Unmet.SOFTWARE_MISSING, "the program rsync is not installed", item="rsync")
    for root in scope.roots:
        if (real := os.path.realpath(root)) != root:
            cause = f"{root} leads through a link, and links are never followed"
            # The application may have chosen the target.
            is_roots = all(
                each.lstat().st_uid == 0 for each in (Path(root), *Path(root).parents) if presence.is_symlink(each)
            )
            own = f"expected {real} or {parent_of(real)}"
            yield _not_copied(root, cause, own if is_roots else "put the folder back in place of that user's link")
    yield from (_not_copied(point, f"{point} is in /etc/fstab, but not mounted") for point in mounts.missing(scope))
    kinds = mounts.mounted()
    deepest = {max((each for each in kinds if is_within(root, each)), key=len, default="") for root in scope.roots}
    for point, kind in kinds.items():
        if (point in deepest or scope.has(point)) and _SHARED.fullmatch(kind):
            yield _not_copied(point, f"{point} is shared storage ({kind}), which needs no copy")


def _in_use(scope: Scope) -> Iterator[tuple[str, str, bool]]:
    """Yield program and name of the working folders (True) and the open files (False)."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            program = (process / "comm").read_text(errors="replace").strip()
            for link in (process / "cwd", *(process / "fd").iterdir()):
                with suppress(OSError):
                    if scope.has(name := os.readlink(link)):
                        yield program, name, link.name == "cwd"


def _perform(_: str, order: dict[str, Any]) -> dict[str, Any]:
    wanted = Scope.of(order["paths"], order["exclude"])
    if mistakes := wanted.mistakes():
        raise ValueError(mistakes[0])
    return asdict(take_stock(wanted, order["owners"]))


if __name__ == "__main__":
    serve(_perform)
