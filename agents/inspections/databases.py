"""The lasting conditions of the databases that have a wizard. Their keepers watch the replication."""

from __future__ import annotations

from dataclasses import replace
from importlib import import_module

from agents.conditions import trial
from agents.conditions.check import Check, Result
from agents.conditions.notes import Notes
from agents.conditions.obstacle import Obstacle, Unmet
from agents.preparation import job, network
from agents.sdk.errors import AgentFailure, NotInstalled


def database(check: Check) -> Result:
    wizard = import_module(f"agents.preparation.{check.given['wizard']}")
    try:
        found: Result = wizard.lasting(check.given["parameters"])
        with wizard.settings_of(check.given["parameters"]) as (settings, test):
            tried = trial.judged(check, Notes.of(check), settings, test) if settings else Result()
    except NotInstalled as lack:
        return Result([Obstacle(Unmet.SOFTWARE_MISSING, str(lack))])
    except (job.Obstacle, AgentFailure, FileNotFoundError, PermissionError) as refusal:
        return Result([Obstacle(Unmet.BAD_SETTING, str(refusal))])
    names = network.unknown_names(check.given["peers"]) if check.given["by_name"] else ()
    return replace(
        found,
        obstacles=(*found.obstacles, *tried.obstacles, *names),
        stamps={**tried.stamps, **found.stamps},
        settings=tried.settings,
        settings_since_s=tried.settings_since_s,
    )
