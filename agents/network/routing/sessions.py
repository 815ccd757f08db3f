"""ocf:vigil:Routing: the sessions of a node with its routers.

Theory of operation. The sessions stay open on all nodes, so an address that moves does not wait for one. A session that
is down is no failure, because a restart would not repair the router. It is published in node attributes, for rules and
for the status.
"""

import shutil
import signal
import sys
import time
from typing import Final

from agents.common.formats import routing_attributes
from agents.common.formats.routing_attributes import CHOICES, Address, Neighbour, Peering
from agents.common.process.waiting import wait_until
from agents.network.routing import bird_config, daemons, interfaces, route_preference
from agents.network.routing.attributes import Attributes
from agents.network.routing.base_agent import LOOK_S, ROUND_S, STALE_S, BaseAgent, load, recent, save
from agents.network.routing.own_bird import OwnBird, conflict
from agents.sdk import AgentFailure, Misconfigured, NotInstalled, State, parameter
from agents.sdk.agent import meta

SETTLE_S: Final = 3
"""Rules see a change after one hello and this time. A router's restart reaches all nodes by then, and moves nothing."""
_PROGRAMS: Final = {"own": ("bird", "bird2"), "bird": ("birdc", "bird2"), "frr": ("vtysh", "frr")}
"""The program that each kind of daemon needs, and its package on Debian."""


class Routing(BaseAgent):
    """Keeps BGP or OSPF sessions with routers, over which ocf:vigil:RoutedAddress announces addresses.

    Run it as one clone. It learns no routes, and changes none of the machine's. The node attributes routing-ipv4 and
    routing-ipv6 are 1 while a session is up.
    """

    programs = ("ip", "ss")
    routers: str = parameter(
        "The routers' addresses, separated by blanks. Each node uses those in its own networks, "
        "and those with which the machine's daemon has a multihop session",
        reloadable=True,
    )
    protocol: str = parameter("bgp or ospf", default="bgp", choices=CHOICES["protocol"])
    daemon: str = parameter(
        "own: a separate BIRD for the cluster. bird or frr: the machine's daemon, which you configure",
        default="own",
        choices=CHOICES["daemon"],
    )
    local_as: str = parameter("With BGP: the AS number of the nodes", default="", reloadable=True)
    router_as: str = parameter("With BGP: that of the routers. Without it, any other one", default="", reloadable=True)
    area: str = parameter("With OSPF: the area. It must accept external routes", default="0", reloadable=True)
    point_to_point: bool = parameter("With OSPF: the links have this network type", default=False, reloadable=True)
    hello: str = parameter(
        "Seconds between two hellos. BGP: 3, with a hold time of three. OSPF: 10, with a dead interval of four",
        default="",
        reloadable=True,
    )
    bfd: bool = parameter("Use BFD, so that the router notices a dead node after 3 times 300 ms", default=False)
    password: str = parameter(
        "The key of the sessions. BGP: TCP MD5. OSPF: key 1, with MD5 for IPv4 and HMAC-SHA-256 for IPv6",
        default="",
        private=True,
        reloadable=True,
    )

    def _given(self) -> dict[str, str]:
        values = {each.name: each.read() for each in self.parameters()}
        return {name: str(value).lower() if isinstance(value, bool) else value for name, value in values.items()}

    def validate(self) -> None:
        try:
            Peering.read(self._given())
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def start(self) -> None:
        program, package = _PROGRAMS[self.daemon]
        if shutil.which(program) is None:
            raise NotInstalled(f"the program {program} is not installed (Debian's package: {package})")
        if (other := recent(self.shared("sessions")).get("resource", self.instance)) != self.instance:
            raise NotInstalled(f"{other} already has this node's sessions; expected all routers in one resource")
        self.end()
        if self.daemon == "own" and (found := conflict(Peering.read(self._given()))):
            raise NotInstalled(f"a routing daemon {found}; to use it, set daemon=bird or daemon=frr")
        self.reload()
        self.launch()

    def reload(self) -> None:
        self.file("settings").parent.mkdir(parents=True, exist_ok=True)
        save(self.file("settings"), given=self._given())

    def stop(self) -> None:
        self.end()
        shutil.rmtree(self.shared("bird"), ignore_errors=True)
        for path in (self.file("settings"), self.shared("sessions"), self.shared("ranked")):
            path.unlink(missing_ok=True)
        Attributes(self.node).publish(
            dict.fromkeys((routing_attributes.SESSIONS, *map(routing_attributes.CONNECTED.format, (4, 6))))
        )

    def monitor(self) -> State:
        state = self.process_state()
        if state is State.RUNNING and meta("interval") not in ("", "0"):
            # A new secret does not change the CIB, so no reload brings it.
            save(self.file("settings"), given=load(self.file("settings"))["given"] | {"password": self.password})
        return state

    def keep(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        bird, attributes, answered_s = OwnBird(self.shared("bird")), Attributes(self.node), time.monotonic()
        try:
            while True:
                peering = Peering.read(load(self.file("settings"))["given"])
                multihop = peering.protocol == "bgp" and peering.daemon != "own"
                neighbours = (interfaces.reach if multihop else interfaces.neighbours)(peering.routers)
                held = route_preference.read(self.shared("ranks"))
                if peering.daemon == "own":
                    bird.follow(bird_config.text(peering, neighbours, self.node, held))
                    save(self.shared("ranked"), ranks={str(address): rank for address, rank in held.items()})
                try:
                    states = self._sessions(peering, neighbours)
                    answered_s = time.monotonic()
                except daemons.NoAnswer as error:
                    if peering.daemon == "own" and time.monotonic() - answered_s > STALE_S:
                        raise AgentFailure(str(error)) from None
                    states = dict.fromkeys(neighbours, str(error))
                self._publish(attributes, peering, states)
                self._rest(held)
        except AgentFailure as failure:
            sys.exit(str(failure))
        finally:
            bird.close()

    def _rest(self, held: dict[Address, int]) -> None:
        """Wait for the next round. An address that has just come waits for its rank, so that ends the rest."""
        wait_until(lambda: route_preference.read(self.shared("ranks")) != held, ROUND_S, LOOK_S)

    def _sessions(self, peering: Peering, neighbours: list[Neighbour]) -> dict[Neighbour, str]:
        """Return the state of each session. A distant router that the daemon does not know belongs to other nodes."""
        states = {each: self._session(peering, each) for each in neighbours}
        own = {each: state for each, state in states.items() if not each.gateway or state != daemons.UNKNOWN_ROUTER}
        for nic in {each.nic for each in own if each.router.version == 4}:
            interfaces.keep_out_of_arp(nic)
        return own or states

    def _session(self, peering: Peering, neighbour: Neighbour) -> str:
        speaker = daemons.speaker(peering.daemon, self.shared("bird"))
        state = speaker.session(peering.protocol, neighbour)
        return (
            routing_attributes.UP_WITHOUT_BFD
            if state == routing_attributes.UP and peering.bfd and not speaker.has_bfd(neighbour)
            else state
        )

    def _publish(self, attributes: Attributes, peering: Peering, states: dict[Neighbour, str]) -> None:
        up = [each.router for each, state in states.items() if routing_attributes.is_up(state)]
        how = {"resource": self.instance, "protocol": peering.protocol, "daemon": peering.daemon}
        save(self.shared("sessions"), up=list(map(str, up)), **how)
        attributes.publish(
            {
                routing_attributes.SESSIONS: routing_attributes.report(
                    (each.router, state) for each, state in states.items()
                )
            }
        )
        # A first 0 would start the delay early, and it could then end between the first sessions of two nodes.
        connected = {
            routing_attributes.CONNECTED.format(v): "1" if any(each.version == v for each in up) else None
            for v in (4, 6)
        }
        attributes.publish(connected, 1000 * (peering.hello_s + SETTLE_S))
        save(self.file("state"))
