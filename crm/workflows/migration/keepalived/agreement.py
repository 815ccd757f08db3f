"""Compares what Vigil would do on a node with what keepalived really does there. There is no I/O.

Theory of operation. Equal files do not make equal behaviour. keepalived ignores a script that it cannot run, and may
still have an earlier file. The import may have lost something. So the change-over compares three times:

1. Before Vigil starts: each address of the running keepalived has a resource (`unimported`).
2. While both run: Vigil's checks give the same faults and priorities (`other_results`), and the cluster has the
   addresses exactly where keepalived is master (`other_roles`).
3. After keepalived's end: roles and results are still the same (`changes`).
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from agents.common.net.local_addresses import Address, plain
from agents.network.vrrp import settings
from agents.network.vrrp.router import State, effective_priority
from agents.network.vrrp.settings import Instance, Track, scoped
from crm.cib import states
from crm.cib.settings import Reader
from crm.workflows.migration.keepalived import dump, speakers
from crm.workflows.migration.keepalived.dump import Router, Running

MARGIN_MS: Final = 1_000
"""Time for a check to run, or for the skew of VRRP's timer."""


@dataclass(frozen=True, slots=True)
class Unit:
    """Instances that move together, as one node has them. `name`: that of their speaker.

    `members`: their addresses with the keys of `speakers.placed`, or the resource with the file that stands for one.
    """

    name: str
    instances: tuple[Instance, ...]
    tracks: tuple[Track, ...]
    members: Mapping[str, Address | str]

    def routers(self, running: Running) -> list[Router]:
        """Return the instances of keepalived that these stand for."""
        return [router for each in self.instances if (router := _router_of(each, running))]

    def role(self, running: Running) -> str:
        """Return keepalived's state; "" if it runs none of the instances, or if they differ."""
        found = {each.state for each in self.routers(running)}
        return found.pop() if len(found) == 1 else ""


@dataclass(frozen=True, slots=True)
class Verdict:
    """What Vigil makes of a unit.

    `results`: of its checks. `started`: the members that run for the cluster. `present`: those that the machine has.
    """

    unit: Unit
    state: str
    results: Mapping[str, str]
    started: frozenset[str]
    present: frozenset[str]

    @property
    def weight(self) -> int | None:
        return settings.weight_of(self.unit.tracks, self.results)

    @property
    def is_master(self) -> bool:
        return self.state in (State.MASTER, State.KEEPALIVED_MASTER)

    def checks_in_words(self) -> str:
        words = {"1": "succeeds", "0": "fails", "": "has no result"}
        files = {each.attribute for each in self.unit.tracks if each.value == settings.FAULT}
        return (
            ", ".join(
                f"{name} is {result}" if result and name in files else f"{name} {words.get(result, result)}"
                for name, result in self.results.items()
            )
            or "none"
        )


def units(cib: etree._Element, node: str) -> list[Unit]:
    """Return the units of a node. There are none while VRRP is off."""
    given, found = speakers.resources(cib, "VRRP", node), []
    addresses = speakers.addresses(cib, node)
    stand_ins = speakers.resources(cib, "Dummy", node) | speakers.resources(cib, "Addresses", node)
    signs = {name: each.get("state") for name, each in stand_ins.items()}
    for name in speakers.states(cib, node):
        values = given[name]
        instances = tuple(map(settings.read_instance, values["instances"].split(";")))
        own = {*settings.read_addresses(values.get("excluded", "")), *(a for each in instances for a in each.addresses)}
        members: dict[str, Address | str] = {key: each for key, each in addresses.items() if own & {each, plain(each)}}
        members |= {key: sign for key, sign in signs.items() if sign and sign == values.get("sign")}
        found.append(Unit(name, instances, tuple(map(settings.read_track, values.get("tracks", "").split())), members))
    return found


def verdicts(cib: etree._Element, node: str, is_present: Callable[[Address | str], bool]) -> list[Verdict]:
    """Return what the cluster knows about each unit. `is_present`: whether the machine has an address or a file."""
    state = next((each for each in cib.iterfind("status/node_state") if each.get("uname") == node), None)
    told = {} if state is None else Reader(cib).transient(state)
    histories = () if state is None else state.iterfind("lrm/lrm_resources/lrm_resource")
    started = {each.get("id", "") for each in histories if states.last_known_state(each) is states.State.ACTIVE}
    roles = speakers.states(cib, node)
    return [
        Verdict(
            unit=unit,
            state=roles[unit.name],
            results={each.attribute: told.get(each.attribute, "") for each in unit.tracks},
            started=frozenset(key for key in unit.members if speakers.resource_of(key) in started),
            present=frozenset(name for name, each in unit.members.items() if is_present(each)),
        )
        for unit in units(cib, node)
    ]


def told_states(cib: etree._Element, node: str, running: Running) -> dict[str, str]:
    """Return for each ocf:vigil:Notify the state for which keepalived has run its scripts last."""
    roles: dict[Address | str, str] = {}
    for unit in units(cib, node):
        for member in unit.members.values() if unit.role(running) in (dump.MASTER, dump.BACKUP, dump.FAULT) else ():
            roles |= dict.fromkeys((member, member if isinstance(member, str) else plain(member)), unit.role(running))
    given = speakers.resources(cib, "Notify", node).items()
    signs = {name: ip_address(each["address"]) if "address" in each else each.get("file", "") for name, each in given}
    return {name: roles[sign] for name, sign in signs.items() if sign in roles}


def unimported(cib: etree._Element, node: str, running: Running) -> Iterator[str]:
    """Yield the addresses and instances that only one of keepalived and the configuration has."""
    given = [(ip_address(each.ip), each.nic) for each in speakers.placed(cib, node).values()]
    managed = {(address, nic.partition(":")[0]) for router in running.routers for address, nic in router.addresses}
    for address, nic in sorted(managed, key=str):
        if (address, nic) not in given and (address, "") not in given:
            yield f"keepalived manages {address} on {nic}, and Vigil has no resource for that"
    known = {each for address, nic in managed for each in (address, scoped(address, nic))}
    for unit in units(cib, node):
        for each in unit.instances:
            if _router_of(each, running) is None:
                yield f"the import has the virtual router {each.id}, which keepalived does not run"
        for member in unit.members.values():
            if not isinstance(member, str) and member not in known:
                yield f"the import has {member}, which keepalived does not manage"


def other_results(verdict: Verdict, running: Running) -> Iterator[str]:
    """Yield the differences between Vigil's checks and keepalived's."""
    checks, weight = f"Vigil's checks: {verdict.checks_in_words()}", verdict.weight
    for name, result in verdict.results.items():
        if not result or (name in running.scripts and running.scripts[name] != (result == "1")):
            yield f"keepalived has another result for {name}. {checks}"
    for instance in verdict.unit.instances:
        if (router := _router_of(instance, running)) is None:
            continue
        if (router.state == dump.FAULT) != (weight is None):
            ours = "a fault" if weight is None else "no fault"
            yield f"{router.name} is {router.state} in keepalived, but Vigil sees {ours}. {checks}"
        elif weight is not None and router.priority not in (None, priority := effective_priority(instance, weight)):
            yield f"{router.name} has the priority {router.priority} in keepalived, and {priority} in Vigil. {checks}"


def other_roles(verdict: Verdict, running: Running) -> Iterator[str]:
    """Yield the signs that the end of keepalived would lose an address, or leave one unmanaged."""
    role, names = verdict.unit.role(running), " and ".join(each.name for each in verdict.unit.routers(running))
    if names and role not in (dump.MASTER, dump.BACKUP, dump.FAULT):
        yield f"keepalived has not settled the state of {names}"
    elif problem := _misplaced(verdict, is_master=role == dump.MASTER):
        yield f"{names or verdict.unit.name} is {role or 'absent'} in keepalived, but {problem}"


def changes(before: Sequence[Verdict], after: Sequence[Verdict]) -> Iterator[str]:
    """Yield what the end of keepalived has changed."""
    earlier = {each.unit.name: each for each in before}
    for now in after:
        if (then := earlier.get(now.unit.name)) is None:
            continue
        if now.weight != then.weight:
            yield f"the checks have changed. With keepalived: {then.checks_in_words()}. Now: {now.checks_in_words()}"
        if problem := _misplaced(now, is_master=then.is_master):
            yield f"this node was {'master' if then.is_master else 'backup'} for {now.unit.name}, but now {problem}"


def settling_ms(cib: etree._Element, node: str, before: Sequence[Verdict]) -> int:
    """Return the time until each check has counted again, and until a backup has heard its master."""
    tracked = {name for each in before for name in each.results}
    times = [(i.adverts + 1) * i.interval_ms for each in before if not each.is_master for i in each.unit.instances]
    for name, values in speakers.resources(cib, "Check", node).items():
        monitors = cib.xpath("configuration//primitive[@id=$id]//op[@name='monitor']/@interval", id=name)
        runs = max(int(each) if each.isdecimal() else 1 for each in (values.get("fall", ""), values.get("rise", "")))
        if values.get("attribute") in tracked and isinstance(monitors, list):
            times += ((milliseconds(str(each)) or 0) * (1 if "link" in values else runs) for each in monitors)
    return max(times, default=0) + MARGIN_MS


def _misplaced(verdict: Verdict, *, is_master: bool) -> str:
    wanted = frozenset(verdict.unit.members if is_master else ())
    if wrong := ", ".join(sorted(set(map(speakers.resource_of, verdict.started ^ wanted)))):
        return f"Vigil has {wrong} as {'stopped' if is_master else 'started'} here"
    if wrong := ", ".join(str(verdict.unit.members[name]) for name in sorted(verdict.present ^ wanted)):
        return f"this machine {'lacks' if is_master else 'has'} {wrong}"
    return "" if verdict.is_master == is_master else f"Vigil's VRRP is {verdict.state or 'not running'}"


def _router_of(instance: Instance, running: Running) -> Router | None:
    """Return keepalived's instance. An id means something only in its network and address family (RFC 9568)."""
    family = {each.version for each in instance.addresses}
    for router in running.routers:
        same_family = not family or not router.addresses or router.addresses[0][0].version in family
        if router.id == instance.id and instance.nic in ("", router.nic) and same_family:
            return router
    return None
