"""Answers who can fence a node, in which way, and how long that takes. No I/O.

Theory of operation. `ways_to_fence` is the only answer to this question. The check, health, the rehearsal and the
console differ only in what they know (`Known`), and in which members they take for absent. It plans exactly like the
fencer (`fencing.plan`): the levels or devices in their order, and then the node's own watchdog.

A way counts only if each of its devices works from a member that would survive. So a device that has failed on all
other members does not count, even if it runs well on the node that it is for.

The longest time is the time that the fencer would wait: the loss is noticed after deadtime, the delays pass, and every
step of every round may use its whole time limit on each member. Ways that do not work take their time, too.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum

from crm.core.fencing.configuration import FenceConfiguration
from fencing.devices import Device
from fencing.plan import WATCHDOG, Round, may_reset_itself, repeated, rounds_for
from fencing.power_reports import Said, discredited, said_in_words
from fencing.topology import levels_for


@dataclass(frozen=True, slots=True, kw_only=True)
class Known:
    """Facts about the ways to fence that the configuration does not have. Missing entries are unknown.

    - `hosts`: by device, the nodes that the fencer would use it for
    - `failures`: by device, the members from which it does not work, with the reason
    - `tested`: by device, the members from which it has just answered
    - `deaf`: by device, the members on which no watcher (`vigil-sbd`) reads its messages
    - `says_off`: by device, the nodes that it has called off while they ran
    - `cannot_tell`: by device, the guests that its hosts do not know
    - `watchdog_ms`: by node, the time in which its watchdog resets it; 0 if the others cannot rely on that
    """

    hosts: Mapping[str, frozenset[str]] = frozendict()
    failures: Mapping[str, Mapping[str, str]] = frozendict()
    tested: Mapping[str, frozenset[str]] = frozendict()
    deaf: Mapping[str, tuple[str, ...]] = frozendict()
    watchdog_ms: Mapping[str, int] = frozendict()
    deadtime_ms: int | None = None
    says_off: Mapping[str, Collection[str]] = frozendict()
    cannot_tell: Mapping[str, Collection[str]] = frozendict()

    def wrong_about(self, name: str) -> list[str]:
        """Return the sentences about the devices that were wrong about this node while it ran."""
        kinds = ((Said.OFF, self.says_off), (Said.UNKNOWN, self.cannot_tell))
        return [said_in_words(each, name, said) for said, found in kinds for each in found if name in found[each]]


class Kind(StrEnum):
    DEVICE = "device"
    LEVEL = "level"
    WATCHDOG = "watchdog"


@dataclass(frozen=True, slots=True)
class FenceMethod:
    """One way to fence a node.

    `text`: its steps, for example `scsi off, strip off, then strip on`. `members`: the survivors that can use one of
    its devices. `tested_from`: those from which they have answered; empty unless all devices have. `wait_ms`: how long
    the fencer waits on purpose, for a delay or for the watchdog; None if that is unknown.
    """

    kind: Kind
    text: str
    devices: tuple[str, ...] = ()
    members: tuple[str, ...] = ()
    tested_from: tuple[str, ...] = ()
    wait_ms: int | None = 0


@dataclass(frozen=True, slots=True)
class Span:
    """A part of the time that fencing takes. `longest_ms` is None if it is unknown."""

    what: str
    longest_ms: int | None


@dataclass(frozen=True, slots=True)
class NodeReview:
    """The ways to fence one node.

    `means` are those that work, in the order in which the fencer tries them. `ways` are their texts. `asked`: devices
    that have to be asked whether they can fence the node. `obstacles`: why the other configured ways do not work.
    """

    name: str
    ways: tuple[str, ...]
    spans: tuple[Span, ...]
    asked: tuple[str, ...] = ()
    means: tuple[FenceMethod, ...] = ()
    obstacles: tuple[str, ...] = ()

    @property
    def longest_ms(self) -> int:
        return sum(span.longest_ms or 0 for span in self.spans)

    @property
    def is_out_of_reach(self) -> bool:
        """Whether certainly nothing can fence the node. A device that has to be asked may be able to."""
        return not (self.means or self.asked)

    @property
    def wait_ms(self) -> int:
        """The time that the fencing takes even if each device answers at once."""
        return (self.means[0].wait_ms or 0) if self.means else 0


def ways_to_fence(
    configuration: FenceConfiguration, name: str, known: Known, absent: Collection[str] = ()
) -> NodeReview:
    """Return how the members other than `absent` would fence a node. If there are none, judge the configuration."""
    survivors = configuration.members.difference(absent, (name,))
    devices = {each.id: each for each in configuration.devices if not survivors or survivors - each.barred}
    levels = levels_for(configuration.levels, name, configuration.attributes.get(name, {}))
    rounds, _ = rounds_for(configuration.action, devices, levels, lambda each: _is_for(each, name, known), name)
    delay_ms = devices[rounds[0].steps[0].device].delay_ms(name, 1.0) if rounds else 0

    def obstacle(device: Device) -> str:
        return _obstacle(device, name, survivors, known)

    says_off = [device for device, nodes in known.says_off.items() if name in nodes]
    means: list[FenceMethod] = []
    obstacles: list[str] = []
    for each in rounds:
        used = [devices[step.device] for step in each.steps]
        wrong = [said_in_words(each, name, Said.OFF) for each in discredited(used, says_off)]
        if found := [*filter(None, map(obstacle, used)), *wrong]:
            obstacles += found
        else:
            means.append(_way(Kind.LEVEL if levels else Kind.DEVICE, each, used, survivors, known, delay_ms))
    unknown = [] if levels else [each for each in devices.values() if _has_to_be_asked(each, name, known)]
    obstacles += filter(None, map(obstacle, unknown))

    spans = [Span("its silence is noticed (deadtime)", known.deadtime_ms)]
    if delay_ms:
        spans.append(Span("the device's delay (pcmk_delay_base, pcmk_delay_max)", delay_ms))
    spans += _steps(configuration, devices, rounds, survivors)
    if configuration.watchdog and name not in configuration.remotes and may_reset_itself(configuration.devices, name):
        wait_ms, why_not = _reset_ms(configuration, name, known)
        if why_not:
            obstacles.append(why_not)
        else:
            means.append(FenceMethod(Kind.WATCHDOG, WATCHDOG, wait_ms=wait_ms and wait_ms + delay_ms))
            spans.append(Span("its watchdog resets it", wait_ms))
    return NodeReview(
        name=name,
        ways=tuple(way.text for way in means),
        spans=tuple(spans),
        asked=tuple(each.id for each in unknown if not obstacle(each)),
        means=tuple(means),
        obstacles=tuple(dict.fromkeys(obstacles)),
    )


def _is_for(device: Device, name: str, known: Known) -> bool:
    if device.id not in known.hosts:
        return bool(device.knows(name))
    hosts = {host.lower() for host in known.hosts[device.id]}
    return device.plug(name).lower() in hosts or name.lower() in hosts


def _has_to_be_asked(device: Device, name: str, known: Known) -> bool:
    return device.fences and device.knows(name) is None and device.may_know(name) and device.id not in known.hosts


def _obstacle(device: Device, name: str, survivors: frozenset[str], known: Known) -> str:
    """Return why the survivors cannot fence the node with this device; "" if they can."""
    if name in known.deaf.get(device.id, ()):
        return f"nothing on {name} reads the messages of {device.id}"
    if name in known.cannot_tell.get(device.id, ()):
        return said_in_words(device.id, name, Said.UNKNOWN)
    failures, allowed = known.failures.get(device.id, {}), sorted(survivors - device.barred)
    if not allowed or any(member not in failures for member in allowed):
        return ""
    return f"{device.id} does not work from {', '.join(allowed)}: {failures[allowed[0]]}"


def _way(
    kind: Kind, each: Round, used: list[Device], survivors: frozenset[str], known: Known, delay_ms: int
) -> FenceMethod:
    able = (survivors - device.barred - known.failures.get(device.id, {}).keys() for device in used)
    tested = [survivors & known.tested.get(device.id, frozenset()) for device in used]
    steps = [f"{step.device} {step.action}" for step in each.steps]
    return FenceMethod(
        kind=kind,
        text=", ".join(steps + [f"then {step.device} {step.action}" for step in each.after]),
        devices=tuple(device.id for device in used),
        members=tuple(sorted(set[str]().union(*able))),
        tested_from=tuple(sorted(set[str]().union(*tested))) if all(tested) else (),
        wait_ms=delay_ms,
    )


def _steps(
    configuration: FenceConfiguration, devices: Mapping[str, Device], rounds: list[Round], survivors: frozenset[str]
) -> Iterator[Span]:
    """Yield the time limit of each step, on all members that would try it."""
    attempts = Counter(each.name for each in repeated(rounds, lambda name: len(survivors - devices[name].barred)))
    for each in rounds:
        for step in each.steps:
            times = attempts[each.name]
            limit_ms = devices[step.device].timeout_ms(step.action, configuration.timeout_ms)
            yield Span(f"{step.device} {step.action}{f', in {times} rounds' if times > 1 else ''}", times * limit_ms)


def _reset_ms(configuration: FenceConfiguration, name: str, known: Known) -> tuple[int | None, str]:
    """Return how long the fencer waits for the node's watchdog (None: unknown), or why it cannot rely on it."""
    needed_ms, allowed_ms = known.watchdog_ms.get(name), configuration.watchdog_ms
    if needed_ms is None:
        return allowed_ms or None, ""
    if needed_ms == 0:
        return None, (
            f"the others cannot rely on a watchdog of {name}: that needs an active watchdog on each node, and a quorum "
            f"that only one side can have, by an arbiter, a quorum disk or a third node"
        )
    if 0 < allowed_ms < needed_ms:
        return None, f"fencing-watchdog-timeout is {allowed_ms} ms, and the watchdog of {name} may need {needed_ms} ms"
    return max(needed_ms, allowed_ms), ""
