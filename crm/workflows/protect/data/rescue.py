"""Brings a volume back that may not serve unasked: the last surviving copy, or a damaged file system."""

from functools import partial
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.storage.drbd.facts import Gauge, Order
from crm.admin.verbs import lifecycle
from crm.admin.verbs.resources import state_of
from crm.health.status.model import MAKE_SURE
from crm.policy.model import ClusterState
from crm.policy.replicas import drbd_bans
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.data import moving, nodes, resources
from crm.workflows.protect.data.resources import Parts
from crm.workflows.wizards.recipes import WizardError

ON_RETURN: Final = "If the other copy returns with writes that this one lacks, both stay until you choose."


def plan_alone(state: ClusterState, parts: Parts, node: str) -> Work:
    """Plan `crm data keep` for a copy whose peer is absent, while other members are there."""
    (other,) = (each for each in parts.nodes if each != node)
    if any(each.name == other and each.unclean for each in state.nodes):
        raise WizardError(f"{other} has not been fenced, and may still serve {parts.service}; see:  crm status")
    return Work(
        parts.service,
        command_line(("crm", "data", "keep", parts.service, node)),
        (f"{parts.service} goes on with the copy of {node}. {ON_RETURN}", MAKE_SURE),
        (f"{parts.service} loses all that {other} has written without {node}.",),
        (Action(f"Choose the copy of {node}.", partial(serve_alone, parts=parts, node=node), ""),),
        proof=partial(_prove, parts, node, f"{parts.service} goes on with the copy of {node}."),
    )


def serve_alone(run: Run, parts: Parts, node: str) -> None:
    """Let a copy serve whose peer is off. Raise WizardError or ApiError."""
    own = (ban for ban in drbd_bans.read(state_of(run.target)) if ban.resource == parts.clone)
    bans = [ban.id for ban in own if node in ban.banned]

    def choose(cib: _Element) -> None:
        # DRBD's handler refuses a promotion beside the old ban. The cluster must not promote before the step has ended.
        resources.lift_bans(cib, bans)
        resources.forbid_serving(cib, parts, node)

    # The bans must stay on a copy that cannot serve. A whole one may come back.
    nodes.change(run.target, node, "check_whole", Order(parts.name))
    moving.committing("", choose).run(run)
    try:
        nodes.change(run.target, node, "serve_alone", Order(parts.name))
    finally:
        with lifecycle.uninterrupted():
            moving.committing("", partial(resources.let_serve, name=parts.name)).run(run)
    lifecycle.forget(run.target, parts.clone, node, everything=True)  # The probe sets the new promotion score.
    moving.await_place(run, parts.service, "clone", node)


def plan_repair(parts: Parts, home: str, gauge: Gauge) -> Work:
    """Plan the repair of a file system for which e2fsck needs a person's consent."""
    saving = command_line(("dd", f"if={gauge.volume.store if gauge.volume else ''}", "of=FILE", "bs=1M"))
    let_mount = moving.committing(
        f"Mount the volume, and start {parts.service}.", partial(resources.let_mount, name=parts.name)
    )

    def repair(run: Run) -> None:
        nodes.work(run, home, "fsck", Order(parts.name), 0)
        lifecycle.forget(run.target, parts.mount)

    # After an interruption e2fsck may still run, and a mount would end it. So only a repeated command lets it mount.
    stays = f"The volume stays unmounted. To go on:  crm data repair {parts.service}"
    lost = f"/run/vigil-volumes/mounts/{parts.name}/lost+found"
    done = (
        f"The file system of {parts.service} is sound again. Files that have lost their names are in {lost} on {home}."
    )
    return Work(
        parts.service,
        command_line(("crm", "data", "repair", parts.service)),
        (
            f"The file system of {parts.service} has errors. DRBD has copied them, so both nodes have them.",
            f"To save the present state first, while {parts.service} is stopped, on {home}:  {saving}",
            f"{parts.service} stops, and e2fsck repairs the file system on {home}.",
        ),
        ("e2fsck may delete damaged files, or move them to lost+found. That cannot be undone.",),
        (
            moving.committing("Unmount the volume.", partial(resources.unmount, parts=parts, home=home), stays),
            Action("Repair the file system.", repair, ""),
            let_mount,
        ),
        proof=partial(_prove, parts, home, done),
    )


def _prove(parts: Parts, node: str, done: str, run: Run) -> Report:
    moving.await_place(run, parts.service, "mount", node)
    return Report((done,))
