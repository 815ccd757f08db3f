"""Creates a project's networks on a node as they were where it has last run.

Theory of operation. A network that several projects share may have been made by hand, or by any one of them. So each
project records all of its networks, and the first one that starts creates them. They keep their labels, without which
Compose refuses a network of its own, and their subnets, which applications know as those of a trusted proxy.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from agents.runner.host import StepError
from agents.services.compose import docker
from agents.services.compose.project import Json, can_be_made

_KEYS: Final = ("Driver", "Internal", "Attachable", "EnableIPv4", "EnableIPv6", "Options", "Labels", "IPAM")


def describe(names: Iterable[str]) -> dict[str, Json]:
    """Return the request that creates each of these networks, if this node has it."""
    found = {name: docker.find(f"/networks/{name}") for name in names}
    return {name: _format(each) for name, each in found.items() if each.get("Name") == name and can_be_made(each)}


def _format(network: Json) -> dict[str, Any]:
    return {key: network[key] for key in _KEYS if network.get(key) is not None}


def create(wanted: Mapping[str, Json]) -> None:
    """Create the missing networks, and replace those that differ and that no running container uses."""
    for name, request in wanted.items():
        present = docker.find(f"/networks/{name}")
        if present.get("Name") == name:
            if present.get("Containers") or _format(present) == request:
                continue
            docker.call("DELETE", f"/networks/{present['Id']}")
        try:
            docker.call("POST", "/networks/create", {**request, "Name": name})
        except StepError:
            # Another network of this node may have the subnet. Compose refuses a fixed address outside the new one.
            docker.call("POST", "/networks/create", {**request, "Name": name, "IPAM": None})
