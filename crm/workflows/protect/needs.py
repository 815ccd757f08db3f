"""Writes what a service needs: `--needs`, `--restart-with`, `--beside` and `--no-needs`.

Theory of operation. A need consists of ordinary constraints, which `crm.policy.needs` reads. They are found by the
resources that they name, never by their ids. A database stands for its primary and for the addresses that follow it.
A command that names a need describes it completely, and leaves the other needs as they are.
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass, replace

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.lifecycle import resource_in, settle
from crm.admin.verbs.resources import find, places, state_in, state_of
from crm.cib import nvpairs
from crm.cib.nvpairs import META, free_id
from crm.cib.settings import Reader
from crm.forecast.review import plan as planning
from crm.forecast.review.dependencies import Dependencies
from crm.policy import needs, service_parts
from crm.policy.model import INFINITY
from crm.policy.reasons.words import listed
from crm.policy.related import related
from crm.policy.values import parse_score
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.protect import final_check
from crm.workflows.protect.folders.resources import mirrors
from crm.workflows.protect.request import NeedsRequest
from crm.workflows.protect.service import allowed, services
from crm.workflows.protect.work import refusal


@dataclass(frozen=True, slots=True)
class Needed:
    """A resource at the top level that others can need. `addresses`: the resources that follow its primary."""

    name: str
    promotable: bool
    addresses: tuple[str, ...]
    aliases: frozenset[str]
    """The ids and units of its parts."""


def offered(cib: _Element) -> list[Needed]:
    """Return all that a service can need."""
    settings, owners, found = Reader(cib), service_parts.owners(cib), []
    for each in services(cib):
        if each.name in owners or any(settings.definition(part).get("class") == "stonith" for part in each.others):
            continue
        promotable = settings.is_promotable(each.element)
        addresses = tuple(name for name, owner in owners.items() if promotable and owner == each.name)
        found.append(Needed(each.name, promotable, addresses, frozenset((*each.members, *each.units, *addresses))))
    return found


def _find(known: list[Needed], name: str) -> Needed | None:
    exact = (each for each in known if name == each.name or name in each.aliases)
    return next(exact, None) or next((each for each in known if unit_name(name) in each.aliases), None)


def write(configuration: Configuration, service: str, wish: NeedsRequest) -> list[str]:
    """Change the needs of a service, and return a sentence about each. Raise WizardError with all mistakes."""
    if not wish.words:
        return []
    root, known = configuration.root, offered(configuration.root)
    if problems := dict.fromkeys(_mistakes(root, known, service, wish)):
        raise refusal(service, problems)
    said = []
    for needed in known:
        added, restarts, beside, removed = (
            any(_find(known, name) is needed for name in names)
            for names in (wish.added, wish.restart_with, wish.beside, wish.removed)
        )
        if added:
            _order(configuration, service, needed, restarts=restarts)
            _colocate(configuration, service, needed, wanted=beside)
            said.append(_sentence(service, needed, restarts=restarts, beside=beside))
        elif removed:
            for order in _orders(root, service, needed):
                elements.remove(order)
            _colocate(configuration, service, needed, wanted=False)
            said.append(f"{service} does not need {needed.name}.")
    element = resource_in(root, service)
    if wish.added:
        nvpairs.put(root, element, META, needs.OPTION, "true")
    elif not any(each.service == service for each in needs.of(root)):
        nvpairs.take(nvpairs.pairs(element, META, needs.OPTION))
    if wish.beside and (problem := _torn(root, service)):
        raise refusal(service, [problem])
    return said


def _torn(cib: _Element, service: str) -> str:
    """Return a sentence if a service is bound to needs that can part. It would have no node after one's failover."""
    state, without = state_in(cib), deepcopy(cib)
    for tie in without.findall("configuration/constraints/rsc_colocation"):
        if tie.get("rsc") == service or (parse_score(tie.get("score")) or 0) < INFINITY:
            elements.remove(tie)
    together = related(without, ("rsc_colocation",))
    apart = list({together.get(each.id): each.id for each in needs.beside(state, find(state, service))}.values())
    if len(apart) <= 1:
        return ""
    return (
        f"{listed(apart)} can run on different nodes, and {service} would then stop; "
        "expected --beside for one of them, and --needs for the rest"
    )


def _sentence(service: str, needed: Needed, *, restarts: bool, beside: bool) -> str:
    where = f" It runs on the node of {'the primary' if needed.promotable else needed.name}." if beside else ""
    how = f"It restarts with {needed.name}." if restarts else f"It runs on while {needed.name} is away."
    return f"{service} starts after {needed.name}.{where}{'' if beside and not restarts else f' {how}'}"


def _mistakes(cib: _Element, known: list[Needed], service: str, wish: NeedsRequest) -> Iterator[str]:
    if resource_in(cib, service).tag not in ("primitive", "group"):
        yield f"{service} runs on several nodes; expected a resource or a group that runs on one"
    for name in (*wish.added, *wish.removed):
        needed = _find(known, name)
        if needed is None:
            others = ", ".join(each.name for each in known if each.name != service)
            yield f"there is no service {name!r}; " + (f"expected one of {others}" if others else "protect it first")
        elif name not in wish.added:
            continue
        elif service in (needed.name, *needed.addresses):
            yield f"{service} cannot need itself; expected another service than {name}"
        elif any(_find(known, each) is needed for each in wish.removed):
            yield f"{name} is both needed and not needed; expected only one of these options"
        elif chain := Dependencies(cib).waiting_for(service, (needed.name, *needed.aliases)):
            loop = ", ".join(f"{each.second} needs {each.first} ({each.reason})" for each in reversed(chain))
            yield f"{service} and {name} would wait for each other: {loop}"
        elif name in wish.beside and not _share_a_node(cib, service, needed.name):
            yield f"no node may run both {service} and {name}; expected --needs {name}, or other nodes"


def _share_a_node(cib: _Element, one: str, other: str) -> bool:
    return bool(allowed(cib, one, allowed(cib, other, [node.name for node in state_in(cib).nodes])))


def _between(cib: _Element, service: str, needed: Needed, own: str, other: str) -> list[_Element]:
    """Return the constraints whose attributes `own` and `other` name the service and the need, or parts of them."""
    names = {service, *(each.get("id") for each in resource_in(cib, service).iter("primitive"))}
    found = (each for each in cib.iterfind("configuration/constraints/*") if each.get(own) in names)
    return [each for each in found if each.get(other) in (needed.name, *needed.aliases)]


def _orders(cib: _Element, service: str, needed: Needed) -> list[_Element]:
    return [each for each in _between(cib, service, needed, "then", "first") if needs.orders_starts(each)]


def _order(configuration: Configuration, service: str, needed: Needed, *, restarts: bool) -> None:
    """Write the orderings of a need. They replace those that somebody has written by hand."""
    root = configuration.root
    present = _orders(root, service, needed)
    firsts = {needed.name: "promote" if needed.promotable else "start"} | dict.fromkeys(needed.addresses, "start")
    for first, action in firsts.items():
        old = next((each for each in present if each.get("first") == first), None)
        present = [each for each in present if each is not old]
        identity = free_id(root, f"{service}-needs-{first}") if old is None else old.get("id")
        line = f"order {identity} Mandatory: {first}:{action} {service}:start symmetrical={str(restarts).lower()}"
        configuration.apply(parse(line), Mode.UPDATE)
    for each in present:
        elements.remove(each)


def _colocate(configuration: Configuration, service: str, needed: Needed, *, wanted: bool) -> None:
    root = configuration.root
    found = _between(root, service, needed, "rsc", "with-rsc")
    present = [each for each in found if (parse_score(each.get("score")) or 0) >= INFINITY]
    if wanted:
        identity = present.pop(0).get("id") if present else free_id(root, f"{service}-beside-{needed.name}")
        line = f"colocation {identity} inf: {service} {needed.name}{':Promoted' if needed.promotable else ''}"
        configuration.apply(parse(line), Mode.UPDATE)
    for each in present:
        elements.remove(each)


def loosened(configuration: Configuration, service: str, wish: NeedsRequest) -> Iterator[str]:
    """Yield a question for each need that loses its colocation. An application that uses `localhost` would break."""
    if not wish.added or all(each.name != service for each in services(configuration.base)):
        return
    known = offered(configuration.base)
    for name in wish.added:
        if needed := _find(known, name):
            before, after = (
                _between(cib, service, needed, "rsc", "with-rsc") for cib in (configuration.base, configuration.root)
            )
            if len(after) < len(before) and not any(_find(known, each) is needed for each in wish.beside):
                yield f"{service} will no longer stay on the node of {name}. To keep that, add:  --beside {name}"


def disturbance(configuration: Configuration, wish: NeedsRequest, told: Iterable[str] = ()) -> Iterator[str]:
    """Yield a question for each resource that new needs interrupt. `told`: ids about which the caller asks."""
    found = planning.of(configuration.base, configuration.root, limit=None) if wish.added else None
    silent = {*told, *(each.id for each in mirrors(configuration.root))}
    for step in found.steps if found and configuration.changed else ():
        if step.change in ("Stop", "Move", "Restart", "Demote") and step.what.partition(":")[0] not in silent:
            yield f"The cluster will {step.change.lower()} {step.what} ({step.where})."


def added_to(work: Work, configuration: Configuration, wish: NeedsRequest) -> Work:
    """Return the work on an existing service, extended by a change of its needs."""
    if not wish.words:
        return work
    name, steps = work.name, write(configuration, work.name, wish)

    def edit(cib: _Element) -> None:
        if work.edit:
            work.edit(cib)
        write(Configuration(cib, cib), name, wish)

    def prove(run: Run) -> Report:
        settle(run.target)
        state = state_of(run.target)
        return final_check.not_running(state, name) or Report((f"{name} runs on {places(find(state, name))[0].node}.",))

    return replace(
        work,
        line=f"{work.line} {command_line(wish.words)}",
        steps=(*work.steps, *steps),
        questions=(*work.questions, *loosened(configuration, name, wish), *disturbance(configuration, wish)),
        edit=edit,
        proof=work.proof or prove,
    )
