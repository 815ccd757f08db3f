"""Recognizes the units of databases. `crm protect` moves a unit without its data, so a wizard is usually the way."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from agents.common import known_agents
from agents.runner.systemd.units import unit_name
from crm.cib import claims
from crm.cib.settings import Reader

if TYPE_CHECKING:
    from lxml.etree import _Element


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
            for unit in map(unit_name, claims.row_of(settings, primitive).units):
                if unit in units:
                    yield f"{clone.get('id')} already runs the database of {unit}, with replication"
