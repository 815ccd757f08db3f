"""The projects of a host fail one by one, as in Docker, but a broken node hands all of them over. With a live spare."""

import re
import subprocess
import sysconfig
from collections.abc import Callable
from pathlib import Path

import pytest
from harness import wait_for
from hosting.docker_hosts import NEEDS, DockerHosts, make_docker_hosts

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(1800), pytest.mark.needs(*NEEDS)]

RELEASE = "ac50b573"
ROOT = Path(__file__).resolve().parents[3]
ON_WEB = {"restart": "always", "networks": ["web"]}
WEB = {"web": {"external": True}}
STARTED = "docker inspect -f '{{.State.StartedAt}}'"
SERVER = ["sh", "-c", "[ ! -e /site/broken ] && exec httpd -f -h /site"]


def start_server(hosts: DockerHosts, name: str, port: int, node: str = "n1", networks: dict = WEB) -> None:
    service = ON_WEB | {"command": SERVER, "ports": [f"{port}:80"], "volumes": ["./site:/site"]}
    hosts.write(name, {"app": service}, node, networks=networks)
    hosts.sh(node, f"mkdir /srv/{name}/site; echo {name} > /srv/{name}/site/page")
    hosts.compose(name, node=node)


def crash(hosts: DockerHosts, node: str, container: str) -> None:
    hosts.sh(node, f"kill -KILL $(docker inspect -f {{{{.State.Pid}}}} {container})")


def await_spare(hosts: DockerHosts) -> None:
    hosts.wait_idle("n1")
    hosts.until("n1", "! crm status | grep -E 'cannot take over|behind|its container'")


def type_remedy(hosts: DockerHosts, node: str, project: str) -> None:
    hosts.until(node, f"crm status | grep 'the project {project} shares a network'")
    said = " ".join(hosts.sh(node, "crm cluster health", None).split())
    found = re.search(rf"add it to the service: (crm .*?--compose /srv/{project})", said)
    assert found, said
    hosts.sh(node, found[1].replace("crm protect", "crm --force protect"))
    hosts.until(node, "! crm status | grep 'shares a network'")


def restart_with(hosts: DockerHosts, node: str, command: str) -> None:
    """The nodes find their code through a file of the installation, which a mount can cover."""
    (file,) = Path(sysconfig.get_path("purelib")).glob("__editable__.vigil*.pth")
    hosts.ask("stop-vigild", node=node)
    hosts.wait(lambda: not hosts.pids_of(node).get("vigild"), "vigild does not end")
    hosts.sh(node, f"{command} {file}; systemctl try-restart 'vigil-images-*'")
    hosts.ask("start-vigild", node=node)
    hosts.wait_formed()
    hosts.wait_idle(node)


def protect_with_the_release(hosts: DockerHosts) -> None:
    (earlier := hosts.shared / "earlier").mkdir()
    packed = subprocess.check_output(["git", "archive", RELEASE, "crm", "messaging", "agents", "fencing"], cwd=ROOT)
    subprocess.run(["tar", "-xC", earlier], input=packed, check=True)
    (hosts.shared / "earlier.pth").write_text(f"{earlier}\n")
    for node in hosts.lab.nodes:
        restart_with(hosts, node, f"mount --bind {hosts.shared}/earlier.pth")
    start_server(hosts, "front", 80, networks={"web": {"name": "web"}})
    hosts.sh("n1", f"cd /; crm --force protect --compose /srv/front --ip {hosts.lab.service_address}")
    assert "takes_all_volumes" not in hosts.sh("n1", "cat /var/lib/vigil-compose/front/record.json")


def upgrade_and_cut_power(hosts: DockerHosts) -> None:
    for node in ("n2", "n1"):
        restart_with(hosts, node, "umount")
        wait_for(lambda: hosts.get("page") == "front", "the project serves", 120)
    await_spare(hosts)
    hosts.sh("n1", "crm --wait resource move front n1; crm resource clear front; echo new > /srv/front/site/new")
    hosts.until("n2", "grep new /srv/front/site/new")
    await_spare(hosts)
    hosts.ask("crash", node="n1")
    wait_for(lambda: hosts.running("n2") and hosts.get("new") == "new", "n2 serves", 240)
    hosts.wait_idle("n2")
    hosts.ask("power-on", node="n1")
    hosts.wait_formed()
    await_spare(hosts)


def add_outsiders(hosts: DockerHosts) -> None:
    """One is on the active node n2, and one on the spare, which still has the network."""
    start_server(hosts, "blog", 81, "n2")
    type_remedy(hosts, "n2", "blog")
    start_server(hosts, "wiki", 82, "n1")
    assert "belongs to this service" in hosts.sh("n1", "crm --force protect --compose /srv/wiki", 1)
    type_remedy(hosts, "n1", "wiki")
    assert (hosts.running("n1"), hosts.running("n2")) == ({"front-app-1", "blog-app-1", "wiki-app-1"}, set())
    await_spare(hosts)


def fail_alone(hosts: DockerHosts) -> None:
    """It is the first member of the group. Neither its crashes nor a failed restart reach the others."""
    since, restart = hosts.sh("n1", f"{STARTED} blog-app-1 wiki-app-1"), "systemctl restart compose-project-front"
    hosts.sh("n1", "touch /srv/front/site/broken")
    crash(hosts, "n1", "front-app-1")
    hosts.until("n1", "crm status | grep 'front-app-1 has ended 3 times'")
    hosts.sh("n1", f"cd /srv/front; cp compose.yaml good; echo '{{' > compose.yaml; {restart}")
    hosts.until("n1", "crm status | grep 'the project front has not started'")
    hosts.sh("n1", f"cd /srv/front; mv good compose.yaml; rm site/broken; {restart}")
    await_spare(hosts)
    assert (hosts.get("page"), hosts.sh("n1", f"{STARTED} blog-app-1 wiki-app-1")) == ("front", since)
    assert "fail-count" not in hosts.sh("n1", "cibadmin -Q -o status | grep fail-count || :")


def lose_the_runtime(hosts: DockerHosts) -> None:
    """The engine answers, and its containers run on. But it cannot start another one."""
    hosts.sh("n1", "cd /usr/local/bin; mv containerd-shim-runc-v2 shim; ln -s /bin/false containerd-shim-runc-v2")
    crash(hosts, "n1", "wiki-app-1")
    wait_for(lambda: len(hosts.running("n2")) == 3 and hosts.get("page") == "front", "n2 serves", 300)
    assert not hosts.running("n1") and "nor a trial container" in hosts.sh("n2", "crm events -n 200 | grep trial")
    hosts.sh("n1", "cd /usr/local/bin; mv shim containerd-shim-runc-v2")


STORY: tuple[Callable[[DockerHosts], None], ...] = (
    *(protect_with_the_release, upgrade_and_cut_power, add_outsiders, fail_alone, lose_the_runtime),
)


@pytest.mark.needs(f"commit:{RELEASE}")
def test_a_service_of_the_last_release_gets_neighbours_that_fail_alone() -> None:
    with make_docker_hosts(has_containerd=True) as hosts:
        for step in STORY:
            step(hosts)
