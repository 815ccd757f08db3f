"""The preview of `crm protect --compose` for the shapes of published projects, which run with stand-in images."""

import json
import re
from collections.abc import Iterator

import pytest
from compose_shapes import SHAPES
from compose_shop import ADDRESS, with_docker, with_newer_docker
from rig import Rig
from rig_stages import MARKS, booted, clustered, machines, user_mode_files

pytestmark = [pytest.mark.extended, *MARKS]

FOLDERS = """mkdir -p /srv/site/{in,out,rows} /srv/outer/photos && cd /srv/site
printf '%s\\n' ELSEWHERE=/srv/outer "SECRET='a\\$b'" > .env
echo MODE=live > more.env
cat > compose.yaml"""
LIMIT = re.compile(r"does not follow|do not follow|is not copied|empty after each move|only at|lets Docker choose")


@pytest.fixture(scope="module")
def rig() -> Iterator[Rig]:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(with_docker, booted, with_newer_docker, clustered, user_mode=True) as made:
        yield made


def start(rig: Rig, services: dict, volumes: list[str]) -> None:
    written = {}
    for name, each in services.items():
        image = f"localhost/stand-in{each.get('image-volume', '')}"
        change = f"-c 'VOLUME {each['image-volume']}'" if "image-volume" in each else ""
        rig.run("n1", f"docker inspect {image} || tar -cC / bin/busybox | docker import {change} - {image}")
        own = {key: value for key, value in each.items() if key != "image-volume"}
        written[name] = {"image": image, "entrypoint": "/bin/busybox", "command": "sleep 9d"} | own
    whole = {"services": written, "volumes": dict.fromkeys(volumes), "networks": {"front": {}, "back": {}}}
    rig.run("n1", f"{FOLDERS} && docker compose up -d --pull never --no-build", json.dumps(whole))


@pytest.mark.parametrize("model", SHAPES)
def test_the_preview_finds_the_state_and_names_what_cannot_follow(rig: Rig, model: str) -> None:
    services, state, named = SHAPES[model]
    try:
        start(rig, services, [each for each in state.split() if each[0] != "/"])
        said = rig.run("n2", f"crm --preview protect --compose /srv/site --ip {ADDRESS} 2>&1")
    finally:
        rig.run("n1", "docker compose -p site down -v -t 0; rm -rf /srv/site /srv/outer")
    folders = {each if each[0] == "/" else f"/var/lib/docker/volumes/site_{each}/_data" for each in state.split()}
    (copied,) = re.findall(r"n1 copies (.*) \(", said)
    assert {*copied.split(", ")} == {"/srv/site", "/var/lib/vigil-compose/site", *folders}
    limits = list(filter(LIMIT.search, said.splitlines()))
    assert [each for each in named if not any(text.startswith(each) for text in limits)] == [], said
    assert len(limits) == len(named), said
