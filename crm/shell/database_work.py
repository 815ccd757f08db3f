"""Plan `crm database copy`, `restore` and `restart`. The keepers and the cluster do the work on the nodes."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands import resources
from crm.admin.commands.command import Author
from crm.admin.commands.risks import RiskCode
from crm.admin.commands.switchover import Switchover
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import databases
from crm.admin.verbs.resources import state_in, state_of
from crm.admin.verbs.target import Target
from crm.policy.replicas import keepers
from crm.policy.replicas.copies import Copies
from crm.shell import run_workflow
from crm.shell.changes import carry_out
from crm.shell.session import Done, ShellError
from crm.shell.shell import Shell
from crm.workflows.driver.plan import Action, Report, Run, Work


class Dialog(run_workflow.Dialog):
    asks_about_edit = False

    def ask(self, work: Work) -> None:
        if (cost := " ".join(work.questions)) and not self.shell.sure(f"{cost} Go on?", cost=cost):
            raise Done  # These commands were released with the exit code 0 for "no".


@dataclass(frozen=True, slots=True)
class Order:
    """The arguments of a command. Each public method is a `run_workflow.Planner`."""

    shell: Shell
    resource: str
    timeout_s: int
    node: str = ""

    def copy(self, target: Target, configuration: Configuration) -> Work:
        data = databases.one(state_in(configuration.base), self.resource)
        name, node = data.name, databases.check_copy(data, self.node)

        def prove(run: Run) -> Report:
            databases.await_standby(run.target, name, node, self.timeout_s, run.tell)
            return Report((f"{node} has a new copy of {name}",))

        order = Action(
            f"Replace the data of {name} on {node} with a new copy.",
            lambda run: databases.copy_anew(run.target, name, node, run.tell),
            f"A copy that has begun goes on, because {node} needs it then.",
        )
        spare = any(keepers.is_reserve(data.state, name, each) for each in data.standbys if each.name != node)
        cost = f"No standby can replace the primary of {name} until the copy is done."
        cost += " Commits wait for so long." if data.needs_standby else ""
        work = _work(data, f"copy {name} {node}", f"asked for a new copy of {name} on {node}", order)
        return replace(work, questions=() if spare else (cost,), proof=prove)

    def restore(self, target: Target, configuration: Configuration) -> Work:
        data = databases.restorable(state_in(configuration.base), self.resource)
        name, clone, node = data.name, data.clone.id, databases.check_restore(target, data.name, self.node)

        def choose(run: Run) -> None:
            databases.name_restored(run.target, name, node)
            self.shell.say(f"only {node} can be promoted now, whichever node a plan names")
            resources.Cleanup(clone).run(run.target, Author(run.client))

        def start(cib: _Element) -> None:
            resources.start(clone).run(DocumentTarget(cib, check=False), Author("crm"))

        def prove(run: Run) -> Report:
            databases.await_restored(run.target, name, node, self.timeout_s, run.tell)
            others = "follow it" if data.is_measured else "set their data aside, and copy it"
            return Report((f"{node} is the primary of {name}. The other nodes {others}",))

        start(configuration.root)
        text = f"Let only {node} become the primary of {name}, whichever node the cluster's plan names."
        choice = Action(text, choose, lambda run: databases.name_restored(run.target, name, None))
        work = _work(data, f"restore {name} {node}", f"asked to restore {name} from the data on {node}", choice)
        cost = f"{name} loses all rows that the data on {node} lack."
        if lack := data.known_lack(data.state.nodes_by_name[node.lower()]):
            cost = f"{node} {lack.text}. {name} loses all writes that it lacks."
        return replace(work, questions=(cost,), edit=start, proof=prove, meant=(RiskCode.REPLICA_BEHIND,))

    def cancel(self, target: Target, configuration: Configuration) -> Work:
        data = databases.restorable(state_in(configuration.base), self.resource)
        name = data.name
        end = Action(f"End the restore of {name}.", lambda run: databases.name_restored(run.target, name, None), "")
        work = _work(data, f"restore {name} --cancel", f"asked to cancel the restore of {name}", end)
        return replace(work, proof=lambda _: Report((f"an entitled copy of {name} may be promoted again",)))

    def restart(self, target: Target, configuration: Configuration) -> Work:
        data = databases.one(state_in(configuration.base), self.resource)
        name = data.name
        if not data.primaries:
            raise ShellError(f"{name} has no primary. To see why:  crm why {data.clone.id}")
        databases.check_starts(data, data.state.nodes)
        lowers = databases.lowers_limit(target, name, self.timeout_s, self.shell.warn)
        databases.check_settings(target, name)
        # MariaDB's keepers, and those of early releases, report no settings.
        reporting = databases.sights(target, data)

        def prove(run: Run) -> Report:
            left = databases.not_in_force(run.target, name, reporting)
            primaries = databases.one(state_of(run.target), name).primaries
            # A standby rightly keeps a limit that only its own files lower, so it fails no restart.
            failures = tuple(left.pop(node.name) for node in primaries if node.name in left)
            advice = (f"To try again:  crm database restart {name}",) if failures else ()
            return Report((), (*failures, *advice), remaining=tuple(left.values()))

        work = _work(data, f"restart {name}", f"asked to restart {name}", *self._restarts(data, lowers=lowers))
        cost = f"With replication=strict, commits wait while a server of {name} is down, also after a failed start."
        return replace(work, questions=(cost,) if data.needs_standby and len(data.standbys) == 1 else (), proof=prove)

    def _restarts(self, data: Copies, *, lowers: bool) -> Iterator[Action]:
        """Yield the actions. They need no undo, because an interrupted restart starts its server again."""
        name, clone, shell = data.name, data.clone.id, self.shell

        def all_servers(run: Run) -> None:
            carry_out(shell, resources.Restart(clone, limit_s=self.timeout_s), wait=True)
            now = databases.one(state_of(run.target), name)
            databases.check_starts(now, now.state.nodes)
            shell.say(f"restarted {name} on {', '.join(node.name for node in now.running)}")

        def standbys(run: Run) -> None:
            for node in databases.one(state_of(run.target), name).standbys:
                self._restart_standby(data, node.name, run)
                shell.say(f"restarted {name} on {node.name}")

        def primary(run: Run) -> None:
            done = carry_out(shell, Switchover(clone, limit_s=self.timeout_s, tell=run.tell))
            shell.say(f"restarted {name} on {data.primaries[0].name}; {done.node} is the primary")

        at_once = lowers or all(keepers.is_never_promoted(name, each) for each in data.standbys)
        if at_once:
            # A mistake in the files then stops only one copy.
            if first := next((each.name for each in data.standbys if data.on(each).progress.is_safe), ""):
                yield Action(f"Try a restart on {first}.", lambda run: self._restart_standby(data, first, run), "")
            yield Action(f"Restart all servers at once. {name} is down meanwhile.", all_servers, "")
        # A standby keeps the former limits until it has replayed the primary's new ones.
        if lowers or not at_once:
            yield Action("Restart the standbys, one after the other.", standbys, "")
        if not at_once:
            yield Action(f"Switch over to a standby, which restarts {name} on {data.primaries[0].name}.", primary, "")

    def _restart_standby(self, data: Copies, node: str, run: Run) -> None:
        databases.await_standby(run.target, data.name, node, self.timeout_s, run.tell)
        carry_out(self.shell, resources.Restart(data.clone.id, node, limit_s=self.timeout_s), wait=True)
        databases.await_standby(run.target, data.name, node, self.timeout_s, run.tell)


def _work(data: Copies, words: str, event: str, *actions: Action) -> Work:
    def record(run: Run) -> None:
        with suppress(ApiError):  # A user with limited rights still gets the work done.
            run.target.call("events.request", text=event)

    return Work(
        data.clone.id,
        f"crm database {words}",
        tuple(each.text for each in actions),
        actions=(Action("Record the request.", record, ""), *actions),
        watch=f"crm database status {data.name}",
    )
