"""Reads fence devices from `stonith` resources: which nodes a device can switch off, and how.

Theory of operation. A device is an agent with parameters. Those that begin with `pcmk_` are for the cluster, not for
the agent: the nodes that the device can fence, their names on the device, and the action, time limits, number of
attempts and delays to use. This module reads them once into a frozen `Device`, and reports all mistakes at once. A
device with mistakes gets defaults for the invalid values, because a fence device with a wrong delay is better than
none.

There are four ways to find out whether a device can fence a node: `static-list` (the device's own list or map),
`dynamic-list` (the device is asked for its plugs), `status` (the device is asked about that node), `none` (it can fence
every node). The case of node names does not matter.

The agent gets the target node in the parameter that its metadata have for this (`plug`, or `port` by its old name). If
the administrator has set one of them, that value is used, and none is added.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from agents.common.durations import milliseconds
from agents.types import SELF_FENCING, AgentId
from fencing import power, sbd
from fencing.types import FenceAction

STATUS_ON: Final = 0
STATUS_OFF: Final = 2
"""Exit codes of `status` (FenceAgentAPI)."""
DEFAULT_TIMEOUT_MS: Final = 60_000
DEFAULT_RETRIES: Final = 2
"""Maximum number of attempts of an action, within its time limit."""
ACTIONS: Final = ("reboot", "off", "on", "list", "status", "monitor")
HARMLESS: Final = frozenset(
    ("on", "status", "monitor", "list", "list-status", "metadata", "meta-data", "validate-all", "manpage")
)
"""Actions of fence agents that succeed without ending a node."""
HOST_ARGUMENTS: Final = ("plug", "port")
"""Parameters for the node's name, in the order of preference. The second is the old name of the first."""
COMPANIONS: Final[Mapping[str, str]] = {
    "fence_heuristics_ping": "only decides whether the next devices of its fencing level may act",
    "fence_compute": "only tells OpenStack that a host is down",
    "fence_evacuate": "only has OpenStack move the machines of a host",
}
"""Agents that end no node themselves, and what they do.

Their success proves nothing (fence_heuristics_ping(8): "This is not a fence agent by itself").
"""
POWERLESS: Final[Mapping[str, str]] = {
    "null": "only pretends to fence: whoever believes it destroys data",
    "fence_dummy": "only pretends to fence: whoever believes it destroys data",
    "ssh": "asks the node to end itself: one that hangs or is cut off does not",
    "external/ssh": "asks the node to end itself: one that hangs or is cut off does not",
    "suicide": "asks the node to end itself: one that hangs or is cut off does not",
    "fence_crosslink": "takes a node for dead that does not answer a ping: one whose cable is unplugged runs on",
}
"""Agents that report success although the node may run, with the reason why they do not protect data."""
TRUE: Final = frozenset(("1", "true", "yes", "on"))
PREFIX: Final = "pcmk_"
_Complain = Callable[[str, str], None]
duration_ms = milliseconds


class HostCheck(StrEnum):
    """Way to find out whether a device can fence a node."""

    STATIC_LIST = "static-list"
    DYNAMIC_LIST = "dynamic-list"
    STATUS = "status"
    NONE = "none"


@dataclass(frozen=True, slots=True)
class Problem:
    """A mistake in a device's parameters. The message is for people."""

    device: str
    parameter: str
    message: str


@dataclass(frozen=True, slots=True)
class AgentAbilities:
    """The abilities in a fence agent's metadata: its actions, and the parameter for the node ("": none).

    `plug_names`: all names of that parameter. `on_target`: actions that must run on the target itself. `automatic`:
    nodes must be unfenced with the agent's `on` before they start anything. `advised_ms`: the author's time limit for
    each action. `one_machine`: the agent controls one machine, as a management controller does, and answers for every
    node that it is asked about.
    """

    actions: frozenset[str] = frozenset(ACTIONS)
    host_argument: str = "port"
    plug_names: frozenset[str] = frozenset(HOST_ARGUMENTS)
    on_target: frozenset[str] = frozenset()
    automatic: bool = False
    advised_ms: Mapping[str, int] = frozendict()
    one_machine: bool = False
    method: str = ""
    """How the agent reboots by default: `onoff`, `cycle` (a reset), or "" if it does not say."""
    library: bool = False
    """Whether the agent is built on the common library of fence agents."""


@dataclass(frozen=True, slots=True)
class ActionRule:
    """Settings for one action of a device.

    `name`: the agent's name for the action. `timeout_ms`: its time limit; None for that of the request. `retries`: the
    maximum number of attempts.
    """

    name: str
    timeout_ms: int | None = None
    retries: int = DEFAULT_RETRIES


@dataclass(frozen=True, slots=True)
class Device:
    """A fence device.

    `plugs` has the device's names for nodes, and `delay_base_ms` has delays by node. Both use lower case; "" stands for
    all other nodes. A `limit` of -1 permits any number of actions at a time. `unfences`: this device must unfence a
    node before the node starts anything. `barred`: nodes that may not use it.
    """

    id: str
    agent: AgentId
    parameters: Mapping[str, str]
    check: HostCheck
    hosts: frozenset[str]
    plugs: Mapping[str, str]
    host_argument: str
    rules: Mapping[str, ActionRule]
    abilities: AgentAbilities
    delay_base_ms: Mapping[str, int] = frozendict()
    delay_max_ms: int = 0
    limit: int = 1
    priority: int = 0
    unfences: bool = False
    barred: frozenset[str] = frozenset()

    def rule(self, action: str) -> ActionRule:
        return self.rules.get(action) or ActionRule(action)

    def timeout_ms(self, action: str, wanted_ms: int) -> int:
        """Return the time limit of an action.

        This is the device's own, or else `wanted_ms`, or else the longer of the default and the author's advice.
        """
        own = self.rule(action).timeout_ms
        return own or wanted_ms or max(DEFAULT_TIMEOUT_MS, self.abilities.advised_ms.get(self.rule(action).name, 0))

    def supports(self, action: str) -> bool:
        """Return whether the agent has the action, or the administrator has named another one for it."""
        return action in self.abilities.actions or self.rule(action).name != action

    @property
    def tells_state(self) -> bool:
        """Whether `status` reports the state of the node. With Linux-HA plugins, it reports the state of the device."""
        name = self.agent.type
        return (
            self.fences and "status" in self.abilities.actions and name.startswith("fence_") and name != "fence_legacy"
        )

    @property
    def reports_power(self) -> bool:
        """Whether `status` says "on" about each living node, if the device is right (`fencing.power_reports`)."""
        real = self.agent.type not in POWERLESS and self.agent.type not in sbd.AGENTS
        plain = self.rule("status").name == "status" and not self.abilities.on_target
        return real and plain and self.tells_state and self.ends_life

    @property
    def sees_one_host(self) -> bool:
        """Whether the device says "off" about a guest that runs on another host."""
        return self.agent.type in power.OF_ONE_HOST

    @property
    def reboot_method(self) -> str:
        """How the device reboots: `onoff`, `cycle`, or "" if that is not known.

        Without `method`, the common library only knows `off` and `on`. But an agent may give `reboot` another meaning.
        """
        plain = self.abilities.library and self.agent.type in power.SWITCHES
        return (self.parameters.get("method") or self.abilities.method or (power.ON_OFF if plain else "")).lower()

    @property
    def switches_power(self) -> bool:
        """Whether the device is known to switch power, so that its `on` cannot undo a fencing (`fencing.power`).

        SBD's agent has a `method`, too. But its `on` only clears a mailbox.
        """
        remote = not self.abilities.on_target and self.agent.type not in sbd.AGENTS
        known = power.is_switch(self.agent.type, self.parameters, self.reboot_method)
        return known and remote and self.fences and not self.unfences

    @property
    def switches_on_again(self) -> bool:
        """Whether the device gets an `on` after the `off` of a reboot. `pcmk_reboot_action=off` keeps a node off."""
        stays_off = self.rule("reboot").name in (FenceAction.OFF, self.rule("off").name, "poweroff")
        return self.switches_power and self.supports("on") and not stays_off

    @property
    def can_divide_reboot(self) -> bool:
        """Whether `off` may take the place of `reboot`, and `status` says whether the node is off."""
        plain = all(self.supports(each) and self.rule(each).name == each for each in ("reboot", "off", "on"))
        remote = not self.abilities.on_target and self.agent.type not in sbd.AGENTS
        return plain and remote and self.tells_state and self.ends_life

    @property
    def fences(self) -> bool:
        """Whether a success of the device means that the node is fenced."""
        return self.agent.type not in COMPANIONS and self.agent.type != SELF_FENCING

    @property
    def fixed_plug(self) -> str:
        """The plug that the administrator has set for all targets; "" when each target has its own."""
        given = (self.parameters.get(name) for name in sorted(self._names())) if self.host_argument else ()
        return next((value for value in given if value and value != "dynamic"), "")

    @property
    def always_same(self) -> bool:
        """Whether the device acts on the same machine, whichever node is to be fenced."""
        if not self.fences or self.agent.type in POWERLESS:
            return False
        by_address = self.parameters.get("port_as_ip", "").lower() in TRUE
        return bool(self.fixed_plug) or (self.abilities.one_machine and not by_address)

    @property
    def ends_life(self) -> bool:
        """Whether a fenced node is off, and not only cut off from storage or network."""
        return self.fences and not self.unfences and "reboot" in self.abilities.actions

    def knows(self, target: str) -> bool | None:
        """Return whether the device can fence the node; None when it has to be asked."""
        if self.check is HostCheck.NONE:
            return True
        if self.check is HostCheck.STATIC_LIST:
            return target.lower() in self.hosts or target.lower() in self.plugs
        return None

    def may_know(self, target: str) -> bool:
        """Return whether the device can fence the node, or has to be asked.

        Plug-ins `external/...` of Linux-HA answer with their own parameter, so its value is the answer.
        """
        known = self.knows(target)
        own = self.parameters.get("hostname") or self.parameters.get("hostlist")
        if known is None and own and self.check is HostCheck.DYNAMIC_LIST and self.agent.type.startswith("external/"):
            return target.lower() in {re.split("[:=]", name)[0] for name in host_list(own.lower())}
        return known is not False

    def plug(self, target: str) -> str:
        """Return the node's name on this device."""
        return self.plugs.get(target.lower(), target)

    def options(self, action: str, target: str | None) -> dict[str, str]:
        """Return the parameters for the agent. For an action on a node, they include the node's name."""
        options = {name: value for name, value in self.parameters.items() if not name.startswith(PREFIX)}
        if target is None:
            return options
        options["nodename"] = target
        if not self.host_argument:
            return options
        told = False
        for name in self._names():
            if options.get(name) in (None, "", "dynamic"):
                options.pop(name, None)
            else:
                told = True
        if not told:
            options[self.host_argument] = self.plug(target)
        return options

    def _names(self) -> frozenset[str]:
        """Return all names of the parameter for the node's plug. Most agents accept an old name too."""
        known = self.abilities.plug_names
        return known if self.host_argument in known else frozenset((self.host_argument,))

    def delay_ms(self, target: str, chance: float) -> int:
        """Return the delay before the node is fenced.

        `chance`, from 0 up to 1, chooses a value between base and maximum.
        """
        base = self.delay_base_ms.get(target.lower(), self.delay_base_ms.get("", 0))
        return base + round(max(0, self.delay_max_ms - base) * chance)


def read(
    identity: str,
    agent: AgentId,
    parameters: Mapping[str, str],
    *,
    priority: int = 0,
    abilities: AgentAbilities | None = None,
    unfences: bool = False,
    barred: frozenset[str] = frozenset(),
) -> tuple[Device, list[Problem]]:
    """Return the device that a stonith resource with these (evaluated) parameters describes, and the mistakes
    in them.
    """
    problems: list[Problem] = []
    able = abilities or AgentAbilities()

    def complain(name: str, message: str) -> None:
        problems.append(Problem(identity, name, message))

    hosts = frozenset(host_list(parameters.get("pcmk_host_list", "").lower()))
    plugs = {
        node.lower(): plug for node, plug in host_map(parameters.get("pcmk_host_map", ""), "pcmk_host_map", complain)
    }
    device = Device(
        id=identity,
        agent=agent,
        parameters=dict(parameters),
        check=_check(parameters.get("pcmk_host_check", ""), bool(hosts or plugs), able, complain),
        hosts=hosts,
        plugs=plugs,
        host_argument=_host_argument(parameters.get("pcmk_host_argument", ""), able),
        rules={action: _rule(action, parameters, complain) for action in ACTIONS},
        abilities=able,
        delay_base_ms=_delays(parameters.get("pcmk_delay_base", ""), complain),
        delay_max_ms=_duration(parameters.get("pcmk_delay_max"), "pcmk_delay_max", 0, complain),
        limit=_number(parameters.get("pcmk_action_limit"), "pcmk_action_limit", 1, complain) or 1,
        priority=priority,
        unfences=unfences or able.automatic,
        barred=barred,
    )
    return device, problems


def host_list(text: str) -> list[str]:
    """Return the nodes of a `pcmk_host_list`, separated by blanks, commas or semicolons."""
    return [name for name in re.split(r"[\s,;]+", text) if name]


def host_map(text: str, name: str, complain: _Complain) -> list[tuple[str, str]]:
    """Return node and value of each entry of `n1:1;n2:2,3`, also `n1=1`.

    Semicolons or blanks separate entries. A backslash escapes the next character.
    """
    found: list[tuple[str, str]] = []
    for entry in re.findall(r"(?:\\.|[^;\s\\])+", text):
        parts = re.match(r"((?:\\.|[^:=\\])+)[:=](.+)\Z", entry, re.DOTALL)
        if parts is None:
            complain(name, f"{entry!r} is not NODE:VALUE")
        else:
            node, value = (re.sub(r"\\(.)", r"\1", part, flags=re.DOTALL) for part in parts.groups())
            found.append((node, value))
    return found


# --- reading ----------------------------------------------------------------------------------------------------------


def _check(text: str, listed: bool, able: AgentAbilities, complain: _Complain) -> HostCheck:
    if text:
        try:
            return HostCheck(text.lower())
        except ValueError:
            complain("pcmk_host_check", f"{text!r} is none of {', '.join(HostCheck)}")
    if listed:
        return HostCheck.STATIC_LIST
    if "list" in able.actions:
        return HostCheck.DYNAMIC_LIST
    return HostCheck.STATUS if "status" in able.actions else HostCheck.NONE


def _host_argument(text: str, able: AgentAbilities) -> str:
    """Return the parameter for the node's name; "" for `none`, which means that the agent gets only `nodename`."""
    return "" if text.lower() == "none" else text or able.host_argument


def _rule(action: str, parameters: Mapping[str, str], complain: _Complain) -> ActionRule:
    prefix = f"pcmk_{action}_"
    name = parameters.get(prefix + "action") or action
    if action in ("off", "reboot") and name in HARMLESS:
        complain(prefix + "action", f"{name!r} ends no node, so it cannot stand for {action}; expected off or reboot")
        name = action
    timeout = _duration(parameters.get(prefix + "timeout"), prefix + "timeout", 0, complain)
    return ActionRule(
        name=name,
        timeout_ms=timeout or None,
        retries=max(1, _number(parameters.get(prefix + "retries"), prefix + "retries", DEFAULT_RETRIES, complain)),
    )


def _delays(text: str, complain: _Complain) -> dict[str, int]:
    """Return the delay of each node, from one duration for all or `n1:1s;n2:5s`."""
    if ":" not in text and "=" not in text:
        return {"": _duration(text, "pcmk_delay_base", 0, complain)} if text else {}
    found = host_map(text, "pcmk_delay_base", complain)
    return {node.lower(): _duration(delay, "pcmk_delay_base", 0, complain) for node, delay in found}


def _duration(text: str | None, name: str, default: int, complain: _Complain) -> int:
    if not text:
        return default
    value = duration_ms(text)
    if value is None:
        complain(name, f"{text!r} is not a duration such as 30s")
        return default
    return value


def _number(text: str | None, name: str, default: int, complain: _Complain) -> int:
    if not text:
        return default
    try:
        return int(text)
    except ValueError:
        complain(name, f"{text!r} is not a number")
        return default
