"""Find things that two resources cannot both have on one node: data folders, ports, exported folders, mount points.

Theory of operation. Resources that constraints keep on different nodes do not collide. A data folder is an exception if
several nodes have mounted its file system. `exclusive` looks for the opposite: things that one node may have and two
may not.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import combinations
from typing import Final

from lxml import etree

from crm.editing.review.advice import Advice, some
from crm.editing.review.dependencies import Dependencies
from crm.editing.review.values import value_of, values
from crm.policy.model import INFINITY
from crm.policy.values import parse_score

_FOLDERS: Final = ("datadir", "pgdata", "data_dir", "dbpath")
"""Parameters of databases that name their data folder."""
_USUAL_FOLDERS: Final = {"mysql": "/var/lib/mysql", "mariadb": "/var/lib/mysql", "pgsql": "/var/lib/pgsql/data"}
_USUAL_PORTS: Final = {"pgsql": "5432"}
_ADDRESSES: Final = ("ip", "address", "listen", "bind", "host", "pghost")
_CALL_OTHERS: Final = frozenset(("remote", "IPaddr", "IPaddr2", "portblock", "Director"))
"""Agents whose parameter `port` is the port of another program."""


@dataclass(frozen=True, slots=True)
class Claim:
    """Something that a resource needs for itself on its node. `harm`: what happens if another one has it, too."""

    kind: str
    name: str
    harm: str


def collisions(cib: etree._Element) -> Iterator[Advice]:
    """Yield advice about things that two resources need for themselves, although both may run on one node."""
    owners: dict[Claim, list[str]] = {}
    for primitive in cib.iterfind("configuration/resources//primitive"):
        if value_of(cib, primitive, "class") != "stonith":
            for claim in dict.fromkeys(_claims(cib, primitive)):
                owners.setdefault(claim, []).append(str(primitive.get("id")))
    twice = {claim: names for claim, names in owners.items() if len(names) > 1}
    found = Dependencies(cib) if twice else None
    for claim, names in twice.items():
        shared = claim.kind == "data-folder" and _is_shared(cib, claim.name)
        if found is None or (not shared and all(_apart(cib, found, *pair) for pair in combinations(names, 2))):
            continue
        yield Advice(
            f"{claim.kind}-twice",
            f"primitive {names[1]}",
            f"{some(names)} have the same {claim.kind.replace('-', ' ')}, {claim.name}: {claim.harm}; "
            f"give each its own",
        )


def data_folder(cib: etree._Element, primitive: etree._Element) -> str:
    """Return the data folder of a database; "" for other resources."""
    given = values(cib, primitive, "instance_attributes")
    own = next((given[name] for name in _FOLDERS if given.get(name)), "")
    return (own or _USUAL_FOLDERS.get(value_of(cib, primitive, "type"), "")).rstrip("/")


def _claims(cib: etree._Element, primitive: etree._Element) -> Iterator[Claim]:
    agent, given = value_of(cib, primitive, "type"), values(cib, primitive, "instance_attributes")
    if folder := data_folder(cib, primitive):
        yield Claim("data-folder", folder, "the second one does not start, or destroys the data of the first")
    if agent == "oracle" and given.get("sid"):
        yield Claim("database", given["sid"], "each one stops what the other one runs")
    if agent.startswith("Filesystem") and given.get("directory"):
        hides = "on one node, the second file system hides the first, and programs write to the wrong one"
        yield Claim("mount-point", given["directory"].rstrip("/") or "/", hides)
    if agent == "exportfs":
        yield from _exports(given)
    port = given.get("port") or given.get("pgport") or _USUAL_PORTS.get(agent)
    if port and agent not in _CALL_OTHERS:
        address = next((given[name] for name in _ADDRESSES if given.get(name)), "")
        where = f"{port} of {address}" if address else port
        yield Claim("port", where, "on one node, the second one cannot start")


def _exports(given: Mapping[str, str]) -> Iterator[Claim]:
    folder, clients = given.get("directory", "").rstrip("/"), given.get("clientspec", "")
    yield Claim("export", f"{folder} for {clients}", "when one stops, the clients of the other lose the folder")
    if given.get("fsid"):
        yield Claim("fsid", given["fsid"], "on one node, clients get the files of the wrong folder")


def _is_shared(cib: etree._Element, folder: str) -> bool:
    """Return whether a folder is in a file system that a clone mounts on several nodes."""
    for primitive in cib.iterfind("configuration/resources//clone//primitive"):
        mounted = values(cib, primitive, "instance_attributes").get("directory", "").rstrip("/")
        if mounted and value_of(cib, primitive, "type") == "Filesystem" and f"{folder}/".startswith(f"{mounted}/"):
            return True
    return False


def _apart(cib: etree._Element, found: Dependencies, one: str, two: str) -> bool:
    """Return whether constraints keep two resources from ever sharing a node."""
    first, second = ({name, *found.holders(name)} for name in (one, two))
    for each in found.apart:
        if (each.one in first and each.two in second) or (each.one in second and each.two in first):
            return True
    nodes = {str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")}
    return bool(nodes) and not (nodes - _banned(cib, first)) & (nodes - _banned(cib, second))


def _banned(cib: etree._Element, names: set[str]) -> set[str]:
    """Return the nodes from which plain location constraints ban one of these resources."""
    return {
        str(each.get("node"))
        for each in cib.iterfind("configuration/constraints/rsc_location")
        if each.get("rsc") in names and each.get("node") and (parse_score(each.get("score")) or 0) <= -INFINITY
    }
