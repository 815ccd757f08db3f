"""Asks the machines of a cluster what they have, and says which ways to fence can work on them."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.providers.table import PROVIDERS
from crm.admin.verbs import quorum
from crm.admin.verbs.fence import fencing
from crm.admin.verbs.target import Target
from crm.api.status_answer import StatusAnswer
from crm.workflows.fencing.ways import CONTROLLERS, DISK, HYPERVISORS, RENTED, WATCHDOG, WAYS, NotPossible, Way
from crm.workflows.steps.orders import Fencing

EXCLUSIVE: Final = ("arbiter", "qdisk")
"""The tie-breakers that give their vote to one half only."""
NOT_YET: Final = "fencing cannot be set up yet; nothing was changed"


@dataclass(frozen=True, slots=True)
class Machine:
    """What one node has found.

    `watchdog`: the device that it would use. `fed`, `fed_ms`, `resets`: the watchdog of its vigil.toml. `softdog`: the
    kernel's own watchdog is the device, and is not loaded at each start yet. `pill_disks`: those that it watches.
    `vote_at`: the place of its arbiter or quorum disk. `module`: the kernel module of its hardware watchdog, unless
    that is loaded at each start already. `vendor`: its maker, as its firmware says.
    """

    agents: Sequence[str] = ()
    controller: bool = False
    systemd: bool = True
    watchdog: str = ""
    watchdog_problem: str = ""
    softdog: bool = False
    fed: str = ""
    fed_ms: int = 0
    resets: bool = True
    pill_disks: Sequence[str] = ()
    tie_breaker: str = "none"
    vote_at: str = ""
    ignores_quorum: bool = False
    corosync: bool = False
    module: str = ""
    vendor: str = ""


@dataclass(frozen=True, slots=True)
class Offer:
    """A way, with the reasons why it cannot work here, and else a remark."""

    way: Way
    obstacles: tuple[str, ...]
    remark: str


@dataclass(frozen=True, slots=True)
class Site:
    """The members of a cluster, in the order of their ids. `duel`: both halves of a split may fence."""

    cluster: str
    here: str
    machines: Mapping[str, Machine]
    duel: bool = False
    virtual: bool = False

    @property
    def has_third_vote(self) -> bool:
        return len(self.machines) > 2 or all(each.tie_breaker in EXCLUSIVE for each in self.machines.values())

    def obstacles(self, way: Way) -> tuple[str, ...]:
        nodes: dict[str, list[str]] = {}
        for name, machine in self.machines.items():
            for text in _obstacles(way, machine):
                nodes.setdefault(text, []).append(name)
        return tuple(f"{', '.join(names)}: {text}" for text, names in nodes.items())

    def offers(self) -> list[Offer]:
        """Return all ways. Those that fit these machines come first, and those that cannot work last."""
        fitting = [way for way in RENTED if self._is_rented_from(way)] or [*(HYPERVISORS if self.virtual else ())]
        fitting += CONTROLLERS if self._has_controllers else ()
        fitting += [WATCHDOG] if self.has_third_vote else []
        found = (Offer(way, self.obstacles(way), self._remark(way)) for way in WAYS.values())
        return sorted(found, key=lambda each: (bool(each.obstacles), each.way not in fitting))

    @property
    def _has_controllers(self) -> bool:
        return all(each.controller for each in self.machines.values())

    def _is_rented_from(self, way: Way) -> bool:
        return all(each.vendor == PROVIDERS[way.name].vendor for each in self.machines.values())

    def _remark(self, way: Way) -> str:
        if way.is_rented:
            looks = "The nodes look like such servers." if self._is_rented_from(way) else ""
            return f"{looks} It needs {PROVIDERS[way.name].credential}.".lstrip()
        if way in CONTROLLERS:
            return "Each node has a controller." if self._has_controllers else "Not every node reports a controller."
        if way in HYPERVISORS:
            return f"{self.here} {'is' if self.virtual else 'does not look like'} a virtual machine."
        if way is WATCHDOG:
            return "The cluster has a third vote." if self.has_third_vote else "It needs an arbiter or a quorum disk."
        return "It needs an empty disk that all nodes see." if way is DISK else "It needs no third machine."


def _remedy_for(agent: str) -> str:
    if agent.startswith("fence_vigil_"):
        return "upgrade Vigil"
    # Debian 13 and RHEL have a package for each agent. There, all of them together need gigabytes.
    own = agent.replace("fence_", "fence-agents-").replace("_", "-")
    return f"install the package {own}, or fence-agents if your system has no such package"


def _obstacles(way: Way, machine: Machine) -> Iterator[str]:
    if way.agent and way.agent not in machine.agents:
        yield f"{way.agent} is missing; {_remedy_for(way.agent)}"
    if not way.uses_watchdogs:
        return
    if machine.corosync:
        yield "corosync does the messaging, so use SBD's own daemon"
    if machine.watchdog_problem:
        yield machine.watchdog_problem
    if way is WATCHDOG and machine.ignores_quorum:
        yield "both halves of a split go on, because of policy or master_wins in vigil.toml"
    if way is WATCHDOG and machine.pill_disks and not machine.fed:
        yield "vigil-sbd uses the watchdog"
    if way is DISK and machine.fed == machine.watchdog:
        yield "the cluster itself uses the watchdog, so take the disk as its third vote"
    if way is DISK and not machine.systemd:
        yield "systemd does not run, so nothing would start vigil-sbd"


def attendance(target: Target) -> tuple[list[str], list[str]]:
    """Return the members and the absent nodes, in the order of their ids."""
    names = [name for _, name in sorted(quorum.standing(quorum.messaging(target, "quorum"))[1].items())]
    present = {each["name"] for each in target.call("membership")["members"]}
    return [name for name in names if name in present], [name for name in names if name not in present]


def look(target: Target, watchdogs: Mapping[str, str] | None = None) -> Site:
    """Ask all members. Raise NotPossible if one is absent: new fencing would switch it off at once, and untested."""
    status = StatusAnswer.ask(target)
    names, absent = attendance(target)
    problems = [
        f"{name} is not online. Switch it on, also at its plug. If it has never joined:  crm cluster invite {name}"
        for name in absent
    ]
    if len(names) + len(absent) < 2:
        problems.append("the cluster has only one node. Add another:  crm cluster invite NAME --address ADDRESS")
    machines = {}
    for name in () if problems else names:
        try:
            order = Fencing(watchdog=(watchdogs or {}).get(name, ""))
            found = target.call("fencing.inspect", node=name, step="look", **order.to_params())
        except ApiError as error:
            if error.code == errors.PERMISSION_DENIED:
                raise
            problems.append(f"{name}: {error.message}")
        else:
            machines[name] = Machine(**{each.name: found[each.name] for each in fields(Machine) if each.name in found})
    if problems:
        raise NotPossible(NOT_YET, problems)
    return Site(status.cluster, status.node, machines, fencing.may_duel(target)[0], fencing.is_virtual_machine())
