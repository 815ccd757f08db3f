"""Finds problems of a cluster's fencing before a node has to be fenced.

Theory of operation. `review` gets the configuration and facts about the devices (`Facts`). The result has the ways to
fence each node (`crm.core.fencing.fence_methods`), and the findings. An error means that a node could not be fenced, or
that the cluster would wrongly treat it as fenced. A warning means a problem that appears only in some situations.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from agents.types import AgentId
from crm.core.fencing.configuration import FenceConfiguration
from crm.core.fencing.fence_methods import Kind, Known, NodeReview, ways_to_fence
from fencing import sbd
from fencing.checks import early
from fencing.devices import COMPANIONS, POWERLESS, AgentAbilities, Device
from fencing.plan import strangers
from fencing.topology import levels_for
from fencing.types import FenceAction

PERSON: Final = "meatware"
SHORTEST_MS: Final = 5_000
"""Time limit below which hardly any device can log in and switch."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts(Known):
    """Facts about fencing that the configuration does not have. Mappings are by device; missing entries are unknown.

    - `monitor_ms`: the interval of a device's monitor, 0 for none
    - `running`: the node where a device runs, "" for none
    - `silent`: why an agent returns no metadata here
    - `needed_ms`: the least time for a device's actions
    - `registered`: devices and levels that are not in the configuration
    - `disk`: the problem of the quorum disk
    - `virtual`: this node is a virtual machine
    - `duel`: both halves of an even split may fence
    - `returns`: a node that starts alone may fence too
    - `delayed`: there is a `priority-fencing-delay`
    - `absent`: members that cannot run a fence agent
    """

    enabled: bool = True
    monitor_ms: Mapping[str, int] = frozendict()
    running: Mapping[str, str] = frozendict()
    silent: Mapping[AgentId, str] = frozendict()
    needed_ms: Mapping[str, int] = frozendict()
    registered: tuple[str, ...] = ()
    disk: str = ""
    virtual: bool = False
    duel: bool = False
    returns: bool = False
    delayed: bool = False
    absent: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem of the cluster's fencing.

    `severity`: error or warning. `subject`: the device or the node; empty for the whole cluster.
    """

    severity: str
    code: str
    subject: str
    text: str


@dataclass(frozen=True, slots=True)
class Review:
    devices: tuple[Device, ...]
    nodes: tuple[NodeReview, ...]
    findings: tuple[Finding, ...]

    @property
    def good(self) -> bool:
        return not any(finding.severity == "error" for finding in self.findings)


def review(configuration: FenceConfiguration, facts: Facts) -> Review:
    """Return the problems of a cluster's fencing, and how each node would be fenced."""
    nodes = tuple(ways_to_fence(configuration, name, facts, facts.absent) for name in sorted(configuration.attributes))
    findings = [
        *_cluster(configuration, facts, nodes),
        *(finding for device in configuration.devices for finding in _device(configuration, facts, device)),
        *(finding for node in nodes for finding in _of_node(configuration, facts, node)),
    ]
    findings.sort(key=lambda finding: finding.severity != "error")
    return Review(configuration.devices, nodes, tuple(findings))


def out_of_reach(configuration: FenceConfiguration, absent: Collection[str] = ()) -> list[str]:
    """Return the nodes that certainly neither a device nor their own watchdog can fence.

    `absent`: members that cannot run a fence agent. A device that has to be asked may be able to fence each node.
    """
    names, known = sorted(configuration.attributes), Known()
    return [name for name in names if ways_to_fence(configuration, name, known, absent).is_out_of_reach]


# --- nodes ------------------------------------------------------------------------------------------------------------


def _of_node(configuration: FenceConfiguration, facts: Facts, node: NodeReview) -> Iterator[Finding]:
    agents = {device.id: device.agent.type for device in configuration.devices}
    if not facts.enabled or not (configuration.devices or configuration.watchdog):
        return
    if node.is_out_of_reach:
        why = f" ({'; '.join(node.obstacles)})" if node.obstacles else ""
        text = f"no device can fence {node.name}: when it is lost, its resources stay away{why}"
        yield Finding("error", "no-device", node.name, text)
    elif not node.means:
        text = f"whether {node.name} can be fenced is known to {', '.join(node.asked)} only, and could not be asked"
        yield Finding("warning", "unknown", node.name, text)
    elif node.means[0].kind is Kind.WATCHDOG and node.name not in facts.watchdog_ms:
        text = f"only its watchdog can fence {node.name}, and only a running cluster knows whether it can rely on that"
        yield Finding("warning", "unknown", node.name, text)
    elif all(way.devices and agents[way.devices[0]] == PERSON for way in node.means):
        text = f"only a person can fence {node.name}: until one comes, its resources stay away"
        yield Finding("warning", "person", node.name, text)
    for names in levels_for(configuration.levels, node.name, configuration.attributes[node.name]):
        missing = [name for name in names if name not in agents]
        if missing:
            text = f"a level for {node.name} names {', '.join(missing)}, which does not exist or is disabled"
            yield Finding("error", "missing-device", node.name, text)
        strange = strangers(names, {device.id: device for device in configuration.devices}, node.name)
        if strange:
            text = (
                f"a level for {node.name} names {', '.join(strange)}, which is for other nodes only (pcmk_host_list): "
                f"it is left out"
            )
            yield Finding("error", "strange-device", node.name, text)


# --- devices ----------------------------------------------------------------------------------------------------------


def _device(configuration: FenceConfiguration, facts: Facts, device: Device) -> Iterator[Finding]:
    silent = facts.silent.get(device.agent)
    if silent:
        yield Finding("error", "agent", device.id, f"{device.id} cannot be used from here: {silent}")
    if device.agent.type in POWERLESS:
        yield Finding("error", "powerless", device.id, f"{device.id} {POWERLESS[device.agent.type]}")
    if device.agent.type in COMPANIONS and not _supports_another(configuration, device):
        text = (
            f"{device.id} fences nobody, it {COMPANIONS[device.agent.type]}: "
            f"name it in a fencing level together with a "
            "device that fences (crm configure fencing_topology)"
        )
        yield Finding("error", "companion", device.id, text)
    if facts.monitor_ms.get(device.id) == 0:
        text = f"nobody looks whether {device.id} works: add op monitor interval=60s"
        yield Finding("warning", "unwatched", device.id, text)
    for member, failure in sorted(facts.failures.get(device.id, {}).items()):
        if device.id in facts.tested or facts.running.get(device.id) != "":
            yield Finding("warning", "unreachable", device.id, f"{device.id} does not work from {member}: {failure}")
    if facts.running.get(device.id) == "" and facts.tested.get(device.id):
        text = f"{device.id} works, but runs nowhere, so nothing monitors it: crm resource cleanup {device.id}"
        yield Finding("warning", "not-running", device.id, text)
    elif facts.running.get(device.id) == "":
        text = f"{device.id} runs nowhere, so it has failed or may not start: crm resource status {device.id}"
        yield Finding("error", "not-running", device.id, text)
    place = facts.running.get(device.id, "") if len(configuration.members - facts.absent) > 1 else ""
    if place and device.fences and device.may_know(place) and device.id not in facts.tested:
        text = f"{device.id} is monitored only on {place}, which proves nothing for the fencing of {place} itself"
        yield Finding("warning", "untested", device.id, text)
    for node in facts.deaf.get(device.id, ()):
        text = f"{device.id} cannot end {node}, where no watcher runs: systemctl enable --now vigil-sbd"
        yield Finding("error", "deaf", device.id, text)
    if facts.virtual and device.agent.type in sbd.AGENTS:
        text = (
            f"{device.id} cannot end a virtual machine that its host has paused: it counts as fenced, "
            f"and writes on when it is resumed. Fence by the host (fence_virsh, "
            "fence_vmware_rest) if that can happen"
        )
        yield Finding("warning", "pausable", device.id, text)
    for parameter, message in early(device):
        yield Finding("warning", "early", device.id, f"{device.id}: {parameter}: {message}")
    unknown = sorted(host for host in device.hosts | device.plugs.keys() if host not in _lower(configuration))
    if unknown:
        yield Finding(
            "warning", "unknown-node", device.id, f"{device.id} is for {', '.join(unknown)}, and there is no such node"
        )
    for problem in configuration.problems:
        if getattr(problem, "device", "") == device.id:
            text = f"{device.id}: {getattr(problem, 'parameter', '')}: {problem.message}"
            yield Finding("error", "parameter", device.id, text)
    if device.abilities != AgentAbilities():  # the agent has described itself
        for action in (FenceAction.REBOOT, FenceAction.OFF):
            name = device.rule(action).name
            if name != action and name not in device.abilities.actions:
                known = ", ".join(sorted(device.abilities.actions))
                text = (
                    f"{device.id}: pcmk_{action}_action: {device.agent.type} has no action {name!r}; "
                    f"expected one of {known}"
                )
                yield Finding("error", "parameter", device.id, text)
    yield from _times(configuration, facts, device)


def _supports_another(configuration: FenceConfiguration, companion: Device) -> bool:
    """Return whether a fencing level has this device and one that fences."""
    able = {device.id for device in configuration.devices if device.fences}
    return any(companion.id in level.devices and able & set(level.devices) for level in configuration.levels)


def _times(configuration: FenceConfiguration, facts: Facts, device: Device) -> Iterator[Finding]:
    """Yield actions whose time limit is too short."""
    for action in (FenceAction.REBOOT, FenceAction.OFF):
        if not device.supports(action):
            continue
        limit_ms = device.timeout_ms(action, configuration.timeout_ms)
        needed_ms = facts.needed_ms.get(device.id, 0)
        advised_ms = device.abilities.advised_ms.get(device.rule(action).name, 0)
        if limit_ms < needed_ms:
            text = (
                f"{device.id} has {_s(limit_ms)} for {action}, and {_s(needed_ms)} are needed (msgwait of its disk): "
                f"set "
                f"pcmk_{action}_timeout={needed_ms // 1000}s"
            )
            yield Finding("error", "short-timeout", device.id, text)
        elif limit_ms < max(advised_ms, SHORTEST_MS):
            text = f"{device.id} has {_s(limit_ms)} for {action}; expected at least {_s(max(advised_ms, SHORTEST_MS))}"
            yield Finding("warning", "short-timeout", device.id, text)


def _lower(configuration: FenceConfiguration) -> frozenset[str]:
    return frozenset(name.lower() for name in configuration.attributes)


def _s(duration_ms: int) -> str:
    return f"{duration_ms / 1000:g} s"


# --- the cluster ------------------------------------------------------------------------------------------------------


def _cluster(configuration: FenceConfiguration, facts: Facts, nodes: Collection[NodeReview]) -> Iterator[Finding]:
    if facts.disk:
        yield Finding("warning", "quorum-disk", "", facts.disk)
    if not facts.enabled:
        text = (
            "fencing is disabled (fencing-enabled=false): a lost node may still write while its resources run elsewhere"
        )
        yield Finding("error", "disabled", "", text)
        return
    if not configuration.devices and not configuration.watchdog:
        text = "there is no fence device: when a node is lost, its resources stay away; see:  crm fencing setup"
        yield Finding("error", "no-devices", "", text)
    if facts.registered:
        text = (
            f"registered by hand, and gone when the last node of the cluster ends: {', '.join(facts.registered)}; "
            f"to keep them, add them to the configuration (crm configure)"
        )
        yield Finding("warning", "registered", "", text)
    if (
        len(configuration.members) == 2
        and facts.duel
        and configuration.devices
        and not _one_waits(configuration, facts, nodes)
    ):
        text = (
            "when the two nodes cannot hear each other, both may switch the other off at once. A ping node does not "
            "prevent that. Give one a head start: set pcmk_delay_base=5s on the device that fences it, or set "
            "priority-fencing-delay"
        )
        yield Finding("warning", "duel", "", text)
    if len(configuration.members) == 2 and facts.duel and facts.returns and configuration.devices:
        text = (
            "while the two nodes cannot hear each other, "
            "each that was fenced starts again and fences the other one back: set wait_for_all = true in "
            "[quorum] of vigil.toml"
        )
        yield Finding("warning", "fences-back", "", text)


def _one_waits(configuration: FenceConfiguration, facts: Facts, nodes: Collection[NodeReview]) -> bool:
    """Return whether one of two nodes fences first, because of a delay for one target, a random delay,
    or priorities.
    """
    if facts.delayed:
        return True
    devices = {device.id: device for device in configuration.devices}
    first: dict[str, int] = {}
    for name, means in ((node.name, node.means) for node in nodes if node.name in configuration.members):
        device = devices[means[0].devices[0]] if means and means[0].devices else None
        if device is not None and device.delay_max_ms > max([0, *device.delay_base_ms.values()]):
            return True
        first[name] = 0 if device is None else device.delay_ms(name, 0.0)
    return len(set(first.values())) > 1
