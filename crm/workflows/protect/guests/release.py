"""Gives a guest back to libvirt or podman without a stop, in the steps of `crm.workflows.protect.release`."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from agents.common.foreign_text import command_line
from agents.services.guests.facts import MACHINE, Order
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.lifecycle import settle
from crm.admin.verbs.resources import state_in, state_of
from crm.admin.verbs.target import Target, local_node
from crm.forecast.review.dependencies import Dependencies
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.protect import nodes, release
from crm.workflows.protect import problems as obstacles
from crm.workflows.protect.access import adopt as access
from crm.workflows.protect.access.resources import of_service
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.guests import hosts, resources
from crm.workflows.protect.service import allowed, ids
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class GuestReturn(release.Return):
    guest: resources.Guest

    def prove(self, run: Run) -> Report:
        return replace(release.Return.prove(self, run), done=tuple(self._places(run.target)))

    def _hand_over(self, target: Target) -> None:
        settle(target)
        state, name = state_of(target), self.guest.parameters["name"]
        if self.guest.agent == MACHINE:
            found = nodes.survey(target, state, ())
            guest = resources.named(state.cib, MACHINE, name) or self.guest
            copies, here = hosts.copies(target, found.machines, MACHINE, name), local_node(target)
            able = allowed(state.cib, guest.service.name, copies)
            home = max(copies, key=lambda node: (copies[node].running, node in able, node == here))
            hosts.change(target, home, "give", Order(MACHINE, guest.parameters))

    def _places(self, target: Target) -> Iterator[str]:
        name = self.guest.parameters["name"]
        online = [each.name for each in state_of(target).nodes if each.online and not each.is_remote]
        for node, each in hosts.copies(target, online, self.guest.agent, name).items():
            if each.running or each.parameters:
                boot = "starts" if each.starts_at_boot else "does not start"
                yield f"{name} {'runs' if each.running else 'is stopped'} on {node}, and {boot} there at boot."


def plan(target: Target, configuration: Configuration, name: str) -> Work:
    """Plan `crm unprotect` for a guest, or else for the units with this name. Raise WizardError."""
    cib = configuration.base
    known = (each for each in resources.guests(cib) if "name" in each.parameters and not each.service.is_cloned)
    found = [each for each in known if name in (each.id, each.service.name, each.parameters["name"])]
    if not found:
        return release.plan(target, configuration, name)
    guest = max(found, key=lambda each: name in (each.id, each.service.name))
    service = guest.service
    leaving = (*ids(service.addresses.values()), guest.id)
    checks = tuple(ids((*service.checks.values(), *of_service(cib, service.name))))
    problems = [*obstacles.unsettled(state_in(cib))]
    for other in (each for each in service.members if each not in (*leaving, *checks)):
        problems.append(f"its group also has {other}; see:  crm configure modgroup {service.name} remove {other}")
    if problems:
        raise WizardError(f"{name} cannot be given back yet; nothing was changed", problems)
    mirror = mirror_of(cib, service.name)
    own = {service.name, *leaving, *checks, *((mirror.id, mirror.clone) if mirror else ())}
    ties = (each for each in Dependencies(cib).needs if each.firm and (each.first in own) != (each.second in own))
    questions = dict.fromkeys(
        f"The cluster will no longer know that {each.second} needs {each.first}." for each in ties
    )
    back = GuestReturn(
        command_line(("crm", "unprotect", name)),
        (),
        tuple(service.addresses),
        leaving,
        {},
        checks,
        guest,
        mirror=mirror,
    )
    back.assume(configuration)
    step = f"{'libvirt' if guest.agent == MACHINE else 'podman'} takes {name} back, without a stop."
    return access.leaving(back.work(service.name, (step,), tuple(questions)), cib, service.name)
