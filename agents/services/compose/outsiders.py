"""Finds the unprotected projects of this node that use a network or a folder of a service, and would not follow it.

The spare looks, too. A project is there after a move has left it behind, or because a person has started it there.
"""

import os
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from agents.runner.containers.container_names import COMPOSE
from agents.services.compose import docker, neighbours, places, project
from agents.services.compose.facts import Neighbour


def list_running() -> list[Neighbour]:
    """Return all projects that run on this node."""
    site = project.Site("", docker.read_root(), "", places.look_at)
    found = neighbours.find(docker.call("GET", "/containers/json", all="1"), site.can_follow)
    return [replace(each, folder=os.path.realpath(each.folder)) for each in found]


def find(members: Sequence[Neighbour], protected: Collection[str]) -> Iterator[tuple[str, Neighbour]]:
    """Yield each such project, after the name of the first member that it needs. `protected`: those of any service."""
    names = {(each.get("Labels") or {}).get(f"{COMPOSE}.project") for each in docker.call("GET", "/containers/json")}
    for each in list_running() if names - {None, *protected} else ():
        tied = (member.name for member in members if member.name in each.tied or each.needs(member))
        if each.name not in protected and (first := next(tied, "")):
            yield first, each
