"""Plans the takeover of a Pacemaker cluster: Vigil's configuration for it, and the differences."""

import time
from collections.abc import Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from pathlib import Path

from lxml import etree

from crm import config as configuration
from crm.cib.ownership import OF_THE_DAEMONS
from crm.forecast.review import lock_manager
from crm.policy.model import Primitive
from crm.policy.render.summary import Summary
from crm.policy.schedule import schedule
from crm.policy.state import unpack
from crm.shell.session import ShellError
from crm.shell.takeover import pacemaker, programs, remotes, runtime_state, sbd, watchdog
from crm.shell.takeover.runtime_state import RuntimeState
from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import FoundNode, Input, NotUnderstoodError
from fencing.poison import settings


@dataclass(frozen=True, slots=True)
class Plan:
    """The plan for a takeover. `cib` is the configuration for Vigil; `carried` has the data that no configuration
    contains.

    `obstacles` prevent the takeover. `notes` are for the operator. `changes` are actions that Vigil would take on the
    services at once. `without_sbd`: the nodes restart Pacemaker without SBD before they change (see `watchdog`).
    """

    config: configuration.Config
    cib: etree._Element
    carried: RuntimeState
    where: dict[str, list[str]]
    obstacles: tuple[str, ...]
    notes: tuple[str, ...]
    changes: dict[str, str]
    without_sbd: bool = False
    watchdog_timeout: str = ""
    """Pacemaker's option stonith-watchdog-timeout, which it gets back at the end of `back`."""


def make(corosync_conf: Path, given: Sequence[str], this_node: str = "") -> Plan:
    """Return the plan for the running cluster. Raise ShellError if its configuration cannot be understood."""
    cib = pacemaker.cib()
    of_sbd = settings.read()
    is_alone = watchdog.is_alone(cib, of_sbd)
    try:
        found = write.joined(detect.read([corosync_conf]))
        found = write.with_addresses(replace(found, nodes=named(found.nodes, cib)), given)
        if is_alone:
            found = replace(found, settings={**found.settings, "watchdog": watchdog.section(of_sbd)})
        config = write.vigil_toml(found, "", this_node)
    except NotUnderstoodError as error:
        first, *others = str(error).splitlines()
        raise ShellError(first, tuple(others)) from None
    names = {node.name for node in config.nodes}
    listed = {
        str(node.get("uname"))
        for node in cib.iterfind("configuration/nodes/node")
        if node.get("type", "member") == "member"
    }
    wrong = [
        f"{name} is a node of the CIB and not of {corosync_conf}: give its name there, or --node"
        for name in sorted(listed - names)
    ]
    wrong += obstacles(cib)
    notes = [str(note) for note in found.notes if note.needed and note.wants is not Input.CIB]
    notes += programs.notes(cib)
    own = for_vigil(cib, {node.name: str(node.id) for node in config.nodes})
    pills, why_not = sbd.convert(own, has_watcher=sbd.has_unit())
    if is_alone:
        watchdog.convert(own)
        why_not += watchdog.obstacles(config)
        notes.append(
            f"SBD guards the nodes without a disk: Vigil does it with {config.watchdog.device}. "
            f"So each node has to run  crm takeover switch  twice"
        )
    notes += [
        f"{name} is a remote node: when all members have changed, put vigil-remote in place of pacemaker_remote there"
        for name in remotes.names(cib)
    ]
    return Plan(
        config=config,
        cib=own,
        carried=runtime_state.of(cib),
        where=where(cib),
        obstacles=(*wrong, *why_not),
        notes=(*notes, *pills),
        changes=changes(cib),
        without_sbd=is_alone,
        watchdog_timeout=watchdog.timeout(cib) if is_alone else "",
    )


def named(nodes: Sequence[FoundNode], cib: etree._Element) -> tuple[FoundNode, ...]:
    """Return the nodes with their names in the CIB.

    Nodes without a name in corosync.conf are identified by their ids.
    """
    by_id = {node.get("id"): str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")}
    known = set(by_id.values())
    return tuple(
        node if node.name in known or str(node.old_id) not in by_id else replace(node, name=by_id[str(node.old_id)])
        for node in nodes
    )


def obstacles(cib: etree._Element) -> Iterator[str]:
    """Yield everything that Vigil cannot take over while it is running."""
    yield from remotes.obstacles(cib)
    yield from (f"{why}, which would be stopped" for _, why in lock_manager.users(cib))


def changes(cib: etree._Element) -> dict[str, str]:
    """Return the actions that Vigil would take on the services at once, with a line for each.

    `attach` uses the same function. Fence devices are left out: they are never active before Vigil starts them, and do
    not affect services.
    """
    summary = schedule(without_maintenance(cib), int(time.time())).summary
    disturbing = [
        change
        for change in summary.changes
        if not (isinstance(change.resource, Primitive) and change.resource.standard == "stonith")
    ]
    found = {line: line for line in summary.fencing}
    found |= {
        f"{change.change} {change.resource.id}": line
        for change, line in zip(disturbing, Summary([], disturbing).lines(), strict=True)
    }
    return {key: line.strip(" *") for key, line in found.items()}


def without_maintenance(cib: etree._Element) -> etree._Element:
    """Return a copy without maintenance mode, to see what the cluster would do.

    In maintenance mode it would do nothing.
    """
    copy = deepcopy(cib)
    for pair in copy.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        if pair.get("name") == "maintenance-mode":
            pair.set("value", "false")
    return copy


def where(cib: etree._Element) -> dict[str, list[str]]:
    """Return the nodes on which each primitive is active, by its id in the configuration."""
    state = unpack(deepcopy(cib), int(time.time()), masked=False)
    found: dict[str, set[str]] = {}
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive) and rsc.standard != "stonith" and not rsc.removed:
            found.setdefault(rsc.config_id, set()).update(node.name for node in rsc.active_nodes)
    return {name: sorted(nodes) for name, nodes in sorted(found.items())}


def for_vigil(cib: etree._Element, ids: dict[str, str]) -> etree._Element:
    """Return the configuration for Vigil: in maintenance mode, with the node ids of vigil.toml, and without the options
    that Pacemaker's daemons set.
    """
    copy = deepcopy(cib)
    for status in copy.findall("status"):
        copy.remove(status)
    etree.SubElement(copy, "status")
    for node in copy.iterfind("configuration/nodes/node"):
        node.set("id", ids.get(str(node.get("uname")), str(node.get("id"))))
    options = copy.find("configuration/crm_config")
    assert options is not None, "a CIB of a running cluster has this section"
    for pair in list(options.iterfind("cluster_property_set/nvpair")):
        parent = pair.getparent()
        if parent is not None and pair.get("name") in (*OF_THE_DAEMONS, "maintenance-mode"):
            parent.remove(pair)
    first = options.find("cluster_property_set")
    if first is None:
        first = etree.SubElement(options, "cluster_property_set", id="cib-bootstrap-options")
    etree.SubElement(first, "nvpair", id=f"{first.get('id')}-maintenance-mode", name="maintenance-mode", value="true")
    return copy
