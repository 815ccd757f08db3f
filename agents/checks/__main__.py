"""Runs the checks of one round: `python -m agents.checks`. It loads only the modules that they need."""

from dataclasses import replace
from importlib import import_module
from typing import Final

from agents.checks.check import MADE_AT_START, Check, Result, Topic, is_in, stamps
from agents.checks.problem import Unmet
from agents.checks.protocol import serve
from agents.common.foreign_text import escape_path, unescape_path

_MODULES: Final = {
    Topic.UNIT: "agents.services.units.checks",
    Topic.ADDRESS: "agents.services.units.checks",
    Topic.FOLDERS: "agents.storage.mirror.checks",
    Topic.MACHINE: "agents.services.guests.checks",
    Topic.DOMAIN: "agents.services.guests.checks",
    Topic.CONTAINER: "agents.services.guests.checks",
    Topic.NAME: "agents.network.names.checks",
    Topic.DATABASE: "agents.databases.checks",
}
"""Each has a function with the name of the topic. They lie in higher layers, so they are loaded by name."""


def inspect(check: Check) -> Result:
    found: Result = getattr(import_module(_MODULES[Topic(check.kind)]), check.kind)(check)
    lasting = (each for each in found.obstacles if each.code is not Unmet.NOT_NOW)
    obstacles = [each for each in lasting if not (each.code is Unmet.PATH_MISSING and _comes_later(check, each.path))]
    return replace(
        found,
        obstacles=obstacles,
        shared={
            name: text for name, text in found.shared.items() if not (name[0] == "/" and _comes_later(check, name))
        },
        files={path: digest for path, digest in found.files.items() if not _comes_later(check, path)},
        stamps={**found.stamps, **stamps(*(unescape_path(each.path) for each in obstacles))},
    ).with_paths(escape_path)


def _comes_later(check: Check, path: str) -> bool:
    """Return whether a path appears only when the service moves here."""
    places = () if check.given.get("active") else (*MADE_AT_START, *check.given.get("provided", ()))
    return is_in(path, places)


if __name__ == "__main__":
    serve(inspect)
