"""Plans a restore, and drives it through its phases (`holds`).

Theory of operation. The backup is fetched and verified while the service runs. From the stop on, the configuration has
the restore. Any client can then finish it, and the cluster's own round does if no other one is left. A failure before
the first change of the data gives the restore up. After that change the service stays stopped until it has succeeded,
or until a person names another backup.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.backup.layout import Backup, Reason
from agents.common.foreign_text import command_line
from agents.common.formats.replication_record import TAKE_OVER
from agents.common.formats.step_values import known
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import poll
from crm.admin.commands import resources
from crm.admin.commands.command import Author
from crm.admin.verbs import backups, lifecycle
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.replicas import catching_up, databases
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target, edit
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Phase, Restore, Topic
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.replicas import keepers
from crm.workflows.backup import holds, orders, saving
from crm.workflows.driver.plan import Report, Run, Tell, Work
from crm.workflows.wizards.recipes import WizardError
lazy from agents.backup.fetching import choose_places

PATIENCE_S: Final = 1800
"""A person's command waits so long for the cluster, without any progress."""
LOOK_S: Final = 1.0
ATTEMPTS: Final = 2
_TOLD: Final = {
    Phase.SAVING: "{name} stops. {node} saves its present data, and replaces them.",
    Phase.PLACING: "{node} replaces the data of {name}.",
    Phase.COPYING: "The spares of {name} get the restored data.",
    Phase.READY: "{node} has the restored data.",
    Phase.STARTING: "{name} starts on {node}.",
}


@dataclass(frozen=True, slots=True)
class Choice:
    """Which backup a person wants. Without any field it is the newest one."""

    time_s: int = 0
    id: str = ""
    undo: bool = False
    site: str = ""


def format_time(time_s: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(time_s))


def choose(listed_backups: Sequence[Backup], time_s: int) -> Backup | None:
    """Return the last backup up to a time. Without a time, leave out what a restore has replaced."""
    fitting = (
        each
        for each in reversed(listed_backups)
        if (each.time_s <= time_s if time_s else each.reason != Reason.RESTORE)
    )
    return next(fitting, None)


def find_backup(target: Target, cib: _Element, name: str, choice: Choice) -> tuple[Backup, list[str]]:
    """Return the chosen backup, and its folders. Raise ApiError if there is none."""
    identity = choice.id
    if choice.undo:
        pending, last = records.read_restores(cib).get(name), records.read(cib, Topic.RESTORED).get(name, Note())
        if not (identity := pending.undo if pending else last.text.partition(" ")[2]):
            raise WizardError(f"no restore has changed {name}; see:  crm backup list {name}")
    elif not identity:
        found, sites = orders.list_backups(target, name, choice.site)
        if (chosen := choose(found, choice.time_s)) is None:
            first = f"; its first one is of {format_time(found[0].time_s)}" if found else ""
            others = ". Other sites have backups, too:  crm backup list" if len(sites) > bool(found) else ""
            raise WizardError(f"{name} has no backup{' of that time' if found else ''}{first}{others}")
        identity = chosen.id
    answer = orders.ask(target, orders.this_node(target), "describe", backup=identity)
    return known(Backup, answer["backup"]), answer["folders"]


def plan(target: Target, cib: _Element, name: str, choice: Choice) -> Work:
    orders.need_settings(cib)
    state, (entry,) = state_of(target), orders.choose_entries(cib, [name])
    name = entry.name
    if not entry.has_data:
        raise WizardError(f"{name} has no data that a restore could replace. To copy its backup:  --to FOLDER")
    backup, folders = find_backup(target, cib, name, choice)
    pending = records.read_restores(cib).get(name)
    node = _check(state, entry, backup, pending)
    places = folders if entry.subject.kind.is_database else choose_places(folders, entry.subject.folders)
    if not places:
        raise WizardError(f"the backup {backup.id} of {backup.service} has none of the folders of {name}")
    when = f"the backup {backup.id} of {format_time(backup.time_s)}"
    steps = (
        f"{node} fetches {when}, and checks it.",
        f"{name} stops, with all that is ordered after it. Its present data are backed up.",
        f"The backup replaces {listed(places, len(places))} on all copies, and {name} starts.",
    )
    others = [each for each in entry.subject.folders if each not in places]
    warnings = tuple(f"The backup lacks {each}, or a part of it. What it lacks stays as it is." for each in others)

    def perform(run: Run) -> Report:
        if pending is None or pending.backup != backup.id:
            run.tell(f"{node} fetches the backup.")
            saving.share_secrets(run.target, node)
            orders.ask(run.target, node, "fetch", service=name, backup=backup.id)
            new = pending._replace(backup=backup.id) if pending else Restore(backup.id, Phase.SAVING, node)
            holds.change(run.target, entry, pending, new)
        return _report(run, entry, when, drive(run.target, name, run.tell))

    line = command_line(("crm", "backup", "restore", name, "--id", backup.id))
    question = f"{name} goes back to {format_time(backup.time_s)}, and is down meanwhile."
    return Work(name, line, steps, (question,), proof=perform, warnings=warnings)


def _check(state: ClusterState, entry: Entry, backup: Backup, pending: Restore | None) -> str:
    """Return the node for a restore. Raise WizardError if it cannot begin."""
    if backup.kind != entry.subject.kind:
        raise WizardError(f"the backup {backup.id} is one of {backup.service}; expected one of {entry.name}")
    if pending and pending.backup != backup.id and pending.phase is not Phase.PLACING:
        raise WizardError(f"{entry.name} is being restored from {pending.backup}; wait for the end of that")
    leaves = [leaf for each in (entry.held, *entry.holders) for leaf in backups.list_instances(state, each)]
    if any(not each.managed or each.blocked for each in leaves):
        raise WizardError(
            f"the cluster leaves {entry.name} alone, so it cannot stop it. To see why:  crm why {entry.held}"
        )
    if not (node := _choose_node(state, entry, pending) or (pending.node if pending else "")):
        raise WizardError(f"no node is known to have the data of {entry.name}. To see why:  crm why {entry.held}")
    return node


def _choose_node(state: ClusterState, entry: Entry, now: Restore | None) -> str:
    members = [each.name for each in backups.list_members(state) if not each.standby] if state.quorate else []
    source = backups.find_source(state, entry)
    if not entry.subject.kind.is_database:
        return now.node if now and now.phase is Phase.COPYING and now.node in members else source
    record = keepers.record_of(state, entry.name)
    entitled = record.entitled if record else ()
    wanted = (now.node if now else "", source, *entitled, *members)
    return next((each for each in wanted if each in members), "")


def drive(target: Target, name: str, tell: Tell, patience_s: int = PATIENCE_S) -> str:
    """Take a restore to its end. Return why that has not succeeded, or ""."""
    told, failures, problem = None, 0, ""
    while True:
        for _ in poll(patience_s, LOOK_S):
            state = state_of(target)
            if (now := records.read_restores(state.cib).get(name)) is None:
                return records.read(state.cib, Topic.UNRESTORED).get(name, Note()).text
            if now != told:
                tell(_TOLD[(told := now).phase].format(name=name, node=now.node))
            entry = orders.choose_entries(state.cib, [name])[0]
            try:
                if _advance(target, state, entry, now):
                    break
            except holds.Overtaken:
                break
            except ApiError as error:
                if error.code == errors.PERMISSION_DENIED:
                    raise
                problem = error.message
                if error.code == errors.FAILED and (failures := failures + 1) >= ATTEMPTS:
                    return _give_up(target, entry, problem)
        else:
            return _give_up(target, entry, problem or f"no node takes the data of {name}; see:  crm why {entry.held}")


def _advance(target: Target, state: ClusterState, entry: Entry, now: Restore) -> bool:
    """Do the next thing. Return False if the cluster has to act first."""
    if now.phase is Phase.STARTING:
        return _start(target, state, entry, now)
    if (node := _choose_node(state, entry, now)) != now.node:
        # Another copy may have a mixture. The change also ends a demotion that the lost node has ordered.
        phase = now.phase if now.phase is Phase.SAVING else Phase.PLACING
        holds.change(target, entry, now, now._replace(phase=phase, node=node or now.node))
        return bool(node)
    if now.phase is Phase.READY:
        databases.name_restored(target, entry.name, node)
        if backups.is_disabled(state.cib, entry.held):  # Only a promotion makes these data the database.
            lifecycle.start(target, entry.held)
        if _has_failed(state, entry):
            resources.Cleanup(entry.held).run(target, Author())
        holds.change(target, entry, now, now._replace(phase=Phase.STARTING))
    else:
        saving.share_secrets(target, node)
        orders.ask(target, node, "place", service=entry.name)
    return True


def _has_failed(state: ClusterState, entry: Entry) -> bool:
    return any(any(each.fail_counts.values()) for each in backups.list_instances(state, entry.held))


def _start(target: Target, state: ClusterState, entry: Entry, now: Restore) -> bool:
    """End the restore of a database when a copy is promoted. Only the restored one begins a new era."""
    source, record = backups.find_source(state, entry), keepers.record_of(state, entry.name)
    is_new = record.era > now.era if record else source == now.node
    if source:
        if not is_new:
            databases.name_restored(target, entry.name, None)
        failure = "" if is_new else f"it was interrupted, and {entry.name} goes on with its former data"
        holds.change(target, entry, now, None, failure=failure)
        return True
    data, node = backups.find_copies(state, entry.name), state.nodes_by_name.get(now.node.lower())
    if record and not is_new and data and not data.primaries and node and node.online:
        if any(each.fail_counts.get(node) for each in data.instances):
            holds.change(target, entry, now, now._replace(phase=Phase.PLACING))
            raise ApiError(errors.FAILED, f"{entry.name} has failed on {now.node}; crm status says why")
        if TAKE_OVER.format(entry.name) not in node.attributes:
            databases.name_restored(target, entry.name, now.node)  # A reboot has lost it.
    return False


def _give_up(target: Target, entry: Entry, problem: str) -> str:
    if (now := records.read_restores(state_of(target).cib).get(entry.name)) is None:
        return problem
    if now.phase is Phase.SAVING:
        holds.change(target, entry, now, None, failure=problem)
    else:
        note = Note(int(time.time()), problem)
        edit(target, lambda cib: records.write(cib, Topic.UNRESTORED, entry.name, note), records.CLIENT)
    return problem


def _report(run: Run, entry: Entry, when: str, problem: str) -> Report:
    name, undo = entry.name, f"crm backup restore {entry.name} --undo"
    if problem and name in records.read_restores(state_of(run.target).cib):
        stays = f"{name} stays stopped, and the cluster keeps trying. To go back to its former data:  {undo}"
        return Report((), (f"the restore has not ended: {problem}", stays))
    if problem:
        return Report((), (f"the restore has failed: {problem}", f"{name} has its former data."))
    done = [f"{name} has the data of {when}.", f"To undo that:  {undo}"]
    if _has_failed(state_of(run.target), entry) and not entry.subject.kind.is_database:
        resources.Cleanup(entry.held).run(run.target, Author())  # The replaced data may have kept it from starting.
    lifecycle.idle_by(run.target, time.monotonic() + PATIENCE_S)
    if lacking := catching_up.wait(lambda: _list_lacking(run.target, entry), PATIENCE_S, run.tell):
        return Report(tuple(done), (f"Not all copies have these data yet: {lacking}",))
    state = state_of(run.target)
    if not any(each.active_nodes for each in backups.list_instances(state, entry.held)) and not backups.is_disabled(
        state.cib, entry.held
    ):
        return Report(tuple(done), (f"{name} has not started. To see why:  crm why {entry.held}",))
    absent = [each.name for each in state.nodes if not each.online]
    left = [f"{listed(absent)} is off, and gets these data when it returns."] if absent else []
    if entry.subject.kind.is_database:
        left.append("The standbys have set their former data aside. crm status names the folders that you can delete.")
    return Report(tuple(done), remaining=tuple(left))


def _list_lacking(target: Target, entry: Entry) -> str:
    data = backups.find_copies(state_of(target), entry.mirror or entry.held)
    behind = (node for node in data.standbys if not data.on(node).progress.is_safe) if data else ()
    return " ".join(f"{node.name} {data.on(node).text}." for node in behind if data)
