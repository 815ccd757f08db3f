"""Generates the keepalived.conf of each node, and a sequence of faults, from a seed.

keepalived itself must have one right result. Timers decide an election between backups with equal or nearly equal
priorities. So nodes boot one after the other, and with three nodes the priorities always differ by 10 or more.
"""

import random
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from beside_keepalived.room import NETWORKS, OUTSIDE, SITE, address, host

REAL_PORT = 5300
REPAIRS = {"cut": "boot", "pull": "plug", "remove": "create", "fail": "heal", "hang": "heal", "write": "clear"}
PREEMPT_DELAY_S = 12
CHECK_TIMEOUT_S = 2


@dataclass(frozen=True)
class Step:
    """A method of `Room` with its arguments. `master`: the node that must then have all addresses, if it is known."""

    text: str
    master: str = ""


@dataclass(frozen=True)
class Scenario:
    """`routers`: the addresses of each instance or sync group. The first argument of its notify scripts is its name.

    `interfaces`: those on which VRRP runs. `balanced`: the addresses with a `virtual_server`. `delay_s`: the longest
    `preempt_delay`.
    """

    files: Mapping[str, str]
    routers: Mapping[str, list[str]]
    interfaces: list[str]
    steps: list[Step]
    balanced: tuple[str, ...] = ()
    delay_s: int = 0


def block(head: str, *lines: str) -> str:
    """Return a block of keepalived.conf; nothing if it would be empty."""
    inside = [f"    {line}\n" for text in lines for line in text.splitlines()]
    return f"{head} {{\n{''.join(inside)}}}\n" if inside else ""


def generate(seed: int) -> Scenario:
    return _Generator(seed).scenario()


class _Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.nodes = ["n1", "n2", "n3"][: self.random.choice((2, 2, 3))]
        self.is_pair = len(self.nodes) == 2
        self.files = dict.fromkeys(self.nodes, "")
        self.routers: dict[str, list[str]] = {}
        self.interfaces: set[str] = set()
        self.checks = ["web", "db"][: self.random.choice((1, 1, 2))]
        self.favourites: list[str] = []
        self.unicast = self.chance(0.4)
        self.count = 0
        self.kinds = random.Random(f"kinds of addresses {seed}")
        self.balanced: list[str] = []
        self.extras = random.Random(f"extras {seed}")
        self.has_file = self.extras.random() < 0.4
        self.delay_s = PREEMPT_DELAY_S * (self.is_pair and self.extras.random() < 0.25)

    def extra(self, probability: float, *texts: str) -> str:
        return self.extras.choice(texts) if self.extras.random() < probability else ""

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def maybe(self, probability: float, *texts: str) -> str:
        return self.random.choice(texts) if self.chance(probability) else ""

    def scenario(self) -> Scenario:
        general = (self.maybe(0.3, "script_user nobody", "script_user daemon mail"), "dynamic_interfaces")
        scripts = "".join(self.script(name) for name in self.checks)
        if self.has_file:
            scripts += block(
                "track_file number",
                f"file {SITE}/tracked",
                self.extra(0.8, "weight 0", "weight -1", "weight 2 reverse"),
                "init_file",
            )
        for node in self.nodes:
            self.files[node] = block("global_defs", f"router_id {node}", *general) + scripts
        for name in "AB"[: self.random.choice((1, 1, 1, 2))]:
            self.router(name)
        steps = [Step(text) for text in self.steps()]
        return Scenario(self.files, self.routers, sorted(self.interfaces), steps, tuple(self.balanced), self.delay_s)

    def weight(self) -> str:
        weights = (-200, -20, -10, -2, 1, 2, 20, 200) if self.is_pair else (-30, -30, 30)
        return f"weight {self.random.choice(weights)}{self.maybe(0.1, ' reverse')}"

    def script(self, name: str) -> str:
        more = (self.maybe(0.5, self.weight()), self.maybe(0.2, "rise 2"), self.maybe(0.2, "user daemon"))
        # With a timeout as long as the interval, keepalived can take the end of a killed run for a new failure.
        return block(
            f"vrrp_script {name}", f'script "{SITE}/check {name}"', "interval 3", f"timeout {CHECK_TIMEOUT_S}", *more
        )

    def tracking(self) -> str:
        scripts = [f"{name} {self.maybe(0.15, self.weight())}" for name in self.checks]
        links = self.maybe(0.25, "eth2", f"eth2 {self.weight()}")
        return (
            block("track_script", *scripts)
            + block("track_interface", links)
            + block("track_file", "number" * self.has_file)
        )

    def notices(self, router: str, name: str) -> str:
        user = self.maybe(0.25, "root", "nobody", "daemon nogroup")
        states = ("master", "backup", "fault")
        single = "".join(f'notify_{state} "{SITE}/note {router} {name} one {state}" {user}\n' for state in states)
        general = f'notify "{SITE}/note {router} {name} all"\n'
        return self.random.choice((single, general, single + general))

    def router(self, name: str) -> None:
        levels = (
            ((100, 100), (101, 100), (100, 90), (100, 90), (150, 100), (255, 100))
            if self.is_pair
            else ((150, 140, 130),)
        )
        ranked = self.random.sample(self.nodes, len(self.nodes))
        priorities = dict(zip(ranked, self.random.choice(levels), strict=True))
        patient = self.random.choice(([], [], [], ranked, ranked, ranked[:1]))
        first = self.maybe(0.1 if patient else 0.5, ranked[0])
        election = {
            node: f"state {'MASTER' if node == first else 'BACKUP'}\npriority {priority}\n"
            + f"preempt_delay {self.delay_s}\n" * bool(self.delay_s)
            + "nopreempt" * (node in patient)
            for node, priority in priorities.items()
        }
        self.favourites.append(ranked[0])
        self.routers[name] = []
        # Names mean something only in their file.
        suffixes = {node: self.maybe(0.3, f"_{node}") if node != "n1" else "" for node in self.nodes}
        tracked = dict.fromkeys(ranked[:1] if self.chance(0.15) else ranked, self.tracking())
        if 255 in priorities.values() or self.chance(0.65):
            self.instance(name, name, suffixes, election, tracked, self.notices(name, name))
            return
        of_group = self.chance(0.6)
        self.instance(name, f"{name}1", suffixes, election, {} if of_group else tracked, "")
        self.instance(name, f"{name}2", suffixes, election, {}, self.maybe(0.4, self.notices(name, f"{name}2")))
        notices = self.notices(name, name)
        for node, suffix in suffixes.items():
            members = block("group", f"{name}1{suffix}", f"{name}2{suffix}")
            self.files[node] += block(
                f"vrrp_sync_group {name}{suffix}", members, tracked.get(node, "") * of_group, notices
            )

    def instance(
        self,
        router: str,
        name: str,
        suffixes: Mapping[str, str],
        election: Mapping[str, str],
        tracked: Mapping[str, str],
        notices: str,
    ) -> None:
        interface = self.random.choice(("eth0", "eth0", "eth1"))
        self.interfaces.add(interface)
        lines, ipv6 = [], self.kinds.random() < 0.3
        for _ in range(self.random.choice((1, 1, 2, 3))):
            self.count += 1
            device = self.maybe(0.15, "eth1")
            self.routers[router].append(host(100 + self.count, device or interface, ipv6))
            lines.append(
                self.routers[router][-1] + self.maybe(0.7, "/64" if ipv6 else "/24") + (device and f" dev {device}")
            )
        if self.kinds.random() < 0.3:
            self.virtual_server(self.routers[router][-1], host(OUTSIDE, "eth2", ipv6))
        more = self.more(router, interface, ipv6, lines)
        for node in self.nodes:
            peers = block("unicast_peer", *(address(other, interface, ipv6) for other in self.nodes if other != node))
            self.files[node] += block(
                f"vrrp_instance {name}{suffixes[node]}",
                f"interface {interface}\nvirtual_router_id {self.count}",
                election[node],
                f"unicast_src_ip {address(node, interface, ipv6)}\n{peers}" * self.unicast,
                block("virtual_ipaddress", *lines),
                tracked.get(node, ""),
                notices,
                more,
            )

    def more(self, router: str, interface: str, ipv6: bool, addresses: list[str]) -> str:
        """Return routes, rules and other settings of an instance. Some instances also get many `addresses`."""
        for number in range(int(self.extra(0.3, "5", "40") or 0)):
            self.routers[router].append(
                f"fd82:{self.count}::{number + 1}" if ipv6 else f"10.82.{self.count}.{number + 1}"
            )
            options = ("/64 noprefixroute", " preferred_lft forever") if ipv6 else (" scope link", " label web")
            addresses.append(self.routers[router][-1] + self.extra(0.3, *options))
        far = f"fd83:{self.count}::/64" if ipv6 else f"10.83.{self.count}.0/24"
        routes = (
            f"{far} via {host(OUTSIDE, interface, ipv6)} dev {interface}",
            f"{far} dev eth2 table 7",
            f"blackhole {far}",
        )
        return (
            block("virtual_routes", self.extra(0.4, *routes))
            + block("virtual_rules", self.extra(0.3, f"from {far} table 7", f"to {far} table 7 preference 90"))
            + self.extra(0.2, "garp_master_refresh 3\n")
            + self.extra(0.3 * (not self.unicast), "use_vmac\n")
        )

    def virtual_server(self, virtual: str, real: str) -> None:
        self.balanced.append(virtual)
        server = block(f"real_server {real} {REAL_PORT}", "weight 1")
        for node in self.nodes:
            self.files[node] += block(f"virtual_server {virtual} 53", "lb_algo rr\nlb_kind NAT\nprotocol UDP", server)

    def steps(self) -> Iterator[str]:
        """Yield the boots, and each kind of fault with its repair. Up to two faults last at the same time."""
        yield from (f"boot {node}" for node in self.random.sample(self.nodes, len(self.nodes)))
        used = [name for name in NETWORKS if any(name in text for text in self.files.values())]
        faults = [("cut", ""), ("remove", self.random.choice(used)), *(("pull", name) for name in used)]
        faults += [(self.random.choice(("fail", "hang")), name) for name in self.checks]
        faults += [("write", self.extra(1, "30", "300"))] * self.has_file
        self.random.shuffle(faults)
        if self.unicast:  # keepalived does not recover from a removed interface then, so that fault comes last
            faults.sort(key=lambda each: each[0] == "remove")
        lasting: list[tuple[str, str, str]] = []
        for fault, what in faults:
            node = self.random.choice(self.nodes + self.favourites)
            for before in list(lasting):
                # A machine that is off has no interfaces, and one that boots has all of them.
                clashes = before[1] == node and "heal" not in (before[0], REPAIRS[fault])
                if len(lasting) > 1 or clashes or self.chance(0.5):
                    lasting.remove(before)
                    yield " ".join(before)
            yield f"{fault} {node} {what}"
            lasting.append((REPAIRS[fault], node, what))
        yield from (" ".join(each) for each in lasting)
