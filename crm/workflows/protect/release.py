"""Gives units back to systemd without a stop.

Theory of operation. The cluster stops a deleted resource that it remembers as running. So the order is:

1. The resources go into maintenance. A constraint (`LEAVING`) forbids their start on any node.
2. systemd takes care of the units again, and enables them on the node where they run.
3. The cluster probes them again. The probes answer "not running" (`agents.types.RELEASED`).
4. The resources are deleted.

After an interruption, `crm unprotect` goes on, and `crm protect` goes back.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from agents.services.units.facts import is_cron_unit
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.lifecycle import forget, resource_in, settle
from crm.admin.verbs.resources import find, places, state_in, state_of
from crm.admin.verbs.target import Target, edit
from crm.cib.records import backups
from crm.forecast.review import restores
from crm.forecast.review.dependencies import GROUP, Dependencies
from crm.policy import needs
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import cron_jobs, nodes, resources
from crm.workflows.protect import leaving as left_out
from crm.workflows.protect import problems as obstacles
from crm.workflows.protect.access import adopt as access
from crm.workflows.protect.access.resources import keep_last, of_service
from crm.workflows.protect.folders import resources as folders
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.service import Service, ids, services
from crm.workflows.protect.work import SETTLED
from crm.workflows.steps.orders import Application
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class Return:
    """`leaving`: the ids of the primitives. `staying`: those of the service's other units, by unit."""

    line: str
    units: tuple[str, ...]
    ips: tuple[str, ...]
    leaving: tuple[str, ...]
    staying: Mapping[str, str]
    checks: tuple[str, ...]
    """The ids of the checks, probe ports and DNS names that end. They stop like any deleted resource."""
    mirror: folders.Mirror | None = field(default=None, kw_only=True)
    """The folders that are no longer copied."""

    def set_aside(self, cib: _Element) -> None:
        Configuration(cib, cib).delete(self.checks)
        if self.mirror:
            folders.remove(Configuration(cib, cib), self.mirror)
        for name in self.leaving:
            element = resource_in(cib, name)
            resources.begin_leaving(Configuration(cib, cib), element)
            if self.staying and (group := elements.top(element)) is not element:
                elements.move_after(element, group)
        for service in services(cib):
            if service.units.keys() & self.staying:
                keep_last(cib, service.element)
            for check in service.checks.values() if service.units.keys() & self.staying else ():
                resources.attach(cib, check, self.staying)

    def assume(self, configuration: Configuration) -> None:
        """Change a configuration and its status to what they will be."""
        self.set_aside(configuration.root)
        configuration.delete(self.leaving)
        gone = (*self.leaving, *self.checks, *([self.mirror.id] if self.mirror else []))
        for history in configuration.root.findall("status/node_state/lrm/lrm_resources/lrm_resource"):
            if history.get("id") in gone:
                elements.remove(history)

    def work(self, name: str, steps: tuple[str, ...], questions: tuple[str, ...]) -> Work:
        stays = "The resources are in maintenance. They stay so, because their node may start them at boot already."
        actions = (
            Action(f"Put {name} into maintenance.", lambda run: edit(run.target, self.set_aside, run.client), ""),
            Action(f"Give {name} back.", self._release, stays),
        )
        return Work(
            name, self.line, steps, questions, actions, self._delete, self.prove, settled=SETTLED, watch="crm status"
        )

    def prove(self, run: Run) -> Report:
        found = nodes.survey(run.target, state_of(run.target), self.units, next(iter(self.ips), ""))
        stale = ["Files are no longer copied. The other nodes keep old copies."] if self.mirror else []
        return Report(tuple(self._done(found)), remaining=(*self._remaining(found), *stale))

    def _release(self, run: Run) -> None:
        self._hand_over(run.target)
        for name in self.leaving:
            forget(run.target, name, everything=True, alone=True)
        settle(run.target)

    def _hand_over(self, target: Target) -> None:
        settle(target)  # A move that was under way decides where the units run.
        state = state_of(target)
        found = nodes.survey(target, state, self.units, ip := next(iter(self.ips), ""))
        for node in found.with_address:
            if found.machines[node].address.translated:  # Only a note says that it runs. It would mislead a probe.
                nodes.change(target, node, "cancel", Application(ip=ip))
        for node in found.machines:
            elsewhere = [unit for unit in self.units if found.running(unit) != [node]]
            nodes.change(target, node, "give", Application(self.units, stop=elsewhere))

    def _delete(self, cib: _Element) -> None:
        state = state_in(cib)
        if known := [name for name in self.leaving if places(find(state, name))]:
            raise WizardError(f"the cluster has found {', '.join(known)} again, and would stop it")
        Configuration(cib, cib).delete(self.leaving)
        if self.mirror:
            folders.remove_record(cib, self.mirror)

    def _done(self, found: Survey) -> Iterator[str]:
        for unit in filter(is_cron_unit, self.units):
            yield f"cron has the jobs of {unit} again, and runs them on each node."
        for unit in cron_jobs.applications(self.units):
            for node in found.running(unit):
                boot = "starts" if found.of(unit)[node].enabled else "does not start"
                yield f"{unit} runs on {node} under systemd, and {boot} there at boot."
            if not found.running(unit):
                yield (
                    f"{unit} is stopped and disabled. To start it, on one node:  "
                    f"{command_line(('systemctl', 'enable', '--now', unit))}"
                )

    def _remaining(self, found: Survey) -> Iterator[str]:
        for unit in filter(is_cron_unit, self.units):
            for node in found.absent:
                yield (
                    f"{node} is offline. Its cron jobs stay in {cron_jobs.folder_of(unit)}, and do not run. "
                    "If it shall run them, copy those files back to their former places when it has returned."
                )
        routed = (each.address for each in found.machines.values() if each.address.assigned_to)
        if address := next(routed, None):
            yield f"{address.provider} goes on routing {self.ips[0]} to {address.assigned_to}, until you change that."
        for node in found.with_address:
            held = found.machines[node].address
            yield (
                f"{node} keeps {', '.join(self.ips)} until its next boot. Make that permanent, or remove it "
                f"there:  {command_line(('ip', 'address', 'del', f'{self.ips[0]}/{held.prefix}', 'dev', held.nic))}"
            )


def plan(target: Target, configuration: Configuration, name: str) -> Work:
    """Remove a service, or one of its units, from `configuration` and its status. Raise WizardError."""
    cib, state = configuration.base, state_in(configuration.base)
    service = _named(cib, name)
    found = nodes.survey(target, state, service.units)
    units = tuple(service.units)
    if name != service.name:
        triggers = {trigger for each in found.of(unit_name(name)).values() for trigger in each.triggers}
        units = tuple(unit for unit in units if unit == unit_name(name) or unit in triggers)
        if {*cron_jobs.applications(service.units)} <= {*units}:  # Jobs do not stay without their application.
            units = tuple(service.units)
    staying = {unit: element.get("id", "") for unit, element in service.units.items() if unit not in units}
    checks = () if staying else tuple(ids((*service.checks.values(), *of_service(cib, service.name))))
    leaving = tuple(ids([*(() if staying else service.addresses.values()), *(service.units[unit] for unit in units)]))
    mirror = None if staying else folders.mirror_of(cib, service.name)
    ending = {*leaving, *(() if staying else (service.name,)), *((mirror.id, mirror.clone) if mirror else ())}
    ended = [(each.service, each.needed) for each in needs.of(cib) if ending & {each.service, each.needed}]
    problems = [*obstacles.unsettled(state), *_ties(cib, service, ending, ended)]
    problems += [f"{unit} runs on {' and '.join(on)}; stop one" for unit in units if len(on := found.running(unit)) > 1]
    if service.name in backups.read_holds(cib):
        problems.append(f"{service.name} is being restored; {restores.format_remedy(service.name)}")
    if problems:
        raise WizardError(f"{name} cannot go back to systemd yet; nothing was changed", problems)

    back = Return(
        command_line(("crm", "unprotect", name)),
        units,
        () if staying else tuple(service.addresses),
        leaving,
        staying,
        checks,
        mirror=mirror,
    )
    back.assume(configuration)
    steps = tuple(_step(unit, found) for unit in units)
    alone = (
        f"{service.name} will move without {', '.join(units)}. If its check needs that unit, it fails on other nodes."
    )
    questions = [f"The cluster will no longer know that {one} needs {other}." for one, other in ended]
    work = back.work(service.name, steps, (*questions, *([alone] if staying and service.checks else [])))
    return (
        _remembering(target, configuration, work, service, units)
        if staying
        else access.leaving(work, cib, service.name)
    )


def _remembering(
    target: Target, configuration: Configuration, work: Work, service: Service, units: Sequence[str]
) -> Work:
    """Return a plan after which `crm protect` does not add these units again by itself."""
    before = left_out.stored(configuration.base, [service])
    names = list(dict.fromkeys((*before, *units)))
    return left_out.added_to(work, configuration, before, names) if left_out.can_be_stored(target) else work


def _step(unit: str, found: Survey) -> str:
    if is_cron_unit(unit):
        return f"{unit} ends its running jobs, and is removed. cron gets its files back."
    return f"systemd takes {unit} back{''.join(f', still running on {node}' for node in found.running(unit))}."


def _named(cib: _Element, name: str) -> Service:
    known = [each for each in services(cib) if each.units and not each.is_cloned]
    for each in sorted(known, key=lambda each: each.name != name):
        if each.name == name or unit_name(name) in each.units:
            return each
    others = f"; the services with units are {', '.join(each.name for each in known)}" if known else ""
    raise WizardError(f"{name} is not protected, so nothing was changed{others}")


def _ties(cib: _Element, service: Service, leaving: set[str], asked: list[tuple[str, str]]) -> Iterator[str]:
    """Yield the dependencies that only the cluster can keep. `asked`: the needs that a question covers."""
    for name in ids(service.others):
        yield f"its member {name} is no unit; see:  crm configure modgroup {service.name} remove {name}"
    for need in Dependencies(cib).needs:
        if (need.second, need.first) in asked:
            continue
        if need.firm and need.kind != GROUP and (need.first in leaving) != (need.second in leaving):
            yield f"{need.second} needs {need.first}; to end that:  crm configure delete {need.reason.split()[-1]}"
