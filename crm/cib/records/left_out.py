"""Reads the meta-attribute in which `crm protect --leave` names the places, units and cron files that do not follow."""

from typing import Final

from crm.cib import claims

LEFT_OUT: Final = "left-out"


def has_place(value: str, path: str) -> bool:
    """Return whether a value of the attribute names this place, or a folder above it."""
    return any(f"{path}/".startswith(f"{each}/") for each in claims.words(value) if each.startswith("/"))
