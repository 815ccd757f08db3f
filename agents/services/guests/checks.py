"""The lasting conditions of virtual machines and containers."""

import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import PurePath
from typing import Final
from xml.etree import ElementTree

from agents.checks.check import Check, Result, stamps
from agents.checks.problem import HostProblem, Unmet, missing
from agents.common.foreign_text import command_line
from agents.sdk.errors import AgentFailure
from agents.services.guests import containers, machines, run_line
from agents.services.guests.definition import Definition
from agents.services.guests.domain import RUN, Domain, Phase
from agents.services.guests.facts import CONTAINER, LOCAL, MACHINE, MISSING, Fitness, Order
from agents.services.guests.programs import TooSlow

_PAUSES: Final = {
    Phase.SUSPENDED: "somebody has paused it",
    Phase.NO_DISK: "an error of a disk has paused it",
    Phase.CRASHED: "its kernel has crashed",
    Phase.HUNG: "its watchdog has paused it",
    Phase.STALLED: "libvirt has paused it",
    Phase.TORN: "its migration by post-copy has failed",
    Phase.LEFT: "it is paused after a migration",
}


def machine(check: Check) -> Result:
    order = Order(MACHINE, check.given["parameters"], check.given["peers"])
    found = _fitness(machines.check, replace(order, peers=())) if order.parameters.get("definition") else Fitness()
    result, live = _of_host(found), check.given["live"]
    provided = [path for path in found.storage if _is_provided(check, path)]
    disks = {path: text for path, text in found.storage.items() if path not in provided and text != MISSING}
    obstacles = [
        HostProblem(Unmet.NOT_SHARED, f"{path} is on a local disk", "mount the shared storage", path=path)
        for path, text in disks.items()
        if text == LOCAL
    ]
    if Definition(order.name).starts_at_boot:
        cause = f"libvirt starts {order.name} at boot, so it can run on two nodes"
        obstacles.append(
            HostProblem(
                Unmet.STARTS_ITSELF, cause, "end that", command_line(("virsh", "autostart", "--disable", order.name))
            )
        )
    if live and check.given["active"] and not found.obstacles:
        obstacles += (HostProblem(Unmet.NO_MIGRATION, text) for text in found.immobile)
        obstacles += (HostProblem(Unmet.NO_MIGRATION, text, about=peer) for peer, text in machines.closed_ways(order))
    shared = {f"the storage of {path}": text for path, text in disks.items() if text != LOCAL}
    return replace(
        result,
        obstacles=(*result.obstacles, *obstacles),
        written=_local_firmware(check, found),
        observed_s=_observed_s(check, found),
        shared=shared | ({"the processor": found.processor} if live else {}),
        stamps={**result.stamps, **stamps("/etc/libvirt/qemu/autostart", "/etc/libvirt/qemu/networks/autostart")},
    )


def _is_provided(check: Check, path: str) -> bool:
    return any(map(PurePath(path).is_relative_to, check.given["provided"]))


def _local_firmware(check: Check, found: Fitness) -> list[str]:
    if not check.given["active"] or check.given.get("cloned"):
        return []
    return [path for path, text in found.firmware.items() if text == LOCAL and not _is_provided(check, path)]


def _observed_s(check: Check, found: Fitness) -> int | None:
    """Return None if the places of the last check still count. Otherwise the definition has named all at once."""
    return 0 if check.given["active"] and (found.firmware or not found.obstacles) else None


def domain(check: Check) -> Result:
    """Inspect a machine of VirtualDomain. That agent takes each paused guest for running."""
    config = check.given["config"]
    try:
        name = (ElementTree.parse(config).findtext("name") or "").strip()
    except FileNotFoundError:
        return Result([missing(check.subject, "file", config)])
    except (ElementTree.ParseError, IsADirectoryError) as error:
        return Result([HostProblem(Unmet.PATH_UNUSABLE, f"{config} is not the XML of a machine: {error}", path=config)])
    watched = stamps(config, RUN / f"{name}.xml")
    if why := check.given["active"] and _PAUSES.get(Domain(name).phase()):
        cause, resume = f"the guest does not run, because {why}", command_line(("virsh", "resume", name))
        remedy = "restart the resource, or repair the cause and resume the guest"
        return Result([HostProblem(Unmet.GUEST_PAUSED, cause, remedy, resume)], stamps=watched)
    return Result(stamps=watched)


def container(check: Check) -> Result:
    order = Order(CONTAINER, check.given["parameters"])
    found = _fitness(containers.check, order)
    options, _ = run_line.parse(shlex.split(order.parameters.get("options", "")))
    result = replace(_of_host(found), shared={"the image": found.image[:12]}, listens=list(run_line.tcp_ports(options)))
    if check.given.get("cloned"):  # Each copy has its own data.
        return result
    places, age_s = containers.observe(order.name)
    return replace(result, written=places, observed_s=age_s, writers=[order.name])


def _fitness(inspect: Callable[[Order], Fitness], order: Order) -> Fitness:
    try:
        return inspect(order)
    except TooSlow:
        raise
    except AgentFailure as failure:
        return Fitness(obstacles=[HostProblem(Unmet.HOST_UNFIT, str(failure))])


def _of_host(found: Fitness) -> Result:
    return Result(
        (*found.obstacles, *found.missing_paths),
        folders=[each for each in found.storage if each.startswith("/") and not each.startswith("/dev/")],
        stamps=stamps(*found.storage, *found.readable),
    )
