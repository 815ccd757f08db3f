"""Puts back the packet rules of containers, which a reload of the firewall deletes (podman-network-reload(1)).

Theory of operation. The engines and their versions write different rules, with iptables or nftables. All of them have
the container's address or network. So each table that has once named these must still do so.

Docker cannot write its rules again without a restart of all its containers. That is left to a person.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_interface
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.runner.containers.container_names import DOCKER
from agents.runner.containers.engine import Container, Engines
from agents.runner.process import run_process
from agents.runner.repair.repair_context import RepairContext

_LISTS: Final = (("nft", "--terse", "list", "ruleset"), ("iptables-save",))
_ENTRANCE: Final = re.compile(
    r"(?:-A PREROUTING .*-j|chain (?:nat-)?PREROUTING \{[^}]*jump) "
    r"(DOCKER|nat-prerouting-and-output|\w+-HOSTPORT-DNAT)\b"
)
"""Without this jump, no client reaches the rules that publish a port.

The chains that begin with `nat-` are those of Docker 29 with `firewall-backend: nftables` (moby's `nftablesdoc`).
"""
LIST_MS: Final = 5000
Marks = frozenset[tuple[str, str]]
"""Tables, each with an address, network or entrance that it names."""


def marks_of(listing: str, networks: Iterable[str]) -> Marks:
    wanted = {str(part) for each in map(ip_interface, networks) for part in (each.ip, each.network)}
    tables = re.split(r"(?m)^(?=table |\*\w)", listing)
    found = set()
    for table in tables:
        if named := [each for each in wanted if re.search(rf"(?<![\d.]){re.escape(each)}(?!\d)", table)]:
            found |= {(table.partition("\n")[0], each) for each in (*named, *_ENTRANCE.findall(table))}
    return frozenset(found)


class FirewallRules:
    """The rules of the containers of one resource."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self._marks: dict[Container, Marks] = {}

    async def are_in_place(self) -> bool:
        """Return whether all known containers have their rules. This does not ask an engine."""
        if not any(self._marks.values()):
            return bool(self._marks)
        listing = await self._listing()
        return all(marks <= marks_of(listing, each.networks) for each, marks in self._marks.items())

    async def keep(self, duty: RepairContext, engines: Engines, found: Sequence[Container]) -> None:
        """Raise EngineError or TimeoutError."""
        running = [each for each in found if each.running]
        listing = await self._listing() if any(each.networks for each in running) else ""
        before, marks, lost = {(each.id, each.started_s): its for each, its in self._marks.items()}, {}, []
        for each in running:
            now, known = marks_of(listing, each.networks), before.get((each.id, each.started_s))
            marks[each] = now | (known or frozenset())
            # They may have been deleted before the first look.
            is_bare = known is None and not now and each.ports and each.networks and each.engine != DOCKER
            lost += [each] if marks[each] != now or is_bare else []
        self._marks = marks
        of_docker = next((_of_docker(each) for each in lost if each.engine == DOCKER), None)
        duty.report("rules", of_docker, "Docker's packet rules are back")
        thing = "the packet rules of its container"
        if (lost := [each for each in lost if each.engine != DOCKER]) and duty.may_put_back(thing):
            await engines.change(lost, "network", "reload")
            listing = await self._listing()
            self._marks |= {each: marks_of(listing, each.networks) for each in lost}
            duty.has_put_back(thing)

    async def _listing(self) -> str:
        found = ""
        for argv in _LISTS:
            with suppress(FileNotFoundError):
                if (ended := await run_process(argv, self._environment, LIST_MS)).timed_out:
                    raise TimeoutError
                found += ended.stdout.decode(errors="replace")
        return found


def _of_docker(container: Container) -> HostProblem:
    cause = f"another program has removed Docker's packet rules for {container.name}"
    return HostProblem(
        Unmet.REMOVED, cause, "only a restart writes them again", "systemctl restart docker", item=DOCKER
    )
