"""Rename a node, and update everything in the configuration that refers to it.

Fence devices need most care. A device has its own name for a node, which does not change: the plug `n2` of a power
switch stays `n2`. So `pcmk_host_map` maps the new name to the plug afterwards. This also applies to devices that list
their plugs themselves. Poison pills are an exception: a node reads the mailbox that has its present name. So are
Vigil's own agents that have a table of nodes: the name changes in that table.

The effective parameters of a device count, including those of a template. A changed value becomes the device's
own value, which takes precedence, so that other devices keep theirs.
"""

import contextlib
import re
from collections.abc import Iterator, Mapping
from itertools import chain, count
from typing import Final

from lxml import etree
from lxml.etree import _Element

from agents.common.known_agents import DNS_NAME
from agents.providers.table import FENCE_AGENT
from crm.admin.verbs.nodes import node_in
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, edit
from crm.admin.verbs.values import SETS
from crm.cib import xml
from crm.policy.model import Primitive
from fencing import sbd
from fencing.devices import host_list, host_map

LIST, MAP, CHECK, DELAY = "pcmk_host_list", "pcmk_host_map", "pcmk_host_check", "pcmk_delay_base"
_PLUG: Final = ("port", "plug", "nodename")
"""Parameters that name the plug, for devices that switch only one node."""
_TABLES: Final = {FENCE_AGENT: ("servers", ":"), DNS_NAME.type: ("addresses", "=")}
"""For each agent, the parameter with one word for each node, and the sign after the node's name."""


def rename(target: Target, old: str, new: str, devices: Mapping[str, str] | None = None) -> None:
    """Change a node's name, and all references to it.

    `devices`: the fence devices that can fence the node now, each with its value of `pcmk_host_check`.
    """
    able = devices or {}

    def action(cib: _Element) -> None:
        node_in(cib, old).set("uname", new)
        for element in cib.iterfind("configuration//*"):
            _rename_reference(element, old, new)
        state = state_in(cib)
        for rsc in [each for each in state.all_resources if isinstance(each, Primitive)]:
            if rsc.standard != "stonith" and rsc.type not in _TABLES:
                continue
            identity = rsc.config_id or rsc.id
            before = dict(state.operations.parameters(rsc, None))
            changed = _table_parameters(rsc.type, before, old, new)
            if rsc.standard == "stonith":
                plug = new if rsc.type in (*sbd.AGENTS, *_TABLES) else old
                changed |= _plug_parameters(before, old, new, able.get(identity, ""), plug)
            for name, value in changed.items():
                _put(cib, identity, name, value)

    edit(target, action)


def has_pills(cib: _Element) -> bool:
    """Return whether a device sends poison pills. The watcher of a renamed node must then start again."""
    return any(each.get("type") in sbd.AGENTS for each in cib.iterfind("configuration/resources//*[@class='stonith']"))


def _put(cib: _Element, device: str, name: str, value: str) -> None:
    """Set a parameter of the device itself, even if the old value came from a template or a shared set.

    An empty value removes the device's own parameter. If it has none, the empty value hides the inherited one.
    """
    primitive = next(each for each in cib.iterfind("configuration//primitive") if each.get("id") == device)
    sets = list(primitive.iterchildren(SETS["param"]))
    known = [pair for each in sets for pair in each.iterfind("nvpair") if pair.get("name") == name]
    if known:
        for pair in known:
            pair.set("value", value)
        if not value:
            for pair in known:
                holder = pair.getparent()
                if holder is not None:
                    holder.remove(pair)
        return
    # The first set with a name wins. So a shared set must come after the device's own.
    first = sets[0] if sets else None
    if first is None or first.get("id-ref") is not None or first.find("rule") is not None:
        taken = {each.get("id") for each in cib.iter("*")}
        free = (f"{device}-{SETS['param']}{suffix}" for suffix in chain(("",), (f"-{number}" for number in count(1))))
        own = etree.Element(SETS["param"], id=next(each for each in free if each not in taken))
        place = primitive.index(first) if first is not None else xml.place_for(own.tag, [str(e.tag) for e in primitive])
        primitive.insert(place, own)
        first = own
    etree.SubElement(first, "nvpair", id=f"{first.get('id')}-{name}", name=name, value=value)


def _rename_reference(element: _Element, old: str, new: str) -> None:
    for tag, name in (("rsc_location", "node"), ("fencing-level", "target")):
        if element.tag == tag and _same(old, element.get(name, "")):
            element.set(name, new)
    if element.tag == "expression" and element.get("attribute") == "#uname" and element.get("value"):
        words = element.get("value", "").split(",")
        element.set("value", ",".join(new if _same(old, word.strip()) else word for word in words))


def _table_parameters(agent: str, before: Mapping[str, str], old: str, new: str) -> dict[str, str]:
    """Return the agent's table of nodes with the new name, if it has the old one."""
    if agent not in _TABLES:
        return {}
    name, sign = _TABLES[agent]
    rows = [word.partition(sign) for word in before.get(name, "").split()]
    if not any(_same(old, node) for node, _, _ in rows):
        return {}
    return {name: " ".join(f"{new if _same(old, node) else node}{own}{value}" for node, own, value in rows)}


def _plug_parameters(before: Mapping[str, str], old: str, new: str, check: str, own: str) -> dict[str, str]:
    """Return the parameters of a fence device that must change; "" for those that must be removed.

    `check`: how the device knows that it can fence the node; "": it cannot. `own`: the device's name for the node
    afterwards, unless `pcmk_host_map` has another one.
    """
    hosts = host_list(before.get(LIST, ""))
    plugs = host_map(before.get(MAP, ""), MAP, lambda *_: None)
    if not check and not any(_same(old, each) for each in (*hosts, *(node for node, _ in plugs))):
        return {}
    fresh: dict[str, str] = {}
    if any(_same(old, each) for each in hosts):
        fresh[LIST] = " ".join(new if _same(old, each) else each for each in hosts)
    if all(before.get(name) in (None, "", "dynamic") for name in _PLUG):
        plug = next((plug for node, plug in plugs if _same(old, node) and plug != old), own)
        entries = [(node, value) for node, value in plugs if not _same(old, node)]
        # A map that is the device's only list of nodes needs the entry, even if both names are the same.
        lists = bool(plugs) and not hosts and before.get(CHECK, "") in ("", "static-list")
        entries += [(new, plug)] if plug != new or lists else []
        fresh[MAP] = ";".join(f"{_escaped(node)}:{_escaped(value)}" for node, value in entries)
        if not (hosts or plugs or before.get(CHECK)):
            fresh[CHECK] = check if entries else ""  # With a map alone, the device would only be for this node.
    if re.search("[:=]", before.get(DELAY, "")):
        delays = host_map(before[DELAY], DELAY, lambda *_: None)
        fresh[DELAY] = ";".join(f"{_escaped(new if _same(old, node) else node)}:{value}" for node, value in delays)
    return {name: value for name, value in fresh.items() if value != before.get(name, "")}


def _same(one: str, other: str) -> bool:
    """Return whether two names mean the same node. The policy engine and fencing ignore case."""
    return one.lower() == other.lower()


def _escaped(text: str) -> str:
    return re.sub(r"([\s;:=\\])", r"\\\1", text)


def left_over(cib: _Element, old: str) -> Iterator[str]:
    """Yield the parameters that still contain the old name as a word, for example in an agent's own list of hosts."""
    word = re.compile(rf"(?<![\w.-]){re.escape(old)}(?![\w.-])")
    for owner in (*cib.iterfind("configuration//primitive"), *cib.iterfind("configuration//template")):
        for pair in owner.iterfind("instance_attributes/nvpair"):
            if pair.get("name") != MAP and word.search(pair.get("value") or ""):
                yield f"{owner.get('id')}: {pair.get('name')}"
    for level in cib.iterfind("configuration/fencing-topology/fencing-level[@target-pattern]"):
        with contextlib.suppress(re.error):
            if re.search(level.get("target-pattern", ""), old):
                yield f"fencing-level {level.get('id')}: target-pattern"
