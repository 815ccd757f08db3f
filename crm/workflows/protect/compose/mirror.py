"""Offers the mirror for a project whose nodes cannot have a volume.

The mirror matches owners by name, but a container knows them by number. So each owner of the project's files needs the
same name and number on both nodes.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from lxml.etree import _Element

from agents.services.compose.facts import Host
from agents.storage.drbd import facts as volumes
from agents.storage.mirror.scope import Scope
from crm.admin.verbs.target import Target
from crm.workflows.protect.data import nodes as disks
from crm.workflows.protect.folders import inventory
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirrors

COST: Final = (
    "Without DRBD, the project's folders are mirrored. A crash then loses the files of the last moments, and can "
    "damage a database. A crash during an update can leave newer files with the older image."
)
BETTER: Final = "with DRBD on both nodes, the project gets a volume instead; see:  crm help guide/data"


def has(cib: _Element, record_folder: str) -> bool:
    """Return whether a project is mirrored already, also by an interrupted command."""
    return any(record_folder in each.listed("paths") for each in mirrors(cib))


def list_lacks(target: Target, name: str, pair: Sequence[str]) -> list[str]:
    """Return why these nodes cannot have a volume."""
    return [f"{node}: {each}" for node in pair for each in disks.inspect(target, node, volumes.Order(name)).problems]


def check_owners(target: Target, folders: Sequence[str], home: str, hosts: Mapping[str, Host]) -> Iterator[str]:
    """Yield the owners whose files could get another number on the spare, or on their way back."""
    scope = Scope(FolderRequest.of(tuple(folders)).added)
    owners = [each.split(":") for each in inventory.ask(target, [home], scope, home)[home].owners]
    yield from _compare("user", (user for user, _ in owners), home, {node: each.users for node, each in hosts.items()})
    yield from _compare("group", (one for _, one in owners), home, {node: each.groups for node, each in hosts.items()})


def _compare(kind: str, owners: Iterable[str], home: str, ids: Mapping[str, Mapping[str, int]]) -> Iterator[str]:
    for owner in sorted(set(owners)):
        number = int(owner) if owner.isdecimal() else ids[home].get(owner)
        names = {node: next((name for name in each if each[name] == number), "") for node, each in ids.items()}
        if len(set(names.values())) > 1:
            told = " and ".join(f"{f'is {name}' if name else 'has no name'} on {node}" for node, name in names.items())
            yield f"the {kind} {number} owns files of the project, and {told}; the mirror needs the same name on both"
