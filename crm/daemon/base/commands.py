"""Provides the cluster's commands in a folder where agents find them.

Theory of operation. Agents call `crm_attribute`, `crm_master`, `crm_node` and others through `HA_SBIN_DIR` or PATH.
They must find the commands of this daemon, and not those of another cluster stack in /usr/sbin. They must also not find
the programs next to our commands: an environment's own `python3`, for example, would run an agent that begins with
`#!/usr/bin/env python3`. So each node has a folder that holds only links to the commands. Links work even if RUN_DIR is
mounted `noexec`.
"""

import logging
import sys
from pathlib import Path
from typing import Final

from agents.common.linux import presence
from agents.runner.paths import PACEMAKERS_COMMANDS
from crm.api.client import COMMANDS_FOLDER

COMMANDS: Final = PACEMAKERS_COMMANDS
RENAMED: Final = {"dlm_stonith": "vigil-dlm-fence"}
"""Programs of other packages that would ask Pacemaker's daemons, with the commands that take their place."""

_log = logging.getLogger("vigil")


def provide(run_dir: Path, installed: Path | None = None) -> Path | None:
    """Create the folder of links and return it; None when the commands are not installed.

    `installed`: the folder of the commands, if known.
    """
    source = installed or _installed()
    if source is None:
        _log.warning("the commands for agents (crm_attribute and others) are not installed beside %s", sys.executable)
        return None
    folder = run_dir / COMMANDS_FOLDER
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for name in (*COMMANDS, *RENAMED):
            link, program = folder / name, source / RENAMED.get(name, name)
            if not (presence.is_symlink(link) and link.readlink() == program):
                link.unlink(missing_ok=True)
                link.symlink_to(program)
    except OSError as error:
        _log.warning("cannot link the commands for agents in %s: %s", folder, error)
        return None
    return folder


def _installed() -> Path | None:
    """Return the folder that has the commands. None if they are not installed.

    This is the interpreter's own folder in a virtual environment, and otherwise its folder for scripts.
    """
    beside = Path(sys.executable).parent
    if presence.exists(beside / "crm_attribute"):
        return beside
    import sysconfig

    scripts = Path(sysconfig.get_path("scripts"))
    return scripts if presence.exists(scripts / "crm_attribute") else None
