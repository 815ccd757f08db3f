"""Says whether this node's copy of a project counts, if the mirror takes the place of a volume.

A volume is mounted on one node. The mirror gives each node all files, and so the record, too. Only the source's
copy counts.
"""

import os
from pathlib import Path

from agents.common.linux import presence
from agents.runner import exit_watch
from agents.runner.paths import AgentPaths
from agents.services.compose import facts
from agents.storage.mirror import promoted
from agents.storage.mirror.scope import is_within


def locate_mark(project: str) -> Path:
    return facts.HOME / f"{project}.mirrored"


def is_used(project: str) -> bool:
    return presence.exists(locate_mark(project))


def is_source_of(folder: str | Path) -> bool:
    """Return whether this node's mirror sends a folder to the spare."""
    return any(is_within(str(folder), each) for each in promoted.list_roots(AgentPaths.from_environment().rsctmp))


def is_spare(project: str) -> bool:
    """Return whether this node has only a copy. Before the mirror begins and after it ends, the active unit decides."""
    is_active = os.path.lexists(exit_watch.UNITS / f"invocation:{facts.name_unit(project)}")
    return is_used(project) and not (is_active or is_source_of(facts.HOME / project))
