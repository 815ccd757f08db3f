"""Reads the keepalived.conf of each node, and collects the result of their translation.

One file may be for several nodes, with conditions (`@lb1 priority 100`). It is read once for each node name in them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import PurePath
from typing import Final

from crm.shell.importing.blocks import Block, parse
from crm.shell.importing.expand import Expansion, Includes, nodes_of
from crm.shell.importing.found import (
    Names,
    Note,
    NotUnderstoodError,
    Place,
    Source,
)
from crm.shell.importing.invalid import without_invalid
from crm.shell.importing.keywords import Remainder
from crm.shell.importing.tables.keepalived import KEEPALIVED

DEFAULT_PRIORITY: Final = 100
INTERFACE: Final = re.compile(r"[\w.@:-]+")


@dataclass(frozen=True, slots=True)
class File:
    """A configuration file as one node reads it."""

    node: str
    source: Source
    root: Block


@dataclass(slots=True)
class Instance:
    """A VRRP instance, combined from the files of all nodes."""

    name: str
    blocks: dict[str, Block] = field(default_factory=dict)
    priorities: dict[str, int] = field(default_factory=dict)

    @property
    def block(self) -> Block:
        """The instance's block from the first file. The other files have nearly the same block."""
        return next(iter(self.blocks.values()))

    def has(self, keyword: str) -> bool:
        """Return whether any file has the keyword in this instance, and mark it as read in all files."""
        given = [block for block in self.blocks.values() if block.one(keyword) is not None]
        return bool(given)

    def preempts(self) -> bool:
        """Return whether the addresses return to the preferred node.

        `nopreempt` on that node prevents it, except with state MASTER (keepalived.conf(5)).
        """
        preferred = max(self.priorities, key=lambda node: self.priorities[node])
        block = self.blocks[preferred]
        return block.one("nopreempt") is None or block.first("state") == "MASTER"


class Conf:
    """The files of all nodes, and the statements and notes that are made from them."""

    def __init__(self, files: Sequence[File], notes: Sequence[Note]) -> None:
        self.files = files
        self.names = Names()
        self.notes = list(notes)
        self.remainder = Remainder(KEEPALIVED)
        self.statements: list[str] = []
        self.places: dict[str, Place] = {}
        self.instances: dict[str, Instance] = {}
        for file in files:
            for block in file.root.all("vrrp_instance"):
                instance = self.instances.setdefault(block.text, Instance(block.text))
                if file.node in instance.blocks:
                    self.note(block.place, f"{block.whole} is there twice; the first one is taken, as keepalived does")
                    block.take()
                    continue
                instance.priorities[file.node] = int(block.first("priority") or DEFAULT_PRIORITY)
                instance.blocks[file.node] = block

    def note(self, place: Place, text: str) -> None:
        if all(note.text != text for note in self.notes):
            self.notes.append(Note(place, text))

    def say(self, name: str, place: Place, statement: str) -> None:
        """Add a statement, and store the line of the user's file that it comes from."""
        self.places[name] = place
        self.statements.append(statement)


def files_of(sources: Sequence[Source], includes: Includes, notes: list[Note]) -> Iterator[File]:
    """Yield the configuration of each node. A file with conditions belongs to all nodes that it names."""
    for number, source in enumerate(sources):
        if PurePath(source.name) in [PurePath(other.name) for other in sources[:number]]:
            raise NotUnderstoodError(f"{source.name}: this file is given twice; expected one file for each node")
    if len({source.text for source in sources}) == 1 and (named := nodes_of(sources[0])):
        for node in named:
            yield File(node, sources[0], _parsed(sources[0], includes, node, notes))
        return
    roots = []
    for source in sources:
        path, named = PurePath(source.name), nodes_of(source)
        node = next((name for name in (path.parent.name, path.stem) if name in named), "")
        if named and not node:
            raise NotUnderstoodError(
                f"{source.name}: has settings for @{', @'.join(named)}, but not which of them it is; "
                f"expected its name as that of its folder"
            )
        roots.append(_parsed(source, includes, node, notes))
    for node, source, root in zip(_node_names(sources, roots, notes), sources, roots, strict=True):
        yield File(node, source, root)


def _parsed(source: Source, includes: Includes, node: str, notes: list[Note]) -> Block:
    expansion = Expansion(includes, node)
    root = parse(source, expansion)
    notes += [note for note in (*expansion.notes, *without_invalid(root)) if note not in notes]
    return root


def _node_names(sources: Sequence[Source], roots: Sequence[Block], notes: list[Note]) -> list[str]:
    """Return the nodes' names from router_id.

    Many files have no router_id, or that of the manual on all nodes. Then the names come from the files' folders, or
    else from the file names.
    """
    paths = [PurePath(source.name) for source in sources]
    given = [_router_id(root) for root in roots]
    names = [_plain(name or f"node{number}") for number, name in enumerate(given, start=1)]
    if len(set(names)) == len(names) and (all(given) or len(names) == 1):
        return names
    for others in ([path.parent.name for path in paths], [path.stem for path in paths]):
        if all(others) and len(set(others)) == len(others):
            names = [_plain(name) for name in others]
            break
    else:
        names = [f"node{number}" for number in range(1, len(paths) + 1)]
    notes.append(
        Note(
            Place(str(paths[0])),
            f"the files do not have a router_id of its own for each node; here the nodes are called {', '.join(names)}",
        )
    )
    return names


def _router_id(root: Block) -> str:
    general = root.one("global_defs")
    return general.value("router_id", "lvs_id") if general is not None else ""


def _plain(name: str) -> str:
    """Return the text as a valid name for a node."""
    return re.sub(r"[^\w.-]+", "-", name, flags=re.ASCII).strip("-._")[:64] or "node1"


def per_node(values: Mapping[str, str], this_node: str) -> str:
    """Return one shell command for all nodes. If their files differ, it chooses the command by `this_node`."""
    if len(set(values.values())) <= 1:
        return next(iter(values.values()), "")
    cases = "; ".join(f"{node}) {value} ;;" for node, value in values.items() if value)
    return f"case {this_node} in {cases} esac".replace(";;; ", ";; ")
