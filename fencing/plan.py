"""Plans which devices act on a node in which order, to fence or unfence it.

Theory of operation. A plan is a list of rounds. All steps of a round must succeed together, and rounds are tried in
order until one succeeds. With a topology, a round is a level. Otherwise it is one device that can fence the node,
sorted by priority.

The meaning of "reboot" follows Pacemaker and the interface of fence agents. A device that cannot reboot only switches
off. Such a device may only cut the node off from its storage or network. If it were switched on again, a node that
counts as dead could write. Devices that act together all switch off first. Then only those get an `on` that are known
to switch power (`fencing.power`).

To unfence a node (`on`), all devices that unfence must succeed, and no others are used. If there are no such devices,
`on` switches the node on, because an administrator has requested this.

A topology sets the order of devices, not the nodes that they can fence. If a device names its nodes (`pcmk_host_list`,
`pcmk_host_map`) without this one, it would switch another machine, and the lost node would count as off. So its level
is left out.

Some devices end no node. They only support the others of their level (`fencing.devices.COMPANIONS`), so they never make
a round of their own.

The member that is best placed to reach a device tries a round first. After all rounds have failed, the next members try
them. The devices of a level may each need another member.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from agents.types import SELF_FENCING
from fencing.devices import Device
from fencing.types import FenceAction

WATCHDOG: Final = "watchdog"
"""Name of the device in the history and in topologies when a node resets itself."""


@dataclass(frozen=True, slots=True)
class Step:
    device: str
    action: FenceAction


@dataclass(frozen=True, slots=True)
class Round:
    """A set of steps that must all succeed.

    `steps` confirm the request together. No request waits for the steps in `after`. `nth`: which of the possible
    members runs the agents.
    """

    name: str
    steps: tuple[Step, ...]
    after: tuple[Step, ...] = ()
    nth: int = 0
    divided: bool = False
    """Whether this is the reboot of one device, which `off` confirms."""


def rounds_for(
    action: FenceAction,
    devices: Mapping[str, Device],
    levels: Sequence[tuple[str, ...]],
    able: Callable[[Device], bool],
    target: str = "",
) -> tuple[list[Round], list[str]]:
    """Return the rounds, and the problems of levels that are left out.

    `able`: whether a device can act on the target.
    """
    if action is FenceAction.ON:
        keepers = sorted(device.id for device in devices.values() if device.unfences and able(device))
        if keepers:
            return [Round("unfencing", tuple(Step(name, action) for name in keepers))], []
    if not levels:
        chosen = [device for device in devices.values() if device.fences and able(device) and _does(device, action)]
        chosen.sort(key=lambda device: (-device.priority, device.id))
        return [_round(device.id, (device,), action) for device in chosen], []
    rounds, problems = [], []
    for number, names in enumerate(levels, 1):
        if all(_is_watchdog(name, devices) for name in names):
            continue  # the node's own watchdog always comes last, if the cluster may rely on it
        missing = [name for name in names if name not in devices]
        strange = strangers(names, devices, target)
        if missing:
            problems.append(f"level {number} names {', '.join(missing)}, which does not exist")
        elif strange:
            problems.append(f"level {number} names {', '.join(strange)}, which is not for {target} (pcmk_host_list)")
        elif not any(devices[name].fences for name in names):
            problems.append(f"level {number} has no device that ends a node, only {', '.join(names)}")
        else:
            rounds.append(_round(f"level {number}", [devices[name] for name in names], action))
    return rounds, problems


def _is_watchdog(name: str, devices: Mapping[str, Device]) -> bool:
    device = devices.get(name)
    return name == WATCHDOG if device is None else device.agent.type == SELF_FENCING


def may_reset_itself(devices: Iterable[Device], target: str) -> bool:
    """Return whether the devices let the cluster rely on the target's watchdog.

    If devices with `fence_watchdog` are configured, this depends on their lists of nodes. Otherwise the result is True.
    """
    standins = [device for device in devices if device.agent.type == SELF_FENCING]
    return not standins or any(device.knows(target) is not False for device in standins)


def strangers(names: Sequence[str], devices: Mapping[str, Device], target: str) -> list[str]:
    """Return the devices of a level that are only for other nodes."""
    return [name for name in names if target and name in devices and devices[name].knows(target) is False]


def repeated(rounds: Sequence[Round], members: Callable[[str], int]) -> list[Round]:
    """Return each round once, and once more for each further member that may run one of its devices.

    `members`: number of such members, by device. Each failure of a round rules out one member for one device.
    """
    widest = [1 + sum(max(0, members(step.device) - 1) for step in each.steps) for each in rounds]
    return [
        replace(each, nth=nth)
        for nth in range(max([1, *widest]))
        for each, width in zip(rounds, widest, strict=True)
        if nth < max(1, width)
    ]


def divided(reboot: Round, *, on_again: bool = True) -> Round:
    """Return the reboot of one device as `off` and then `on`, so that no request waits for the `on`.

    `on_again` False: the device is not known to switch power, and gets only the `off`.
    """
    (step,) = reboot.steps
    off, on = (Step(step.device, action) for action in (FenceAction.OFF, FenceAction.ON))
    return replace(reboot, steps=(off,), after=(on,) if on_again else (), divided=True)


def _does(device: Device, action: FenceAction) -> bool:
    return action is not FenceAction.ON or device.supports("on")


def _round(name: str, devices: Sequence[Device], action: FenceAction) -> Round:
    if action is not FenceAction.REBOOT:
        return Round(name, tuple(Step(device.id, action) for device in devices if _does(device, action)))
    if len(devices) == 1:
        (device,) = devices
        return Round(name, (Step(device.id, action if device.supports("reboot") else FenceAction.OFF),))
    again = [device for device in devices if device.switches_on_again]
    return Round(
        name,
        tuple(Step(device.id, FenceAction.OFF) for device in devices),
        tuple(Step(device.id, FenceAction.ON) for device in again),
    )
