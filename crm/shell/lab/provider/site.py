"""The provider's part of a lab's keeper: it serves the mock, and makes the router and the power follow it.

Theory of operation. The mock's project is the only record. Several times a second, `_follow` compares the routes with
it, and starts the switchings that are due. A power-off ends in the project only after every process of the node has
ended. A node that loses its power in another way is shown as off at the next look.
"""

import asyncio
import contextlib
import socket
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any, Final

from crm.shell.lab.layout import FLOATING_IPS, FLOATING_IPV6, OUTSIDE_ADDRESS, Lab, LabError, ProviderName
from crm.shell.lab.machine import MachineNode, command
from crm.shell.lab.provider import router
from crm.shell.lab.provider.faults import Fault
from crm.shell.lab.provider.project import Action, Kind, Project, Times
from crm.shell.lab.provider.server import DIALECTS, MockServer

LOOK_S: Final = 0.05
API_PORT: Final = 80
_SETTINGS: Final = Path("/proc/sys/net")
Reply = dict[str, Any]
Switch = Callable[[str, bool, str], Awaitable[None]]
"""Switches a node on or off. The last argument is the node that has ordered it."""


class Site:
    """The data center of the mock provider. `nodes` are its servers."""

    def __init__(self, lab: Lab, switch: Switch) -> None:
        assert lab.provider is not None
        self.lab, self._switch = lab, switch
        self.nodes = {name: RentedNode(lab, name, self) for name in lab.nodes}
        self.project = Project(router.NETWORK, Times(), time.time, wired=True)
        for name in lab.nodes:
            self.project.add_machine(name, lab.public_address(name), lab.address(name))
        self.ipv6 = lab.provider is ProviderName.HETZNER and _has_ipv6()
        for ip in (*FLOATING_IPS, *([FLOATING_IPV6] if self.ipv6 else [])):
            self.project.add_address(ip)
        self.loss_percent = 0
        self.plugged: set[str] = set()
        """The router's ends of the cables that work."""
        self.wiring = asyncio.Lock()
        """Held while cables or routes change."""
        self._routes: dict[str, str] = {}
        self._rules = ""
        self._closing = False
        self._tasks: set[asyncio.Task[None]] = set()
        self.commands: Mapping[str, Callable[[Reply], Awaitable[Reply]]] = {
            "provider-status": self._status,
            "provider-fault": self._add_fault,
            "provider-heal": self._heal,
            "provider-assign": self._assign,
            "provider-times": self._set_times,
        }

    async def open(self) -> None:
        assert self.lab.provider is not None
        settings = {"ipv4/ip_forward": 1, "ipv4/conf/all/rp_filter": 1}
        settings |= {f"ipv4/conf/{name}/send_redirects": 0 for name in ("all", "default")}
        settings |= {"ipv6/conf/all/forwarding": 1} if self.ipv6 else {}
        for name, value in settings.items():
            (_SETTINGS / name).write_text(str(value), encoding="ascii")
        await command("ip", "-batch", "-", text=router.format_start(ipv6=self.ipv6))
        self._server = MockServer(DIALECTS[self.lab.provider](self.project), OUTSIDE_ADDRESS, API_PORT)
        self.lab.provider_credential.touch(mode=0o600)
        self.lab.provider_credential.write_text(f"{self._server.dialect.credential}\n", encoding="ascii")
        self._server.start()
        await self.route()
        self._start(self._follow())

    async def close(self) -> None:
        """Start no more switchings, and wait for those that have begun."""
        self._closing = True
        await asyncio.gather(*self._tasks)

    async def route(self) -> None:
        """Make the router agree with the project, the cables and the partitions."""
        async with self.wiring:
            # A node that ends by itself takes its cables along.
            self.plugged.intersection_update(name for _, name in socket.if_nameindex())
            with self._server.lock:
                routes = router.find_routes(self.lab, self.project, self.plugged, ipv6=self.ipv6)
                parts = {name: node.part for name, node in self.nodes.items()}
                rules = router.format_rules(self.lab, self.project, parts, self.loss_percent)
            if rules != self._rules:
                await command("nft", "-f", "-", text=rules)
                self._rules = rules
            if routes != self._routes:
                text = router.format_routes(self.lab, routes, self._routes, self.plugged, ipv6=self.ipv6)
                await command("ip", "-batch", "-", text=text)
                self._routes = routes

    async def set_cable(self, name: str, *, up: bool) -> None:
        """Plug a node's cable to the clients in, or pull it."""
        outside = router.list_cables(self.lab, name)[0].outside
        async with self.wiring:
            await command("ip", "link", "set", outside, "up" if up else "down")
            self.plugged = self.plugged | {outside} if up else self.plugged - {outside}
        await self.route()

    def _start(self, work: Awaitable[None]) -> None:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _read_power(self) -> None:
        """Copy the nodes' power into the project. The caller holds the server's lock."""
        for machine in self.project.machines:
            if not any(each.handed_out for each in self.project.running(machine)):
                machine.powered = self.nodes[machine.node].powered

    async def _follow(self) -> None:
        routed: object = None
        while not self._closing:
            with self._server.lock:
                self._read_power()
                for action in self.project.take_switchings():
                    self._start(self._carry_out(action))
                holders = {ip: machine.node for ip, machine in self.project.routes().items()}
                seen = holders, [each.powered for each in self.project.machines]
            try:
                if seen != routed:
                    await self.route()
                    routed = seen
            except RuntimeError as error:
                print(f"keeper: the provider's router: {error}", flush=True)
            await asyncio.sleep(LOOK_S)

    async def _carry_out(self, action: Action) -> None:
        assert action.machine is not None
        try:
            await self._switch(action.machine.node, action.kind is Kind.POWER_ON, action.caller)
        except (LabError, RuntimeError, OSError) as error:
            print(f"keeper: the provider's power switch: {error}", flush=True)
            action.fails = True
        with self._server.lock:
            self.project.complete(action)

    async def _status(self, _: Reply) -> Reply:
        project, dialect = self.project, self._server.dialect
        with self._server.lock:
            self._read_power()
            servers = {
                each.node: {
                    "id": dialect.format_id(each.number),
                    "state": project.state(each),
                    "labels": dict(each.labels),
                }
                for each in project.machines
            }
            holders = {ip: machine.node for ip, machine in project.routes().items()}
            return {
                "servers": servers,
                "addresses": dict.fromkeys((each.ip for each in project.addresses), "") | holders,
                "faults": project.faults.list(),
                "requests": dict(project.requests),
                "callers": dict(project.callers),
                "times": asdict(project.times),
            }

    async def _add_fault(self, request: Reply) -> Reply:
        with self._server.lock:
            limits = {"times": request.get("times"), "only": request.get("only", "")}
            self.project.faults.add(Fault(request["fault"]), request.get("node") or "", **limits)
        return {"at": time.time()}

    async def _heal(self, request: Reply) -> Reply:
        with self._server.lock:
            self.project.faults.heal(Fault(request["fault"]) if "fault" in request else None)
        return {"at": time.time()}

    async def _assign(self, request: Reply) -> Reply:
        """Move an address at once, as a person does in the provider's console."""
        project, ip = self.project, request["ip"]
        with self._server.lock:
            machine = project.machine(request["node"])
            address = next((each for each in project.addresses if each.ip == ip), None)
            if address is None and ip not in project.routes():
                known = ", ".join(dict.fromkeys((*(each.ip for each in project.addresses), *project.routes())))
                raise LabError(f"{ip} is no movable address of the provider; expected one of {known}")
            for other in project.addresses if address and self.lab.provider is ProviderName.AWS else ():
                other.holder = None if other.holder is machine else other.holder  # An instance has one Elastic IP.
            aliases = () if address else tuple(dict.fromkeys((*machine.aliases, ip)))
            action = project.order(Kind.ASSIGN if address else Kind.ALIASES, machine, "", None, address, aliases)
            project.complete(action)
        await self.route()
        return {"at": time.time()}

    async def _set_times(self, request: Reply) -> Reply:
        self.project.times = replace(self.project.times, **request["times"])
        return {"times": asdict(self.project.times)}


class RentedNode(MachineNode):
    """A node whose cables end at the provider's router."""

    def __init__(self, lab: Lab, name: str, site: Site) -> None:
        super().__init__(lab, name)
        self._site = site
        self._ends = [each.outside for each in router.list_cables(lab, name)]

    async def connect_cables(self, init_pid: int) -> list[dict[str, Any]]:
        site = self._site
        async with site.wiring:
            await command("ip", "-batch", "-", text=router.format_cables(self.lab, self.name, init_pid))
            if self.lab.provider is ProviderName.AWS:
                (_SETTINGS / f"ipv4/conf/{self._ends[0]}/proxy_arp").write_text("1", encoding="ascii")
                (_SETTINGS / f"ipv4/neigh/{self._ends[0]}/proxy_delay").write_text("0", encoding="ascii")
            site.plugged.update(self._ends)
        await site.route()
        return router.describe_interfaces(self.lab, self.name, site.project.machine(self.name).ipv6 * site.ipv6)

    async def remove_cables(self) -> None:
        # The routes go first. Without a route, the router would tell the other nodes that this one is gone.
        self._site.plugged.difference_update(self._ends)
        with contextlib.suppress(RuntimeError):  # The power goes off all the same, and `_follow` tries again.
            await self._site.route()
        await self.delete_links(self._ends)

    async def replug(self, part: int) -> None:
        self.part = part
        await self._site.route()


def _has_ipv6() -> bool:
    switch = _SETTINGS / "ipv6/conf/default/disable_ipv6"
    return switch.exists() and switch.read_text(encoding="ascii").strip() == "0"
