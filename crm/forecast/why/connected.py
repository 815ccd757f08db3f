"""Selects the part of a large cluster that can affect one resource.

Theory of operation. Structures and constraints connect resources. Capacity connects all resources, so with it, every
part would be as large as the cluster. So only the largest users of each node's capacity stay. For all others, the
node's capacity is reduced by what they use.
"""

from copy import deepcopy
from typing import Final

from lxml.etree import Element, SubElement, _Element

from crm.cib.settings import Reader
from crm.forecast.why.needed import setters_for
from crm.policy.excerpt import excerpt
from crm.policy.model import Primitive
from crm.policy.related import meters, related
from crm.policy.state import unpack

LARGE: Final = 500
"""Number of primitives above which only a part of the cluster is examined."""
MANY: Final = 60
"""Number of primitives above which commands are tried on a part only. Each trial plans the whole part."""
_USERS: Final = 4
"""Number of resources that stay for each node because they use much of its capacity."""


def connected(cib: _Element, resource: str, now: int, above: int = LARGE) -> _Element:
    """Return a copy of the CIB with the resources that a structure or a constraint connects with this one, the agents
    of attributes that they read, the largest users of capacity, and the fence devices.

    A CIB with no more primitives than `above` is returned as a whole, and so is one without such a resource.
    """
    if sum(1 for _ in cib.iterfind("configuration/resources//primitive")) <= above:
        return cib
    numbers = related(_skeleton(cib))
    number = numbers.get(resource)
    if number is None:
        return cib
    wanted = {number, *(numbers[meter] for meter, measured in meters(cib) if numbers.get(measured) == number)}
    own = [name for name, each in numbers.items() if each in wanted]
    wanted |= {numbers[name] for name in setters_for(cib, now, own) if name in numbers}
    kept = {name for name, each in numbers.items() if each in wanted}
    kept |= {str(each.get("id")) for each in cib.iterfind("configuration/resources//primitive[@class='stonith']")}
    used = _used(cib, now, kept) if Reader(cib, now).option("placement-strategy").word != "default" else {}
    copy = excerpt(cib, kept)
    for node in copy.iterfind("configuration/nodes/node"):
        for pair in node.iterfind("utilization/nvpair"):
            taken = used.get((node.get("uname"), pair.get("name")), 0)
            if taken and (pair.get("value") or "").isdecimal():
                pair.set("value", str(int(pair.get("value", "0")) - taken))
    return copy


def _skeleton(cib: _Element) -> _Element:
    """Return the structures and constraints of a CIB without values and capacity."""
    copy = Element("cib")
    configuration = SubElement(copy, "configuration")
    resources = SubElement(configuration, "resources")
    for top in cib.iterfind("configuration/resources/*"):
        tree = SubElement(resources, top.tag, id=str(top.get("id")))
        for each in top.iter("primitive", "group", "clone", "master", "bundle"):
            if each is not top:
                SubElement(tree, each.tag, id=str(each.get("id")))
    configuration.extend(deepcopy(each) for each in cib.iterfind("configuration/constraints"))
    return copy


def _used(cib: _Element, now: int, kept: set[str]) -> dict[tuple[str | None, str | None], int]:
    """Return the capacity that resources outside `kept` use, by node and name. Add the largest users to `kept`."""
    state = unpack(cib, now, masked=False)
    users = [each for each in state.all_resources if isinstance(each, Primitive) and each.utilization]
    others: dict[str, list[Primitive]] = {}
    for each in users:
        if each.config_id not in kept and each.active_nodes:
            others.setdefault(each.active_nodes[0].name, []).append(each)
    found: dict[tuple[str | None, str | None], int] = {}
    for name, there in others.items():
        there.sort(key=lambda each: -max(each.utilization.values()))
        kept |= {each.config_id for each in there[:_USERS]}
        for each in there[_USERS:]:
            for what, amount in each.utilization.items():
                found[name, what] = found.get((name, what), 0) + amount
    return found
