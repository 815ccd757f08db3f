"""Collects the findings of a status. Those about the whole cluster and its nodes are made here."""

import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from agents.common.version import OLDEST
from crm.admin.commands.cluster import EndMaintenance
from crm.admin.commands.nodes import ConfirmOff, Online, Ready
from crm.admin.commands.resources import Cleanup
from crm.admin.commands.values import SetByPath, SetOption
from crm.admin.verbs import ticket_users
from crm.admin.verbs.fence import fence_reach
from crm.admin.verbs.times import moment
from crm.admin.verbs.version_gate import RENEW, VersionGate
from crm.api.status_answer import StatusAnswer, StoredCib
from crm.cib.records import slow_stops
from crm.cib.validation.member_names import misnamed
from crm.cib.windows import Scope, windows
from crm.config.releases import is_older
from crm.health import backups, exposures
from crm.health.codes import ROWS, Code
from crm.health.finding import Finding, worst_first
from crm.health.remedy import Remedy, Step
from crm.health.row import Level
from crm.health.status import (
    blocked_shutdown,
    copies,
    fence_notices,
    held_back,
    last_node,
    maintenance_pages,
    members,
    names,
    promotion,
    routes,
    spare,
    spare_checks,
    unfit,
    updating,
    waiting,
)
from crm.health.status.given_reason import earlier_reasons, given_reason
from crm.health.status.model import BETWEEN, MAKE_SURE, REJOINING, REPAIR_FENCING, WAITS
from crm.health.status.steps import ADD_FENCE_DEVICE, CHECK_FENCING, look_if_it_lasts
from crm.health.status.waiting import QUORUM, SURE, TICKET, Waiting
from crm.policy.history.fencing import awaits_member
from crm.policy.model import ClusterState, Kind, Primitive
from crm.policy.reasons.facts import last_words
from crm.policy.reasons.words import listed

_ENABLE_FENCING: Final = Step("Add a fence device, then", SetOption("fencing-enabled", "true"))


def read(state: ClusterState, about: StatusAnswer, *, quorate: bool, live: bool) -> tuple[Finding, ...]:
    """Return the notices of `crm status`, worst first.

    A user who may not read everything gets only a notice about that, because conclusions from a part of the status
    would be wrong.
    """
    if about.restricted:
        return (
            Finding(
                Code.RESTRICTED,
                Level.WARNING,
                "",
                "This status has only the parts that the access control lists let you read.",
            ),
        )
    found: list[Finding] = []
    found.extend(_fencing(state))
    waits = waiting.read(state.cib, state, about, quorate=quorate) if live or state.has_fence_device else ()
    found.extend(_quorum(state, about, waits, quorate=quorate))
    found.extend(each for wait in waits if wait.kind != QUORUM for each in _waiting(wait))
    found.extend(members.read(about))
    silent = (members.no_answer(who, about.node) for who in about.unanswered)
    found.extend([each for each in silent if each not in found])
    found.extend(_failed_alerts(about))
    found.extend(changing := _changing_over(state))
    found.extend(_never_joined(state, about, from_keepalived=bool(changing)))
    found.extend(_without_crm(about))
    found.extend(_misnamed(state, about))
    if not about.own_network:
        found.extend(_nodes(state, waits, quorate=quorate))
    found = unfit.explain_ping([*found, *unfit.read(state)], about)
    found.extend(unfit.outdated(state) if live else ())
    found.extend(_fence_devices(state))
    found.extend(_not_fenceable(state))
    found.extend(fence_notices.stranded(state))
    found.extend(fence_notices.wrong_devices(about))
    found.extend(fence_notices.due_ons(about))
    found.extend(
        Finding(Code.TICKET_RISK, Level.WARNING, "", text, item=name)
        for name, text in ticket_users.warnings(state).items()
    )
    found.extend(copies.read(state, about))
    found.extend(
        promotion.read(state, {each.subject for each in found if each.code in ROWS[Code.NO_PROMOTABLE_STANDBY].becomes})
    )
    found.extend(exposures.read(state))
    found.extend(routes.read(state))
    found.extend(names.read(state))
    found.extend(backups.read(state))
    found.extend(maintenance_pages.read(state))
    found.extend(_slow_stops(state))
    found.extend(blocked_shutdown.read(state, about, [each for each in found if each.code is Code.FENCING_WAITS]))
    found.extend(held_back.read(state))
    found.extend(held_back.of_older_programs(state))
    found.extend(spare.read(state))
    found.extend(spare_checks.read(state))
    found.extend(_switched_off(state))
    found.extend(updating.notices(state, about))
    if live and not about.dc:
        found.append(Finding(Code.NO_DC, Level.WARNING, "", "There is no DC: nothing is decided until one is elected."))
    if about.unsafe:
        found.append(Finding(Code.FENCING_REQUIRED, Level.ERROR, "", f"Not safe: {about.unsafe}.", _ENABLE_FENCING))
    found.extend(_versions(about.controller.feature_sets, about.releases))
    gate = VersionGate.of(about)
    found.extend((*_older_keepers(gate), *_unsupported(gate)))
    found.extend(_cib(about.cib))
    found.extend(given_reason(state))
    found.extend(earlier_reasons(state, about))
    return worst_first(last_node.advised(state, about, found, quorate=quorate))


def _versions(sets: Mapping[str, str], releases: Mapping[str, str]) -> list[Finding]:
    found = []
    if len(set(sets.values())) > 1:
        each = ", ".join(f"{name} {features}" for name, features in sets.items())
        found.append(
            Finding(
                Code.MIXED_VERSIONS,
                Level.NOTICE,
                "",
                f"Mixed versions: an upgrade is under way (feature sets: {each}).",
                Step(
                    "During the upgrade, the cluster uses only the features of the oldest node. After it, "
                    "nodes with an older version cannot rejoin."
                ),
            )
        )
    elif len(set(releases.values())) > 1:
        each = ", ".join(f"{name} has {release}" for name, release in releases.items())
        text = f"Mixed versions: an upgrade is under way ({each})."
        found.append(Finding(Code.MIXED_VERSIONS, Level.NOTICE, "", text, Step("Upgrade the other nodes soon.")))
    return found


def _unsupported(gate: VersionGate) -> list[Finding]:
    """Report the members and keepers before `OLDEST`. Their feature set is ours, so the join has let them in."""
    running = [(node, "", gate.nodes[node]) for node in sorted(gate.present)]
    running += [(node, name, its) for name, nodes in gate.older_keepers.items() for node, its in nodes.items()]
    return [
        Finding(
            Code.UNSUPPORTED_VERSION,
            Level.ERROR,
            node,
            f"{f'The keeper of {resource} on ' if resource else ''}{node} runs a Vigil before {OLDEST}, "
            "which this version may misunderstand.",
            Step(f"Replace it on {node}", RENEW, node=node)
            if resource
            else Step(f"Stop {node}, and upgrade it", "crm cluster stop", node=node),
            node=node,
            item=resource,
        )
        for node, resource, release in running
        if is_older(release, OLDEST)
    ]


def _older_keepers(gate: VersionGate) -> list[Finding]:
    return [
        Finding(
            Code.OLDER_KEEPER,
            Level.WARNING,
            node,
            f"The keeper of {resource} on {node} still runs Vigil {release}, "
            f"and is older than its package ({gate.nodes.get(node)}).",
            Step(f"After the maintenance, replace it on {node}. No service restarts", RENEW, node=node),
            node=node,
            item=resource,
        )
        for resource, nodes in gate.older_keepers.items()
        for node, release in nodes.items()
    ]


def _cib(stored: StoredCib) -> list[Finding]:
    found: list[Finding] = []
    if lost := stored.without:
        found.append(
            Finding(
                Code.CIB_LOST,
                Level.ERROR,
                "",
                f"Nothing is decided: every copy of the configuration on {', '.join(lost)} is damaged, "
                f"and no other node has one.",
                Remedy(
                    Step(f"Start a node that has it. Or, on each of them: put a good copy at {stored.folder}/cib.xml"),
                    Step("and restart vigild; to begin with an empty configuration, remove the folder instead."),
                ),
            )
        )
    return found


def _fencing(state: ClusterState) -> list[Finding]:
    options = state.options
    if not options.fencing_enabled:
        return [
            Finding(
                Code.FENCING_DISABLED,
                Level.NOTICE,
                "",
                "Fencing is switched off (fencing-enabled=false): after a split data can be damaged.",
                _ENABLE_FENCING,
            )
        ]
    if state.has_fence_device or not any(rsc.kind is Kind.PRIMITIVE for rsc in state.all_resources):
        return []
    return [
        Finding(
            Code.NO_FENCE_DEVICE,
            Level.ERROR,
            "",
            "Nothing is started: fencing-enabled is true, and no fencing device is configured.",
            Step("Choose a plug, a watchdog, IPMI or another way", ADD_FENCE_DEVICE),
        )
    ]


def _waiting(wait: Waiting) -> list[Finding]:
    """Return a notice about a wait that only a person can end, with its beginning and the command that ends it."""
    since = time.strftime(" (since %Y-%m-%d %H:%M)", time.localtime(wait.since)) if wait.since else ""
    level, code = (Level.WARNING, Code.TICKET_MISSING) if wait.kind == TICKET else (Level.ERROR, Code.FENCING_WAITS)
    settings = Step("Its settings", f"crm resource param {wait.device} show") if wait.device else ""
    first = Remedy(REPAIR_FENCING, settings) if wait.kind == "fencing" and wait.since else ""
    about = wait.resources or wait.nodes
    return Finding(
        code, level, "", f"{WAITS}{wait.text}{since}.", Remedy(first, hint_of(wait)), reason=wait.reason
    ).for_each(about)


def hint_of(wait: Waiting) -> Remedy:
    """Return the hint for a wait: the condition that a person must check first, then the command that ends the wait."""
    condition = f"{wait.condition[:1].upper()}{wait.condition[1:]}"
    step = Step("" if condition else "To end it", wait.does, condition=condition, node=wait.typed_on)
    return Remedy(MAKE_SURE if waiting.rests_on_a_word(wait.does) else "", step)


def _quorum(state: ClusterState, about: StatusAnswer, waits: Sequence[Waiting], *, quorate: bool) -> list[Finding]:
    if quorate:
        return []
    effects = {
        "stop": "all resources are stopped, because the other nodes may run them",
        "freeze": "what runs goes on, nothing else is started",
        "demote": "what is promoted is demoted, the rest goes on",
        "fence": "this partition is fenced",
        "suicide": "this partition is fenced",
        "ignore": "the cluster goes on all the same",
    }
    policy = state.options.no_quorum_policy
    reason = about.quorum.reason
    text = f"No quorum{': ' + reason if reason else ''}. no-quorum-policy={policy}: {effects.get(policy, policy)}."
    hint = next((hint_of(each) for each in waits if each.kind == QUORUM), Remedy())
    if trouble := about.own_network:
        here = about.node
        text = f"{here} has no network: {trouble.text}. {text}"
        return [Finding(Code.NO_QUORUM, Level.ERROR, here, text, hint)]
    lost = [node for node in state.nodes if node.unclean and not node.online and not node.is_remote]
    if hint and len(about.members) == 1:
        # A node without network cannot tell its own fault from the loss of all others.
        here = about.node or "this node"
        hint = Remedy(Step(f"{here} reaches no other node. {BETWEEN.words}", BETWEEN.command), hint)
    elif hint and lost:
        hint = Remedy(BETWEEN, hint)
    if hint and lost and state.options.fencing_enabled and state.has_fence_device:
        hint = Remedy(hint, REJOINING)
    if policy == "ignore":
        return [Finding(Code.NO_QUORUM, Level.WARNING, "", text, hint)]
    return [Finding(Code.NO_QUORUM, Level.ERROR, "", text, hint)]


def _failed_alerts(about: StatusAnswer) -> Iterator[Finding]:
    for alert, reasons in about.alert_failures.items():
        text = f"The alert {alert} fails on {listed(list(reasons))}: {next(iter(reasons.values())).rstrip('.')}."
        hint = Step("", f"crm alert test {alert}", condition="Once it is repaired")
        yield from (Finding(Code.ALERT_FAILED, Level.WARNING, alert, text, hint, node=node) for node in reasons)


def _changing_over(state: ClusterState) -> list[Finding]:
    """Return a notice while VRRP is on."""
    agents = ((each.provider, each.type) for each in state.all_resources if isinstance(each, Primitive))
    if ("vigil", "VRRP") not in agents:
        return []
    text = "The change from keepalived is not complete. keepalived may serve the addresses that count as down here."
    hint = Remedy(
        Step("Complete it on each node that still runs keepalived, or else on any", "crm takeover keepalived FOLDER"),
        Step("Or go back on each node", "crm takeover back"),
    )
    return [Finding(Code.VRRP_ON, Level.WARNING, "", text, hint)]


def _never_joined(state: ClusterState, about: StatusAnswer, *, from_keepalived: bool) -> list[Finding]:
    """Return notices about nodes of vigil.toml that are missing in the CIB.

    Their votes are expected, but they have never joined. The node that answers needs no invitation, although it is
    missing, too, during its first start.
    """
    known = {about.node, *(node.name for node in state.nodes)}
    absent = [node.name for node in about.nodes if not node.member]
    return [
        Finding(
            Code.NODE_NEVER_JOINED,
            Level.ERROR,
            name,
            f"{name} is listed in vigil.toml and has never joined.",
            Step(f"Replace keepalived on {name}", "crm takeover keepalived FOLDER", node=name)
            if from_keepalived
            else Remedy(
                Step("Let it join", f"crm cluster invite {name}"),
                Step("Or take it off the list", f"crm cluster remove {name}"),
            ),
        )
        for name in absent
        if name not in known
    ]


def _without_crm(about: StatusAnswer) -> list[Finding]:
    """Return notices about members that count as off, because only their messaging has joined."""
    nodes = about.nodes
    names = [node.name for node in nodes if node.state == "pending" and not node.crm]
    return [
        Finding(
            Code.NODE_WITHOUT_CRM,
            Level.NOTICE,
            name,
            f"{name} is on and has its vote, but gets no services until its crm has joined.",
            look_if_it_lasts(name),
        )
        for name in names
    ]


def _misnamed(state: ClusterState, about: StatusAnswer) -> list[Finding]:
    """Return notices about members that have another name or id in the configuration. No order reaches them."""
    names = {str(each.id): each.name for each in about.view.members} if about.view else {}
    found = []
    for member, (identity, name) in dict(misnamed(state.cib, names)).items():
        text = (
            f"The cluster cannot control {member}: vigil.toml contradicts the entry 'node {identity}: "
            f"{name}' of the configuration."
        )
        found.append(
            Finding(
                Code.NODE_MISNAMED,
                Level.ERROR,
                "",
                text,
                _correction(name, member, renamed=name not in names.values()),
                item=member,
            )
        )
    return found


def _correction(name: str, member: str, *, renamed: bool) -> Remedy:
    """Return the commands that correct the entry `name` of a member. `renamed`: only its name is wrong, not its id."""
    if renamed:
        return Step("To correct it, on another node", f"crm cluster rename {name} {member}", node="another node")
    return Remedy(
        Step("Save the entries", "cibadmin -Q -o nodes > nodes.xml"),
        Step("Correct the ids, then", "cibadmin -R -o nodes -x nodes.xml"),
    )


def _nodes(state: ClusterState, waits: Sequence[Waiting], *, quorate: bool) -> list[Finding]:
    """Return notices about lost nodes that will be fenced without a person's help, or need no fencing."""
    named = {name for wait in waits for name in wait.nodes if wait.kind != QUORUM}
    found: list[Finding] = []
    for node in state.nodes:
        if node.unclean and quorate and awaits_member(state, node):
            text = f"No member may connect to {node.name}: all are in standby or in maintenance."
            hint = Remedy(
                Step("Its services run on, unwatched."),
                Step("To end it", f"{Online(('NODE',)).line}, or {Ready(('NODE',)).line}"),
            )
            found.append(Finding(Code.REMOTE_UNWATCHED, Level.WARNING, node.name, text, hint))
        elif node.unclean and not node.online and node.name not in named:
            text = (
                f"{node.name} is lost and not known to be off: "
                f"what it ran starts elsewhere when the cluster has switched it off (fencing)."
            )
            if not quorate:
                found.append(Finding(Code.NODE_LOST, Level.ERROR, node.name, f"{text} Fencing needs quorum."))
                continue
            hint = Remedy(MAKE_SURE, Step("", ConfirmOff(node.name), condition=f"Only if you {SURE} that it is off"))
            found.append(Finding(Code.NODE_LOST, Level.ERROR, node.name, text, hint))
    return found


def _fence_devices(state: ClusterState) -> list[Finding]:
    """Return notices about fence devices that have failed, and work on no node.

    Otherwise this would only be noticed when a node must be fenced.
    """
    broken = fence_reach.broken_devices(state)
    devices = {rsc.config_id: rsc for rsc in state.all_resources if isinstance(rsc, Primitive)}
    found = []
    for name in sorted(broken):
        words = last_words(state, devices[name])
        text = (
            f"The fence device {name} does not work{f': {words}' if words else ''}. "
            f"A lost node may stay unfenced, and its services down."
        )
        found.append(
            Finding(
                Code.FENCE_DEVICE_FAILED,
                Level.WARNING,
                name,
                text,
                Step("", Cleanup(name), condition="Once it is repaired"),
            )
        )
    return found


def _not_fenceable(state: ClusterState) -> list[Finding]:
    """Return a notice about online nodes that nothing can fence. A stopped device has a notice of its own."""
    if not state.has_fence_device:
        return []
    found = fence_reach.endangered(state.cib, state.now)
    if not found or waiting.stopped_device(state.cib, state, found[0]):
        return []
    it = "it" if len(found) == 1 else "one of them"
    text = (
        f"No configured device can fence {listed(found, fence_reach.MAX_NAMED)}: if {it} dies, "
        f"its services start nowhere else."
    )
    return Finding(Code.NODE_NOT_FENCEABLE, Level.WARNING, "", text, CHECK_FENCING).for_each(found)


def _slow_stops(state: ClusterState) -> list[Finding]:
    """Return notices about stops that nearly needed their whole timeout. If a stop takes longer, its node is fenced."""
    found = []
    primitives = {rsc.config_id or rsc.id: rsc for rsc in state.all_resources if isinstance(rsc, Primitive)}
    for name, node, took_ms in slow_stops.read(state.cib):
        if name not in primitives:
            continue
        limit_ms = int(state.operations.meta(primitives[name], "stop", 0)[1]["timeout"])
        if took_ms >= slow_stops.NEARLY * limit_ms:
            took = (
                f"The last stop of {name} on {node} took {took_ms / 1000:.1f} s of the "
                f"{limit_ms / 1000:g} s that it may take."
            )
            hint = Step(
                f"{node} is fenced. Give it more time",
                SetByPath(f"{name}.stop.timeout", f"{round(took_ms / 500)}s"),
                condition="If it takes longer",
            )
            found.append(Finding(Code.SLOW_STOP, Level.WARNING, name, took, hint, node=node))
    return found


def _until(state: ClusterState) -> str:
    """Return when maintenance of the whole cluster ends by itself. Empty if a person has to end it."""
    ends = [each.end_s for each in windows(state.cib) if each.scope is Scope.CLUSTER and each.end_s > state.now]
    return f" until {moment(max(ends))}" if ends else ""


def _switched_off(state: ClusterState) -> list[Finding]:
    found: list[Finding] = []
    options = state.options
    if options.maintenance_mode:
        found.append(
            Finding(
                Code.MAINTENANCE_MODE,
                Level.WARNING,
                "",
                f"Maintenance mode{_until(state)}: the cluster starts, stops and recovers nothing.",
                Step("End it", EndMaintenance() if _until(state) else SetOption("maintenance-mode", "false")),
            )
        )
    if options.stop_all_resources:
        found.append(
            Finding(
                Code.ALL_STOPPED,
                Level.WARNING,
                "",
                "All resources are to be stopped (stop-all-resources=true).",
                Step("End it", SetOption("stop-all-resources", "false")),
            )
        )
    return found
