"""Two servers change from Debian's keepalived to Vigil and back, one after the other, while clients ask."""

import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from beside_keepalived.client import INTERVAL_S, Client
from beside_keepalived.room import addresses_of
from beside_keepalived.scenarios import block
from systemd_lan import Router, Server, lan

pytestmark = [pytest.mark.integration, pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd", "keepalived")]

CRM = str(Path(sys.executable).with_name("crm"))
SWITCH, BACK = f"{CRM} takeover keepalived new", f"{CRM} takeover back"
NODES = {"alpha": "10.0.0.1", "beta": "10.0.0.2"}
OTHER = {"alpha": "beta", "beta": "alpha"}
FIRST, SECOND, IPV6, VIRTUAL = "10.0.0.101", "10.0.0.102", "fd00::103", "10.0.0.104"
ELECTION_S = 3
CONF = "/etc/keepalived/keepalived.conf"
PASSWORD = block("authentication", "auth_type PASS", "auth_pass more-than-8")


def instance(address: str, preferred: bool, *more: str) -> str:
    lines = f"interface eth0\nvirtual_router_id {address[-1]}\npriority {150 if preferred else 100}"
    listed = block("virtual_ipaddress", f"{address}/{64 if ':' in address else 24}")
    return block(f"vrrp_instance R{address[-1]}", lines, listed, *more)


def plain(node: str) -> str:
    """Return one instance. Its timers are slow, so that nobody takes a busy node for a dead one."""
    return instance(FIRST, node == "alpha", PASSWORD, "down_timer_adverts 12")


def varied(node: str) -> str:
    """Return version 2 with a password, a sync group of version 3 by unicast and on IPv6, and `use_vmac`."""
    unicast = f"unicast_src_ip {NODES[node]}\n" + block("unicast_peer", NODES[OTHER[node]])
    return (
        block("vrrp_script web", 'script "/usr/bin/test ! -e /run/ill"', "interval 2", "weight -80")
        + instance(FIRST, node == "alpha", PASSWORD, block("track_script", "web"), "notify /etc/keepalived/note")
        + instance(SECOND, node == "beta", "version 3", unicast)
        + instance(IPV6, node == "beta", "use_vmac")
        + block("vrrp_sync_group G", block("group", "R2", "R3"))
        + instance(VIRTUAL, node == "alpha", "use_vmac", "nopreempt")
    )


USUAL = {FIRST: "alpha", SECOND: "beta", IPV6: "beta"}
ALL = (*USUAL, VIRTUAL)


@dataclass
class Site:
    servers: dict[str, Server]
    router: Router

    def holders(self, address: str) -> list[str]:
        return [name for name, each in self.servers.items() if not each.gone() and address in addresses_of(each.pid)]

    def expect(self, wanted: dict[str, str]) -> None:
        """Wait until each address is on its node, and on no other."""
        Server.wait(lambda: all(self.holders(each) == [wanted[each]] for each in wanted), f"expected {wanted}")

    def refused(self, node: str, line: str) -> str:
        ended = self.servers[node].run("sh", "-c", f"cd /root && {line}", check=False)
        assert ended.returncode == 1, ended
        return ended.stderr

    def start(self, node: str) -> None:
        """Start what a boot would start."""
        self.servers[node].type(
            "mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net",
            "for unit in keepalived vigild; do ! systemctl -q is-enabled $unit || systemctl start $unit; done",
        )

    def cut(self, node: str) -> None:
        self.router.run("ip", "link", "set", node, "nomaster")
        self.servers[node].cut_power()

    def boot(self, node: str) -> None:
        self.servers[node].boot()
        self.router.connect(self.servers[node], node, NODES[node])
        self.start(node)


@contextmanager
def running(folder: Path, conf: Callable[[str], str]) -> Iterator[Site]:
    """Provide servers that run keepalived, and have the import in /root/new."""
    with lan(folder, NODES, lasting=True) as (servers, router):
        site, alpha = Site(servers, router), servers["alpha"]
        router.run("ip", "link", "set", "lan", "type", "bridge", "mcast_snooping", "0")
        router.run("ip", "address", "add", "fd00::fe/64", "dev", "lan", "nodad")
        # This neighbour learns nothing from announcements.
        router.run("ip", "neighbour", "add", VIRTUAL, "lladdr", "00:00:5e:00:01:04", "dev", "lan")
        router.run("ip", "neighbour", "add", IPV6, "lladdr", "00:00:5e:00:02:03", "dev", "lan")
        for node, server in servers.items():
            server.write(CONF, conf(node))
            server.write("/etc/keepalived/note", '#!/bin/sh\necho "$3" >> /run/notices\n', 0o755)
            alpha.write(f"/root/{node}/keepalived.conf", conf(node))
            server.type("systemctl enable --quiet keepalived")
            site.start(node)
        given = " ".join(f"{node}/keepalived.conf --node {node}={address}" for node, address in NODES.items())
        alpha.type(f"{CRM} import {given} --to new", f"{CRM} cluster keygen --key-file new/keys")
        shutil.copytree(alpha.path("/root/new"), servers["beta"].path("/root/new"))
        yield site


def test_one_command_on_each_node_replaces_keepalived(tmp_path: Path) -> None:
    with running(tmp_path, plain) as site:
        alpha, beta = site.servers.values()
        site.expect({FIRST: "alpha"})
        assert "VRRP stays on" in alpha.type(SWITCH)
        alpha.type(f"{CRM} --force node standby alpha")
        site.expect({FIRST: "beta"})
        alpha.type(f"{CRM} node online alpha")
        site.expect({FIRST: "alpha"})
        Server.wait(lambda: "VRRP is off" in beta.type(SWITCH), "the change is not complete", 240)
        site.expect({FIRST: "alpha"})
        assert "vrrp" not in beta.type(f"{CRM} configure show")


@pytest.mark.extended
@pytest.mark.parametrize("first", NODES)
def test_the_way_there_and_back_needs_no_election(tmp_path: Path, first: str) -> None:
    with running(tmp_path, varied) as site, ExitStack() as stack:
        order, alpha = [site.servers[first], site.servers[OTHER[first]]], site.servers["alpha"]
        site.expect(USUAL)
        clients = {each: stack.enter_context(closing(Client(site.router.command, each))) for each in ALL}

        def missed() -> dict[str, int]:
            return {address: client.missed() for address, client in clients.items()}

        missed()
        alpha.type("systemctl stop keepalived")
        planned = missed()[FIRST]
        alpha.type("systemctl start keepalived")
        site.expect(USUAL | {VIRTUAL: "beta"})
        missed()
        notices = [each.type("cat /run/notices") for each in order]
        # keepalived's interface for IPv6 answers ARP for beta's own address, and sometimes that answer comes first.
        if first == "beta":
            alpha.type(f"ip neighbour replace {NODES['beta']} lladdr 00:00:5e:00:02:03 dev eth0 nud reachable")
        there, back = [], []
        for server, said in zip(order, ("VRRP stays on", "VRRP is off"), strict=True):
            assert said in server.type(SWITCH)
            assert said in server.type(SWITCH)
            there.append(missed())
            site.expect(USUAL | {VIRTUAL: "beta"})
        assert [each.type("cat /run/notices") for each in order] == notices
        assert "00:00:5e" not in alpha.type(f"ip neighbour show {NODES['beta']} dev eth0"), "a move would cut beta off"
        for server in order:
            assert "runs keepalived." in server.type(BACK)
            assert "runs keepalived already" in server.type(BACK)
            site.expect(USUAL)
            back.append(missed())
        site.expect(USUAL | {VIRTUAL: first})
        sys.stdout.write(f"missed requests: planned failover {planned}, change-over {there}, way back {back}\n")
        assert all(sum(step[each] for step in there) <= planned for each in ALL)
        # On the way back agents move the addresses, and their time depends on the host's load.
        assert all(sum(step[each] for step in back) < ELECTION_S / INTERVAL_S for each in ALL)


@pytest.mark.extended
def test_a_mixed_pair_survives_faults_and_people(tmp_path: Path) -> None:
    with running(tmp_path, varied) as site:
        alpha, beta = site.servers.values()
        site.expect(USUAL)
        alpha.write(CONF, varied("beta"))
        assert "differs from what was imported for alpha" in site.refused("alpha", SWITCH)
        alpha.write(CONF, varied("alpha").replace("virtual_router_id", "auth_hmac { key 1 x }\nvirtual_router_id"))
        assert "has auth_hmac" in site.refused("alpha", SWITCH.replace("takeover", "--force takeover"))
        alpha.write(CONF, "# a remark\n" + varied("alpha"))

        site.cut("beta")
        site.expect(dict.fromkeys(ALL, "alpha"))
        # While the kernel remembers a neighbour that is off, its ports look like those behind a firewall.
        alpha.type("ip neighbour flush all", SWITCH)
        assert "no other node takes" in site.refused("alpha", BACK)
        site.boot("beta")
        site.expect(USUAL | {VIRTUAL: "alpha"})

        assert alpha.type("systemctl restart keepalived; systemctl is-active keepalived || true") == "inactive\n"
        alpha.type("touch /run/ill")
        site.expect({FIRST: "beta"})
        alpha.type("rm /run/ill", "kill -9 $(cut -d' ' -f1 /run/resource-agents/VRRP-vrrp-R4.pid)")
        site.expect(USUAL)
        assert len(site.holders(VIRTUAL)) == 1

        site.router.run("ip", "link", "set", "alpha", "down")
        site.expect(dict.fromkeys(ALL, "beta"))
        site.router.run("ip", "link", "set", "alpha", "up")
        site.expect(USUAL | {VIRTUAL: "beta"})
        for node in NODES:
            site.cut(node)
            site.expect(dict.fromkeys(ALL, OTHER[node]))
            site.boot(node)
            site.expect(USUAL | {VIRTUAL: OTHER[node]})

        alpha.type("keepalived --vrrp")
        Server.wait(lambda: "keepalived-master" in alpha.type(f"{CRM} status -A"), "Vigil does not see keepalived")
        assert "Next, on alpha" in beta.type(SWITCH)
        assert "VRRP is off" in alpha.type(SWITCH)
        site.expect(USUAL)
        site.cut("beta")
        site.expect(dict.fromkeys(ALL, "alpha"))
        assert "beta is not online" in site.refused("alpha", BACK)
        site.boot("beta")
        site.expect(USUAL)
        alpha.type(BACK)
        assert "VRRP is off" in alpha.type(SWITCH)
        site.expect(USUAL)


def checked_by(script: str) -> Callable[[str], str]:
    check = block("vrrp_script web", f'script "{script}"', "interval 2")
    tracked = block("track_script", "web"), "notify /etc/keepalived/note"
    return lambda node: check + instance(FIRST, node == "alpha", *tracked)


@pytest.mark.extended
def test_a_check_that_keepalived_ignores_stops_the_change_and_disturbs_nothing(tmp_path: Path) -> None:
    with running(tmp_path, checked_by("/usr/bin/missing")) as site:
        alpha = site.servers["alpha"]
        site.expect({FIRST: "alpha"})
        alpha.type("systemd-run --unit watch sh -c 'ip monitor address > /run/addresses'")
        look = "systemctl show -p MainPID keepalived; cat /run/notices /run/addresses"
        before = alpha.type(look)
        assert "web fails" in site.refused("alpha", SWITCH)
        assert alpha.type(look) == before and site.holders(FIRST) == ["alpha"]
        assert alpha.type("systemctl is-active vigild || systemctl is-enabled vigild || true") == "inactive\ndisabled\n"
        alpha.type("ln -s true /usr/bin/missing")
        assert "VRRP stays on" in alpha.type(SWITCH)


@pytest.mark.extended
def test_keepalived_comes_back_if_a_check_needs_it(tmp_path: Path) -> None:
    with running(tmp_path, checked_by("/usr/bin/pgrep -x keepalive.")) as site:
        site.expect({FIRST: "alpha"})
        assert "alpha runs keepalived again" in site.refused("alpha", SWITCH)
        site.expect({FIRST: "alpha"})
        assert "runs keepalived already" in site.servers["alpha"].type(BACK)


def router(node: str) -> str:
    return block("track_file f", "file /run/f", "weight -2", "init_file 3") + instance(
        VIRTUAL,
        node == "alpha",
        "use_vmac\nadvert_int 2\npreempt_delay 5\nnotify /etc/keepalived/note",
        block("virtual_ipaddress_excluded", "~SEQ(N, 110, 150) 10.0.0.${N}/24", "fd00::7"),
        block(
            "virtual_routes",
            "10.7.0.0/16 via 10.0.0.9 protocol static",
            "10.8.0.0/16 dev eth0 table 7",
            "fd07::/64 dev eth0",
            "10.9.0.0/16 via 10.6.0.1",
        ),
        block("virtual_rules", "from 10.7.0.0/16 table 7", "from fd07::/64 table 7"),
        block("track_file", "f"),
    )


@pytest.mark.extended
def test_a_router_changes_with_its_routes_and_later_rivals_are_reported(tmp_path: Path) -> None:
    with running(tmp_path, router) as site:
        alpha, beta = site.servers.values()
        site.expect({VIRTUAL: "alpha", "fd00::7": "alpha"})
        look = "ip route show table all proto 18; ip rule; ip -6 rule; ip -br link show type macvlan | cut -d' ' -f1"
        master, backup = alpha.type(look), beta.type(look)
        assert "VRRP stays on" in alpha.type(SWITCH)
        assert "VRRP is off" in beta.type(SWITCH)
        assert (alpha.type(look), beta.type(look)) == (master, backup)
        alpha.type("echo 30 > /run/f")
        site.expect({VIRTUAL: "beta", "fd00::7": "beta"})
        Server.wait(lambda: (alpha.type(look), beta.type(look)) == (backup, master), "the routes have not moved")

        alpha.type(f"{CRM} configure property spare-check-interval=15s")
        Server.wait(lambda: "10.9.0.0/16" in alpha.type(f"{CRM} status || true"), "no finding of the refused route")
        beta.type("ip route add 10.6.0.1 dev eth0")
        Server.wait(lambda: "10.9.0.0/16" not in alpha.type(f"{CRM} status || true"), "the finding outlasts the repair")
        assert "address-taken" not in alpha.type(f"{CRM} status || true")
        site.router.run("ip", "address", "add", "10.0.0.130/32", "dev", "lan")
        Server.wait(lambda: "10.0.0.130" in alpha.type(f"{CRM} cluster health || true"), "no finding of the holder")
        alpha.type("keepalived --vrrp")
        Server.wait(lambda: "keepalived runs again" in beta.type(f"{CRM} status || true"), "no finding of keepalived")
