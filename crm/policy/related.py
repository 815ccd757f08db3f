"""Finds resources that can affect each other, because a structure, a constraint or a shared capacity connects them."""

from collections.abc import Iterator, Sequence

from lxml import etree

from agents.common import known_agents
from crm.cib import claims
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader


def related(cib: etree._Element, only: Sequence[str] = ()) -> dict[str, int]:
    """Return a number for each resource. Connected resources have the same number.

    Resources are connected if they are in the same group, clone or bundle, or if a constraint other than a location
    names both. Connections through other resources count, too. Utilization connects all resources. A database is
    connected with the resource that measures its delay. `only`: the tags of the constraints that count, if not all do.
    """
    leader: dict[str, str] = {}

    def find(name: str) -> str:
        while leader.setdefault(name, name) != name:
            name = leader[name]
        return name

    def join(names: Sequence[str]) -> None:
        for name in names:
            leader[find(name)] = find(names[0])

    for element in cib.iterfind("configuration/resources/*"):
        join([str(each.get("id")) for each in element.iter("primitive", "group", "clone", "master", "bundle")])
    for meter, measured in meters(cib):
        join([meter, measured])
    for constraint in cib.iterfind("configuration/constraints/*"):
        if constraint.tag != "rsc_location" and (not only or constraint.tag in only):
            named = [constraint.get(key) for key in ("rsc", "with-rsc", "first", "then")]
            named += [reference.get("id") for reference in constraint.iter("resource_ref")]
            join([name for name in named if name])
    if not only and cib.find("configuration/resources//utilization") is not None:
        join(list(leader))  # capacity is shared by all
    numbers: dict[str, int] = {}
    return {name: numbers.setdefault(find(name), len(numbers)) for name in list(leader)}


def meters(cib: etree._Element) -> Iterator[tuple[str, str]]:
    """Yield the id of each `ocf:vigil:Replication`, with the id of the database that it measures."""
    settings = Reader.agreed(cib)
    for meter in cib.iterfind("configuration/resources//primitive"):
        if claims.row_of(settings, meter) is known_agents.METER:
            for holder in dict.fromkeys((meter, settings.definition(meter))):
                yield from ((str(meter.get("id")), each) for each in settings.possible(holder, PARAMETERS, "resource"))
