"""Puts the preparation of bare nodes (`spares`) before other plans, and plans `crm node prepare`.

A database and Docker have their own comparison of the nodes, so they are only installed where they are missing.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from agents.services.compose.facts import find_project
from agents.services.units.facts import UNFINISHED
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.verbs.lifecycle import forget
from crm.admin.verbs.resources import find, find_node, places, state_in
from crm.admin.verbs.target import Target, read
from crm.cib import claims
from crm.cib.settings import Reader
from crm.health.checks.required_checks import foreign_places
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.protect import leaving, nodes, spares
from crm.workflows.protect.compose import adopt as compose
from crm.workflows.protect.compose.request import ComposeRequest
from crm.workflows.protect.service import Service, allowed, followed_places, services
from crm.workflows.protect.spares import Foreseen, Preparation
from crm.workflows.steps.orders import Provisioning
from crm.workflows.wizards import plans
from crm.workflows.wizards.recipes import Recipe, WizardError

_DOCKER: Final = ("docker.service",)
_DATABASES: Final = frozendict(
    postgresql=("postgresql.service",),
    mariadb=("mariadb.service",),
    redis=("redis-server.service", "redis.service", "valkey-server.service", "valkey.service"),
)
"""The names that the unit of a wizard's database can have."""


def plan_wizard(target: Target, recipe: Recipe, values: Mapping[str, str], mode: Mode = Mode.CREATE) -> Work:
    """Plan any wizard that has no unit. Raise WizardError."""
    if not recipe.is_database:
        return plans.plan(target, recipe, values, mode)
    recipe.fill(values)  # A wrong value is told before any node is asked.
    given = recipe.complete(values)
    servers, ips = given["servers"].replace(",", " ").split(), (given["ip"], given.get("read_ip", ""))
    order = Provisioning(units=_DATABASES[recipe.name], data=(given.get("folder", ""),), shared=ips)
    preparation = _where_missing(target, read(target), order, servers, given["primary"])
    preparation.need_possible(recipe.name, f"crm script run {recipe.name} ...")
    chosen = {**values, "primary": given["primary"] or preparation.home} if preparation.open else values
    foreseen = plans.plan(Foreseen(target, preparation), recipe, chosen, mode)
    return preparation.before(foreseen, lambda target, _: plans.plan(target, recipe, chosen, mode))


def plan_projects(target: Target, configuration: Configuration, wish: ComposeRequest) -> Work:
    """Plan `crm protect --compose`. Raise WizardError."""
    order = Provisioning(units=_DOCKER, shared=(wish.service.ip,))
    preparation = _where_missing(target, configuration.base, order, wish.service.nodes)
    preparation.need_possible(wish.folder, wish.line)
    foreseen = compose.plan(Foreseen(target, preparation), configuration, wish)
    return preparation.before(foreseen, partial(compose.plan, wish=wish))


def _where_missing(
    target: Target, cib: _Element, order: Provisioning, named: Sequence[str] = (), home: str = ""
) -> Preparation:
    """Compare the nodes that have none of the order's units with one that has. `named`: only these nodes count."""
    found = nodes.survey(target, state_in(cib), order.units)
    found = found.only(named) if named else found
    having = {node: [unit for unit in order.units if found.of(unit)[node].definition] for node in found.machines}
    running = [node for unit in order.units for node in found.running(unit)]
    home = home or next((node for node in (*running, *having) if having[node]), "")
    # A node whose installation was interrupted has the unit, with an obstacle.
    lacking = [node for node, units in having.items() if not units or _is_unfinished(found, node, units)]
    if not (lacking and having.get(home)):
        return Preparation()
    order = order.changed(units=having[home][:1], data=[each for each in order.data if each])
    return spares.compare(target, cib, home, lacking, order)


def _is_unfinished(found: nodes.Survey, node: str, units: Sequence[str]) -> bool:
    return any(each.item == UNFINISHED for unit in units for each in found.of(unit)[node].obstacles)


def plan_node(target: Target, configuration: Configuration, node: str) -> Work:
    """Plan that a node gets what all its services need. Raise WizardError."""
    state = state_in(cib := configuration.base)
    member = find_node(state, node)
    line = command_line(("crm", "node", "prepare", member.name))
    if member.is_remote or not member.online:
        raise WizardError(f"{member.name} is not a member that is online; nothing was changed")
    work, left, names = Work(member.name, line), list[str](), list[str]()
    for service in (each for each in services(cib) if allowed(cib, each.name, [member.name])):
        for preparation in _of_service(target, state, service, member.name, left):
            preparation.need_possible(service.name, line)
            left += preparation.remaining()
            names += [service.name] * bool(preparation.open)
            work = replace(
                work,
                steps=(*work.steps, *(f"{service.name}: {each}" for each in preparation.steps())),
                questions=tuple(dict.fromkeys((*work.questions, *preparation.questions()))),
                risks=(*work.risks, *preparation.risks(service.name, line)),
                actions=(*work.actions, *preparation.actions()),
            )
    if member.standby:
        left.append(f"{member.name} is on standby. Type:  {command_line(('crm', 'node', 'online', member.name))}")

    def report(run: Run) -> Report:
        for name in names:  # The cluster has noted what was missing there.
            forget(run.target, name, member.name)
        done = f"{member.name} has got what {listed(names)} needs." if names else ""
        return Report((done,) if done else (), remaining=tuple(left))

    return replace(work, proof=report)


def _of_service(
    target: Target, state: ClusterState, service: Service, node: str, left: list[str]
) -> Iterator[Preparation]:
    """Add to `left` what a person has to do."""
    cib, settings = state.cib, Reader(state.cib)
    homes = sorted({each.node for each in places(find(state, service.name))} - {node})
    wizards = {claims.row_of(settings, each).wizard for each in service.others} & _DATABASES.keys()
    units = [each for each in service.units if not find_project(each)]
    if has_projects := len(units) < len(service.units):
        left.append(f"Repeat crm protect --compose for {service.name}. That gives {node} its images and its units.")
    for names in (*(_DATABASES[each] for each in wizards), *[_DOCKER] * has_projects):
        yield _where_missing(target, cib, Provisioning(units=names), (*homes, node), next(iter(homes), ""))
    if units and homes:
        foreign = foreign_places(cib, homes[0], [service.name])
        named = (each for each in leaving.stored(cib, [service]) if each.startswith("/"))
        own = [each for each in followed_places(cib) if each not in foreign]
        order = Provisioning(units=list(map(unit_name, units)), data=own, left=(*foreign, *named))
        yield spares.compare(target, cib, homes[0], [node], order)
    elif units and not places(find(state, service.name)):
        left.append(f"{service.name} runs nowhere, so no node shows what it needs. Start it, and repeat the command.")
