"""What this node has made for each volume. A record is on the disk before the change that it announces."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

from agents.common.formats.step_values import known
from agents.common.linux import durable, presence
from agents.runner.host import StepError
from agents.runner.systemd import guard
from agents.storage.drbd import facts
from agents.storage.drbd.facts import Volume

HOME = Path(facts.HOME)
SYSTEMD = Path("/etc/systemd/system")
DRBD = Path("/etc/drbd.d")
TMPFILES = Path("/etc/tmpfiles.d")
RUN = Path("/run/vigil-volumes")


class Stage(StrEnum):
    BEGUN = "begun"
    ZEROED = "zeroed"
    """From now on, a signature of DRBD on the disk is this volume's."""
    MADE = "made"


@dataclass(frozen=True, slots=True)
class Record:
    volume: Volume
    stage: str = Stage.BEGUN
    units: Sequence[str] = ()
    """Those that may have the guard."""
    guarded: bool = False
    """The service may need the volume. A container has no units that would show that."""
    used: bool = False
    """This node has mounted the volume at its folders."""
    returned: Mapping[str, int] = frozendict()
    """The inode of the complete copy that `crm unprotect` has made of each folder."""
    compared_ns: int = 0
    """The beginning of the last comparison of an original with its copy on the volume."""
    was_renamed: bool = False
    """This node has got another name, which its host name has to follow (`naming`)."""


def find(name: str) -> Record | None:
    """Return a record. If somebody has deleted it, its copy in memory counts while DRBD still has the volume."""
    if record := _read(file_of(name)):
        return record
    record = _read(_copy_of(name))
    return record if record and presence.exists(resource_file(record.volume)) else None


def _read(file: Path) -> Record | None:
    try:
        stored = json.loads(file.read_bytes())
    except FileNotFoundError:
        return None
    record: Record = known(Record, {**stored, "volume": known(Volume, stored["volume"])})
    return record


def need(name: str) -> Record:
    if (record := find(name)) is None:
        raise StepError(f"it has no record of the volume {name} in {HOME}")
    return record


def every() -> list[Record]:
    names = {each.stem for each in (*presence.glob(HOME, "*.json"), *presence.glob(RUN, "*.record"))}
    return [record for name in sorted(names) if (record := find(name))]


def save(record: Record) -> None:
    HOME.mkdir(0o700, exist_ok=True)
    durable.flush(HOME.parent)
    durable.write(file_of(record.volume.name), json.dumps(asdict(record)), 0o600)
    remember(record)


def remember(record: Record) -> None:
    """Keep a copy in memory. Whoever deletes the folder with a disk's file also deletes the record that leads to it."""
    RUN.mkdir(0o700, exist_ok=True)
    durable.write(_copy_of(record.volume.name), json.dumps(asdict(record)), 0o600)


def drop(name: str) -> None:
    for file in (arrival_file(name), notes_file(name), _copy_of(name), file_of(name)):
        durable.delete(file)


def file_of(name: str) -> Path:
    return HOME / f"{name}.json"


def _copy_of(name: str) -> Path:
    return RUN / f"{name}.record"


def notes_file(name: str) -> Path:
    """Return the file with what this node knows of the two copies (`lineage`)."""
    return HOME / f"{name}.lineage"


def arrival_file(name: str) -> Path:
    return facts.ARRIVALS / name


def resource_file(volume: Volume) -> Path:
    return DRBD / f"{volume.resource}.res"


def tunnel_file(volume: Volume) -> Path:
    """Return the file with the private key. It is beside DRBD's secret, and DRBD reads only files named *.res."""
    return DRBD / f"{volume.resource}.tunnel"


def guard_file(unit: str) -> Path:
    return guard.Guards(SYSTEMD).locate(unit, guard.DATA)


def boot_file(name: str) -> Path:
    return TMPFILES / f"vigil-volume-{name}.conf"
