"""A proxy and its applications as one service, with the real Docker and the current Compose in lab nodes."""

from collections.abc import Callable

import pytest
from harness import wait_for
from hosting.docker_hosts import NEEDS, DockerHosts, make_docker_hosts

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(1500), pytest.mark.needs(*NEEDS)]

ALWAYS = {"restart": "always"}
WEB = {"web": {"external": True}}
STARTED = "docker inspect -f '{{.State.StartedAt}}'"
NETWORK = "docker network inspect -f '{{.IPAM.Config}} {{.Options}} {{.Labels}}' web"
FILES = "/named/page /outer/a /unnamed/a /kept/a"
NOTES = {
    "notes": ALWAYS
    | {
        "image": "localhost/with-volume",
        "command": "httpd -f -h /named",
        "env_file": "more.env",
        "networks": ["web", "default"],
        "volumes": ["named:/named", "outer:/outer", "/unnamed", "../proxy/keys:/keys:ro"],
        "pre_start": [{"image": "localhost/hook", "command": "true"}],
    },
    "db": ALWAYS | {"command": ["sh", "-c", "trap 'exit 0' TERM; sleep 9d & wait"]},
    "joined": ALWAYS | {"network_mode": "service:notes", "volumes_from": ["notes:ro"]},
    "job": {"restart": "on-failure", "command": "sh -c 'echo run >> /runs/all; sleep 1'", "volumes": ["./runs:/runs"]},
    "unused": {"profiles": ["tools"], "env_file": "missing.env"},
}


def assert_good(hosts: DockerHosts, node: str = "n1") -> None:
    hosts.until(node, "! crm status | grep -E 'cannot take over|its container|does not follow|stays behind'")


def take_over(hosts: DockerHosts) -> None:
    proxy = ALWAYS | {"command": "nc -ll -p 80 -e nc notes 80", "ports": ["80:80"], "networks": ["web"]}
    network = {"name": "web", "driver_opts": {"com.docker.network.driver.mtu": "1400"}}
    hosts.write("proxy", {"proxy": proxy | {"volumes": ["./keys:/keys"]}}, networks={"web": network})
    hosts.write("notes", NOTES, networks=WEB, volumes={"named": {}, "outer": {"external": True}})
    hosts.sh("n1", "docker volume create outer; tar -cC /root/image bin | docker import -m hook - localhost/hook")
    hosts.sh("n1", "echo \"MODE='a\\$b'\" > /srv/notes/more.env")
    hosts.sh("n2", "docker network create web")  # As an earlier manual has advised.
    hosts.compose("proxy")
    hosts.compose("notes")
    hosts.sh("n1", f"docker exec notes-notes-1 sh -c 'echo first | tee {FILES}'")
    said = hosts.sh("n2", f"crm --force protect --compose /srv --ip {hosts.lab.service_address}")
    assert "The service docker has the projects notes and proxy" in said and "is not copied" not in said
    assert hosts.get("page") == "first"
    assert hosts.sh("n2", "ls /etc/systemd/system | grep ^vigil-images") == "vigil-images-notes.service"
    assert_good(hosts)


def mean_what_docker_means(hosts: DockerHosts) -> None:
    since, runs = hosts.sh("n1", f"{STARTED} notes-notes-1"), hosts.sh("n1", "cat /srv/notes/runs/all")
    before = hosts.sh("n1", f"{STARTED} notes-db-1")
    hosts.sh("n1", "kill -TERM $(docker inspect -f {{.State.Pid}} notes-db-1)")
    hosts.until("n1", f"[ $({STARTED} notes-db-1) != {before} ]")
    hosts.sh("n1", "docker stop notes-db-1")
    hosts.until("n1", "crm status | grep 'notes-db-1 has been stopped by hand'")
    assert "notes-db-1" not in hosts.running("n1")
    hosts.sh("n1", "docker start notes-db-1")
    assert_good(hosts)
    assert (hosts.sh("n1", f"{STARTED} notes-notes-1"), hosts.sh("n1", "cat /srv/notes/runs/all")) == (since, runs)


def drill(hosts: DockerHosts) -> None:
    """Data in a layer are there again when the project returns."""
    hosts.sh("n1", "docker exec notes-db-1 sh -c 'mkdir /rows; echo precious > /rows/a'")
    hosts.sh("n1", "crm --force --accept state-left-behind drill docker")
    assert hosts.sh("n1", "docker exec notes-db-1 cat /rows/a") == "precious"
    assert hosts.sh("n1", f"docker exec notes-notes-1 cat {FILES}").split() == ["first"] * 4
    assert hosts.sh("n2", NETWORK) == hosts.sh("n1", NETWORK)
    assert "create" not in hosts.sh("n1", "cd /srv/notes; docker compose --dry-run up -d notes joined db").lower()


def keep_replaced_container(hosts: DockerHosts) -> None:
    hosts.sh("n1", "crm --force --accept state-left-behind --wait resource move docker n2; crm resource clear docker")
    hosts.sh("n2", "sed -i 's/sleep 9d & wait/sleep 8d \\& wait/' /srv/notes/compose.yaml")
    hosts.compose("notes", node="n2")
    hosts.sh("n2", "crm --force --accept state-left-behind --wait resource move docker n1; crm resource clear docker")
    hosts.until("n1", "crm status | grep 'the container notes-db-1.kept-.* has data'")
    kept = hosts.sh("n1", "docker ps -aq -f name=kept")
    assert hosts.sh("n1", f"docker cp {kept}:/rows/a - | tar -xO; docker rm {kept} > /dev/null") == "precious"
    hosts.until("n1", "! crm status | grep -e kept- -e notes-db-1:")


def join(hosts: DockerHosts) -> None:
    """The new project has a side container that fails for ever."""
    since = hosts.sh("n1", f"{STARTED} notes-db-1 proxy-proxy-1")
    services = {
        "wiki": ALWAYS | {"networks": ["web"], "volumes": ["pages:/pages"]},
        "side": ALWAYS | {"command": "false"},
    }
    hosts.write("wiki", services, networks=WEB, volumes={"pages": {}})
    hosts.compose("wiki")
    hosts.sh("n1", "docker exec wiki-wiki-1 sh -c 'echo wiki > /pages/a'")
    assert "has the projects notes, wiki and proxy" in hosts.sh("n1", "crm --force protect --compose /srv/wiki")
    hosts.until("n1", "crm status | grep 'wiki-side-1 has ended 3 times'")
    assert hosts.sh("n1", f"{STARTED} notes-db-1 proxy-proxy-1") == since


def survive_prune_and_power_cut(hosts: DockerHosts) -> None:
    hosts.sh("n2", "docker system prune -af --volumes")
    hosts.sh("n1", f"docker exec notes-notes-1 sh -c 'echo second | tee {FILES}'")
    hosts.until("n2", "[ $(cat /var/lib/docker/volumes/*/_data/{a,page} | grep -c second) = 4 ]")
    hosts.until("n2", "[ $(docker images -q | sort -u | wc -l) = 3 ] && ! ls /var/lib/vigil-compose/*.loading")
    hosts.until("n2", "! crm status | grep -E 'cannot take over|behind'")
    hosts.ask("crash", node="n1")
    wait_for(lambda: hosts.get("page") == "second", "n2 serves", 240)
    assert hosts.sh("n2", f"docker exec notes-joined-1 cat {FILES}").split() == ["second"] * 4
    hosts.ask("power-on", node="n1")
    hosts.wait_formed()
    hosts.wait_idle("n2")
    assert not hosts.running("n1")


def leave(hosts: DockerHosts) -> None:
    assert "The project wiki runs on n2, with its restart policies" in hosts.sh("n1", "crm --force unprotect wiki")
    assert "wiki" not in hosts.sh(
        "n1", "crm configure show | grep -v left-out; ls /etc/systemd/system /var/lib/vigil-compose"
    )
    assert hosts.sh("n2", "docker exec wiki-wiki-1 cat /pages/a") == "wiki"
    hosts.sh("n2", "cd /srv/wiki; docker compose down")
    assert_good(hosts, "n2")
    hosts.sh("n2", "crm --force unprotect docker")
    assert hosts.get("page") == "second"
    assert (
        hosts.sh("n2", "docker inspect -f {{.HostConfig.RestartPolicy.Name}} notes-db-1 proxy-proxy-1").split()
        == ["always"] * 2
    )
    hosts.everywhere("! ls /etc/systemd/system | grep -e compose-project -e vigil-images")


STORY: tuple[Callable[[DockerHosts], None], ...] = (
    *(take_over, mean_what_docker_means, drill, keep_replaced_container),
    *(join, survive_prune_and_power_cut, leave),
)


@pytest.mark.parametrize("has_containerd", [True, False], ids=["containerd", "overlay2"])
def test_a_host_keeps_its_data_and_its_rules_from_the_takeover_to_its_return(has_containerd: bool) -> None:
    with make_docker_hosts(has_containerd=has_containerd) as hosts:
        for step in STORY:
            step(hosts)
