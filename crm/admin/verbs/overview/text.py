"""Format the status as `crm_mon` prints it, in sections that can be left out.

Theory of operation. `crm.policy.render.status` formats the list of nodes and resources, which `crm_simulate` prints,
too. This module adds the frame and the other sections. It only reads a `ClusterState` and decides nothing. The fencing
history is not in the CIB, so the caller passes it. An empty section has no title.

Source: the output of Pacemaker's `crm_mon` for the same CIBs.
"""

import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from agents.types import ExecStatus
from crm.admin.verbs.overview.words import (
    bans,
    by_word,
    connectivity,
    container_of,
    duration,
    fencing_sentence,
    last_failure_s,
    mixed_versions,
    nodes_with_history,
    option,
    rc_text,
    shown_attributes,
    shown_entries,
)
from crm.admin.verbs.times import moment
from crm.policy.failed_actions import failed_actions
from crm.policy.model import ClusterState, HistoryEntry, LrmResource, Node, Primitive, Resource
from crm.policy.render.status import (
    NODE_WORD,
    Detail,
    Listing,
    instance_counts,
    is_active,
    node_health,
    node_lines,
    node_status,
)
lazy from crm.api.status_answer import FenceRequest

SUMMARY: Final = ("stack", "dc", "times", "counts", "options")
SECTIONS: Final = (
    *SUMMARY,
    "maint-mode",
    "nodes",
    "resources",
    "attributes",
    "failcounts",
    "operations",
    "fencing-failed",
    "fencing-pending",
    "fencing-succeeded",
    "failures",
    "tickets",
    "bans",
)
DEFAULT: Final = (
    frozenset(SECTIONS)
    - {"options", "attributes", "failcounts", "operations", "tickets", "bans"}
    - {"fencing-succeeded"}
)
_NO_QUORUM: Final = {
    "freeze": "Freeze resources",
    "stop": "Stop ALL resources",
    "demote": "Demote promotable resources and stop all other resources",
    "ignore": "Ignore",
    "suicide": "Suicide",
    "fence": "Suicide",
}
_DISABLED: Final = (
    "              *** Resource management is DISABLED ***",
    "  The cluster will not attempt to start, stop or recover services",
)
_STOPPED: Final = ("    *** Resource management is DISABLED ***", "  The cluster will keep all resources stopped")
_ALWAYS: Final = ("Migration Summary", "Operations")


ACTIVE: Final = Detail(inactive=False)


@dataclass(frozen=True, slots=True)
class View:
    """Selection of what is shown.

    `sections` are names of `SECTIONS`. `nodes` and `resources`: only these, None for all. `bans`: only constraints
    whose id begins with this text. `software`: name and version of the cluster's software, used if the configuration
    does not have them.
    """

    sections: frozenset[str] = DEFAULT
    detail: Detail = ACTIVE
    by_node: bool = False
    timing: bool = False
    quiet: bool = False
    bans: str = ""
    nodes: frozenset[str] | None = None
    resources: frozenset[str] | None = None
    software: tuple[str, str] = ("unknown", "unknown")
    every_attempt: bool = False
    """True to show the whole fencing history. False: only the newest entry of each target, action and outcome."""


def report(state: ClusterState, view: View, fencing: Iterable[FenceRequest] = ()) -> list[str]:
    """Return the lines of the status report. `fencing`: requests as in the daemon's status, the newest first."""
    return _Report(state, view, list(fencing)).lines()


class _Report:
    def __init__(self, state: ClusterState, view: View, fencing: list[FenceRequest]) -> None:
        self.state = state.before_tickets or state
        self.view = view
        self.detail = replace(view.detail, nodes=view.nodes, resources=view.resources)
        self.fenced = fencing
        self.nodes = [node for node in state.nodes if view.nodes is None or node.name in view.nodes]

    def lines(self) -> list[str]:
        titled = [
            ("Cluster Summary", list(self.summary())),
            ("", self.management()),
            ("Node List", list(self.node_list())),
            self.resource_list(),
            ("Node Attributes", list(self.attributes())),
            self.histories(),
            ("Failed Fencing Actions", list(self.fencing("fencing-failed", "failed"))),
            ("Failed Resource Actions", list(self.failures())),
            ("Tickets", list(self.tickets())),
            ("Negative Location Constraints", list(self.bans())),
            ("Fencing History", list(self.fencing("fencing-succeeded", "done"))),
            ("Pending Fencing Actions", list(self.fencing("fencing-pending", "pending"))),
        ]
        lines: list[str] = []
        for title, section in titled:
            if section or title in _ALWAYS:
                lines += [*([""] if lines else []), *([f"{title}:"] if title else []), *section]
        return lines

    def has(self, *sections: str) -> bool:
        return any(section in self.view.sections for section in sections)

    # --- the cluster

    def summary(self) -> Iterator[str]:
        state, cib = self.state, self.state.cib
        if self.has("stack"):
            yield f"  * Stack: {option(state, 'cluster-infrastructure') or self.view.software[0]}"
        if self.has("dc") or state.dc_node is None:
            yield f"  * Current DC: {self.dc()}"
        if self.has("times") and not self.view.quiet:
            yield f"  * Last updated: {moment(int(time.time()))}"
            words = (("by", "update-user"), ("via", "update-client"), ("on", "update-origin"))
            said = "".join(f" {word} {cib.get(key)}" for word, key in words if cib.get(key))
            yield f"  * Last change:  {cib.get('cib-last-written', '')}{said}"
        if self.has("counts"):
            count = len(state.nodes)
            yield f"  * {count} node{'' if count == 1 else 's'} configured"
            total, disabled, blocked = instance_counts(state)
            special = [f"{disabled} DISABLED"] if disabled else []
            special += [f"{blocked} BLOCKED from further action due to failure"] if blocked else []
            more = f" ({', '.join(special)})" if special else ""
            yield f"  * {total} resource instance{'' if total == 1 else 's'} configured{more}"
        if self.has("options"):
            yield from self.options()

    def dc(self) -> str:
        node = self.state.dc_node
        if node is None:
            return "NONE"
        mixed = "MIXED-VERSION " if mixed_versions(self.state) else ""
        quorum = "with" if self.state.quorate else "WITHOUT"
        version = option(self.state, "dc-version") or self.view.software[1]
        return f"{self.named(node)} (version {version}) - {mixed}partition {quorum} quorum"

    def options(self) -> Iterator[str]:
        options = self.state.options
        yield f"  * STONITH of failed nodes {'enabled' if options.fencing_enabled else 'disabled'}"
        yield f"  * Cluster is {'symmetric' if options.symmetric else 'asymmetric'}"
        yield f"  * No quorum policy: {_NO_QUORUM[options.no_quorum_policy]}"

    def management(self) -> list[str]:
        if not self.has("maint-mode"):
            return []
        if self.state.options.maintenance_mode:
            return list(_DISABLED)
        return list(_STOPPED) if self.state.options.stop_all_resources else []

    # --- nodes and resources

    def named(self, node: Node) -> str:
        """Return a node's name, with its id if that is different."""
        if not self.detail.instances:
            return node.name
        if node.is_guest:
            container = container_of(node)
            hosts = container.active_nodes if container is not None else []
            return f"{node.name}@{hosts[0].name if hosts else ''}"
        return f"{node.name} ({node.id})" if node.id != node.name else node.name

    def node_list(self) -> Iterator[str]:
        if not self.has("nodes"):
            return
        if not self.view.by_node and not self.detail.instances:
            yield from (f"  * {line}" for line in node_lines(self.state, self.nodes))
            return
        for node in self.nodes:
            text = f"  * {NODE_WORD[node.kind]} {self.named(node)}: {node_status(node)}{node_health(self.state, node)}"
            if self.detail.instances and node.online and not node.is_remote:
                text += f", feature set {node.attributes.get('#feature-set') or '<3.15.1'}"
            if not self.view.by_node:
                yield text
                continue
            running = list(self.running_on(node)) if self.has("resources") else []
            if running or not self.detail.brief:
                yield from (f"{text}:", *(["    * Resources:"] if self.has("resources") else []), *running)

    def running_on(self, node: Node) -> Iterator[str]:
        listing = Listing(self.state, self.detail)
        running = [rsc for rsc in node.running if isinstance(rsc, Primitive) and self.detail.wants(rsc)]
        if self.detail.brief:
            counted: dict[str, int] = {}
            for rsc in running:
                counted[rsc.agent] = counted.get(rsc.agent, 0) + 1
            for agent, count in sorted(counted.items()):
                yield f"      * {count}\t({agent}):\tActive "
            return
        for rsc in running:
            if rsc.is_connection and rsc.is_internal and not self.detail.instances:
                continue
            name = rsc.id if rsc.unique else rsc.config_id
            yield f"      * {listing.primitive_line(rsc, name, None)}"

    def resource_list(self) -> tuple[str, list[str]]:
        """Return the title and the lines of the resource list."""
        inactive = self.detail.inactive
        if not self.has("resources") or (self.view.by_node and not inactive):
            return "", []
        kind = "inactive " if self.view.by_node else "" if inactive else "active "
        title = f"{kind.capitalize()}Resources" if kind else "Full List of Resources"
        listing = Listing(self.state, self.detail)
        chosen = [rsc for rsc in self.state.resources if self.is_listed(rsc)]
        if self.detail.brief and not self.view.by_node:
            plain = [rsc for rsc in chosen if isinstance(rsc, Primitive)]
            listing.add_brief(plain, 1, totals=inactive)
            chosen = [rsc for rsc in chosen if not isinstance(rsc, Primitive)]
        for rsc in chosen:
            listing.add(rsc, 1)
        return title, listing.lines or [f"  * No {kind}resources"]

    def is_listed(self, rsc: Resource) -> bool:
        if not self.detail.shows(rsc):
            return False
        if self.view.by_node:
            return not rsc.removed and not all(is_active(leaf) for leaf in rsc.leaves())
        return is_active(rsc) or (self.detail.inactive and not rsc.removed)

    # --- attributes and histories of nodes

    def attributes(self) -> Iterator[str]:
        for node in self.nodes if self.has("attributes") else ():
            shown = shown_attributes(node)
            if shown and node.online:
                yield f"  * Node: {self.named(node)}:"
                expected = dict(connectivity(rsc) for rsc in node.running if isinstance(rsc, Primitive))
                for name, value in sorted(shown.items()):
                    yield f"    * {name:32}\t: {value:10}{_degraded(value, expected.get(name, 0))}"

    def histories(self) -> tuple[str, list[str]]:
        """Return the title and the lines of the operation history, or of the migration summary."""
        operations = self.has("operations")
        if not operations and not self.has("failcounts"):
            return "", []
        lines: list[str] = []
        for node in nodes_with_history(self.state):
            if not node.online or node not in self.nodes:
                continue
            found: list[str] = []
            for history in self.state.lrm:
                if history.node is node:
                    found += self.history(history, node)
            if found:
                lines += [f"  * Node: {self.named(node)}:", *found]
        return "Operations" if operations else "Migration Summary", lines

    def history(self, history: LrmResource, node: Node) -> list[str]:
        rsc = history.resource
        if not self.detail.wants_history(rsc):
            return []
        count = rsc.fail_counts.get(node, 0) if rsc is not None else 0
        operations = self.has("operations")
        entries = shown_entries(history)
        if not (entries if operations else count):
            return []
        name = history.id if rsc is None or rsc.unique else rsc.config_id
        text = f"    * {name}: "
        text += f"migration-threshold={rsc.migration_threshold}" if rsc is not None else "orphan"
        if count:
            text += f" fail-count={count}"
            since = last_failure_s(history.id, node)
            text += f" last-failure='{moment(since)}'" if since else ""
        if not operations:
            return [text]
        return [f"{text}:", *(f"      * {self.operation(entry)}" for entry in entries)]

    def operation(self, entry: HistoryEntry) -> str:
        text = f"({entry.call_id}) {'probe' if entry.is_probe else entry.operation}:"
        said = f' interval="{entry.interval_ms}ms"' if entry.interval_ms else ""
        if self.view.timing:
            if entry.last_rc_change > 0:
                said += f' last-rc-change="{moment(entry.last_rc_change)}"'
            for name in ("exec-time", "queue-time"):
                took = entry.xml.get(name)
                said += "" if took is None else f' {name}="{took}ms"'
            said += f" rc={entry.rc} ({rc_text(entry.rc)})"
        return text + said if said else text.removesuffix(":")

    def failures(self) -> Iterator[str]:
        for failed in failed_actions(self.state) if self.has("failures") else ():
            if failed.node in self.nodes and self.detail.wants(failed.resource):
                say = _failure_in_full if self.detail.instances else _failure
                yield f"  * {say(failed.entry, failed.node)}"

    # --- other sections

    def tickets(self) -> Iterator[str]:
        for ticket in self.state.tickets.values() if self.has("tickets") else ():
            text = f"  * {ticket.id}: {'granted' if ticket.granted else 'revoked'}"
            text += " [standby]" if ticket.standby else ""
            given = ticket.last_granted
            yield text + (f' last-granted="{moment(int(given))}"' if given and given.isdigit() else "")

    def bans(self) -> Iterator[str]:
        for ban in bans(self.state) if self.has("bans") else ():
            asked = self.view.resources is None or ban.resource in self.view.resources
            if asked and ban.id.startswith(self.view.bans):
                role = " in Promoted role" if ban.promoted else ""
                yield f"  * {ban.id}\tprevents {ban.resource} from running{role} on {self.named(ban.node)}"

    def fencing(self, section: str, outcome: str) -> Iterator[str]:
        """Yield the requests with this outcome, the newest first. Of several equal ones, only the newest is shown."""
        told: set[tuple[str, str]] = set()
        later: dict[tuple[str, str], str] = {}
        for each in reversed(self.fenced) if self.has(section) else ():
            kind = (each.target, each.action)
            if each.outcome == outcome and (self.view.every_attempt or kind not in told):
                told.add(kind)
                yield f"  * {fencing_sentence(each)}{later.get(kind, '') if outcome == 'failed' else ''}"
            if each.outcome == "done":
                ending = " (a person said later that it is off)" if by_word(each) else " (a later attempt succeeded)"
                later.setdefault(kind, ending)


def _degraded(value: str, expected: int) -> str:
    """Return a note if not all hosts of a ping resource answer, else ""."""
    if not expected or not value.lstrip("-").isdigit() or int(value) >= expected:
        return ""
    return "\t: Connectivity is " + ("lost" if int(value) <= 0 else f"degraded (Expected={expected})")


def _failure(entry: HistoryEntry, node: Node) -> str:
    """Return a failure as a sentence."""
    name = entry.key.removesuffix(f"_{entry.operation}_{entry.interval_ms}")
    task = "probe" if entry.is_probe else entry.operation
    every = f"{duration(entry.interval_ms)}-interval " if entry.interval_ms else ""
    reason = entry.xml.get("exit-reason")
    if entry.status == ExecStatus.DONE:
        how = f"returned '{rc_text(entry.rc)}'" + (f" ({reason})" if reason else "")
    else:
        status = ExecStatus.text_of(entry.status)
        how = f"could not be executed ({status}{f': {reason}' if reason else ''})"
    when = f" at {moment(entry.last_rc_change)}" if entry.last_rc_change >= 0 else ""
    took = entry.xml.get("exec-time", "")
    after = f" after {duration(int(took))}" if took.isdigit() and int(took) else ""
    return f"{name} {every}{task} on {node.name} {how}{when}{after}"


def _failure_in_full(entry: HistoryEntry, node: Node) -> str:
    """Return a failure as a list of fields."""
    reason = entry.xml.get("exit-reason")
    fields = [f"call={entry.call_id}", f"status='{ExecStatus.text_of(entry.status)}'"]
    fields += [f"exitreason='{reason}'"] if reason else []
    if entry.last_rc_change >= 0:
        fields += [f"last-rc-change='{moment(entry.last_rc_change)}'", f"queued={entry.xml.get('queue-time', '0')}ms"]
        fields.append(f"exec={entry.xml.get('exec-time', '0')}ms")
    return f"{entry.key} on {node.name} '{rc_text(entry.rc)}' ({entry.rc}): {', '.join(fields)}"
