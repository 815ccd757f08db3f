"""Find things that two resources cannot both have on one node: data folders, ports, exported folders, mount points.

Theory of operation. Resources that constraints keep on different nodes do not collide. A data folder is an exception if
several nodes have mounted its file system. `exclusive` looks for the opposite: things that one node may have and two
may not.
"""

from collections.abc import Callable, Iterator
from itertools import combinations
from typing import Final

from lxml import etree

from agents.common.known_agents import Kind
from agents.storage.mirror.scope import Scope
from crm.cib import claims
from crm.cib.claims import Claimed
from crm.cib.settings import Reader
from crm.forecast.review.advice import Advice, some
from crm.forecast.review.dependencies import Dependencies
from crm.forecast.review.self_starting import own_unit
from crm.forecast.review.values import is_stopped
lazy from crm.policy.hosts import Hosts

_HARM: Final = {
    Kind.DATA_FOLDER: "the second one does not start, or destroys the data of the first",
    Kind.MIRRORED_FOLDER: "each one overwrites the files of the other",
    Kind.DATABASE: "each one stops what the other one runs",
    Kind.CONTAINER: "each one stops what the other one runs",
    Kind.DRBD_RESOURCE: "each one stops what the other one runs",
    Kind.UNIT: "it can run on two nodes, and each one stops what the other one runs",
    Kind.MOUNT_POINT: "on one node, the second file system hides the first, and programs write to the wrong one",
    Kind.EXPORT: "when one stops, the clients of the other lose the folder",
    Kind.FSID: "on one node, clients get the files of the wrong folder",
    Kind.PORT: "on one node, the second one cannot start",
}
"""What happens if two resources on one node claim the same thing."""
_ONLY_DISTURBING: Final = frozenset((Kind.EXPORT, Kind.FSID, Kind.PORT))
"""The other kinds run twice, or lose their data."""
_ONLY_A_PART: Final = "on one node, only the first one can listen there"
"""The harm for a port that a resource may open after its start."""
_Owners = dict[str, Claimed]
"""The claims to one thing, by the ids of their primitives."""


def collisions(cib: etree._Element) -> Iterator[Advice]:
    """Yield advice about things that two resources need for themselves, although both may run on one node."""
    settings = Reader(cib)
    contested, mirrored = list(_contested(settings)), list(_mirrored(settings))
    if not contested and not mirrored:
        return
    apart = _separation(cib)
    stopped = _list_stopped(settings)
    for mirror, owner, folder in mirrored:
        if not apart(mirror, owner):
            yield Advice(
                "folder-in-mirror",
                f"primitive {mirror}",
                f"{mirror} also mirrors {folder}, which belongs to {owner}: it overwrites those files on the other "
                f"nodes; leave it out, with the parameter paths or exclude",
                endangers=(folder,),
            )
    for kind, thing, owners in contested:
        names = list(owners)
        shared = kind is Kind.DATA_FOLDER and _is_shared(settings, thing)
        if shared or not all(apart(*pair) for pair in combinations(names, 2)):
            harm = _HARM[kind] if all(each.kind is kind for each in owners.values()) else _ONLY_A_PART
            users = [name for name in names if kind is not Kind.MOUNT_POINT or name not in stopped]
            meet = shared or not all(apart(*pair) for pair in combinations(users, 2))
            yield Advice(
                f"{kind}-twice",
                f"primitive {names[1]}",
                f"{some(names)} have the same {kind.replace('-', ' ')}, {thing}: {harm}; give each its own",
                endangers=(thing,) * len(users) if meet and kind not in _ONLY_DISTURBING else (),
            )


def _list_stopped(settings: Reader) -> set[str]:
    primitives = settings.document.iterfind("*/resources//primitive")
    return {each.get("id", "") for each in primitives if is_stopped(settings, each)}


def _contested(settings: Reader) -> Iterator[tuple[Kind, str, _Owners]]:
    """Yield each thing that several resources claim, with its kind and its name."""
    things: dict[tuple[Kind, str, str], _Owners] = {}
    for primitive in settings.document.iterfind("configuration/resources//primitive"):
        if unit := own_unit(settings, primitive):
            things.setdefault((Kind.UNIT, unit, ""), {})[primitive.get("id", "")] = Claimed(Kind.UNIT, unit)
        for each in claims.of(settings, primitive):
            kind: Kind = Kind.PORT if each.kind in claims.PORTS else each.kind
            if kind in _HARM:
                manager = claims.row_of(settings, primitive).manager
                things.setdefault((kind, each.value, manager), {})[primitive.get("id", "")] = each
    for (kind, value, _), owners in things.items():
        # A port on all addresses also collides with that port on one address.
        for part in dict.fromkeys(part for each in owners.values() for part in each.within) or ("",):
            rivals = {name: each for name, each in owners.items() if not each.within or part in each.within}
            if len(rivals) > 1:
                yield kind, f"{value} {'of' if kind is Kind.PORT else 'for'} {part}" if part else value, rivals


def _mirrored(settings: Reader) -> Iterator[tuple[str, str, str]]:
    """Yield each mirror that covers the folder of a database or of another mirror, with that resource and folder."""
    primitives = settings.document.findall("configuration/resources//primitive")
    for mirror in (each for each in primitives if claims.row_of(settings, each).claim(Kind.MIRRORED_FOLDER)):
        roots = tuple(each.value for each in claims.of(settings, mirror) if each.kind is Kind.MIRRORED_FOLDER)
        scope = Scope(roots, tuple(claims.words(settings.parameter(mirror, "exclude").text)))
        for owner in primitives:
            for kind, folder, _ in claims.of(settings, owner):
                nested = kind is Kind.MIRRORED_FOLDER and folder not in roots  # `_contested` has equal ones.
                if (nested or kind is Kind.DATA_FOLDER) and scope.has(folder):
                    yield mirror.get("id", ""), owner.get("id", ""), folder


def _is_shared(settings: Reader, folder: str) -> bool:
    """Return whether a folder is in a file system that a clone mounts on several nodes."""
    cloned = settings.document.iterfind("configuration/resources//clone//primitive")
    mounted = (claims.first(settings, each, Kind.MOUNT_POINT) for each in cloned)
    return any(each and f"{folder}/".startswith(f"{each}/") for each in mounted)


def _separation(cib: etree._Element) -> Callable[[str, str], bool]:
    """Return a function that says whether constraints keep two resources from ever sharing a node."""
    found, hosts = Dependencies(cib), Hosts(cib)
    nodes = [node.get("uname", "") for node in cib.iterfind("configuration/nodes/node")]

    def apart(one: str, two: str) -> bool:
        first, second = ({name, *found.holders(name)} for name in (one, two))
        for each in found.apart:
            if (each.one in first and each.two in second) or (each.one in second and each.two in first):
                return True
        return bool(nodes) and not hosts.of(one, hosts.of(two, nodes))

    return apart
