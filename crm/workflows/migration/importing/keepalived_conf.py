"""Reads the keepalived.conf of each node, and collects the result of their translation.

One file may be for several nodes, with conditions (`@lb1 priority 100`). It is read once for each node name in them.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import PurePath
from typing import Final

from agents.network.vrrp.settings import OWNER, scoped
from crm.workflows.migration.importing.blocks import Block, parse
from crm.workflows.migration.importing.expand import Expansion, Includes, nodes_of
from crm.workflows.migration.importing.invalid import without_invalid
from crm.workflows.migration.importing.keywords import Remainder
from crm.workflows.migration.importing.result import Names, Note, NotUnderstoodError, Place, Source, is_address, pairs
from crm.workflows.migration.importing.tables.keepalived import KEEPALIVED

DEFAULT_PRIORITY: Final = 100
ADDRESS_LISTS: Final = ("virtual_ipaddress", "virtual_ipaddress_excluded")
INTERFACE: Final = re.compile(r"[\w.@:-]+")


@dataclass(frozen=True, slots=True)
class File:
    """A configuration file as one node reads it."""

    node: str
    source: Source
    root: Block


@dataclass(slots=True, eq=False)
class Instance:
    """A virtual router, with its `vrrp_instance` from the file of each node. `name` is that in the first file."""

    name: str
    blocks: dict[str, Block] = field(default_factory=dict)
    priorities: dict[str, int] = field(default_factory=dict)

    @property
    def block(self) -> Block:
        """The instance's block from the first file. The other files have nearly the same block."""
        return next(iter(self.blocks.values()))

    def preempts(self, node: str) -> bool:
        """Return whether the node takes the addresses from one with a lower priority."""
        block = self.blocks[node]
        state = block.first("state")
        return block.one("nopreempt") is None or state == "MASTER" or self.priorities[node] == OWNER

    def delay_s(self, node: str) -> float:
        """Return how long the node waits before it preempts."""
        block = self.blocks[node]
        given = float(block.first("preempt_delay") or 0)
        return (
            given if self.preempts(node) and block.first("state") != "MASTER" and self.priorities[node] != OWNER else 0
        )


@dataclass(slots=True)
class Unit:
    """Instances that move together: one alone, or those of a sync group. `groups` has its block by node."""

    title: str
    instances: list[Instance]
    groups: dict[str, Block] = field(default_factory=dict)

    @property
    def place(self) -> Place:
        return self.instances[0].block.place

    @property
    def priorities(self) -> dict[str, int]:
        """The priority of each node that has one of the instances."""
        nodes = dict.fromkeys(node for each in self.instances for node in each.blocks)
        return {node: min(each.priorities[node] for each in self.on(node)) for node in nodes}

    def on(self, node: str) -> list[Instance]:
        """Return the instances that the node's file has."""
        return [each for each in self.instances if node in each.blocks]


class Conf:
    """The files of all nodes, and the statements and notes that are made from them."""

    def __init__(self, files: Sequence[File], notes: Sequence[Note]) -> None:
        self.files = files
        self.names = Names()
        self.notes = list(notes)
        self.remainder = Remainder(KEEPALIVED)
        self.statements: list[str] = []
        self.places: dict[str, Place] = {}
        self.instances: list[Instance] = []
        for file in files:
            for block in file.root.all("vrrp_instance"):
                if self.instance(file.node, block.text):
                    self.note(block.place, f"{block.whole} is there twice; the first one is taken, as keepalived does")
                    block.take()
                    continue
                instance = self._router_of(file.node, block)
                instance.priorities[file.node] = int(block.first("priority") or DEFAULT_PRIORITY)
                instance.blocks[file.node] = block

    def instance(self, node: str, name: str) -> Instance | None:
        """Return the instance that has this name in the node's file."""
        return next((each for each in self.instances if node in each.blocks and each.blocks[node].text == name), None)

    def _router_of(self, node: str, block: Block) -> Instance:
        """Return the instance of the other files that is the same virtual router, or a new one."""
        same = [each for each in self.instances if node not in each.blocks and any(_likeness(each.block, block))]
        if not same:
            self.instances.append(Instance(block.text))
        return max(same, key=lambda each: _likeness(each.block, block), default=self.instances[-1])

    def root(self, node: str) -> Block:
        """Return the node's whole configuration."""
        return next(file.root for file in self.files if file.node == node)

    def note(self, place: Place, text: str, *, unread: bool = False) -> None:
        if all(note.text != text for note in self.notes):
            self.notes.append(Note(place, text, unread=unread))

    def say(self, name: str, place: Place, statement: str) -> None:
        """Add a statement, and store the line of the user's file that it comes from."""
        self.places[name] = place
        self.statements.append(statement)


def _likeness(one: Block, other: Block) -> tuple[bool, bool]:
    """Return whether the instances of two files share an address, and whether they have the same router id.

    A name means something only in its file. An id means something only in its network and address family (RFC 9568).
    """

    def values(block: Block, keyword: str) -> list[tuple[str, ...]]:
        return [line.words[:1] for line in block.inside if line.name == keyword]

    ours, theirs = ([line.name.partition("/")[0].lower() for line in address_lines(each)] for each in (one, other))
    number = values(one, "virtual_router_id")
    family = len({":" in address for address in ours[:1] + theirs[:1]}) <= 1
    network = values(one, "interface") == values(other, "interface") or not (ours or theirs)
    near = one.text == other.text or (bool(number) and network)
    return bool(set(ours) & set(theirs)), number == values(other, "virtual_router_id") and family and near


def address_lines(instance: Block) -> list[Block]:
    """Return the lines with the addresses of an instance."""
    return [line for addresses in instance.all(*ADDRESS_LISTS) for line in addresses.inside]


def speaks_ipv6(instance: Block) -> bool:
    """Return whether an instance sends its advertisements over IPv6. Its first address decides."""
    advertised = [line for each in instance.all("virtual_ipaddress") for line in each.inside] or address_lines(instance)
    return bool(advertised) and ":" in advertised[0].name


def device(address: Block) -> str:
    """Return the interface in the line of an address; empty if it has none."""
    words = address.words
    return words[words.index("dev") + 1] if "dev" in words[:-1] else ""


def located(root: Block, instance: Block, line: Block) -> str:
    """Return the address of a line. A link-local one that the file repeats gets its interface: fe80::1%eth0."""
    address, nic = line.name.partition("/")[0], (device(line) or instance.first("interface")).partition(":")[0]
    if not is_address(address) or not INTERFACE.fullmatch(nic):
        return address
    own = ip_address(address)
    if scoped(own, nic) == own:
        return address
    others = (each.name.partition("/")[0] for block in root.all("vrrp_instance") for each in address_lines(block))
    return f"{address}%{nic}" if sum(is_address(each) and ip_address(each) == own for each in others) > 1 else address


def files_of(sources: Sequence[Source], includes: Includes, notes: list[Note]) -> Iterator[File]:
    """Yield the configuration of each node. A file with conditions belongs to all nodes that it names."""
    for number, source in enumerate(sources):
        if PurePath(source.name) in [PurePath(other.name) for other in sources[:number]]:
            raise NotUnderstoodError(f"{source.name}: this file is given twice; expected one file for each node")
    if len({source.text for source in sources}) == 1 and (named := nodes_of(sources[0])):
        for node in named:
            yield File(node, sources[0], parsed(sources[0], includes, node, notes))
        return
    roots = []
    found = [_node_in_path(source) for source in sources]
    for source, node in zip(sources, found, strict=True):
        # A file whose conditions name only the nodes of other files is that of a further node.
        if not node and not set(named := nodes_of(source)) <= set(found):
            raise NotUnderstoodError(
                f"{source.name}: has settings for @{', @'.join(named)}, but does not say for which node it is; "
                f"put each node's file into a folder that has the name of the node"
            )
        roots.append(parsed(source, includes, node, notes))
    for node, source, root in zip(_node_names(sources, roots, notes), sources, roots, strict=True):
        yield File(node, source, root)


def parsed(source: Source, includes: Includes, node: str, notes: list[Note]) -> Block:
    """Return a file as this node reads it, and add to `notes`."""
    expansion = Expansion(includes, node)
    root = parse(source, expansion)
    notes += [note for note in (*expansion.notes, *without_invalid(root)) if note not in notes]
    return root


def _node_in_path(source: Source) -> str:
    """Return the node that both the file's conditions and its path name; "" if there is none."""
    path, named = PurePath(source.name), nodes_of(source)
    return next((name for name in (path.parent.name, path.stem) if name in named), "")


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


def per_node(commands: Mapping[str, str]) -> str:
    """Return one shell command for all nodes. If their files differ, it chooses the command by the node's name."""
    if len(set(commands.values())) <= 1:
        return next(iter(commands.values()), "")
    cases = " ".join(f"{node}) {command} ;;" for node, command in commands.items() if command)
    return f"case $OCF_RESKEY_CRM_meta_on_node in {cases} esac"


def split_parameters(by_node: Mapping[str, Mapping[str, str]]) -> tuple[dict[str, str], str]:
    """Return the parameters that all nodes share, and the end of a statement with a rule for the rest of each node."""
    first = next(iter(by_node.values()))
    shared = {key: value for key, value in first.items() if all(each.get(key) == value for each in by_node.values())}
    own = {node: pairs({key: each[key] for key in each if key not in shared}) for node, each in by_node.items()}
    return shared, "".join(f" \\\n    params rule #uname eq {node} {text}" for node, text in own.items() if text)
