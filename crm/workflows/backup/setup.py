"""The plan of `crm backup setup`. Each node proves that it reaches the same repository before the cluster uses it."""

import secrets as random
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.backup import retention
from agents.backup.agent import LEAST_S
from agents.backup.layout import CLUSTER, Reason
from agents.backup.repository import SECRETS, Repository
from agents.common import known_agents
from agents.common.durations import milliseconds
from agents.common.foreign_text import command_line
from agents.common.secrecy import STASHED
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.grammar.words import quote
from crm.admin.verbs import backups, generated_settings, secrets, version_gate
from crm.admin.verbs.backups import Settings
from crm.admin.verbs.lifecycle import resource_in
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.cib import nvpairs
from crm.cib.nvpairs import PARAMETERS, free_id
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.cib.settings import Reader
from crm.policy.reasons.words import listed
from crm.workflows.backup import orders, saving
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.wizards.recipes import WizardError

SITE_BYTES: Final = 4
_REST: Final = "resource-stickiness=1 op monitor interval=30s timeout=60s op start timeout=60s op stop timeout=60s"


@dataclass(frozen=True, slots=True)
class Wish:
    """`options`: the parameters of the resource that a person has given."""

    repository: Repository
    options: Mapping[str, str]


def make_site() -> str:
    return random.token_hex(SITE_BYTES)


def check_options(every: str, prove_every: str, keep: str, scratch: str) -> dict[str, str]:
    """Return the parameters for those options that are given. Raise WizardError."""
    found = {"keep": keep, "scratch": scratch}
    for name, text in (("every", every), ("prove_every", prove_every)):
        if text and (milliseconds(text, days=True) or 0) < LEAST_S * 1000:
            raise WizardError(
                f"--{name.replace('_', '-')} is {text!r}; expected a minute or more, such as 30m, 6h or 1d"
            )
        found[name] = text and f"{(milliseconds(text, days=True) or 0) // 1000}s"
    try:
        retention.parse(keep or retention.DEFAULT)
    except ValueError as error:
        raise WizardError(f"--{error}") from None
    if scratch and not (scratch.startswith("/") and scratch.strip("/") and scratch.isprintable()):
        raise WizardError(f"--scratch is {scratch!r}; expected a whole path, such as /srv/scratch")
    return {name: value for name, value in found.items() if value}


def plan(target: Target, configuration: Configuration, wish: Wish) -> Work:
    cib, repository = configuration.base, wish.repository
    state, old = state_in(cib), backups.find_settings(cib)
    members = [each.name for each in backups.list_members(state)]
    nodes = [each.name for each in state.nodes if not each.is_remote]
    if lacks := [each.text for each in version_gate.ask(target).lacks(known_agents.BACKUP.name, nodes) if each.certain]:
        raise WizardError("backups cannot be set up yet; nothing was changed", lacks)
    if (pending := records.read_restores(cib)) and old and old.repository != repository.place:
        raise WizardError(f"{listed(list(pending))} is being restored from {old.repository}; wait for the end of that")
    values = {**repository.secrets, "repository": repository.place, "region": repository.region}
    values["to"] = wish.options.get("scratch", "")
    found = {node: orders.ask(target, node, "reach", **values)["id"] for node in members}
    _check_shared(repository, found)
    name, site = (old.id, old.site) if old else (free_id(cib, "backup"), make_site())

    def create(run: Run) -> None:
        orders.ask(run.target, members[0], "create", **values)
        _check_shared(repository, {node: orders.ask(run.target, node, "reach", **values)["id"] for node in members})

    def write(now: _Element) -> None:
        write_resource(now, name, {"site": site, **wish.options}, repository)

    write(configuration.root)
    made = Action(
        f"Create the repository {repository.place}.", create, f"The empty repository {repository.place} stays."
    )
    actions = (*(() if any(found.values()) else (made,)), _storing(target, name, repository, old))
    entries = backups.list_entries(cib)
    names = listed([backups.label(each.name) for each in entries], len(entries))
    steps = (*(each.text for each in actions), f"Back up {names}, and restore each for a test.")
    absent = [each for each in nodes if each not in members]
    warnings = [f"No backup will have the data of {each}." for each in backups.list_uncovered(cib, entries)]
    warnings += (f"{each} is off, so it is not known to have restic, or to reach the repository." for each in absent)
    line = command_line(("crm", "backup", "setup", repository.place))

    def prove(run: Run) -> Report:
        return _begin(run, repository, absent)

    return Work(
        name,
        line,
        steps,
        actions=actions,
        edit=write,
        proof=prove,
        warnings=tuple(warnings),
        watch="crm backup now",
        settled=frozenset(("lacking-secret",)),
    )


def _check_shared(repository: Repository, found: Mapping[str, str]) -> None:
    if len(set(found.values())) > 1:
        own = "Mount a share there on all nodes, or name a server:  sftp:USER@HOST:FOLDER" * repository.is_local
        raise WizardError(f"{repository.place} is not the same place on {listed(list(found))}. {own}".strip())


def _storing(target: Target, name: str, repository: Repository, old: Settings | None) -> Action:
    former = (
        {each: secrets.value_of(target, name, each) for each in old.stashed if _has(target, name, each)} if old else {}
    )

    def store(run: Run, values: Mapping[str, str]) -> None:
        for each in SECRETS:
            run.target.call("secret.put", resource=name, name=each, value=values.get(each))

    text = "Give the credentials to all nodes."
    return Action(text, lambda run: store(run, repository.secrets), lambda run: store(run, former))


def _has(target: Target, resource: str, name: str) -> bool:
    return not secrets.lacking(target, [(resource, name)])


def write_resource(cib: _Element, name: str, parameters: Mapping[str, str], repository: Repository) -> None:
    """Create or change the resource. The records of another repository or site are removed."""
    old = backups.find_settings(cib)
    if old is None:
        retry = generated_settings.words(cib, generated_settings.RETRY)
        first = f"repository={quote(repository.place)} site={parameters['site']}"
        lines = [f"primitive {name} {known_agents.BACKUP.name} params {first} meta {retry} {_REST}"]
        if not Reader(cib).option("symmetric-cluster").is_true:
            lines.append(f"location {free_id(cib, f'{name}-allowed')} {name} rule 0: defined #uname")
        Configuration(cib, cib).apply(parse("\n".join(lines)), Mode.CREATE)
    marks = {each: STASHED if each in repository.secrets else "" for each in SECRETS}
    element = resource_in(cib, name)
    for key, value in {**parameters, **marks, "repository": repository.place, "region": repository.region}.items():
        if not value:
            nvpairs.take(nvpairs.pairs(element, PARAMETERS, key))
        elif old is None or old.parameters.get(key) != value:
            nvpairs.put(cib, element, PARAMETERS, key, value)
    if old is None or (old.repository, old.site) != (repository.place, parameters["site"]):
        records.keep_only(cib, ())
        records.write(cib, Topic.TIDIED, CLUSTER, Note(int(time.time())))


def _begin(run: Run, repository: Repository, absent: list[str]) -> Report:
    entries = backups.list_entries(read(run.target))
    saved = saving.save(run.target, entries, Reason.PERSON, run.tell, since_s=int(time.time()))
    good = [each for each in entries if each.name in records.read(read(run.target), Topic.SAVED)]
    proven = saving.prove(run.target, good, run.tell)
    keys = {"s3": ", the keys for S3", "sftp": ", a key of ssh for it"}.get(repository.place.partition(":")[0], "")
    left = [f"Keep outside the cluster: the address {repository.place}{keys}, and the password."]
    if repository.is_local:
        left.append(f"If {repository.place} is on a disk of a node, the backups are lost with it.")
    left += (f"When {each} is back, give it the credentials:  cibsecret sync" for each in absent)
    return Report(proven.done, saved.failures + proven.failures, tuple(left))
