"""What this node has made for each volume. A record is on the disk before the change that it announces."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path

from agents.common.formats.step_values import known
from agents.common.linux import durable
from agents.runner.host import StepError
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
    returned: Mapping[str, int] = field(default_factory=dict)
    """The inode of the complete copy that `crm unprotect` has made of each folder."""
    compared_ns: int = 0
    """The beginning of the last comparison of an original with its copy on the volume."""


def find(name: str) -> Record | None:
    try:
        stored = json.loads((HOME / f"{name}.json").read_bytes())
    except FileNotFoundError:
        return None
    record: Record = known(Record, {**stored, "volume": known(Volume, stored["volume"])})
    return record


def need(name: str) -> Record:
    if (record := find(name)) is None:
        raise StepError(f"it has no record of the volume {name} in {HOME}")
    return record


def every() -> list[Record]:
    return [record for each in sorted(HOME.glob("*.json")) if (record := find(each.stem))]


def save(record: Record) -> None:
    HOME.mkdir(0o700, exist_ok=True)
    durable.flush(HOME.parent)
    durable.write(HOME / f"{record.volume.name}.json", json.dumps(asdict(record)), 0o600)


def drop(name: str) -> None:
    for file in (arrival_file(name), notes_file(name), HOME / f"{name}.json"):
        durable.delete(file)


def notes_file(name: str) -> Path:
    """Return the file with what this node knows of the two copies (`lineage`)."""
    return HOME / f"{name}.lineage"


def arrival_file(name: str) -> Path:
    return facts.ARRIVALS / name


def resource_file(volume: Volume) -> Path:
    return DRBD / f"{volume.resource}.res"


def guard_file(unit: str) -> Path:
    return SYSTEMD / f"{unit}.d" / "vigil-data.conf"


def boot_file(name: str) -> Path:
    return TMPFILES / f"vigil-volume-{name}.conf"
