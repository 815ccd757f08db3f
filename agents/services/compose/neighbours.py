"""Finds the projects of a host that cannot move without each other. This module has no I/O.

Two projects are tied if they have a network in common, if one mounts what the other one writes, or if one uses the
network of the other's container. It needs only the engine's short list of containers, so thirty projects cost one call.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from agents.runner.containers.container_names import COMPOSE
from agents.services.compose.facts import Neighbour
from agents.services.compose.project import BUILT_IN_NETWORKS, Json


@dataclass(frozen=True, slots=True)
class _Uses:
    named: Neighbour
    ids: frozenset[str]
    hosts: frozenset[str]
    """The ids of the containers in whose network it runs."""

    def needs(self, other: _Uses) -> bool:
        return bool(self.hosts & other.ids) or self.named.needs(other.named)


def find(containers: Sequence[Json], can_follow: Callable[[str], bool]) -> list[Neighbour]:
    """Return the projects that run. `containers`: the short descriptions of all containers of the engine."""
    projects: dict[str, list[Json]] = {}
    plain = {}
    for each in containers:
        if _read(each, "project") and _read(each, "config-hash"):
            if _read(each, "oneoff").lower() != "true":
                projects.setdefault(_read(each, "project"), []).append(each)
        elif each["State"] == "running" and not _read(each, "hook"):
            plain[each["Names"][0].removeprefix("/")] = _list_uses([each], can_follow)
    running = {name: own for name, own in projects.items() if any(each["State"] == "running" for each in own)}
    uses = {name: _list_uses(own, can_follow) for name, own in running.items()}
    return [
        replace(
            own.named,
            name=name,
            folder=_read(
                max(running[name], key=lambda each: (each["State"] == "running", each["Created"])),
                "project.working_dir",
            ),
            tied=sorted(other for other, its in uses.items() if other != name and (own.needs(its) or its.needs(own))),
            strangers=sorted(other for other, its in plain.items() if its.needs(own) or own.hosts & its.ids),
            rank=2 if own.hosts - own.ids else int(any(map(_publishes, running[name]))),
        )
        for name, own in sorted(uses.items())
    ]


def _read(container: Json, label: str) -> str:
    return str((container.get("Labels") or {}).get(f"{COMPOSE}.{label}", ""))


def _publishes(container: Json) -> bool:
    return any(each.get("PublicPort") for each in container.get("Ports") or ())


def _list_uses(containers: Sequence[Json], can_follow: Callable[[str], bool]) -> _Uses:
    mounts = [mount for each in containers for mount in each.get("Mounts") or () if mount.get("Source")]
    folders = {_read(each, "project.working_dir") for each in containers} - {""}
    written = folders | {each["Source"] for each in mounts if each.get("RW")}
    networks = {name for each in containers for name in (each.get("NetworkSettings") or {}).get("Networks") or ()}
    modes = ((each.get("HostConfig") or {}).get("NetworkMode", "") for each in containers)
    return _Uses(
        Neighbour(
            "",
            "",
            networks=sorted(networks.difference(BUILT_IN_NETWORKS)),
            paths=sorted(folders | {each["Source"] for each in mounts}),
            written=sorted(filter(can_follow, written)),
        ),
        frozenset(each["Id"] for each in containers),
        frozenset(each.removeprefix("container:") for each in modes if each.startswith("container:")),
    )
