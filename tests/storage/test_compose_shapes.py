"""The preview's judgement of ten published projects. Debian 14's Compose resolves them, and the containers are mocks.

Each shape has only the mounts, ports, devices and networks of its model, under other names. The expectations are
model-labelled. `image-volume` stands for a VOLUME of the model's image.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest
import rig_image

from agents.services.compose import project
from agents.services.compose.project import Kind

pytestmark = [pytest.mark.extended, pytest.mark.needs("root", "namespaces")]

PG, CLOCK = "/var/lib/postgresql/data", "/etc/localtime:/etc/localtime:ro"
SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
SHAPES = {
    "paperless-ngx": (
        {
            "queue": {"volumes": ["queue:/data"], "image-volume": "/data"},
            "db": {"volumes": [f"rows:{PG}"], "image-volume": PG},
            "web": {"volumes": ["index:/index", "media:/media", "./out:/out", "./in:/in"], "env_file": "more.env"},
        },
        "queue rows index media",
        [],
    ),
    "immich": (
        {
            "server": {
                "volumes": ["${ELSEWHERE}/photos:/data", CLOCK],
                "env_file": [".env"],
                "container_name": "photos",
            },
            "learning": {"volumes": ["models:/cache"]},
            "cache": {"image": f"stand-in:8@sha256:{'1' * 64}", "image-volume": "/data"},
            "db": {"volumes": [f"./rows:{PG}"], "image-volume": PG, "environment": {"PASSWORD": "${SECRET}"}},
        },
        "models /photos",
        ["cache has an anonymous volume at /data"],
    ),
    "nextcloud": (
        {
            "db": {"volumes": [f"rows:{PG}"], "env_file": ["more.env"]},
            "app": {"volumes": ["site:/site"], "networks": ["front", "default"]},
            "proxy": {
                "build": "./in",
                "volumes": ["keys:/keys:ro", "conf.d:/conf", f"{SOCKET}:ro"],
                "ports": ["80:80"],
            },
            "renewer": {"volumes": ["keys:/keys", "conf.d:/conf", f"{SOCKET}:ro"], "networks": ["front"]},
        },
        "rows site keys conf.d",
        ["renewer has the engine's socket", "proxy has the engine's socket"],
    ),
    "mastodon": (
        {
            "db": {"volumes": [f"./rows:{PG}"], "image-volume": PG, "networks": ["back"]},
            "queue": {"volumes": ["./in:/data"], "image-volume": "/data", "networks": ["back"]},
            "web": {"volumes": ["./out:/public"], "ports": ["127.0.0.1:3000:3000"], "env_file": "more.env"},
            "jobs": {"volumes": ["./out:/public"], "networks": ["front", "back"]},
        },
        "",
        ["web publishes the port 3000 only at 127.0.0.1"],
    ),
    "netbox": (
        {
            "app": {"build": ".", "volumes": ["./in:/settings:ro", "static:/static", "reports:/reports:ro"]},
            "proxy": {"volumes": ["static:/static:ro"], "ports": [8080]},
            "db": {"volumes": [f"rows:{PG}"], "env_file": "more.env"},
        },
        "static reports rows",
        ["proxy lets Docker choose the port for 8080"],
    ),
    "zammad": (
        {
            "backup": {"volumes": ["home:/home/app", "saved:/saved"], "links": ["db"]},
            "search": {"volumes": ["index:/index"]},
            "db": {"image-volume": PG},
            "app": {"volumes": ["home:/home/app"], "links": ["db", "search"]},
        },
        "home saved index",
        [f"db has an anonymous volume at {PG}"],
    ),
    "docker-mailserver": (
        {"mail": {"volumes": ["./in/:/var/mail/", "./out/:/tmp/settings/", CLOCK], "ports": ["25:25"]}},
        "",
        [],
    ),
    "authentik": (
        {
            "db": {"volumes": [f"rows:{PG}"], "environment": {"PASSWORD": "${SECRET:?missing}"}},
            "server": {"volumes": ["./in:/media"], "ports": ["${PORT:-9000}:9000"], "env_file": [".env"]},
            "worker": {"volumes": [SOCKET, "./in:/media", "./out:/keys"], "user": "root"},
        },
        "rows",
        ["worker has the engine's socket"],
    ),
    "n8n": (
        {
            "db": {"volumes": [f"rows:{PG}", "./more.env:/first.sh"], "environment": ["SECRET", "UNSET"]},
            "app": {"volumes": ["home:/home/app/.app"], "ports": ["5678:5678"], "links": ["db"]},
        },
        "rows home",
        [],
    ),
    "frigate": (
        {
            "recorder": {
                "privileged": True,
                "devices": ["/dev/bus/usb:/dev/bus/usb"],
                "volumes": [CLOCK, "${ELSEWHERE}/photos:/media", {"type": "tmpfs", "target": "/tmp/cache"}],
                "ports": ["8555:8555/tcp", "8555:8555/udp"],
            }
        },
        "/photos",
        ["recorder has the device /dev/bus/usb", "recorder is privileged"],
    ),
}
"""For each model: its services, its volumes and outer folders with state, and what the preview has to name."""


def resolve(folder: Path, services: dict, volumes: list[str]) -> dict:
    for each in ("in", "out", "rows", "../photos"):
        (folder / each).mkdir(parents=True)
    (folder / ".env").write_text(f"ELSEWHERE={folder.parent}\nSECRET='a$b'\n")
    (folder / "more.env").write_text("MODE=live\n")
    written = {
        name: {"image": "stand-in"} | {key: value for key, value in each.items() if key != "image-volume"}
        for name, each in services.items()
    }
    networks = {"front": {}, "back": {"internal": True}}
    whole = {"services": written, "volumes": dict.fromkeys(volumes), "networks": networks}
    (folder / "compose.yaml").write_text(json.dumps(whole))
    program = rig_image.unpacked("newer-docker") / "usr/libexec/docker/cli-plugins/docker-compose"
    return json.loads(rig_image.call(program, "--project-directory", folder, "config", "--format", "json"))


def mock_container(config: dict, name: str, image_volume: str) -> dict:
    service, mounts = config["services"][name], {}
    if image_volume:
        mounts[image_volume] = {"Type": "volume", "Name": "0" * 64}
    for each in (each for each in service.get("volumes", ()) if each["type"] != "tmpfs"):
        source = {"Source": each["source"]} if each["type"] == "bind" else {"Name": f"site_{each['source']}"}
        mounts[os.path.normpath(each["target"])] = {"Type": each["type"], **source}
    values = [f"{key}={value}".replace("$$", "$") for key, value in service.get("environment", {}).items()]
    return {
        "Config": {"Labels": {"com.docker.compose.service": name}, "Env": values},
        "State": {"Running": True},
        "Mounts": [{"Destination": place, **each} for place, each in mounts.items()],
    }


@pytest.mark.parametrize("model", SHAPES)
def test_the_preview_finds_the_state_or_names_what_cannot_follow(model: str, tmp_path: Path) -> None:
    (services, state, named), folder = SHAPES[model], tmp_path / "site"
    volumes = [each for each in state.split() if each[0] != "/"]
    config = resolve(folder, services, volumes)
    containers = [mock_container(config, name, each.get("image-volume", "")) for name, each in services.items()]
    site = project.Site(
        str(folder),
        "/var/lib/docker",
        "192.0.2.10",
        lambda path: (path, Kind.FOLDER if Path(path).is_dir() else Kind.FILE),
    )
    found = project.survey(config, project.choose_services(config, containers), containers, [], site)
    outer = [f"{tmp_path}{each}" for each in state.split() if each[0] == "/"]
    assert {*found.folders} == {
        str(folder),
        *outer,
        *(f"/var/lib/docker/volumes/site_{each}/_data" for each in volumes),
    }
    assert not found.problems
    assert [each for each in named if not any(text.startswith(each) for text in found.limits)] == []
    assert len(found.limits) == len(named)
