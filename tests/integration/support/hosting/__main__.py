"""Runs random faults with three machines on three hosts: `python -m hosting [FAULTS [SEED]]`, as root.

A thread reads the disks all the time. A machine has run twice if a boot counts after the next one has begun. After each
fault, every machine must run, and only those of a host that lost its power may have booted.
"""

import random
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from hosting.hosts import LIBVIRTD, Hosts, make_hosts

FAULTS: Final = ("power cut", "cut of source", "cut of target", "shutdown", "move", "move by hand", "no libvirtd")


class Trial:
    def __init__(self, hosts: Hosts, seed: int) -> None:
        self.hosts, self.random = hosts, random.Random(seed)
        self.guests = {f"vm{number}": hosts.guest(f"vm{number}") for number in (1, 2, 3)}
        self.twice: set[str] = set()
        self.over = threading.Event()
        for node, (name, guest) in zip(hosts.lab.nodes, self.guests.items(), strict=True):
            hosts.sh(node, f"virsh define {guest.xml}; virsh start {name}; crm protect --vm {name}")

    def watch(self) -> None:
        ended: dict[tuple[str, int], tuple[int, bool]] = {}
        while not self.over.wait(0.5):
            for name, guest in self.guests.items():
                if any(ended.setdefault((name, boot), each) != each for boot, each in enumerate(guest.records()[:-1])):
                    self.twice.add(name)

    def step(self) -> tuple[str, int]:
        """Cause one fault. Return its name, and the number of machines that have booted."""
        hosts, fault, name = self.hosts, self.random.choice(FAULTS), self.random.choice(list(self.guests))
        places = {each: hosts.place(each) for each in self.guests}
        boots = {each: len(guest.records()) for each, guest in self.guests.items()}
        source = places[name]
        target = self.random.choice([each for each in hosts.lab.nodes if each != source])
        sys.stderr.write(f"{fault}: {name}, {source} to {target}\n")
        off = self._cause(fault, name, source, target)
        witness = hosts.other(off)
        hosts.wait(lambda: all(hosts.place(each) not in ("", off) for each in self.guests), "a machine stays down")
        hosts.wait_idle(witness)
        hosts.sh(witness, f"crm resource clear {name}; crm -w resource cleanup")
        if off:
            hosts.boot(off)
        booted = {each: len(guest.boots()) - boots[each] for each, guest in self.guests.items()}
        assert not self.twice, f"{self.twice} ran twice"
        assert all(count <= (places[each] == off and "cut" in fault) for each, count in booted.items()), booted
        return fault, sum(booted.values())

    def _cause(self, fault: str, name: str, source: str, target: str) -> str:
        """Return the host that is off now, if any."""
        hosts, move = self.hosts, f"crm -w resource move {name} {target}"
        if fault == "shutdown":
            hosts.sh(source, "systemctl start libvirt-guests")
            hosts.shut_down(source)
            return source
        if fault == "power cut":
            hosts.ask("crash", node=source)
            return source
        if fault.startswith("cut of"):
            victim, other = (source, target) if fault.endswith("source") else (target, source)
            hosts.sh(source, f"virsh migrate-setspeed {name} 1")
            with ThreadPoolExecutor() as threads:
                threads.submit(hosts.sh, other, move, None)
                hosts.sh(target, f"timeout 120 sh -c 'until virsh list --name | grep -qx {name}; do sleep 1; done'")
                self.over.wait(self.random.uniform(0, 10))
                hosts.ask("crash", node=victim)
            hosts.sh(other, f"virsh migrate-setspeed {name} 1000", None)
            return victim
        if fault == "no libvirtd":
            node = self.random.choice((source, target))
            hosts.sh(node, f"systemctl stop {LIBVIRTD}; crm -w resource refresh {name}")
            hosts.sh(node, move, 1)
            hosts.sh(node, f"systemctl start {LIBVIRTD}")
        else:
            hosts.sh(source, move if fault == "move" else f"virsh migrate --live {name} qemu+ssh://{target}/system")
            hosts.wait(lambda: hosts.place(name) == target, "the machine does not arrive")
        return ""


def main(faults: int = 50, seed: int = 1) -> None:
    with make_hosts(3) as hosts, ThreadPoolExecutor() as threads:
        trial = Trial(hosts, seed)
        watching = threads.submit(trial.watch)
        try:
            done = [trial.step() for _ in range(faults)]
        except Exception:
            sys.stdout.writelines(f"--- {title}\n{text}\n" for title, text in hosts.last_words())
            raise
        finally:
            trial.over.set()
        watching.result()
    restarts = sum(booted for _, booted in done)
    sys.stderr.write(f"{dict(Counter(fault for fault, _ in done))}: no double run, {restarts} boots after power cuts\n")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
