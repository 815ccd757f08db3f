"""Plans `crm protect` for units, with all that the proposal has found.

Theory of operation. What was found follows the service, unless a person has named it with `--leave`. If it cannot
follow, the command refuses. If Vigil could not look, that is a risk which a person has to accept by its name.

Folders go onto a volume, so that nothing depends on recognising a database. They are mirrored only if the nodes cannot
have a volume, or if the user has chosen the mirror for the service and no new folder has a store.
"""

from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial
from itertools import pairwise, product
from typing import Final

from lxml.etree import _Element

from agents.checks.check import Topic
from agents.common.foreign_text import command_line
from agents.common.formats import mirror_attributes
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import covered
from agents.runner.systemd.units import unit_name
from agents.storage.mirror.scope import is_within
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.lifecycle import forget
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.protect import databases, leaving, spares
from crm.workflows.protect.data import adopt
from crm.workflows.protect.data import nodes as disks
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.folders.adopt import DifferentFilesError
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.proposal import MAX_NAMED, Proposal, propose
from crm.workflows.protect.request import LeaveRequest, ProtectRequest
from crm.workflows.protect.service import Service, services
from crm.workflows.protect.spares import Preparation
from crm.workflows.protect.work import refusal
from crm.workflows.steps.orders import Provisioning
from crm.workflows.wizards.recipes import WizardError

_NO_DATA: Final = DataRequest()
_NOTHING: Final = LeaveRequest()
FIRST_CHECK_S: Final = 10


def plan(
    target: Target,
    configuration: Configuration,
    wish: ProtectRequest,
    data: DataRequest = _NO_DATA,
    leave: LeaveRequest = _NOTHING,
) -> Work:
    """Check all nodes, and write the service into `configuration`. Raise WizardError."""
    cib = configuration.base
    own = [each for each in services(cib) if wish.is_about(each)]
    if _only_chooses_source(cib, own, wish) and not (data.words or leave.words):
        return adopt.plan(target, configuration, wish, data)
    before = leaving.stored(cib, own)
    left = _left(cib, own, wish, data, leave, before)
    line = partial(_line, wish, data, leave)
    shared = tuple(_shared_address(wish, own))
    wish = _with_own_units(wish, own)
    proposal, preparation = _propose(target, cib, wish, data, left)
    preparation.need_possible(own[0].name if own else wish.units[0], line())
    if problems := list(leaving.mistakes(leave, before, (), [each.path for each in proposal.places])):
        raise WizardError("nothing was changed", problems)
    _refuse_doubts(proposal, line, has_source=bool(wish.folders.source or data.source))
    left = list(dict.fromkeys((*left, *_dropped(target, own, wish, data))))
    outdated = proposal.differences if preparation.open else ()
    remaining = (*(each for each in proposal.left if each not in outdated), *preparation.remaining())

    def carry(target: Target, configuration: Configuration, proposal: Proposal) -> Work:
        work = _carry(target, configuration, own, wish, data, proposal, line)
        problems = list(databases.without_volume(cib, configuration.root, wish.ip))
        if problems and not databases.has_file_system(cib, own, data.folders):
            raise refusal(work.name, problems)
        return _reporting(leaving.added_to(work, configuration, before, left), remaining)

    def carry_again(target: Target, configuration: Configuration) -> Work:
        for service, node in product(own, preparation.installing):  # The cluster has noted what was missing there.
            forget(target, service.name, node)
        # The person has seen what the nodes had. The files that their new packages have made count for nothing.
        source = proposal.wish.folders.source or (proposal.home if proposal.places and preparation.installing else "")
        chosen = replace(proposal.wish, folders=replace(proposal.wish.folders, source=source))
        return carry(target, configuration, replace(proposal, wish=chosen))

    work = carry(spares.Foreseen(target, preparation), configuration, proposal)
    whole = f"{work.line} {command_line(replace(leave, removed=()).words)}".rstrip()
    risks = (*(_with_options(each, wish) for each in work.risks), *_unseen(work.name, proposal, line()))
    questions = (*work.questions, *shared, *_ways_out(work, proposal, line))
    work = replace(work, line=whole, risks=risks, questions=questions)
    return preparation.before(replace(work, facts=tuple(_facts(work, proposal, left))), carry_again)


def _propose(
    target: Target, cib: _Element, wish: ProtectRequest, data: DataRequest, left: Sequence[str]
) -> tuple[Proposal, Preparation]:
    """Find what belongs to the service, and what its other nodes lack of that."""
    ask = partial(propose, target, cib, wish, data.folders, (*left, *wish.folders.removed))
    try:
        found = ask(installs=True)
    except ApiError as error:
        return Proposal(wish, unknown=(error.message,)), Preparation()
    if not found.home or wish.folders.source not in ("", found.home) or data.source not in ("", found.home):
        return ask() if found.expects else found, Preparation()
    order = Provisioning(
        units=found.units,
        data=(*found.followed, *found.wish.folders.added),
        left=[each for each in (*found.foreign, *left, *wish.folders.removed) if each.startswith("/")],
        files=found.wish.cron,
        shared=(wish.ip,),
    )
    online = [each for each in found.hosts if each not in found.absent]
    preparation = spares.compare(target, cib, found.home, online, order)
    return found if {*found.expects} <= preparation.gaps.keys() else ask(), preparation


def _with_own_units(wish: ProtectRequest, own: Sequence[Service]) -> ProtectRequest:
    """Return a wish for the units of a service, if the command has only the name of that service, and a source."""
    named = (each for each in own if each.units and wish.units[0] not in each.units)
    is_bare = wish == ProtectRequest(wish.units[:1], folders=FolderRequest(source=wish.folders.source))
    return next((replace(wish, units=tuple(each.units)) for each in named if is_bare), wish)


def _shared_address(wish: ProtectRequest, own: Sequence[Service]) -> Iterator[str]:
    """Ask before the address of a service is replaced by a command that names only its companions."""
    for service in (each for each in own if wish.ip and each.addresses and wish.ip not in each.addresses):
        first = next((unit for unit in service.units if unit.endswith(".service")), None)
        names = {unit_name(service.name), first}
        if first is None or wish.name == service.name or names & {*wish.units}:
            continue
        if unit := next((each for each in wish.units if each in service.units), ""):
            yield (
                f"{unit} belongs to {service.name}, which would lose its address "
                f"{listed(list(service.addresses))}. For a service of its own, first:  "
                f"{command_line(('crm', 'unprotect', unit))}\n"
            )


def _facts(work: Work, proposal: Proposal, left: Sequence[str]) -> Iterator[str]:
    yield from (*proposal.facts, *work.facts)
    if left:
        yield f"Left out by name: {', '.join(left)}."
    if proposal.gaps:
        yield f"The command is:  {covered(work.line)}"


def _ways_out(work: Work, proposal: Proposal, line: Callable[..., str]) -> Iterator[str]:
    """Say how to keep the found units out that a question is about. They may belong to each node."""
    asked = {word.rstrip(",.") for each in work.questions for word in each.split()}
    if units := [each for each in proposal.gaps if each in proposal.wish.units and each in asked]:
        without = line(*(word for each in units for word in ("--leave", each)))
        yield f"If {work.name} does not need {listed(units, MAX_NAMED)}, type this instead:  {without}\n"


def _unseen(name: str, proposal: Proposal, line: str) -> Iterator[Risk]:
    if why := "; ".join(proposal.unknown):
        text = f"Vigil could not look for all data of {name}, so some may not follow it: {why}."
        yield Risk(RiskCode.STATE_LEFT_BEHIND, name, text, f"correct that, and repeat:  {line}")


def _refuse_doubts(proposal: Proposal, line: Callable[..., str], *, has_source: bool) -> None:
    """Raise WizardError if a found place could replace the files that count."""
    if proposal.places and proposal.absent:
        causes = [f"{node} is offline, and may have other files there" for node in proposal.absent]
        safe = f"start {listed(proposal.absent)}, and repeat:  {line()}"
        raise _cannot_follow([each.path for each in proposal.places], causes, safe, line)
    if paths := proposal.unconfirmed:
        causes = [f"{each} belongs to another user on another node, whose files it would replace" for each in paths]
        named = line(*(word for each in paths for word in ("--folder", each)))
        raise _cannot_follow(paths, causes, f"if it is the application's, name it:  {named}", line)
    if proposal.disputed and not has_source:
        causes = [f"{path} has data on {node}, which does not run the service" for path, node in proposal.disputed]
        raise _cannot_follow(list(dict(proposal.disputed)), causes, _choosing(line), line)


def _choosing(line: Callable[..., str]) -> str:
    return f"name the node whose files count; the others set theirs aside:  {line('--source', 'NODE')}"


def _only_chooses_source(cib: _Element, own: Sequence[Service], wish: ProtectRequest) -> bool:
    """Tell the command that ends an outage by naming the source of a mirror. No proposal may be in its way."""
    is_alone = wish == ProtectRequest(wish.units, folders=FolderRequest(source=wish.folders.source))
    return is_alone and bool(wish.folders.source) and mirror_of(cib, *(each.name for each in own)) is not None


def _left(
    cib: _Element,
    own: Sequence[Service],
    wish: ProtectRequest,
    data: DataRequest,
    leave: LeaveRequest,
    before: Sequence[str],
) -> list[str]:
    """Return what is left out from now on. To name something for the service takes it in again. Raise WizardError."""
    named = [*wish.folders.added, *data.folders, *wish.cron]
    units = [*wish.units, *(unit for each in own for unit in each.units)]
    mirror, volumes = mirror_of(cib, *(each.name for each in own)), (of_service(cib, each.name) for each in own)
    present = [path for each in volumes if each for path in each.folders]
    present += mirror.listed("paths") if mirror else ()
    places = [*named, *(each for each in present if each not in wish.folders.removed)]
    if problems := list(leaving.mistakes(leave, before, units, places)):
        raise WizardError("nothing was changed", problems)
    kept = (each for each in before if each not in (*leave.removed, *units) and not _is_in(each, named))
    return list(dict.fromkeys((*kept, *leave.added)))


def _dropped(target: Target, own: Sequence[Service], wish: ProtectRequest, data: DataRequest) -> list[str]:
    """Return the places of `--no-folder`, which the next command must not add again."""
    paths = [each for each in wish.folders.removed if not _is_in(each, (*data.folders, *wish.folders.added))]
    if not (paths and any(each.units for each in own)):
        return []
    return paths if leaving.can_be_stored(target) else []


def _carry(
    target: Target,
    configuration: Configuration,
    own: Sequence[Service],
    typed: ProtectRequest,
    data: DataRequest,
    proposal: Proposal,
    line: Callable[..., str],
) -> Work:
    """Plan the proposal. If only its additions fail, the refusal says how to leave them out."""
    cib, pristine = configuration.base, deepcopy(configuration.root)
    paths = [each.path for each in proposal.places]
    try:
        return _on_volume_or_mirror(target, configuration, own, typed, data, proposal)
    except WizardError as error:
        if not proposal.gaps or not _is_possible(target, Configuration(cib, pristine), typed, data):
            raise
        causes = error.problems or (error.title,)
        named = [each for each in proposal.gaps if any(each in cause for cause in causes)]
        safe = _choosing(line) if isinstance(error, DifferentFilesError) else f"correct that, and repeat:  {line()}"
        raise _cannot_follow(named or paths or proposal.gaps, causes, safe, line) from None


def _is_possible(target: Target, configuration: Configuration, wish: ProtectRequest, data: DataRequest) -> bool:
    try:
        adopt.plan(target, configuration, replace(wish, folders=_without_idle_source(wish.folders)), data)
    except ApiError:
        return False
    return True


def _without_idle_source(folders: FolderRequest) -> FolderRequest:
    return folders if folders.added else replace(folders, source="")


def _on_volume_or_mirror(
    target: Target,
    configuration: Configuration,
    own: Sequence[Service],
    typed: ProtectRequest,
    given: DataRequest,
    proposal: Proposal,
) -> Work:
    cib, wish = configuration.base, proposal.wish
    folders = [each.path for each in proposal.places if not each.is_file]
    has_volume = bool(given.folders) or any(of_service(cib, each.name) for each in own)
    if not folders or (_has_mirror(cib, own, typed) and not (has_volume or proposal.names_store)):
        return adopt.plan(target, configuration, wish, given)
    if not has_volume and (lacks := list(disks.list_obstacles(target, cib, proposal.hosts))):
        work = adopt.plan(target, configuration, replace(wish, folders=replace(wish.folders, lacks_volume=True)), given)
        return replace(work, facts=(f"--data would lose no flushed write, but {lacks[0]}",))
    return _on_volume(
        target, configuration, proposal, folders, replace(given, source=given.source or typed.folders.source)
    )


def _has_mirror(cib: _Element, own: Sequence[Service], typed: ProtectRequest) -> bool:
    """Return whether the user has chosen the mirror for the service, now or earlier."""
    is_typed = bool(replace(typed.folders, source="", removed=()).words)
    return is_typed or mirror_of(cib, *(each.name for each in own)) is not None


def _on_volume(
    target: Target, configuration: Configuration, proposal: Proposal, folders: Sequence[str], given: DataRequest
) -> Work:
    wish = proposal.wish
    mirrored = tuple(each for each in wish.folders.added if each not in folders)
    outer = [each for each in given.folders if not _is_in(each, folders)]
    try:
        data = DataRequest.of((*outer, *folders), given.size, given.devices, given.source, given.trusted)
        files = _without_idle_source(replace(wish.folders, added=mirrored))
        return adopt.plan(target, configuration, replace(wish, folders=files), data)
    except WizardError as error:
        other = command_line(word for each in folders for word in ("--folder", each))
        mirror = f"a mirror needs no volume, but a crash loses its newest files; for that, add:  {other}"
        raise WizardError(error.title, (*error.problems, *([] if proposal.names_store else [mirror]))) from None


def _cannot_follow(names: Sequence[str], causes: Sequence[str], safe: str, line: Callable[..., str]) -> WizardError:
    without = line(*(word for each in names for word in ("--leave", each)))
    return WizardError(
        f"{listed(names, MAX_NAMED)} cannot follow the service; nothing was changed",
        (*causes, f"The safe way:  {safe}", f"If the service does not need that after a failover:  {without}"),
    )


def _line(wish: ProtectRequest, data: DataRequest, leave: LeaveRequest, *more: str) -> str:
    """Return the typed command with further words, and without secrets."""
    # A remedy may leave a place out again that the typed command has taken in.
    again = {name for option, name in pairwise(more) if option == "--leave"}
    leave = replace(leave, removed=tuple(each for each in leave.removed if each not in again))
    return covered(f"{wish.line} {command_line((*data.words, *leave.words, *more))}".rstrip())


def _with_options(risk: Risk, wish: ProtectRequest) -> Risk:
    """Keep the address and the checks in the command that a store needs instead."""
    if risk.code is not RiskCode.STORE_IN_MIRROR or risk.safe in ("", mirror_attributes.STORE_GUIDE):
        return risk
    options = command_line(replace(wish, folders=FolderRequest()).words)
    return replace(risk, safe=covered(f"{risk.safe} {options}".rstrip()))


def _reporting(work: Work, left: Sequence[str]) -> Work:
    if (prove := work.proof) is None:
        return work

    def proof(run: Run) -> Report:
        found = prove(run)
        catching_up.wait(partial(_unchecked, run.target, work.name), FIRST_CHECK_S)
        return replace(found, remaining=tuple(dict.fromkeys((*left, *found.remaining))))

    return replace(work, proof=proof)


def _is_in(path: str, places: Sequence[str]) -> bool:
    return any(is_within(path, each) for each in places)


def _unchecked(target: Target, name: str) -> str:
    """Return a node that has not yet noted the settings. An edit before that would count as part of the set-up."""
    units = {
        each.get("id")
        for service in services(read(target))
        if service.name == name
        for each in service.units.values()
        if each.get("class") == "systemd"
    }
    for node, rows in StatusAnswer.ask(target).conditions.items():
        if rows and not units <= {each["subject"] for each in rows if each["kind"] == Topic.UNIT and each["checked"]}:
            return str(node)
    return ""
