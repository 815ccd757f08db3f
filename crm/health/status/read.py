"""Makes a `ClusterStatus` from a CIB and the daemon's report."""

from collections.abc import Container, Sequence

from lxml import etree

from agents.common.foreign_text import printable
from agents.runner.diagnosis import hints
from crm.admin.verbs.constraints.bans import read_bans
from crm.admin.verbs.replicas import replication
from crm.api.status_answer import NO_DAEMON, KnownNode, StatusAnswer
from crm.cib import xml
from crm.health.checks.results import Results
from crm.health.row import Health
from crm.health.status import (
    conditions,
    containers,
    held_back,
    last_served,
    maintenance_pages,
    notices,
    standby,
    updating,
)
from crm.health.status.missing_address import missing_address
from crm.health.status.model import Cause, ClusterStatus, Daemon, FailCount, Failure, NodeStatus
from crm.health.status.resources import Resources, is_internal
from crm.health.status.services import health
from crm.health.status.verdict import judged
from crm.health.status.words import once
from crm.policy import needs
from crm.policy.failed_actions import finds_no_software
from crm.policy.history.failcounts import FailCounts
from crm.policy.model import (
    INFINITY,
    ClusterState,
    FailedOp,
    Node,
    NodeKind,
    Primitive,
)
from crm.policy.options import health_colours
from crm.policy.reasons.facts import without_stamps
from crm.policy.reasons.outcomes import outcome
from crm.policy.replicas import accepted_stores
from crm.policy.state import unpack
from crm.policy.values import parse_score, show_score
lazy from crm.health.status import causes  # It loads the whole policy engine.


def read(cib: etree._Element, overview: StatusAnswer | None, now: int) -> ClusterStatus:
    """Return the status of the cluster.

    `overview` is the answer of the API's `status`; None for a CIB file. `now` is in seconds since 1970.
    """
    return of_state(unpack(cib, now), cib, overview)


def of_state(
    state: ClusterState,
    cib: etree._Element,
    overview: StatusAnswer | None,
    *,
    causes: bool = True,
    stalls: bool = True,
) -> ClusterStatus:
    """Return the same as `read`, for a caller that has already unpacked the CIB.

    `causes`: False for a caller that needs no sentences. That saves the forecasts which find the cause of an outage.
    `stalls`: False for a caller that judges a change. A wait for a package or for DRBD is not its result.
    """
    now, live = state.now, overview is not None
    about = overview or NO_DAEMON
    quorum = about.quorum
    # A file without a status has no quorum attribute. That is no reason for alarm.
    quorate = quorum.quorate if live else state.quorate or cib.get("have-quorum") is None
    dc = about.dc if live else (state.dc_node.name if state.dc_node is not None else "")
    tree = Resources(state, complete=causes and not about.restricted, with_stalls=stalls)
    resources = tuple(tree.read())
    down = [each.id for each in resources if health(each) is Health.DOWN]
    results = Results(state, about)
    found = notices.read(state, about, quorate=quorate, live=live)
    spares = tuple(last_served.spares(state, about, results))
    drills = () if about.restricted else last_served.failed_drills(state, spares, results)
    found, accepted = (*found, *conditions.read(results, found), *drills), accepted_stores.read_acceptances(state)
    status = ClusterStatus(
        name=state.options.cluster_name or about.cluster,
        here=about.node,
        live=live,
        dc=str(dc or ""),
        quorate=quorate,
        quorum_reason=quorum.reason,
        activity=_activity(about),
        version=str(xml.version(cib)),
        written=" ".join(filter(None, (cib.get("cib-last-written"), _by(cib)))),
        now=now,
        found=maintenance_pages.without_echoes(state, (*found, *held_back.coming(about, found, accepted))),
        spares=spares,
        containers=tuple(containers.read(state, results)),
        acceptances=accepted,
        checks=results.checks,
        nodes=tuple(_node(state, node, about) for node in state.nodes),
        resources=resources,
        bans=tuple(read_bans(cib, now)),
        failures=tuple(_failures(state, set(down))),
        fail_counts=tuple(_fail_counts(state)),
        fencing=about.fencing.history,
        update=updating.read(state, about),
        daemons=tuple(_daemons(about)),
        standbys=() if about.restricted else tuple(replication.read(state, about)),
        causes=_causes(state, tree, down) if causes and down and not about.restricted else (),
    )
    return judged(status)


def _causes(state: ClusterState, tree: Resources, down: Sequence[str]) -> tuple[Cause, ...]:
    lacking = {name: missed for name, missed in needs.lacking(state).items() if name in down}
    tried = (each for each in _tried_causes(state, tree, down) if each.service not in lacking)
    return (*tried, *(Cause(name, services=tuple(missed)) for name, missed in lacking.items()))


def _tried_causes(state: ClusterState, tree: Resources, down: Sequence[str]) -> tuple[Cause, ...]:
    if (not state.failed_ops and all(node.online for node in state.nodes)) or tree.deciding is None:
        return ()
    return tuple(causes.of(unpack(tree.deciding, state.now, masked=False), down))


def _by(cib: etree._Element) -> str:
    """Return author, client and node of the last change, if they are recorded."""
    user, client, origin = (cib.get(f"update-{name}") for name in ("user", "client", "origin"))
    who = f"by {user} ({client})" if user and client else f"by {user or client}" if user or client else ""
    return " ".join(filter(None, (who, f"on {origin}" if origin else "")))


def _activity(about: StatusAnswer) -> str:
    transition = about.transition
    if transition is not None:
        flying = transition.in_flight
        head = f"transition {transition.number}"
        if flying:
            more = f" and {len(flying) - 3} more" if len(flying) > 3 else ""
            return f"{head}: {', '.join(flying[:3])}{more}"
        return head
    if about.busy:
        state = about.controller.state
        return {"S_ELECTION": "electing a DC", "S_INTEGRATION": "nodes are joining", "S_PENDING": "joining"}.get(
            state, "working"
        )
    return ""


# --- nodes ------------------------------------------------------------------------------------------------------------


def _node(state: ClusterState, node: Node, about: StatusAnswer) -> NodeStatus:
    reported = next((item for item in about.nodes if item.name == node.name), KnownNode(node.name))
    notes: list[str] = []
    if node.unclean:
        word = "UNCLEAN"
        notes.append("fencing is pending" if node.online else "lost, and not known to be off")
    elif node.pending or reported.state == "pending":
        word = "pending"
    elif node.standby:
        word = "standby" if node.online else "offline"
        notes.append(standby.AFTER_A_FAILURE if standby.is_after_a_failure(node) else "")
        if not node.online:
            notes.append("standby")
        elif node.running:
            notes.append("still has resources")
    elif node.maintenance:
        word = "maintenance" if node.online else "offline"
    else:
        word = "online" if node.online else "offline"
    notes += _ill(state, node)
    if node.shutdown and node.online:
        notes.append("shutting down")
    if reported.member and not reported.crm:
        notes.append("its crm does not answer")
    kind = "" if node.kind is NodeKind.CLUSTER else node.kind.value
    running = len([rsc for rsc in node.running if not is_internal(rsc)])
    return NodeStatus(
        name=node.name,
        id=node.id,
        kind=kind,
        state=word,
        dc=node.name == (about.dc or (state.dc_node.name if state.dc_node is not None else "")),
        here=node.name == about.node,
        running=running,
        notes=tuple(filter(None, notes)),
    )


def _ill(state: ClusterState, node: Node) -> list[str]:
    """Return the health attributes of a node that are not green, if the cluster has a health strategy."""
    if state.options.health_strategy == "none":
        return []
    words = health_colours(state.options)
    values = ((name, text) for name, text in node.attributes.items() if name.startswith("#health"))
    return [
        f"{name}={text}" for name, text in values if text.lower() == "yellow" or (parse_score(text, words) or 0) < 0
    ]


# --- failures and fencing ---------------------------------------------------------------------------------------------


def _failures(state: ClusterState, down: Container[str]) -> list[Failure]:
    """Return the failed operations. A probe that finds no software counts only for a service that is `down`."""
    found = [
        Failure(
            failed.resource.config_id or failed.resource.id,
            failed.node.name,
            failed.entry.operation,
            failed.entry.interval_ms,
            failed.entry.rc,
            outcome(failed.entry.rc, failed.entry.status),
            printable(once(without_stamps(failed.entry.xml.get("exit-reason") or ""))),
            max(0, failed.entry.last_rc_change),
            _is_ignored(state, failed),
            failure_hint(failed.entry.xml),
            failed.resource.outermost.id,
        )
        for failed in state.failed_ops
        if not finds_no_software(failed) or failed.resource.outermost.id in down
    ]
    return sorted(found, key=lambda item: item.when)


def _is_ignored(state: ClusterState, failed: FailedOp) -> bool:
    """Return whether a failure is no reason of an outage. A check that outlasts the outage of a need is one."""
    return (failed.ignored or failed.entry in state.excused) and not state.tolerated.get(failed.resource.id)


def failure_hint(entry: etree._Element) -> str:
    """Return a probable repair for a failed operation (an `lrm_rsc_op`)."""
    if found := missing_address(entry):
        return found
    owner = entry.getparent()
    return "" if owner is None else hints.hint(hints.of_entry(_texts(owner), _texts(entry)))


def _texts(element: etree._Element) -> dict[str, str]:
    return {str(name): str(value) for name, value in element.attrib.items()}


def _fail_counts(state: ClusterState) -> list[FailCount]:
    found: dict[tuple[str, str], FailCount] = {}
    counts = FailCounts(state)
    for rsc in state.all_resources:
        if not isinstance(rsc, Primitive):
            continue
        for node, count in rsc.fail_counts.items():
            name = rsc.config_id or rsc.id
            banned = count >= rsc.migration_threshold
            threshold = "" if rsc.migration_threshold >= INFINITY else str(rsc.migration_threshold)
            until = counts.allowed_again(rsc, node) if banned else 0
            found.setdefault((name, node.name), FailCount(name, node.name, show_score(count), threshold, banned, until))
    return list(found.values())


def _daemons(about: StatusAnswer) -> list[Daemon]:
    if about is NO_DAEMON:
        return []
    view = about.view
    worker = about.policy_worker
    return [
        Daemon(
            "messaging",
            view is not None or about.stays_out,
            f"view {view.id}" if view is not None else "no view",
        ),
        Daemon("crm", True, about.controller.state),
        Daemon("policy worker", worker is not None, f"pid {worker}" if worker else "starts when it is needed"),
    ]
