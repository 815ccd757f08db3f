"""Adds what the keeper of a project has found to the check of the project's unit."""

import json
from dataclasses import replace
from pathlib import Path

from agents.checks.check import Result, stamps
from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.common.process import pulse
from agents.runner.unit_properties import show
from agents.services.compose import docker, facts


def locate_report(project: str) -> Path:
    return facts.RUN / f"{project}.conf"  # With this ending, a new content repeats the check at once.


def add_report(result: Result, unit: str) -> Result:
    if not (project := facts.find_project(unit)) or not presence.exists(settings := facts.HOME / f"{project}.json"):
        return result
    known = json.loads(settings.read_bytes())
    keeper, file = facts.name_keeper(known.get("keeper") or project), locate_report(project)
    shown, containers = show(keeper), {}
    pulses = pulse.locate(Path(known["resolved"]).parent)
    # systemd calls a keeper active even if it ends a moment after each start.
    has_begun = shown.get("NRestarts", "0") == "0" or presence.glob(pulses, f"{shown.get('MainPID')}-*")
    if shown.get("ActiveState") != "active" or not has_begun:
        cause = f"{keeper} does not run, so an update of {project} is neither noted nor copied"
        start = command_line(("systemctl", "enable", "--now", keeper))
        found = [HostProblem(Unmet.PART_DOWN, cause, "start it", start, item=keeper)]
    else:
        report = json.loads(file.read_bytes()) if presence.exists(file) else {}
        lacks = report.get("lacks", {"unknown": "it has not compared its images yet"})
        containers = report.get("containers", {})
        remedy = "if that lasts, see", "crm help recipes/compose"
        found = [HostProblem(Unmet.SOFTWARE_MISSING, cause, *remedy, item=item) for item, cause in lacks.items()]
        found += (_of_unhealthy(name) for name, state in containers.items() if docker.is_unhealthy(state))
        found += map(_of_kept, report.get("kept", ()))
        found += (_of_outsider(project, *each) for each in report.get("outsiders", ()))
        found += [_of_failure(project, report["failure"])] if report.get("failure") else []
    watched = stamps(file, pulses, f"/proc/{shown.get('MainPID')}", f"/run/systemd/units/invocation:{keeper}")
    obstacles = (*result.obstacles, *found)
    result = replace(result, containers=containers, project_folder=known["folder"])
    return replace(result, obstacles=obstacles, stamps={**result.stamps, **watched})


def _of_failure(project: str, failure: str) -> HostProblem:
    cause = f"the project {project} has not started, and the others go on without it: {failure}"
    again = command_line(("systemctl", "restart", facts.name_unit(project)))
    return HostProblem(Unmet.PART_DOWN, cause, "after the repair, start it again", again, item=project)


def _of_outsider(project: str, other: str, joining: str) -> HostProblem:
    cause = f"the project {other} shares a network or a folder with {project}, but is not protected, so it stays behind"
    return HostProblem(Unmet.PART_STAYS, cause, "add it to the service", joining, item=other)


def _of_kept(name: str) -> HostProblem:
    cause = f"the container {name} has data that a replaced container had written into itself"
    remedy = "copy what you need with docker cp, and then"
    return HostProblem(Unmet.PART_STAYS, cause, remedy, command_line(("docker", "rm", name)), item=name)


def _of_unhealthy(name: str) -> HostProblem:
    # The monitor restarts only a container that has been healthy. Another start would not help a bad update.
    cause = f"the health check of its container {name} fails"
    return HostProblem(Unmet.PART_DOWN, cause, "see", command_line(("docker", "logs", name)), item=name)
