"""Follows the live migrations of a move, a ban or a standby, because the service stays behind if one fails."""

import math
import sys
import time
from collections.abc import Collection, Mapping
from typing import Final

from crm.admin.commands.resources import Cleanup
from crm.admin.verbs import migrations
from crm.admin.verbs.lifecycle import idle_by
from crm.admin.verbs.resources import state_in, state_of
from crm.policy.model import ClusterState, FailedOp, Primitive
from crm.shell.session import ShellError
lazy from crm.forecast.review.command import Review
lazy from crm.policy.schedule import schedule
lazy from crm.shell.shell import Shell

IN_SCRIPT_S: Final = 10
"""Time for which a script without --wait is held up. libvirt refuses a migration at its beginning."""
LOOK_S: Final = 1


def follow(shell: Shell, found: Review, *, wait: bool) -> None:
    """Raise ShellError if a migration of this committed change fails, or an earlier failure prevents it."""
    origins = {each.what: each.origin for each in (found.plan.steps if found.plan else ()) if each.change == "Migrate"}
    if not origins and found.before.find("status//lrm_rsc_op[@operation='migrate_to']") is None:
        return
    before = state_in(found.before)
    earlier = migrations.failures(before)
    origins = {name: node for name, node in origins.items() if _is_service(before, name)}
    state = _await(shell, origins, math.inf if wait or sys.stdin.isatty() else IN_SCRIPT_S) if origins else before
    known = {each.entry.xml.get("transition-key") for each in earlier}
    new = [each for each in migrations.failures(state) if each.entry.xml.get("transition-key") not in known]
    failed = [*(each for each in new if each.resource.id in origins), *_holding(found, earlier, before.now)]
    if lines := [line for each in failed for line in _lines(each)]:
        raise ShellError(lines[0], tuple(lines[1:]))


def _is_service(state: ClusterState, name: str) -> bool:
    return isinstance(rsc := state.by_id.get(name), Primitive) and not rsc.is_connection


def _await(shell: Shell, origins: Mapping[str, str], limit_s: float) -> ClusterState:
    deadline, told = time.monotonic() + limit_s, set[str]()
    while True:
        idle = idle_by(shell.session, time.monotonic() + LOOK_S)
        state = state_of(shell.session)
        moving = (rsc for name in origins if isinstance(rsc := state.by_id.get(name), Primitive))
        left = [
            rsc
            for rsc in moving
            if rsc.pending_operation or origins[rsc.id] in (each.name for each in rsc.active_nodes)
        ]
        if idle or not left:
            return state
        if time.monotonic() >= deadline:
            shell.warn(f"The migration of {', '.join(each.id for each in left)} goes on. --wait tells how it ends.")
            return state
        lines = set(migrations.under_way(left))
        for line in sorted(lines - told):
            shell.warn(line)
        told |= lines


def _holding(found: Review, earlier: Collection[FailedOp], now_s: int) -> list[FailedOp]:
    """Return the earlier failures that keep something in place which the command would move."""
    meant = [
        each
        for each in earlier
        if migrations.stays(each) and {each.resource.id, each.resource.top.id, each.node.name} & {*found.named}
    ]
    held = {each.id for each in schedule(found.after, now_s).state.all_resources if each.is_held} if meant else set()
    return [each for each in meant if each.resource.id in held]


def _lines(failure: FailedOp) -> tuple[str, str]:
    name, after = failure.resource.id, f"See:  crm why {failure.resource.id}"
    if migrations.stays(failure):
        after = f"{name} runs on at {failure.node.name}. After the repair, this moves it:  {Cleanup(name).line}"
    return f"the live migration of {name} has failed: {migrations.reason(failure)}", after
