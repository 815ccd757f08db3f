"""A node's part when a copy leaves and returns: `python -m agents.storage.drbd.arrival STEP`. `lineage` has the rules.

The daemon runs these steps around the start and the stop of DRBD. A resource that is no volume gets empty answers.
"""

import fcntl
import hashlib
import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, replace
from typing import Any, Final

from agents.checks.step_program import serve
from agents.common.formats.step_values import known
from agents.common.linux import durable
from agents.runner.host import StepError, run
from agents.storage.drbd import disks, file_system, maintenance, naming, records, tunnel
from agents.storage.drbd.facts import Order, Volume
from agents.storage.drbd.lineage import Disk, Fate, Side
from agents.storage.drbd.settings import FENCING

Job = Mapping[str, Any]
_ROLE_BIT: Final = 1
"""The lowest bit of a generation only says that its node was the primary."""
_LATER_FLAGS_OF_8: Final = 4


def check_whole(order: Order) -> None:
    """Raise StepError unless this copy could serve alone."""
    volume = records.need(order.name).volume
    state = maintenance.read_state(volume)
    if state.is_connected:
        raise StepError(f"the volume {order.name} is connected to its peer again")
    if (disk := state.disk) not in ("UpToDate", "Consistent", "Outdated"):
        raise StepError(f"its copy of the volume {order.name} is not complete (DRBD's state: {disk or 'down'})")


def serve_alone(order: Order) -> None:
    """Make this copy the current one, although the absent peer may have a newer one. A person has asked for that."""
    check_whole(order)
    volume = records.need(order.name).volume
    state = maintenance.read_state(volume)
    # A copy with changes of its own has parted earlier. A repeated call must keep that point.
    if not state.is_primary and not (found := _read_disk(volume)).has_parted:
        _note(volume, fork=asdict(found))
    if state.disk == "UpToDate":
        with suppress(StepError):  # A call that was killed may have left the fencing off. DRBD 9 refuses the option.
            _set_fencing(volume, FENCING)
    elif not (state.disk == "Consistent" and _promote_unfenced(volume)):
        run("drbdadm", "primary", "--force", volume.resource)
        run("drbdadm", "secondary", volume.resource)  # The cluster promotes it.


def _promote_unfenced(volume: Volume) -> bool:
    """Make a consistent disk up to date without force. Return False with DRBD 9, which has no such option of a disk.

    With force, DRBD 8.4 begins two generations and forgets the common one. The peer would return to a split brain.
    Without force it asks the handler, which refuses a disk that is not up to date.
    """
    try:
        _set_fencing(volume, "dont-care")
    except StepError:
        return False
    try:
        run("drbdadm", "primary", volume.resource)
        run("drbdadm", "secondary", volume.resource)
    finally:
        _set_fencing(volume, FENCING)
    return True


def _set_fencing(volume: Volume, policy: str) -> None:
    run("drbdadm", "disk-options", f"--fencing={policy}", volume.resource)


def _look(volume: Volume, _: Job) -> Job:
    state, notes = maintenance.read_state(volume), _read_notes(volume)
    disk = _read_disk(volume, is_busy=state.is_primary or state.is_connected)
    # DRBD forgets the role of a crashed primary when it attaches the disk.
    arrived = _read_arrival(volume) if state.resources else disk
    if arrived and arrived.generation == disk.generation:
        disk = replace(disk, may_be_source=disk.may_be_source or arrived.may_be_source)
    side = Side(
        disk,
        is_primary=state.is_primary,
        is_connected=state.is_connected,
        arrived=arrived.fingerprint if arrived else "",
        peer_left=notes.get("peer_left", ""),
        fork=notes.get("fork") and known(Disk, notes["fork"]),
    )
    return {**asdict(side), "peers": list(volume.addresses)}


def _arrive(volume: Volume, job: Job) -> Job:
    """Note the disk with which DRBD is about to start. The note stays until that start has been judged."""
    tunnel.mend(volume)
    if not maintenance.read_state(volume).resources:
        run("modprobe", "drbd")
        records.RUN.mkdir(0o700, exist_ok=True)
        records.remember(records.need(volume.name))
        durable.write(records.arrival_file(volume.name), json.dumps(asdict(_read_disk(volume))))
    return _look(volume, job)


def _meet(volume: Volume, job: Job) -> Job:
    """Carry out this copy's fate. The peer's fingerprint is used up, because its disk changes from now on."""
    records.RUN.mkdir(0o700, exist_ok=True)
    with (records.RUN / f"{volume.name}.meeting").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Both nodes may ask for it at once.
        if (fate := Fate(job["fate"])) in (Fate.COPY, Fate.SPLIT):
            _give_way(volume, fate)
        _note(volume, peer_left="")
        durable.delete(records.arrival_file(volume.name))
    return {}


def _give_way(volume: Volume, fate: Fate) -> None:
    """Change DRBD's metadata, so that its handshake does not overwrite the wrong copy."""
    state, device = maintenance.read_state(volume), f"{volume.resource}/0"
    if state.is_primary or state.is_connected:
        raise StepError(f"DRBD has connected or promoted the volume {volume.name} meanwhile")
    if not state.resources:
        run("drbdadm", "new-resource", volume.resource)
    if not state.devices:
        run("drbdadm", "new-minor", device)
    if not state.connections and disks.is_version_9():  # It invalidates no disk without a peer (exit code 11).
        run("drbdadm", "new-peer", volume.resource)
    if state.disk in ("", "Diskless"):
        run("drbdadm", "attach", device)
    if fate is Fate.COPY and state.disk != "Inconsistent":
        run("drbdadm", "invalidate", device)
    elif fate is Fate.SPLIT:  # With a generation of its own, DRBD reports a split brain, and overwrites neither copy.
        with suppress(StepError):
            run("drbdadm", "disconnect", volume.resource)
        run("drbdadm", "new-current-uuid", device)


def _mend(volume: Volume, _: Job) -> Job:
    tunnel.mend(volume)
    return {}


def _follow_name(volume: Volume, job: Job) -> Job:
    naming.follow(records.need(volume.name), job["node"], job["members"])
    return {}


def _note_peer(volume: Volume, job: Job) -> Job:
    _note(volume, peer_left=str(job["fingerprint"]))
    return {}


def _prove(volume: Volume, _: Job) -> Job:
    """Compare all blocks with those of the primary, and fetch those that differ. Raise StepError."""
    state = maintenance.read_state(volume)
    if not state.is_peer_primary or not state.is_in_step:
        return {"proven": False}
    generation = _read_disk(volume, is_busy=True).generation
    maintenance.compare(Order(volume.name), lambda *_: None)
    # The primary begins a new generation whenever the connection ends, however briefly.
    if _read_disk(volume, is_busy=True).generation != generation:
        raise StepError("the connection has ended during the comparison")
    if differing := maintenance.read_state(volume).out_of_sync_bytes:
        maintenance.fetch_differences(Order(volume.name))
    return {"proven": True, "differing_bytes": differing}


def _read_disk(volume: Volume, *, is_busy: bool = False) -> Disk:
    """Read DRBD's metadata, and the journal unless DRBD may write to it. Both versions of DRBD begin the line alike."""
    line = _read_generations(volume).rpartition("\n")[2]
    if not (found := re.match(r"(\w{16}):(\w{16}):(\w{16}):(\w{16}):([01])((?::[01]){6,})", line)):
        raise StepError(f"expected DRBD's generation ids of the volume {volume.name}, not {line!r}")
    current, bitmap, *history = (int(each, 16) for each in found.groups()[:4])
    commit = file_system.last_commit(volume.disk) if found[5] == "1" and not is_busy else None
    return Disk(
        generation=current & ~_ROLE_BIT,
        ancestors=[each & ~_ROLE_BIT for each in (bitmap, *history) if each],
        commit=commit,
        may_be_source=bool(bitmap or current & _ROLE_BIT) or was_primary(found[6]),
        has_parted=bool(bitmap),
        fingerprint=hashlib.sha256(f"{line} {commit}".encode()).hexdigest(),
    )


def _read_generations(volume: Volume) -> str:
    with suppress(StepError):
        return run("drbdadm", "get-gi", f"{volume.resource}/0")
    # A disk that has grown has its metadata at its former end. DRBD's start would move them, too.
    run("drbdadm", "check-resize", volume.resource)
    return run("drbdadm", "get-gi", f"{volume.resource}/0")


def was_primary(flags: str) -> bool:
    """Return whether get-gi's flags after "consistent" say "primary" or "crashed primary" (drbdmeta(8), show-gi).

    After a promotion beside a connected peer, only these say so on the disk. DRBD 9 has more flags, in another order.
    """
    _, primary, *others = flags.lstrip(":").split(":")
    return "1" in (primary, others[-1] if len(others) == _LATER_FLAGS_OF_8 else others[0])


def _read_arrival(volume: Volume) -> Disk | None:
    with suppress(FileNotFoundError):
        found: Disk = known(Disk, json.loads(records.arrival_file(volume.name).read_bytes()))
        return found
    return None


def _read_notes(volume: Volume) -> dict[str, Any]:
    with suppress(FileNotFoundError):
        return dict(json.loads(records.notes_file(volume.name).read_bytes()))
    return {}


def _note(volume: Volume, **values: object) -> None:
    if (notes := _read_notes(volume)) != notes | values:
        records.HOME.mkdir(0o700, exist_ok=True)
        durable.write(records.notes_file(volume.name), json.dumps(notes | values), 0o600)


_STEPS: Final[Mapping[str, Callable[[Volume, Job], Job]]] = {
    "look": _look,
    "arrive": _arrive,
    "meet": _meet,
    "note_peer": _note_peer,
    "prove": _prove,
    "mend": _mend,
    "follow_name": _follow_name,
}


def perform(step: str, job: Job) -> Job:
    record = records.find(Order(job["name"]).name)
    if record is None or record.stage != records.Stage.MADE:
        return {}
    return _STEPS[step](record.volume, job)


if __name__ == "__main__":
    serve(perform, StepError)
