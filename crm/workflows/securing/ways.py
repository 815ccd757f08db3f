"""Gives a volume or a virtual machine the encrypted way that `crm protect` chooses today. Both run on."""

from functools import partial

from crm.admin.verbs import lifecycle
from crm.admin.verbs.resources import find
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.protect.data import rewiring
from crm.workflows.protect.guests import ways
from crm.workflows.securing.request import Subject, set_parameters


def plan_volume(subject: Subject) -> Work:
    return rewiring.plan(subject.target, subject.state.cib, subject.name).added_to(Work(subject.name, subject.line))


def plan_machine(subject: Subject) -> Work:
    name = subject.name
    given = subject.state.operations.parameters(find(subject.state, name).leaves()[0], None)
    wanted = {"migration_options": ways.tunnelled(given.get("name", name), given)["migration_options"]}

    def prove(run: Run) -> Report:
        lifecycle.settle(run.target, subject.request.limit_s)
        return Report((f"{name} is converted, and migrates through libvirt's connection",))

    step = f"{name} runs on. Its live migrations go through libvirt's encrypted connection from now on."
    return Work(name, subject.line, (step,), edit=partial(set_parameters, {name: wanted}), proof=prove)
