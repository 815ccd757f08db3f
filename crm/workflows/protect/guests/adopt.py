"""Gives a virtual machine or a container to the cluster. One that runs is not restarted.

Theory of operation. The nodes are asked twice: first for their copies of the guest, then whether they can run the one
that counts. That is the cluster's, else the running one, else the only one. libvirt's start at boot ends before the
commit, so no interruption leaves two parties that start the machine. It returns after a refusal, unless the machine
runs on another node.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.secrecy import covered
from agents.services.guests import run_line
from agents.services.guests.facts import CONTAINER, MACHINE, Copy, Order
from agents.storage.mirror.scope import is_within
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.lifecycle import settle
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target, read
from crm.api.node_names import spelled
from crm.cib.records import left_out
from crm.cib.settings import Reader
from crm.forecast.review import plan as planning
from crm.health.proof import Evidence
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import final_check, needs, nodes, ports, problems, provider_address
from crm.workflows.protect.adopt import assume_found
from crm.workflows.protect.data.resources import floating
from crm.workflows.protect.folders import adopt as folders
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.guests import host_comparison, hosts, resources, ways
from crm.workflows.protect.guests.resources import Design, Guest
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.service import LEAVING, allowed, constraint, ids, services, staying
from crm.workflows.protect.work import SETTLED, refusal
lazy from crm.workflows.protect.guests.request import GuestRequest

_RECIPE: Final = "recipes/virtual-machines"
_WAYS: Final = ("--data", "--folder")
"""The options that let a folder follow."""


@dataclass(frozen=True, slots=True)
class Takeover:
    """`taken`: the nodes whose libvirt gives the machine up. `reserving`: the node that gets the address first."""

    design: Design
    taken: Mapping[str, Copy]
    reserving: str
    remarks: tuple[str, ...]
    home: str = ""
    new_checks: tuple[str, ...] = ()
    """Those that the running container must pass on `home`. They would stop it on every node."""
    files: folders.Arrangement | None = None

    def actions(self) -> Iterator[Action]:
        if self.files:
            yield self.files.action()
        yield from map(self._taking, sorted(self.taken, key=lambda node: self.taken[node].running))
        if self.reserving:
            yield nodes.reserving(self.reserving, self.design.ip)
        if self.new_checks:
            yield Action(f"Run the checks on {self.home}.", self._need_good_checks, "")

    def write(self, configuration: Configuration) -> Guest:
        guest = resources.write(configuration, self.design)
        if self.files:
            self.files.tie(configuration)
        return guest

    def _need_good_checks(self, run: Run) -> None:
        if failed := nodes.ask(run.target, self.home, self.new_checks).items():
            problems = [f"{self.home}: it runs, but fails the check {covered(check)}: {why}" for check, why in failed]
            raise refusal(self.design.name, problems)

    def _taking(self, node: str) -> Action:
        name, found = self.design.name, self.taken[node]

        def change(step: str, run: Run) -> None:
            hosts.change(run.target, node, step, Order(MACHINE, found.parameters))

        def owners(cib: _Element) -> list[str]:
            guest = resources.named(cib, MACHINE, name)
            return [*staying(cib, [guest.element] if guest else []), *resources.rivals(cib, MACHINE, name)]

        taking = partial(Action, f"Take {name} over from libvirt on {node}.", partial(change, "take"), owners=owners)
        if not found.starts_at_boot:
            return taking("")
        if found.running:  # This step enables only a running machine.
            return taking(partial(change, "give"))
        if any(each.running for each in self.taken.values()):
            return taking(f"{node} does not get {name} back, because the machine could then run twice.")
        return taking(partial(change, "autostart"))

    def prove(self, run: Run) -> Report:
        copied = self.files.report(run.target, run.client) if self.files else Report(())
        return self._report(run.target).followed_by(copied)

    def _report(self, target: Target) -> Report:
        design = self.design
        settle(target)
        state = state_in(read(target))
        if (guest := resources.named(state.cib, design.agent, design.name)) is None:
            return Report((), (f"somebody has deleted {design.name} meanwhile",))
        name = guest.service.name
        if down := final_check.not_running(state, name):
            return down
        home = places(find(state, name))[0].node
        evidence, asked = _from_outside(target, state, guest, home)
        for ip in list(guest.service.addresses)[: self.design.by_provider]:
            asked = provider_address.complete(asked, ip, nodes.survey(target, state, (), ip), home)
        asked = ports.judged(evidence, asked)
        remaining = (*self.remarks, *asked.remaining, *final_check.in_faults(target, state, name))
        return replace(asked, done=(f"{name} runs on {home}.", *asked.done), remaining=remaining)


class _Inquiry:
    """What the configuration and the nodes say about a guest. Raise WizardError if it is unclear which one is meant."""

    def __init__(self, target: Target, state: ClusterState, wish: GuestRequest, mounted: Sequence[str]) -> None:
        self.state, self.wish, cib = state, wish, state.cib
        self.present = present = resources.named(cib, wish.agent, wish.name)
        self.is_new = present is None or constraint(cib, LEAVING.format(present.id)) is not None
        self.old_ip = next(iter(present.service.addresses), "") if present and wish.agent == CONTAINER else ""
        self.found: Survey = nodes.survey(target, state, (), wish.ip or self.old_ip)
        self.members = (*self.found.machines, *self.found.absent)
        self.copies = hosts.copies(target, self.found.machines, wish.agent, wish.name)
        self.running = [node for node, each in self.copies.items() if each.running]
        self.home = next(iter(self.running), "")
        if problems := list(self._ambiguities()):
            raise refusal(wish.name, problems)
        self.original = max(
            self.copies.values(), key=lambda each: (each.running, bool(each.parameters)), default=Copy()
        )
        self.parameters = wish.applied_to((present or self.original).parameters, self.old_ip)
        meant = wish.nodes or allowed(cib, present.service.name if present else "", self.members)
        live = wish.agent == MACHINE and ((present is None or present.live) if wish.live is None else wish.live)
        order = Order(wish.agent, self.parameters, processor=self.original.processor)
        self.hosts = hosts.fitness(target, list(self.found.only(meant).machines), order, live=live)
        self.stores = resources.stores(cib, host_comparison.paths(self.hosts))
        self.moving = [path for path, each in self.stores.items() if not each.everywhere]
        mirror = mirror_of(cib, present.service.name) if present else None
        mounted = (*mounted, *wish.folders.added, *(mirror.listed("paths") if mirror else ()))
        self.moving += [
            path for path in host_comparison.paths(self.hosts) if any(is_within(path, top) for top in mounted)
        ]
        self.meant = meant
        self.live = live and not self.moving
        self.unshared = host_comparison.unshared(self.hosts, self.moving) if len(meant) > 1 else {}

    @cached_property
    def way(self) -> dict[str, str]:
        """The parameters for the way of the migrations. A machine that migrates already keeps its way unasked."""
        wish = self.wish
        if not self.live or (self.present and self.present.live and not wish.trusted):
            return {}
        return ways.choose(wish.name, self.parameters, wish.trusted, self.hosts, floating(self.state.cib))

    def _ambiguities(self) -> Iterator[str]:
        name, agent = self.wish.name, self.wish.agent
        for node in (each for each in self.wish.nodes if each not in self.members):
            yield f"there is no node {node}; there are {', '.join(self.members)}"
        for rival in resources.rivals(self.state.cib, agent, name):
            yield f"the resource {rival} runs it already, with another agent"
        if len(self.running) > 1:
            yield f"it runs on {' and '.join(self.running)}; stop all copies but one, or wait for its migration"
        if self.present:
            return
        known = {node: tuple(each.parameters.items()) for node, each in self.copies.items() if each.parameters}
        if problems := [f"{node}: {text}" for node, each in self.copies.items() for text in each.problems]:
            yield from problems
        elif not known and not self.wish.image:
            way = "see:  virsh list --all" if agent == MACHINE else "for a new container, add --image"
            yield f"root has no {name} on {', '.join(self.copies)}; {way}"
        elif not self.running and len({*known.values()}) > 1:
            yield f"it differs between {' and '.join(known)}; start it on the node that has the right one"

    def problems(self) -> Iterator[str]:
        wish = self.wish
        if self.is_new:
            yield from problems.of_cluster(self.state)
        if not self.hosts:
            yield "none of its nodes is online; see:  crm status"
        if not self.present and self.home and self.parameters != _filled(self.original.parameters):
            yield f"it runs on {self.home} with other settings; protect it as it is, and then repeat this command"
        yield from host_comparison.problems(self.hosts, self.moving)
        if wish.agent == MACHINE:
            yield from (f"{text}; expected shared storage" for text in self.unshared.values())
        if wish.trusted and not self.live:
            yield "--trusted-network is for live migrations, and it has none"
        if self.live and (found := list(host_comparison.immobile(self.hosts))):
            yield from (*found, "--no-live does without live migration; each move then restarts the machine")
        yield from (f"{node}: {text}" for node in self.hosts for text in self.found.machines[node].address.problems)
        if wish.ip not in ("", self.old_ip):
            owners = [each.name for each in services(self.state.cib) if wish.ip in each.addresses]
            yield from (f"{wish.ip} belongs to {each}; expected an unused address" for each in owners)
            yield from () if owners else problems.of_new_address(self.found, wish.ip, self.home)

    def questions(self) -> Iterator[str]:
        name = self.wish.name
        if self.wish.agent == CONTAINER and not self.present and self.original.parameters:
            yield f"A start by the cluster can replace {name}. Its logs and caches outside its volumes are then lost."

    def risks(self, guest: Guest) -> Iterator[Risk]:
        """Yield the risks that this command adds, and those whose acceptance is stored. `guest`: as it is to be."""
        wish, name = self.wish, self.wish.name
        yield from problems.of_absent(name, [name] if self.is_new else (), self.found.absent, wish.line)
        yield from self._of_private(guest)
        if len(self.meant) > 1 and (own := host_comparison.unshared_firmware(self.hosts, self.moving)):
            text = (
                f"{'; '.join(own.values())}. On another node, {name} would boot without these UEFI settings or keys "
                "of its TPM. A disk that is encrypted with such a key would stay locked."
            )
            safe = f"while {name} is off, move {listed(list(own))} to shared storage (crm help {_RECIPE}), and repeat:"
            findings = tuple(left_out.finding_of(guest.id, each) for each in own)
            yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, f"{safe}  {covered(wish.line)}", findings)
        before = self.present.parameters.get("options", "") if self.present else ""
        known = {source for source, _, _ in run_line.mounts(run_line.parse(shlex.split(before))[0])}
        if new := {path: text for path, text in self.unshared.items() if path not in known}:
            text = f"{'; '.join(new.values())}. After a move, {name} would serve without these data."
            yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, self._advise(list(new)))

    def _of_private(self, guest: Guest) -> Iterator[Risk]:
        """Yield the risk of the data in the container itself, if it can move from now on, or is replaced."""
        name, options = self.wish.name, run_line.parse(shlex.split(self.parameters.get("options", "")))[0]
        mounted = [f"{name}:{inside}" for source, inside, _ in run_line.mounts(options) if source]
        places = [each for each in self.original.private if not any(is_within(each, top) for top in mounted)]
        is_replaced = self.parameters != _filled((self.present or self.original).parameters)
        if places and (is_replaced or (not self.present and len(self.meant) > 1)):
            when = "With other settings" if is_replaced else "After a move"
            text = f"{when}, {name} is a new container, and serves without its data in {listed(places)}."
            how = "repeat this command" if self.present else f"create {name} again"
            safe = f"copy them out with podman cp, and {how} with --volume FOLDER:INSIDE"
            findings = tuple(left_out.finding_of(guest.id, each) for each in places)
            yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, safe, findings)

    def _advise(self, paths: Sequence[str]) -> str:
        if named := [each for each in paths if not each.startswith("/")]:
            return f"in place of podman's volume {listed(named)}, mount a folder with --volume FOLDER:INSIDE"
        volume, mirror = (command_line(word for each in paths for word in (option, each)) for option in _WAYS)
        return f"{covered(self.wish.line)} {volume}  (without DRBD:  {mirror})"

    def remarks(self) -> Iterator[str]:
        name = self.wish.name
        if self.found.absent:
            yield f"{', '.join(self.found.absent)} is offline and was not checked. When it is back:  {self.wish.again}"
        yield from dict.fromkeys(text for each in self.hosts.values() for text in each.remarks)
        for text in self.unshared.values():
            yield f"{text}. After a move, {name} has only the files of its new node."
        if self.wish.agent == MACHINE and not self.live:
            why = f", because only one node at a time has {self.moving[0]}" if self.moving else ""
            yield f"Each move restarts {name}{why}."
        stays = self.home in self.hosts and not (self.present and self.design().parameters)
        if stays and self.hosts[self.home].image != self.original.image:
            yield f"{name} still runs an earlier image of that name:  crm resource restart {name}"

    def new_checks(self) -> tuple[str, ...]:
        """Return the checks that can be tried now, because the container runs on as it is."""
        stays = self.home and not (self.present and self.design().parameters)
        present = self.present.service.checks if self.present else {}
        return tuple(each for each in self.wish.checks or () if stays and each not in present)

    def design(self) -> Design:
        wish, before = self.wish, self.present.parameters if self.present else {}
        # Remote nodes cannot be inspected.
        only = self.members if not self.present and len(self.members) < len(self.state.nodes) else ()
        changed = {name: value for name, value in (self.parameters | self.way).items() if before.get(name, "") != value}
        stores = tuple(dict.fromkeys(self.stores.values()))
        hosts, moved = wish.nodes or only, self.found.by_provider
        return Design(wish.agent, wish.name, changed, self.live, wish.ip, hosts, stores, wish.checks, moved)


def plan(target: Target, configuration: Configuration, wish: GuestRequest, mounted: Sequence[str] = ()) -> Work:
    """Check all nodes, and write the guest into `configuration`. Raise WizardError with all problems.

    `mounted`: the folders that a volume brings to each node.
    """
    state = state_in(configuration.base)
    members = [node.name for node in state.nodes if not node.is_remote]
    wish = replace(wish.checked(), nodes=tuple(spelled(name, members) for name in wish.nodes))
    asked = _Inquiry(target, state, wish, mounted)
    if problems := dict.fromkeys(asked.problems()):
        raise refusal(wish.name, problems)
    taken = [node for node, each in asked.copies.items() if each.parameters and asked.is_new and wish.agent == MACHINE]
    reserving = asked.home if wish.ip and not (asked.old_ip or asked.found.with_address) else ""
    takeover = Takeover(
        asked.design(),
        {node: asked.copies[node] for node in taken},
        reserving,
        tuple(asked.remarks()),
        asked.home,
        asked.new_checks(),
        files := _arrange_files(target, configuration, asked),
    )
    if files:
        files.assume(configuration, state.now)
    guest = takeover.write(configuration)
    name = guest.service.name
    needed = needs.write(configuration, name, wish.needs)
    if asked.home:
        running = [each for each in guest.service.members if each not in ids(guest.service.checks.values())]
        assume_found(configuration.root, guest.service.name, running, asked.home, state.now)

    steps = [f"{reserving} gets the address {wish.ip}."] if reserving else []
    if asked.is_new and asked.home:
        steps.append(f"The cluster takes over {wish.name}, which runs on {asked.home}.")
    if asked.way:
        steps.append(ways.described(wish.name, asked.way))
    if taken:
        steps.append(f"libvirt will list {wish.name} only on the node where it runs, and not start it at boot.")
    questions = (
        *asked.questions(),
        *(files.questions if files else ()),
        *(_disturbance(configuration, guest) if asked.is_new else ()),
        *needs.loosened(configuration, name, wish.needs),
        *needs.disturbance(configuration, wish.needs, guest.service.members if asked.is_new else ()),
    )

    def edit(cib: _Element) -> None:
        written = takeover.write(Configuration(cib, cib))
        needs.write(Configuration(cib, cib), written.service.name, wish.needs)

    work = Work(
        name,
        wish.line,
        (*steps, *(files.steps if files else ()), *needed),
        questions,
        tuple(takeover.actions()),
        edit,
        takeover.prove,
        settled=SETTLED,
        risks=tuple(asked.risks(guest)),
    )
    return files.warning_in(work) if files else work


def _arrange_files(target: Target, configuration: Configuration, asked: _Inquiry) -> folders.Arrangement | None:
    if not asked.wish.folders.added:
        return None
    name = resources.write(Configuration(deepcopy(configuration.root)), asked.design()).service.name
    subject = folders.Subject(name, (), asked.meant, asked.home, [name] if asked.present else [])
    return folders.arrange(target, asked.state, subject, asked.wish.folders)


def _filled(parameters: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in parameters.items() if value}


def _disturbance(configuration: Configuration, guest: Guest) -> Iterator[str]:
    found = planning.of(configuration.base, configuration.root, limit=None)
    for step in found.steps if found else ():
        if step.what == guest.id and step.change not in ("Start", "Migrate"):
            yield f"The cluster will {step.change.lower()} {guest.service.name} ({step.where})."


def _from_outside(target: Target, state: ClusterState, guest: Guest, home: str) -> tuple[Evidence, Report]:
    """Ask the published ports of a container from another node."""
    ip = next(iter(guest.service.addresses), "")
    sockets = ports.published(guest.parameters.get("options", ""))
    evidence = Evidence(guest.service.name, home, (ip,) if ip else (), sockets, checks=tuple(guest.service.checks))
    evidence = replace(evidence, protect=ports.words_for(Reader(state.cib), [guest.service]))
    other = next((each.name for each in state.nodes if each.online and not each.is_remote and each.name != home), "")
    if not (ip and sockets and other):
        nobody = (f"Nobody has asked {ip}: that needs a published port and a second node.",) * bool(ip)
        return evidence, Report((), remaining=nobody)
    checks = ports.urls_for(ip, evidence.checks, sockets)

    def silence() -> str:
        return "; ".join(f"{covered(check)}: {why}" for check, why in nodes.ask(target, other, checks).items())

    if failed := catching_up.wait(silence, final_check.OPEN_PORT_S):
        hint = f"It may still be starting. See on {home}:  {command_line(('podman', 'logs', guest.parameters['name']))}"
        return evidence, Report((), (f"{other} gets no answer from {failed}.", hint))
    return ports.ask(target, evidence, other, knows_dns=False)
