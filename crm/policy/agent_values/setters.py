"""Knows the node attributes and promotion scores that the usual agents set.

The names and defaults are those of the agents' meta-data. `tests/contracts/test_attribute_agents.py` runs the agents,
and compares what they set and delete with this module.
"""

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from agents.common.formats.routing_attributes import CONNECTED
from agents.common.known_agents import row
from crm.policy.model import Clone, ClusterState, Node, Primitive
from crm.policy.values import parse_integer

HEALTH: Final = "#health"
"""Beginning of the attributes that `node-health-strategy` reads."""


@dataclass(frozen=True, slots=True)
class Setting:
    """A node attribute that an agent sets while it runs.

    `good`: its value if the agent finds no problem; None if no value can be assumed. `subject`: what the agent looks
    at. `stopped`: the value after a stop; None if the stop deletes it.
    """

    name: str
    good: str | None
    subject: tuple[str, ...] = ()
    stopped: str | None = None
    stays: bool = False
    """A stop leaves the last value."""
    dampened: bool = False
    """The cluster sees a change only after some seconds, so a restart leaves no gap."""
    measured: bool = True
    """False if the parameters alone decide the value."""
    each: int = 0
    """What one part of the subject adds to the value, for agents that count the hosts that answer."""

    def without(self, lost: Collection[str], value: str | None) -> str | None:
        """Return the value after the loss of these hosts or disks. `value`: the one before."""
        gone = sum(part in lost for part in self.subject)
        if not gone or value is None:
            return value
        if self.each:
            return str(max(0, (parse_integer(value) or 0) - gone * self.each))
        return "red" if self.name.startswith(HEALTH) else value


_Given = Mapping[str, str]
_Describe = Callable[[_Given, str], tuple[Setting, ...]]


def _multiplier(given: _Given) -> int:
    return parse_integer(given.get("multiplier")) or 1


def _is_dampened(given: _Given) -> bool:
    return re.fullmatch(r"0+\D*", given.get("dampen", "")) is None


def _ping(given: _Given, _: str) -> tuple[Setting, ...]:
    hosts, each = tuple(given.get("host_list", "").split()), _multiplier(given)
    good = str(each * max(1, len(hosts)))
    return (Setting(given.get("name") or "pingd", good, hosts, dampened=_is_dampened(given), each=each),)


def _link(prefix: str, parameter: str) -> _Describe:
    def describe(given: _Given, _: str) -> tuple[Setting, ...]:
        link = given.get(parameter, "")
        return (Setting(given.get("name") or f"{prefix}-{link}", str(_multiplier(given)), (link,)),)

    return describe


def _speed(given: _Given, _: str) -> tuple[Setting, ...]:
    """Describe `ifspeed`. Its good value is that of 1 Gbit/s."""
    subject, good = (given.get("iface") or given.get("ip", ""),), given.get("weight_base") or "1000"
    return (Setting(given.get("name") or "ifspeed", good, subject, dampened=_is_dampened(given)),)


def _check(given: _Given, _: str) -> tuple[Setting, ...]:
    return (Setting(given.get("attribute") or "check", "1", (given.get("command", ""),)),)


def _routing(given: _Given, _: str) -> tuple[Setting, ...]:
    versions = sorted({6 if ":" in each else 4 for each in given.get("routers", "").replace(",", " ").split()})
    return tuple(Setting(CONNECTED.format(each), "1", dampened=True) for each in versions)


def _attribute(given: _Given, instance: str) -> tuple[Setting, ...]:
    active, inactive = given.get("active_value", "1"), given.get("inactive_value", "0")
    return (Setting(given.get("name") or f"opa-{instance}", active, stopped=inactive, measured=False),)


def _health(name: str, *, stays: bool = True) -> _Describe:
    def describe(given: _Given, instance: str) -> tuple[Setting, ...]:
        drives = tuple(given.get("drives", "").split())
        return (Setting(f"{HEALTH}-{name or instance}", "green", drives, stays=stays, dampened=True),)

    return describe


_FACTS: Final = (
    "arch",
    "os",
    "free_swap",
    "cpu_info",
    "cpu_speed",
    "cpu_cores",
    "cpu_load",
    "ram_total",
    "ram_free",
    "root_free",
)


def _system(*_: object) -> tuple[Setting, ...]:
    return (Setting(f"{HEALTH}_disk", "green", stays=True), *(Setting(name, None, stays=True) for name in _FACTS))


_AGENTS: Final[Mapping[str, _Describe]] = {
    "ping": _ping,
    "pingd": _ping,
    "ethmonitor": _link("ethmonitor", "interface"),
    "ovsmonitor": _link("ovsmonitor", "bond"),
    "ifspeed": _speed,
    "Check": _check,
    "Routing": _routing,
    "attribute": _attribute,
    "HealthCPU": _health("cpu"),
    "HealthIOWait": _health("iowait"),
    "HealthSMART": _health("smart", stays=False),
    "storage-mon": _health(""),
    "SysInfo": _system,
}
"""By the agent's type alone, because sites copy these agents to a provider of their own."""

_STANDARD_PROVIDERS: Final = frozenset(("heartbeat", "pacemaker", "vigil"))


def is_known(rsc: Primitive) -> bool:
    """Return whether the agent is one of those that exist to set attributes."""
    return rsc.standard == "ocf" and rsc.type in _AGENTS


def of(state: ClusterState, rsc: Primitive, node: Node | None = None) -> tuple[Setting, ...]:
    """Return the attributes that a resource is known to set on a node."""
    if not is_known(rsc):
        return ()
    return _AGENTS[rsc.type](state.operations.parameters(rsc, node), rsc.id if rsc.unique else rsc.config_id)


def known(state: ClusterState) -> Iterator[tuple[Primitive, Setting]]:
    """Yield each known attribute with each instance that sets it. Parameters may differ between nodes."""
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and is_known(rsc):
            found = dict.fromkeys(each for node in state.nodes or (None,) for each in of(state, rsc, node))
            yield from ((rsc, each) for each in found)


def may_set(state: ClusterState, rsc: Primitive, name: str) -> bool:
    """Return whether an agent that is not known may be the one that sets an attribute.

    It is not if it runs on a node that lacks the attribute. A unit or an init script counts only in a clone.
    """
    silent = rsc.provider in _STANDARD_PROVIDERS and not row(rsc.type).sets_attributes
    if rsc.standard == "stonith" or is_known(rsc) or silent:
        return False
    if rsc.standard != "ocf" and not isinstance(rsc.top, Clone):
        return False
    alike = (leaf for leaf in rsc.top.leaves() if leaf.config_id == rsc.config_id and not leaf.start_pending)
    return all(name in node.attributes for leaf in alike for node in leaf.active_nodes if node.online)


def probably_sets(state: ClusterState, rsc: Primitive, name: str) -> bool:
    """Return whether `may_set` holds, and the resource is a clone or has the attribute's name in its definition."""
    if not may_set(state, rsc, name):
        return False
    named = name in state.operations.parameters(rsc, None).values() or rsc.config_id in re.split(r"[-_.#]", name)
    return named or isinstance(rsc.top, Clone)


def fixed_scores(state: ClusterState, rsc: Primitive) -> Mapping[str, str | None]:
    """Return the promotion score after each operation, for agents whose score follows from the role alone."""
    if rsc.type != "Stateful" or rsc.provider not in _STANDARD_PROVIDERS:
        return {}
    given = state.operations.parameters(rsc, None) if rsc.provider == "vigil" else {}
    unpromoted = given.get("unpromoted_score") or "5"
    return {"start": unpromoted, "demote": unpromoted, "promote": given.get("promoted_score") or "10", "stop": None}
