"""Finds what an application has beside the units that a user names. `following` carries that proposal out.

Theory of operation. Each node tells what it finds (`agents.services.units.discovery`). The node that runs the
application decides, and the others show which of its files they lack. A proposal only adds to a wish. A place that the
application has chosen is proposed only if its user may write there on each node that has files in it. What belongs to
each node is left out (`neighbours`), and so is what a person has named (`leaving`).
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from lxml.etree import _Element

from agents.checks import node_comparison
from agents.common import known_agents
from agents.common.foreign_text import command_line
from agents.runner.systemd.units import unit_name
from agents.services.units.facts import Belongings, Place, is_cron_unit
from agents.storage.mirror.scope import Scope, is_within
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target
from crm.cib.records.left_out import is_accepted
from crm.health.checks.required_checks import foreign_places
from crm.policy.reasons.words import listed
from crm.workflows.protect import databases, neighbours, nodes, problems
from crm.workflows.protect.folders import inventory
from crm.workflows.protect.neighbours import Found
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import allowed, followed_places, services
from crm.workflows.steps import orders

MAX_NAMED: Final = 6
MAX_STEPS: Final = 3
"""A companion can have companions of its own, up to this depth."""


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
    hosts: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    """Those of the `hosts` that are off."""
    unconfirmed: tuple[str, ...] = ()
    """The places that the application has chosen, and that are not its user's on another node."""
    disputed: tuple[tuple[str, str], ...] = ()
    """The places whose data on another node may be the ones that count, each with that node."""
    unknown: tuple[str, ...] = ()
    """Why there may be further data."""
    home: str = ""
    """The node from which the others can get the application: the only one that runs it, or has it."""
    units: tuple[str, ...] = ()
    """All those of the service."""
    followed: tuple[str, ...] = ()
    foreign: tuple[str, ...] = ()
    """The places that the cluster mirrors or mounts for this service, and for others."""
    differences: tuple[str, ...] = ()
    """Those sentences of `left` that a preparation of the other nodes outdates."""
    expects: tuple[str, ...] = ()
    """The nodes that are taken to have units which they lack."""


def propose(
    target: Target,
    cib: _Element,
    wish: ProtectRequest,
    mounted: Sequence[str] = (),
    left_out: Sequence[str] = (),
    *,
    installs: bool = False,
) -> Proposal:
    """Ask the nodes. Raise ApiError if one cannot answer.

    `mounted`: the folders of a new volume. `left_out`: the places, units and files of cron that a person has named.
    `installs`: a node will get what it lacks (`spares`).
    """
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
    followed = [each for each in (*followed_places(cib), *mounted) if each not in wish.folders.removed]
    foreign = foreign_places(cib, online[0], [each.name for each in own])
    ask = partial(_ask, target, followed=followed, foreign=foreign)
    found = {node: ask(node, units) for node in online}
    home = max(found, key=lambda node: _claim(found[node]))
    source = _source(found, home)
    companions, apart, lacking = _companions(found, home, {*taken, *left_out}, ask, installs=installs and bool(source))
    found = {node: {unit: each[unit] for unit in (*units, *companions)} for node, each in found.items()}
    bare = [node for node in found if installs and source and not all(one.installed for one in found[node].values())]
    if folders := neighbours.folders(found, home):  # The node then names what lies beside them.
        found[home] = _ask(target, home, list(found[home]), (*followed, *folders), (*foreign, *folders))

    def is_left(place: Place) -> bool:
        named = (*left_out, *wish.folders.added)
        return _is_in(place.path, named) or any(is_accepted(cib, each.element, place.path, state.now) for each in own)

    has_volume = databases.has_file_system(cib, own, mounted)
    found[home] = {unit: _without(each, is_left, unit, has_volume=has_volume) for unit, each in found[home].items()}
    unconfirmed = _unconfirmed(target, found, home, bare)
    has_address = bool(wish.ip or wish.access.words or any(each.addresses or each.access for each in own))
    is_cron_left = any(map(is_cron_unit, left_out))  # `crm unprotect` has given the jobs back.
    cron = [] if is_cron_left else [each for each in _cron_files(found, taken, bare) if each not in left_out]
    # With a resource's name, the units of the command must be those of the resource.
    base = replace(wish, units=tuple(units)) if (companions or cron) and own else wish
    proposal = judge(base, found, home, companions, cron, left_out, has_address=has_address, is_new=not own)
    absent = tuple(each for each in hosts if each not in online)
    is_unseen = not own and not _runs(found[home])
    return replace(
        proposal,
        facts=(*proposal.facts, *neighbours.described(apart, folders)),
        left=(*lacking, *proposal.left),
        hosts=tuple(hosts),
        absent=absent,
        unconfirmed=unconfirmed,
        unknown=(*proposal.unknown, *(f"{node} is offline, and may have them" for node in absent if is_unseen)),
        home=source,
        units=(*units, *companions),
        followed=tuple(each for each in followed if each not in foreign),
        foreign=(*foreign, *folders),
        expects=tuple(bare),
    )


def _source(found: Found, home: str) -> str:
    """Return "" if only a person can know which node has the application as it should be."""
    running = [node for node, each in found.items() if _runs(each)]
    having = [node for node, each in found.items() if any(one.installed for one in each.values())]
    is_whole = all(each.installed for each in found[home].values())
    return home if is_whole and (running or having) == [home] else ""


def _without(own: Belongings, is_left: Callable[[Place], bool], unit: str, *, has_volume: bool) -> Belongings:
    """Drop the places that a person has decided about. Those of a database are only for a volume."""
    places = own.places if has_volume or not known_agents.of_unit(unit).wizard else ()
    return replace(
        own,
        places=[each for each in places if not is_left(each)],
        refused=[each for each in own.refused if not is_left(each)],
    )


def _companions(
    found: dict[str, dict[str, Belongings]],
    home: str,
    taken: Collection[str],
    ask: Callable[[str, Sequence[str]], Mapping[str, Belongings]],
    *,
    installs: bool,
) -> tuple[list[str], list[str], list[str]]:
    """Return the companions, those of each node, and sentences about those that a node lacks. Add to `found`."""
    units, companions, apart, lacking = list(found[home]), list[str](), list[str](), list[str]()
    for _ in range(MAX_STEPS):
        offered = dict.fromkeys(name for unit in (*units, *companions) for name in found[home][unit].companions)
        new = [each for each in offered if each not in {*taken, *found[home]} and not known_agents.of_unit(each).wizard]
        for node in found if new else ():
            found[node] |= ask(node, new)
        for unit in new:
            without = [node for node, answers in found.items() if not answers[unit].installed]
            if without and not installs:
                lacking.append(f"{unit} stays on {home}. Install it on {listed(without)}, and repeat the command.")
            else:
                (apart if neighbours.is_of_each_node(unit, units, found) else companions).append(unit)
    return companions, apart, lacking


def _cron_files(found: Found, taken: Collection[str], bare: Collection[str]) -> list[str]:
    """Return the files whose jobs can become the service's. Those of an interrupted command have moved already."""
    if not all(each.has_cron for node in found.keys() - {*bare} for each in found[node].values()):
        return []
    answers = (each for own in found.values() for unit, each in own.items() if not known_agents.of_unit(unit).wizard)
    files = {file for each in answers for file, unit in each.cron_files.items() if unit not in taken}
    mixed = (file for own in found.values() for file in _mixed(own))
    return sorted(files.difference(mixed))


def _mixed(answers: Mapping[str, Belongings]) -> set[str]:
    """Return the files of a node that also have jobs of others."""
    whole = {file for each in answers.values() for file in each.cron_files}
    return {file for each in answers.values() for file in each.cron_jobs} - whole


def _unconfirmed(target: Target, found: Found, home: str, bare: Collection[str]) -> tuple[str, ...]:
    """Return the places that a user has chosen, unless each other node confirms that they are that user's there."""
    wanted = [each.path for each in _wanted(found, home)]
    seen = ((unit, place) for unit, each in found[home].items() for place in each.places)
    chosen = [(unit, place) for unit, place in seen if place.chosen_by and _is_in(place.path, wanted)]
    # A node tells its rights for the places that follow.
    paths = [place.path for _, place in chosen]
    others = [_ask(target, node, list(found[node]), paths) for node in found if chosen and node not in (home, *bare)]
    # A node without the application has no such user. Any file that it has there is somebody else's.
    stocks = (
        inventory.ask(target, bare, Scope(tuple(each for each in wanted if _has_any(each, paths))), "") if paths else {}
    )
    used = [root for each in stocks.values() for root, content in each.contents.items() if content.files]

    def is_closed(place: Place, writers: Mapping[str, Sequence[str]] | None) -> bool:
        return writers is None or {*place.chosen_by}.isdisjoint(writers.get(place.path, place.chosen_by))

    closed = (place.path for unit, place in chosen for each in others if is_closed(place, each[unit].writers))
    return tuple(dict.fromkeys((*closed, *used)))


def _has_any(folder: str, paths: Sequence[str]) -> bool:
    return any(is_within(each, folder) for each in paths)


def judge(
    wish: ProtectRequest,
    found: Found,
    home: str,
    companions: Sequence[str],
    cron: Sequence[str] = (),
    left_out: Sequence[str] = (),
    *,
    has_address: bool,
    is_new: bool = True,
) -> Proposal:
    """Return the proposal for the answers of the nodes. `is_new`: the cluster has never moved the service."""
    here, alone = found[home], [node for node, each in found.items() if _runs(each)] == [home]
    places = [each for each in _wanted(found, home) if not _is_in(each.path, wish.folders.added)]
    cron = [each for each in cron if each not in wish.cron]
    whole = replace(wish, units=(*wish.units, *companions), cron=(*wish.cron, *cron))
    # If it runs on several nodes or on none, or may have run elsewhere, only the user knows whose files count.
    proposed = _with_places(whole, places, is_clear=alone and is_new)
    facts = list(_of_additions(places, companions, cron))
    facts += _of_settings(here, proposed.folders.added)
    ports = list(dict.fromkeys(port for each in here.values() for port in each.ports))
    facts += [f"Ports: {listed(ports, MAX_NAMED)}."] if ports else []
    facts += _refused(here)
    differences = tuple(_differences(found, (*proposed.folders.added, *left_out)))
    left = [*_by_hand(here, (*proposed.cron, *left_out)), *differences]
    if ports and not has_address:
        left.append(
            f"Its clients need an address that moves with it:  "
            f"{command_line(('crm', 'protect', wish.units[0], '--ip', 'ADDRESS'))}"
        )
    gaps = (*(each.path for each in places), *companions, *cron)
    unknown = (
        f"{unit} has more places than one search names; name their common folder with --data or --folder"
        for unit, each in here.items()
        if each.has_more
    )
    return Proposal(
        proposed,
        tuple(facts),
        tuple(left),
        gaps,
        any(each.stores for each in places),
        tuple(places),
        disputed=tuple(_disputed(found, home, places, is_new=is_new)),
        unknown=tuple(unknown),
        differences=differences,
    )


def _disputed(found: Found, home: str, places: Sequence[Place], *, is_new: bool) -> Iterator[tuple[str, str]]:
    """Yield the places with data on an idle node, if `home` has none there, or if a failover may have left them."""
    for node in (each for each in found if each != home and not _runs(found[each])):
        filled = {place.path for each in found[node].values() for place in each.places if place.written}
        doubtful = (each for each in places if not (is_new and (each.written or each.digest)))
        yield from ((each.path, node) for each in doubtful if each.path in filled)


def _of_additions(places: Sequence[Place], companions: Sequence[str], cron: Sequence[str]) -> Iterator[str]:
    yield from (f"State: {each.path} ({each.why})." for each in places)
    if stores := [store for each in places for store in each.stores]:
        yield f"Stores: {listed(stores, MAX_NAMED)}."
    if companions:
        yield f"Companions: {', '.join(companions)}."
    if cron:
        yield f"Cron jobs: {', '.join(cron)}."


def _with_places(wish: ProtectRequest, places: Sequence[Place], *, is_clear: bool) -> ProtectRequest:
    """Return a wish that lets these places follow by the mirror."""
    if not places:
        return wish
    folders = [each.path for each in places]
    typed = (each for each in wish.folders.added if not _is_in(each, folders))
    files = replace(wish.folders, added=(*typed, *folders), found_in_use=tuple(folders) if is_clear else ())
    return replace(wish, folders=files)


def _wanted(found: Found, home: str) -> list[Place]:
    """Return the places that should follow. Code is deployed to each node."""

    def is_wanted(unit: str, place: Place) -> bool:
        others = (each[unit].places for node, each in found.items() if node != home)
        differs = any(place.digest not in (one.digest for one in each if one.path == place.path) for each in others)
        return (
            place.firm or place.writable or (differs and bool(place.digest) and (place.written or not place.has_code))
        )

    places = [place for unit, each in found[home].items() for place in each.places if is_wanted(unit, place)]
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


def _refused(here: Mapping[str, Belongings]) -> Iterator[str]:
    for place in {each.path: each for own in here.values() for each in own.refused}.values():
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


def _ask(
    target: Target, node: str, units: Sequence[str], followed: Sequence[str], foreign: Sequence[str] = ()
) -> dict[str, Belongings]:
    answer = nodes.call(target, "application.discover", node, "discover", orders.Discovery(units, followed, foreign))
    return {unit: Belongings.of(answer[unit]) for unit in units}


def _runs(found: Mapping[str, Belongings]) -> int:
    return sum(each.running for each in found.values())


def _claim(found: Mapping[str, Belongings]) -> tuple[int, int, int]:
    written = sum(place.written for each in found.values() for place in each.places)
    return _runs(found), written, sum(each.installed for each in found.values())


def _is_in(path: str, places: Sequence[str]) -> bool:
    return any(is_within(path, each) for each in places)
