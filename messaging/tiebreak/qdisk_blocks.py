"""Reads and writes the blocks of a quorum disk.

    block 0              the label: the cluster of this disk; written once, by `crm cluster mkqdisk`
    block ID             the state of node ID; only that node ever writes it
    block 255 + ID       the mark against node ID; the master writes it when it continues without that node

Every block has 4096 bytes, so it is aligned on every disk. It begins with a magic number, the length of its text and
the CRC-32 of its text. The text is JSON, so that `strings` can show it. It fits into the first 512 bytes, the smallest
unit that disks write at once. If a block is only partly written nevertheless, its checksum is wrong.
"""

import json
import struct
import zlib
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from typing import Any

BLOCK_SIZE = 4096
MAX_NODE_ID = 255
"""Part of the disk's format: the places of the blocks depend on it. So it does not follow `messaging.types`."""
BLOCKS = 1 + 2 * MAX_NODE_ID
DISK_SIZE = BLOCKS * BLOCK_SIZE
VERSION = 1
EMPTY = bytes(BLOCK_SIZE)
LABEL_BLOCK = 0
REMEMBERED_BLOCKS = 64
"""Size of the caches for decoded states and marks. A block that stays the same is decoded only once."""
_HEADER = struct.Struct(">8sHI")
_MAGIC = b"VIGILQD1"


class Claim(StrEnum):
    """The claim of a node to be master. A bid is a claim that has not been compared with the others' yet."""

    NONE = "none"
    BID = "bid"
    MASTER = "master"


@dataclass(frozen=True, slots=True)
class Label:
    cluster: str
    uuid: str
    label: str
    block_size: int = BLOCK_SIZE
    version: int = VERSION


@dataclass(frozen=True, slots=True)
class State:
    """A node's state on the disk. `counter` grows with every write and shows that the node is alive, without comparing
    clocks.

    `able`: the node would bid if there were no master. `uuid` is that of the label, so that states from an earlier use
    of the disk are ignored.
    """

    uuid: str
    node_id: int
    name: str
    incarnation: int
    counter: int
    claim: Claim
    able: bool
    view: int
    members: tuple[int, ...]
    quorate: bool


@dataclass(frozen=True, slots=True)
class Mark:
    """A mark on the disk against a node. Since view `view`, the master `by` has continued without this incarnation of
    the node.
    """

    uuid: str
    node_id: int
    incarnation: int
    by: int
    by_name: str
    by_incarnation: int
    view: int


def state_block(node_id: int) -> int:
    return node_id


def mark_block(node_id: int) -> int:
    return MAX_NODE_ID + node_id


def pack(content: Label | State | Mark) -> bytes:
    """Return the block for this content."""
    text = json.dumps({name: getattr(content, name) for name in content.__slots__}, separators=(",", ":")).encode()
    return (_HEADER.pack(_MAGIC, len(text), zlib.crc32(text)) + text).ljust(BLOCK_SIZE, b"\0")


def is_ours(block: bytes) -> bool:
    """Return whether a node has written this block. Nodes write once more after their disk was wiped."""
    return block.startswith(_MAGIC)


def _unpack(block: bytes) -> dict[str, Any] | None:
    magic, length, checksum = _HEADER.unpack_from(block)
    text = block[_HEADER.size : _HEADER.size + length]
    if magic != _MAGIC or len(text) != length or zlib.crc32(text) != checksum:
        return None
    document = json.loads(text)
    return document if isinstance(document, dict) else None


@lru_cache(2)
def unpack_label(block: bytes) -> Label | None:
    """Read a label. Return None if the block has none."""
    try:
        document = _unpack(block)
        return Label(**document) if document else None
    except TypeError, ValueError:
        return None


@lru_cache(REMEMBERED_BLOCKS)
def unpack_state(block: bytes, uuid: str, node_id: int) -> State | None:
    """Read the state of a node. Return None if the block has no state of this node on this disk."""
    try:
        document = _unpack(block)
        if not document or document.get("uuid") != uuid or document.get("node_id") != node_id:
            return None
        members = tuple(document.pop("members"))
        return State(**{**document, "claim": Claim(document["claim"])}, members=members)
    except KeyError, TypeError, ValueError:
        return None


@lru_cache(REMEMBERED_BLOCKS)
def unpack_mark(block: bytes, uuid: str, node_id: int) -> Mark | None:
    """Read the mark against a node. Return None if there is none."""
    try:
        document = _unpack(block)
        if not document or document.get("uuid") != uuid or document.get("node_id") != node_id:
            return None
        return Mark(**document)
    except TypeError, ValueError:
        return None
