"""The preview of `crm protect --compose` for the shapes of published projects, which run with stand-in images."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
from hosting.compose_shapes import NETWORKS, SHAPES, VOLUMES
from hosting.docker_hosts import NEEDS, DockerHosts, make_docker_hosts

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(600), pytest.mark.needs(*NEEDS)]

FOLDERS = """mkdir -p /srv/site/{in,out,rows} /srv/outer/photos && cd /srv/site
printf '%s\\n' ELSEWHERE=/srv/outer "SECRET='a\\$b'" > .env
echo MODE=live > more.env"""
CLEAR = """docker compose -p site down -v -t 0; docker ps -aq | xargs -r docker rm -f; docker volume prune -af
rm -rf /srv/site /srv/outer /srv/common /home/anna/data"""
LIMIT = re.compile(r"does not follow|do not follow|is not copied|only at|lets Docker choose|will not follow")
ANONYMOUS = re.compile("/var/lib/docker/volumes/[0-9a-f]{64}/_data")


@pytest.fixture(scope="module", params=[True, False], ids=["compose-5", "compose-2"])
def lab(request: pytest.FixtureRequest) -> Iterator[DockerHosts]:
    with make_docker_hosts(has_new_compose=request.param, has_containerd=request.param) as made:
        made.sh("n1", "docker network create proxy")
        made.everywhere("useradd -m -u 1500 anna")
        yield made


@pytest.fixture
def hosts(lab: DockerHosts) -> Iterator[DockerHosts]:
    lab.sh("n1", FOLDERS)
    yield lab
    lab.sh("n1", CLEAR)


def with_image(hosts: DockerHosts, service: Mapping[str, Any]) -> dict[str, Any]:
    own = {key: value for key, value in service.items() if key != "image-volume"}
    if path := service.get("image-volume"):
        own["image"] = f"localhost/stand-in{path.lower()}"
        hosts.sh(
            "n1",
            f"docker inspect {own['image']} >&- 2>&- || tar -cC /root/image . | docker import -c 'VOLUME {path}' - {own['image']}",
        )
    return own


def preview(hosts: DockerHosts, code: int | None = 0) -> str:
    return hosts.sh("n2", f"crm --preview protect --compose /srv/site --ip {hosts.lab.service_address}", code)


def list_copied(said: str) -> list[str]:
    return sorted({*re.findall(r"n1 is the source of (\S+) \(", said)} - {"/srv/site", "/var/lib/vigil-compose/site"})


@pytest.mark.parametrize("model", SHAPES)
def test_the_preview_finds_the_state_and_names_what_cannot_follow(hosts: DockerHosts, model: str) -> None:
    services, state, named = SHAPES[model]
    names = [each for each in state.split() if each[0] not in "/?"]
    written = {name: with_image(hosts, each) for name, each in services.items()}
    hosts.write("site", written, volumes=dict.fromkeys(names) | VOLUMES, networks=NETWORKS)
    hosts.compose("site", "up -d --pull never --no-build")
    said = preview(hosts)
    folders = [each if each[0] in "/?" else f"/var/lib/docker/volumes/site_{each}/_data" for each in state.split()]
    assert sorted(ANONYMOUS.sub("?", each) for each in list_copied(said)) == sorted(folders)
    limits = list(filter(LIMIT.search, said.splitlines()))
    assert [each for each in named if not any(each in text for text in limits)] == [], said
    assert len(limits) == len(named), said


@pytest.mark.parametrize(
    ("service", "more"),
    [
        ({"environment": ["TOKEN"]}, {}),
        ({"labels": {"rule": "Host(${TOKEN})"}}, {}),
        ({"user": "${TOKEN:-0}"}, {}),
        ({"command": "sleep ${TOKEN:-5}d"}, {}),
        ({"volumes": ["/srv/outer/${TOKEN}:/d", "${TOKEN:+/srv/outer}:/e"]}, {}),
        ({"secrets": ["key"]}, {"secrets": {"key": {"environment": "TOKEN"}}}),
    ],
)
def test_a_variable_of_the_shell_is_refused_until_it_is_in_the_files(
    hosts: DockerHosts, service: dict, more: dict
) -> None:
    hosts.write("site", {"app": service}, **more)
    hosts.sh("n1", "cd /srv/site; TOKEN=4711 docker compose up -d")
    said = " ".join(preview(hosts, 1).split())
    assert "TOKEN" in said and ".env" in said and "4711" not in said.replace("/srv/outer/4711", "")
    hosts.sh("n1", "echo TOKEN=4711 >> /srv/site/.env")
    preview(hosts)


def test_the_home_of_the_owner_follows(hosts: DockerHosts) -> None:
    hosts.write("site", {"app": {"volumes": ["~/data:/data"]}})
    hosts.sh("n1", "cd /srv/site; HOME=/home/anna docker compose up -d")
    assert list_copied(preview(hosts)) == ["/home/anna/data"]


def test_the_spare_needs_the_files_that_a_project_includes_or_extends(hosts: DockerHosts) -> None:
    text = "services: {%s: {image: localhost/base, command: sleep 9d}}"
    hosts.sh("n1", f"mkdir /srv/common; cd /srv/common; echo '{text % 'a'}' > a.yaml; echo '{text % 'b'}' > b.yaml")
    hosts.write(
        "site", {"app": {"extends": {"file": "../common/b.yaml", "service": "b"}}}, include=["../common/a.yaml"]
    )
    hosts.compose("site")
    said = preview(hosts, 1)
    assert "n2: it lacks /srv/common/a.yaml" in said and "n2: it lacks /srv/common/b.yaml" in said
    said = hosts.sh("n2", "crm --preview protect --compose /srv/site --data /srv/common", 1)
    assert "need a volume" in said


def test_a_mounted_image_a_missing_file_of_an_unused_profile_and_the_volume_of_a_job_are_no_obstacle(
    hosts: DockerHosts,
) -> None:
    mount = {"type": "image", "source": "localhost/with-volume", "target": "/tools"}
    unused = {"profiles": ["unused"], "env_file": "missing.env"}
    job = {"profiles": ["tools"], "command": "touch /out/a", "volumes": ["out:/out"]}
    hosts.write("site", {"app": {"volumes": [mount]}, "unused": unused, "job": job}, volumes={"out": {}})
    hosts.compose("site")
    hosts.compose("site", "run --rm job")
    assert list_copied(preview(hosts)) == ["/var/lib/docker/volumes/site_out/_data"]
