"""Lets Compose say whether its files would create the containers that exist.

Theory of operation. Compose labels each container with a hash of its service. `config --hash` computes that from the
files, with only the variables that a start by the cluster has. If they differ, a failover would start something else.

`up` changes a service before it takes the hash, and `config --hash` does not. So Compose gets the resolved project back
with those changes: the contents of `env_file` (docker/compose issue 14001), and the ids of the containers whose network
or volumes a service shares. The image is the container's, because the record decides about images.
"""

import json
import pwd
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from agents.common.linux import presence
from agents.runner.host import StepError
from agents.services.compose import docker
from agents.services.compose.docker import Invocation
from agents.services.compose.project import SHARED_SPACES, Json, is_one_off, list_profiles, read_label
from agents.storage.mirror.scope import is_within


def list_differing(called: Invocation, config: Json, containers: Sequence[Json]) -> list[Json]:
    """Return the containers that the files would not create as they are. Raise StepError."""
    left = [each for each in containers if not is_one_off(each) and read_label(each, "service") in config["services"]]
    for ask in (_hash_as_created, _hash_as_resolved, _hash_as_written):
        if left:
            hashes = ask(called, config, left)
            left = [each for each in left if hashes.get(read_label(each, "service")) != read_label(each, "config-hash")]
    return left


def _hash_as_created(called: Invocation, config: Json, containers: Sequence[Json]) -> dict[str, str]:
    services = dict(config["services"])
    for each in containers:
        host, service = each.get("HostConfig") or {}, dict(services[name := read_label(each, "service")])
        shared = (key for key in SHARED_SPACES if service.get(key, "").startswith("service:"))
        service |= {key: host.get(SHARED_SPACES[key]) for key in shared}
        if service.get("volumes_from"):
            service["volumes_from"] = host.get("VolumesFrom") or []
            services |= {other.partition(":")[0]: {"image": "unused"} for other in service["volumes_from"]}
        services[name] = service
    return _hash_as_resolved(called, {**config, "services": services}, containers)


def _hash_as_resolved(called: Invocation, config: Json, containers: Sequence[Json]) -> dict[str, str]:
    services = dict(config["services"])
    for each in containers:
        service, image = services[name := read_label(each, "service")], each["Config"]["Image"]
        if "image" in service or image == each["Image"]:
            services[name] = {**service, "image": image}
    text = json.dumps({**config, "services": services})
    with suppress(StepError):  # Some versions cannot read all of their own output.
        return _read_hashes(replace(called, files=["-"]).run("config", "--hash", _name(containers), text=text))
    return {}


def _hash_as_written(called: Invocation, config: Json, containers: Sequence[Json]) -> dict[str, str]:
    profiles = list_profiles(config, (read_label(each, "service") for each in containers))
    return _read_hashes(called.run("config", "--hash", _name(containers), profiles=profiles))


def _name(containers: Sequence[Json]) -> str:
    return ",".join(sorted({read_label(each, "service") for each in containers}))


def _read_hashes(output: str) -> dict[str, str]:
    return dict(line.partition(" ")[::2] for line in output.splitlines())


def find_home(called: Invocation, containers: Sequence[Json]) -> Invocation:
    """Return the invocation with the home of the person who has started the project, if `~` in its files needs that."""
    services = {read_label(each, "service") for each in containers}

    def count_differing(home: str) -> int:
        with suppress(StepError):
            tried = replace(called, home=home)
            return len(list_differing(tried, tried.resolve(services), containers))
        return len(containers) + 1

    homes = dict.fromkeys((called.home, docker.ROOTS_HOME, *_list_homes(called, containers)))
    if len(homes) == 1 or not count_differing(called.home):
        return called
    return replace(called, home=min(homes, key=count_differing))


def _list_homes(called: Invocation, containers: Sequence[Json]) -> Iterator[str]:
    paths = [called.folder, *(mount.get("Source", "") for each in containers for mount in each.get("Mounts") or ())]
    owners = {Path(each).stat().st_uid for each in (called.folder, *called.files) if presence.exists(Path(each))}
    for user in pwd.getpwall():
        if user.pw_dir != "/" and (user.pw_uid in owners or any(is_within(each, user.pw_dir) for each in paths)):
            yield user.pw_dir


def read_variables(called: Invocation) -> dict[str, str]:
    """Return the variables that Compose has at a start by the cluster."""
    with suppress(StepError):  # An older Compose does not tell them.
        return dict(
            line.partition("=")[::2] for line in called.run("config", "--environment", profiles=()).splitlines()
        )
    return {}


def list_unset(called: Invocation) -> list[str]:
    """Return the variables that the files use, and that only a person's shell could have."""
    with suppress(StepError, ValueError):
        used: dict[str, Any] = json.loads(called.run("config", "--variables", "--format", "json", profiles=()))
        return sorted(
            used.keys() - read_variables(called).keys(), key=lambda name: (bool(used[name]["DefaultValue"]), name)
        )
    return []
