"""Plans `crm cluster serve-alone`: quorum, the absent nodes, and then the copies of each service.

Theory of operation. Each action is what a person would otherwise type, with the checks of that command. One answer
covers them all, so each action first looks again: no other node may be back, and no copy may be worse than the user was
told. A copy is only chosen if its keeper waits for that. A choice that has had no effect is taken back.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from agents.common.formats import mirror_attributes
from agents.common.formats.replication_record import CONDITION, PROMOTABLE, Condition
from agents.common.ipc.errors import ApiError
from crm.admin.commands.nodes import ConfirmOff
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import lifecycle, quorum
from crm.admin.verbs.problems import NOT_SO, UNSAFE, VerbError
from crm.admin.verbs.replicas import catching_up, databases
from crm.admin.verbs.resources import find_node, state_in, state_of
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.forecast.review import outcome
from crm.health.row import Health
from crm.health.status import last_node, waiting
from crm.health.status import services as whole
from crm.health.status.model import MAKE_SURE
from crm.health.status.read import of_state
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.replicas import records
from crm.policy.replicas.copies import Copies
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect import nodes
from crm.workflows.protect.data import rescue
from crm.workflows.protect.data import resources as volumes
from crm.workflows.protect.folders import adopt
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.service import services
from crm.workflows.serve_alone import losses
from crm.workflows.serve_alone.losses import Loss
from crm.workflows.steps.orders import Application
from crm.workflows.wizards.recipes import WizardError

LIMIT_S: Final = 600
"""Default time for each wait. A database may have a long log to replay."""
QUORUM_S: Final = 30
UNBLOCKED_S: Final = 10
"""Time for a new view after the end of a wait."""
MAX_ADDRESSES: Final = 8
"""So many addresses of services are looked for in the network. Each takes a moment."""
_VOTES_STAY: Final = "A quorum that this node has got stays, because services may have started."
_PASSING: Final = frozenset(("", Condition.RECOVERING, mirror_attributes.Condition.CHECKING, *PROMOTABLE))
"""The conditions of a copy whose keeper has not ended its look, or that the cluster promotes by itself."""


def plan(target: Target, configuration: Configuration, limit_s: float = LIMIT_S) -> Work:
    """Return the work for the node that answers. Raise VerbError unless it is alone."""
    state, about = state_in(configuration.base), StatusAnswer.ask(target)
    away, here = _check_alone(target, state, about), about.node
    _check_addresses(target, state, here)
    found, course = list(losses.read(state, about)), _Course(here, away, limit_s)
    actions = [] if about.quorum.quorate else [Action("Go on without quorum.", course.end_wait, _VOTES_STAY)]
    if actions or any(node.unclean for node in state.nodes):
        actions.append(Action(f"Take {listed(away)} for off.", course.settle_absent, ""))
    for each in (each for each in found if each.data):
        text = f"Choose the copy of {each.data} on {here}{', although it was behind' * each.was_behind}."
        actions.append(Action(text, partial(course.choose, each), ""))
    if not actions:
        return Work(here, last_node.COMMAND, proof=course.prove)
    runs, verb = ("runs", "Is") if len(away) == 1 else ("run", "Are")
    steps = (
        f"{here} goes on without {listed(away)}.",
        *_newest_state(about),
        *(f"  {each.service} {each.text}." for each in found),
        *(
            ("A node that returns later keeps such data aside, and copies those of this one.",)
            * _has_data(state, found)
        ),
        *((rescue.ON_RETURN,) * any(_copies(state, each.data).volume for each in found if each.data)),
        f"DANGER: if {listed(away)} still {runs}, two nodes write the same data. {MAKE_SURE}",
    )
    question = f"{verb} {listed(away)} certainly off, and shall {here} serve alone, with these losses?"
    return Work(here, last_node.COMMAND, steps, (question,), tuple(actions), proof=course.prove)


def _has_data(state: ClusterState, found: Sequence[Loss]) -> bool:
    """Return whether a keeper looks after some of the data."""
    return any(not _copies(state, each.data).volume for each in found if each.data)


def _newest_state(about: StatusAnswer) -> Iterator[str]:
    last = about.quorum.last_quorum
    if last and not about.quorum.quorate:
        newer = listed(last.may_be_newer) if last.may_be_newer else ""
        better = f"{newer} may have newer data and a newer configuration. If you can, start that instead."
        yield better if newer else "The newest state is here: no other node has gone on after this one."


def _check_alone(target: Target, state: ClusterState, about: StatusAnswer) -> list[str]:
    """Return the absent members. Raise VerbError if one is there, or may well be."""
    here, members = (about.node, about.members)
    if about.restricted:
        raise VerbError(NOT_SO, "this needs the right to read the whole configuration")
    if not members:
        raise VerbError(NOT_SO, f"{here} is still starting, or stays out. See:  crm status")
    if others := [each for each in members if each != here]:
        raise VerbError(NOT_SO, f"{here} is not alone: it sees {listed(others)}. See:  crm status")
    if not (away := last_node.absent(state, about)):
        raise VerbError(NOT_SO, f"the cluster has no other node than {here}")
    if trouble := about.own_network:
        text = f"{here} has no network: {trouble.text}. The other nodes may well run. See:  {trouble.command}"
        raise VerbError(UNSAFE, text)
    peers: Sequence[Mapping[str, Any]] = ()
    with suppress(ApiError):  # Messaging on corosync does not know.
        peers = quorum.messaging(target, "links").get("peers", ())
    if heard := [each["name"] for each in peers if each["state"] == "alive" and each["name"] in away]:
        raise VerbError(UNSAFE, f"{listed(heard)} is not off: {here} gets its heartbeats. See:  crm cluster doctor")
    return away


def _check_addresses(target: Target, state: ClusterState, here: str) -> None:
    """Raise VerbError if another machine has the address of a service. Then a node is only cut off from this one."""
    if any(node.is_remote for node in state.nodes):
        return  # Those may have it rightly.
    ips = [ip for each in services(state.cib) if not each.is_cloned for ip in each.addresses]
    for ip in ips[:MAX_ADDRESSES]:
        found = nodes.call(target, "application.inspect", here, "inspect", Application(ip=ip))
        if owner := found["address"]["owner"]:
            text = f"another machine ({owner}) has the address {ip}, so its service still runs. Switch it off first"
            raise VerbError(UNSAFE, text)


@dataclass(slots=True)
class _Course:
    here: str
    away: Sequence[str]
    limit_s: float
    told: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def _look(self, target: Target) -> tuple[ClusterState, StatusAnswer]:
        state, about = state_of(target), StatusAnswer.ask(target)
        if back := [each for each in about.members if each != self.here]:
            text = f"{listed(back)} is back, so no further copy is chosen. The cluster goes on by itself:  crm status"
            raise VerbError(NOT_SO, text)
        return state, about

    def end_wait(self, run: Run) -> None:
        """Do what `crm cluster quorum unblock` does. If the votes are still too few, expect only the present ones."""

        def lacking() -> str:
            found = self._look(run.target)[1].quorum
            return "" if found.quorate else f"{self.here} has no quorum: {found.reason}"

        lacking()
        now = quorum.state(run.target)
        waits = now.answer.get("wait_for_all") and not now.answer.get("seen_all")
        unblocks = bool(waits or (now.answer.get("network") or {}).get("cut_off"))
        if unblocks:
            quorum.unblock(run.target)
        if catching_up.wait(lacking, UNBLOCKED_S * unblocks):
            quorum.expect_votes(run.target, now.present_votes, force=True)
        if left := catching_up.wait(lacking, QUORUM_S):
            raise VerbError(NOT_SO, f"{left}. See:  crm cluster quorum")
        run.tell(f"{self.here} has quorum.")

    def settle_absent(self, run: Run) -> None:
        """Let the cluster fence the absent nodes. Only where it cannot, the user's word counts instead."""

        def lost() -> str:
            state, about = self._look(run.target)
            stuck = (each.does for each in waiting.fencing(state.cib, state, about))
            for command in (each for each in stuck if isinstance(each, ConfirmOff) and each.node in self.away):
                run.target.call("node.confirm_fenced", node=command.node)
                run.tell(f"{command.node} cannot be fenced, and is taken to be off.")
            names = [node.name for node in state.nodes if node.unclean and node.name in self.away]
            return f"the cluster fences {listed(names)}." if names else "" if state.quorate else "the cluster begins."

        if left := catching_up.wait(lost, self.limit_s, run.tell):
            raise VerbError(NOT_SO, f"after {self.limit_s:g} s: {left} See:  crm fencing history")

    def choose(self, loss: Loss, run: Run) -> None:
        """Make the copy here the primary, unless it becomes that by itself. A failure spares the other services."""
        if _copies(state_of(run.target), loss.data).volume:
            self._choose_volume(loss, run)
            return
        condition = self._await_keeper(loss, run)
        data = _copies(self._look(run.target)[0], loss.data)
        if data.primaries:
            self.told.append(f"The cluster has promoted the copy of {loss.service} on {self.here} by itself.")
            return
        is_mirror = data.agent == records.FOLDERS
        if not loss.covers(condition):
            why = data.on(find_node(data.state, self.here)).text if condition else "has not checked its copy"
            by_hand = f"protect {loss.service} --source" if is_mirror else f"database restore {data.name}"
            advice = f"To go on with it all the same:  crm {by_hand} {self.here}"
            self.failures.append(f"The copy of {loss.service} was not chosen, because {self.here} {why}. {advice}")
            return
        run.tell(f"Choosing the copy of {loss.service} on {self.here}.")
        try:
            (self._choose_files if is_mirror else self._choose_rows)(loss, run)
        except (VerbError, WizardError) as error:
            self.failures.append(f"{loss.service}: {error}")
        else:
            self.told.append(f"{loss.service} goes on with the {'files' if is_mirror else 'rows'} of {self.here}.")

    def _choose_volume(self, loss: Loss, run: Run) -> None:
        lifecycle.idle_by(run.target, time.monotonic() + self.limit_s)
        state = self._look(run.target)[0]
        if _copies(state, loss.data).primaries:
            self.told.append(f"The cluster has promoted the copy of {loss.service} on {self.here} by itself.")
            return
        run.tell(f"Choosing the copy of {loss.service} on {self.here}.")
        try:
            rescue.serve_alone(run, volumes.named(state.cib, loss.service), self.here)
        except (ApiError, WizardError) as error:
            self.failures.append(f"{loss.service}: {error}")
        else:
            self.told.append(f"{loss.service} goes on with the volume of {self.here}. {rescue.ON_RETURN}")

    def _await_keeper(self, loss: Loss, run: Run) -> str:
        """Return the condition of the copy once it is final. It is empty if the cluster does not start the keeper."""
        seen, idle_since = [""], time.monotonic()

        def looking() -> str:
            nonlocal idle_since
            state, about = self._look(run.target)
            data, node = _copies(state, loss.data), find_node(state, self.here)
            seen[0] = node.attributes.get(CONDITION.format(data.name), "") if node in data.running else ""
            if about.busy or seen[0] in _PASSING - {"", *PROMOTABLE}:
                idle_since = time.monotonic()
            is_final = bool(data.primaries) or seen[0] not in _PASSING
            is_stuck = time.monotonic() - idle_since > outcome.AGENTS_S
            return "" if is_final or is_stuck else f"{self.here} checks its copy of {loss.service}."

        catching_up.wait(looking, self.limit_s, run.tell)
        return seen[0]

    def _choose_rows(self, loss: Loss, run: Run) -> None:
        target = run.target
        databases.check_restore(target, loss.data, self.here)
        with suppress(ApiError):  # A user with limited rights still gets the work done.
            target.call("events.request", text=f"asked to go on with the data of {loss.data} on {self.here} alone")
        try:
            databases.name_restored(target, loss.data, self.here)
            databases.await_restored(target, loss.data, self.here, self.limit_s)
        except BaseException:
            with lifecycle.uninterrupted():  # The choice would overrule a node that returns with newer rows.
                databases.name_restored(target, loss.data, None)
            raise

    def _choose_files(self, loss: Loss, run: Run) -> None:
        configuration = Configuration(read(run.target))
        service = next(each for each in services(configuration.base) if each.name == loss.service)
        for action in adopt.plan(run.target, configuration, service, FolderRequest(source=self.here)).actions:
            action.run(run)

    def prove(self, run: Run) -> Report:
        """Wait until the services have started, and say which have not."""
        lifecycle.idle_by(run.target, time.monotonic() + self.limit_s)
        state = state_of(run.target)
        running = (each for each in whole.services(of_state(state, state.cib, None)))
        up = [each.id for each in running if whole.health(each) in (Health.GOOD, Health.WARNING)]
        down = (f"{each.cause} See:  crm why {each.subject}" for each in outcome.outages(run.target))
        done = (*self.told, *([f"{self.here} serves {', '.join(up)}."] if up else ()))
        remaining = f"No node can take over now. Start {listed(self.away)} when you can, and then see:  crm status"
        return Report(done, (*self.failures, *down), (remaining,))


def _copies(state: ClusterState, name: str) -> Copies:
    for data in last_node.recorded(state):
        if data.name == name:
            return data
    raise VerbError(NOT_SO, f"somebody has deleted {name} meanwhile")
