"""Debian's corosync and Pacemaker run a web service and a database on two servers; Vigil takes them over and gives them
back, and not one request fails.

The cluster has typical parts: a fence device, a ticket without which the web service stops, a promoted database with
its address, and a tag. Where Debian's package pacemaker-remote can be loaded, it also has a remote node with a service.
"""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from systemd_lan import Router, Server, lan
from systemd_machine import SystemdMachine

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs(
        "systemd", "/sys/fs/cgroup/systemd", "/usr/sbin/pacemakerd", "corosync", "redis-server", "apt-get"
    ),
]

CRM = str(Path(sys.executable).with_name("crm"))
ADDRESSES = {"alpha": "10.0.0.1", "beta": "10.0.0.2"}
REMOTE, REMOTE_ADDRESS = "gamma", "10.0.0.3"
SERVICE, DATABASE = "10.0.0.100", "10.0.0.101"
TICKET = "siteA"
COROSYNC = """\
totem {
    version: 2
    cluster_name: shop
    transport: udpu
    token: 3000
}
nodelist {
    node {
        ring0_addr: 10.0.0.1
        name: alpha
        nodeid: 1
    }
    node {
        ring0_addr: 10.0.0.2
        name: beta
        nodeid: 2
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
logging {
    to_syslog: yes
}
"""
SWITCH = """\
#!/bin/sh
# A power switch that only writes down what it was asked.
while read -r line; do case $line in action=*) action=${line#action=} ;; esac; done
[ "$1" != -o ] || action=$2
echo "$action" >> /var/log/fence_test.log
case $action in
    list) echo alpha,; echo beta, ;;
    metadata) cat <<END
<?xml version="1.0" ?><resource-agent name="fence_test" shortdesc="test"><longdesc>test</longdesc><vendor-url/><parameters>
<parameter name="action" required="1"><content type="string" default="reboot"/><shortdesc lang="en">action</shortdesc></parameter>
<parameter name="plug"><content type="string"/><shortdesc lang="en">plug</shortdesc></parameter></parameters>
<actions><action name="off"/><action name="reboot"/><action name="list"/><action name="monitor"/><action name="metadata"/></actions></resource-agent>
END
    ;;
esac
"""
REMOTE_UNIT = f"""\
[Service]
Type=exec
ExecStart={Path(sys.executable).with_name("vigil-remote")}
KillMode=process
[Install]
WantedBy=multi-user.target
"""
REDIS_CONF = "bind 0.0.0.0\nprotected-mode no\ndir /var/lib/redis\n"
RESOURCES = f"""\
<resources>
  <primitive id="power" class="stonith" type="fence_test"><operations><op id="power-m" name="monitor" interval="60s"/></operations></primitive>
  <clone id="dbs"><meta_attributes id="dbs-m"><nvpair id="dbs-p" name="promotable" value="true"/><nvpair id="dbs-n" name="notify" value="true"/></meta_attributes>
    <primitive id="db" class="ocf" provider="heartbeat" type="redis">
      <instance_attributes id="db-i"><nvpair id="db-c" name="config" value="/etc/redis/test.conf"/></instance_attributes>
      <operations><op id="db-m" name="monitor" interval="5s" role="Promoted"/><op id="db-n" name="monitor" interval="6s" role="Unpromoted"/></operations>
    </primitive>
  </clone>
  <primitive id="db-ip" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="db-ip-p"><nvpair id="db-ip-ip" name="ip" value="{DATABASE}"/><nvpair id="db-ip-nic" name="nic" value="eth0"/>
      <nvpair id="db-ip-mask" name="cidr_netmask" value="24"/></instance_attributes>
  </primitive>
  <group id="front">
    <primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2">
      <instance_attributes id="ip-p"><nvpair id="ip-ip" name="ip" value="{SERVICE}"/><nvpair id="ip-nic" name="nic" value="eth0"/>
        <nvpair id="ip-mask" name="cidr_netmask" value="24"/></instance_attributes>
      <operations><op id="ip-m" name="monitor" interval="5s"/></operations>
    </primitive>
    <primitive id="web" class="ocf" provider="heartbeat" type="anything">
      <instance_attributes id="web-p"><nvpair id="web-b" name="binfile" value="/usr/bin/python3"/>
        <nvpair id="web-o" name="cmdline_options" value="-m http.server 80 --directory /srv"/></instance_attributes>
      <operations><op id="web-m" name="monitor" interval="5s"/></operations>
    </primitive>
  </group>
  <clone id="everywhere"><primitive id="d" class="ocf" provider="pacemaker" type="Dummy"/></clone>
</resources>
"""
FAR = f"""\
<resources>
  <primitive id="{REMOTE}" class="ocf" provider="pacemaker" type="remote">
    <instance_attributes id="g-i"><nvpair id="g-s" name="server" value="{REMOTE_ADDRESS}"/></instance_attributes>
    <operations><op id="g-m" name="monitor" interval="10s"/></operations>
  </primitive>
  <primitive id="far" class="ocf" provider="heartbeat" type="anything">
    <instance_attributes id="far-i"><nvpair id="far-b" name="binfile" value="/usr/bin/python3"/>
      <nvpair id="far-o" name="cmdline_options" value="-m http.server 81 --directory /srv"/></instance_attributes>
    <operations><op id="far-m" name="monitor" interval="5s"/></operations>
  </primitive>
</resources>
"""
FAR_CONSTRAINTS = f"""\
<constraints>
  <rsc_location id="far-there" rsc="far" node="{REMOTE}" score="INFINITY"/>
  <rsc_location id="ip-not-there" rsc="front" node="{REMOTE}" score="-INFINITY"/>
  <rsc_location id="db-not-there" rsc="dbs" node="{REMOTE}" score="-INFINITY"/>
  <rsc_location id="db-ip-not-there" rsc="db-ip" node="{REMOTE}" score="-INFINITY"/>
</constraints>
"""
CONSTRAINTS = f"""\
<constraints>
  <rsc_ticket id="front-needs" rsc="front" ticket="{TICKET}" loss-policy="stop"/>
  <rsc_colocation id="db-ip-with-primary" rsc="db-ip" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>
  <rsc_order id="db-first" first="dbs" first-action="promote" then="db-ip" then-action="start"/>
</constraints>
"""
TAGS = '<tags><tag id="shop"><obj_ref id="front"/><obj_ref id="dbs"/></tag></tags>'
# Send a request every 50 ms, each on a new connection. Print a line for each failure. End when standard input closes.
CLIENT = f"""\
import select, socket, sys, time, urllib.request
done = 0
while not select.select([sys.stdin], [], [], 0.05)[0]:
    try:
        urllib.request.urlopen("http://{SERVICE}/", timeout=5).read()
        with socket.create_connection(("{DATABASE}", 6379), 5) as database:
            database.sendall(b"INCR requests\\r\\n")
            answer = database.recv(100)
            if not answer.startswith(b":"):
                raise OSError(f"the database said {{answer!r}}")
        done += 1
    except OSError as error:
        print(time.strftime("%H:%M:%S"), error)
print("done", done)
"""


@pytest.fixture(scope="module")
def remoted(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the folder with Debian's pacemaker-remote.

    It cannot be installed beside Pacemaker, so it is only unpacked.
    """
    folder = tmp_path_factory.mktemp("pacemaker-remote")
    loaded = subprocess.run(["apt-get", "download", "pacemaker-remote"], cwd=folder, capture_output=True, check=False)
    packages = list(folder.glob("*.deb"))
    assert loaded.returncode == 0 and packages, loaded.stderr
    subprocess.run(["dpkg", "-x", packages[0], folder], check=True)
    return folder


def start_remote(server: Server, remoted: Path) -> None:
    """Let Pacemaker's members connect to the server."""
    for name in ("usr/sbin/pacemaker-remoted", "lib/systemd/system/pacemaker_remote.service"):
        place = server.path(f"/usr/{name.removeprefix('usr/')}")
        place.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(remoted / name, place)
    server.type(
        "rm -rf /etc/systemd/system/*.service.requires",
        "mount -t tmpfs tmpfs /dev/shm",
        "systemctl daemon-reload",
        "systemctl enable --quiet pacemaker_remote",
        "systemctl start pacemaker_remote",
    )


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, remoted: Path) -> Iterator[tuple[dict[str, Server], Router]]:
    """Provide a running Pacemaker cluster."""
    addresses = ADDRESSES | {REMOTE: REMOTE_ADDRESS}
    with lan(tmp_path_factory.mktemp("takeover"), addresses) as (servers, router):
        start_remote(servers[REMOTE], remoted)
        for server in (servers[name] for name in ADDRESSES):
            server.write("/etc/corosync/corosync.conf", COROSYNC)
            server.write("/usr/sbin/fence_test", SWITCH, 0o755)
            server.write("/etc/redis/test.conf", REDIS_CONF)
            # Remove dependencies that only other packages of the host add. Give each machine its own shared memory.
            server.type(
                "rm -rf /etc/systemd/system/*.service.requires",
                "systemctl daemon-reload",
                "chown redis /etc/redis/test.conf; mkdir -p /var/run/redis /var/lib/redis; chown redis /var/run/redis /var/lib/redis",
                "mount -t tmpfs tmpfs /dev/shm",
                "systemctl enable --quiet corosync pacemaker",
                "systemctl start corosync pacemaker",
            )
        alpha = servers["alpha"]
        SystemdMachine.wait(
            lambda: "Online: [ alpha beta ]" in pacemaker(alpha, "crm_mon", "-1"), "Pacemaker has not formed"
        )
        pacemaker(
            alpha,
            "cibadmin",
            "--modify",
            "--allow-create",
            "--scope",
            "configuration",
            "--xml-text",
            f"<configuration>{RESOURCES}{CONSTRAINTS}{TAGS}</configuration>",
        )
        far = f"<configuration>{FAR}{FAR_CONSTRAINTS}</configuration>"
        pacemaker(alpha, "cibadmin", "--modify", "--allow-create", "--scope", "configuration", "--xml-text", far)
        pacemaker(alpha, "crm_ticket", "--ticket", TICKET, "--grant", "--force")
        pacemaker(alpha, "crm_resource", "--wait")
        SystemdMachine.wait(lambda: router_answers(router), "the service does not answer")
        yield servers, router


def pacemaker(server: Server, command: str, *words: str) -> str:
    return server.run(f"/usr/sbin/{command}", *words, check=False).stdout


def router_answers(router: Router) -> bool:
    ask = f"import socket, urllib.request; urllib.request.urlopen('http://{SERVICE}/', timeout=2); socket.create_connection(('{DATABASE}', 6379), 2)"
    words = ("python3", "-c", ask)
    return subprocess.run(router.command(*words), capture_output=True, check=False).returncode == 0


def running(server: Server) -> str:
    """Return the processes of the web service and the database."""
    # The pattern must not match the `pidof redis-server` of a monitor.
    return server.run("pgrep", "-f", "^[^ ]*(python3 -m http.server|redis-server )", check=False).stdout


def vigil(server: Server, *words: str) -> str:
    return server.run(CRM, *words).stdout


@pytest.mark.workload("a takeover from Pacemaker")
def test_vigil_takes_over_and_gives_back_and_not_one_request_fails(cluster: tuple[dict[str, Server], Router]) -> None:
    servers, router = cluster
    alpha, beta = (servers[name] for name in ADDRESSES)
    gamma = servers[REMOTE]
    SystemdMachine.wait(lambda: bool(running(gamma)), "the service of the remote node has not started")
    pids = {name: running(server) for name, server in servers.items()}
    assert all(pids.values())
    client = subprocess.Popen(
        router.command("python3", "-c", CLIENT), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    try:
        said = vigil(alpha, "takeover", "plan")
        assert "Vigil would leave everything where it is" in said
        vigil(alpha, "takeover", "detach")
        for file in alpha.path("/root/vigil-takeover").iterdir():
            beta.write(f"/root/vigil-takeover/{file.name}", file.read_text(), file.stat().st_mode & 0o777)
        for server in (alpha, beta):
            vigil(server, "takeover", "switch")
        certificate = alpha.path(f"/root/vigil-takeover/remote-{REMOTE}.pem").read_text()
        gamma.write("/etc/vigil/remote.pem", certificate, 0o600)
        gamma.write("/etc/systemd/system/vigil-remote.service", REMOTE_UNIT)
        gamma.type(
            "systemctl daemon-reload",
            "systemctl disable --now pacemaker_remote",
            "systemctl enable --now vigil-remote",
        )
        assert "every service was found where it ran" in vigil(alpha, "takeover", "attach")
        assert alpha.online() == set(servers)
        assert "maintenance" not in vigil(alpha, "configure", "show")
        alpha.wait(
            lambda: "power\t(stonith:fence_test):\t Started" in vigil(alpha, "status"), "the fence device is not in use"
        )
        assert not any(server.run("pgrep", "-x", "pacemakerd", check=False).stdout for server in (alpha, beta))

        vigil(alpha, "maintenance", "on")
        for server in (alpha, beta):
            vigil(server, "takeover", "back")
        gamma.type("systemctl disable --now vigil-remote", "systemctl enable --now pacemaker_remote")
        SystemdMachine.wait(
            lambda: "Online: [ alpha beta ]" in pacemaker(alpha, "crm_mon", "-1"), "Pacemaker is not back"
        )
        pacemaker(alpha, "crm_attribute", "--type", "crm_config", "--name", "maintenance-mode", "--delete")
        pacemaker(alpha, "crm_resource", "--wait")
    finally:
        told, _ = client.communicate(input="", timeout=30)
    *failed, last = told.splitlines()
    assert failed == []
    assert int(last.removeprefix("done ")) > 100
    # The processes are the same as before: nothing was restarted, and no node was fenced.
    assert {name: running(server) for name, server in servers.items()} == pids
    for server in (alpha, beta):
        assert not {"reboot", "off"} & set(server.path("/var/log/fence_test.log").read_text().split())
