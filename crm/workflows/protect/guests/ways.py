"""Chooses the way of a machine's live migrations (`agents.services.guests.migration_way`). The functions are pure."""

from collections.abc import Collection, Mapping

from agents.common.foreign_text import command_line
from agents.common.net.trusted import NONE, contains
from agents.services.guests import migration_way
from agents.services.guests.facts import Fitness
from crm.workflows.protect.work import refusal


def tunnelled(name: str, parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters that encrypt each migration of a machine. Raise WizardError."""
    try:
        problems = list(migration_way.obstacles(parameters))
    except ValueError as error:
        raise refusal(name, [str(error)]) from None
    if problems:
        instead = command_line(("crm", "protect", "--vm", name, "--trusted-network", "NETWORK"))
        raise refusal(name, [*problems, f"or name a network that nobody else can read:  {instead}"])
    return migration_way.choose(parameters, {})


def choose(
    name: str, parameters: Mapping[str, str], trusted: str, hosts: Mapping[str, Fitness], floating: Collection[str]
) -> dict[str, str]:
    """Return the parameters for the value of `--trusted-network`. Raise WizardError."""
    if trusted in ("", NONE):
        return tunnelled(name, parameters)
    found = {
        node: next((ip for ip in each.addresses if contains(trusted, ip) and ip not in floating), "")
        for node, each in hosts.items()
    }
    if lacking := [node for node, ip in found.items() if not ip]:
        cause = f"it has no address in the trusted network {trusted}, or runs an earlier version of Vigil"
        raise refusal(name, [f"{node}: {cause}" for node in lacking])
    try:
        return migration_way.choose(parameters, found)
    except ValueError as error:
        raise refusal(name, [str(error)]) from None


def described(name: str, chosen: Mapping[str, str]) -> str:
    if addresses := migration_way.read_trusted(chosen).values():
        return f"Live migrations of {name} are unencrypted between {' and '.join(addresses)}, which you trust."
    return f"Live migrations of {name} are encrypted."
