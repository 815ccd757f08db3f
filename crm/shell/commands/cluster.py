"""Collect the commands of `crm cluster` from crm/shell/cluster. Help lists them in the order of these imports."""

from crm.shell.cluster import init_and_join

# isort: split
from crm.shell.cluster import start_stop

# isort: split
from crm.shell.cluster import (
    accepting,
    all_nodes,
    backing_up,
    certificates,
    diagnostics,
    installing,
    inviting,
    nodes,
    reloading,
    rolling,
    rotating,
    securing,
    serving_alone,
    upgrading,
    votes,
)
from crm.shell.cluster.level import app

__all__ = [
    "app",
    "backing_up",
    "certificates",
    "all_nodes",
    "installing",
    "inviting",
    "accepting",
    "diagnostics",
    "init_and_join",
    "nodes",
    "reloading",
    "rolling",
    "rotating",
    "start_stop",
    "securing",
    "serving_alone",
    "upgrading",
    "votes",
]
