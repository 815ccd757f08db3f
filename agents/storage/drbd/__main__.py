"""Runs one step: `python -m agents.storage.drbd STEP`. Job and result are JSON on the standard streams."""

import json
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from agents.checks.step_program import serve
from agents.common.linux import durable, presence
from agents.keeper import links
from agents.runner.host import StepError, run
from agents.runner.systemd import guard
from agents.storage.drbd import (
    arrival,
    content,
    disks,
    host,
    jobs,
    lost_file,
    maintenance,
    mounts,
    naming,
    ports,
    records,
    settings,
    tunnel,
)
from agents.storage.drbd.facts import Order, Volume

Answer = Mapping[str, Any] | None


def _guard(order: Order) -> None:
    record, text = records.need(order.name), settings.guard(order.folders)
    records.save(replace(record, units=sorted({*record.units, *order.units}), guarded=True))
    for unit in order.units:
        guard.Guards(records.SYSTEMD).write(unit, text, guard.DATA)
    if not order.units or order.is_for_compose:
        durable.write(records.boot_file(order.name), settings.absence(order.folders))
    run("systemctl", "daemon-reload")


def _unguard(order: Order) -> None:
    record = records.find(order.name)
    units = {*order.units, *(record.units if record else ())}  # The guard outlasts the record of a replaced disk.
    files = [each for each in map(records.guard_file, units) if presence.exists(each)]
    for unit in units:  # A power cut may have left only its folder.
        guard.Guards(records.SYSTEMD).remove(unit, guard.DATA)
    durable.delete(records.boot_file(order.name))
    if files or (record and record.units):
        run("systemctl", "daemon-reload")
    if record and record.guarded:
        records.save(replace(record, units=(), guarded=False))


def _unguard_some(order: Order) -> None:
    """Remove the guards of units whose folders have left the volume."""
    for unit in order.units:
        guard.Guards(records.SYSTEMD).remove(unit, guard.DATA)
    record = records.need(order.name)
    records.save(replace(record, units=[each for each in record.units if each not in order.units]))
    run("systemctl", "daemon-reload")


def _unused(step: Callable[[Order], None], order: Order) -> None:
    """Run a step that gives up a set-up. An old configuration can take a volume for new, but the node knows better."""
    if (record := records.find(order.name)) and record.used:
        raise StepError(f"the volume {order.name} has the service's data; see:  crm help guide/data")
    step(order)


def _tidy(order: Order) -> Answer:
    record = records.need(order.name)
    mounted = mounts.points(record.volume.device)
    for each in (each for each in order.folders if each not in mounted):
        content.set_aside(Path(each))
    content.remove_places(order.name, order.folders)
    changed = {each: content.changed_since(each, record.compared_ns) for each in content.kept_beside(order.folders)}
    return {"kept": [each for each, path in changed.items() if not path], "late": list(filter(None, changed.values()))}


def _put_back(order: Order) -> None:
    if records.find(order.name):  # The record goes only after this step.
        content.put_back(order.name)
        _unguard(order)


def _remove(order: Order, *, with_disk: bool) -> None:
    _unguard(order)
    if record := records.find(order.name):
        disks.remove(record, with_disk=with_disk)


def _reach(order: Order) -> Answer:
    return {"reached": ports.reached(order.addresses, order.port, is_udp=order.is_udp)}


def _make_key(order: Order) -> Answer:
    disks.announce(volume := _volume_in(order))
    return {"key": tunnel.make_key(volume)}


def _volume_in(order: Order) -> Volume:
    if order.volume is None:
        raise ValueError("expected a volume")
    return order.volume


_LOOKS: Final[Mapping[str, Callable[[Order], Answer]]] = {
    "listen": lambda order: ports.listen(order.addresses, order.port, is_udp=order.is_udp),
    "reach": _reach,
    "hang_up": lambda order: ports.hang_up(order.addresses, order.port, is_udp=order.is_udp),
    "knock": lambda order: {"passes": tunnel.passes(_volume_in(order))},
    "measure": lambda order: asdict(maintenance.measure(order.name)),
    "progress": lambda order: asdict(jobs.progress(order.name)),
}
_CHANGES: Final[Mapping[str, Callable[[Order], Answer]]] = {
    "cancel": lost_file.drop_unfinished,
    "make_key": _make_key,
    "tunnel": lambda order: tunnel.link(_volume_in(order), order.peer_key),
    "drop_tunnel": lambda order: tunnel.drop_unused(records.need(order.name).volume),
    "rename_peer": naming.rename_peer,
    "join": lambda order: disks.join(records.need(order.name).volume),
    "format": lambda order: disks.make_file_system(records.need(order.name).volume),
    "guard": _guard,
    "unguard": partial(_unused, _unguard),
    "tidy": _tidy,
    "drop_copies": content.drop_copies,
    "put_back": _put_back,
    "let_go": content.let_go,
    "put_back_some": content.put_back_some,
    "unguard_some": _unguard_some,
    "remove": partial(_remove, with_disk=False),
    "drop_disk": lambda order: disks.remove(records.need(order.name), with_disk=False),
    "enlarge": maintenance.enlarge,
    "connect": maintenance.connect,
    "reconnect": maintenance.request_differences,
    "discard": lambda order: maintenance.reconnect(order, "--discard-my-data"),
    "check_whole": arrival.check_whole,
    "serve_alone": arrival.serve_alone,
    "destroy": partial(_unused, partial(_remove, with_disk=True)),
}
_JOBS: Final[Mapping[str, Callable[[Order, jobs.Tell], None]]] = {
    "grow": maintenance.grow,
    "compare": maintenance.compare,
    "fsck": maintenance.repair_file_system,
    "save_file": lost_file.save,
    "copy_in": partial(content.copy_in, last=False),
    "finish_in": partial(content.copy_in, last=True),
    "copy_out": partial(content.copy_out, last=False),
    "finish_out": partial(content.copy_out, last=True),
}


def _read_links(resolved: str) -> links.Hosts:
    return links.hosts_in(json.loads(Path(resolved).read_bytes()))


def perform(step: str, job: Mapping[str, Any]) -> Mapping[str, Any]:
    order = Order.of(job["order"])
    if step == "inspect":
        return asdict(host.inspect(order, job["commands"], _read_links(job["resolved"])))
    if step in _LOOKS:
        return _LOOKS[step](order) or {}
    if step in _JOBS:
        return asdict(jobs.start(order.name, partial(_JOBS[step], order)))
    if step in ("create", "pair"):
        given = _volume_in(order), job["password"], job["commands"]
        work = partial(disks.create, *given) if step == "create" else lambda _: disks.pair(*given)
        return asdict(jobs.start(order.name, work))
    with jobs.alone(order.name):
        content.thaw(order.name)  # Each change follows the end of a way back, or gives it up.
        return _CHANGES[step](order) or {}


if __name__ == "__main__":
    serve(perform, StepError)
