"""The page about one resource: why it runs on its node, why it failed, its events, and its settings."""

import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final
from urllib.parse import quote

from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.commands.resources import Cleanup
from crm.admin.verbs.constraints import sentences
from crm.admin.verbs.replicas import kept_files
from crm.admin.verbs.resources import Record, history, state_in
from crm.admin.verbs.target import Target
from crm.admin.verbs.target import read as whole
from crm.api.status_answer import StatusAnswer
from crm.console import history_pages, plain_events
from crm.console.assessor import Deaths
from crm.console.changes import Change, Changes
from crm.console.event_groups import TOGETHER_MS
from crm.console.pages import grid, holds, lookup, parameters, service
from crm.console.pages.buttons import Button, delete_button, resource_buttons, unprotect_buttons
from crm.console.pages.history import differences
from crm.console.related_changes import Trial
from crm.console.rights import Rights
from crm.core.events import words
from crm.forecast.why.answer import answer as why
from crm.forecast.why.candidates import Proposal
from crm.health.status.headline import Health, health, leaves
from crm.health.status.model import ClusterStatus, Failure, ResourceStatus, State
from crm.health.status.outages import cause_of, failures_of
from crm.health.status.services import pieces, services
from crm.health.status.steps import without_cleanup
from crm.health.status.words import once
from crm.policy.model import ClusterState, Primitive
lazy from crm.console.html import Html
lazy from crm.console.live import Parts, Snapshot

SAID: Final = 12
"""Maximum number of events on the page."""
MAX_OPERATIONS: Final = 30
_KEY: Final = re.compile(r"_(migrate_to|migrate_from|[^_]+)_([0-9]+)$")
MAX_PARTS: Final = 10
"""Maximum number of parts of a group or clone whose events are shown."""


@dataclass(frozen=True, slots=True)
class Fact:
    """A sentence of `crm why` with the lines below it.

    `open`: True if the sentence cannot be understood without these lines.
    """

    text: str
    lines: tuple[str, ...]

    @property
    def open(self) -> bool:
        return self.text.endswith(":")


@dataclass(frozen=True, slots=True)
class Answer:
    """The answer of `crm why`.

    `repairs`: things to do first, outside the cluster. `ways`: alternatives, each with its proposals.
    """

    facts: tuple[Fact, ...]
    repairs: tuple[str, ...] = ()
    ways: tuple[tuple[Proposal, ...], ...] | None = ()


def answer(cib: etree._Element, name: str, target: Target | None = None) -> Answer:
    """Return the answer of `crm why`. `target`: the cluster, which knows the author of each setting."""
    about = StatusAnswer.ask(target) if target is not None else None
    found = why(cib, int(time.time()), name, None, about, target)
    lines = [*(f"{each.text}." for each in found.waiting), *map(once, found.facts)]
    ways = None if found.ways is None else together([way.proposals for way in found.ways], repaired=bool(found.hints))
    repairs = tuple(without_cleanup(each) if ways else each for each in found.hints)
    return Answer(facts(lines), repairs, ways or (() if repairs else ways))


def together(ways: Sequence[tuple[Proposal, ...]], *, repaired: bool = False) -> tuple[tuple[Proposal, ...], ...]:
    """Merge proposals that clear the failures of one resource on different nodes.

    One button then clears all of them. `repaired`: an earlier step already asks for the repair.
    """
    after = "" if repaired else "once you have repaired the cause"
    alone = [way[0].does for way in ways if len(way) == 1]
    failed = [each.resource for each in alone if isinstance(each, Cleanup) and each.node]
    if len(ways) < 2 or len(failed) < len(ways) or len(set(failed)) > 1:
        return tuple(ways)
    return ((replace(ways[0][0], does=Cleanup(failed[0]), condition=after),),)


def facts(lines: Iterable[str]) -> tuple[Fact, ...]:
    """Combine each sentence with the indented lines that follow it."""
    found: list[Fact] = []
    for line in lines:
        if line.startswith(" ") and found:
            found[-1] = Fact(found[-1].text, (*found[-1].lines, line.removeprefix("  ")))
        else:
            found.append(Fact(line, ()))
    return tuple(found)


class ResourcePage:
    """Page about one resource, at `/resource/NAME`."""

    def __init__(self, html: Html, name: str) -> None:
        self._html = html
        self._name = name
        self._deaths = Deaths()
        self.address = f"/resource/{quote(name, safe='')}"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        status, cib = snapshot.status, whole(target)
        read = lookup.resource(status, self._name)
        top = lookup.top(status, self._name)
        view = self._html.parts("resource.parts.html")
        names = frozenset({self._name, top.id, *(each.id for part in pieces(read) for each in (part, *leaves(part)))})
        failures = [each for each in status.failures if each.resource in names or each.service == self._name]
        objects = {each.get("id"): each for each in cib.iterfind("configuration//*[@id]") if each.tag != "node"}
        own = [objects[self._name]] if self._name in objects else []
        element = own[0] if own and own[0].tag == "primitive" else None
        may, daily = Rights(snapshot, target), self._html.parts("daily.parts.html")
        places = {node for leaf in leaves(read) if leaf.state is not State.STOPPED for node in leaf.nodes}
        nodes = grid.columns(status)
        free = [each.name for each in nodes if places and each.state == "online" and each.name not in places]
        buttons = may.only(resource_buttons(status, read))
        if editable := may.edit(*own):
            buttons.append(Button("Edit", "", address=f"/configuration/edit/{quote(self._name, safe='')}"))
        explained = answer(cib, self._name, target)
        changes = Changes(target, snapshot.user)
        changed = suspects(status, cib, top, changes)
        rules = [(each, may.edit(objects[each.id])) for each in sentences.about(cib, names)]
        settable = editable or (element is not None and may.edit(*element.iterfind("instance_attributes/nvpair")))
        description = own[0].get("description", "") if own else ""
        head, state = snapshot.headline, state_in(cib)
        mirror = kept_files.mirror(state, top.id)
        named = head.about == top.id and health(read) is Health.DOWN
        cause = head.reason if named else "" if explained.facts else read.reason
        whole_service = any(each.id == self._name for each in services(status))
        how, first = (
            service.parts(self._html, self._name, snapshot, target, cib, may, self._deaths)
            if whole_service
            else (health(read), {})
        )
        why_part = "placement" if whole_service and health(read) is Health.GOOD else "why"
        found = {
            "state": view.state(read, how, grid.describe(read), buttons, top.part_of or top.id, cause, description),
            **first,
            "suspects": self._html.parts("history.parts.html").suspects(
                changed, differences(target, changed[0]) if changed else [], may
            ),
            "holds": daily.holds(holds.in_effect(snapshot, target, names, places), may),
            "replication": daily.replication([each for each in status.standbys if each.resource in names], may),
            "kept": daily.kept_files(mirror.service if mirror.exists and editable else ""),
            "move": daily.placement("move", read.id, free, may),
            "ban": daily.placement("ban", read.id, [each.name for each in nodes], may),
            "maintenance": daily.maintenance(top.id, may),
            why_part: view.why(explained, may, bool(rules), why_part),
            "failures": view.failures(alike(failures), bool(explained.repairs)),
            "happened": view.happened(said(target, sorted(names), kinds=["resource", "configuration"])),
            "constraints": view.constraints(top.id, rules, may.add("rsc_location", "constraints")),
            "operations": view.operations(operations(state, self._name)),
            "deletion": view.deletion([*unprotect_buttons(top), delete_button(read)] if editable else []),
            "parameters": view.parameters(self._name, parameters.of_resource(element), settable),
        }
        return {name: str(text) for name, text in found.items()}

    def body(self, parts: Parts) -> str:
        return self._html.render("resource.html", parts=parts)


def suspects(status: ClusterStatus, cib: etree._Element, top: ResourceStatus, changes: Changes) -> list[Change]:
    """Return the changes that came soon before a service failed.

    For a service that is down, also those to the services that keep it down, and others that a trial finds to matter.
    """
    down = health(top) is Health.DOWN
    services = {top.id, *cause_of(status, top.id).services}
    tied = [each for each in status.resources if each.id in services]
    failures = failures_of(status, tied)
    names = {each.id.partition(":")[0] for each in lookup.everything(tied)} | {each.resource for each in failures}
    times = list(filter(None, (*(each.when for each in failures), *(leaf.since for leaf in leaves(top) if down))))
    concerns = Trial(cib, top.id, status.now).concerns if down else None
    return changes.suspects(names, times, down=down, concerns=concerns) if times else []


def alike(failures: Iterable[Failure]) -> list[tuple[Failure, tuple[str, ...]]]:
    """Group failures with the same operation and reason. Return the last failure of each group, and its nodes."""
    found: dict[tuple[str, str, str], tuple[Failure, tuple[str, ...]]] = {}
    for each in sorted(failures, key=lambda failure: failure.when):
        kind = (each.resource, each.operation, each.reason or each.text)
        _, nodes = found.pop(kind, (each, ()))
        found[kind] = (each, tuple(sorted({*nodes, each.node})))
    return list(found.values())


def said(
    target: Target, names: Iterable[str], changes: Changes | None = None, **more: object
) -> list[tuple[dict[str, Any], str, str]]:
    """Return the last events about these objects: record, sentence and level. Empty if the user may not read events.

    Records that several nodes have written at the same time appear once.
    """
    found: dict[tuple[int, int, str], dict[str, Any]] = {}
    try:
        for name in list(names)[:MAX_PARTS]:
            for record in target.call("events.query", about=name, details=False, limit=SAID, **more)["events"]:
                found[record["time_ms"], record["order"], str(record.get("node"))] = record
    except ApiError:
        return []
    told: dict[str, tuple[dict[str, Any], str, str]] = {}
    for key in sorted(found, reverse=True):
        record, text = found[key], plain_events.sentence(found[key])
        if changes and (change := history_pages.change_of(record, changes)) and change.deeds:
            if change.is_record:
                continue
            text = change.text
        if record["event"] == "agent_said" and any(
            str(line) in other for line in record["lines"][-1:] for other in told
        ):
            continue  # the result of the operation has the same message
        same = told.get(text)
        if same is None:
            told[text] = (record, text, words.level(record))
        elif same[0]["time_ms"] - record["time_ms"] > TOGETHER_MS:
            told[f"{text} {key}"] = (record, text, words.level(record))
        if len(told) == SAID:
            break
    return list(told.values())


def operations(state: ClusterState, name: str) -> list[tuple[Record, str, int, int]]:
    """Return the last recorded operations with task, interval and the timeout in effect, both in milliseconds."""
    rsc = next((each for each in state.all_resources if isinstance(each, Primitive) and each.config_id == name), None)
    found = []
    for each in list(history(state, name))[-MAX_OPERATIONS:]:
        if rsc is not None and (key := _KEY.search(each.key)):
            task, interval_ms = key[1], int(key[2])
            found.append((each, task, interval_ms, int(state.operations.meta(rsc, task, interval_ms)[1]["timeout"])))
    return found
