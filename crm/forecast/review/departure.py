"""Follow what happens to the rest of the cluster when a command takes nodes away.

Theory of operation. The nodes take their votes along. If the others then lack quorum, they follow `no-quorum-policy`,
unless their watchdogs reset them. Nobody waits for services to start elsewhere, so the plan loses quorum at once.
But a node that shuts down has left before the others can fence themselves. It keeps its power, and its unmanaged
services.
"""

from collections.abc import Collection
from functools import partial

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands.command import Command, Departure, Stage
from crm.admin.commands.costs import Cost, Kind
from crm.admin.verbs import attributes, quorum, unmanaged
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.policy import forecast, inject


def assume(command: Command[object], cluster: Target, after: _Element) -> tuple[list[Cost], list[Stage]]:
    """Change the copy `after` for the first step of a departure. Return the cost in quorum, and the later steps."""
    if command.departure not in (Departure.SHUTDOWN, Departure.POWER):
        return [], []
    state, power = state_in(after), command.departure is Departure.POWER
    members = [node for node in state.nodes if not node.is_remote]
    going = [node.name for node in members if node.name in command.named]
    costs, lost, resets = _votes(cluster, after, command.named, power=power)
    off = going if power else []
    if resets:
        off = [*off, *(node.name for node in members if node.online and node.name not in going)]
    fences_later = lost and not power and state.options.no_quorum_policy == "fence"
    if fences_later:
        inject.quorum(after, "false")
    elif lost:
        forecast.lose_quorum(after)
        for name in off if power else ():
            inject.node_fail(after, name)
    for name in going if state.options.shutdown_lock and not power else ():  # Unlike a standby, it moves nothing.
        attributes.put(DocumentTarget(after, check=False), attributes.transient(name, "shutdown"), str(state.now))
    later: list[Stage] = [partial(_switch_off, off)] if off else []
    if fences_later:
        return costs, [*later, partial(_leave_without_quorum, going)]
    # Only with fencing does the policy engine read the history of an absent node.
    keeping = [node.name for node in members if node.name in going and unmanaged.left_alone_on(node)]
    if keeping and not power and state.options.fencing_enabled:
        later.append(partial(_leave_running, keeping))
    return costs, later


def _leave_running(nodes: Collection[str], copy: DocumentTarget) -> None:
    """Let nodes leave with services that the cluster leaves alone. What depends on these services then stops."""
    for node in state_in(copy.load()).nodes:
        if node.name in nodes and not any(rsc.managed for rsc in node.running):
            inject.node_down(copy.load(), node.name, keeps_running=True)


def _leave_without_quorum(nodes: Collection[str], copy: DocumentTarget) -> None:
    _leave_running(nodes, copy)
    forecast.lose_quorum(copy.load())


def _switch_off(off: Collection[str], copy: DocumentTarget) -> None:
    for name in off:
        inject.node_down(copy.load(), name)


def _votes(cluster: Target, after: _Element, nodes: Collection[str], *, power: bool) -> tuple[list[Cost], bool, bool]:
    """Return the costs, whether the others lose their quorum without these nodes, and whether they are reset then."""
    try:
        lost = quorum.lost_without(quorum.messaging(cluster, "quorum"), after, nodes, cleanly=not power)
        resets = bool(lost and quorum.messaging(cluster, "watchdog").get("own", {}).get("open"))
    except ApiError as error:
        # A document has no votes. A user may fence nodes without the right to see the votes.
        text = f"It is unknown whether the other nodes keep their quorum: {error.message}."
        return [] if isinstance(cluster, DocumentTarget) else [Cost(Kind.QUORUM, text)], False, False
    text = f"{lost} Its watchdogs reset it, unless on_quorum_loss is ignore." if resets else lost
    return [Cost(Kind.QUORUM, text)] if lost else [], bool(lost), resets
