"""Find addresses that nothing keeps with a service. Clients get no answer when the two run on different nodes."""

from collections.abc import Iterator

from lxml import etree

from agents.common import known_agents
from crm.cib import addresses
from crm.cib.settings import Reader
from crm.forecast.review.advice import Advice, some
from crm.forecast.review.dependencies import PLACE, Dependencies


def lone_addresses(cib: etree._Element) -> Iterator[Advice]:
    """Yield advice for each lone address, if there is also a service without an address.

    An address alone is usual in front of a program that runs on all nodes.
    """
    settings = Reader(cib)
    tops = {
        each.get("id", ""): [bool(addresses.set_by(settings, member)) for member in each.iter("primitive")]
        for each in cib.iterfind("configuration/resources/*")
        if each.tag in ("primitive", "group") and _is_service(settings.definition(each))
    }
    found = Dependencies(cib)
    pairs = [
        {[name, *found.holders(name)][-1] for name in (each.first, each.second)}
        for each in found.needs
        if each.kind == PLACE
    ]
    tied = {name for pair in pairs if any(any(tops.get(name, ())) for name in pair) for name in pair}
    services = [name for name, kinds in tops.items() if name not in tied and not any(kinds)]
    meant = services[0] if len(services) == 1 else "SERVICE"
    for name, kinds in tops.items():
        if services and kinds and all(kinds) and name not in tied:
            yield Advice(
                "lone-address",
                f"{found.resources[name].tag} {name}",
                f"this address belongs to no service, so it may run on a different node than {some(services)}",
                f"crm configure colocation {name}-with-service inf: {name} {meant}",
            )


def _is_service(agent: etree._Element) -> bool:
    return agent.get("class") != "stonith" and known_agents.row(agent.get("type", "")) is not known_agents.REMOTE
