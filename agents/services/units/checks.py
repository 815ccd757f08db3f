"""The lasting conditions of units and addresses."""

import os
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any, Final

from agents.checks import config_test, replaced_programs
from agents.checks.check import MADE_AT_START, Check, Result, is_in, stamps
from agents.checks.node_comparison import ABSENT
from agents.checks.notes import Notes
from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line, unescape_path
from agents.common.linux import presence
from agents.common.net import routed
from agents.runner.host import has_systemd
from agents.runner.systemd.triggers import aliases
from agents.services.compose.checks import add_report
from agents.services.units import address as addresses
from agents.services.units import containers, cron_jobs, inspection, packages, sockets
from agents.services.units.facts import Place, Unit, is_cron_unit
from agents.services.units.settings import UnitSettings
from agents.services.units.state_folders import State
from agents.services.units.writes import backends, ledger

MAX_UDP: Final = 32
"""So many UDP sockets of a unit are told. A media server has thousands."""
_UNIT_FILES: Final = "/etc/systemd/system"
_OF_ALL_UNITS: Final = ("/etc/passwd", "/etc/group", "/run/systemd/generator", _UNIT_FILES)
"""systemd makes the folder of its generators anew at each reload."""


@cache
def _listeners() -> list[sockets.Listener]:
    return sockets.listeners() if shutil.which("ss") else []


def unit(check: Check) -> Result:
    if not has_systemd():  # The agent's probe reports that.
        return Result()
    found, family = inspection.with_family(check.given["unit"])
    watched = [f"{_UNIT_FILES}/{each}" for each in (found.name, f"{found.name}.d", "multi-user.target.wants")]
    parts = {"the list of its parts": " ".join(sorted(found.parts)) or "none"} if found.wrapper else {}
    optional = {path: "it" if digest else "none" for path, digest in found.files.items() if path in found.optional}
    more = _with_cron_files(_of_application(check, found, family), found.name) if family else Result()
    unguarded = containers.without_guarded(found, family)
    arrangements = _arrangements(check, unguarded, has_aliases=bool(family and aliases(family[0])))
    own = (*arrangements, *_of_parts(check, found), *_taken_ports(check, found))
    udp = inspection.udp_of(family)[:MAX_UDP] if found.running else None
    # A restart by hand may open other addresses.
    watched += [f"/proc/{each.get('MainPID')}" for each in family[:1] if udp]
    more = add_report(more, found.name)
    return replace(
        more,
        udp=udp,
        runs_s=inspection.runs_of(found.name) if found.running and found.name.endswith(".timer") else (),
        obstacles=(*found.obstacles, *own, *more.obstacles),
        shared={**parts, **optional, **more.shared},
        files={path: digest for path, digest in found.files.items() if digest or path not in optional},
        listens=found.listens if found.running else (),
        forwarded=[port for _, port in found.forwarded],
        folders=found.folders,
        stamps={**more.stamps, **stamps(*_OF_ALL_UNITS, *watched, *found.files, *found.programs, *found.folders)},
    )


def _with_cron_files(result: Result, name: str) -> Result:
    if not is_cron_unit(name):
        return result
    jobs = cron_jobs.CronJobs(name)
    present = " ".join(each for each in jobs.origins() if presence.exists(jobs.moved(each)))
    return replace(
        result,
        obstacles=(*result.obstacles, *jobs.obstacles()),
        shared={"the list of its cron files": present or "none"},
        stamps={**result.stamps, **stamps(*jobs.origins())},
    )


def _of_application(check: Check, found: Unit, family: Sequence[inspection.Properties]) -> Result:
    """Return what the settings and the state of a unit add to its result."""
    provided, notes = check.given["provided"], Notes.of(check)
    followed = [*map(unescape_path, check.given["mirrored"]), *(each for each in provided if each != "/")]
    is_opaque = "/" in provided  # An unknown agent may bring any folder, but hardly one in /etc.
    application = UnitSettings(
        found, family, notes, lambda path: is_in(path, followed) or (is_opaque and not is_in(path, ["/etc"]))
    )
    later = (*MADE_AT_START, *provided, *application.made(), *application.package.state)
    comes_later = None if found.running else partial(is_in, places=later)
    observer = check.given.get("observer", {})
    noted = ledger.of_units(observer.get("ledger", ""), [check.given["unit"]])
    state = State(application, followed, map(unescape_path, check.given.get("foreign", ())), noted)
    state.complete_settings(map(unescape_path, check.given.get("read", ())))
    result = config_test.judged(check, notes, application.settings, application.test, comes_later)
    application.hand_over_pid_file()
    result = _with_replaced(result, application)
    watched = {**result.stamps, **stamps(*packages.DATABASES if application.versions else ())}
    result = replace(result, versions=application.versions, read=noted.read, stamps=watched)
    if check.given["cloned"]:  # Each copy has its own state.
        return result
    places = state.places()
    if observer and not is_opaque:
        result = _with_observation(result, observer, state, application)
    named = (
        HostProblem(
            Unmet.HOST_IN_PATH,
            f"{path} has the name of its host, so {found.name} will not find these data on another node",
            "give the application a name for it that is the same on all nodes, and rename it",
            path=path,
        )
        for path in state.with_host_name(places)
    )
    written = _written(notes, places, [*followed, *provided, *state.refused], is_running=found.running)
    # The application can remove its link after Vigil has noted the place.
    chosen = sorted({*notes.get("chosen", ()), *(each.path for each in places if each.chosen_by)} & {*written})
    notes.put("chosen", chosen)
    return replace(
        result,
        obstacles=(*result.obstacles, *named, *_without_right(state, followed)),
        written=[*written, *found.in_containers],
        chosen=chosen,
        has_drbd=_has_drbd(),
        contents=_contents(notes, places, check.given.get("round_s", 0)),
    )


def _with_observation(result: Result, observer: Mapping[str, Any], state: State, application: UnitSettings) -> Result:
    found, (follows, dispensable) = application.unit, state.harmless()
    own = application.family[0]
    # Such a socket starts an instance for each connection.
    jobs = [f"{application.stem}@.service"] if own.get("Accept") == "yes" else application.listed("Triggers")
    hosts = backends.units_behind(application.settings.gateways) if found.running else ()
    writers = sorted({found.name, *found.parts, *jobs, *hosts, *found.container_ids, *state.processes})
    result = replace(result, follows=follows, dispensable=dispensable, writers=writers)
    if observer["problem"]:
        cause = f"Vigil does not see all that {found.name} writes, because {observer['problem']}"
        blind = HostProblem(Unmet.UNOBSERVED, cause, "data may stay behind unnoticed. See", "crm help guide/checks")
        return replace(result, obstacles=(*result.obstacles, blind))
    whole_s = observer["whole_s"]
    return replace(result, observed_s=whole_s and min(whole_s, state.running_s))


def _without_right(state: State, followed: Sequence[str]) -> Iterator[HostProblem]:
    """Yield the places that follow, although the application has chosen them without the right to write there."""
    for place in (state.refused[each] for each in followed if each in state.refused):
        if state.is_for_another_unit(place):
            continue
        users = " and ".join(place.chosen_by)
        cause = f"the cluster copies {place.path} and {place.why}, but the user {users} may not write there"
        remedy = "if the service has no data there, take it out with --no-folder. Otherwise accept this finding. See"
        yield HostProblem(Unmet.NO_RIGHT, cause, remedy, "crm help guide/checks", place.path)


def _written(notes: Notes, places: Sequence[Place], followed: Sequence[str], *, is_running: bool) -> list[str]:
    """Return the places in which the unit has written here. Its state stays behind when it moves away."""
    seen, found = {each.path: each for each in places}, dict[str, bool]()
    for path, is_firm in notes.get("written", {}).items():
        if place := seen.get(path):
            found |= {path: is_firm} if place.written or not place.firm else {}
        # A file that was open has given this place away. It counts until some of it follows.
        elif is_firm and os.path.exists(path) and not any(is_in(path, [one]) or is_in(one, [path]) for one in followed):
            found[path] = is_firm
    # A package makes files on each node. They only count where the application has run.
    found |= {each.path: each.firm for each in places if each.written and is_running and not each.observed}
    notes.put("written", found)
    # The observer has its own ledger, and forgets a place with its last file.
    return sorted({*found, *(each.path for each in places if each.observed)})


def _contents(notes: Notes, places: Sequence[Place], round_s: int) -> dict[str, str]:
    """Return the digests of the places that are not firm. An old one stays until each node has looked again."""
    now_s, before, recent = int(time.time()), notes.get("contents", {}), {}
    for place in (each for each in places if not each.firm):
        digest = place.digest or ABSENT
        old, since_s = before.get(place.path, (digest, 0))
        is_settled = old == digest or (since_s and not 0 <= now_s - since_s < round_s)
        recent[place.path] = (digest, 0) if is_settled else (old, since_s or now_s)
    notes.put("contents", recent)
    return {each.path: f"{each.digest or ABSENT} {recent[each.path][0]}" for each in places if not each.firm}


def _arrangements(check: Check, found: Unit, *, has_aliases: bool) -> Iterator[HostProblem]:
    if found.enabled and not check.given["cloned"]:
        cause = f"systemd starts {found.name} at boot, so it can run on two nodes"
        # `systemctl disable` would delete the aliases, too.
        disabling = ("crm", "protect") if has_aliases else ("systemctl", "disable")
        yield HostProblem(Unmet.STARTS_ITSELF, cause, "disable it", command_line((*disabling, found.name)))
    for name in () if check.given["cloned"] else found.restarting:
        cause = f"its container {name} has a restart policy, so it can start at boot and run on two nodes"
        yield HostProblem(
            Unmet.STARTS_ITSELF, cause, "to switch that off", command_line(("crm", "protect", found.name)), item=name
        )
    for name in () if check.given["cloned"] else found.maybe_own:
        cause = (
            f"the container {name} starts at boot, and the commands of {found.name} do not tell whether it is theirs"
        )
        remedy = "if it is, it can run on two nodes: remove its restart policy, or name it in the unit. See"
        yield HostProblem(Unmet.STARTS_ITSELF, cause, remedy, "crm help guide/other-managers", item=name)
    if found.overridden:
        cause = f"a drop-in of {found.name} outranks the cluster's, and sets {', '.join(found.overridden)}"
        yield HostProblem(
            Unmet.OVERRIDDEN, cause, "give it an earlier name", command_line(("systemctl", "cat", found.name))
        )
    for action, needed_s, effect in (("start", found.start_s, "fails"), ("stop", found.stop_s, "gets the node fenced")):
        if 0 < (limit_s := check.given["timeouts_s"].get(action, 0)) < needed_s:
            cause = f"systemd gives {found.name} {needed_s} s to {action}, but a {action} of over {limit_s} s {effect}"
            yield HostProblem(
                Unmet.TIMEOUT_SHORT,
                cause,
                "to raise the cluster's timeout",
                command_line(("crm", "protect", found.name)),
                item=action,
            )


def _with_replaced(result: Result, application: UnitSettings) -> Result:
    found, pids = (
        application.unit,
        replaced_programs.processes_in(each.get("ControlGroup", "") for each in application.family),
    )
    # People who deploy their own scripts restart them as they see fit.
    files = found.files if application.package.name else {}
    # The cluster takes a restart by hand for no failure, and leaves the address and the other units alone.
    for path in replaced_programs.programs(pids, found.programs) or replaced_programs.scripts(
        files, pids, application.notes
    ):
        old = replaced_programs.obstacle(
            path, "to restart only this unit", command_line(("systemctl", "restart", found.name))
        )
        return replace(
            result, obstacles=(*result.obstacles, old), stamps={**result.stamps, **stamps(f"/proc/{pids[0]}")}
        )
    return result


def _of_parts(check: Check, found: Unit) -> Iterator[HostProblem]:
    for part in found.dead_parts:
        yield HostProblem(
            Unmet.PART_DOWN,
            f"its part {part} does not run",
            "see",
            command_line(("systemctl", "status", part)),
            item=part,
        )
    if check.given["cloned"]:
        return
    for part in found.loose_parts if found.running else ():
        cause = f"{part} does not stop with {found.name}, so it can run on two nodes"
        yield HostProblem(
            Unmet.PART_STAYS,
            cause,
            f"give it PartOf={found.name}",
            command_line(("systemctl", "edit", part)),
            item=part,
        )
    for part in found.enabled_parts:
        cause = f"systemd starts its part {part} at boot, so it can run on two nodes"
        yield HostProblem(
            Unmet.STARTS_ITSELF, cause, "disable it", command_line(("systemctl", "disable", part)), item=part
        )


def _taken_ports(check: Check, found: Unit) -> Iterator[HostProblem]:
    for host, port in () if found.running else check.given["listens"]:
        if any(each.port == port and (each.host == host or "" in (each.host, host)) for each in _listeners()):
            cause = f"another program has the port {port}, which {found.name} needs"
            yield HostProblem(
                Unmet.PORT_TAKEN, cause, "to find it", command_line(("ss", "-ltnp", "sport", "=", port)), item=str(port)
            )


def address(check: Check) -> Result:
    given, obstacles = check.given, list[HostProblem]()
    nic = given["nic"]
    beside = routed.find_way(given["ip"]).own if given.get("by_provider") else addresses.own_beside(given["ip"])
    if given["by_network"]:
        found = addresses.inspect(given["ip"], ask_network=False)
        nic, obstacles = found.nic, list(found.obstacles)
    obstacles += addresses.of_interface(nic) if nic else ()
    own = (each for each in (_listeners() if given["active"] else ()) if _belongs(check, each))
    return Result(obstacles, listens=sorted({(each.host, each.port) for each in own}), own=beside)


def _belongs(check: Check, listener: sockets.Listener) -> bool:
    """Return whether a socket is one of the service behind an address. Daemons inherit their agent's environment."""
    marks = {f"OCF_RESOURCE_INSTANCE={each}" for each in check.given["servers"]}
    return any(marks.intersection(each.split("\0")) for each in listener.read("environ")) or any(
        each.strip() in check.given["programs"] for each in listener.read("comm")
    )


def _has_drbd() -> bool:
    """Return whether a volume is possible. A container can have the tools, but it has no modules."""
    if shutil.which("drbdadm", path=config_test.SEARCHED) is None:
        return False
    with suppress(OSError), open(f"/lib/modules/{os.uname().release}/modules.dep", "rb") as modules:
        return os.path.exists("/proc/drbd") or b"/drbd.ko" in modules.read()
    return os.path.exists("/proc/drbd")
