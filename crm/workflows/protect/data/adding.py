"""Adds folders to a volume that serves.

Theory of operation. A pin keeps the service on its node, because only that node has the new folders. They are copied as
in `adopt`, and one transaction gives them to the mount. Until then their originals count. A command without the new
folders takes the pin back.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lxml.etree import _Element

from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, edit
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.data import choices, moving, nodes, resources
from crm.workflows.protect.data.moving import Move
from crm.workflows.protect.data.resources import Parts
from crm.workflows.protect.data.service_volume import ServiceVolume, of_shell
from crm.workflows.protect.service import Phase
from crm.workflows.protect.work import refusal
from crm.workflows.wizards.recipes import WizardError


def plan(
    target: Target, cib: _Element, subject: ServiceVolume, parts: Parts, new: Sequence[str], now: _Element
) -> Work:
    """`cib` becomes the configuration with the new folders. `now`: the present one, with its status."""
    name, order = subject.name, replace(subject.order, folders=tuple(new))
    home = parts.home or next(iter(moving.serving(state_in(now), parts.mount)), "")
    if not home:
        raise refusal(name, [f"no node has its volume mounted; see:  crm why {parts.mount}"])
    hosts = {node: nodes.inspect(target, node, order) for node in subject.nodes}
    needed, free = choices.data_bytes(hosts[home]), nodes.measure(target, home, parts.name).free_bytes
    problems = [*choices.unfit(hosts), *choices.of_data(hosts, home), *of_shell(target, home, new)]
    if parts.phase is Phase.SERVING and free < (least := choices.with_margin(needed)):
        problems.append(
            f"its volume has {size_text(free)} free, and the data need {size_text(least)}; "
            f"first:  crm data grow {name} SIZE"
        )
    if problems:
        raise refusal(name, problems)
    move = Move(name, home, order, needed, Phase.ADDING, mounted=parts.folders)

    def pin(cib: _Element) -> None:
        present = resources.of_service(cib, name)
        if present is None or present.folders != parts.folders or moving.serving(state_in(cib), parts.mount) != [home]:
            raise WizardError(f"{name} has moved meanwhile")
        resources.pin(cib, parts.name, name, Phase.ADDING, home)

    def switch(cib: _Element) -> None:
        move.check(cib)
        resources.serve(cib, parts.name, name, subject.order.folders)

    def holders(cib: _Element) -> list[str]:
        return [name] if resources.holder(cib, parts.name) else []

    def actions() -> Iterator[Action]:
        def unpin(run: Run) -> None:
            edit(run.target, lambda cib: resources.unpin(cib, parts.name), run.client)

        protecting = subject.protecting(pin)
        yield replace(protecting, undo=unpin, owners=holders)
        yield from move.actions("in", lambda run: nodes.change(run.target, home, "drop_copies", order))

    def prove(run: Run) -> Report:
        # Before the switch, this guard would keep the spare from serving if the addition is given up.
        for spare in set(subject.nodes) - {home}:
            nodes.change(run.target, spare, "guard", subject.order)
        return subject.prove(run)

    resources.serve(cib, parts.name, name, subject.order.folders)
    step = f"{home} copies {', '.join(new)} ({size_text(needed)}) onto the volume, and keeps the original."
    return replace(subject.work((step,), subject.interruption, tuple(actions()), switch), proof=prove)


def giving_up(subject: ServiceVolume, parts: Parts) -> Work:
    """Plan a command that names no new folder. It also writes the guards again."""
    online = [node for node in subject.nodes if node in subject.found.machines]
    work = replace(subject.base, line=subject.line, proof=subject.prove)
    if parts.phase is Phase.SERVING:
        return replace(work, actions=(*map(subject.guarding, online), *work.actions))
    if parts.home not in online:
        raise refusal(subject.name, [f"{parts.home} was adding a folder to its volume, and is offline"])

    def release(cib: _Element) -> None:
        resources.unpin(cib, parts.name)
        resources.let_run(cib, parts.name)

    def drop(run: Run) -> None:
        nodes.change(run.target, parts.home, "drop_copies", subject.order)

    step = f"{subject.name} goes on without the folders that an earlier command was adding."
    dropping = Action("Delete their copies.", drop, "")
    actions = (*map(subject.guarding, online), moving.committing(step, release), dropping, *work.actions)
    return replace(work, steps=(step, *work.steps), actions=actions)
