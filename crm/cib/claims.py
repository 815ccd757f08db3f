"""Applies the table of `agents.common.known_agents` to a primitive: finds its row, and the folders, ports or addresses
that it has.

Each value has one spelling here, so that callers can compare texts.
"""

import ipaddress
import posixpath
import shlex
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

lazy from lxml.etree import _Element

from agents.common import known_agents
from agents.common.known_agents import Claim, Kind, Row
lazy from crm.cib.settings import Reader

PORTS: Final = (Kind.PORT, Kind.PEER_PORT, Kind.CHECK_PORT)
_PATHS: Final = (Kind.DATA_FOLDER, Kind.MIRRORED_FOLDER, Kind.MOUNT_POINT, Kind.EXPORT, Kind.MACHINE)
_ALL_ADDRESSES: Final = frozenset(("*", "0.0.0.0", "::"))
_FENCE_DEVICE: Final = Row("", "", migrates=None)
"""A fence device claims nothing. Its `port` and `ip` are those of another machine."""


class Claimed(NamedTuple):
    """One thing that a resource has. `within`: the addresses of a port, or the clients of an export; () for all."""

    kind: Kind
    value: str
    within: tuple[str, ...] = ()


def row_of(settings: Reader, primitive: _Element) -> Row:
    """Return the row of a primitive's agent, which its template may name."""
    agent = settings.definition(primitive)
    return _FENCE_DEVICE if agent.get("class") == "stonith" else known_agents.row(agent.get("type", ""))


def uses(settings: Reader, primitive: _Element, row: Row) -> bool:
    """Return whether a primitive has the original agent of a row, and not just one of the same type."""
    agent = settings.definition(primitive)
    return (agent.get("provider"), agent.get("type")) == (row.provider, row.type)


def looks_protected(settings: Reader, unit: _Element) -> bool:
    """Return whether `crm protect` of a release before 0.5.0 has written a unit's primitive. Those left no mark."""
    is_member = next(unit.iterancestors("group"), None) is not None
    return is_member and settings.own(unit, "meta_attributes", "multiple-active").text == "stop_unexpected"


def of(settings: Reader, primitive: _Element, node: str = "") -> list[Claimed]:
    """Return all that a primitive claims. `node`: the node for which rules choose the parameters."""
    row = row_of(settings, primitive)
    return list(claimed(row, settings.parameters(primitive, node))) if row.claims else []


def first(settings: Reader, primitive: _Element, kind: Kind, node: str = "") -> str:
    """Return what a primitive claims of one kind, such as its data folder; "" if there is nothing."""
    if row_of(settings, primitive).claim(kind) is None:
        return ""
    return next((each.value for each in of(settings, primitive, node) if each.kind is kind), "")


def claimed(row: Row, parameters: Mapping[str, str]) -> Iterator[Claimed]:
    """Yield what an agent claims with these parameters, and with its defaults."""
    for claim in row.claims:
        default = "" if _given(parameters, claim.unless) else claim.default
        text = _given(parameters, claim.parameters) or default
        for word in words(text) if claim.is_list else (text,):
            if value := _spelled(claim.kind, word):
                yield Claimed(claim.kind, value, _within(claim, parameters))


def spell_address(text: str) -> str:
    """Return the usual spelling of an IP address, without its prefix length. Other text only gets lower case."""
    address = text.partition("/")[0].strip()
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower()


def guest_name(claim: str) -> str:
    """Return the name of a claimed guest. For the path of a definition, that is a guess: libvirt writes NAME.xml."""
    return posixpath.splitext(posixpath.basename(claim))[0] if "/" in claim else claim


def _given(parameters: Mapping[str, str], names: tuple[str, ...]) -> str:
    return next((parameters[name].strip() for name in names if parameters.get(name)), "")


def words(text: str) -> list[str]:
    """Return the words of a list that has the quotes of a shell."""
    try:
        return shlex.split(text)
    except ValueError:  # The agent reports the open quote.
        return []


def _spelled(kind: Kind, text: str) -> str:
    if kind is Kind.ADDRESS:
        return spell_address(text)
    if kind is Kind.DNS_NAME:
        return text.lower().removesuffix(".")
    if kind in PORTS:
        return text.lstrip("0")  # The port 0 means none.
    return posixpath.normpath("/" + text.lstrip("/")) if kind in _PATHS and text.startswith("/") else text


def _within(claim: Claim, parameters: Mapping[str, str]) -> tuple[str, ...]:
    given = _given(parameters, claim.within).replace(",", " ").split()
    if claim.kind not in PORTS:
        return tuple(given)
    # A path is the folder of a Unix socket. It says nothing about the addresses.
    addresses = tuple(
        spell_address("127.0.0.1" if each == "localhost" else each) for each in given if not each.startswith("/")
    )
    return () if _ALL_ADDRESSES.intersection(addresses) else addresses
