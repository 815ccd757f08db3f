"""Asks systemd for the properties of a unit."""

from collections.abc import Mapping

from agents.runner.host import run
from agents.runner.systemd import parts


def show(name: str) -> Mapping[str, str]:
    return parts.all_properties(run("systemctl", "show", "--", name))
