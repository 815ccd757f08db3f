"""The line between what a file owns and what the cluster owns.

Theory of operation. A file or an earlier version describes services. The configuration also holds facts about the
present, which no such copy can know:

- Grants: the accepted certificates and findings, the maintenance windows, and a rolling update with its standby. A copy
  neither gives nor takes them.
- Records: what the daemons and the agents write, such as the name of the present primary. A copy neither changes nor
  removes them. A file may bring a record that the cluster lacks, because that is how a cluster is moved. The record
  of copies ends with its resource (`crm.policy.replicas.lifetime`).
- Sizes: the utilization that the agent of a virtual machine measures. It stays unless the copy names it.

`take` removes these parts from a document, and `put_back` returns them to their places. In between, the rest can be
replaced in any way. A part ends with its node or resource.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Final

from crm.cib import nvpairs, windows, xml
from crm.cib.lenient import truthy
from crm.cib.records import acceptances, certificates, updates
from crm.cib.settings import UTILIZATION, Reader

if TYPE_CHECKING:
    from lxml.etree import _Element

OF_THE_DAEMONS: Final = frozenset(
    {
        "dc-version",
        "cluster-infrastructure",
        "have-watchdog",
        "last-lrm-refresh",
        "rules-in-effect",
        "spare-check-default",
    }
)
_SETS_OF_AGENTS: Final = re.compile(r".+_replication|SAPHanaSR")
_OF_AGENTS: Final = re.compile(
    r""".+_REPL_INFO  # mysql, mariadb, redis
    |.+-data-status  # pgsql
    |rmq-node-attr-last-known-.+|db2hadr_.+|azure-events.*_.+|hana_\w{3}_.+|lpa_\w{3}_lpt""",
    re.VERBOSE,
)
"""Cluster properties and permanent node attributes that agents write. The CIB does not record the author of a value."""
_OWNERS: Final = ("node", "primitive", "group", "clone", "master", "bundle")
_SETS: Final = ("cluster_property_set", "instance_attributes", "meta_attributes")
_SIZES: Final = ("cpu", "host_memory", "hv_memory")

_Owner = tuple[bool, str]
"""Whether it is a node, and its name. The cluster itself has no name."""


class Kind(Enum):
    CERTIFICATE = auto()
    ACCEPTANCE = auto()
    WINDOW = auto()
    RECORD = auto()
    UPDATE = auto()
    SIZE = auto()


@dataclass(frozen=True, slots=True)
class Part:
    """A pair or a window that was taken from a document. `holder` is its set, and the numbers are their positions."""

    owner: _Owner
    holder: _Element
    holder_position: int
    pair: _Element | None = None
    pair_position: int = 0


def is_window(holder: _Element) -> bool:
    """Return whether `crm maintenance on --for` has made this set. A schedule that somebody wrote belongs to a file."""
    named = holder.tag in _SETS and holder.get("id", "").startswith(windows.ID)
    return named and [each.get("operation") for each in holder.iterfind("rule/*")] == ["lt"]


def take(root: _Element, kinds: Collection[Kind] = tuple(Kind)) -> list[Part]:
    """Remove what the cluster owns from a CIB, and return it."""
    found = [part for kind, part in _parts(xml.ensure_section(root, xml.CONFIGURATION)) if kind in kinds]
    for part in found:
        _remove(part)
    return found


def take_records(root: _Element) -> None:
    """Remove the records from a CIB. This is faster than `take`, because it does not look at the resources."""
    for section in ("crm_config", "nodes"):
        for kind, part in list(_parts(xml.ensure_section(root, section))):
            if kind is Kind.RECORD:
                _remove(part)


def is_set_of_records(holder: _Element) -> bool:
    """Return whether an element is a set of cluster properties that has nothing but an agent's records."""
    named = holder.tag == "cluster_property_set" and _SETS_OF_AGENTS.fullmatch(holder.get("id", ""))
    return bool(named) and all(each.tag == "nvpair" and _kind(holder, each) is Kind.RECORD for each in holder)


def strip(given: _Element, taken: Sequence[Part], kinds: Collection[Kind] = tuple(Kind)) -> bool:
    """Remove from an object or a configuration what it may not bring. Return whether anything of it is left.

    `taken`: what the cluster has.
    """
    left = True
    for kind, part in list(_parts(given)):
        if kind is Kind.SIZE:
            continue
        if kind in kinds and (kind is not Kind.RECORD or any(_name(part) == _name(each) for each in taken)):
            _remove(part)
            left = part.holder is not given or (part.pair is not None and len(given) > 0)
    return left


def overruled(given: Iterable[_Element], current: _Element) -> list[str]:
    """Return the names of the agents' records that these objects would change, if a file could do that."""
    present = _records(xml.ensure_section(current, xml.CONFIGURATION))
    wanted = {key: value for each in given for key, value in _records(each).items()}
    return sorted({str(key[1]) for key, value in wanted.items() if present.get(key, value) != value} - OF_THE_DAEMONS)


def _records(top: _Element) -> dict[tuple[_Owner, str | None], str | None]:
    found = (part for kind, part in _parts(top) if kind is Kind.RECORD)
    return {_name(part): part.pair.get("value") for part in found if part.pair is not None}


def put_back(root: _Element, taken: Sequence[Part]) -> None:
    """Return parts to their places, if their nodes and resources still exist."""
    if not taken:
        return
    owners = {_owner(each): each for each in xml.ensure_section(root, xml.CONFIGURATION).iter(*_OWNERS)}
    owners[False, ""] = xml.ensure_section(root, "crm_config")
    for part in taken:
        owner, tag = owners.get(part.owner), str(part.holder.tag)
        if owner is None:
            continue
        if part.pair is not None and updates.is_standby(part.pair):
            updates.hold_again(root, owner)
            continue
        if tag == UTILIZATION and not _lacks_size(owner, str(_name(part)[1])):
            continue
        holder = next((each for each in owner.iterchildren(tag) if each.get("id") == part.holder.get("id")), None)
        if holder is None:
            holder = deepcopy(part.holder)
            if part.pair is not None:
                del holder[:]
            last = xml.place_for(tag, [str(child.tag) for child in owner])
            owner.insert(min(part.holder_position, last), holder)
        if part.pair is not None:
            holder.insert(part.pair_position, deepcopy(part.pair))


def carry_over(current: _Element, wanted: _Element, kinds: Collection[Kind] = tuple(Kind)) -> None:
    """Give the CIB `wanted` what the cluster owns in `current`."""
    taken = [part for kind, part in _parts(xml.ensure_section(current, xml.CONFIGURATION)) if kind in kinds]
    strip(xml.ensure_section(wanted, xml.CONFIGURATION), taken, kinds)
    put_back(wanted, taken)


def _parts(top: _Element) -> Iterator[tuple[Kind, Part]]:
    for holder in top.iter(*_SETS):
        above = holder.getparent()
        of_cluster = holder.tag == "cluster_property_set"
        if not of_cluster and (above is None or above.tag not in _OWNERS):
            continue
        owner = (False, "") if of_cluster or above is None else _owner(above)
        position = 0 if above is None else above.index(holder)
        if is_window(holder):
            yield Kind.WINDOW, Part(owner, holder, position)
        elif of_cluster or owner[0]:
            for number, pair in enumerate(holder):
                if pair.tag == "nvpair" and (kind := _kind(holder, pair)):
                    yield kind, Part(owner, holder, position, pair, number)
    for holder in top.iter(UTILIZATION):
        above = holder.getparent()
        for number, pair in enumerate(holder) if holder.find("rule") is None else ():
            if above is not None and _is_measured(above, pair.get("name", "")):
                yield Kind.SIZE, Part(_owner(above), holder, above.index(holder), pair, number)


def _is_measured(resource: _Element, name: str) -> bool:
    """Return whether a resource's own agent writes this utilization, as `VirtualDomain` does by default."""
    if resource.tag != "primitive" or name not in _SIZES:
        return False
    reader = Reader(resource)
    is_machine = reader.definition(resource).get("type") == "VirtualDomain"
    return is_machine and truthy(reader.parameter(resource, f"autoset_utilization_{name}").given or "true")


def _lacks_size(resource: _Element, name: str) -> bool:
    return _is_measured(resource, name) and not nvpairs.pairs(resource, UTILIZATION, name)


def _kind(holder: _Element, pair: _Element) -> Kind | None:
    name, value = pair.get("name", ""), pair.get("value", "")
    if name == updates.NAME or updates.is_standby(pair):
        return Kind.UPDATE
    if holder.tag == "cluster_property_set":
        if name.startswith(certificates.PREFIX):
            return Kind.CERTIFICATE
        if name.startswith(acceptances.PREFIX):
            return Kind.ACCEPTANCE
        if name in OF_THE_DAEMONS or _SETS_OF_AGENTS.fullmatch(holder.get("id", "")):
            return Kind.RECORD
    elif name.startswith("master-") and re.fullmatch(r"[+-]?(\d+|INFINITY)", value):
        return Kind.RECORD  # a permanent promotion score, as pgsqlms writes it
    return Kind.RECORD if _OF_AGENTS.fullmatch(name) and holder.find("rule") is None else None


def _owner(element: _Element) -> _Owner:
    return (True, element.get("uname", "")) if element.tag == "node" else (False, element.get("id", ""))


def _name(part: Part) -> tuple[_Owner, str | None]:
    return part.owner, None if part.pair is None else part.pair.get("name")


def _remove(part: Part) -> None:
    if part.pair is not None:
        part.holder.remove(part.pair)
    above = part.holder.getparent()
    if above is not None and (part.pair is None or not len(part.holder)):
        above.remove(part.holder)
