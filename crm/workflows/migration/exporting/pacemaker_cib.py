"""Convert the CIB of a Vigil cluster to one that Pacemaker 2.1 accepts, with its names of options and agents, and
without histories."""

from collections.abc import Iterator
from contextlib import suppress
from copy import deepcopy
from pathlib import Path
from typing import Final

from lxml import etree

from crm.admin.verbs.resources import state_in
from crm.cib import options, ownership, schema, values, xml
from crm.cib.ownership import OF_THE_DAEMONS
from crm.cib.report import Severity
from crm.cib.upgrades import Conversion
from crm.policy.model import Clone
from crm.policy.settings import Settings
from crm.policy.values import parse_score
from crm.workflows.migration.exporting.pacemaker_syntax import conform, spelling

SCHEMA: Final = "pacemaker-3.9"
"""Newest schema that both Pacemaker 2.1 and 3.0 know."""
ONLY_HERE: Final = frozenset(
    (
        *("crm-restart-grace", "cut-off-grace", "fencing-budget", "fencing-budget-window", "move-lifetime"),
        *("spare-check-interval", "spare-check-action"),
    )
)
"""Cluster properties that Pacemaker does not have."""
NEWER: Final = frozenset(("node-pending-timeout", "fence-remote-without-quorum"))
"""Cluster properties that only later versions than 2.1.5 have."""
VALUES: Final = {("no-quorum-policy", "fence"): "suicide", ("fencing-action", "poweroff"): "off"}
"""Values that only one of Pacemaker 2.1 and 3.0 knows, and the synonyms that both know."""
LEAST: Final = {"cluster-ipc-limit": 1, "fencing-max-attempts": 1, "migration-threshold": 0}
"""Smallest values that Pacemaker takes."""
META_ONLY_HERE: Final = frozenset(
    (
        *("accepted-conditions", "await-needs", "client-check", "failure-expiry", "leave-unfit-node", "messages"),
        *("check-timeouts", "hold-connections", "left-out", "probes", "settings-test", "volume-way"),
    )
)
"""Options of resources and alerts that Pacemaker does not have."""
_REQUIRES: Final = (
    "meta_attributes/nvpair[@name='requires'][contains(translate(@value, 'FENCIG', 'fencig'), 'fencing')]"
)
DISCOURAGED: Final = {
    "node[@type='ping']": "the type ping",
    "group[meta_attributes/nvpair[@name='ordered' or @name='collocated']]": "ordered and collocated",
    "rsc_order[@require-all]": "require-all",
    "rsc_order[@symmetrical!='false'][.//@kind='Serialize']": "symmetrical with the kind Serialize",
    "op[@on-fail='demote'][@name='monitor'][not(@role='Promoted' or @role='Master')]": (
        "on-fail=demote for a monitor of another role than Promoted"
    ),
    "resource_set[@ordering='listed']": "ordering=listed",
    f"primitive[@class='stonith'][{_REQUIRES}]": "a fence device that requires fencing",
}
"""Settings that Pacemaker loads, but for which `crm_verify` may fail. No other setting means the same."""
NEED_FENCING: Final = {
    "rsc_ticket[@loss-policy='fence']": "loss-policy=fence without fencing",
    "op[@on-fail='fence']": "on-fail=fence without fencing",
    f"*[{_REQUIRES}]": "this value of requires without fencing",
}
AGENTS: Final = {
    "IPaddr": ("heartbeat", "IPaddr2", {"ip", "cidr_netmask", "nic", "iflabel", "broadcast"}),
    "Dummy": ("pacemaker", "Dummy", {"state"}),
    "Stateful": ("pacemaker", "Stateful", {"state"}),
}
"""Equivalents of Vigil's agents: provider, type and supported parameters."""


def convert(cib: etree._Element) -> tuple[etree._Element, list[str]]:
    """Return the document, and a line for each setting that Pacemaker does not have."""
    copy = deepcopy(cib)
    ownership.take(copy, (ownership.Kind.UPDATE,))  # Nothing would end its standby there.
    lost = list(_syntax(copy))
    for status in copy.findall("status"):
        copy.remove(status)
    copy.append(_status(copy))
    for name in list(copy.attrib):
        if name not in ("admin_epoch", "epoch", "num_updates"):
            del copy.attrib[name]
    copy.set("validate-with", SCHEMA)
    _clones(copy)
    lost += [*_properties(copy), *_meta(copy), *_agents(copy), *_fencing(copy), *_alerts(copy), *_objections(copy)]
    return copy, lost


def _status(cib: etree._Element) -> etree._Element:
    """Return a status in which all members are up, and nothing is probed yet.

    `crm_verify` fails for a node without a state. To call it stopped would be unsafe: it would not be fenced.
    """
    status = etree.Element("status")
    for node in cib.iterfind("configuration/nodes/node"):
        if node.get("type") != "remote":
            names = {name: node.get(name, "") for name in ("id", "uname")}
            etree.SubElement(
                status, "node_state", names, in_ccm="true", crmd="online", join="member", expected="member"
            )
    return status


def _syntax(cib: etree._Element) -> Iterator[str]:
    """Convert from an older schema, as the policy engine does, and then to the syntax of `SCHEMA`."""
    for configuration in cib.findall("configuration"):
        with suppress(ValueError):  # The policy engine, too, reads an unknown schema as the current one.
            if cib.get("validate-with", "none") != "none":
                upgraded = schema.upgrade(cib, SCHEMA)
                configuration[:] = list(upgraded.configuration)
                yield from (
                    f"{each.element}: {each.message}" for each in upgraded.notes if each.severity is Severity.WARNING
                )
        yield from conform(configuration)


def _clones(cib: etree._Element) -> None:
    """Write out what Vigil concludes from `clone-node-max` and `globally-unique`, with the options' current names.

    Several instances on a node are unique, unless the clone denies that. Then a node has one.
    """
    unique = {rsc.id: rsc.unique for rsc in state_in(cib).resources if isinstance(rsc, Clone)}
    conversion = Conversion(cib)
    for clone in cib.findall("configuration/resources/*"):
        if (is_unique := unique.get(clone.get("id", ""))) is None:
            continue
        if is_unique:
            conversion.meta(clone, "globally-unique", "true")
        pairs = clone.findall("meta_attributes/nvpair[@name]")
        names = {pair.get("name") for pair in pairs}
        for pair in pairs:
            current = options.spellings(pair.get("name", ""), "meta_attributes")[0]
            if current not in names:
                pair.set("name", current)
            if current == "clone-node-max" and not is_unique:
                pair.set("value", "1")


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
        option = options.CLUSTER_PROPERTIES.get(options.spellings(name)[0])
        if name in ONLY_HERE:
            _drop(pair)
            yield f"property {name}={pair.get('value')}: Pacemaker has no such option"
        elif _too_small(pair):
            _drop(pair)
            yield f"property {name}={pair.get('value')}: Pacemaker refuses this value, so its default applies"
        elif name in OF_THE_DAEMONS or name == "remove-after-stop":  # That has no effect here, and is deprecated there.
            _drop(pair)
        elif option is not None:
            # Pacemaker 2.1 lacks the newest names, and 3.0 has dropped those that begin with "crmd-".
            pair.set("name", next((each for each in option.aliases if not each.startswith("crmd-")), option.name))
            if (text := pair.get("value")) is not None:
                value = spelling(option.type, text)
                pair.set("value", VALUES.get((option.name, value), value))
            if name in NEWER:
                yield f"property {name}={text}: Pacemaker 2.1.5 ignores this option"


def _too_small(pair: etree._Element) -> bool:
    least = LEAST.get(options.spellings(pair.get("name", ""))[0])
    return least is not None and (parse_score(pair.get("value")) or 0) < least


def _meta(cib: etree._Element) -> Iterator[str]:
    for pair in list(cib.iterfind("configuration//meta_attributes/nvpair")):
        if pair.get("name") in ("timeout", "start-delay", "remote-connect-timeout") and (text := pair.get("value")):
            pair.set("value", spelling(values.INTERVAL, text))
        if pair.get("name") not in META_ONLY_HERE and not _too_small(pair):
            continue
        holder = pair.getparent()
        owner = None if holder is None else holder.getparent()
        _drop(pair)
        whose = "" if owner is None else owner.get("id") or owner.tag
        reason = "refuses this value" if _too_small(pair) else "has no such option"
        yield f"{whose}: {pair.get('name')}={pair.get('value')}: Pacemaker {reason}"


def _agents(cib: etree._Element) -> Iterator[str]:
    for primitive in cib.iter("primitive", "template"):
        if primitive.get("class") != "ocf" or primitive.get("provider") != "vigil":
            continue
        name, kind = primitive.get("id"), primitive.get("type", "")
        if kind == "CloudAddress":
            yield f"{name}: ocf:vigil:{kind} gets its account from Vigil's daemon; choose an agent for your provider"
            continue
        if kind not in AGENTS:
            yield (
                f"{name}: ocf:vigil:{kind} comes with Vigil, whose package has it in /usr/lib/ocf (pip does not); "
                f"leave that package installed on the nodes, or choose another agent"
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


def _objections(cib: etree._Element) -> Iterator[str]:
    for path, what in (DISCOURAGED | ({} if state_in(cib).options.fencing_enabled else NEED_FENCING)).items():
        for element in xml.xpath(cib, f"/cib/configuration//{path}"):
            yield f"{xml.describe(element)}: Pacemaker's crm_verify may object to {what}"
