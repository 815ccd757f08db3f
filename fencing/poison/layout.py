"""The format of a disk for poison pills, byte by byte. It is SBD's format, so that its commands and ours work on the
same disk.

    sector 0            the header: magic, version, number of slots, sector size, time-outs, a UUID
    sector 1 + 2 * N    slot N: the name of the node that owns it
    sector 2 + 2 * N    the mailbox of slot N: a message for that node, and who sent it

A sector is the smallest unit that the device writes at once, so no writer touches what another writes. Numbers are
big-endian. Names have up to 63 bytes, in small letters.

Vigil adds two things in bytes that SBD leaves zero. Each message has a number. The watcher of a slot's owner writes to
its own slot that it is alive, and the last number that it has read. So a test message can be answered while only
senders write to mailboxes. If the receiver cleared the mailbox, it could delete a pill that arrives at that moment.
"""

import struct
import uuid
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import Final

from fencing.poison.times import Times

MAGIC: Final = b"SBD_SBD_"
VERSION: Final = 2
MINOR: Final = 1
SLOTS: Final = 255
SECTOR: Final = 512
"""Size of the smallest sector. The header has the size for devices with larger ones."""
NAME_LIMIT: Final = 63
_HEADER: Final = struct.Struct(">8sBBxxIIIIIB16s")
_NAMED: Final = struct.Struct(">B64s")
_OURS_AT: Final = 256
_NUMBER: Final = struct.Struct(">8sQ")
_SIGN: Final = struct.Struct(">8sBQQQI")
_OUR_MAGIC: Final = b"VIGILPP1"


class FormatError(ValueError):
    """Raised if bytes do not have the expected format. The message describes their content."""


class Message(IntEnum):
    CLEAR = 0
    TEST = 1
    RESET = 2
    OFF = 3
    EXIT = 4
    CRASHDUMP = 5
    UNKNOWN = 255
    """Value for messages that only a newer SBD knows. It is never written."""

    @property
    def deadly(self) -> bool:
        return self in (Message.RESET, Message.OFF, Message.CRASHDUMP)


class State(StrEnum):
    """State that a slot's owner has written. UNKNOWN if SBD's own daemon runs, or if no watcher ever ran."""

    UNKNOWN = "unknown"
    WATCHING = "watching"
    STOPPED = "stopped"


_STATES: Final = tuple(State)


@dataclass(frozen=True, slots=True)
class Header:
    times: Times
    sector: int = SECTOR
    slots: int = SLOTS
    version: int = VERSION
    minor: int = MINOR
    identity: uuid.UUID = field(default_factory=uuid.uuid4)


@dataclass(frozen=True, slots=True)
class Sign:
    """Sign of life that the owner of a slot writes into it.

    `counter` grows with every write. `life` identifies the boot of the machine. `seen` is the number of the last
    message that was read. `watchdog_s` is the time-out of the node's running watchdog, or 0 if an older version
    watches.
    """

    state: State = State.UNKNOWN
    life: int = 0
    counter: int = 0
    seen: int = 0
    watchdog_s: int = 0


@dataclass(frozen=True, slots=True)
class Slot:
    name: str
    sign: Sign = field(default_factory=Sign)


@dataclass(frozen=True, slots=True)
class Mail:
    """A message in a mailbox. `number` is 0 if SBD's own commands wrote it."""

    message: Message = Message.CLEAR
    sender: str = ""
    number: int = 0


def size(sector: int, slots: int = SLOTS) -> int:
    """Return the number of bytes that the header, the slots and the mailboxes need."""
    return (1 + 2 * slots) * sector


def slot_sector(slot: int) -> int:
    return 1 + 2 * slot


def mail_sector(slot: int) -> int:
    return 2 + 2 * slot


def clean_name(name: str) -> str:
    """Return a node's name as it is stored on the disk, in small letters.

    Raise FormatError if it is empty or too long.
    """
    clean = name.strip().lower()
    if not clean or len(clean.encode()) > NAME_LIMIT:
        raise FormatError(f"the name {name!r} has {len(clean.encode())} bytes, expected 1 to {NAME_LIMIT}")
    return clean


def pack_header(header: Header) -> bytes:
    times = header.times
    packed = _HEADER.pack(
        *(MAGIC, header.version, header.slots, header.sector),
        *(times.watchdog_s, times.allocate_s, times.loop_s, times.msgwait_s),
        *(header.minor, header.identity.bytes),
    )
    return packed.ljust(header.sector, b"\0")


def unpack_header(data: bytes) -> Header:
    magic, version, slots, sector, watchdog, allocate, loop, msgwait, minor, identity = _HEADER.unpack_from(data)
    if magic != MAGIC:
        raise FormatError("there is no SBD header")
    if version != VERSION:
        raise FormatError(f"the SBD header has version {version}, expected {VERSION}")
    if sector < SECTOR or sector & (sector - 1) or not slots:
        raise FormatError(f"the SBD header names {slots} slots and sectors of {sector} bytes")
    times = Times(watchdog_s=watchdog, allocate_s=allocate, loop_s=loop, msgwait_s=msgwait)
    return Header(times, sector, slots, version, minor, uuid.UUID(bytes=identity))


def pack_slot(slot: Slot, sector: int) -> bytes:
    sign = slot.sign
    data = _NAMED.pack(1, slot.name.encode())
    if sign.state is not State.UNKNOWN:
        ours = _SIGN.pack(_OUR_MAGIC, _STATES.index(sign.state), sign.life, sign.counter, sign.seen, sign.watchdog_s)
        data = data.ljust(_OURS_AT, b"\0") + ours
    return data.ljust(sector, b"\0")


def unpack_slot(data: bytes) -> Slot | None:
    """Return the slot in a sector; None when it is free."""
    used, name = _NAMED.unpack_from(data)
    if not used:
        return None
    magic, state, life, counter, seen, watchdog_s = _SIGN.unpack_from(data, _OURS_AT)
    known = magic == _OUR_MAGIC and state < len(_STATES)
    return Slot(_text(name), Sign(_STATES[state], life, counter, seen, watchdog_s) if known else Sign())


def pack_mail(mail: Mail, sector: int) -> bytes:
    data = _NAMED.pack(mail.message, mail.sender.encode()[:NAME_LIMIT])
    if mail.number:
        data = data.ljust(_OURS_AT, b"\0") + _NUMBER.pack(_OUR_MAGIC, mail.number)
    return data.ljust(sector, b"\0")


def unpack_mail(data: bytes) -> Mail:
    code, sender = _NAMED.unpack_from(data)
    message = Message(code) if code in frozenset(Message) else Message.UNKNOWN
    magic, number = _NUMBER.unpack_from(data, _OURS_AT)
    return Mail(message, _text(sender), number if magic == _OUR_MAGIC else 0)


def _text(name: bytes) -> str:
    return name.partition(b"\0")[0].decode("utf-8", "replace")
