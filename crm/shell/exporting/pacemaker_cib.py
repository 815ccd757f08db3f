"""Convert the CIB of a Vigil cluster to one that Pacemaker 2.1 accepts, with its names of options and agents, and
without status."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from typing import Final

from lxml import etree

from crm.cib import options
from crm.policy.settings import Settings

SCHEMA: Final = "pacemaker-3.9"
"""Newest schema that both Pacemaker 2.1 and 3.0 know."""
ONLY_HERE: Final = frozenset(
    ("crm-restart-grace", "cut-off-grace", "fencing-budget", "fencing-budget-window", "move-lifetime")
)
"""Cluster properties that Pacemaker does not have."""
META_ONLY_HERE: Final = frozenset(("failure-expiry", "probes"))
"""Options of resources and alerts that Pacemaker does not have."""
OF_THE_CLUSTER: Final = frozenset(("cluster-infrastructure", "dc-version", "have-watchdog", "last-lrm-refresh"))
"""Properties that a running cluster writes itself."""
AGENTS: Final = {
    "IPaddr": ("heartbeat", "IPaddr2", {"ip", "cidr_netmask", "nic"}),
    "Dummy": ("pacemaker", "Dummy", {"state"}),
    "Stateful": ("pacemaker", "Stateful", {"state"}),
}
"""Equivalents of Vigil's agents: provider, type and supported parameters."""


def convert(cib: etree._Element) -> tuple[etree._Element, list[str]]:
    """Return the document, and a line for each setting that Pacemaker does not have."""
    copy = deepcopy(cib)
    for status in copy.findall("status"):
        copy.remove(status)
    etree.SubElement(copy, "status")
    for name in list(copy.attrib):
        if name not in ("admin_epoch", "epoch", "num_updates"):
            del copy.attrib[name]
    copy.set("validate-with", SCHEMA)
    lost = [*_properties(copy), *_meta(copy), *_agents(copy), *_fencing(copy), *_alerts(copy)]
    return copy, lost


def _drop(element: etree._Element) -> None:
    parent = element.getparent()
    assert parent is not None, "only what is inside the CIB is dropped"
    parent.remove(element)


def _keep_effective(cib: etree._Element) -> None:
    """Leave one value of each option. Pacemaker knows one name only, and could choose another value than Vigil."""
    pairs = cib.findall("configuration/crm_config//nvpair[@name]")
    for pair in [pair for pair, _ in Settings(cib).overridden() if pair in pairs]:
        _drop(pair)
    for holder in cib.iterfind("configuration/crm_config/cluster_property_set"):
        named = {pair.get("name", ""): pair for pair in holder.iterchildren("nvpair")}
        for name, pair in named.items():
            if name != (current := options.spellings(name)[0]) and current in named:
                _drop(pair)


def _properties(cib: etree._Element) -> Iterator[str]:
    _keep_effective(cib)
    for pair in list(cib.iterfind("configuration/crm_config//nvpair")):
        name = pair.get("name", "")
        option = options.CLUSTER_PROPERTIES.get(name)
        if name in ONLY_HERE:
            _drop(pair)
            yield f"property {name}={pair.get('value')}: Pacemaker has no such option"
        elif name in OF_THE_CLUSTER:
            _drop(pair)
        elif option is not None and option.aliases:
            # Older versions of Pacemaker know only the older spelling. Newer ones know both.
            pair.set("name", option.aliases[0])


def _meta(cib: etree._Element) -> Iterator[str]:
    for pair in list(cib.iterfind("configuration//meta_attributes/nvpair")):
        if pair.get("name") not in META_ONLY_HERE:
            continue
        holder = pair.getparent()
        owner = None if holder is None else holder.getparent()
        _drop(pair)
        whose = "" if owner is None else owner.get("id") or owner.tag
        yield f"{whose}: {pair.get('name')}={pair.get('value')}: Pacemaker has no such option"


def _agents(cib: etree._Element) -> Iterator[str]:
    for primitive in cib.iter("primitive", "template"):
        if primitive.get("class") != "ocf" or primitive.get("provider") != "vigil":
            continue
        name, kind = primitive.get("id"), primitive.get("type", "")
        if kind not in AGENTS:
            yield (
                f"{name}: ocf:vigil:{kind} comes with Vigil; leave its package installed on the nodes, "
                f"or choose another agent"
            )
            continue
        provider, other, known = AGENTS[kind]
        primitive.set("provider", provider)
        primitive.set("type", other)
        for pair in list(primitive.iterfind("instance_attributes/nvpair")):
            if pair.get("name") not in known:
                _drop(pair)
                yield f"{name}: {pair.get('name')}={pair.get('value')}: not a parameter of ocf:{provider}:{other}"


def _fencing(cib: etree._Element) -> Iterator[str]:
    for primitive in cib.iter("primitive"):
        if primitive.get("type") == "fence_vigil_sbd":
            primitive.set("type", "fence_sbd")
            for pair in list(primitive.iterfind("instance_attributes/nvpair")):
                if pair.get("name") == "watcher":
                    _drop(pair)
            yield (
                f"{primitive.get('id')} becomes fence_sbd on the same disks: "
                f"enable sbd.service on every node in place of vigil-sbd"
            )
        if primitive.get("provider") == "pacemaker" and primitive.get("type") == "remote":
            yield (
                f"{primitive.get('id')} is a remote node: it needs pacemaker_remote in place of vigil-remote, "
                f"and /etc/pacemaker/authkey"
            )


def _alerts(cib: etree._Element) -> Iterator[str]:
    for alert in cib.iterfind("configuration/alerts/alert"):
        if not Path(alert.get("path", "")).is_absolute():
            yield (
                f"alert {alert.get('id')}: the agent {alert.get('path')!r} comes with Vigil; "
                f"Pacemaker needs the path of a program"
            )
