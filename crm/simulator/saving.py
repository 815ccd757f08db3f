"""Saves the state of simulated nodes, with the rules of `messaging.daemon.state_writer`.

A daemon waits for a write up to a limit. A write that takes longer goes on in the background, and counts as failed
until it has ended. Further writes follow it in order.
"""

import random

from crm.simulator.clock import Clock
from crm.simulator.machine import Machine
from messaging.effects import Durable


class Saving:
    """The writes of all machines. `limit_ms`: the time for which a daemon waits for one."""

    def __init__(self, clock: Clock, rng: random.Random, limit_ms: int) -> None:
        self._clock = clock
        self._rng = rng
        self._limit_ms = limit_ms

    def save(self, machine: Machine, durable: Durable) -> int:
        """Begin a write, and return the time for which the daemon waits. Call `waited` after that time."""
        machine.store.save_boot(durable)
        if machine.late:
            machine.late.append(durable)
            _tell(machine, unsaved=durable)
            return 0
        accepted = _begin(machine, durable)
        takes_ms = self._duration_ms(machine)
        if accepted and takes_ms > self._limit_ms:
            machine.late.append(durable)
            self._clock.after(takes_ms, self._ended, machine, machine.life)
        elif accepted:
            machine.stored = durable
        _tell(machine, unsaved=None if accepted and not machine.late else durable)
        return min(takes_ms, self._limit_ms)

    def waited(self, machine: Machine) -> None:
        """Complete the write for which a daemon has waited, unless it goes on in the background."""
        if not machine.late:
            machine.disk.sync()

    def retry(self, machine: Machine) -> None:
        """Repeat a write that the disk has refused."""
        durable = machine.refused
        if durable is None or machine.core is None or machine.late:
            return
        accepted = _begin(machine, durable)
        machine.disk.sync()
        if accepted:
            machine.stored = durable
            _tell(machine, unsaved=None)

    def finish(self, machine: Machine) -> None:
        """Complete all writes, because a daemon that ends on purpose waits for them."""
        machine.disk.sync()
        machine.late.clear()
        self.retry(machine)

    def _duration_ms(self, machine: Machine) -> int:
        return self._rng.choice([0, 0, 1, 4]) + self._rng.randint(0, machine.disk.slow_ms)

    def _ended(self, machine: Machine, life: int) -> None:
        if machine.life != life:
            return
        machine.disk.sync()
        machine.stored = machine.late.popleft()
        if not machine.late:
            _tell(machine, unsaved=None)
        elif _begin(machine, machine.late[0]):
            self._clock.after(self._duration_ms(machine), self._ended, machine, life)
        else:
            machine.disk.sync()
            _tell(machine, unsaved=machine.late[-1])
            machine.late.clear()


def _begin(machine: Machine, durable: Durable) -> bool:
    """Hand a state to the disk. Return whether the disk accepts writes."""
    machine.disk.begin()
    try:
        machine.store.save_lasting(durable)
    except OSError:
        return False
    return True


def _tell(machine: Machine, *, unsaved: Durable | None) -> None:
    """Tell messaging whether its newest state is on the disk."""
    assert machine.core is not None
    machine.refused = unsaved
    machine.core.disk_has(None if unsaved is None else machine.stored)
