"""Lets folders follow a service, without a restart.

Theory of operation. The cluster restarts a service that is ordered after a promotion which has yet to happen. So the
clone comes first, and the constraints follow when it is promoted. The choice of the source is a transient attribute.
No saved configuration can repeat it later, when that node's files are old.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.formats import mirror_attributes
from agents.common.formats.replication_record import RESTORE, TAKE_OVER, ReplicationRecord
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import Kind
from agents.storage.mirror.inventory import Stock
from agents.storage.mirror.scope import SHELF, Scope, is_within
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.lifecycle import forget, settle
from crm.admin.verbs.replicas import catching_up, replication
from crm.admin.verbs.resources import find, find_node, places, state_in, state_of
from crm.admin.verbs.target import Target, edit, read
from crm.api.node_names import spelled
from crm.api.status_answer import StatusAnswer
from crm.cib import claims
from crm.cib.settings import Reader
from crm.health.codes import Code
from crm.health.finding import Identity
from crm.policy.forecast import rounds
from crm.policy.model import INFINITY, ClusterState
from crm.policy.reasons.words import listed
from crm.policy.replicas import copies
from crm.policy.replicas.copies import Copies
from crm.policy.replicas.keepers import record_of
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import cron_jobs, final_check, problems
from crm.workflows.protect.data import nodes as volumes
from crm.workflows.protect.folders import inventory, resources
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import Mirror
from crm.workflows.protect.service import Service, allowed, only_on
from crm.workflows.protect.work import SETTLED, refusal
from crm.workflows.wizards.recipes import WizardError

MAX_NAMED: Final = 6
PROMOTION_S: Final = 300
CLOCKS_S: Final = 5
"""A first era is the time of the source's clock, which may be so much behind this node's."""
FIRST_COPY_S: Final = 30
"""Time for which the command waits for the spares. A longer copy goes on without it."""


class DifferentFilesError(WizardError):
    """Only a person knows whose files count."""


@dataclass(frozen=True, slots=True)
class Arrangement:
    """All that was decided. `chosen`: the node that becomes the source; "" to leave that to the cluster."""

    mirror: Mirror
    nodes: tuple[str, ...] = ()
    chosen: str = ""
    moves: bool = False
    """The cluster runs the service on another node than `chosen`."""
    steps: tuple[str, ...] = ()
    questions: tuple[str, ...] = ()
    remaining: tuple[str, ...] = ()
    stores: tuple[str, ...] = ()
    new: tuple[str, ...] = ()
    """The folders that are not mirrored yet."""
    is_fenced: bool = True
    lacks_volume: bool = False
    overruled: tuple[str, ...] = ()
    """The nodes whose differences in the `compared` folders the user has seen, and has decided against."""
    compared: tuple[str, ...] = ()

    @property
    def scope(self) -> Scope:
        return Scope(self.mirror.listed("paths"), self.mirror.listed("exclude"))

    @property
    def _digest(self) -> str:
        """The keepers make it from the real names."""
        return Scope.of(self.scope.roots, self.scope.excluded).digest

    def warning_in(self, work: Work) -> Work:
        """Return a plan that also has the risks of the new folders."""
        added = [each for each in self.stores if Scope(self.new).root_of(each)]
        risks = (*work.risks, *self._named_risks(added))
        offered = (self._risk_of_stores(self.stores),) if self.scope.roots and not added else ()
        return replace(work, risks=risks, offered=offered)

    def _named_risks(self, stores: Sequence[str]) -> Iterator[Risk]:
        if self.new and not self.is_fenced:
            text = (
                f"Fencing is off. After a split, two nodes can write to {listed(self.new, MAX_NAMED)}, "
                "and the service then goes on without the writes of one of them."
            )
            yield Risk(RiskCode.FENCING_DISABLED, "", text, "crm fencing setup", (Identity(Code.FENCING_DISABLED).id,))
        if stores:
            yield self._risk_of_stores(stores)

    def _risk_of_stores(self, stores: Sequence[str]) -> Risk:
        """Without stores, it is the risk of one that appears later."""
        text = _of_stores(stores) if stores else f"An embedded database may appear. {mirror_attributes.STORE_RISK}."
        safe = self._move_of(stores[0]) if stores else ""
        finding = Identity(Code.STORE_IN_MIRROR, self.mirror.clone).id
        return Risk(RiskCode.STORE_IN_MIRROR, self.mirror.service, text, safe, (finding,))

    def _move_of(self, store: str) -> str:
        """Return the command that puts a store on a volume; "" if these nodes cannot have one."""
        if self.lacks_volume:
            return ""
        return mirror_attributes.move_of(store, self.scope.roots, self.mirror.listed("units"))

    def assume(self, configuration: Configuration, now_s: int) -> None:
        """Change a configuration and its status to what they are after `prepare`."""
        self._write(configuration)
        if self.chosen and not self.moves:
            copy, own = DocumentTarget(configuration.root, check=False), self.mirror.id
            values = {mirror_attributes.SCORE.format(own): "1001", TAKE_OVER.format(own): RESTORE}
            for name, value in {**values, f"fail-count-{own}#start_0": None}.items():
                copy.call("attribute.update", node=self.chosen, name=name, value=value, lifetime="reboot")
            list(rounds(configuration.root, now_s, masked=False, hopeful=False))

    def action(self) -> Action:
        text = f"Configure {self.mirror.clone}{self.chosen and f', with the files of {self.chosen}'}."
        stays = f"A change of {self.mirror.clone} stays, because the nodes may have acted on it already."
        return Action(text, lambda run: self.prepare(run.target, run.client), stays)

    def prepare(self, target: Target, client: str) -> None:
        """Commit the clone, and wait until the chosen node is its source."""
        before = _record(state := state_of(target), self.mirror.id)
        failure = WizardError(f"{self.chosen} has not become the source. See:  crm why {self.mirror.clone}")

        def waiting() -> str:
            state = state_of(target)
            data, record = _copies(state, self.mirror), _record(state, self.mirror.id)
            if self._cannot_start(state):
                raise failure
            begun = record is not None and (before is None or record.era > before.era)
            done = begun and data is not None and [node.name for node in data.primaries] == [self.chosen]
            return "" if done or _is_held(state, self.mirror, self.chosen) else self.chosen

        with ExitStack() as undo:
            undo.callback(self._overrule, target, None)
            self._overrule(target, self._era(before, state.now))
            if self.chosen:
                undo.callback(self._withdraw, target)
                self._choose(target, self.chosen)
            if self.moves and unmanaged.reason(read(target), self.mirror.service):
                # The source would otherwise return to the node where the cluster has last seen the service.
                forget(target, self.mirror.service, everything=True)
            edit(target, lambda cib: self._write(Configuration(cib, cib)), client)
            if self.chosen and self._cannot_start(state_of(target)):
                forget(target, self.mirror.clone)
                settle(target)
            if self.chosen and catching_up.wait(waiting, PROMOTION_S):
                raise failure
            undo.pop_all()

    def tie(self, configuration: Configuration) -> None:
        if self.scope.roots:
            resources.tie(configuration, self.mirror)

    def report(self, target: Target, client: str) -> Report:
        """Wait for the first copy."""
        settle(target)
        if not self.scope.roots:
            edit(target, lambda cib: resources.remove_record(cib, self.mirror), client)
            return Report(("No files are copied any longer. Each node keeps those that it has.",))
        if self.chosen and (why := _is_held(state_of(target), self.mirror, self.chosen)):
            return Report((f"{self.chosen} is the source as soon as the cluster can promote it: {why}.",))
        catching_up.wait(lambda: self._lacking(state_of(target)), FIRST_COPY_S)
        found = replication.read(state_of(target), StatusAnswer.ask(target))
        spares, paths = [each for each in found if each.instance == self.mirror.id], ", ".join(self.scope.roots)
        done = (f"{each.node} has a copy of {paths}." for each in spares if each.progress.is_safe)
        behind = (f"{each.node} {each.in_full}. See:  crm status" for each in spares if not each.progress.is_safe)
        loss = "A crash loses the files of the last moments, and a mirror is no backup."
        return Report(tuple(done), remaining=(*behind, *self.remaining, *self.risks, loss))

    @property
    def risks(self) -> list[str]:
        """What a crash can do to the stores, and what helps."""
        if not self.stores:
            return []
        line = self._move_of(self.stores[0])
        advice = f"A volume loses no flushed write:  {line}" if line else "These nodes cannot have a volume now."
        return [f"{_of_stores(self.stores)} {advice}"]

    def _cannot_start(self, state: ClusterState) -> bool:
        node = find_node(state, self.chosen)
        return any(each.fail_counts.get(node, 0) >= INFINITY for each in find(state, self.mirror.clone).leaves())

    def _lacking(self, state: ClusterState) -> str:
        data, record = _copies(state, self.mirror), _record(state, self.mirror.id)
        if data is None or record is None or not data.primaries:
            return ""
        return catching_up.lacking([(data, data.standbys)]) if record.database == self._digest else "the record"

    def _write(self, configuration: Configuration) -> None:
        if not self.scope.roots:
            resources.remove(configuration, self.mirror)
            return
        resources.write(configuration, self.mirror, self.nodes)
        if self.moves:
            self.tie(configuration)

    def _choose(self, target: Target, chosen: str) -> None:
        name = TAKE_OVER.format(self.mirror.id)
        for node in state_of(target).nodes:
            if node.name == chosen or name in node.attributes:
                value = RESTORE if node.name == chosen else None
                target.call("attribute.update", node=node.name, name=name, value=value, lifetime="reboot")

    def _era(self, before: ReplicationRecord | None, now_s: int) -> int:
        """Return the least era of the record after `prepare`. Without a record, the nodes may know a former one."""
        return before.era + bool(self.chosen) if before else now_s - CLOCKS_S

    def _overrule(self, target: Target, era: int | None) -> None:
        name = mirror_attributes.OVERRULED.format(self.mirror.id)
        value = None if era is None else mirror_attributes.Overruled(era, self._digest, self.compared).value
        for node in self.overruled:
            with suppress(ApiError):  # Then its files raise a warning.
                target.call("attribute.update", node=node, name=name, value=value, lifetime="reboot")

    def _withdraw(self, target: Target) -> None:
        with suppress(ApiError):
            self._choose(target, "")


@dataclass(frozen=True, slots=True)
class Subject:
    """The service. `home`: the node where it runs, or "". `names`: its present resources at the top level."""

    name: str
    units: Sequence[str]
    nodes: Sequence[str]
    home: str
    names: Sequence[str]


def plan(target: Target, configuration: Configuration, service: Service, wish: FolderRequest) -> Work:
    """Plan the folders of a resource that exists already, whatever its agents are."""
    state, name = state_in(configuration.base), service.name
    if service.is_cloned:
        raise refusal(name, [f"{name} runs on several nodes; expected a resource or a group that runs on one"])
    hosts = allowed(state.cib, name, (node.name for node in state.nodes if not node.is_remote))
    home = next((place.node for place in places(find(state, name))), "")
    made = arrange(target, state, Subject(name, cron_jobs.applications(service.units), hosts, home, [name]), wish)
    line = command_line(("crm", "protect", name, *wish.words))
    if made is None:
        return Work(name, line, proof=lambda _: Report((f"{name} has no folders.",)))
    made.assume(configuration, state.now)
    made.tie(configuration)

    def tie(cib: _Element) -> None:
        made.tie(Configuration(cib, cib))

    def prove(run: Run) -> Report:
        found, now = made.report(run.target, run.client), state_of(run.target)
        return found.followed_by(final_check.not_running(now, name) or Report(()))

    return made.warning_in(Work(name, line, made.steps, made.questions, (made.action(),), tie, prove, settled=SETTLED))


def arrange(target: Target, state: ClusterState, subject: Subject, wish: FolderRequest) -> Arrangement | None:
    """Check all nodes. Return None if the service has no folders, and gets none. Raise WizardError."""
    present = resources.mirror_of(state.cib, subject.name, *subject.names)
    if present is None and not wish.added:
        if wish.words and not wish.removed:
            raise refusal(subject.name, [f"{subject.name} has no folders; expected --folder PATH"])
        return None
    before = present or resources.proposed(state.cib, subject.name)
    made = _begun(state, before, subject, wish)
    made = replace(made, lacks_volume=wish.lacks_volume, is_fenced=state.options.fencing_enabled)
    if not made.scope.roots:
        return made
    online = [node.name for node in state.nodes if node.name in subject.nodes and node.online and not node.unclean]
    named = wish.source and spelled(wish.source, subject.nodes)
    if problems := [*_mistakes(state, made, subject, wish), *_unfit(state, named, online)]:
        raise refusal(subject.name, problems)
    choice = _choose(target, state, subject, present, made.scope, named, online)
    if private := choice.private(wish.added):
        return arrange(target, state, subject, wish.leading_to(private))
    if problems := list(choice.problems(state, online)):
        raise refusal(subject.name, problems)
    made = choice.applied_to(made, wish.found_in_use)
    if made.stores and not made.lacks_volume:
        has_all = len(online) == len(subject.nodes)  # A node that is off cannot be asked, and must not stop --source.
        lacks_volume = not has_all or any(volumes.list_obstacles(target, state.cib, subject.nodes))
        return replace(made, lacks_volume=lacks_volume)
    return made


def _begun(state: ClusterState, before: Mirror, subject: Subject, wish: FolderRequest) -> Arrangement:
    """Return what follows from the wish alone."""
    limited = len(subject.nodes) < len(state.nodes) or only_on(state.cib, before.clone) is not None
    steps = tuple(f"{each} is no longer copied." for each in wish.removed if each in before.listed("paths"))
    return Arrangement(_changed(before, subject, wish), tuple(subject.nodes) if limited else (), steps=steps)


@dataclass(frozen=True, slots=True)
class _Choice:
    """The node whose files count, and what has led to it."""

    subject: Subject
    found: Mapping[str, Stock]
    source: str
    named: str
    """The node of `--source`, or ""."""
    primary: str
    new: Sequence[str]
    """The folders that are not mirrored yet."""
    is_first: bool
    """No source was ever chosen for this mirror."""
    is_needed: bool
    """The cluster has to be told the source."""

    def private(self, added: Sequence[str]) -> dict[str, str]:
        return {root: real for each in self.found.values() for root, real in each.private.items() if root in added}

    def problems(self, state: ClusterState, online: Sequence[str]) -> Iterator[str]:
        source, new = self.source, self.new
        if new:  # Otherwise an obstacle on one node must not prevent the choice of another.
            yield from self._obstacles()
        if new or self.is_needed:
            yield from problems.of_cluster(state) if self.is_first else problems.unsettled(state)
            yield from problems.of_fencing(state) if new and not self.is_first else ()
            yield from _unfit(state, source, online)
        if new and not self.is_needed and source != self.primary:
            yield f"a new folder comes from the node of the service; first let {self.subject.name} run on {source}"
        for each in new:
            if source in self.found and not self.found[source].contents[each].exists:
                yield f"{each} does not exist on {source}, which would be the source"

    def applied_to(self, made: Arrangement, in_use: Sequence[str]) -> Arrangement:
        """Raise WizardError if the nodes have different files, and the user has named no source.

        `in_use`: the folders for which a question is enough, because the application runs on the source alone.
        """
        found, source = self.found, self.source
        compared = made.scope.roots if self.is_needed else self.new
        differences = list(inventory.conflicts(found, source, compared))
        unnamed = [each for each in compared if not self.named and any(inventory.conflicts(found, source, [each]))]
        if not set(unnamed) <= set(in_use):
            advice = "choose whose files count with --source NODE; the other nodes set aside what differs"
            raise DifferentFilesError("the nodes have different files; nothing was changed", [*differences, advice])
        aside = (
            f"The files of {source} in {each} replace those of the other nodes, which set theirs aside (crm files)."
            for each in unnamed
        )
        steps = [
            f"{source} is the source of {each} ({inventory.summary(found[source].contents[each])})."
            for each in compared
        ]
        steps += [*differences, "The other nodes set aside what differs."] if differences else []
        stores = inventory.stores(found)
        return replace(
            made,
            chosen=source if self.is_needed else "",
            moves=self._moves and self.subject.name in self.subject.names,
            steps=(*made.steps, *steps),
            questions=(*aside, *self._questions()),
            remaining=tuple(self._remaining()),
            stores=stores,
            overruled=tuple(node for node in found if differences and node != source),
            compared=tuple(compared),
            new=tuple(self.new),
        )

    @property
    def _moves(self) -> bool:
        return self.is_needed and self.subject.home not in ("", self.source)

    def _obstacles(self) -> Iterator[str]:
        return (f"{node}: {text}" for node, each in self.found.items() for text in each.problems)

    def _questions(self) -> Iterator[str]:
        if self._moves:
            yield f"{self.subject.name} will run on {self.source} instead of {self.subject.home}."
        if self.is_needed and not self.is_first:
            yield f"{self.subject.name} goes on with the files of {self.source}, even if another node has newer ones."

    def _remaining(self) -> Iterator[str]:
        yield from _hazards(self.found)
        yield from (f"{n} is offline, and has no current copy." for n in self.subject.nodes if n not in self.found)
        if not self.new:
            yield from (f"{each}." for each in self._obstacles())
        if self.named and self.primary not in ("", self.named) and not self.is_needed:
            yield f"--source has no effect, because {self.named} follows {self.primary}."


def _choose(
    target: Target,
    state: ClusterState,
    subject: Subject,
    present: Mirror | None,
    scope: Scope,
    named: str,
    online: Sequence[str],
) -> _Choice:
    """Ask the nodes for their files."""
    data = _copies(state, present) if present else None
    primary = next((node.name for node in data.primaries), "") if data else ""
    is_first = present is None or _record(state, present.id) is None
    mirrored = present.listed("paths") if present and not is_first else ()
    likely = named or primary or subject.home
    found = inventory.ask(target, online, scope, likely)
    source = likely or max(found, key=lambda node: _files(found[node]))
    is_needed = is_first or bool(named and data and _needs_choice(data, named))
    new = [each for each in scope.roots if each not in mirrored]
    return _Choice(subject, found, source, named, primary, new, is_first, is_needed)


def _changed(before: Mirror, subject: Subject, wish: FolderRequest) -> Mirror:
    paths = tuple(each for each in dict.fromkeys((*before.listed("paths"), *wish.added)) if each not in wish.removed)
    given = {}
    for name, typed in {"paths": paths, "exclude": wish.exclude, "reload_on": wish.reload_on}.items():
        left = (each for each in before.listed(name) if not each.startswith("/") or Scope(paths).root_of(each))
        if (value := tuple(left) if typed is None else typed) != before.listed(name):
            given[name] = " ".join(
                each if set(each).isdisjoint(" '\"\\") and each else shlex.quote(each) for each in value
            )
    if wish.reload_with is not None:
        given["reload_with"] = wish.reload_with
    parameters = {**before.parameters, **given, "service": subject.name, "units": " ".join(subject.units)}
    return replace(before, service=subject.name, parameters=parameters)


def _mistakes(state: ClusterState, made: Arrangement, subject: Subject, wish: FolderRequest) -> Iterator[str]:
    scope, mirror, settings = made.scope, made.mirror, Reader(state.cib)
    yield from scope.mistakes()
    yield from (f"{each} is part of a folder; expected --exclude {each}" for each in wish.removed if scope.has(each))
    for each in mirror.listed("reload_on"):
        if not scope.has(each):
            yield f"--reload-on has {each!r}; expected a path in {', '.join(scope.roots)}"
    if not (command := mirror.parameters.get("reload_with", "")).isprintable():
        yield f"--reload-with is {command!r}; expected a command in one line"
    if mirror.listed("reload_on") and not (subject.units or command):
        yield f"{subject.name} has no unit that systemd could reload; expected --reload-with COMMAND"
    others = (each for each in resources.mirrors(state.cib) if each.id != mirror.id)
    taken = {path: f"follows {each.service} already" for each in others for path in each.listed("paths")}
    for element in state.cib.iterfind("configuration/resources//primitive"):
        if mounted := claims.first(settings, element, Kind.MOUNT_POINT):
            taken[mounted] = f"is mounted by {element.get('id')}, and needs no copy"
    for path, why in taken.items():
        if path and (scope.has(path.rstrip("/")) or any(is_within(root, path.rstrip("/")) for root in scope.roots)):
            yield f"{path} {why}"


def _unfit(state: ClusterState, source: str, online: Sequence[str]) -> Iterator[str]:
    if not online:
        yield "none of its nodes is online; see:  crm status"
    elif source and source not in online:
        yield f"the source is {source}; expected one of its nodes that are online: {', '.join(online)}"
    elif source and find_node(state, source).standby:
        yield f"{source} is in standby, and cannot be the source; see:  crm node online {source}"


def _needs_choice(data: Copies, named: str) -> bool:
    """Return False if `--source` only repeats the command of the set-up."""
    if (node := find_node(data.state, named)) in data.primaries:
        unmounted = (each.attributes.get(mirror_attributes.CONDITION.format(data.name)) for each in data.running)
        withheld = (mirror_attributes.WITHHELD.format(data.name) in each.attributes for each in data.running)
        return any(withheld) or mirror_attributes.Condition.UNMOUNTED in unmounted
    return not data.primaries or not data.on(node).progress.is_safe


def _is_held(state: ClusterState, mirror: Mirror, node: str) -> str:
    """Return why the cluster may not promote a node at present."""
    if find(state, mirror.clone).meta.get("target-role", "").lower() == "stopped":
        return f"{mirror.clone} is stopped"
    names = (mirror.clone, *(each.id for each in state.resources if each.id == mirror.service))
    data = _copies(state, mirror)
    leading = data is not None and all(each.name == node for each in data.primaries)
    return next(filter(None, (unmanaged.reason(state.cib, each, node) for each in names[: 1 if leading else 2])), "")


def _record(state: ClusterState, name: str) -> ReplicationRecord | None:
    """Return the record of a mirror; None while no source was chosen."""
    found = record_of(state, name)
    return found if found and found.primary else None


def _copies(state: ClusterState, mirror: Mirror) -> Copies | None:
    return next((each for each in copies.read(state) if each.name == mirror.id), None)


def _of_stores(stores: Sequence[str]) -> str:
    kind = "is an embedded database" if len(stores) == 1 else "are embedded databases"
    return f"{listed(stores, MAX_NAMED)} {kind} in a mirror. {mirror_attributes.STORE_RISK}."


def _files(stock: Stock) -> int:
    return sum(each.files + each.exists for each in stock.contents.values())


def _hazards(found: Mapping[str, Stock]) -> Iterator[str]:
    for point in sorted({point for each in found.values() for point in each.mount_points}):
        yield f"{point}/{SHELF} will have deleted files. A service that runs as root must not publish that folder."
