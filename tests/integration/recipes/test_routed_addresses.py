"""Routed addresses with a real router: the two recipes as they are written, and what people do around them."""

import json
import os
import re
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from routed_network import RoutedNetwork, report

from agents.network.routing.address import SILENCE_S
from crm.shell.lab.layout import TieBreaker

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "bird", "nft", "curl")]

PAGES = Path(__file__).resolve().parents[3] / "docs" / "recipes"
IP, IP6 = "203.0.113.10", "2001:db8:ff::10"
N1, N2, N3 = "192.0.2.11", "192.0.2.12", "192.0.2.13"
WIZARD = "crm script run routed-ip"
KERNEL = """protocol device { } protocol bfd { }
protocol kernel { ipv4 { export all; }; merge paths; } protocol kernel { ipv6 { export all; }; merge paths; }
"""


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", (PAGES / page).read_text(), re.MULTILINE | re.DOTALL)


def router(protocol: str, password: str = "", accepts: str = "all") -> str:
    """Return the configuration of a router for n1 and n2 in net1, with both IP versions and BFD."""
    text = KERNEL
    for version, prefix, ospf, key in ((4, "192.0.2.", 2, "keyed md5"), (6, "2001:db8:1::", 3, "hmac sha256")):
        channel = f"ipv{version} {{ import {accepts}; export none; }};"
        if protocol == "ospf":
            secret = password and f'authentication cryptographic; password "{password}" {{ algorithm {key}; }};'
            link = f'interface "net1" {{ hello 1; dead 4; wait 2; bfd; {secret} }};'
            text += f"protocol ospf v{ospf} {{ merge external; {channel} area 0 {{ {link} }}; }}\n"
        for number in (11, 12) if protocol == "bgp" else ():
            peer = f"neighbor {prefix}{number} as 65001;" + (password and f'password "{password}";')
            text += f"protocol bgp {{ local as 65000; {peer} bfd; error wait time 1, 2; {channel} }}\n"
    return text


class Site(LabCluster):
    net: RoutedNetwork

    def routes(self, *hops: str) -> None:
        self.wait(lambda: self.net.next_hops(IP) == set(hops), f"the router's next hops are not {hops}")

    def says(self, text: str) -> None:
        def said() -> str:
            return " ".join(self.crm("n1", "status", check=False).stdout.split())

        self.wait(lambda: text in said(), f"the status does not say {text!r}")

    def verdict(self) -> str:
        return json.loads(self.crm("n1", "status", "--json", check=False).stdout)["health"]

    def cut_power(self, node: str) -> None:
        """Remove the cable first, or the kernel would close the node's sessions for it."""
        self.net.on(node, "ip link delete eth2")
        self.ask("crash", node=node)

    def serves(self, node: str) -> None:
        ask = f"curl -s --noproxy '*' -m 1 http://{IP}:8080/ || true"
        self.wait(lambda: node in self.net.on("client", ask), f"{node} does not answer")


Make = Callable[..., Site]


@pytest.fixture
def make_site() -> Iterator[Make]:
    """Provide a function that makes a lab with a node in each of the networks that it gets."""
    nets: list[RoutedNetwork] = []

    def make_one(*networks: str) -> Site:
        site = make(nodes=len(networks), kind=Site, **({"tie_breaker": TieBreaker.NONE} if len(networks) > 2 else {}))
        assert isinstance(site, Site)
        site.net = RoutedNetwork(site.lab, site.lab.folder)
        nets.append(site.net)
        site.net.build()
        for number, (node, network) in enumerate(zip(site.lab.nodes, networks, strict=True), 11):
            site.net.connect(node, network, number)
        site.configure("property fencing-enabled=false")
        return site

    with make_labs() as make:
        yield make_one
        for each in nets:
            each.close()


def test_a_farm_keeps_its_connections_through_a_stop_and_a_power_cut(
    make_site: Make, record_property: Callable[[str, object], None]
) -> None:
    site = make_site("net1", "net1", "net1")
    net, servers = site.net, []
    for number in (21, 22):
        net.connect(f"s{number}", "net1", number)
        net.on(f"s{number}", f"ip address add {IP}/32 dev lo")
        servers.append(net.serve(f"s{number}"))
    # A busy machine must not look like the death of all nodes. For a measurement, 300 is what the nodes ask for.
    patience = os.environ.get("VIGIL_TEST_BFD_MS", "2000")
    patient = f'protocol bfd {{ interface "*" {{ interval {patience} ms; }}; }}'
    net.configure_router(blocks("director-farm.md", "bird")[0].replace("protocol bfd { }", patient))
    net.on("n1", blocks("director-farm.md", "sh")[0].replace("eth0", "eth2"))
    site.routes(N1, N2, N3)
    site.says(f"{IP} is announced by n1, n2 and n3, in sessions with 192.0.2.1")
    hook = 'type filter hook ingress device "eth2" priority -20;'
    for node in site.lab.nodes:
        net.on(node, f"nft 'table netdev seen {{ chain web {{ {hook} ip daddr {IP} tcp dport 80 counter; }}; }}'")
    client = net.client(IP, 90)

    def nothing_broke(event: str) -> None:
        found = report(client)
        record_property(f"slowest answer, {event}", found["slowest_s"])
        assert (found["servers"], found["broken"]) == (["s21", "s22"], []), event

    nothing_broke("start")
    assert all("packets 0 " not in net.on(node, "nft list table netdev seen") for node in site.lab.nodes)
    site.crm("n1", "node", "standby", "n2")
    site.wait(lambda: "n2" not in site.places("lb") + site.places("routing"), "n2 has not stopped")
    site.routes(N1, N3)
    nothing_broke("planned stop")
    site.crm("n1", "node", "online", "n2")
    site.routes(N1, N2, N3)
    nothing_broke("return")
    site.cut_power("n3")
    site.routes(N1, N2)
    nothing_broke("power cut")
    net.on("n2", "nft flush ruleset")
    nothing_broke("firewall reload")
    net.connect("s23", "net1", 23)
    net.on("s23", f"ip address add {IP}/32 dev lo")
    servers.append(net.serve("s23"))
    site.wait(lambda: "n3" not in site.places("lb"), "n3 is not given up")
    # A slow repair withdraws the route of n2 for a while. Each Director must know its connections before the reload.
    site.routes(N1, N2)
    nothing_broke("repair")
    find_announcer = "pgrep --oldest -f '[R]outedAddress...run_process'"  # Until their exec, its children look like it.
    announcer = net.on("n1", find_announcer)
    net.on("n1", blocks("director-farm.md", "sh")[1])
    site.wait(lambda: "s23" in report(client)["servers"], "the new server gets no connection")
    site.wait_idle("n1")
    assert report(client)["broken"] == []
    assert net.on("n1", find_announcer) == announcer
    for each in (client, *servers):
        each.kill()
    site.routes()
    site.says("no real server of lb answers")


@pytest.mark.extended
def test_an_address_follows_its_service_into_another_network(make_site: Make) -> None:
    site = make_site("net1", "net2")
    net, (set_up, remove) = site.net, blocks("routed-address.md", "sh")
    site.configure("primitive web ocf:vigil:WebServer op monitor interval=10s")
    site.wait(lambda: site.place("web") == "n1", "web does not run")
    machine = "ip -4 route show table all; ip -br link; pgrep bird || true"
    before, web = net.on("n1", machine), site.pids_of("n1")["web"]
    net.configure_router(blocks("routed-address.md", "bird")[0])
    net.on("n1", set_up)
    site.serves("n1")
    assert "set up already" in net.on("n2", f"exec 2>&1; {set_up}")
    site.wait(lambda: net.on("n1", "cibadmin -Q").count('name="routing-ipv4"') == 2, "the rule has no values")
    site.wait_idle("n1")
    assert site.pids_of("n1")["web"] == web
    # Only n1 loses its router. The cluster's own network still works.
    net.on("router", "ip link set net1 down")
    site.serves("n2")
    site.says("The router 192.0.2.1 has no session with n1")
    net.on("router", "ip link set net1 up")
    site.cut_power("n2")
    site.serves("n1")
    site.routes(N1)
    net.on("n1", remove)
    site.routes()
    assert net.on("n1", machine) == before
    assert "rout" not in site.crm("n1", "configure", "show").stdout
    assert site.place("web") == "n1"


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["bgp", "ospf"])
def test_ipv6_a_password_and_a_filter(make_site: Make, protocol: str) -> None:
    site = make_site("net1", "net1")
    net = site.net
    net.configure_router(router(protocol, "first; word"))
    net.on("n1", "mkdir -p /run/bird; bird")  # Debian starts an idle one at the installation.
    sessions = f"routers=192.0.2.1 protocol={protocol} local_as=65001 hello=1 bfd=true password=-"
    net.on("n1", f"echo 'first; word' | {WIZARD} ip={IP} mode=all {sessions}")
    site.routes(N1, N2)
    assert "first; word" not in net.on("n1", "cibadmin -Q") + site.lab.log("n1").read_text()
    bird = net.on("n2", "pgrep -u bird bird")
    net.on("n1", f"crm resource param routing set routers 192.0.2.1,2001:db8:1::1; {WIZARD} id=six ip={IP6}")
    net.on("client", f"ping -c 1 -w 20 {IP6}")
    assert net.on("n2", "pgrep -u bird bird") == bird
    net.configure_router(router(protocol, "first; word", accepts="none"))
    site.says("but a ping through 192.0.2.1 does not reach it")
    site.says("but a ping through 2001:db8:1::1 does not reach it. Other pings pass")
    net.configure_router(router(protocol, "second"))
    site.says(f"{IP} is not announced by n1 and n2: no router has a session")
    net.on("n1", "echo second | crm resource secret routing set password -")
    site.routes(N1, N2)


@pytest.mark.extended
def test_a_node_withdraws_its_route_when_it_is_ill(make_site: Make) -> None:
    site = make_site("net1", "net1")
    net = site.net
    net.configure_router(router("bgp"))
    net.on("n1", f"{WIZARD} ip={IP} mode=all routers=192.0.2.1 local_as=65001 check='test ! -e /run/ill'")
    net.on("n2", "touch /run/ill")
    site.routes(N1)
    site.says(f"{IP} is not announced by n2: its check fails")
    net.on("n2", "rm /run/ill")
    site.routes(N1, N2)
    net.on("n2", f"kill -9 {net.on('n2', 'pgrep -x bird')}")
    site.says("BIRD has ended")
    site.routes(N1, N2)
    for roles in (("vigild", "messaging", "crm"), ("vigild", "messaging"), ("vigild", "messaging", "crm", "keeper")):
        site.wait_idle("n1")
        pids = site.pids_of("n2")
        pids["keeper"] = [pid for pid in pids["other"] if b"RoutedAddress().run_process" in _command_line(pid)]
        frozen = [pid for role in roles for pid in pids[role]]
        for number, hops in ((signal.SIGSTOP, (N1,)), (signal.SIGCONT, (N1, N2))):
            for pid in frozen:
                os.kill(pid, number)
            site.routes(*hops)
        site.wait_formed()


@pytest.mark.extended
def test_a_node_that_was_off_joins_later_and_maintenance_keeps_its_route(make_site: Make) -> None:
    site = make_site("net1", "net1")
    net = site.net
    net.configure_router(router("bgp", "word"))
    site.cut_power("n2")
    site.wait(lambda: "OFFLINE" in site.crm("n1", "status", check=False).stdout, "n2 is not off")
    net.on("n1", "crm --force node clearstate n2")
    said = net.on("n1", f"{WIZARD} ip={IP} mode=all routers=192.0.2.1 local_as=65001 password=word 2>&1")
    bird = net.on("n1", "pgrep -x bird")
    site.ask("power-on", node="n2")
    site.wait_formed()
    net.connect("n2", "net1", 12)
    site.wait_idle("n1")
    net.on("n1", re.findall(r"type here: +(.*)", said)[0])
    site.routes(N1, N2)
    assert net.on("n1", "pgrep -x bird") == bird
    net.on("n2", "crm --wait maintenance on")
    os.kill(site.pids_of("n2")["vigild"][0], signal.SIGTERM)
    site.wait(lambda: "crm" not in site.pids_of("n2"), "n2 has not left")
    left_s = time.monotonic()
    site.wait(lambda: N2 not in net.next_hops(IP) or time.monotonic() > left_s + 2 * SILENCE_S, "no time passes")
    assert net.next_hops(IP) == {N1, N2}


@pytest.mark.extended
@pytest.mark.parametrize("protocol", ["bgp", "ospf"])
def test_the_new_holders_route_beats_that_of_a_dead_node(make_site: Make, protocol: str) -> None:
    site = make_site("net1", "net1")
    net, hello = site.net, 60 if protocol == "bgp" else 10
    net.configure_router(router(protocol).replace("hello 1; dead 4", "hello 10; dead 40"))
    net.on("n1", f"{WIZARD} ip={IP} routers=192.0.2.1 protocol={protocol} local_as=65001 hello={hello}")
    dead = site.place("routed")
    left, old, new = ("n2", N1, N2) if dead == "n1" else ("n1", N2, N1)
    site.routes(old)
    site.cut_power(dead)
    site.routes(new)
    question = "show route" if protocol == "bgp" else "show ospf neighbors ospf1"
    assert old in net.on("router", f"birdc -s {site.lab.folder}/router.ctl {question}"), "the router has not noticed"
    assert site.place("routed") == left


@pytest.mark.extended
def test_the_status_of_a_multihop_session_a_filter_and_blocked_pings(make_site: Make) -> None:
    site = make_site("net1", "net1")
    net, far = site.net, "198.51.100.1"
    site.crm("n1", "node", "standby", "n2")
    peer = f"""{KERNEL} protocol direct {{ ipv4; }}
        protocol bgp {{ local {far} as 65000; neighbor {N1} as 65001; multihop; ipv4 {{ import all; export none; }}; }}"""
    net.configure_router(peer)
    own = BIRD.replace("neighbor 192.0.2.1 as 65000;", f"neighbor {far} as 65000; multihop;")
    net.on("n1", f"mkdir -p /run/bird; echo '{own}' > /etc/bird/bird.conf; bird")
    net.on("n1", f"{WIZARD} ip={IP} routers={far},198.18.0.1 daemon=bird")
    site.says(f"{IP} is announced by n1, in sessions with {far}.")
    net.configure_router(peer.replace("import all", "import none"))
    site.says("so the route is not in use")
    assert site.verdict() == "down"
    net.configure_router(peer)
    net.on(
        "router", "nft 'table ip acl { chain pings { type filter hook forward priority 0; ip protocol icmp drop; }; }'"
    )
    site.wait(lambda: site.verdict() == "warning", "blocked pings only warn")
    net.configure_router(KERNEL)
    site.says(f"The router {far} has no session with n1")


def _command_line(pid: int) -> bytes:
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""


BIRD = """router id 192.0.2.11; protocol device { }
protocol direct { ipv4; ipv6; interface "vigil-announce"; }
protocol bgp { local as 65001; neighbor 192.0.2.1 as 65000; ipv4 { import all; export all; }; }
protocol bgp { local as 65001; neighbor 2001:db8:1::1 as 65000; ipv6 { import all; export all; }; }
"""
FRR = "route-map vigil permit 10\n match interface vigil-announce\n"
FRR_BGP = """router bgp 65001
 no bgp ebgp-requires-policy
 neighbor 192.0.2.1 remote-as 65000
 neighbor 192.0.2.1 bfd
 neighbor 2001:db8:1::1 remote-as 65000
 neighbor 2001:db8:1::1 bfd
 address-family ipv4 unicast
  redistribute connected route-map vigil
 address-family ipv6 unicast
  neighbor 2001:db8:1::1 activate
  redistribute connected route-map vigil
"""
FRR_OSPF = """interface eth2
 ip ospf area 0
 ip ospf hello-interval 1
 ip ospf dead-interval 4
 ipv6 ospf6 area 0
 ipv6 ospf6 hello-interval 1
 ipv6 ospf6 dead-interval 4
router ospf
 ospf router-id 192.0.2.11
 redistribute connected route-map vigil
router ospf6
 ospf6 router-id 192.0.2.11
 redistribute connected route-map vigil
"""


@pytest.mark.extended
@pytest.mark.needs("vtysh")
@pytest.mark.parametrize(("daemon", "protocol"), [("bird", "bgp"), ("frr", "bgp"), ("frr", "ospf")])
def test_the_machines_own_daemon_announces_also_after_its_restart(make_site: Make, daemon: str, protocol: str) -> None:
    site = make_site("net1", "net1")
    net = site.net
    site.crm("n1", "node", "standby", "n2")
    net.configure_router(router(protocol))
    if daemon == "bird":
        net.on("n1", f"mkdir -p /run/bird; echo '{BIRD}' > /etc/bird/bird.conf")
        start, stop = "bird", "birdc down"
    else:
        net.on("n1", f"echo '{FRR}{FRR_BGP if protocol == 'bgp' else FRR_OSPF}' > /etc/frr/frr.conf")
        net.on("n1", f"sed -i -E 's/^({protocol}6?d|bfdd)=no/\\1=yes/' /etc/frr/daemons")
        start, stop = (f"/usr/lib/frr/frrinit.sh {each} > /run/frr.log 2>&1" for each in ("start", "stop"))
    net.on("n1", start)
    bfd = "true" if (daemon, protocol) == ("frr", "bgp") else "false"
    sessions = f"routers=192.0.2.1,2001:db8:1::1 protocol={protocol} local_as=65001 bfd={bfd}"
    both = "mode=all check='test ! -e /run/ill'"
    assert "set daemon=bird or daemon=frr" in net.on("n1", f"! {WIZARD} ip={IP} {both} {sessions} 2>&1")
    net.on("n1", f"crm resource param routing set daemon {daemon}; crm --wait resource cleanup routing")
    net.on("n1", f"{WIZARD} id=six ip={IP6} {both}")
    net.on("n1", stop)
    site.says(f"{daemon.upper()} does not answer")
    net.on("n1", start)
    site.routes(N1)
    site.says(f"{IP} is announced by n1, in sessions")
    site.wait(lambda: bool(net.next_hops(IP6)), "the IPv6 route is not back")
    assert not net.next_hops("10.77.0.0/24"), "only the service's address is announced"
    net.on("n1", "touch /run/ill")
    site.routes()
    site.wait(lambda: not net.next_hops(IP6), "the IPv6 route stays")
