"""Faults of a node, its network, its disk and its power switch.

Each function makes one. It returns a function that ends the fault, unless the fault ends by itself.
"""

import os
import random
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from fault_site import Site

from crm.shell.lab import disk
from crm.shell.lab.client import ask
from crm.shell.lab.layout import LabError

End = Callable[[], object] | None
Fault = Callable[[Site, random.Random, str], End]
AGENTS_S = 4.0
ONE_WAY = "table netdev cable {{ chain c {{ type filter hook {hook} device eth0 priority 0; policy drop; }}; }}"
HARMLESS = frozenset(
    ("disk-full", "kill-crm", "kill-messaging", "kill-policy", "kill-vigild", "loss-10", "stop-policy", "stop-vigild")
)
"""Faults that must neither reset a node nor interrupt the service."""


def crash(site: Site, _: random.Random, node: str) -> End:
    ask(site.lab, "crash", node=node)
    return None


def crash_all(site: Site, _: random.Random, __: str) -> End:
    """Cut the power of the whole room."""
    ask(site.lab, "crash-all")
    return None


def crash_slow_switch(site: Site, dice: random.Random, node: str) -> End:
    site.switch(f"slow {dice.randint(5, 20)}")
    return crash(site, dice, node)


def crash_broken_switch(site: Site, dice: random.Random, node: str) -> End:
    site.switch("refuse")
    return crash(site, dice, node)


def cut(site: Site, _: random.Random, node: str) -> End:
    ask(site.lab, "partition", nodes=[node])
    return None


def cut_slow_switch(site: Site, dice: random.Random, node: str) -> End:
    site.switch(f"slow {dice.randint(3, 12)}")
    return cut(site, dice, node)


def _one_way(hook: str) -> Fault:
    def fault(site: Site, _: random.Random, node: str) -> End:
        site.run(node, "nft", ONE_WAY.format(hook=hook))
        return lambda: site.run(node, "nft", "delete table netdev cable")

    return fault


def _loss(percent: int) -> Fault:
    def fault(site: Site, _: random.Random, __: str) -> End:
        ask(site.lab, "loss", percent=percent)
        return None

    return fault


def pause(site: Site, _: random.Random, node: str) -> End:
    ask(site.lab, "pause", node=node)

    def resume() -> None:
        with suppress(LabError):  # it has been reset meanwhile
            ask(site.lab, "resume", node=node)

    return resume


def _pids(site: Site, node: str, wanted: Callable[[str, str], bool]) -> list[int]:
    """Return the processes of a node for which `wanted(own command line, parent's command line)` holds."""
    found = []
    for pid in ask(site.lab, "pids", node=node)["pids"]:
        with suppress(OSError):
            parent = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]
            lines = [
                Path(f"/proc/{each}/cmdline").read_text(errors="replace").replace("\0", " ") for each in (pid, parent)
            ]
            if wanted(*lines):
                found.append(pid)
    return found


PROCESSES: dict[str, Callable[[str, str], bool]] = {
    "vigild": lambda own, _: "crm.daemon.supervisor" in own,
    "messaging": lambda own, _: "-m messaging " in own,
    "crm": lambda own, parent: "-m crm.daemon " in own and "-m crm.daemon " not in parent,
    "policy": lambda own, parent: "-m crm.daemon " in own and "-m crm.daemon " in parent,
    "writer": lambda own, _: "/writer " in own and " -SE " in own,
    "nginx": lambda own, _: own.startswith("nginx: master"),
}
SERVICE = frozenset(("writer", "nginx"))
"""Processes of the service. They run on one node only."""


def _signal(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _kill(kind: str) -> Fault:
    """Return a fault that ends a process of the node once or three times in a row, as a real fault in it would."""

    def fault(site: Site, dice: random.Random, node: str) -> End:
        place = (site.serving() or node) if kind in SERVICE else node
        for _ in range(dice.choice((1, 1, 1, 3))):
            _signal(_pids(site, place, PROCESSES[kind]), signal.SIGKILL)
            time.sleep(dice.uniform(0, 0.7))
        return None

    return fault


def _stop(kind: str) -> Fault:
    """Return a fault that halts a process, until it is healed."""

    def fault(site: Site, _: random.Random, node: str) -> End:
        pids = _pids(site, node, PROCESSES[kind])
        _signal(pids, signal.SIGSTOP)
        return lambda: _signal(pids, signal.SIGCONT)

    return fault


def kill_daemons(site: Site, _: random.Random, node: str) -> End:
    """End all daemons of a node at the same moment."""
    for kind in ("vigild", "messaging", "crm"):
        _signal(_pids(site, node, PROCESSES[kind]), signal.SIGKILL)
    return None


def kill_agents(site: Site, _: random.Random, node: str) -> End:
    """End two agents while they start and stop the service."""
    site.run(node, "sh", "-c", "crm resource restart service >/dev/null 2>&1 &")
    left, end = 2, time.monotonic() + AGENTS_S
    while left > 0 and time.monotonic() < end:
        for each in site.lab.nodes:
            agents = _pids(site, each, lambda own, _: "/ocf/" in own or "fence_" in own)
            _signal(agents, signal.SIGKILL)
            left -= len(agents)
        time.sleep(0.05)
    return None


def lose_address(site: Site, _: random.Random, node: str) -> End:
    site.run(site.serving() or node, "ip", "address", "del", f"{site.lab.service_address}/24", "dev", "eth0")
    return None


def disk_full(site: Site, _: random.Random, node: str) -> End:
    """Fill the disk on which the node keeps its state, to the last block."""
    site.run(node, "sh", "-c", disk.FILL)
    return lambda: site.run(node, "sh", "-c", disk.FREE)


FAULTS: dict[str, Fault] = {
    "crash": crash,
    "crash-all": crash_all,
    "crash-broken-switch": crash_broken_switch,
    "crash-slow-switch": crash_slow_switch,
    "cut": cut,
    "cut-slow-switch": cut_slow_switch,
    "deaf": _one_way("ingress"),
    "disk-full": disk_full,
    "kill-agents": kill_agents,
    "kill-daemons": kill_daemons,
    "lose-address": lose_address,
    "loss-10": _loss(10),
    "loss-40": _loss(40),
    "pause": pause,
    "unheard": _one_way("egress"),
    **{f"kill-{kind}": _kill(kind) for kind in PROCESSES},
    **{f"stop-{kind}": _stop(kind) for kind in ("vigild", "messaging", "crm", "policy")},
}


def heal(site: Site, dice: random.Random, ends: list[End]) -> None:
    """End all faults, and switch on what is off, in a random order."""
    for end in ends:
        if end is not None:
            end()
    site.switch("works")

    ask(site.lab, "heal")
    off = [node for node, pid in site.processes().items() if pid is None]
    dice.shuffle(off)
    for node in off:
        with suppress(LabError):  # the power switch was faster
            ask(site.lab, "power-on", node=node)
        time.sleep(dice.choice((0, 0, 3, 8)))
