"""With its defaults, a site shows nothing to its network. A capture and a client elsewhere are the judges.

`tests/storage` does the same for volumes, which need a kernel with DRBD.
"""

import re
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import POWER_SUBNET, SUBNET, SWITCH_ADDRESS, Timers

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd", "tcpdump", "rsync", "pg_ctlcluster", "mariadbd"),
    pytest.mark.needs("mariadb-backup", "redis-server", "ocf:heartbeat:redis"),
    pytest.mark.timeout(2400),
]
TESTS = Path(__file__).resolve().parents[2]
LIMIT_S = 400
WEB_PORT = 8080
IMAGE = "sha256:" + "5ec2e7" * 10 + "0123"
CONTROL = "ClearTextOnPurpose"
PREPARE = rf"""
printf '[mysqld]\ntmpdir=/var/tmp\ninnodb_log_file_size=16M\n' > /etc/mysql/conf.d/lab.cnf
echo 'requirepass MarkerOfThePassword' >> /etc/redis/redis.conf
printf '[Service]\nWorkingDirectory=/srv\nExecStart={sys.executable} -m http.server -d /usr/share/doc {WEB_PORT}\n' \
    > /etc/systemd/system/shop.service
systemctl daemon-reload; sync -f /etc"""
REDIS = "REDISCLI_AUTH=MarkerOfThePassword redis-cli"
# For each service: the last number of its address, a write, and a read.
STORES = {
    "postgresql": (
        101,
        """su postgres -c "psql -c \\"create table if not exists t (x text); insert into t values ('{}')\\"" """,
        "su postgres -c \"psql -qtAc 'table t'\"",
    ),
    "mariadb": (
        102,
        'mariadb -e "create database if not exists app; create table if not exists app.t (x text); '
        "insert into app.t values ('{}')\"",
        "mariadb -Ne 'select x from app.t'",
    ),
    "redis": (103, f"{REDIS} rpush t {{}}", f"{REDIS} lrange t 0 -1"),
    "shop": (104, "echo {0} > /srv/shop/{0}", "cat /srv/shop/*"),
}


class Site(LabCluster):
    def sh(self, node, script):
        ended = cluster.run(self.lab, node, ["bash", "-ec", script], input="", text=True, capture_output=True, cwd="/")
        assert ended.returncode == 0, f"{script}: {ended.stdout}{ended.stderr}"
        return ended.stdout.strip()

    def on_switch(self, *words):
        return ["nsenter", "--target", self.lab.keeper_pid.read_text().strip(), "--net", "--", *words]

    def holder(self, name, nodes):
        ip, found = f"{SUBNET}.{STORES[name][0]}/", []

        def serves():
            found[:] = [node for node in nodes if ip in self.sh(node, "ip -o address")]
            return bool(found)

        self.wait(serves, f"{name} does not serve", LIMIT_S)
        return found[0]

    def write(self, stage, nodes=("n1", "n2")):
        for name, (_, write, _) in STORES.items():
            self.sh(self.holder(name, nodes), write.format(f"Marker{stage}Of{name}"))
        self.sh(nodes[0], f"crm resource meta shop-ip set note Marker{stage}OfTheConfiguration")

    def await_everywhere(self, stage):
        reads = {name: read for name, (*_, read) in STORES.items()} | {"TheConfiguration": "cibadmin -Q"}
        for node, (name, read) in ((node, each) for node in self.lab.nodes for each in reads.items()):
            test = f"({read}) 2>&1 | grep -c Marker{stage}Of{name} || true"
            self.wait(lambda n=node, t=test: self.sh(n, t) != "0", f"{node} lacks {stage} of {name}", LIMIT_S)

    def open_ports(self, node):
        """Return the ports of a node for a client on the network of the power switch, which is no link."""
        address = f"{POWER_SUBNET}.{self.lab.number(node)}"
        sockets = [line.split() for line in self.sh(node, "ss -Hltun").splitlines()]
        places = {(kind, *place.rsplit(":", 1)) for kind, _, _, _, place, *_ in sockets}
        knock = "timeout 5 bash -c ': </dev/tcp/{}/{}'"
        tcp = {port for kind, _, port in places if kind == "tcp"}
        answers = (
            (
                port,
                subprocess.run(
                    self.on_switch("sh", "-c", knock.format(address, port)), capture_output=True, check=False
                ),
            )
            for port in tcp
        )
        # Nothing has to answer a datagram, so the binding decides.
        udp = {
            f"udp {port}" for kind, host, port in places if kind == "udp" and host in ("*", "0.0.0.0", "[::]", address)
        }
        return udp | {f"tcp {port}" for port, ended in answers if ended.returncode == 0}


@contextmanager
def capture(site, file):
    words = ("tcpdump", "-i", "lan0", "-Z", "root", "-B", "65536", "-U", "-w", file, f"not host {SWITCH_ADDRESS}")
    with subprocess.Popen(site.on_switch(*words), stderr=subprocess.PIPE, text=True) as running:
        try:
            assert "listening on lan0" in running.stderr.readline()
            yield
        finally:
            running.send_signal(signal.SIGINT)
        assert "\n0 packets dropped by kernel" in running.stderr.read()


def hand_over_the_key(site):
    """Let n2 join with a token, into a folder of its own. Return the key that it has got."""
    site.sh("n1", "setsid crm cluster invite n2 > /run/invitation 2>&1 &")
    site.wait(lambda: "--token" in site.sh("n1", "cat /run/invitation"), "there is no token", LIMIT_S)
    token = re.search(r"--token (\S+)", site.sh("n1", "cat /run/invitation"))[1]
    files = "--to /root/joined/vigil.toml --key-file /root/joined/keys --only-files"
    site.sh("n2", f"mkdir /root/joined; crm cluster join --token {token} {files}")
    return re.search("[0-9a-f]{64}", site.sh("n2", "cat /root/joined/keys"))[0]


def copy_an_image(site):
    folder = next(TESTS.rglob("mock_docker.py")).parent
    program = f"PYTHONPATH={folder} {sys.executable} {TESTS}/integration/support/image_copy.py"
    giver = site.sh("n1", f"{program} give {IMAGE} > /run/giver 2>&1 & echo $!")
    site.wait(lambda: bool(site.sh("n1", "ss -Hltn sport = :5479")), "nobody offers the image", LIMIT_S)
    site.sh("n2", f"{program} take {IMAGE}")
    return giver


def test_nothing_is_readable_between_the_nodes_and_only_services_are_open(tmp_path):
    with make_labs() as make:
        site = make(systemd=True, kind=Site, power_on=False, timers=Timers(1000, 5000, 15_000, 30_000))
        room = site.lab
        with capture(site, wire := tmp_path / "wire"):
            for node in room.nodes:
                site.ask("power-on", node=node)
            site.wait_formed()
            key = hand_over_the_key(site)
            site.configure(
                f"primitive power stonith:fence_vigil_lab params ip={room.power_address} "
                f'ipport={room.power_port()} pcmk_host_list="n1 n2"\nproperty fencing-enabled=true fencing-action=off\n'
                "primitive vault ocf:vigil:Dummy"
            )
            site.sh("n1", "crm resource secret vault set passwd MarkerOfASecret")
            assert site.sh("n2", "cibsecret get vault passwd") == "MarkerOfASecret"
            for node in room.nodes:
                site.sh(node, PREPARE)
            site.sh("n1", "mkdir /srv/shop; echo MarkerOfAFirstFile > /srv/shop/first; systemctl start shop")
            site.sh("n1", f"crm --force protect shop --ip {SUBNET}.104 --folder /srv/shop")
            for name, (number, *_) in list(STORES.items())[:3]:
                site.sh("n1", f"crm --force script run {name} id={name} ip={SUBNET}.{number} primary=n1")
            giver = copy_an_image(site)
            site.write("First")
            site.await_everywhere("First")
            assert [site.open_ports(node) for node in room.nodes] == [{f"tcp {WEB_PORT}"}, set()]
            site.sh("n1", f"kill {giver}")

            for name in ("postgresql", "mariadb"):
                site.sh("n1", f"crm --force database copy {name} {site.other(site.holder(name, room.nodes))}")
            site.await_everywhere("First")
            site.wait_idle("n2")
            site.ask("power-off", node="n1")
            site.write("Second", ("n2",))
            site.ask("power-on", node="n1")
            site.wait_formed()
            site.await_everywhere("Second")
            assert [site.open_ports(node) for node in room.nodes] == [set(), {f"tcp {WEB_PORT}"}]
            assert not re.search(
                "traffic-readable|open-to-everybody", site.sh("n1", "crm cluster health --json || true")
            )

            site.sh("n1", f"echo {CONTROL} > /dev/udp/{room.address('n2')}/9")
            site.wait(lambda: CONTROL.encode() in wire.read_bytes(), "the capture does not see the nodes")
        seen = wire.read_bytes()
    assert not set(re.findall(rb"Marker\w*", seen))
    assert not [each for each in (IMAGE[7:].encode(), key.encode(), bytes.fromhex(key)) if each in seen]
