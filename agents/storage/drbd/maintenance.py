"""Looks after a volume that serves: measures it, lets it grow, compares its copies, and connects them again.

Each function can be repeated after a power cut. None writes to the volume past DRBD and the file system's own tools.
"""

import re
import shutil
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.common.linux.drbd_events import Events
from agents.common.process.waiting import wait_until
from agents.runner.host import StepError, run
from agents.storage.drbd import content, disks, file_system, lost_file, mounts, records, tunnel
from agents.storage.drbd.facts import Gauge, Order, Room, Volume, with_metadata
from agents.storage.drbd.jobs import Tell

RESIZE_S: Final = 120
"""Time for the peer to learn the new size."""
_LOOK_AGAIN_S: Final = 0.5


def measure(name: str) -> Gauge:
    if (record := records.find(name)) is None:
        return Gauge()
    volume = record.volume
    found = Gauge(volume, _events(volume), disks.size_of(volume.disk), _device_bytes(volume), _spare_bytes(volume))
    is_damaged = Events.of(volume.resource, found.events).is_primary and file_system.has_errors(volume.device)
    found = replace(
        found,
        is_damaged=is_damaged,
        has_failed_check=presence.exists(file_system.refusal_file(name)),
        has_lost_file=lost_file.is_lost(volume),
        bypasses_tunnel=tunnel.is_bypassed(volume),
    )
    if str(root := content.root_of(name)) not in mounts.points(volume.device):
        return found
    with suppress(OSError):  # The file system may have failed.
        usage = shutil.disk_usage(root)
        return replace(found, used_bytes=usage.used, free_bytes=usage.free)
    return found


def enlarge(order: Order) -> None:
    """Enlarge the disk below DRBD. DRBD's metadata stay in their place until `grow`."""
    record = records.need(order.name)
    disks.note_size(record.volume)
    disks.enlarge(record.volume, order.size_bytes)
    records.save(replace(record, volume=replace(record.volume, size_bytes=disks.size_of(record.volume.disk))))


def grow(order: Order, _: Tell) -> None:
    """Let DRBD and the mounted file system fill the enlarged disks."""
    volume = records.need(order.name).volume
    content.enter(order.name)
    run("drbdadm", "resize", volume.resource)
    if not wait_until(lambda: with_metadata(_device_bytes(volume)) >= order.size_bytes, RESIZE_S, _LOOK_AGAIN_S):
        raise StepError("DRBD has not taken the new size; dmesg says why")
    run("resize2fs", volume.device)


def compare(order: Order, tell: Tell) -> None:
    """Let DRBD compare all blocks with the peer's. It counts those that differ as out of sync."""
    volume = records.need(order.name).volume
    if not _flow(volume).startswith("Verify"):
        run("drbdadm", "--", "--start=0", "verify", volume.resource)
    while (flow := _flow(volume)).startswith("Verify"):
        tell("compared", int(_device_bytes(volume) * _compared_percent(volume) / 100))
        time.sleep(_LOOK_AGAIN_S)
    if flow != "Established":
        raise StepError("the connection has ended during the comparison")


def connect(order: Order) -> None:
    """Attach the disk, and connect to the peer, as far as that is not so."""
    records.save(record := records.need(order.name))  # Somebody may have deleted it.
    volume = record.volume
    disks.provide(volume)
    tunnel.mend(volume)
    run("drbdadm", "adjust", volume.resource)


def reconnect(order: Order, *options: str) -> None:
    """Connect anew. Raise StepError on the primary."""
    volume = records.need(order.name).volume
    if read_state(volume).is_primary:
        raise StepError(f"it serves the volume {order.name}, so it keeps its data")
    with suppress(StepError):  # DRBD may have given up the connection.
        run("drbdadm", "disconnect", volume.resource)
    run("drbdadm", "connect", *options, volume.resource)


def request_differences(order: Order) -> None:
    """Let the primary send its blocks where a comparison has found other ones.

    DRBD 8.4 does that when it connects. Most releases of version 9 do not while both have the same generation, so they
    need the order that drbdsetup(8) names under `verify`.
    """
    volume = records.need(order.name).volume
    state = read_state(volume)
    if not disks.is_version_9() or state.is_primary or not state.is_connected:
        reconnect(order)
    elif state.is_peer_primary and state.is_in_step:
        run("drbdadm", "--", "--reset-bitmap=no", "invalidate", f"{volume.resource}/0")
    elif state.is_up_to_date:  # Otherwise it fetches already. The order could give up the only good copy.
        raise StepError(f"its peer does not serve the volume {order.name} from a current copy")


def fetch_differences(order: Order) -> None:
    """Get the primary's blocks where a comparison has found other ones. Raise StepError if DRBD does not go on."""
    volume = records.need(order.name).volume
    request_differences(order)
    deadline = time.monotonic() + disks.CONNECT_S
    while not (state := read_state(volume)).is_in_step or state.out_of_sync_bytes:
        if state.of_peer("replication").endswith(("SyncTarget", "SyncT")):
            deadline = time.monotonic() + disks.CONNECT_S
        if time.monotonic() > deadline:
            raise StepError("DRBD does not fetch the blocks that differ; dmesg says why")
        time.sleep(_LOOK_AGAIN_S)


def repair_file_system(order: Order, _: Tell) -> None:
    """Make each repair that e2fsck proposes. A person has agreed, and the cluster keeps the volume unmounted."""
    volume = records.need(order.name).volume
    if mounts.is_held(volume.device):
        raise StepError(f"the volume {order.name} is still mounted")
    file_system.check(volume.device, at_any_cost=True)


def _events(volume: Volume) -> str:
    with suppress(OSError, StepError):
        return run("drbdsetup", "events2", "--now", "--statistics", volume.resource)
    return ""


def read_state(volume: Volume) -> Events:
    return Events.of(volume.resource, _events(volume))


def _flow(volume: Volume) -> str:
    return read_state(volume).of_peer("replication")


def _compared_percent(volume: Volume) -> float:
    """DRBD 9 has it in its events, and DRBD 8.4 in /proc."""
    own = re.search(rf"(?ms)^ *{volume.minor}: .*?(?=^ *\d+: |\Z)", Path("/proc/drbd").read_text(encoding="ascii"))
    if own is None:
        return float(read_state(volume).of_peer("done") or 0)
    found = re.search(r"verified: *([\d.]+)", own[0])
    return float(found[1]) if found else 0


def _device_bytes(volume: Volume) -> int:
    with suppress(FileNotFoundError):
        return 512 * int(Path("/sys/block", Path(volume.device).name, "size").read_text(encoding="ascii"))
    return 0


def _spare_bytes(volume: Volume) -> int:
    with suppress(OSError, StepError):
        if volume.room == Room.LVM:
            return int(run("vgs", "--noheadings", "--units=b", "--nosuffix", "--options", "vg_free", volume.place))
        if volume.room == Room.FILE:
            return shutil.disk_usage(records.HOME if presence.exists(records.HOME) else records.HOME.parent).free
    return 0
