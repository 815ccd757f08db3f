"""Lists the agents on this machine, and finds agents by a bare name.

Theory of operation. Files in the folders of `AgentPaths` are agents if they are executable and not hidden. No agent is
started for the list. Only the list of systemd units needs a call of `systemctl`. A name in several folders counts once.
"""

import asyncio
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.environment import base_environment
from agents.runner.paths import SHIPPED_FENCE, SHIPPED_OCF, SHIPPED_PROVIDER, STAND_INS, AgentPaths
from agents.runner.process import run_process
from agents.runner.standards import linux_ha
from agents.runner.systemd.units import BOOTED
from agents.types import AgentId, Standard

PREFERRED_PROVIDERS: Final = ("heartbeat", "pacemaker", SHIPPED_PROVIDER)
"""Providers that are searched first for a bare name such as `Dummy`."""
UNITS_TIMEOUT_MS: Final = 5_000


class UnknownUnitsError(Exception):
    """Raised when systemd runs, but has not listed its units. Any unit may exist then."""


def standards() -> list[str]:
    return list(Standard)


def providers(paths: AgentPaths) -> list[str]:
    """Return the providers of OCF agents, sorted."""
    found = {SHIPPED_PROVIDER}
    for folder in paths.provider_folders():
        found.update(
            entry.name for entry in _entries(folder) if presence.is_dir(entry) and not entry.name.startswith(".")
        )
    return sorted(found)


def ocf_agents(paths: AgentPaths, provider: str) -> list[str]:
    folders = [folder / provider for folder in paths.provider_folders()]
    if provider == SHIPPED_PROVIDER:
        folders.append(SHIPPED_OCF)
    return sorted({*_programs(folders), *(name for owner, name in STAND_INS if owner == provider)})


def lsb_agents(paths: AgentPaths) -> list[str]:
    return _programs([paths.lsb])


def fence_agents(paths: AgentPaths) -> list[str]:
    """Return the names of the fence agents, sorted.

    These are the programs `fence_*` except daemons, the agents that come with Vigil, and the Linux-HA plugins.
    """
    daemons = {"fence_legacy", "fence_pcmk", "fence_virtd", "fence_sanlockd", "fence_ack_manual", "fence_tool"}
    programs = (name for name in _programs(paths.fence_search) if name.startswith("fence_") and name not in daemons)
    return sorted({*programs, *_programs([SHIPPED_FENCE]), *linux_ha.installed()})


async def systemd_units(paths: AgentPaths) -> list[str]:
    """Return the names of the service units without `.service`. The list is empty if there is no systemd.

    Raise UnknownUnitsError if systemd does not answer.
    """
    argv = (paths.systemctl, "list-unit-files", "--type=service", "--no-legend", "--no-pager", "--plain")
    try:
        ended = await run_process(argv, base_environment(paths), UNITS_TIMEOUT_MS)
    except FileNotFoundError:
        return []
    except OSError as error:
        raise UnknownUnitsError(f"the units are unknown: systemctl cannot run: {error.strerror}") from None
    if ended.code is None or ended.timed_out or (ended.code != 0 and presence.is_dir(BOOTED)):
        why = f"has not answered in {UNITS_TIMEOUT_MS / 1000:g} s" if ended.timed_out else "has failed"
        raise UnknownUnitsError(f"the units are unknown: systemctl list-unit-files {why}")
    lines = ended.stdout.decode("utf-8", "replace").splitlines() if ended.code == 0 else []
    return sorted(line.split()[0].removesuffix(".service") for line in lines if line.strip())


def agents_of(paths: AgentPaths, standard: str, provider: str = "") -> list[str]:
    """Return the agents of a class and provider. Without a provider, `ocf` has the agents of all providers."""
    match standard:
        case Standard.OCF:
            chosen = [provider] if provider else providers(paths)
            return sorted({name for each in chosen for name in ocf_agents(paths, each)})
        case Standard.LSB:
            return lsb_agents(paths)
        case Standard.HEARTBEAT:
            return _programs([paths.heartbeat])
        case Standard.STONITH:
            return fence_agents(paths)
        case Standard.SYSTEMD | Standard.SERVICE:
            return asyncio.run(systemd_units(paths))
    return []


def resolve(paths: AgentPaths, name: str) -> list[AgentId]:
    """Return the OCF agents with this name, such as `Dummy`. They are sorted by provider, in the order of crmsh."""
    order = [*PREFERRED_PROVIDERS, *(other for other in providers(paths) if other not in PREFERRED_PROVIDERS)]
    return [AgentId(Standard.OCF, provider, name) for provider in order if name in ocf_agents(paths, provider)]


def _programs(folders: Iterable[Path]) -> list[str]:
    found = {
        entry.name
        for folder in folders
        for entry in _entries(folder)
        if not entry.name.startswith(".") and presence.is_file(entry) and os.access(entry, os.X_OK)
    }
    return sorted(found)


def _entries(folder: Path) -> list[Path]:
    try:
        return list(folder.iterdir())
    except OSError:
        return []
