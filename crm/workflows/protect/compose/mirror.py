"""Offers the mirror for a project whose nodes cannot have a volume.

The mirror matches owners by name, but a container knows them by number. So each owner of the project's files needs the
same name and number on both nodes.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from lxml.etree import _Element

from agents.services.compose.facts import Host, locate_record
from agents.storage.mirror.scope import Scope, is_within
from crm.admin.verbs.target import Target
from crm.workflows.protect.folders import inventory
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirrors
from crm.workflows.protect.work import refusal

COST: Final = (
    "Without DRBD, the project's folders are mirrored. A crash then loses the writes of the last seconds. "
    "A crash during an update can leave newer files with the older image."
)
BETTER: Final = "with fencing, and DRBD on both nodes, the project gets a volume instead; see:  crm help guide/data"


def has(cib: _Element, projects: Iterable[str]) -> bool:
    """Return whether one of some projects is mirrored already, also by an interrupted command."""
    records = set(map(locate_record, projects))
    return any(records.intersection(each.listed("paths")) for each in mirrors(cib))


def list_folders(cib: _Element, service: str) -> list[str]:
    return [path for each in mirrors(cib) if each.service == service for path in each.listed("paths")]


def fit(cib: _Element, service: str, wish: FolderRequest) -> FolderRequest:
    """Return a wish without the folders that lie in mirrored ones. Raise WizardError for one above them."""
    present = list_folders(cib, service)
    added = tuple(each for each in wish.added if not any(is_within(each, top) for top in present if top != each))
    inner = tuple(each for each in present if any(is_within(each, top) for top in added if top != each))
    if inner:
        leave = f"first:  crm unprotect {service}"
        raise refusal(service, [f"{inner[0]} is mirrored, so no folder above it can be added; {leave}"])
    return replace(wish, added=added)


def check_owners(target: Target, folders: Sequence[str], home: str, hosts: Mapping[str, Host]) -> Iterator[str]:
    """Yield the owners whose files could get another number on the spare, or on their way back."""
    added = FolderRequest.of(tuple(folders)).added
    scope = Scope(tuple(each for each in added if not any(is_within(each, top) for top in added if top != each)))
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
