"""Says which IP address a resource sets."""

lazy from lxml.etree import _Element

from agents.common.known_agents import Kind
from crm.cib import claims
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader


def set_by(settings: Reader, primitive: _Element) -> str:
    """Return the address that a resource sets; "" for other resources."""
    return claims.first(settings, primitive, Kind.ADDRESS)


def all_set_by(settings: Reader, primitive: _Element) -> list[str]:
    """Return all addresses of a resource, which may have a list of them."""
    if claims.row_of(settings, primitive).claim(Kind.ADDRESS) is None:
        return []
    return [each.value for each in claims.of(settings, primitive) if each.kind is Kind.ADDRESS]


def possible(settings: Reader, primitive: _Element) -> set[str]:
    """Return all addresses between which the rules of a resource may choose."""
    if (claim := claims.row_of(settings, primitive).claim(Kind.ADDRESS)) is None:
        return set()
    pairs = (pair for each in settings.inherited(primitive, PARAMETERS) for pair in each.pairs)
    return {
        claims.spell_address(word) for name, value in pairs if name in claim.parameters for word in value.split()
    } - {""}


def of_services(cib: _Element) -> dict[str, tuple[str, ...]]:
    """Return the addresses of the top-level resources: their own, and those of lone addresses that are tied to them."""
    settings, tops = Reader(cib), cib.findall("configuration/resources/*")
    own = {
        top.get("id", ""): [ip for each in top.iter("primitive") for ip in all_set_by(settings, each) or [""]]
        for top in tops
    }
    found = {name: dict.fromkeys(filter(None, ips)) for name, ips in own.items()}
    for each in cib.iterfind("configuration/constraints/rsc_colocation"):
        pair = each.get("rsc", ""), each.get("with-rsc", "")
        if each.get("score", "").lstrip("+") == "INFINITY" and own.keys() >= set(pair):
            for address, service in (pair, pair[::-1]):
                if all(own[address]) and not all(own[service]):
                    found[service] |= dict.fromkeys(own[address])
    return {name: tuple(ips) for name, ips in found.items() if ips}
