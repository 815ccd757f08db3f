"""Decides when a node's watcher feeds the watchdog, and which messages it obeys. No I/O here.

Each disk has its own loop of reads. The watchdog is fed when enough disks were read since the last feeding, by reads
that *began* after it. So the watchdog of a node that cannot see its pills is not fed (`fencing.poison.times` derives
the consequences). The watcher must read one disk of one or two, and two of three. A sender must write a pill to one
disk of one, and to two of two or three. So both sets always have a disk in common.

A pill on any disk is obeyed at once. After that, the watchdog is not fed any more, even if obeying fails.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from fencing.poison.layout import Mail, Message

MAX_DISKS: Final = 3
TO_READ: Final = {1: 1, 2: 1, 3: 2}
"""Number of disks that a node must be able to read, by the number of all disks."""
TO_WRITE: Final = {1: 1, 2: 2, 3: 2}
"""Number of disks that a pill must be written to, by the number of all disks."""


@dataclass(frozen=True, slots=True)
class Feed:
    pass


@dataclass(frozen=True, slots=True)
class Obey:
    """Obey a message at once. No further effects follow."""

    message: Message
    sender: str


@dataclass(frozen=True, slots=True)
class Say:
    text: str
    trouble: bool = False


Effect = Feed | Obey | Say


class WatcherCore:
    """Decides when to feed the watchdog, and which messages to obey.

    Times are monotonic milliseconds. `mail` has the messages from before the start, which are not obeyed.
    """

    def __init__(self, disks: Sequence[str], mail: dict[str, Mail], now_ms: int) -> None:
        self.over = False
        self._needed = TO_READ[len(disks)]
        self._disks = tuple(disks)
        self._read_ms: dict[str, int] = {}
        self._mail = dict(mail)
        self._trouble: dict[str, str] = {}
        self._fed_ms = now_ms

    @property
    def troubles(self) -> dict[str, str]:
        """Reasons why disks cannot be read, by path."""
        return dict(self._trouble)

    def read(self, disk: str, began_ms: int, mail: Mail, now_ms: int) -> list[Effect]:
        """Handle the content of a mailbox. `began_ms`: start of the read."""
        if self.over:
            return []
        effects: list[Effect] = []
        if self._trouble.pop(disk, None) is not None:
            effects.append(Say(f"{disk} can be read again"))
        if mail != self._mail.get(disk, Mail()):
            self._mail[disk] = mail
            effects += self._take(disk, mail)
            if self.over:
                return effects
        self._read_ms[disk] = began_ms
        if sum(began >= self._fed_ms for began in self._read_ms.values()) >= self._needed:
            self._fed_ms = now_ms
            effects.append(Feed())
        return effects

    def failed(self, disk: str, why: str) -> list[Effect]:
        """Handle a failed read of a disk."""
        if self.over or self._trouble.get(disk) == why:
            return []
        self._trouble[disk] = why
        left = len(self._disks) - len(self._trouble)
        if left >= self._needed:
            return [Say(f"{why}; {left} of {len(self._disks)} disks are left, and {self._needed} must be", True)]
        return [Say(f"{why}: this node cannot see its pills any more, and is reset unless that changes in time", True)]

    def _take(self, disk: str, mail: Mail) -> list[Effect]:
        sender = mail.sender or "nobody"
        if mail.message is Message.CLEAR:
            return []
        if mail.message is Message.TEST:
            return [Say(f"test message from {sender} on {disk}")]
        if mail.message is Message.UNKNOWN:
            return [Say(f"{sender} has sent something on {disk} that is not understood here", True)]
        self.over = True
        return [Say(f"{mail.message.name.lower()} from {sender} on {disk}", True), Obey(mail.message, sender)]
