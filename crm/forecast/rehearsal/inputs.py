"""Collect the data for a rehearsal. The shell, the console and the simulator all begin here."""

import time
from dataclasses import replace

from lxml.etree import _Element

from agents.common.known_agents import FOLDERS
from crm.admin.verbs import quorum
from crm.admin.verbs.fence.fence_reach import NO_SURVEY
from crm.admin.verbs.fence.fence_survey import survey
from crm.admin.verbs.replicas import replication
from crm.admin.verbs.resources import state_in, state_of
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.cib.records import acceptances, node_faults
from crm.forecast.rehearsal import assumed
from crm.forecast.rehearsal.fault_simulation import Times, recorded
from crm.forecast.rehearsal.run import Question
from crm.forecast.rehearsal.votes import Votes
from crm.health.checks.results import Results
from crm.health.finding import worst_first
from crm.health.row import Level
from crm.health.status import conditions, unfit
from crm.policy.replicas import folders


def of_cluster(target: Target, cib: _Element, *, double: bool = False, ask_devices: bool = True) -> Question:
    """Return the data for a rehearsal, with the live cluster's votes, tie-breaker and ways to fence.

    `cib` may be a configuration that is not committed yet. This function changes it. Without `ask_devices`, only the
    recorded failures of the fence devices count.
    """
    answer = quorum.messaging(target, "quorum")
    standing, names = quorum.standing(answer)
    watchdogs = quorum.messaging(target, "watchdog")
    votes = Votes({name: number for number, name in names.items()}, standing, resets=bool(watchdogs["own"].get("open")))
    unmet = (*_unfit_nodes(cib), *_apply_conditions(cib, StatusAnswer.ask(target)))
    return replace(
        _question(cib, votes, double),
        unmet=unmet,
        tie_breaker=bool(standing.rules.tie_breaker),
        tie_hosts=quorum.tie_hosts(answer),
        survey=survey(target, read(target)) if ask_devices else NO_SURVEY,
        losses=_losses(target) if cib.xpath("configuration/resources//*[@type=$type]", type=FOLDERS.type) else (),
    )


def _unfit_nodes(cib: _Element) -> list[str]:
    """Return sentences about the faults that nodes have now. A service that has no other node still goes there."""
    if not cib.xpath("status/node_state/transient_attributes//nvpair[@name=$name]", name=node_faults.ATTRIBUTE):
        return []
    return [each.cause for each in unfit.read(state_in(cib)) if each.severity is not Level.NOTICE]


def _apply_conditions(cib: _Element, about: StatusAnswer) -> tuple[str, ...]:
    """Keep each resource from the nodes that could not start it. Return sentences about all unmet conditions."""
    if not about.conditions:
        return ()
    state = state_in(cib)
    results = Results(state, about)
    accepted = acceptances.read(cib, state.now)
    unmet = (each for each in worst_first(conditions.read(results)) if each.severity is not Level.NOTICE)
    texts = tuple(dict.fromkeys(each.cause for each in unmet if not (each.is_acceptable and each.id in accepted)))
    barred = {(each.check.node, each.check.subject) for each in results.found() if each.bars_takeover}
    for node in sorted({node for node, _ in barred}):
        assumed.agents_are_missing(cib, node, sorted(name for place, name in barred if place == node), state.now)
    return texts


def _losses(target: Target) -> tuple[str, ...]:
    state, found = state_of(target), []
    for each in (each for each in replication.read(state, StatusAnswer.ask(target)) if each.primary):
        crash = f"{each.resource}: if {each.primary} crashes now, {each.node}"
        if each.lag_s is not None:
            found.append(f"{crash} can lack the files of the last {each.lag_s} s{each.lag_age}.")
        if difference := folders.difference(each.instance, state.nodes_by_name[each.node.lower()]):
            found.append(f"{crash} {difference}.")
    return tuple(found)


def with_deadtime(target: Target, question: Question) -> Question:
    """Return the question with the time in which this cluster notices a death."""
    notice_ms = target.call("membership")["deadtime_ms"]
    return replace(question, times=replace(question.times, notice_ms=notice_ms))


def of_file(cib: _Element, *, double: bool = False) -> Question:
    """Return the data for a CIB without a cluster. Without a status section, all nodes are online. Changes the CIB."""
    if not assumed.has_status(cib):
        assumed.all_is_well(cib)
    nodes = (node for node in cib.iterfind("configuration/nodes/node") if node.get("type", "member") == "member")
    return _question(cib, Votes({node.get("uname", ""): number for number, node in enumerate(nodes, start=1)}), double)


def _question(cib: _Element, votes: Votes, double: bool) -> Question:
    now = int(time.time())
    awaited = assumed.agents_are_content(cib, now)
    return Question(cib, now, votes, Times(operations=recorded(cib)), double=double, awaited=awaited)
