"""The state machine of VRRP (RFC 9568 6.4) for instances whose addresses move together. It has no I/O.

Theory of operation. The cluster starts and stops the addresses, so the RFC's steps between backup and master have a
state in between:

* READY has won the election, and is silent until the addresses are there. A master with a lower priority serves
  meanwhile. It goes on serving if the cluster never starts them.
* LEAVING has resigned with priority 0, and serves until another router advertises.

While keepalived runs on the same machine, the router is silent and only reports what keepalived does. When that
process has gone, the router continues in its state. Times are monotonic milliseconds.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from agents.common.net.local_addresses import Address
from agents.network.vrrp.packet import Advert
from agents.network.vrrp.settings import OWNER, Instance

GROUP_START_MS: Final = 2000
"""How long a router with only some of its addresses waits for the rest before it advertises."""
FAREWELLS_MS: Final = (0, 100, 300)
"""When a replaced master advertises the lowest priority, counted from the stop of its addresses.

It has answered clients until then, so switches and neighbours may point to it. The new master replies to a lower
priority with an advertisement and announcements.
"""


class State(StrEnum):
    """The values of the node attribute."""

    BACKUP = "backup"
    READY = "ready"
    MASTER = "master"
    LEAVING = "leaving"
    KEEPALIVED_BACKUP = "keepalived-backup"
    KEEPALIVED_MASTER = "keepalived-master"


BANNED: Final = (State.BACKUP, State.KEEPALIVED_BACKUP)
PREFERRED: Final = (State.READY, State.MASTER, State.KEEPALIVED_MASTER)
BESIDE_KEEPALIVED: Final = (State.KEEPALIVED_BACKUP, State.KEEPALIVED_MASTER)


@dataclass(frozen=True, slots=True)
class Facts:
    """What the machine shows. `weight`: what its checks add to the priority; None for a fault."""

    has_any: bool = False
    has_all: bool = False
    weight: int | None = 0
    keepalived: bool = False
    leaving: bool = False


@dataclass(frozen=True, slots=True)
class Advertise:
    instance: Instance
    priority: int


@dataclass(frozen=True, slots=True)
class Announce:
    """Tell the neighbours again where the addresses are, because another router has claimed them."""


Effect = Advertise | Announce


def effective_priority(instance: Instance, weight: int) -> int:
    return OWNER if instance.priority == OWNER else min(max(instance.priority + weight, 1), OWNER - 1)


class Router:
    def __init__(self, instances: Sequence[Instance]) -> None:
        self.state = State.KEEPALIVED_BACKUP  # The first facts decide, as after the end of keepalived.
        self._instances = instances
        self._weight = 0
        self._due_ms = dict.fromkeys(instances, 0)
        """For a backup, when the master counts as lost. For a master, when it advertises next."""
        self._empty_ms = 0
        """When the machine last had none of the addresses."""
        self._had_ms = 0
        """When it last had one."""
        self._farewells: tuple[int, ...] = ()
        self._lower_ms: dict[Instance, int] = {}
        """Since when the master has had a lower priority."""

    @property
    def due_ms(self) -> int | None:
        """When `on_facts` is needed even if nothing has changed."""
        if self.state is State.MASTER:
            return min(self._due_ms.values())
        if self.state is State.BACKUP:
            return max(self._due_ms.values())
        return self._empty_ms + GROUP_START_MS if self.state is State.READY else None

    def on_facts(self, facts: Facts, now_ms: int) -> list[Effect]:
        """Follow the machine and the time."""
        self._weight = facts.weight or 0
        if facts.has_any:
            self._had_ms = now_ms
        else:
            self._empty_ms = now_ms
        was_master = self.state is State.MASTER
        if facts.keepalived:
            self.state = State.KEEPALIVED_MASTER if facts.has_any else State.KEEPALIVED_BACKUP
            return []
        self._change_state(facts, now_ms)
        if self.state is not State.BACKUP:
            self._farewells = ()
        elif self._farewells and not facts.has_any and now_ms >= self._had_ms + self._farewells[0]:
            self._farewells = self._farewells[1:]
            return [Advertise(each, 1) for each in self._instances]
        if self.state is not State.MASTER:
            return [Advertise(each, 0) for each in self._instances if was_master]
        due = [each for each in self._instances if not was_master or self._due_ms[each] <= now_ms]
        return [self._advertise(each, now_ms) for each in due]

    def _change_state(self, facts: Facts, now_ms: int) -> None:
        if facts.weight is None or (facts.leaving and self.state in (State.BACKUP, State.READY)):
            self._listen(now_ms)
        elif self.state in (State.BACKUP, State.READY):
            if self.state is State.READY or now_ms >= max(self._due_ms.values()):
                started = facts.has_all or now_ms >= self._empty_ms + GROUP_START_MS
                self.state = State.MASTER if started else State.READY
        elif facts.has_any:
            self.state = State.LEAVING if facts.leaving else State.MASTER
        elif self.state is State.MASTER:
            self.state = State.READY  # The cluster may only be restarting the addresses.
        else:
            self._listen(now_ms)

    def on_advert(self, instance: Instance, advert: Advert, own: Address, now_ms: int) -> list[Effect]:
        """Handle the advertisement of another router. `own`: the source of this one's, which decides a tie."""
        priority = self._priority(instance)
        if self.state in BESIDE_KEEPALIVED:
            return []
        if self.state is State.MASTER:
            if (advert.priority, int(advert.source)) <= (priority, int(own)):
                return [self._advertise(instance, now_ms), Announce()]
        elif not advert.priority:
            self._due_ms[instance] = now_ms + self._skew_ms(instance, advert.interval_ms)
            return []
        elif self.state is not State.LEAVING and instance.preempt and advert.priority < priority:
            since_ms = self._lower_ms.setdefault(instance, now_ms)
            if self.state is State.READY or now_ms >= since_ms + instance.preempt_delay_ms:
                return []
        else:
            self._lower_ms.pop(instance, None)
        if self.state in (State.MASTER, State.LEAVING) and advert.priority > 1:
            self._farewells = FAREWELLS_MS
        # The other instances of a sync group follow, and their routers should not wait for a timeout.
        others = [each for each in self._instances if each != instance and self.state is State.MASTER]
        if self.state is not State.BACKUP:
            self._listen(now_ms)
        self._due_ms[instance] = now_ms + self._down_ms(instance, advert.interval_ms)
        return [Advertise(each, 0) for each in others]

    def _listen(self, now_ms: int) -> None:
        self.state = State.BACKUP
        self._lower_ms = {}
        self._due_ms = {each: now_ms + self._down_ms(each, each.interval_ms) for each in self._instances}

    def _advertise(self, instance: Instance, now_ms: int) -> Advertise:
        self._due_ms[instance] = now_ms + instance.interval_ms
        return Advertise(instance, self._priority(instance))

    def _priority(self, instance: Instance) -> int:
        return effective_priority(instance, self._weight)

    def _skew_ms(self, instance: Instance, interval_ms: int) -> int:
        return (256 - self._priority(instance)) * (1000 if instance.version == 2 else interval_ms) // 256

    def _down_ms(self, instance: Instance, interval_ms: int) -> int:
        return instance.adverts * interval_ms + self._skew_ms(instance, interval_ms)
