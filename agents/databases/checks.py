"""The lasting conditions of the databases that have a wizard. Their keepers watch the replication."""

from dataclasses import replace
from importlib import import_module
from typing import Final

from agents.checks import config_test, replaced_programs
from agents.checks.check import Check, Result, stamps
from agents.checks.notes import Notes
from agents.checks.problem import HostProblem, Unmet
from agents.databases.setup import network
from agents.runner.host import StepError
from agents.sdk.errors import AgentFailure, NotInstalled

_IN_TURN: Final = ("upgrade the other nodes, too. Then restart one server after the other", "crm database restart")
_RESTARTS: Final = {"redis": ("upgrade the other nodes, too. Then restart the servers", "crm resource restart")}


def database(check: Check) -> Result:
    wizard = import_module(f"agents.databases.setup.{check.given['wizard']}")
    try:
        found: Result = wizard.lasting(check.given["parameters"])
        with wizard.settings_of(check.given["parameters"]) as (settings, test):
            tried = config_test.judged(check, Notes.of(check), settings, test) if settings else Result()
        pids = sorted(wizard.processes(check.given["parameters"]))[:1]
    except NotInstalled as lack:
        return Result([HostProblem(Unmet.SOFTWARE_MISSING, str(lack))])
    except (StepError, AgentFailure, FileNotFoundError, PermissionError) as refusal:
        return Result([HostProblem(Unmet.BAD_SETTING, str(refusal))])
    names = network.unknown_names(check.given["peers"]) if check.given["by_name"] else ()
    remedy, command = _RESTARTS.get(check.given["wizard"], _IN_TURN)
    old = [
        replaced_programs.obstacle(path, remedy, f"{command} {check.subject}")
        for path in replaced_programs.programs(pids)
    ]
    return replace(
        found,
        obstacles=(*found.obstacles, *tried.obstacles, *names, *old),
        stamps={**tried.stamps, **found.stamps, **stamps(*(f"/proc/{each}" for each in pids if old))},
        settings=tried.settings,
        settings_since_s=tried.settings_since_s,
    )
