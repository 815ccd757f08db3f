"""Finds what an application has beside the units that a user names, and proposes the command that protects all of it.

Theory of operation. Each node tells what it finds (`agents.services.units.discovery`). The node that runs the
application decides, and the others show which of its files they lack. A proposal only adds to a wish. Without the
user's consent, the wish is carried out as it was typed. A place that the application has chosen is proposed only if
its user may write there on each node that has files in it.

Folders go onto a volume, so that nothing depends on recognising a database. The plan of `--data` decides whether the
nodes can have one. If they cannot, the mirror is proposed, with the reason. A service for which the user has chosen the
mirror keeps it, unless a new folder has a store. What belongs to each node is left out (`neighbours`).
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from lxml.etree import _Element

from agents.checks import node_comparison
from agents.checks.check import Topic
from agents.common import known_agents
from agents.common.foreign_text import command_line
from agents.common.formats import mirror_attributes
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import Kind
from agents.common.secrecy import covered
from agents.runner.systemd.units import unit_name
from agents.services.units.facts import Belongings, Place
from agents.storage.mirror.scope import is_within
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.cib import claims
from crm.cib.settings import Reader
from crm.health.checks.required_checks import foreign_places
from crm.health.proof import Proof
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Offer, Report, Run, Work
from crm.workflows.protect import neighbours, nodes, problems
from crm.workflows.protect.data import adopt
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.neighbours import Found
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import allowed, services
from crm.workflows.steps import orders
from crm.workflows.wizards.recipes import WizardError

_NO_DATA: Final = DataRequest()
OPTION: Final = "--as-proposed"
MAX_NAMED: Final = 6
MAX_REASONS: Final = 2
MAX_STEPS: Final = 3
"""A companion can have companions of its own, up to this depth."""
FIRST_CHECK_S: Final = 10


@dataclass(frozen=True, slots=True)
class Proposal:
    """`facts`: what was found. `left`: what stays unprotected, also with the proposed wish."""

    wish: ProtectRequest
    facts: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()
    """The folders and units that the typed wish leaves out."""
    names_store: bool = False
    places: tuple[Place, ...] = ()
    """Those that `wish` adds as folders."""
    data: DataRequest = _NO_DATA

    @property
    def line(self) -> str:
        return covered(f"{self.wish.line} {command_line(self.data.words)}".rstrip())


def plan(
    target: Target,
    configuration: Configuration,
    wish: ProtectRequest,
    data: DataRequest = _NO_DATA,
    *,
    accepted: bool = False,
) -> Work:
    """Plan `crm protect` for units. `accepted`: carry out the proposal, and not just the wish."""
    try:
        proposal = propose(target, configuration.base, wish, data.folders)
    except (ApiError, WizardError) as error:
        if accepted:
            raise
        unknown = f"Vigil could not look for state that does not follow: {getattr(error, 'message', error)}"
        work = _with(adopt.plan(target, configuration, wish, data), Proposal(wish, left=(unknown,)))
        return replace(work, warnings=(*work.warnings, unknown))  # A preview has no report.
    proposal, trial = _with_volume(target, configuration, wish, replace(proposal, data=data))
    if accepted and trial:
        work, configuration.root[:] = trial[0], list(trial[1].root)
    else:
        work = adopt.plan(target, configuration, proposal.wish if accepted else wish, data)
    if accepted or not proposal.gaps:
        facts = (*proposal.facts, f"The command is:  {covered(work.line)}") if proposal.gaps else proposal.facts
        return replace(_with(work, proposal), facts=facts, doubt="" if proposal.names_store else work.doubt)
    line = proposal.line
    gap = f"{listed(proposal.gaps, MAX_NAMED)} will not follow. Repeat the command with {OPTION}, or type:  {line}"
    work = _with(work, replace(proposal, left=(gap, *proposal.left)), [each.path for each in proposal.places])
    return replace(work, facts=proposal.facts, offer=Offer(line, partial(plan, wish=wish, data=data, accepted=True)))


def _with_volume(
    target: Target, configuration: Configuration, typed: ProtectRequest, proposal: Proposal
) -> tuple[Proposal, tuple[Work, Configuration] | None]:
    """Return the proposal with `--data` where that is due and possible, and then also its plan."""
    cib, folders = configuration.base, [each.path for each in proposal.places if not each.is_file]
    if not folders or _keeps_mirror(cib, typed, proposal):
        return proposal, None
    files, given = proposal.wish.folders, proposal.data
    mirrored = tuple(each for each in files.added if each not in folders)
    wish = replace(proposal.wish, folders=replace(files, added=mirrored, source=files.source if mirrored else ""))
    outer = [each for each in given.folders if not _is_in(each, folders)]
    trial = Configuration(cib, deepcopy(configuration.root))
    try:
        data = DataRequest.of((*outer, *folders), given.size, given.devices, given.source or typed.folders.source)
        work = adopt.plan(target, trial, wish, data)
    except (ApiError, WizardError) as error:
        reasons = error.problems[:MAX_REASONS] if isinstance(error, WizardError) else [error.message]
        why = "; ".join(map(str, reasons)) or str(error)
        facts = (*proposal.facts, f"--data would lose no flushed write, but {why}")
        return replace(
            proposal, wish=replace(proposal.wish, folders=replace(files, lacks_volume=True)), facts=facts
        ), None
    facts = tuple(each.removesuffix(f" {mirror_attributes.STORE_RISK}.") for each in proposal.facts)
    return replace(proposal, wish=wish, data=data, facts=facts), (work, trial)


def _keeps_mirror(cib: _Element, typed: ProtectRequest, proposal: Proposal) -> bool:
    """Return whether the user has chosen the mirror for this service, now or earlier, and nothing speaks against it."""
    own = [each.name for each in services(cib) if typed.is_about(each)]
    has_volume = proposal.data.folders or any(of_service(cib, each) for each in own)
    has_mirror = replace(typed.folders, source="", removed=()).words or mirror_of(cib, *own) is not None
    return bool(has_mirror) and not (has_volume or proposal.names_store)


def _with(work: Work, proposal: Proposal, declined: Sequence[str] = ()) -> Work:
    """`declined`: the places of state that the typed wish leaves behind."""
    if (prove := work.proof) is None:
        return work

    def proof(run: Run) -> Report:
        found = prove(run)
        catching_up.wait(partial(_unchecked, run.target, work.name), FIRST_CHECK_S)
        if declined and found.proof:
            left = f"A failover would leave the data in {listed(declined, MAX_NAMED)} behind."
            found = found.followed_by(Report((), proof=Proof(left=(left,)).failover, unproven=(left,)))
        return replace(found, remaining=tuple(dict.fromkeys((*proposal.left, *found.remaining))))

    return replace(work, proof=proof)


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


def propose(target: Target, cib: _Element, wish: ProtectRequest, mounted: Sequence[str] = ()) -> Proposal:
    """Ask the nodes. `mounted`: the folders of a new volume. Raise ApiError or WizardError if a node cannot answer."""
    known_services, state = services(cib), state_in(cib)
    own = [each for each in known_services if wish.is_about(each)]
    names = {unit_name(name) for each in own for name in (each.name, *each.members)}
    taken = {unit for each in known_services for unit in each.units}
    units = [unit for each in own for unit in each.units]
    units += [each for each in wish.units if each not in units and each not in names]
    hosts = [node.name for node in state.nodes if not node.is_remote]
    hosts = allowed(cib, own[0].name, hosts) if own and not wish.nodes else hosts
    hosts = [each for each in hosts if each.lower() in map(str.lower, wish.nodes or (each,))]
    online = [node.name for node in state.nodes if node.name in hosts and node.online and not node.unclean]
    if not (units and online) or any(each.is_cloned for each in own):
        return Proposal(wish)
    followed = [each for each in (*_followed(cib), *mounted) if each not in wish.folders.removed]
    foreign = foreign_places(cib, online[0], [each.name for each in own])
    ask = partial(_ask, target, followed=followed, foreign=foreign)
    found = {node: ask(node, units) for node in online}
    home = max(found, key=lambda node: _claim(found[node]))
    companions, apart = _companions(found, home, taken, ask)
    found = {node: {unit: each[unit] for unit in (*units, *companions)} for node, each in found.items()}
    if folders := neighbours.folders(found, home):  # The node then names what lies beside them.
        found[home] = _ask(target, home, list(found[home]), (*followed, *folders), (*foreign, *folders))
    wanted, seen = [each.path for each in _wanted(found, home)], (each.places for each in found[home].values())
    if chosen := [each.path for places in seen for each in places if each.chosen_by and _is_in(each.path, wanted)]:
        # A node tells its rights for the places that follow.
        rights = {node: _ask(target, node, list(found[node]), chosen) for node in online if node != home}
        rights |= {node: dict.fromkeys(found[home], Belongings()) for node in hosts if node not in online}
        found[home] = {unit: _confirmed(each, chosen, unit, rights) for unit, each in found[home].items()}
    has_address = bool(wish.ip or wish.access.words or any(each.addresses or each.access for each in own))
    cron = _cron_files(found, taken) if len(online) == len(hosts) else []
    # With a resource's name, the units of the command must be those of the resource.
    base = replace(wish, units=tuple(units)) if (companions or cron) and own else wish
    proposal = judge(base, found, home, companions, cron, has_address=has_address)
    return replace(proposal, facts=(*proposal.facts, *neighbours.described(apart, folders)))


def _companions(
    found: dict[str, dict[str, Belongings]],
    home: str,
    taken: Collection[str],
    ask: Callable[[str, Sequence[str]], Mapping[str, Belongings]],
) -> tuple[list[str], list[str]]:
    """Return the companions, and those that belong to each node instead. Add the answers about both to `found`."""
    units, companions, apart = list(found[home]), list[str](), list[str]()
    for _ in range(MAX_STEPS):
        offered = dict.fromkeys(name for unit in (*units, *companions) for name in found[home][unit].companions)
        new = [each for each in offered if each not in {*taken, *found[home]} and not known_agents.of_unit(each).wizard]
        for node in found if new else ():
            found[node] |= ask(node, new)
        for unit in (each for each in new if all(answers[each].installed for answers in found.values())):
            (apart if neighbours.is_of_each_node(unit, units, found) else companions).append(unit)
    return companions, apart


def _cron_files(found: Found, taken: Collection[str]) -> list[str]:
    """Return the files whose jobs can become the service's. Those of an interrupted command have moved already."""
    if not all(each.has_cron for answers in found.values() for each in answers.values()):
        return []
    answers = (each for own in found.values() for unit, each in own.items() if not known_agents.of_unit(unit).wizard)
    files = {file for each in answers for file, unit in each.cron_files.items() if unit not in taken}
    mixed = (file for own in found.values() for file in _mixed(own))
    return sorted(files.difference(mixed))


def _mixed(answers: Mapping[str, Belongings]) -> set[str]:
    """Return the files of a node that also have jobs of others."""
    whole = {file for each in answers.values() for file in each.cron_files}
    return {file for each in answers.values() for file in each.cron_jobs} - whole


def _confirmed(own: Belongings, asked: Sequence[str], unit: str, others: Found) -> Belongings:
    """Refuse the places that a user has chosen, unless each other node confirms that they are that user's there."""
    places, refused = [], list(own.refused)
    for place in own.places:
        closed = [
            node
            for node, each in others.items()
            if (writers := each[unit].writers) is None
            or {*place.chosen_by}.isdisjoint(writers.get(place.path, place.chosen_by))
        ]
        if closed and place.chosen_by and place.path in asked:
            refused.append(replace(place, why=f"{place.why}; not confirmed by {' and '.join(closed)}"))
        else:
            places.append(place)
    return replace(own, places=places, refused=refused)


def judge(
    wish: ProtectRequest,
    found: Found,
    home: str,
    companions: Sequence[str],
    cron: Sequence[str] = (),
    *,
    has_address: bool,
) -> Proposal:
    """Return the proposal for the answers of the nodes."""
    # If it runs on several nodes or on none, only the user knows whose files count.
    here, alone = found[home], [node for node, each in found.items() if _runs(each)] == [home]
    places = [
        each for each in _wanted(found, home) if not _is_in(each.path, (*wish.folders.added, *wish.folders.removed))
    ]
    cron = [each for each in cron if each not in wish.cron]
    whole = replace(wish, units=(*wish.units, *companions), cron=(*wish.cron, *cron))
    proposed = _with_places(whole, places, home if alone else "")
    facts = list(_of_additions(places, companions, cron))
    facts += _of_settings(here, proposed.folders.added)
    ports = list(dict.fromkeys(port for each in here.values() for port in each.ports))
    facts += [f"Ports: {listed(ports, MAX_NAMED)}."] if ports else []
    facts += _refused(here, proposed)
    facts += (
        f"{unit} has more places than one search names. Repeat the command afterwards, or name their common folder."
        for unit, each in here.items()
        if each.has_more
    )
    left = [*_by_hand(here, proposed.cron), *_differences(found, proposed.folders.added)]
    if ports and not has_address:
        left.append(
            f"Its clients need an address that moves with it:  "
            f"{command_line(('crm', 'protect', wish.units[0], '--ip', 'ADDRESS'))}"
        )
    gaps = (*(each.path for each in places), *companions, *cron)
    return Proposal(proposed, tuple(facts), tuple(left), gaps, any(each.stores for each in places), tuple(places))


def _of_additions(places: Sequence[Place], companions: Sequence[str], cron: Sequence[str]) -> Iterator[str]:
    yield from (f"State: {each.path} ({each.why})." for each in places)
    if stores := [store for each in places for store in each.stores]:
        yield f"Stores: {listed(stores, MAX_NAMED)}. {mirror_attributes.STORE_RISK}."
    if companions:
        yield f"Companions: {', '.join(companions)}."
    if cron:
        yield f"Cron jobs: {', '.join(cron)}."


def _with_places(wish: ProtectRequest, places: Sequence[Place], source: str) -> ProtectRequest:
    """Return a wish that lets these places follow by the mirror."""
    if not places:
        return wish
    folders = [each.path for each in places]
    typed = (each for each in wish.folders.added if not _is_in(each, folders))
    return replace(wish, folders=replace(wish.folders, added=(*typed, *folders), source=wish.folders.source or source))


def _wanted(found: Found, home: str) -> list[Place]:
    """Return the places that should follow. A database has its wizard, and code is deployed to each node."""

    def is_wanted(unit: str, place: Place) -> bool:
        others = (each[unit].places for node, each in found.items() if node != home)
        differs = any(place.digest not in (one.digest for one in each if one.path == place.path) for each in others)
        return (
            place.firm or place.writable or (differs and bool(place.digest) and (place.written or not place.has_code))
        )

    units = (unit for unit in found[home] if not known_agents.of_unit(unit).wizard)
    places = [place for unit in units for place in found[home][unit].places if is_wanted(unit, place)]
    outermost: dict[str, Place] = {}
    for place in sorted(places, key=lambda each: each.path.split("/")):
        top = outermost.setdefault(next((each for each in outermost if is_within(place.path, each)), place.path), place)
        outermost[top.path] = replace(top, stores=tuple(dict.fromkeys((*top.stores, *place.stores))))
    return list(outermost.values())


def _of_settings(here: Mapping[str, Belongings], mirrored: Sequence[str]) -> Iterator[str]:
    settings = {path: digest for each in here.values() for path, digest in each.settings.items()}
    paths = [
        path
        for path, digest in settings.items()
        if digest not in (node_comparison.ABSENT, node_comparison.LISTED) and not _is_in(path, mirrored)
    ]
    folders = [path.rpartition("/")[0] for path, mark in settings.items() if mark == node_comparison.LISTED]
    tops = (next((each for each in folders if is_within(path, each)), path) for path in paths)
    if paths:
        yield f"Settings, which the nodes keep comparing: {listed(list(dict.fromkeys(tops)), MAX_NAMED)}."
    if tests := dict.fromkeys(each.test for each in here.values() if each.test):
        yield f"Each node tests changed settings with:  {';  '.join(tests)}"


def _refused(here: Mapping[str, Belongings], wish: ProtectRequest) -> Iterator[str]:
    for place in {each.path: each for own in here.values() for each in own.refused}.values():
        if not _is_in(place.path, (*wish.folders.added, *wish.folders.removed)):
            yield (
                f"{place.path} is left out ({place.why}): Vigil has found no right of the user "
                f"{' or '.join(place.chosen_by)} to write there. If it is state, name it with --folder."
            )


def _by_hand(here: Mapping[str, Belongings], moving: Sequence[str]) -> Iterator[str]:
    for path in dict.fromkeys(path for each in here.values() for path in each.with_host_name):
        yield (
            f"{path} has the name of its host, so the application will not find these data on another node. "
            "Give it a name that is the same on all nodes."
        )
    jobs = {file: unit for unit, each in reversed(list(here.items())) for file in each.cron_jobs if file not in moving}
    for file, unit in sorted(jobs.items()):
        yield (
            f"cron runs the job in {file} wherever that file is, also on a spare. Move it to a file of its own in "
            "/etc/cron.d on each node, and name that with --cron. "
            f"Or begin its command with:  {command_line(('systemctl', '-q', 'is-active', unit))} &&"
        )


def _differences(found: Found, mirrored: Sequence[str]) -> Iterator[str]:
    marks = {
        node: {path: mark for each in own.values() for path, mark in each.settings.items()}
        for node, own in found.items()
    }
    generated = ([path for each in own.values() for path in each.generated] for own in found.values())
    differing = {path for path, _, _ in node_comparison.setting_differences(marks)}
    paths = sorted(
        each for each in differing - node_comparison.generated_everywhere(generated) if not _is_in(each, mirrored)
    )
    yield from (problems.difference(path, found) for path in paths[:MAX_NAMED])
    if paths[MAX_NAMED:]:
        yield f"{len(paths) - MAX_NAMED} more settings differ. See:  crm status"


def _followed(cib: _Element) -> list[str]:
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
    claimed = (claim for each in primitives for claim in claims.of(settings, each))
    return [each.value for each in claimed if each.kind in (Kind.MIRRORED_FOLDER, Kind.MOUNT_POINT)]


def _ask(
    target: Target, node: str, units: Sequence[str], followed: Sequence[str], foreign: Sequence[str] = ()
) -> dict[str, Belongings]:
    answer = nodes.call(target, "application.discover", node, "discover", orders.Discovery(units, followed, foreign))
    return {unit: Belongings.of(answer[unit]) for unit in units}


def _runs(found: Mapping[str, Belongings]) -> int:
    return sum(each.running for each in found.values())


def _claim(found: Mapping[str, Belongings]) -> tuple[int, int]:
    return _runs(found), sum(place.written for each in found.values() for place in each.places)


def _is_in(path: str, places: Sequence[str]) -> bool:
    return any(is_within(path, each) for each in places)
