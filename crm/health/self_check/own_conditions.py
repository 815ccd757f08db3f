"""The conditions of the cluster's own files, daemons and fencing.

`crm cluster health` asks them at once. The daemon runs this package as a process, so that all other displays get them.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from agents.checks.check import Check, Result, Topic, stamps
from agents.checks.problem import Cause, HostProblem, Unmet
from agents.common.known_agents import Kind
from agents.storage.drbd import host as volumes
from agents.storage.drbd.facts import HOME as VOLUMES
from crm.admin.verbs import calling_programs, secrets
from crm.admin.verbs.fence import fencing
from crm.admin.verbs.target import Target, read
from crm.admin.verbs.this_node import node_paths
from crm.api.client import Client, socket_path
from crm.cib import claims, xml
from crm.cib.settings import Reader
from crm.health.self_check import drbd_handlers, poison_watcher, processes, usable

_WATCHED: Final = (VOLUMES, "/etc/drbd.d", "/etc/hosts", "/etc/systemd/system/multi-user.target.wants")
_IN_THE_STATUS: Final = frozenset(("disabled", "no-devices", "not-running"))
"""Findings of `crm fencing check` that the status judges itself."""


def wrong_files(target: Target, run_dir: str | None) -> list[str]:
    """Return what is wrong with the files of this node, and which secret values it lacks."""
    lacking = (
        Cause(text, "/".join(each))
        for each in secrets.referred_to(read(target))
        for text in secrets.lacking(target, [each])
    )
    return [*usable.of_running(Path(socket_path(run_dir)).parent), *lacking]


def of_node(target: Target, run_dir: str | None, program: str = "crm") -> Iterator[HostProblem]:
    if processes.lack_vigild(run_dir):
        cause = "There is no vigild, so a shutdown would get this node fenced."
        yield HostProblem(Unmet.NO_SUPERVISOR, cause, "Start it", f"{program} cluster start")
    if processes.stay_out_after_a_boot():
        cause = "vigild does not start at boot, so this node stays out of the cluster after a fencing"
        yield HostProblem(Unmet.NOT_AT_BOOT, cause, "Unless you want that", f"{program} cluster enable")
    for text in wrong_files(target, run_dir):
        yield HostProblem(Unmet.BAD_SETTING, text, "Correct it before this node restarts.")
    commands = calling_programs.commands_folder(run_dir)
    cib = read(target)
    configured = calling_programs.of_cluster(cib, node_paths(run_dir), (commands,))
    calls = {f"{xml.describe(element)}: {call}": call for element, call in configured}
    for text, call in (calls | {str(call): call for call in calling_programs.of_machine((commands,))}).items():
        yield HostProblem(Unmet.BAD_SETTING, text, call.cure, item=call.caller)
    for text in (*drbd_handlers.problems(commands), *drbd_handlers.misfits()):
        yield HostProblem(Unmet.BAD_SETTING, text, "It needs no restart: crm help recipes/drbd")
    settings = Reader(cib)
    devices = {claims.first(settings, each, Kind.DRBD_RESOURCE) for each in cib.iter("primitive")}
    yield from volumes.lasting(devices, str(commands))
    yield from poison_watcher.lasting()


def of_fencing(target: Target) -> list[HostProblem]:
    """Return the errors of `crm fencing check` that only agents and devices know. Raise ApiError."""
    found = (each for each in fencing.check(target, trust_monitors=True).findings if each.severity == "error")
    return [
        HostProblem(Unmet.CANNOT_FENCE, each.text, about=each.subject, item=each.code)
        for each in found
        if each.code not in _IN_THE_STATUS
    ]


def inspect(check: Check) -> Result:
    run_dir = check.given["run_dir"]
    with Client(run_dir, timeout_s=None) as target:
        if check.kind == Topic.FENCING:
            return Result(of_fencing(target))
        resolved = Path(run_dir, "resolved.json")
        used = json.loads(resolved.read_text(encoding="utf-8"))
        watched = stamps(resolved, used.get("source"), used["cluster"]["key_file"], *_WATCHED)
        return Result(list(of_node(target, run_dir)), stamps=watched)
