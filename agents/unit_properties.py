"""Asks systemd for the properties of a unit."""

from __future__ import annotations

from collections.abc import Mapping

from agents import unit_parts
from agents.host import run


def show(name: str) -> Mapping[str, str]:
    return unit_parts.all_properties(run("systemctl", "show", "--", name))
