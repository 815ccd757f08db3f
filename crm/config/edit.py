"""Adds, removes and renames nodes in a vigil.toml, and keeps its comments and order.

The whole result is checked: it must differ from the old configuration only in that one node. Some keys of `[quorum]`
have defaults that depend on the nodes (`expected_votes`, `two_node`, `wait_for_all`). They are deleted if they only
repeat the old default.
"""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from crm.config import document
from crm.config.loading import loads
from crm.config.model import Config
from crm.config.problems import ConfigError, Problem
from crm.config.quorum import automatic_two_node, automatic_wait_for_all
from crm.config.sections import SECTIONS, NodeSection, QuorumSection
from messaging.types import MAX_NODE_ID


@dataclass(frozen=True, slots=True)
class Add:
    """Add a node. `addresses` has one for each link. An `id` of 0 means the lowest free one."""

    name: str
    addresses: tuple[str, ...]
    id: int = 0
    votes: int = 1


@dataclass(frozen=True, slots=True)
class Remove:
    name: str


@dataclass(frozen=True, slots=True)
class Rename:
    old: str
    new: str


Change = Add | Remove | Rename


def edit(text: str, change: Change, where: str = "vigil.toml") -> str:
    """Return the file's text with this change, or the same text if it already has the change.

    Raise ConfigError if the change is impossible.
    """
    before = loads(text, where)
    names = {node.name: node for node in before.nodes}
    tables: Any = document.parse(text)
    match change:
        case Add(name) if name in names:
            if _is_there(change, before, text, where):
                return text
            raise _refused(where, f"there is a node {name} already, with another id, address or votes")
        case Add():
            document.append_row(tables["nodes"], _row(change, before))
        case Remove(name):
            if name not in names:
                return text
            if names[name].id == before.this_node:
                raise _refused(where, f"{name} is the node that this file is for")
            document.remove_row(tables["nodes"], _place(tables, name))
        case Rename(old, new):
            if old not in names and new in names:
                return text
            if old not in names:
                raise _refused(where, f"there is no node {old}; there are {', '.join(names)}")
            tables["nodes"][_place(tables, old)]["name"] = new
            if before.node.name == old:  # Without this key, the host name says which node it is, and that may stay.
                tables.setdefault("node", {})["name"] = new
    _remove_old_defaults(tables, text)
    changed = document.dump(tables)
    _compare(before, loads(changed, where), change, where)
    return changed


def _compare(before: Config, after: Config, change: Change, where: str) -> None:
    """Raise ConfigError if anything but the requested node has changed."""
    match change:
        case Add(name):
            kept = tuple(node for node in after.nodes if node.name != name)
            good = kept == before.nodes and len(after.nodes) == len(kept) + 1
        case Remove(name):
            good = after.nodes == tuple(node for node in before.nodes if node.name != name)
        case Rename(old, new):
            wanted = tuple(replace(node, name=new) if node.name == old else node for node in before.nodes)
            good = after.nodes == wanted and after.this_node == before.this_node
    if not good:
        raise _refused(where, "this change would also change other nodes; change the file by hand")


def _refused(where: str, text: str) -> ConfigError:
    return ConfigError(where, [Problem(0, "nodes", text)])


def _row(change: Add, config: Config) -> dict[str, object]:
    """Return the keys of a new node's table."""
    taken = {node.id for node in config.nodes if node.name != change.name}
    node_id = change.id or next(number for number in range(1, MAX_NODE_ID + 1) if number not in taken)
    row = {"name": change.name, "id": node_id, "addresses": list(change.addresses)}
    return row if change.votes == 1 else {**row, "votes": change.votes}


def _is_there(change: Add, config: Config, text: str, where: str) -> bool:
    """Return whether the file has this node already, with the same id, addresses and votes."""
    tables: Any = document.parse(text)
    document.remove_row(tables["nodes"], _place(tables, change.name))
    document.append_row(tables["nodes"], _row(change, config))
    return loads(document.dump(tables), where).nodes == config.nodes


def _place(tables: document.Tables, name: str) -> int:
    return [row["name"] for row in tables["nodes"]].index(name)


def _remove_old_defaults(tables: Any, original: str) -> None:
    """Remove the keys of `[quorum]` that only repeat a default for the nodes of the original text."""
    written = tomllib.loads(original).get("quorum", {})
    after = _followed(document.dump(tables))
    for key, value in _followed(original).items():
        if written.get(key) == value != after[key]:
            document.remove(tables["quorum"], key)


def _followed(text: str) -> dict[str, object]:
    """Return the defaults in `[quorum]` that depend on the nodes of a file, by their keys."""
    values = tomllib.loads(text)
    nodes: list[NodeSection] = SECTIONS["nodes"].validate_python(values["nodes"])
    rules: QuorumSection = SECTIONS["quorum"].validate_python(values.get("quorum", {}))
    return {
        "expected_votes": sum(node.votes for node in nodes),
        "two_node": automatic_two_node(rules, nodes),
        "wait_for_all": automatic_wait_for_all(rules, nodes),
    }


def parse_change(words: Sequence[str]) -> Change:
    """Parse `add NAME ID VOTES ADDRESS...`, `remove NAME` or `rename OLD NEW`. Raise ValueError for anything else."""
    match list(words):
        case ["add", name, node_id, votes, *addresses] if addresses:
            return Add(name, tuple(addresses), int(node_id), int(votes))
        case ["remove", name]:
            return Remove(name)
        case ["rename", old, new]:
            return Rename(old, new)
    raise ValueError(f"expected add, remove or rename, got {' '.join(words)}")
