"""Runs programs for the steps of a set-up, and tells what this machine has. A failure raises `StepError`."""

import ipaddress
import json
import shutil
from collections.abc import Mapping
from pathlib import Path

from agents.common.linux import presence
from agents.common.process import programs
from agents.common.process.tool_errors import first_error
from agents.runner.paths import AgentPaths


class StepError(Exception):
    """A step cannot be done. The message says why, and what helps."""


def run(
    *command: object, variables: Mapping[str, str] | None = None, text: str = "", limit_s: float | None = None
) -> str:
    """Return the output of a program. Raise StepError if it fails, and OSError if it is missing or late."""
    ended = programs.run(command, variables=variables, text=text, limit_s=limit_s)
    if ended.returncode != 0:
        said = first_error((ended.stderr or ended.stdout).splitlines())
        raise StepError(f"{command[0]} failed: {said or f'exit code {ended.returncode}'}")
    return ended.stdout.strip()


def need(needed: Mapping[str, str], agent: str = "") -> None:
    """Raise StepError if programs or an agent of `resource-agents` are missing. `needed`: the package of each."""
    from agents.runner import catalog  # It needs lxml, and agents run without site packages.

    missing = {name: package for name, package in needed.items() if shutil.which(name) is None}
    if agent and agent not in catalog.ocf_agents(AgentPaths.from_environment(), "heartbeat"):
        missing[f"ocf:heartbeat:{agent}"] = "resource-agents"
    if missing:
        packages = " ".join(dict.fromkeys(missing.values()))
        tool = next(filter(shutil.which, ("apt-get", "zypper")), "dnf")
        raise StepError(f"it lacks {', '.join(missing)}; to get that:  {tool} install {packages}")


def has_systemd() -> bool:
    return presence.is_dir(Path("/run/systemd/system"))


def own_addresses() -> dict[ipaddress.IPv4Interface | ipaddress.IPv6Interface, str]:
    """Return the addresses of this machine, each with its interface."""
    return {
        ipaddress.ip_interface(f"{each['local']}/{each['prefixlen']}"): interface["ifname"]
        for interface in json.loads(run("ip", "-json", "address"))
        for each in interface["addr_info"]
        if each.get("scope") == "global"
    }
