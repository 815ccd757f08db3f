"""The commands of docs/recipes/two-sites.md, with wireguard-go, delay and loss, under a client that records its writes.

The machines run this checkout instead of the package. The secondary DNS server is at alpha's site, and is lost with it.
"""

import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from fence_endpoints import process
from harness import wait_for
from name_servers import NAME, NEEDS, Zone
from wide_area import GATEWAY, WATCHDOG, WideArea, wide_area

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(1800),
    pytest.mark.needs("root", "systemd", "/dev/net/tun", "wg-quick", "wireguard-go", "nft", "psql", *NEEDS),
]

PAGE = (Path(__file__).resolve().parents[3] / "docs/recipes/two-sites.md").read_text(encoding="utf-8")
PUBLIC = {"alpha": "203.0.113.1", "beta": "198.51.100.1", "third": "192.0.2.1"}
NODES = ("alpha", "beta")
LIMIT_S = 300
SHOP = """
import http.server, os, socket, subprocess
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        key = self.path[1:]
        insert = ["psql", "-qh", "10.9.0.100", "-U", "shop", "postgres", "-c", f"insert into writes values ({key})"]
        failed = key.isdecimal() and subprocess.run(insert, env={**os.environ, "PGPASSWORD": "word"}).returncode
        self.send_response(500 if failed else 200); self.end_headers(); self.wfile.write(socket.gethostname().encode())
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("", 8080), Page).serve_forever()
"""
CLIENT = f"""
import itertools, time, urllib.request, dns.message, dns.query
for key in itertools.count():
    try:
        address = dns.query.udp(dns.message.make_query("{NAME}", "A"), "{GATEWAY}", 2).answer[0][0]
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({{}}))
        print(key, direct.open(f"http://{{address}}:8080/{{key}}", timeout=3).read().decode(), flush=True)
    except Exception:
        pass
    time.sleep(0.4)
"""
TABLE = "create user shop password 'word'; create table writes (k int primary key); grant insert on writes to shop"


def block(name: str) -> str:
    return re.search(rf"^```{name}\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)[1].strip()


@dataclass
class Sites:
    area: WideArea
    zone: Zone
    record: Path
    secondary: ExitStack
    said: str = ""
    overlaps: list[str] = field(default_factory=list)

    def type(self, name: str, text: str, *, forced: bool = False) -> str:
        """`forced`: answer the questions of the commands with yes."""
        said = self.area.servers[name].type(re.sub(r"(?m)^crm ", "crm --force ", text) if forced else text)
        self.said += f"{name}# {text}\n{said}"
        return said

    def acknowledged(self) -> list[list[str]]:
        return [line.split() for line in self.record.read_text().split("\n")[:-1]]

    def await_writes(self, node: str) -> None:
        """Wait until the client writes through a node, and check that it has each acknowledged write."""
        known = len(self.acknowledged())
        wait_for(lambda: [by for _, by in self.acknowledged()[known:]].count(node) >= 5, f"writes on {node}", LIMIT_S)
        acknowledged = {key for key, _ in self.acknowledged()}
        stored = self.area.servers[node].type("cd /; runuser -u postgres -- psql -Atc 'select k from writes'")
        assert not acknowledged - set(stored.split())
        assert not self.overlaps

    def await_health(self) -> None:
        alpha = self.area.servers["alpha"]
        wait_for(lambda: alpha.online() == set(NODES), "both nodes", LIMIT_S)
        query = "cd /; runuser -u postgres -- psql -Atc 'select sync_state from pg_stat_replication' || true"
        wait_for(lambda: any(self.area.servers[each].type(query) == "sync\n" for each in NODES), "a standby", LIMIT_S)
        wait_for(lambda: "on all its servers" in alpha.run("crm", "status", check=False).stdout, "the name", LIMIT_S)

    def running(self) -> list[str]:
        link = "/run/systemd/units/invocation:shop.service"
        return [each for each in NODES if os.path.lexists(self.area.servers[each].path(link))]

    def serve_on(self, node: str) -> None:
        if self.running() != [node]:
            self.type("alpha", block("move"))
        self.await_writes(node)
        self.await_health()

    def boot(self, node: str) -> None:
        self.area.servers[node].boot()
        self.area.connect(node)
        self.type(node, "systemctl start vigild")


def install(sites: Sites) -> None:
    """Do what the packages and the owner of the application would do."""
    programs = Path(sys.executable).parent
    for server in sites.area.servers.values():
        server.type(
            f"ln -sf {programs}/crm* {programs}/vigil* {programs}/cibsecret /usr/local/sbin; mkdir -p /etc/vigil"
        )
        server.write("/etc/systemd/system/vigil-arbiter.service", unit(f"{programs}/vigil-arbiter run"))
        server.write("/usr/local/lib/shop.py", SHOP)
        server.write("/etc/systemd/system/shop.service", unit("/usr/bin/python3 -I -S /usr/local/lib/shop.py"))
        server.write("/root/shop.key", sites.zone.key.read_text())
        server.type("systemctl daemon-reload")


def unit(command: str) -> str:
    return f"[Service]\nExecStart={command}\n[Install]\nWantedBy=multi-user.target\n"


def follow_the_page(sites: Sites) -> None:
    servers = sites.area.servers
    keys = {node: sites.type(node, block("keys")).strip() for node in NODES}
    for_beta = block("wireguard").replace("10.9.0.1/", "10.9.0.2/").replace(PUBLIC["beta"], PUBLIC["alpha"])
    servers["alpha"].write("/etc/wireguard/wg0.conf", block("wireguard").replace("KEY_OF_BETA", keys["beta"]), 0o600)
    servers["beta"].write("/etc/wireguard/wg0.conf", for_beta.replace("KEY_OF_BETA", keys["alpha"]), 0o600)
    sites.type("third", block("arbiter"))
    certificate = re.search(r"/var/lib/\S+sites\S*\.pem", sites.said)[0]
    for node in NODES:
        servers[node].write("/etc/vigil/arbiter.pem", servers["third"].path(certificate).read_text(), 0o600)
        sites.type(node, block("tunnel"))
    init, invite = block("cluster").splitlines()
    sites.type("alpha", init)
    with subprocess.Popen(servers["alpha"].command(*invite.split()), stdout=subprocess.PIPE, text=True) as waiting:
        try:
            sites.type("beta", next(line.strip() for line in waiting.stdout if "--token" in line))
        except BaseException:
            sites.area.cut_power("alpha")
            raise
        waiting.communicate()
    wait_for(lambda: servers["alpha"].online() == set(NODES), "both nodes", LIMIT_S)
    sites.type("alpha", f"{block('fencing')} alpha={WATCHDOG} beta={WATCHDOG} --no-test", forced=True)
    sites.type("alpha", f"{block('database')} primary=alpha", forced=True)
    sites.type("alpha", f'cd /; runuser -u postgres -- psql -c "{TABLE}"')
    sites.type("alpha", f"{block('service')} --dns-ttl 3", forced=True)


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    folder = tmp_path_factory.mktemp("sites")
    with wide_area(folder, PUBLIC, delay_ms=20, loss_percent=2) as area, ExitStack() as stack:
        zone = Zone(folder / "zone", PUBLIC["third"], PUBLIC["alpha"])
        made = Sites(area, zone, folder / "writes", stack.enter_context(ExitStack()))
        stack.callback(lambda: (folder / "typed").write_text(made.said))
        stack.enter_context(zone.bind(area.enter("third")))
        made.secondary.enter_context(zone.knot(area.enter("alpha")))
        stack.enter_context(zone.unbound(area.router.command(), GATEWAY))
        install(made)
        follow_the_page(made)
        stack.enter_context(process(area.router.command(sys.executable, "-c", CLIENT), made.record))
        ended = threading.Event()

        def watch() -> None:
            while not ended.wait(0.05):
                if made.running() == made.running() == list(NODES):
                    made.overlaps.append("shop runs on both nodes")

        (watcher := threading.Thread(target=watch)).start()
        stack.callback(watcher.join)
        stack.callback(ended.set)
        yield made


def test_the_service_and_its_name_move_to_the_other_site(sites: Sites) -> None:
    sites.serve_on("alpha")
    sites.serve_on("beta")
    sites.type("alpha", "pg_isready -h 10.9.0.100 -t 20")
    assert not sites.area.resets
    assert not sites.area.servers["alpha"].run("crm", "cluster", "health", check=False).returncode, sites.type(
        "alpha", "crm cluster health; crm status"
    )


def test_a_cut_between_the_sites_resets_the_one_without_the_vote(sites: Sites) -> None:
    sites.serve_on("beta")
    sites.area.resets.clear()
    sites.area.cut(*NODES)
    sites.await_writes("alpha")
    assert sites.area.resets == ["beta"]
    sites.area.heal()
    sites.boot("beta")
    sites.await_health()


def test_the_loss_of_a_site_with_a_dns_server_loses_no_write(sites: Sites) -> None:
    sites.serve_on("alpha")
    sites.area.resets.clear()
    sites.area.cut_power("alpha")
    sites.secondary.close()
    sites.await_writes("beta")
    status = lambda: sites.area.servers["beta"].run("crm", "status", check=False).stdout  # noqa: E731
    wait_for(lambda: "no answer from ns2.example.com" in " ".join(status().split()), "the warning about ns2")
    sites.boot("alpha")
    sites.secondary.enter_context(sites.zone.knot(sites.area.enter("alpha")))
    sites.await_health()
    assert not sites.area.resets


def test_the_loss_of_the_spare_site_only_delays_writes(sites: Sites) -> None:
    sites.serve_on("alpha")
    sites.area.resets.clear()
    sites.area.cut_power("beta")
    sites.await_writes("alpha")
    sites.boot("beta")
    sites.await_health()
    assert not sites.area.resets


def test_a_restart_of_the_tunnel_resets_nobody(sites: Sites) -> None:
    sites.serve_on("alpha")
    sites.area.resets.clear()
    for node in NODES:
        sites.type(node, "systemctl restart wg-quick@wg0")
        sites.await_writes("alpha")
    sites.await_health()
    assert not sites.area.resets


def test_an_address_in_the_tunnel_is_found_without_arp(sites: Sites) -> None:
    for node in NODES:
        sites.area.servers[node].write("/etc/systemd/system/idle.service", unit("/bin/sleep infinity"))
        sites.type(node, "systemctl daemon-reload")
    sites.type("alpha", "crm protect idle --ip 10.9.0.101", forced=True)
    drill = sites.area.servers["alpha"].run("crm", "--force", "drill", "idle", check=False)
    assert "beta" in drill.stdout and drill.returncode == 3, drill.stdout + drill.stderr
    sites.type("alpha", "crm --wait resource stop idle", forced=True)


def test_the_service_outlives_the_third_place_and_a_last_node_can_serve_alone(sites: Sites) -> None:
    """It runs last, because the third machine stays off."""
    sites.serve_on("alpha")
    sites.area.resets.clear()
    alpha = sites.area.servers["alpha"]
    sites.area.cut("third", "alpha")
    sites.area.cut("third", "beta")
    wait_for(lambda: "arbiter" in alpha.run("crm", "status", check=False).stdout, "the warning about the arbiter")
    sites.await_writes("alpha")
    assert not sites.area.resets
    sites.area.cut_power("beta")
    wait_for(lambda: sites.area.resets == ["alpha"], "the reset of alpha")
    sites.boot("alpha")
    sites.type("alpha", "crm cluster wait_for_startup 60 || true")
    wait_for(
        lambda: not alpha.run("crm", "--force", "cluster", "serve-alone", check=False).returncode or sites.running(),
        "serve-alone",
    )
    sites.await_writes("alpha")
