"""Plans `crm data repair` for a volume whose file was deleted on a node that has not rebooted since.

Theory of operation. DRBD has to rest while a disk is copied, so a constraint keeps it off one node after the other. The
spare comes first. It then takes the service over, while the other node saves its file.
"""

from collections.abc import Iterator
from functools import partial

from lxml.etree import _Element

from agents.storage.drbd.facts import HOME, Room
from crm.admin.verbs import unmanaged
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.target import edit
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import problems
from crm.workflows.protect.data import choices, moving, nodes, resources
from crm.workflows.protect.data.pair import Pair
from crm.workflows.wizards.recipes import WizardError


def plan(pair: Pair) -> Work:
    """Raise WizardError with all problems."""
    service, home = pair.parts.service, pair.primary
    lost = sorted((node for node, each in pair.gauges.items() if each.has_lost_file), key=home.__eq__)
    if found := list(_problems(pair, lost)):
        raise pair.refusal(*found)
    questions = []
    if home in lost and _has_spare(pair):
        questions.append(f"{service} will move to {pair.other(home)}, or stop for the copy if it may not run there.")
    elif home in lost:
        questions.append(f"{service} will stop while {home} copies its disk.")
    resuming = moving.committing("Let DRBD run on both nodes.", partial(_resume, pair))
    earlier = (pair.changing(f"End an earlier copy on {node}.", node, "cancel") for node in lost)
    return Work(
        service,
        pair.line("repair"),
        tuple(f"{node} stops DRBD, and copies its disk into a new file. Do not reboot it before." for node in lost),
        tuple(questions),
        (*earlier, resuming, *(action for node in lost for action in _actions(pair, node, resuming))),
        proof=partial(_prove, pair, lost),
    )


def _has_spare(pair: Pair) -> bool:
    """Return whether DRBD connects both nodes, or will do so when an interrupted command goes on."""
    up = [each for each in pair.state.nodes if each.name in pair.gauges and not each.standby]
    return pair.is_connected or (len(up) > 1 and resources.is_paused(pair.state.cib, pair.parts.name))


def _problems(pair: Pair, lost: list[str]) -> Iterator[str]:
    yield from problems.unsettled(pair.state)
    if why := unmanaged.reason(pair.state.cib, pair.parts.clone):
        yield f"the cluster cannot stop {pair.parts.clone}: {why}"
    for node in lost:
        gauge = pair.gauges[node]
        if (needed := gauge.disk_bytes + choices.reserve(Room.FILE)) > gauge.spare_bytes:
            yield (
                f"{node}: {HOME} has {size_text(gauge.spare_bytes)} free; expected {size_text(needed)}. "
                f"Make room without a reboot. Or, while the other node serves:  {pair.line('replace', node)}"
            )


def _actions(pair: Pair, node: str, resuming: Action) -> Iterator[Action]:
    def await_spare(run: Run) -> None:
        if behind := pair.caught_up(run).remaining:
            raise WizardError(f"{behind[0]}\nDo not reboot {node}. To go on later:  {pair.line('repair')}")

    def undo(run: Run) -> None:
        nodes.change(run.target, node, "cancel", pair.order)
        edit(run.target, partial(_resume, pair), run.client)

    def save(run: Run) -> None:
        nodes.work(run, node, "save_file", pair.order, pair.gauges[node].disk_bytes)

    if node == pair.primary and _has_spare(pair):
        yield Action(f"Wait until {pair.other(node)} has all data.", await_spare, "")
    pausing = moving.committing("", partial(resources.pause_drbd, parts=pair.parts, node=node))
    yield Action(f"Stop DRBD on {node}.", pausing.run, undo)
    yield Action(f"Save the disk of {node}.", save, "")
    yield resuming


def _resume(pair: Pair, cib: _Element) -> None:
    resources.resume_drbd(cib, pair.parts.name)


def _prove(pair: Pair, lost: list[str], run: Run) -> Report:
    saved = Report(tuple(f"The disk of {node} is in a file again, so it survives a reboot." for node in lost))
    return saved.followed_by(pair.caught_up(run)) if _has_spare(pair) else saved
