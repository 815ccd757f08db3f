"""`crm protect --probe-port` with a real HAProxy, and `--dns-name` with BIND, Knot and unbound."""

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from data_faults.services import sh
from fence_endpoints import process
from harness import wait_for
from name_servers import NAME, NEEDS, Zone, dig

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "systemd", "busybox", "haproxy", *NEEDS)]

GUIDE = Path(__file__).resolve().parents[3] / "docs/guide/probe-port.md"
PRIMARY, SECONDARY, RESOLVER = "10.77.0.251", "10.77.0.252", "10.77.0.253"
ADDRESSES = {"n1": "10.77.0.1", "n2": "10.77.0.2"}
RECORDS = ("--dns-address", "n1=10.77.0.1,2001:db8::1", "--dns-address", "n2=10.77.0.2")
UNIT = "[Service]\nExecStart=/bin/busybox httpd -f -p 8080 -h /srv/shop\n[Install]\nWantedBy=multi-user.target\n"


@dataclass
class Site:
    lab: LabCluster
    enter: list[str]
    """The beginning of a command on the clients' machine."""
    zone: Zone
    primary: ExitStack
    secondary: ExitStack

    def get(self, url: str) -> str:
        command = [*self.enter, "curl", "-sf", "-m", "2", url]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()

    def probed(self) -> list[str]:
        return [node for node, ip in ADDRESSES.items() if self.get(f"http://{ip}:8099/any/path")]

    def balanced(self) -> set[str]:
        """Return the servers that HAProxy uses, by HTTP checks and by TCP checks."""
        rows = (line.split(",") for line in self.get("http://127.0.0.1:81/;csv").splitlines())
        return {f"{row[0]} {row[1]}" for row in rows if row[1] in ADDRESSES and row[17].startswith("UP")}

    def findings(self, node: str) -> dict[str, str]:
        said = json.loads(self.lab.crm(node, "cluster", "health", "--json", check=False).stdout)
        return {each["code"]: json.dumps(each) for each in said["findings"]}

    def await_finding(self, node: str, code: str) -> str:
        return wait_for(lambda: self.findings(node).get(code), f"the finding {code}")

    def await_clients(self, node: str) -> None:
        lab = self.lab
        lab.wait(lambda: self.balanced() == {f"shop {node}", f"by_tcp {node}"}, f"HAProxy does not use {node}", 120)
        assert self.get("http://127.0.0.1:80/") == node
        lab.wait(lambda: dig(self.enter, RESOLVER) == [ADDRESSES[node]], f"the name does not lead to {node}", 120)

    def move(self) -> str:
        other = self.lab.other(self.lab.place("shop"))
        self.lab.crm("n1", "--force", "--wait", "resource", "move", "shop", other)
        self.lab.crm("n1", "--force", "--wait", "resource", "clear", "shop")
        return other

    def process_of_shop(self, node: str) -> str:
        return sh(self.lab, node, "systemctl show -p InvocationID shop")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("access")
    with make_labs() as make, ExitStack() as stack:
        lab = make("name", systemd=True)
        enter = ["nsenter", "--target", lab.lab.keeper_pid.read_text().strip(), "--net", "--"]
        for address in (PRIMARY, SECONDARY, RESOLVER):
            subprocess.run([*enter, "ip", "address", "add", f"{address}/24", "dev", "lan0"], check=True)
        zone = Zone(lab.lab.shared / "zone", PRIMARY, SECONDARY)
        made = Site(lab, enter, zone, stack.enter_context(ExitStack()), stack.enter_context(ExitStack()))
        made.primary.enter_context(zone.bind(enter))
        made.secondary.enter_context(zone.knot(enter))
        stack.enter_context(zone.unbound(enter, RESOLVER))
        backend = re.search(r"^```haproxy\n(.*?)^```", GUIDE.read_text(), re.MULTILINE | re.DOTALL)[1]
        backend = backend.replace("alpha", "n1").replace("beta", "n2").replace("10.0.0.", "10.77.0.")
        (folder / "haproxy").write_text(
            "global\n maxconn 50\ndefaults\n mode http\n timeout connect 1s\n timeout client 5s\n timeout server 5s\n"
            "listen stats\n bind 127.0.0.1:81\n stats uri /\nfrontend in\n bind 127.0.0.1:80\n default_backend shop\n"
            f"{backend}{re.sub(r'.*option httpchk.*', '', backend).replace('backend shop', 'backend by_tcp')}"
        )
        stack.enter_context(process([*enter, "haproxy", "-db", "-f", str(folder / "haproxy")], folder / "haproxy.log"))
        lab.configure(
            "property stonith-action=off spare-check-interval=15s\n"
            f"primitive power stonith:fence_vigil_lab params ip={lab.lab.power_address} ipport={lab.lab.power_port()} "
            'pcmk_host_list="n1 n2"\n'
        )
        for node in ADDRESSES:
            sh(lab, node, f"mkdir /srv/shop; echo {node} > /srv/shop/index.html")
            sh(lab, node, f"printf '{UNIT}' > /etc/systemd/system/shop.service; systemctl daemon-reload")
        sh(lab, "n1", "systemctl start shop")
        before = made.process_of_shop("n1")
        name = ("--dns-name", NAME, *RECORDS, "--dns-server", PRIMARY, "--dns-ttl", "3", "--dns-key", str(zone.key))
        own_page = ("--leave", "/srv/shop")  # It says which node serves.
        said = lab.crm("n1", "--force", "protect", "shop", "--probe-port", "8099", *name, *own_page).stdout
        assert "The probe port 8099 answers only on n1." in said
        assert f"{NAME} leads to n1 on all its servers (ns1.example.com, ns2.example.com)" in said
        assert "n2 gets an answer from tcp://10.77.0.1:8080." in said
        assert made.process_of_shop("n1") == before
        lab.crm("n1", "--force", "--wait", "resource", "param", "shop-dns", "set", "check_interval", "4")
        yield made


def test_the_balancer_and_the_name_follow_a_move_and_a_power_cut(site: Site) -> None:
    lab = site.lab
    site.await_clients(first := lab.place("shop"))
    site.await_clients(second := site.move())
    assert site.probed() == [second]
    assert dig(site.enter, PRIMARY, "AAAA") == (["2001:db8::1"] if second == "n1" else [])
    lab.ask("crash", node=second)
    site.await_clients(first)
    assert "adds up to 3 s" in site.await_finding(first, "name-confirmed")
    lab.ask("power-on", node=second)
    lab.wait_formed()
    lab.wait_idle(first)
    assert site.probed() == [first]


@pytest.mark.extended
def test_a_keeper_of_the_name_that_hangs_is_replaced_without_a_failure(site: Site) -> None:
    lab, node = site.lab, site.lab.place("shop")
    hung = lab.ask("hang", node=node, process="names.keeper")["pid"]
    wait_for(
        lambda: sh(lab, node, "pgrep -f 'names[.]keeper' || true").split() not in ([], [str(hung)]), "no new keeper"
    )
    lab.wait_idle(node)
    assert "the keeper of shop-dns is replaced" in sh(lab, node, "crm events")
    assert "fail-count" not in sh(lab, node, "cibadmin -Q")


@pytest.mark.extended
def test_the_key_is_a_secret_and_a_key_without_rights_is_refused(site: Site) -> None:
    secret = re.search(r'secret "(.*)"', site.zone.key.read_text())[1]
    assert secret not in sh(site.lab, "n2", f"cibadmin -Q; crm events; cat {site.lab.lab.log('n1')}")
    refused = site.lab.crm("n2", "--force", "protect", "shop", "--dns-key", str(site.zone.idle_key), check=False)
    assert refused.returncode and f"does not let the key idle change {NAME} (REFUSED)" in refused.stderr
    assert secret in sh(site.lab, "n1", "cibsecret get shop-dns key")
    taken = site.lab.crm("n2", "--force", "protect", "shop", "--probe-port", "8080", check=False)
    assert taken.returncode and "a program has the port 8080" in taken.stderr


@pytest.mark.extended
def test_the_port_closes_while_the_unit_is_down_in_maintenance(site: Site) -> None:
    lab, home = site.lab, site.lab.place("shop")
    lab.crm("n1", "--force", "--wait", "resource", "maintenance", "shop", "on")
    sh(lab, home, "systemctl stop shop")
    lab.wait(lambda: not site.balanced(), "HAProxy still uses a server", 60)
    sh(lab, home, "systemctl start shop")
    site.await_clients(home)
    lab.crm("n1", "--force", "--wait", "resource", "maintenance", "shop", "off")


@pytest.mark.extended
def test_a_wrong_record_is_repaired_and_a_drill_adds_the_ttl(site: Site) -> None:
    home = site.lab.place("shop")
    update = f"server {PRIMARY}\nzone example.com\ndelete {NAME} A\nadd {NAME} 1 A 10.77.0.9\nsend\n"
    subprocess.run([*site.enter, "nsupdate", "-k", site.zone.key], input=update, text=True, check=True)
    site.lab.wait(lambda: dig(site.enter, PRIMARY) == [ADDRESSES[home]], "the record is not repaired", 60)
    site.await_finding(home, "name-confirmed")
    result = json.loads(site.lab.crm("n1", "--force", "drill", "shop", "--json", check=False).stdout)
    assert [(each["outcome"], each["ttl_s"], each["gap_s"] > 3) for each in result["visits"]] == [("served", 3, True)]
    assert result["visits"][0]["answered"] == [f"tcp://{ADDRESSES[site.lab.other(home)]}:8080"] and result["good"]


@pytest.mark.extended
def test_a_dead_secondary_holds_nothing_up_and_is_never_good(site: Site) -> None:
    site.secondary.close()
    site.await_clients(home := site.move())
    site.lab.wait(lambda: "no answer from ns2" in site.findings(home).get("name-unconfirmed", ""), "no warning", 60)
    assert "name-confirmed" not in site.findings(home)
    site.secondary.enter_context(site.zone.knot(site.enter))
    site.await_finding(home, "name-confirmed")


@pytest.mark.extended
def test_a_revoked_key_and_an_outage_of_dns_are_reported_and_stop_nothing(site: Site) -> None:
    home = site.lab.place("shop")
    before = site.process_of_shop(home)
    site.primary.close()
    site.primary.enter_context(site.zone.bind(site.enter, grants=False))
    assert f"could not move {NAME}" in site.await_finding(home, "spare-unable")
    site.primary.close()
    site.await_finding(home, "name-unconfirmed")
    assert site.process_of_shop(home) == before
    other = site.move()
    assert site.get(f"http://{ADDRESSES[other]}:8080/") == other and site.probed() == [other]
    assert not {"name-confirmed", "operation-failed"} & site.findings(other).keys()
    site.primary.enter_context(site.zone.bind(site.enter))
    site.await_clients(other)
    site.await_finding(other, "name-confirmed")


@pytest.mark.extended
def test_a_node_that_lacks_the_key_is_reported_and_still_serves(site: Site) -> None:
    lab, home = site.lab, site.lab.place("shop")
    sh(lab, lab.other(home), "rm /var/lib/pacemaker/lrm/secrets/shop-dns/key*")
    assert "lacks the key" in site.await_finding(home, "spare-unable")
    other = lab.other(home)
    lab.crm("n1", "--force", "--wait", "resource", "move", "shop", other, check=False)
    lab.crm("n1", "--force", "--wait", "resource", "clear", "shop", check=False)
    lab.wait(lambda: site.probed() == [other], "the service has not moved", 60)
    assert "name-confirmed" not in site.findings(home)
    sh(lab, home, "cibsecret sync; crm resource cleanup shop-dns")
    site.await_clients(other)


@pytest.mark.extended
def test_port_and_name_follow_a_promoted_instance(site: Site) -> None:
    lab = site.lab
    lab.configure("primitive db ocf:vigil:Stateful op monitor interval=5s\nclone dbs db meta promotable=true\n")
    lab.wait_idle("n1")
    lab.crm("n1", "--force", "protect", "shop", "--dns-name", "none")
    name = ("--dns-name", NAME, *RECORDS, "--dns-server", PRIMARY, "--dns-ttl", "3", "--dns-key", str(site.zone.key))
    lab.crm("n2", "--force", "protect", "dbs", "--probe-port", "8098", *name)
    other = lab.other(lab.place("dbs-dns"))
    lab.crm("n1", "--force", "--wait", "resource", "switchover", "dbs")
    lab.wait(lambda: dig(site.enter, RESOLVER) == [ADDRESSES[other]], "the name has not moved", 60)
    assert [node for node, ip in ADDRESSES.items() if site.get(f"http://{ip}:8098/")] == [other]
    lab.crm("n1", "--force", "protect", "dbs", "--probe-port", "none", "--dns-name", "none")
    lab.crm("n1", "--force", "protect", "shop", *name)


@pytest.mark.extended
def test_a_command_moves_the_name_and_unprotect_leaves_the_record(site: Site) -> None:
    """It runs last, because it ends the service."""
    lab, script = site.lab, site.zone.folder / "update"
    script.write_text(
        f'#!/bin/sh\n{{ echo "server {PRIMARY}"; echo "zone example.com"; echo "delete $DNS_NAME A"; echo "delete $DNS_NAME AAAA"\n'
        'for ip in $DNS_A; do echo "add $DNS_NAME $DNS_TTL A $ip"; done\n'
        'for ip in $DNS_AAAA; do echo "add $DNS_NAME $DNS_TTL AAAA $ip"; done; echo send; } | nsupdate -y "$DNS_KEY"\n'
    )
    script.chmod(0o755)
    lab.crm("n1", "--force", "protect", "shop", "--dns-command", str(script), "--check", "tcp://localhost:8080")
    assert "group shop shop.service shop-check shop-probe shop-dns" in lab.crm("n1", "configure", "show").stdout
    site.await_clients(home := site.move())
    site.await_finding(home, "name-confirmed")
    assert f"{NAME} leads to {home}, and no longer follows" in lab.crm("n1", "--force", "unprotect", "shop").stdout
    assert dig(site.enter, PRIMARY) == [ADDRESSES[home]] and site.get(f"http://{ADDRESSES[home]}:8080/") == home
    assert site.probed() == [] and not sh(lab, home, "find /var/lib/pacemaker/lrm/secrets -name 'key*'")
