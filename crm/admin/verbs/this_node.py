"""Read what the daemon has recorded about this machine: its name, and the folders with its agents."""

import json
import os
from dataclasses import replace
from pathlib import Path

from agents.runner.paths import AgentPaths
from crm.api.client import DEFAULT_RUN_DIR


def node_paths(run_dir: str | None = None) -> AgentPaths:
    """Return the folders with this node's agents, from the environment and the daemon's resolved configuration."""
    paths = AgentPaths.from_environment()
    folder = run_dir or os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR
    try:
        resolved = json.loads((Path(folder) / "resolved.json").read_text(encoding="utf-8"))
        root = resolved["agents"]["ocf_root"]
    except OSError, ValueError, KeyError, TypeError:
        # No daemon has run here, so the defaults apply.
        return paths
    return replace(paths, ocf_root=Path(str(root)))


def this_machine() -> str:
    """Return the name of this node. If no daemon has run here, return the machine's host name."""
    folder = os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR
    try:
        return str(json.loads((Path(folder) / "resolved.json").read_text(encoding="utf-8"))["node"]["name"])
    except OSError, ValueError, KeyError, TypeError:
        return os.uname().nodename


def is_node() -> bool:
    """Return whether Vigil's daemons have run on this machine since its last boot."""
    return (Path(os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR) / "resolved.json").exists()
