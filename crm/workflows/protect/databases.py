"""Recognizes the units of databases. Their data need a wizard's replication, a volume or shared storage."""

import re
from collections.abc import Collection, Iterator
from typing import Final

lazy from lxml.etree import _Element

from agents.common import known_agents
from crm.cib import claims
from crm.cib.settings import Reader
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.service import Service, services

_VERSION: Final = re.compile(r"/(?:pgsql|postgresql)[-/](\d+)\b")


def hints(units: Collection[str], ip: str) -> Iterator[str]:
    """Yield the command of the wizard for each database among some units."""
    for unit in units:
        if wizard := known_agents.of_unit(unit).wizard:
            yield (
                f"{unit} is a database, and each node would serve its own data. "
                f"For replicated data, use instead:  crm script run {wizard} ip={ip or 'ADDRESS'}"
            )


def has_file_system(cib: _Element, own: Collection[Service], mounted: Collection[str]) -> bool:
    """Return whether a service has a volume or mounts shared storage. `mounted`: the folders of `--data`."""
    settings = Reader(cib)
    mounts = (claims.first(settings, one, known_agents.Kind.MOUNT_POINT) for each in own for one in each.others)
    return bool(mounted) or any(mounts) or any(of_service(cib, each.name) for each in own)


def without_volume(before: _Element, after: _Element, ip: str) -> Iterator[str]:
    """Yield a problem for each database that a change adds to a service without such a file system."""
    known, planned = ({unit for each in services(cib) for unit in each.units} for cib in (before, after))
    if found := list(hints(sorted(planned - known), ip)):
        yield from found
        yield "or put its data onto a volume, with --data FOLDER"


def replicated_already(cib: _Element, units: Collection[str]) -> Iterator[str]:
    """Yield a problem for each unit whose database a promotable clone runs. The unit would start a second server."""
    settings = Reader(cib)
    for clone in filter(settings.is_promotable, cib.iterfind("configuration/resources/*")):
        for primitive in clone.iter("primitive"):
            # The paths among its parameters tell its version. The unit of another version has its own data.
            versions = _VERSION.findall(" ".join(settings.parameters(primitive).values()))
            for unit in sorted(units):
                name, version = known_agents.split_version(unit)
                is_other = version and versions and version not in versions
                if name in claims.row_of(settings, primitive).units and not is_other:
                    yield f"{clone.get('id')} already runs the database of {unit}, with replication"
