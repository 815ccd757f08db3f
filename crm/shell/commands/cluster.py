"""Collect the commands of `crm cluster` from crm/shell/cluster. Help lists them in the order of these imports."""

from __future__ import annotations

from crm.shell.cluster import init_and_join

# isort: split

# isort: split
from crm.shell.cluster import (
    accepting,
    backing_up,
    certificates,
    installing,
    inviting,
    nodes,
    reloading,
    rolling,
    rotating,
    serving_alone,
    upgrading,
    votes,
)
from crm.shell.cluster.level import app

__all__ = [
    "app",
    "backing_up",
    "certificates",
    "everywhere",
    "installing",
    "inviting",
    "accepting",
    "looking",
    "init_and_join",
    "nodes",
    "reloading",
    "rolling",
    "rotating",
    "running",
    "serving_alone",
    "upgrading",
    "votes",
]
