"""Services behind the addresses of a mock provider, on machines with systemd. A client outside is the judge."""

import json
from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import (
    CLIENT,
    FLOATING_IPS,
    OUTSIDE_ADDRESS,
    PROVIDER_GATEWAY,
    SUBNET,
    VIRTUAL_IP,
    ProviderName,
    TieBreaker,
)
from crm.shell.lab.provider.server import DIALECTS

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.needs("root", "namespaces", "systemd", "nft", "curl"),
    pytest.mark.timeout(900),
]
PUBLIC_IP = FLOATING_IPS[0]
SERVICES = {"shop": (PUBLIC_IP, 8080), "wiki": (VIRTUAL_IP, 8081)}
LIMIT_S = 150
at_hetzner = pytest.mark.parametrize("site", [ProviderName.HETZNER], indirect=True)


class Site(LabCluster):
    def sh(self, node: str, line: str, code: int | None = 0, text: str = "") -> str:
        command = ["sh", "-c", f"exec 2>&1; {line}"]
        ended = cluster.run(self.lab, node, command, input=text, text=True, capture_output=True, cwd="/")
        assert code in (None, ended.returncode), f"{line}: {ended.stdout}"
        return str(ended.stdout).strip()

    def install(self, name: str, port: int) -> None:
        unit = f"[Service]\nExecStart=/usr/bin/python3 -m http.server --bind :: --directory /srv/{name} {port}\n"
        for node in self.lab.nodes:
            self.sh(node, f"cat > /etc/systemd/system/{name}.service && systemctl daemon-reload", text=unit)
            self.sh(node, f"mkdir -p /srv/{name} && echo {node} > /srv/{name}/node")

    def fetch(self, ip: str, port: int) -> str:
        return self.sh(CLIENT, f"curl -sg -m 2 http://{f'[{ip}]' if ':' in ip else ip}:{port}/node", None)

    def await_served(self, name: str, node: str) -> None:
        self.wait(lambda: self.fetch(*SERVICES[name]) == node, f"{node} does not serve {name}", LIMIT_S)
        self.wait_idle(node)

    def codes(self) -> set[str]:
        return {each["code"] for each in json.loads(self.sh("n1", "crm status --json", None))["findings"]}

    def give_account(self) -> None:
        assert self.lab.provider
        dialect = DIALECTS[self.lab.provider]
        options = f"--option url=http://{OUTSIDE_ADDRESS}{dialect.path}"
        options += f" --option region={dialect.region}" if dialect.region else ""
        self.sh("n1", "umask 077; cat > /root/credential", text=self.lab.provider_credential.read_text())
        self.sh(
            "n1", f"crm --force fencing setup {self.lab.provider} --password-file /root/credential {options} --no-test"
        )


@pytest.fixture(scope="module", params=ProviderName)
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with make_labs() as make:
        made = make(systemd=True, provider=request.param, tie_breaker=TieBreaker.NONE, kind=Site)
        assert isinstance(made, Site)
        made.ask("provider-times", times={"address_s": 0.3})
        for name, (_, port) in SERVICES.items():
            made.install(name, port)
        assert "crm fencing setup hetzner" in made.sh("n1", f"crm --force protect shop --ip {PUBLIC_IP}", 1)
        made.give_account()
        made.sh("n2", "systemctl start shop")
        for name, (ip, _) in SERVICES.items():
            said = made.sh("n1", f"crm --force protect {name} --ip {ip}")
            assert f"routes {ip} to {made.place(f'{name}-ip')}." in said
        yield made


@pytest.mark.parametrize("name", SERVICES)
def test_an_address_follows_a_move_and_a_drill(site: Site, name: str) -> None:
    other = site.other(site.place(f"{name}-ip"))
    site.sh("n1", f"crm --force --wait resource move {name} {other}; crm --force resource clear {name}")
    site.await_served(name, other)
    assert f"{name} is back on {other}" in site.sh("n1", f"crm --force drill {name}", None)
    site.await_served(name, site.place(f"{name}-ip"))
    assert not site.codes() & {"node-unfit", "spare-unable", "condition-unmet", "provider-unusable"}
    assert site.lab.provider_credential.read_text().strip() not in site.sh("n1", "cibadmin -Q; crm events; journalctl")


def test_an_outage_restarts_nothing_and_a_service_returns_to_its_address(site: Site) -> None:
    home = site.place("wiki-ip")
    pid = site.sh(home, "systemctl show -P MainPID wiki")
    site.ask("provider-fault", fault="refusing")
    site.wait(lambda: "provider-unusable" in site.codes(), "the outage is not reported", LIMIT_S)
    nic = site.sh(home, f"ip -o address show to {VIRTUAL_IP}").split()
    site.sh(home, f"ip address delete {nic[3]} dev {nic[1]}")
    site.await_served("wiki", home)
    assert site.sh(home, "systemctl show -P MainPID wiki") == pid

    for name in SERVICES:
        site.sh("n1", f"crm --force --wait resource restart {name}")
        site.await_served(name, site.place(f"{name}-ip"))
    site.sh("n1", "crm resource meta wiki delete failure-timeout")
    site.sh("n1", f"crm --force --wait node standby {home}", None)
    site.wait(lambda: "is not assigned" in site.sh("n1", "crm status", None), "the start does not fail", LIMIT_S)
    site.ask("provider-heal")
    site.await_served("wiki", site.other(home))
    site.sh("n1", f"crm --force --wait node online {home}")
    site.wait(lambda: "provider-unusable" not in site.codes(), "the finding stays", LIMIT_S)


@at_hetzner
def test_an_address_returns_after_its_interface_was_set_up_anew(site: Site) -> None:
    home, gateway = site.place("wiki-ip"), PROVIDER_GATEWAY
    pid, own = site.sh(home, "systemctl show -P MainPID wiki"), f"{site.lab.address(home)}/32"
    routes = f"ip route add {gateway} dev eth1; ip route add {SUBNET}.0/24 via {gateway}"
    site.sh(home, f"ip -4 address flush dev eth1; systemctl daemon-reload; ip address add {own} dev eth1; {routes}")
    site.await_served("wiki", home)
    found = [line.split()[3] for line in site.sh(home, "ip -4 -o address show dev eth1").splitlines()]
    assert (found, site.sh(home, "systemctl show -P MainPID wiki")) == ([own, f"{VIRTUAL_IP}/32"], pid)


def test_a_service_can_be_given_back_and_protected_on_the_other_node(site: Site) -> None:
    home = site.place("shop-ip")
    other = site.other(home)
    assert f"goes on routing {PUBLIC_IP} to {home}" in site.sh("n1", "crm --force unprotect shop")
    site.sh(home, f"systemctl disable --now shop; ip address flush to {PUBLIC_IP}")
    site.sh(other, "systemctl start shop")
    pid = site.sh(other, "systemctl show -P MainPID shop")
    site.sh("n1", f"crm --force protect shop --ip {PUBLIC_IP}")
    site.await_served("shop", other)
    assert site.sh(other, "systemctl show -P MainPID shop") == pid


def test_a_wrong_assignment_is_repaired(site: Site) -> None:
    home = site.place("shop-ip")
    site.ask("provider-assign", ip=PUBLIC_IP, node=site.other(home))
    site.wait(lambda: f"assigned {PUBLIC_IP} to {home} again" in site.sh(home, "crm events"), "no repair", LIMIT_S)
    site.await_served("shop", home)


@at_hetzner
def test_a_folder_follows_an_address_of_a_floating_ipv6_network(site: Site) -> None:
    ip = "2001:db8:ffff::5"
    site.install("blog", 8082)
    site.sh("n2", "rm /srv/blog/node")
    site.sh("n1", f"systemctl start blog; crm --force protect blog --ip {ip} --folder /srv/blog")
    site.sh("n1", "crm --force --wait resource move blog n2")
    site.wait(lambda: site.fetch(ip, 8082) == "n1", "n2 does not serve the files of n1", LIMIT_S)
    assert site.place("blog-ip") == "n2"
    said = site.sh("n1", "crm --force unprotect blog")
    assert f"goes on routing {ip} to n2" in said


@at_hetzner
@pytest.mark.needs("pg_ctlcluster")
def test_clients_of_the_private_network_reach_postgresql_after_a_switchover(site: Site) -> None:
    ip = f"{SUBNET}.101"
    for node in site.lab.nodes:
        site.sh(node, "pg_dropcluster 15 main; pg_createcluster 15 main -- --no-sync")
        site.sh(node, f"printf '{site.lab.address('n1')} n1\\n{site.lab.address('n2')} n2\\n' >> /etc/hosts")
    site.sh("n1", f"crm --force script run postgresql ip={ip}")
    old = site.place("db-ip")
    site.sh(old, "su postgres -c psql", text="create user app password 'SECRET'; create database app owner app;")
    site.sh(old, "crm --force --wait resource switchover db")
    assert site.place("db-ip") == site.other(old)
    assert site.sh(old, f"PGPASSWORD=SECRET psql -h {ip} -U app -Atc 'select pg_is_in_recovery()'") == "f"

    site.ask("provider-fault", fault="refusing")
    said = site.sh(old, "crm --force --wait resource switchover db", 1)
    site.ask("provider-heal")
    assert f"db-ip failed on {old}" in said and "cli-prefer-db" not in site.sh(old, "crm configure show")
