"""Decides whether this side of a split still has its network, before it fences the other side. No I/O.

When a cluster breaks into two halves, both may be allowed to continue, and the first one to fence wins. The half whose
own cable is cut must not win, because the clients are on the other side. *Witnesses* are addresses outside the cluster
that this node can normally reach, above all the gateway (`messaging.links.witness_probe`). With the ping tie-breaker,
they are its targets. A *look* asks all of them now.

1. Before half of the cluster claims quorum, it looks, unless it has looked within the last deadtime. No node counts as
   dead before a deadtime of silence. So that earlier look also came after the event that separated the halves.
2. If no witness answers, the node is *cut off*. A half in which all nodes are cut off has no quorum: it fences nobody
   and waits.
3. If a node was cut off and sees a witness again, it waits a little before this counts. After the restart of a switch,
   the other nodes return at different times, and must be heard before they can count as dead.
4. If no node sees a witness while all nodes are together, the witnesses are out of order. They prove nothing until one
   answers again. Only time in which all nodes heard each other counts. So witnesses that fall silent together with a
   node still show that this side is cut off.
5. Without witnesses, the state of the links counts. But the cable between two nodes also goes down when the other node
   is switched off, and witnesses may have been switched off as well. So these two signs only make a node wait for some
   seconds. If there is another half, it fences this node in that time (`messaging.links.witness_probe`). Without any
   sign, the node behaves as if it had not looked.

A half that has quorum keeps it, whatever happens to its network later, because the other half was fenced. `Node` takes
care of that.
"""

from enum import StrEnum

LOOK_PARTS = 8
"""A look takes at most the deadtime divided by this number, so that it ends before a node counts as dead."""

LEAST_LOOK_MS = 40
SETTLE_DEADTIMES = 3
LEAST_SETTLE_MS = 5000
"""Least time before a witness that answers again counts. The ports of a switch come up some seconds apart."""


class Finding(StrEnum):
    """The result of the last check of the witnesses.

    `UNKNOWN`: there is nothing to check. `LINKED`: there are no witnesses, but the links are up.
    """

    UNKNOWN = "unknown"
    LINKED = "linked"
    SEES = "sees"
    BLIND = "blind"


def look_ms(deadtime_ms: int) -> int:
    """Return how long witnesses have to answer."""
    return max(LEAST_LOOK_MS, deadtime_ms // LOOK_PARTS)


class NetworkState:
    """This node's knowledge of whether its side still has the network. `due_ms` is when to call `expire`."""

    def __init__(self, deadtime_ms: int, limit_ms: int) -> None:
        self.word = Finding.UNKNOWN
        self.cut_off = False
        self.due_ms: int | None = None
        self.retime(deadtime_ms, limit_ms)
        self._asked_ms: int | None = None
        self._looked_ms: int | None = None
        """Time at which the last complete look began."""
        self._back_ms: int | None = None
        """Time since which a witness answers again. Not set once the answer counts."""
        self._common_ms: int | None = None
        """Time since which no node sees a witness although all nodes are together."""
        self._silent_ms = 0
        """Time for which the quietest of the other nodes has been silent. The nodes may have been apart for so long."""
        self._void = False
        self._presumed = False
        """True if this node counts as cut off only because a look did not end in time."""

    def retime(self, deadtime_ms: int, limit_ms: int) -> None:
        """Use other limits from now on. `limit_ms`: how long a look may take."""
        self._deadtime_ms = deadtime_ms
        self._settle_ms = max(LEAST_SETTLE_MS, SETTLE_DEADTIMES * deadtime_ms)
        self._limit_ms = limit_ms

    @property
    def looking(self) -> bool:
        """True while the witnesses are being asked."""
        return self._asked_ms is not None

    @property
    def out_of_order(self) -> bool:
        """True if the witnesses prove nothing: no node saw them while all were together, or the operator overruled
        them.
        """
        return self._void

    def look(self, now_ms: int) -> bool:
        """Note that a node is late or gone. Return whether to ask the witnesses now."""
        self._common_ms = None  # the nodes may not be together any more
        if self.word is Finding.UNKNOWN or self._asked_ms is not None:
            return False
        self._asked_ms = now_ms
        self._set_due()
        return True

    def fresh(self, now_ms: int) -> bool:
        """Return whether the last look at the witnesses is recent enough to judge a split."""
        return self._asked_ms is None and self._looked_ms is not None and now_ms - self._looked_ms < self._deadtime_ms

    def found(self, word: Finding, now_ms: int, *, whole: bool) -> None:
        """Store the result of a look, or a change that the probe has noticed. `whole`: all nodes are together."""
        self._looked_ms, self._asked_ms = (now_ms if self._asked_ms is None else self._asked_ms), None
        self.word = word
        if word is Finding.UNKNOWN:
            self._void, self._common_ms = False, None
        if word in (Finding.UNKNOWN, Finding.BLIND):
            self._back_ms = None
            self.cut_off = word is Finding.BLIND and not self._void
        else:
            self._void, self._common_ms = False, None
            if whole or self._presumed or not self.cut_off:
                self.cut_off, self._back_ms = False, None
            elif self._back_ms is None:
                self._back_ms = now_ms
        self._presumed = False
        self._set_due()

    def compare(self, now_ms: int, *, whole: bool, all_blind: bool) -> None:
        """Check whether the witnesses are out of order.

        `whole`: all nodes are together. `all_blind`: no node reaches a witness.
        """
        if whole and not all_blind and self._void:
            self._void, self.cut_off = False, self.word is Finding.BLIND
        if not (whole and all_blind) or self._void:
            self._common_ms = None
        elif self._common_ms is None:
            self._common_ms = now_ms
        self._set_due()

    def overrule(self) -> None:
        """Ignore the witnesses, because an operator has confirmed that the other nodes are off."""
        self._void, self.cut_off, self._back_ms = True, False, None
        self._set_due()

    def expire(self, now_ms: int, silent_ms: int = 0) -> None:
        """Apply the time limits for a look without an answer, for a witness that answers again, and for witnesses that
        no node reaches.

        `silent_ms`: how long the quietest of the other nodes has been silent.
        """
        self._silent_ms = silent_ms
        if self._asked_ms is not None and now_ms >= self._asked_ms + self._limit_ms:
            known = self.cut_off
            self.found(Finding.BLIND, now_ms, whole=False)
            self._presumed = not known
        if self._back_ms is not None and now_ms >= self._back_ms + self._settle_ms:
            self.cut_off, self._back_ms = False, None
        if self._common_ms is not None and now_ms >= self._common_ms + self._deadtime_ms + silent_ms:
            self._void, self.cut_off, self._common_ms = True, False, None
        self._set_due()

    def _set_due(self) -> None:
        moments = (
            (self._asked_ms, self._limit_ms),
            (self._back_ms, self._settle_ms),
            (self._common_ms, self._deadtime_ms + self._silent_ms),
        )
        self.due_ms = min((since + span for since, span in moments if since is not None), default=None)
