"""Decides before each feeding of the watchdog whether this node may continue. No I/O.

A watchdog resets the node if it was not fed for `timeout_ms`. So a node that hangs, or that must not continue, ends
without the help of others. The others can rely on this if they cannot fence the node in another way.

At first, the node is always fed. This changes when it has been in a quorate view with its crm in the group. From then
on it is *committed*. A restarted daemon finds this in RUN_DIR. A committed node is fed only under these conditions:

- With `on_quorum_loss = "reset"`: its view has quorum, and so have the nodes that it hears *now*. The second condition
  limits the time: the failure detector notices a loss within deadtime, however long an agreement takes.
- With `on_crm_loss = "reset"`: its crm reports that it is well. It may be missing for half of the timeout, because it
  is restarted at once.
- With `on_disk_loss = "reset"`: the node can read and write the quorum disk.
- Nobody has ordered the reset. An eviction on the quorum disk, or a member that fences this node, ends the feeding for
  good, also after a restart of the daemon.

After a crm has left cleanly, its resources have moved, so the node is not committed any more. The end of messaging then
stops the device (`may_stop`). From the crm's goodbye on, the others do not rely on this watchdog.

**When the others may assume that a lost node has reset itself** (`presumed_ms`, counted from the moment when it was
declared dead): the node notices that it is cut off within a deadtime and two keepalives after the last heartbeat that
it heard. A missing crm is noticed within its grace time. The node may have been stopped before it read that heartbeat,
but for less than a timeout, or it would have been reset. The same can happen between the check and the feeding. The
reset follows one timeout after the last feeding. The sum is `3 * timeout + deadtime + 2 * keepalive`. The kernel feeds
the device once more when the daemon dies. The sum covers this together with one of the two pauses, but not with both.

The sum is only valid under three conditions: two sides can never have quorum at the same time (majority, quorum disk,
arbiter; not `two_node` or ping). The loss of quorum and of the crm reset the node. The last heartbeat of the node said
that its watchdog is active.
"""

from dataclasses import dataclass
from enum import StrEnum

from messaging.config import MessagingConfig, TieBreakerType, WatchdogConfig

FEEDINGS = 5
"""Feedings in one timeout, while all is well."""

GRACE_PARTS = 2
"""A crm may be missing for the timeout divided by this number."""


class Loss(StrEnum):
    """The reaction to a loss, as `on_..._loss` in vigil.toml sets it."""

    IGNORE = "ignore"
    RESET = "reset"


@dataclass(frozen=True, slots=True)
class Health:
    """This node's state at the time when the device is to be fed.

    `quorate` is about the installed view, and about the nodes that are heard now. `in_group`: the crm is attached and
    healthy, and it is in the view's group. `attached`: the crm is attached at all. `departed`: the last crm left
    cleanly.
    """

    quorate: bool
    in_group: bool
    attached: bool
    departed: bool = False
    disk: bool = True


@dataclass(frozen=True, slots=True)
class Feed:
    pass


@dataclass(frozen=True, slots=True)
class Commit:
    """A record to write to RUN_DIR before later effects. `ordered`: never feed the device again, not even after a
    restart.
    """

    committed: bool
    ordered: str = ""


@dataclass(frozen=True, slots=True)
class Say:
    text: str
    trouble: bool = False


Effect = Feed | Commit | Say


def presumed_ms(config: MessagingConfig) -> int:
    """Return after how many milliseconds the others may assume that a lost node has reset itself. 0: never."""
    watchdog, quorum = config.watchdog, config.quorum
    shared = quorum.ignore or quorum.two_node or quorum.tie_breaker.kind is TieBreakerType.PING
    shared = shared or not quorum.tie_breaker.master_wins
    resets = watchdog.on_quorum_loss == Loss.RESET and watchdog.on_crm_loss == Loss.RESET
    if not watchdog.device or shared or not resets:
        return 0
    return 3 * watchdog.timeout_ms + config.timers.deadtime_ms + 2 * config.timers.keepalive_ms


class WatchdogCore:
    """Decides before each feeding of the watchdog whether this node may continue.

    Call `look` every `interval_ms`. `watched` is the value for the heartbeats.
    """

    def __init__(self, rules: WatchdogConfig, committed: bool, ordered: str = "") -> None:
        self.interval_ms = max(1, rules.timeout_ms // FEEDINGS)
        self.committed = committed
        self.ordered = ordered
        self.hungry = ""
        self._rules = rules
        self._grace_ms = rules.timeout_ms // GRACE_PARTS
        self._crm_missing_ms: int | None = None

    def fit(self, timeout_ms: int) -> None:
        """Adapt to the device's real timeout. If it is shorter than requested, check and feed more often."""
        self.interval_ms = max(1, timeout_ms // FEEDINGS)
        self._grace_ms = timeout_ms // GRACE_PARTS

    @property
    def watched(self) -> bool:
        """True if the other nodes may rely on this watchdog."""
        return self.committed

    def order(self, why: str) -> list[Effect]:
        """Never feed the device again, so that it resets this node."""
        if self.ordered:
            return []
        self.ordered = why
        return [Commit(True, why), Say(f"this node is not fed any more and will be reset: {why}", True)]

    def may_stop(self, health: Health, *, goodbye: bool, relied_on: bool) -> bool:
        """Return whether the device may be stopped, because messaging ends.

        `goodbye`: messaging has left on purpose. That alone stops no resource. So the device goes on if the others
        assume a reset of this node (`relied_on`), unless the crm has left cleanly, too.
        """
        if self.ordered:
            return False
        return not self.committed or health.departed or (goodbye and not relied_on)

    def look(self, health: Health, now_ms: int) -> list[Effect]:
        """Decide whether to feed the device now. The effects feed it, or say why not."""
        effects: list[Effect] = []
        if health.departed and self.committed and not self.ordered:
            self.committed = False
            effects.append(Commit(False))
        elif health.quorate and health.in_group and not self.committed:
            self.committed = True
            effects.append(Commit(True))
        why = self._why_not(health, now_ms)
        if why != self.hungry:
            self.hungry = why
            text = f"the watchdog is not fed: {why}" if why else "the watchdog is fed again"
            effects.append(Say(text, bool(why)))
        return effects if why else [*effects, Feed()]

    def _why_not(self, health: Health, now_ms: int) -> str:
        """Return the reason not to feed the device; empty if there is none."""
        if health.attached and health.in_group:
            self._crm_missing_ms = None
        elif self._crm_missing_ms is None:
            self._crm_missing_ms = now_ms
        if self.ordered:
            return self.ordered
        if not self.committed:
            return ""
        if self._rules.on_quorum_loss == Loss.RESET and not health.quorate:
            return "this node has no quorum"
        if self._rules.on_disk_loss == Loss.RESET and not health.disk:
            return "the quorum disk is lost"
        missing_ms = 0 if self._crm_missing_ms is None else now_ms - self._crm_missing_ms
        if self._rules.on_crm_loss == Loss.RESET and missing_ms > self._grace_ms:
            return "the crm of this node is not there"
        return ""
