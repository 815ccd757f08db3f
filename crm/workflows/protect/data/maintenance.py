"""Plans `crm data grow`, `compare`, `repair` and `keep`, for a volume that serves.

None of them keeps a journal. Each asks the nodes what is so, and does what is left.
"""

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final

from agents.common.foreign_text import command_line
from agents.storage.drbd.facts import MIB, Gauge, Order, Room, with_metadata
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import find
from crm.admin.verbs.target import Target, edit, read
from crm.policy.replicas.drbd_states import State
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import problems as obstacles
from crm.workflows.protect.data import choices, moving, nodes, request, rescue, resources, rewiring, saving, ways
from crm.workflows.protect.data.pair import Pair, copy_in

RETRY_S: Final = 60
"""Time for the cluster to promote the other node, after a mount has failed."""


def grow(target: Target, configuration: Configuration, name: str, size: str = "") -> Work:
    """Without a size, the volume fills the disks that it has."""
    pair = Pair.named(target, configuration.base, name)
    pair.need_equal()
    service, home, gauges = pair.parts.service, pair.primary, pair.gauges
    if not home or not gauges[home].used_bytes:
        raise pair.refusal(f"no node has its volume mounted; see:  crm why {pair.parts.mount}")
    wanted = _wanted_bytes(gauges, size)
    if problems := list(_lack_of_room(pair, wanted)):
        raise pair.refusal(*problems)
    before, order = gauges[home], Order(pair.parts.name, size_bytes=wanted)
    small = [node for node, each in gauges.items() if each.disk_bytes < wanted]
    grows = with_metadata(before.device_bytes) < wanted

    def report(run: Run) -> Report:
        now = nodes.measure(run.target, home, order.name)
        has = f"The volume of {service} has {size_text(now.device_bytes)}, and {size_text(now.free_bytes)} are free."
        more = () if size or grows else (f"Its disks have not grown. To enlarge them:  {pair.line('grow', 'SIZE')}",)
        return Report((has,), remaining=more).followed_by(pair.caught_up(run))

    return Work(
        service,
        pair.line("grow", *filter(None, [size])),
        (
            *(f"{node} enlarges its disk to {size_text(wanted)}." for node in small),
            f"{home} lets the volume fill its disks, while {service} runs.",
        ),
        (f"{service} has no failover until DRBD has copied the new room.",) * grows,
        (
            *(pair.changing(f"Enlarge the disk of {node}.", node, "enlarge", order) for node in gauges),
            Action("Grow the volume.", lambda run: nodes.work(run, home, "grow", order, 0), ""),
        ),
        proof=report,
    )


def compare(target: Target, configuration: Configuration, name: str) -> Work:
    pair = Pair.named(target, configuration.base, name)
    pair.need_equal()
    service, node = pair.parts.service, pair.primary or pair.parts.nodes[0]
    size_bytes = pair.gauges[node].device_bytes

    def report(run: Run) -> Report:
        copy = copy_in(pair.parts.name, nodes.measure(run.target, node, pair.parts.name))
        if copy is None or copy.state not in (State.SYNCHRONOUS, State.DIFFERS):
            return Report((), ("the connection has ended during the comparison; see:  crm status",))
        if copy.state == State.SYNCHRONOUS:
            return Report((f"Both copies of {service} are equal ({size_text(size_bytes)}).",))
        advice = (
            "A disk may be failing, so look at dmesg on both nodes. Vigil cannot know which copy is right.",
            f"To give the spare the blocks of the active node:  {pair.line('repair')}",
        )
        return Report((), (f"the copies of {service} differ in {size_text(copy.lag_bytes)}", *advice))

    step = f"{' and '.join(pair.gauges)} read and compare {size_text(size_bytes)}, while {service} runs."
    comparing = Action("Compare the copies.", lambda run: nodes.work(run, node, "compare", pair.order, size_bytes), "")
    return Work(service, pair.line("compare"), (step,), actions=(comparing,), proof=report)


def repair(target: Target, configuration: Configuration, name: str) -> Work:
    pair = _with_primary(target, Pair.named(target, configuration.base, name))
    if any(each.has_lost_file for each in pair.gauges.values()) or resources.is_paused(
        configuration.base, pair.parts.name
    ):
        return saving.plan(pair)
    if (home := pair.primary) and (pair.is_damaged or resources.is_unmounted(configuration.base, pair.parts.name)):
        return rescue.plan_repair(pair.parts, home, pair.gauges[home])
    if problems := list(pair.absent()):
        raise pair.refusal(*problems)
    if pair.is_split:
        raise pair.refusal(f"its copies have different changes; choose one:  {pair.line('keep', 'NODE')}")
    if pair.has_half_a_tunnel:
        return rewiring.plan(target, configuration.base, name).added_to(Work(pair.parts.service, pair.line("repair")))
    steps = ["Both nodes attach their disks and connect, as far as that is not so."]
    actions = [pair.changing(f"Connect {node}.", node, "connect") for node in pair.gauges]
    if pair.tunnelled:  # A node may have lost its key.
        actions.append(ways.opening(pair.tunnelled))
    questions = []
    if different := [copy for copy in map(pair.copy, pair.gauges) if copy and copy.state == State.DIFFERS]:
        if not (home := pair.primary):
            raise pair.refusal(f"no node serves, so no copy counts; see:  crm why {pair.parts.clone}")
        spare = pair.other(home)
        questions.append(f"{spare} gets {size_text(different[0].lag_bytes)} of {home}, in place of its own blocks.")
        actions.append(pair.changing(f"Let {spare} fetch the blocks.", spare, "reconnect"))
    actions.append(Action("Wait for DRBD.", pair.await_link, ""))
    service = pair.parts.service
    return Work(service, pair.line("repair"), tuple(steps), tuple(questions), tuple(actions), proof=pair.caught_up)


def keep(target: Target, configuration: Configuration, name: str, node: str) -> Work:
    """Choose the copy that counts: after a split brain, or when the other node is gone."""
    pair = Pair.named(target, configuration.base, name)
    parts, kept = pair.parts, pair.member(node)
    loser, line = pair.other(kept), pair.line("keep", kept)
    allow = partial(resources.let_serve, name=parts.name)
    allowing = moving.committing(f"Let both nodes serve {parts.service}.", allow)
    if loser not in pair.gauges and not pair.primary and kept in pair.gauges:
        return rescue.plan_alone(pair.state, parts, kept)
    if not pair.is_split:
        if not resources.may_not_serve(configuration.base, parts.name):
            raise pair.refusal(f"it has no split brain; see:  crm data status {parts.service}")
        waiting = [pair.changing(f"Connect {kept}.", kept, "connect"), Action("Wait for DRBD.", pair.await_link, "")]
        return Work(parts.service, line, (allowing.text,), actions=(*waiting, allowing), proof=pair.caught_up)
    problems = [*obstacles.unsettled(pair.state), *pair.absent()]
    if pair.primary == loser and (why := unmanaged.reason(pair.state.cib, parts.clone)):
        problems.append(f"{loser} serves, and the cluster cannot stop it: {why}")
    if problems:
        raise pair.refusal(*problems)

    def undo(run: Run) -> None:
        edit(run.target, allow, run.client)

    def demote(run: Run) -> None:
        moving.committing("", partial(resources.forbid_serving, parts=parts, node=loser)).run(run)

    volume = pair.gauges[loser].volume
    backup = command_line(("dd", f"if={volume.store if volume else ''}", "of=FILE", "bs=1M"))
    return Work(
        parts.service,
        line,
        (f"{loser} gets the data of {kept}. To save its own first, there:  {backup}",),
        (
            f"{loser} loses all changes that it has made since the split.",
            *([f"{parts.service} will stop on {loser}, and start with the data of {kept}."] * (pair.primary == loser)),
        ),
        (
            Action(f"Keep {parts.service} off {loser}.", demote, undo),
            moving.committing(f"Let the copy of {kept} count.", partial(resources.trust, parts=parts, node=kept)),
            pair.changing(f"Give up the changes of {loser}.", loser, "discard"),
            pair.changing(f"Connect {kept}.", kept, "connect"),
            Action("Wait for DRBD.", pair.await_link, ""),
            allowing,
        ),
        proof=pair.caught_up,
    )


def _with_primary(target: Target, pair: Pair) -> Pair:
    """Wait for a primary while the cluster retries a mount that fails. Only a primary sees the errors of ext4."""
    looks = [pair]

    def lacking() -> str:
        looks.append(Pair.of(target, read(target), pair.parts))
        return "" if looks[-1].primary else "no node is DRBD's primary"

    is_retried = any(each.fail_counts for each in find(pair.state, pair.parts.mount).leaves())
    if (is_retried or pair.is_damaged) and not pair.primary and any(map(pair.copy, pair.gauges)):
        catching_up.wait(lacking, RETRY_S)
    return looks[-1]


def _wanted_bytes(gauges: Mapping[str, Gauge], size: str) -> int:
    if size:
        return choices.rounded(request.size_bytes(size))
    fixed = [each.disk_bytes for each in gauges.values() if each.volume and each.volume.room == Room.DEVICE]
    return min(fixed) // MIB * MIB if fixed else max(each.disk_bytes for each in gauges.values())


def _lack_of_room(pair: Pair, wanted: int) -> Iterator[str]:
    if wanted < (present := max(each.device_bytes for each in pair.gauges.values())):
        yield f"its volume has {size_text(present)}, and cannot shrink; expected a larger size"
    for node, each in pair.gauges.items():
        if each.has_lost_file:
            yield f"{node}: the file of its disk was deleted; first:  {pair.line('repair')}"
        if not each.volume or each.disk_bytes >= wanted:
            continue
        if each.volume.room == Room.DEVICE:
            yield (
                f"{node}: {each.volume.place} has {size_text(each.disk_bytes)}; enlarge it, or take another one:  "
                f"{pair.line('replace', node, '--device', 'DEVICE')}"
            )
        elif wanted - each.disk_bytes > (spare := each.spare_bytes - choices.reserve(each.volume.room)):
            yield f"{node}: it can add {size_text(max(spare, 0))} to {choices.described(each.volume)}; make room there"
