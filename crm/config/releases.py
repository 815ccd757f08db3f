"""Say which release of Vigil first knew an agent, a parameter, an option or an order.

Theory of operation. An older node ignores what it does not know, or fails on it, and cannot be asked about it. So this
table names all that came after the first release, and `crm.admin.verbs.version_gate` compares it with the release of
each node. `tests/unit/test_release_table.py` fails if the source offers something new that has no row.

A new method of the daemon needs no row. An older node answers `unknown-method`, and `too_old` has the sentence for it.
"""

import re
from collections.abc import Mapping
from typing import Final

UNTOLD: Final = ""
"""The release of a node that is too old to tell it: 0.1.0, or an early build of 0.2.0."""

COPY: Final = "crm database copy"
RESTORE: Final = "crm database restore"


def member(owner: str, name: str) -> str:
    """Return the feature for a parameter of an agent, or for an option. `owner`: the agent, `property` or `meta`."""
    return f"{owner} {name}"


def _members(owner: str, names: str) -> list[str]:
    return [member(owner, name) for name in names.split()]


def _agents(types: str) -> list[str]:
    return [f"ocf:vigil:{each}" for each in types.split()]


_SCOPED_ADDRESS: Final = "ocf:vigil:Notify address=ADDRESS%INTERFACE"
_PREEMPT_DELAY: Final = "ocf:vigil:VRRP instances=preempt_delay_ms"
_ESCAPED_FOLDER: Final = "ocf:vigil:Folders paths=ESCAPED"
NEW_VALUES: Final[Mapping[str, tuple[str, str]]] = {
    "ocf:vigil:Notify address": ("%", _SCOPED_ADDRESS),
    "ocf:vigil:VRRP instances": ("preempt_delay_ms", _PREEMPT_DELAY),
    "ocf:vigil:Folders paths": (r"\\x([0189a-f][0-9a-f]|5c|7f)", _ESCAPED_FOLDER),
}
"""Parameters that have learned a new form of value: a pattern that finds it, and its feature."""

HARMLESS: Final = frozenset(_members("meta", "check-timeouts leave-unfit-node"))
"""Features that an older node may ignore. The set-ups write them, and must keep working during an upgrade."""

_ADDED: Final[Mapping[str, tuple[str, ...]]] = {
    # Only some of the builds that tell no release have these.
    UNTOLD: (
        *_agents("Check Director Process RealServer Replication Template"),
        *("stonith:fence_vigil_sbd", "stonith:meatware"),
        *_members("property", "cluster-ipc-limit fencing-budget fencing-budget-window move-lifetime"),
        *_members("meta", "failure-expiry probes"),
    ),
    "0.2.0": (
        *_agents("DLM Notify PostgreSQL"),
        *_members("ocf:vigil:Check", "user"),
        *_members("ocf:vigil:IPaddr", "broadcast iflabel"),
    ),
    "0.3.0": (
        *_agents("Container Folders MariaDB RoutedAddress Routing ServiceCheck VRRP VirtualMachine"),
        "stonith:fence_vigil_plug",
        *_members("ocf:vigil:Check", "link"),
        *_members("ocf:vigil:IPaddr", "vmac vmac_name"),
        *_members("ocf:vigil:PostgreSQL", "copy_command copy_rate_mb delayed http_address http_port keep_lost_writes"),
        *_members("ocf:vigil:PostgreSQL", "never_promoted never_synchronous settings synchronous_standbys"),
        *_members("property", "spare-check-action spare-check-interval"),
        *_members("meta", "messages"),
        *(COPY, RESTORE),
    ),
    "0.4.0": (
        "stonith:fence_vigil_libvirt",
        *_members("ocf:vigil:MariaDB", "certificate_names"),
        *_members("meta", "accepted-conditions await-needs client-check"),
        _SCOPED_ADDRESS,
        *_agents("Addresses TrackFile VirtualMAC"),
        *_members("ocf:vigil:Check", "delay"),
        *_members("ocf:vigil:IPaddr", "preferred_lft"),
        *_members("ocf:vigil:RoutedAddress", "rise"),
        _PREEMPT_DELAY,
    ),
    "0.5.0": (
        *_agents("Volume"),
        *_members("meta", "check-timeouts leave-unfit-node settings-test"),
        *_members("ocf:vigil:ServiceCheck", "maintenance_time"),
    ),
    "0.6.0": (
        *_agents("DNSName ProbePort"),
        _ESCAPED_FOLDER,
        "stonith:fence_vigil_cloud",
        *_agents("CloudAddress"),
    ),
}
SINCE: Final[Mapping[str, str]] = {feature: release for release, added in _ADDED.items() for feature in added}
"""The first release of each feature. A parameter without a row is as old as its agent."""


def knows(release: str, feature: str) -> bool | None:
    """Return whether a release has a feature of `SINCE`; None if that depends on its build."""
    return None if release == SINCE[feature] == UNTOLD else not is_older(release, SINCE[feature])


def is_older(release: str, other: str) -> bool:
    return _numbers(release) < _numbers(other)


def _numbers(release: str) -> list[int]:
    return [int(each) for each in re.findall(r"[0-9]{1,9}", release)[:3]]


def too_old(node: str) -> str:
    """Return the sentence about a node that has answered `unknown-method`."""
    return f"{node} runs an earlier version of Vigil, which cannot do this. Upgrade it first: crm help guide/updates"
