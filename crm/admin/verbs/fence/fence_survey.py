"""Ask a running cluster for everything that decides whether its nodes can be fenced (`fence_reach.Survey`).

The daemon tests each device from the members that would use it. If it does not, because of the user's rights, its
version or a fencing that is under way, only the failures in the CIB count.
"""

import os
import time
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import quorum
from crm.admin.verbs.fence.fence_reach import Survey, watchdog_times
from crm.api.client import DEFAULT_RUN_DIR
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from crm.core.fencing.fence_methods import Known
from crm.core.fencing.registered import Registered
from fencing import sbd
from fencing.core import STATUS_OFF, STATUS_ON
from fencing.devices import Device, HostCheck
from fencing.poison import pill, settings
from messaging.config import MessagingConfig, load_resolved
from messaging.errors import SetupError
lazy from crm.admin.verbs.target import Target

LOOK_AT_DISKS_S: Final = 10.0


def survey(target: Target, document: _Element, *, trust_monitors: bool = False) -> Survey:
    """Return what the cluster knows about its ways to fence. `document`: its present CIB.

    `trust_monitors`: do not test a device from the member where its resource runs. That is for frequent checks.
    """
    answer = target.call("fencing.devices")
    registered = Registered()
    registered.take(answer["registered"])
    configuration = registered.beside(read_configuration(document, {}, int(time.time())), {})
    membership = target.call("membership")
    members = {str(member["name"]) for member in membership["members"]}
    results = _tests(target, trust_monitors) if configuration.enabled and configuration.devices else {}
    tested = {name: frozenset(on for on, failure in each.items() if not failure) for name, each in results.items()}
    failures = {name: {on: failure for on, failure in each.items() if failure} for name, each in results.items()}
    if results and not trust_monitors:  # The test has also asked the devices about their nodes.
        answer = target.call("fencing.devices")
    known = Known(
        hosts=_hosts(target, configuration, answer["devices"], tested),
        failures=failures,
        tested=tested,
        deaf=_deaf(configuration, members),
        watchdog_ms=_watchdogs(target, configuration, members),
        deadtime_ms=membership.get("deadtime_ms") or _deadtime_ms(),
        says_off=answer.get("says_off", {}),
        cannot_tell=answer.get("cannot_tell", {}),
    )
    return Survey(known, registered, configuration.devices, frozenset(members))


def _tests(target: Target, trust_monitors: bool) -> Mapping[str, Mapping[str, str]]:
    try:
        found: Mapping[str, Mapping[str, str]] = target.call("fencing.monitor", trust_monitors=trust_monitors)[
            "devices"
        ]
    except ApiError as error:
        if error.code != errors.PERMISSION_DENIED:
            raise
        return {}
    return {name: results for name, results in found.items() if results}


def _hosts(
    target: Target,
    configuration: FenceConfiguration,
    described: Collection[Mapping[str, Any]],
    tested: Mapping[str, frozenset[str]],
) -> dict[str, frozenset[str]]:
    """Return the nodes that the fencer would use each device for. Devices without an answer are left out."""
    found = {}
    for each in described:
        name, check = each["id"], HostCheck(each["check"])
        if check in (HostCheck.STATIC_LIST, HostCheck.NONE):
            found[name] = frozenset(each["hosts"] if check is HostCheck.STATIC_LIST else configuration.attributes)
        elif tested.get(name, True):  # A device that has failed everywhere would only take time.
            asked = {"device": name} | ({"on": min(tested[name])} if name in tested else {})
            try:
                found[name] = _answers_for(target, asked, check, configuration.attributes)
            except ApiError:
                continue
    return found


def _answers_for(target: Target, asked: Mapping[str, str], check: HostCheck, nodes: Collection[str]) -> frozenset[str]:
    """Ask a device for its list. Without one, ask it about each node, as the fencer does."""
    if check is HostCheck.DYNAMIC_LIST and (hosts := target.call("fencing.ask", **asked, action="list")["hosts"]):
        return frozenset(map(str, hosts))
    states = {name: target.call("fencing.ask", **asked, action="status", target=name)["rc"] for name in nodes}
    return frozenset(name for name, rc in states.items() if rc in (STATUS_ON, STATUS_OFF))


def _watchdogs(target: Target, configuration: FenceConfiguration, members: Collection[str]) -> dict[str, int]:
    """Return the time of each node's watchdog. It is needed even if the fencer does not use it yet, for a draft."""
    try:
        answer = quorum.messaging(target, "watchdog")
    except ApiError:
        return dict.fromkeys(configuration.members, 0)
    return watchdog_times(answer, configuration.members, members)


def _deaf(configuration: FenceConfiguration, members: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Return the members that do not read their mailboxes on the disks, by poison pill device.

    With corosync the result is empty, because SBD's own daemon reads the mailboxes.
    """
    found = {}
    for device in configuration.devices:
        if device.agent.type not in sbd.AGENTS or device.parameters.get("watcher") == "sbd" or on_corosync():
            continue
        try:
            heard = pill.watched(disks(device), LOOK_AT_DISKS_S)
        except pill.PillError:
            continue  # The monitor of this device fails, too.
        found[device.id] = tuple(sorted(name for name in members if device.plug(name).lower() not in heard))
    return found


def disks(device: Device) -> tuple[str, ...]:
    """Return the disks of a poison pill device."""
    named = device.parameters.get(sbd.AGENTS[device.agent.type]) or settings.read().get("SBD_DEVICE", "")
    return settings.disks(named)


def _resolved() -> MessagingConfig | None:
    """Return this node's active configuration. None on a machine that is no node."""
    folder = os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR
    try:
        return load_resolved(Path(folder) / "resolved.json")
    except SetupError, ValueError, KeyError, TypeError:
        return None


def _deadtime_ms() -> int | None:
    known = _resolved()
    return None if known is None else known.timers.deadtime_ms


def on_corosync() -> bool | None:
    """Return whether corosync does this node's messaging. None on a machine that is no node."""
    known = _resolved()
    return None if known is None else known.corosync
