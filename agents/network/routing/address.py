"""ocf:vigil:RoutedAddress: a service address that the node announces to its routers while it is healthy.

Theory of operation. The resource's process decides each second whether the address is announced, without the DC. It
withdraws the route while the check fails, while the Directors cannot serve, and while the node's crm is silent. The
address stays on the machine meanwhile, so the packets that are under way are still served. A thread of its own asks
what has become of the announcement, so that a slow routing daemon delays no withdrawal.
"""

import ipaddress
import threading
import time
from typing import Final

from agents.common.formats import routing_attributes
from agents.common.formats.routing_attributes import Address, Neighbour
from agents.common.net import health_check
from agents.common.process.waiting import wait_until
from agents.network.director.report import Report, is_stale
from agents.network.routing import daemons, forwarding_test, interfaces, route_preference
from agents.network.routing.attributes import Attributes
from agents.network.routing.base_agent import LOOK_S, ROUND_S, BaseAgent, load, recent, save
from agents.network.routing.damping import Damping
from agents.sdk import AgentFailure, Daemon, Misconfigured, NotInstalled, State, parameter
from agents.sdk.agent import meta
from agents.sdk.parameters import Seconds

SILENCE_S: Final = 10
"""The route is withdrawn if the crm does not answer for so long. Its restart takes far less."""
RENEW_S: Final = 3
CONFIRM_S: Final = 10
"""Time between two tests of a route that works."""
RANK_S: Final = 2
"""The first announcement waits at most so long for BIRD to have its rank."""
ATTEMPTS: Final = 3
"""So many tests in a row must fail before a route counts as missing."""


class RoutedAddress(BaseAgent):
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
    rise: int = parameter(
        "So many good checks in a row bring the route back. The number doubles while the check flaps. 0: no damping",
        default=3,
        least=0,
    )
    directors: str = parameter(
        "Resources of ocf:vigil:Director. The route is withdrawn while one lacks its table, or none has a server",
        default="",
    )
    drain: Seconds = parameter(
        "In a clone: how long a stop goes on serving after it has withdrawn the route", default=Seconds(5), least=0
    )
    verify: bool = parameter("Ping the address through each router, and warn if that fails", default=True)
    _obstacle = "it is starting"
    _outcome = ""
    _was_reached = False

    @property
    def address(self) -> Address:
        return routing_attributes.address("ip", self.ip)

    @property
    def _in_clone(self) -> bool:
        return bool(meta("clone_max"))

    @property
    def _attribute(self) -> str:
        return routing_attributes.ROUTE.format(self.instance.partition(":")[0])

    def validate(self) -> None:
        try:
            routing_attributes.address("ip", self.ip)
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
        if self._in_clone and routing_attributes.ANNOUNCING in interfaces.holders(self.address):
            interfaces.hold(self.address, self.shared("lock"), announced=False)
            time.sleep(min(self.drain, self.timeout_s / 2))  # A stop that times out would fence the node.
        interfaces.release(self.address, self.shared("lock"))
        route_preference.release(self.address, self.shared("ranks"))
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
        watcher = threading.Thread(target=self._watch_route, args=(self._claim(),), daemon=True)
        watcher.start()
        damping, renewed_s = Damping(self.fall, self.rise), 0.0
        while watcher.is_alive():
            problem = damping.on_check(self._problem())
            obstacle = "vigild did not answer" if attributes.silent_s >= SILENCE_S else problem
            if obstacle != self._obstacle or time.monotonic() - renewed_s >= RENEW_S:
                interfaces.hold(self.address, lock, announced=not obstacle)
                self._obstacle, renewed_s = obstacle, time.monotonic()
            save(self.file("state"), problem=problem)
            attributes.publish({self._attribute: obstacle or self._outcome or None})
            time.sleep(ROUND_S)

    def _claim(self) -> route_preference.Claim | None:
        """Take a rank, and wait until BIRD has it. OSPF could correct the metric only after 5 s (RFC 2328, B)."""
        if self._in_clone:
            return None
        claim, ranked = (
            route_preference.Claim(self.address, self.shared("ranks"), Attributes(self.node)),
            self.shared("ranked"),
        )
        claim.renew(0)
        if recent(ranked):
            wait_until(lambda: load(ranked).get("ranks", {}).get(str(self.address)) == claim.rank, RANK_S, LOOK_S)
        return claim

    def _problem(self) -> str:
        """Return why this node cannot serve the address, or ""."""
        names = self.directors.replace(",", " ").split()
        files = {name: self.file("").with_name(f"Director-{name}.state") for name in names}
        for name, file in files.items():
            if is_stale(file):
                return f"the balancer of {name} does not work"
            if Report.read(file).problem:
                return f"the kernel lacks the table of {name}"
        if names and not any(Report.read(file).serving for file in files.values()):
            return f"no real server of {' or '.join(names)} answers"
        found = self.check and health_check.problem(self.check)
        # The check's output stays out of the node attribute: it may have secrets, and may differ each time.
        return "its check fails" if found else ""

    def _watch_route(self, claim: route_preference.Claim | None) -> None:
        failures, confirmed_s, before, began_s = 0, 0.0, None, time.monotonic()
        while True:
            if claim:
                claim.renew(time.monotonic() - began_s)
            sessions = recent(self.shared("sessions"))
            routers = [
                each
                for each in map(ipaddress.ip_address, sessions.get("up", ()))
                if each.version == self.address.version
            ]
            if self._obstacle or not routers:
                self._outcome, failures, confirmed_s = "" if routers else routing_attributes.NO_SESSION, 0, 0.0
            elif routers != before or time.monotonic() - confirmed_s >= CONFIRM_S:
                found = self._test_route(sessions["daemon"], sessions["protocol"], routers)
                failures, confirmed_s = (
                    (0, time.monotonic()) if found == routing_attributes.ANNOUNCED else (failures + 1, 0.0)
                )
                if not 0 < failures < ATTEMPTS:
                    self._outcome = found
            before = routers
            time.sleep(ROUND_S)

    def _test_route(self, daemon: str, protocol: str, routers: list[Address]) -> str:
        speaker, neighbours = daemons.speaker(daemon, self.shared("bird")), interfaces.reach(routers)
        try:
            if not any(speaker.exports(protocol, each, self.address) for each in neighbours):
                return routing_attributes.NOT_EXPORTED
        except daemons.NoAnswer as error:
            return str(error)
        deaf = [each for each in neighbours if self.verify and not forwarding_test.forwards(each, self.address)]
        self._was_reached |= deaf != neighbours
        if not deaf:
            return routing_attributes.ANNOUNCED
        outcome = (
            routing_attributes.FILTERED
            if deaf == neighbours and self._pings_pass(deaf)
            else routing_attributes.UNCONFIRMED
        )
        return outcome + " and ".join(str(each.router) for each in deaf)

    def _pings_pass(self, neighbours: list[Neighbour]) -> bool:
        """Return whether a ping would have come back if these routers had the route.

        In a clone it may have gone to another node, whose firewall drops pings. Only an earlier answer rules that out.
        """
        return (self._was_reached or not self._in_clone) and all(
            forwarding_test.forwards(each, each.own) for each in neighbours
        )
