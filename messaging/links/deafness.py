"""Decides whether this node is *deaf*: its firewall lets ARP through, but drops all that clients send. No I/O.

The sign is a witness that answers ARP, and has stopped answering pings. But the witness may have begun to drop pings.
So the sign alone counts only for a short time, in which a healthy half usually fences this node.

After that time, the machines of the other members decide:

- If one of them answers over IP, the firewall lets packets through. The witness's pings then prove nothing any more.
- If one answers ARP and nothing else, it is alive, and this node cannot hear it. The deafness lasts as long as that
  does. The other half may be unable to win, for example without its quorum disk, but it is the better one.
- If none answers ARP, they are off or unplugged, and no node is better than this one. They are asked again later.
"""

from enum import Enum, auto


class Contact(Enum):
    """How the machines of the other members answer."""

    IP = auto()
    ONLY_ARP = auto()
    NONE = auto()
    UNKNOWN = auto()
    """They are behind routers, so ARP cannot reach them."""


class Deafness:
    """`grace_s`: the time for which lost pings count without further evidence."""

    def __init__(self, grace_s: float) -> None:
        self.grace_s = grace_s
        self.is_deaf = self._is_proven = False
        self._pinged = ""
        """The last witness that has answered a ping."""
        self._since_s: float | None = None

    def expects_answer(self, witness: str) -> bool:
        return witness == self._pinged

    def on_answer(self, witness: str) -> None:
        self._pinged, self._since_s = witness, None
        self.is_deaf = self._is_proven = False

    def on_silence(self, witness: str, now_s: float) -> bool:
        """Note that a witness has answered ARP, but no ping. Return whether the deafness begins with that."""
        begins = self.expects_answer(witness) and self._since_s is None
        if begins:
            self._since_s, self.is_deaf = now_s, True
        return begins

    def needs_contact(self, now_s: float) -> bool:
        """Return whether the members are to be asked."""
        return self._since_s is not None and now_s - self._since_s > self.grace_s

    def on_contact(self, contact: Contact) -> bool:
        """Take the members' answers. Return whether they have just begun to prove the deafness."""
        was_proven, self.is_deaf = self._is_proven, contact is Contact.ONLY_ARP
        self._is_proven = self.is_deaf
        if contact in (Contact.IP, Contact.UNKNOWN):
            self._pinged, self._since_s = "", None
        return self._is_proven and not was_proven
