"""Recognizes the units of databases. `crm protect` moves a unit without its data, so a wizard is usually the way."""

import re
from collections.abc import Collection, Iterator
from typing import Final

lazy from lxml.etree import _Element

from agents.common import known_agents
from crm.cib import claims
from crm.cib.settings import Reader

_VERSION: Final = re.compile(r"/(?:pgsql|postgresql)[-/](\d+)\b")


def hints(units: Collection[str], ip: str) -> Iterator[str]:
    """Yield the command of the wizard for each database among some units."""
    for unit in units:
        if wizard := known_agents.of_unit(unit).wizard:
            yield (
                f"{unit} is a database. Without shared storage, each node serves its own data. "
                f"For replicated data, use instead:  crm script run {wizard} ip={ip or 'ADDRESS'}"
            )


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
