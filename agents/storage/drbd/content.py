"""The layout of a volume, and the ways of a folder onto it and back.

Theory of operation. A volume has a folder for each of the service's folders, and a seal. Only a complete and compared
copy gets the seal, and only a sealed volume is mounted at the folders. The first such mount marks a folder as used.
From then on nothing is copied onto that folder.

Nothing that lies at a folder's place is deleted or hidden. It is renamed before the volume or its copy takes the place.

Other programs can write after the last comparison. On the way back, the folders are read-only from then on. An
original cannot be locked in that way, so its later changes are reported.
"""

import glob
import hashlib
import json
import os
import stat
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.keeper import set_aside as aside
from agents.runner import unit_properties
from agents.runner.host import StepError, run
from agents.storage.drbd import copying, mounts, owners, records
from agents.storage.drbd.facts import Order, Volume
from agents.storage.drbd.jobs import Tell

SEAL: Final = "seal.json"
USED: Final = "used"
LET_GO: Final = "let-go"
"""Lists the used folders whose data have a complete copy elsewhere, so that a mount may omit them."""
ASIDE: Final = "before-vigil"


def root_of(name: str) -> Path:
    return records.RUN / "mounts" / name


def stored(name: str, folder: str) -> Path:
    """Return where a volume has a folder."""
    return root_of(name) / f"{Path(folder).name[:40]}-{hashlib.sha256(os.fsencode(folder)).hexdigest()[:8]}"


def seal_of(name: str) -> dict[str, dict[str, int]]:
    """Return the "folders", "users" and "groups" of a mounted volume; nothing if it has no complete copy."""
    with suppress(FileNotFoundError):
        return dict(json.loads((root_of(name) / SEAL).read_bytes()))
    return {}


def mark_used(name: str, folders: Sequence[str]) -> None:
    """Note on the volume, and on this node, that the service's data are there."""
    if not set(folders) <= (used := used_folders(name)):
        durable.write(root_of(name) / USED, json.dumps(sorted({*used, *folders})))
    if (record := records.find(name)) and not record.used:
        records.save(replace(record, used=True))


def let_go(order: Order) -> None:
    """Permit a mount without the folders that `copy_out` has copied."""
    if set(order.folders) != records.need(order.name).returned.keys():
        raise StepError(f"it has no complete copy of {', '.join(order.folders)}")
    durable.write(enter(order.name) / LET_GO, json.dumps(list(order.folders)))


def forget_omitted(name: str, folders: Sequence[str]) -> None:
    """Let the folders that a mount may omit, and omits, no longer count as data of the volume."""
    with suppress(FileNotFoundError):
        if gone := set(json.loads((file := root_of(name) / LET_GO).read_bytes())).difference(folders):
            durable.write(root_of(name) / USED, json.dumps(sorted(used_folders(name) - gone)))
            seal = seal_of(name)
            seal["folders"] = {each: 1 for each in seal["folders"] if each not in gone}
            durable.write(root_of(name) / SEAL, json.dumps(seal))
            durable.delete(file)


def put_back_some(order: Order) -> None:
    """Let the copies take the places of the folders that have left, and free their room if the volume is here."""
    put_back(order.name)
    if used := used_folders(order.name):
        gone = (stored(order.name, each) for each in records.need(order.name).returned.keys() - used)
        run("rm", "-rf", "--one-file-system", "--", *gone)


def copy_in(order: Order, tell: Tell, *, last: bool) -> None:
    root, used = enter(order.name), used_folders(order.name)
    for each in used.intersection(order.folders):
        raise StepError(f"{each} of the volume {order.name} has been in use, so it is not overwritten")
    seal = {**seal_of(order.name), "folders": dict.fromkeys(used, 1)} if used else {}
    durable.write(root / SEAL, json.dumps(seal))
    if last:
        for text in mounts.residents([Path(each) for each in order.folders]):
            raise StepError(f"{text}, and would stay in the original; end it, or let it leave that folder")
        if record := records.find(order.name):
            records.save(replace(record, compared_ns=time.time_ns()))
    _copy(order.name, {Path(each): stored(order.name, each) for each in order.folders}, tell, last=last)
    if last:
        tops = [] if order.is_for_compose else [stored(order.name, each) for each in order.folders]
        table = owners.of_files(
            (top / name, found) for top in tops for name, found in chain([("", top.stat())], copying.walk(top))
        )
        for kind, more in _accounts(order.units).items():
            table[kind].update(more)
        folders = dict.fromkeys((*used, *order.folders), 1)
        durable.write(root / SEAL, json.dumps({"folders": folders, **owners.extended(seal, table)}))


def copy_out(order: Order, tell: Tell, *, last: bool) -> None:
    enter(order.name)
    record = replace(records.need(order.name), returned={})
    records.save(record)
    if last:
        _refuse_writers([Path(each) for each in order.folders])
        _freeze(order.name, order.folders)
    copies = {each: _returning(record.volume, each) for each in order.folders}
    _copy(order.name, {stored(order.name, each): copy for each, copy in copies.items()}, tell, last=last)
    if last:
        records.save(replace(record, returned={each: copy.stat().st_ino for each, copy in copies.items()}))


def drop_copies(order: Order) -> None:
    """Delete the copies of an addition or a `crm unprotect` that is given up. The volume has to serve here."""
    record, root = records.need(order.name), root_of(order.name)
    points = set(mounts.points(record.volume.device))
    if str(root) in points and (used := used_folders(order.name)):
        durable.write(root / SEAL, json.dumps({**seal_of(order.name), "folders": dict.fromkeys(used, 1)}))
        unused = set(root.glob("*-" + "[0-9a-f]" * 8)) - {stored(order.name, each) for each in used}
        run("rm", "-rf", "--one-file-system", "--", *unused)
    if set(order.folders) <= points:
        records.save(replace(record, returned={}))
        run("rm", "-rf", "--one-file-system", "--", *(_returning(record.volume, each) for each in order.folders))


def is_frozen(name: str) -> bool:
    return presence.exists(_frozen(name))


def thaw(name: str) -> None:
    """Make the folders writable again, if `copy_out` has made them read-only."""
    if is_frozen(name):
        for each in filter(os.path.ismount, json.loads(_frozen(name).read_bytes())):
            run("mount", "-o", "remount,bind,rw", each)
        durable.delete(_frozen(name))


def _freeze(name: str, folders: Sequence[str]) -> None:
    durable.write(_frozen(name), json.dumps(list(folders)))
    for each in folders:
        run("mount", "-o", "remount,bind,ro", each)


def _frozen(name: str) -> Path:
    return records.RUN / f"{name}.frozen"


def put_back(name: str) -> None:
    """Let the copies of `copy_out` take the places of their folders."""
    record = records.need(name)
    if not record.returned:
        raise StepError(f"it has no complete copy of the volume {name}")
    for text, inode in record.returned.items():
        folder, copy = Path(text), _returning(record.volume, text)
        if aside.is_mount_point(folder):
            raise StepError(f"{folder} is still mounted")
        if presence.exists(copy) and copy.stat().st_ino == inode:
            set_aside(folder)
            copy.rename(folder)
            durable.flush(folder.parent)
        if not presence.exists(folder) or folder.stat().st_ino != inode:
            raise StepError(f"{copy} is gone. The data are still in {record.volume.store}")


def set_aside(folder: Path, like: Path | None = None) -> Path | None:
    """Leave an empty folder at a place. Return the new name of what was there. `like`: gives owner and mode."""
    if presence.is_symlink(folder) or aside.is_mount_point(folder):
        raise StepError(f"{folder} is a link or a mount point; expected a plain folder")
    kept = None
    if presence.exists(folder) and any(folder.iterdir()):
        kept = folder.rename(aside.new_folder(folder, f"{ASIDE}.{time.strftime('%Y%m%d.%H%M%S')}"))
    if not presence.exists(folder):
        folder.mkdir(parents=True)
        if model := kept or like:
            found = model.stat()
            os.chown(folder, found.st_uid, found.st_gid)
            folder.chmod(stat.S_IMODE(found.st_mode))
        durable.flush(folder.parent)
    return kept


def remove_places(name: str, folders: Sequence[str]) -> None:
    """Remove the empty folders at which a container's volume is not mounted (`settings.absence`)."""
    for each in folders if presence.exists(records.boot_file(name)) else ():
        with suppress(OSError):
            Path(each).rmdir()


def kept_beside(folders: Sequence[str]) -> list[str]:
    """Return what has been set aside."""
    places = map(Path, folders)
    return sorted(str(each) for place in places for each in place.parent.glob(f"{glob.escape(place.name)}.{ASIDE}.*"))


def changed_since(kept: str, since_ns: int) -> str:
    """Return a path of a kept original that has changed after its comparison, or ""."""
    later = (f"{kept}/{name}" for name, found in copying.walk(Path(kept)) if found.st_ctime_ns > since_ns)
    return next(later, "") if since_ns else ""


def used_folders(name: str) -> set[str]:
    with suppress(FileNotFoundError):
        return set(json.loads((root_of(name) / USED).read_bytes()))
    return set()


def _returning(volume: Volume, folder: str) -> Path:
    return Path(f"{folder}.from-vigil.{volume.id}")


def enter(name: str) -> Path:
    """Stand in the mounted volume. It cannot be unmounted then, unless the agent ends this process."""
    with suppress(FileNotFoundError):
        os.chdir(root_of(name))
        if Path().stat().st_dev != records.RUN.stat().st_dev:
            return root_of(name)
    raise StepError(f"the volume {name} is not mounted here")


def _copy(name: str, pairs: dict[Path, Path], tell: Tell, *, last: bool) -> None:
    notes, equal = records.RUN / f"{name}.equal", {}
    if last:
        _refuse_writers(list(pairs))
        with suppress(FileNotFoundError):
            equal = json.loads(notes.read_bytes())
    notes.unlink(missing_ok=True)
    for source, target in pairs.items():
        if not presence.is_dir(source) or presence.is_symlink(target):
            raise StepError(f"expected the folders {source} and {target}")
        target.mkdir(0o700, exist_ok=True)
        if last:
            copying.last_pass(source, target, equal.get(str(source), {}), tell)
        else:
            equal[str(source)] = copying.first_pass(source, target, tell)
    if not last:
        durable.write(notes, json.dumps(equal), 0o600)


def _refuse_writers(folders: Sequence[Path]) -> None:
    for text in mounts.writers(folders):
        raise StepError(f"{text}; stop it, or protect its unit with the service")


def _accounts(names: Sequence[str]) -> dict[str, dict[str, int]]:
    """Return the accounts of units. They may own no file yet."""
    shown = [each for each in map(unit_properties.show, names) if each.get("DynamicUser") != "yes"]
    users = [each.get("User", "") for each in shown]
    return owners.here({"users": users, "groups": [*users, *(each.get("Group", "") for each in shown)]})
