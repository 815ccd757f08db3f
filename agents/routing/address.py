"""ocf:vigil:RoutedAddress: a service address that the node announces to its routers while it is healthy.

Theory of operation. The resource's process decides each second whether the address is announced, without the DC. It
withdraws the route while the check fails, while the Directors have no server, and while the node's crm is silent. The
address stays on the machine meanwhile, so the packets that are under way are still served. A thread of its own asks
what has become of the announcement, so that a slow routing daemon delays no withdrawal.
"""

from __future__ import annotations

import ipaddress
import threading
import time
from typing import Final

from agents import health_check
from agents.routing import daemons, echo, interfaces, model
from agents.routing.attributes import Attributes
from agents.routing.background import ROUND_S, Background, load, recent, save
from agents.routing.model import Address
from agents.sdk import AgentFailure, Daemon, Misconfigured, NotInstalled, State, parameter
from agents.sdk.agent import meta
from agents.sdk.parameters import Seconds

SILENCE_S: Final = 10
"""The route is withdrawn if the crm does not answer for so long. Its restart takes far less."""
RENEW_S: Final = 3
CONFIRM_S: Final = 10
"""Time between two tests of a route that works."""
ATTEMPTS: Final = 3
"""So many tests in a row must fail before a route counts as missing."""


class RoutedAddress(Background):
    """Serves an address, and announces it as a host route through ocf:vigil:Routing.

    Alone, it moves between nodes in different networks. As a clone, all healthy nodes serve it (ECMP).
    """

    programs = ("ip",)
    ip: str = parameter("The IPv4 or IPv6 address. It must be outside the nodes' networks", unique=True)
    check: str = parameter(
        "A URL with http, https or tcp, or a command. It runs each second. The route is withdrawn while it fails",
        default="",
    )
    fall: int = parameter("So many failed checks in a row withdraw the route", default=2, least=1)
    directors: str = parameter(
        "Resources of ocf:vigil:Director. The route is withdrawn while none of them has a server", default=""
    )
    drain: Seconds = parameter(
        "In a clone: how long a stop goes on serving after it has withdrawn the route", default=Seconds(5), least=0
    )
    verify: bool = parameter("Ping the address through each router, and warn if that fails", default=True)
    _obstacle = "it is starting"
    _outcome = ""

    @property
    def address(self) -> Address:
        return model.address("ip", self.ip)

    @property
    def _in_clone(self) -> bool:
        return bool(meta("clone_max"))

    @property
    def _attribute(self) -> str:
        return model.ROUTE.format(self.instance.partition(":")[0])

    def validate(self) -> None:
        try:
            model.address("ip", self.ip)
            if self.check:
                health_check.url_of(self.check)
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def start(self) -> None:
        for nic, own in interfaces.addresses():
            if self.address in own.network and nic not in ("lo", *interfaces.OURS):
                raise NotInstalled(f"{self.ip} is in the network of {nic}; expected one outside, or ocf:vigil:IPaddr")
        self.launch()

    def stop(self) -> None:
        Daemon(self).stop()
        if self._in_clone and model.ANNOUNCING in interfaces.holders(self.address):
            interfaces.hold(self.address, self.shared("lock"), announced=False)
            time.sleep(min(self.drain, self.timeout_s / 2))  # A stop that times out would fence the node.
        interfaces.release(self.address, self.shared("lock"))
        self.end()
        Attributes(self.node).publish({self._attribute: None})

    def monitor(self) -> State:
        state = self.process_state()
        if state is State.STOPPED and interfaces.holders(self.address):
            raise AgentFailure(f"{self.ip} is on this node, but no process watches it")
        # An instance of a clone waits for its service. A single address has to go to another node.
        if not self._in_clone and (problem := load(self.file("state")).get("problem")):
            raise AgentFailure(problem)
        return state

    def keep(self) -> None:
        attributes, lock = Attributes(self.node), self.shared("lock")
        interfaces.hold(self.address, lock, announced=False)  # The check may need it.
        watcher = threading.Thread(target=self._watch_route, daemon=True)
        watcher.start()
        failures, renewed_s = self.fall, 0.0
        while watcher.is_alive():
            found = self._problem()
            failures = failures + 1 if found else 0
            problem = found if failures >= self.fall else ""
            obstacle = "vigild did not answer" if attributes.silent_s >= SILENCE_S else problem
            if obstacle != self._obstacle or time.monotonic() - renewed_s >= RENEW_S:
                interfaces.hold(self.address, lock, announced=not obstacle)
                self._obstacle, renewed_s = obstacle, time.monotonic()
            save(self.file("state"), problem=problem)
            attributes.publish({self._attribute: obstacle or self._outcome or None})
            time.sleep(ROUND_S)

    def _problem(self) -> str:
        """Return why this node cannot serve the address, or ""."""
        names = self.directors.replace(",", " ").split()
        states = (load(self.file("").with_name(f"Director-{name}.state")) for name in names)
        if names and not any(state.get("serving") for state in states):
            return f"no real server of {' or '.join(names)} answers"
        found = self.check and health_check.problem(self.check)
        # The check's output stays out of the node attribute: it may have secrets, and may differ each time.
        return "its check fails" if found else ""

    def _watch_route(self) -> None:
        failures, confirmed_s, before = 0, 0.0, None
        while True:
            sessions = recent(self.shared("sessions"))
            routers = [
                each
                for each in map(ipaddress.ip_address, sessions.get("up", ()))
                if each.version == self.address.version
            ]
            if self._obstacle or not routers:
                self._outcome, failures, confirmed_s = "" if routers else model.NO_SESSION, 0, 0.0
            elif routers != before or time.monotonic() - confirmed_s >= CONFIRM_S:
                found = self._test_route(sessions["daemon"], sessions["protocol"], routers)
                failures, confirmed_s = (0, time.monotonic()) if found == model.ANNOUNCED else (failures + 1, 0.0)
                if not 0 < failures < ATTEMPTS:
                    self._outcome = found
            before = routers
            time.sleep(ROUND_S)

    def _test_route(self, daemon: str, protocol: str, routers: list[Address]) -> str:
        speaker, neighbours = daemons.speaker(daemon, self.shared("bird")), interfaces.neighbours(routers)
        try:
            if not any(speaker.exports(protocol, each, self.address) for each in neighbours):
                return model.NOT_EXPORTED
        except daemons.NoAnswer as error:
            return str(error)
        deaf = [str(each.router) for each in neighbours if self.verify and not echo.forwards(each, self.address)]
        return model.UNCONFIRMED + " and ".join(deaf) if deaf else model.ANNOUNCED
