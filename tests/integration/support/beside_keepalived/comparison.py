"""Plays a scenario in two rooms at once, one with keepalived and one with Vigil, and compares them after each step.

The systems need different times. So a step ends when keepalived has come to rest and Vigil shows the same: the holders
of each address, and all calls of notify scripts since the beginning, with their order, arguments and users. A
difference that lasts is an error, unless a note of this import announces it for that router and those nodes. Then the
kernels must have the same `details`.
"""

import re
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path

from beside_keepalived import details
from beside_keepalived.room import SITE, Room, address
from beside_keepalived.scenarios import CHECK_TIMEOUT_S, REAL_PORT, Scenario, Step
from crm import config
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.cib.replication import initial
from crm.cib.replication.store import CibStore
from crm.workflows.migration.importing import detect, write
from messaging.wire import keyring

KEEPALIVED = ("keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "-f", f"{SITE}/keepalived.conf")
VIGIL = (sys.executable, "-m", "crm.daemon.supervisor", "--config", f"{SITE}/vigil.toml")
LOOK_S = 0.25
REST_S = 4.5
"""An election of keepalived ends within this time after its cause: three advertisements, the skew and a margin."""
RESULT_S = 0.6
"""What changes within this time after a node has got addresses belongs to the same election."""
LISTEN_S = 7.0
"""Time until a node whose link is back takes part in elections."""
AGREED_S = 1.5
"""Time for which Vigil must show the same."""
MAX_PACE = 1.5
"""Largest ratio between the intervals at which the two systems run a check."""
MAX_LATER_S = 0.3
"""How much later than under keepalived a notify script may usually follow the first address."""
UNBOUND = "bind for multicast failed 19"
MUTE = "send advert error 22"
"""What keepalived 2.2.7 logs for IPv6 on an interface that was created again: at once, and for each advertisement."""
THROUGH = """\
import socket, sys
real = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
real.bind(("::", int(sys.argv[2])))
real.settimeout(20)
socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM).sendto(b"?", (sys.argv[1], 53))
real.recv(1)
"""
"""A client and a real server in one. Both are on the same machine, so it has to accept its own source address."""
_IMPORTING = threading.Lock()

Seen = dict[tuple[str, ...], list[str]]
"""By (router, address): the holders. By (router, instance or group, kind of script, node): the calls."""


@dataclass
class Result:
    """`steps`: how many were compared. `delays`: the median of `details.delays` for keepalived and for Vigil."""

    steps: int = 0
    delays: list[float] = field(default_factory=list, compare=False)
    announced: list[str] = field(default_factory=list)
    unannounced: list[str] = field(default_factory=list)


def compare(scenario: Scenario, folder: Path, limit_s: float) -> Result:
    """Play the scenario until its first unannounced difference. `limit_s`: how long a difference may last."""
    nodes = list(scenario.files)
    with (
        closing(Room(folder / "keepalived", nodes, KEEPALIVED)) as old,
        closing(Room(folder / "vigil", nodes, VIGIL)) as new,
    ):
        with _IMPORTING:
            notes = install(scenario, old, new)
        return _Play(scenario, old, new, notes, limit_s).result()


def install(scenario: Scenario, old: Room, new: Room) -> str:
    """Give each machine its files. Return the notes of the import."""
    paths = [old.folder / node / "keepalived.conf" for node in scenario.files]
    for path, text in zip(paths, scenario.files.values(), strict=True):
        path.write_text(text)
    found = write.joined(detect.read(paths))
    notes = "\n".join(note.text for note in found.notes)
    # The operator gives only those addresses that the import asks for.
    links = scenario.interfaces if "--node NAME=ADDRESS,ADDRESS" in notes else scenario.interfaces[:1]
    unknown = [node.name for node in found.nodes if not node.addresses]
    found = write.with_addresses(
        found, [f"{node}={','.join(address(node, each) for each in links)}" for node in unknown]
    )
    (new.folder / "site.crm").write_text(write.site_crm(found))
    site = Configuration(xml.empty("vigil"))
    site.apply(parse(write.site_crm(found)), Mode.UPDATE)
    keys = keyring.generate()
    for node in scenario.files:
        text = config.render(write.vigil_toml(found, "vigil", node))
        own = new.folder / node
        (own / "vigil.toml").write_text(text.replace("/etc/vigil", SITE).replace("/var/lib/vigil", f"{SITE}/state"))
        assert config.load(own / "vigil.toml").state_dir == Path(SITE, "state"), "the host's folder must stay untouched"
        (own / "keys").touch(mode=0o600)
        (own / "keys").write_text(keys)
        (own / "state").mkdir()
        initial.save_document(CibStore(own / "state" / "cib"), site.root)
    return notes


class _Play:
    def __init__(self, scenario: Scenario, old: Room, new: Room, notes: str, limit_s: float) -> None:
        self.scenario, self.old, self.new, self.notes, self.limit_s = scenario, old, new, notes, limit_s
        self.found = Result()
        self.parted: set[str] = set()  # routers whose master differs as announced, so that their courses differ
        self.created: set[tuple[str, ...]] = set()  # nodes with the interfaces that they have got back since their boot
        self.stuck: set[tuple[str, str]] = set()  # routers with a node on which keepalived stays in FAULT, as announced
        self.before: Seen = {}  # what keepalived showed before this step
        self.excused: list[tuple[tuple[str, ...], int]] = []  # announced calls, with their positions

    def result(self) -> Result:
        for number, step in enumerate(self.scenario.steps, start=1):
            action, *arguments = step.text.split()
            self.before = self._look(self.old)
            if action == "create":
                self.created.add(tuple(arguments))
            elif action == "cut":
                self.created = {each for each in self.created if each[0] != arguments[0]}
            scripts = [_scripts(room, step) for room in (self.old, self.new)]
            for room in (self.old, self.new):
                getattr(room, action)(*arguments)
            self.found.unannounced = [f"step {number}, {step.text}: {each}" for each in self._settle(step, scripts)]
            self.found.steps = number
            if self.found.unannounced:
                return self.found
        self.found.unannounced = [*self._differences_of_checks(), *self._late_scripts(), *self._unbalanced()]
        return self.found

    def _look(self, room: Room) -> Seen:
        held = {node: room.addresses(node) for node in self.scenario.files}
        seen: Seen = {
            (router, each): [node for node in held if each in held[node]]
            for router, addresses in self.scenario.routers.items()
            for each in addresses
        }
        for node in held:
            for line in room.lines(node, "notices"):
                *script, call = line.split(maxsplit=3)
                seen.setdefault((*script, node), []).append(call)
        for key, position in self.excused if room is self.new else ():
            del seen[key][position]
        return {key: seen[key] for key in seen if key[0] not in self.parted and (key[0], key[-1]) not in self.stuck}

    def _settle(self, step: Step, scripts: list[int]) -> list[str]:
        """Wait until both systems agree. Return the differences if they do not. `scripts`: their `_scripts` before."""
        began = old_at = new_at = cause_at = time.monotonic()
        elected_at, awaited = 0.0, self._awaited_runs(step)
        moved: dict[tuple[int, tuple[str, ...]], float] = {}
        up_at = [began, began]
        old, new = self._look(self.old), self._look(self.new)
        while True:
            time.sleep(LOOK_S)  # Both systems are watched from outside, so this polls.
            now, before = time.monotonic(), (old, new)
            old, new = self._look(self.old), self._look(self.new)
            old_at = now if old != before[0] else old_at
            new_at = now if new != before[1] else new_at
            if any(len(key) == 2 and set(old[key]) - set(before[0][key]) for key in old):
                elected_at = now
            if not step.master and any(_runs(room, step) < count for room, count in awaited.items()):
                cause_at = now + LOOK_S + CHECK_TIMEOUT_S * step.text.startswith("hang")
            elif old_at > elected_at + RESULT_S:
                cause_at = max(cause_at, old_at)
            for side, (room, seen) in enumerate(((self.old, old), (self.new, new))):
                if step.text.startswith("boot") and _scripts(room, step) == scripts[side]:
                    up_at[side] = now  # On a busy host, the start of a daemon can take as long as `preempt_delay`.
                waited = now - up_at[side]
                moved |= {(side, key): waited for key in seen if len(key) == 2 and seen[key] != before[side][key]}
            if step.master:
                rests = all(holders == [step.master] for key, holders in old.items() if len(key) == 2)
            else:
                rests = now - cause_at > REST_S + self.scenario.delay_s and (
                    now - began > LISTEN_S or not step.text.startswith(("plug", "create"))
                )
            keys = sorted(key for key in old | new if old.get(key, []) != new.get(key, []))
            if rests and not keys and now - max(old_at, new_at) > AGREED_S:
                different = [*self._different_details(), *self._held_twice()]
                if not different or now - began > self.limit_s:
                    return different or list(self._different_waits(moved))
            if rests and now - max(old_at, new_at) > REST_S and any(self._excuse(step, key, old, new) for key in keys):
                continue
            if now - began > self.limit_s:
                texts = [f"{' '.join(key)}: keepalived {old.get(key)}, Vigil {new.get(key)}" for key in keys]
                return texts or [f"the systems agree, but have not come to the expected rest: {old}"]

    def _awaited_runs(self, step: Step) -> dict[Room, int]:
        """Return after how many `_runs` each system knows of a step; nothing if it concerns no check that runs."""
        action, node, *_ = step.text.split()
        if action not in ("fail", "hang", "heal") or not self.old.addresses(node) or not _runs(self.old, step):
            return {}
        more = 2 if action == "heal" and "rise 2" in self.scenario.files[node] else 1
        return {room: _runs(room, step) + more for room in (self.old, self.new)}

    def _different_details(self) -> Iterator[str]:
        compared = {each for name, own in self.scenario.routers.items() if name not in self.parted for each in own}
        for node in self.scenario.files:
            old, new = (
                {*details.of_addresses(room, node, compared), *(() if self.parted else details.of_machine(room, node))}
                for room in (self.old, self.new)
            )
            yield from (f"{node}: only {'keepalived' if each in old else 'Vigil'} has {each}" for each in old ^ new)

    def _held_twice(self) -> Iterator[str]:
        """Judge Vigil alone for the routers that are no longer compared."""
        held = {node: self.new.addresses(node) for node in self.scenario.files}
        for each in (each for router in self.parted for each in self.scenario.routers[router]):
            if len(holders := [node for node in held if each in held[node]]) > 1:
                yield f"Vigil has {each} on {holders}"

    def _different_waits(self, moved: dict[tuple[int, tuple[str, ...]], float]) -> Iterator[str]:
        """Yield the moves for which only one system has waited for `preempt_delay`. `moved`: by system and address."""
        for key in {key for _, key in moved if self.scenario.delay_s and key[0] not in self.parted}:
            theirs, ours = moved.get((0, key), 0), moved.get((1, key), 0)
            if abs(theirs - ours) > self.scenario.delay_s * 3 / 4:
                yield f"{key[1]} has moved after {theirs:.1f} s under keepalived, and after {ours:.1f} s under Vigil"

    def _late_scripts(self) -> Iterator[str]:
        places = [(node, *each) for node in self.scenario.files for each in self.scenario.routers.items()]
        theirs, ours = self.found.delays = [
            statistics.median([each for place in places for each in details.delays(room, *place)] or [0])
            for room in (self.old, self.new)
        ]
        if ours > theirs + MAX_LATER_S and not any(step.master for step in self.scenario.steps):
            yield f"notify scripts follow the first address after {ours:.2f} s; under keepalived, {theirs:.2f} s"

    def _excuse(self, step: Step, key: tuple[str, ...], old: Seen, new: Seen) -> bool:
        """Accept a difference if the import has announced it, with a setting. Return whether it has."""
        theirs, ours = old.get(key, []), new.get(key, [])
        action, node, *_ = step.text.split()
        wanted = []
        if len(key) == 2:
            if len(ours) == 1 and ours[0] not in theirs:
                # With nopreempt, the node may take only addresses that have lost their master.
                keywords = "unicast_peer" if theirs and theirs == self.before[key] else "unicast_peer|nopreempt"
                wanted += self._unrecovered(keywords, key[0], ours[0])
                if "nopreempt" in keywords or f"nopreempt of {key[0]}:" not in self.notes:
                    wanted += self._unrecovered("use_vmac", key[0], ours[0], UNBOUND)
            elif len(ours) == 1 and len(theirs) == 2:
                # The mute master still hears the other one and has not yielded, so it is the right one.
                wanted += self._unrecovered("IPv6", key[0], ours[0], MUTE)
            if len(theirs) == len(ours) == 1:
                wanted.append(f"nopreempt of {key[0]}: {ours[0]} takes the addresses from {theirs[0]} .*stickiness=.*")
        elif (action, node) == ("boot", key[-1]) and ours and ours[:-1] == theirs and "FAULT" in ours[-1].upper():
            wanted.append(f"scripts of {key[1]}: they run for FAULT also when a node boots.*`checks`.*")
        elif theirs and ours[:-1] == theirs and "FAULT" in theirs[-1].upper() and "BACKUP" in ours[-1].upper():
            wanted += self._unrecovered("use_vmac", key[0], key[-1], UNBOUND)
        note = re.search("|".join(wanted), self.notes) if wanted else None
        if note is None:
            return False
        self.found.announced.append(note[0])
        if len(key) == 2:
            self.parted.add(key[0])
        elif note[0].startswith("use_vmac"):
            self.stuck.add((key[0], key[-1]))
        else:
            self.excused.append((key, len(theirs)))
        return True

    def _unrecovered(self, settings: str, router: str, node: str, error: str = "") -> list[str]:
        """Return patterns of the notes on each interface that the node has got back, if keepalived then had `error`."""
        log = "\n".join(self.old.lines(node, "log"))
        return [
            f"({settings}) of {router}: after {interface} was removed and created.*resource ban.*"
            for owner, interface in self.created
            if owner == node and error in log.rpartition(f"Interface {interface} deleted")[2]
        ]

    def _unbalanced(self) -> Iterator[str]:
        """Try each virtual server of Vigil. Those of keepalived need IPVS, so only its addresses are compared."""
        held = {each for node in self.scenario.files for each in self.new.addresses(node)}
        subprocess.run(self.new.outside("sysctl", "-q", "net.ipv4.conf.all.accept_local=1"), check=True)
        for each in held.intersection(self.scenario.balanced):
            command = self.new.outside(sys.executable, "-I", "-c", THROUGH, each, str(REAL_PORT))
            if subprocess.run(command, capture_output=True, check=False).returncode:
                yield f"the virtual_server {each} does not lead to its real server"

    def _differences_of_checks(self) -> Iterator[str]:
        """Compare which checks ran on each node, as which user, and how often."""
        # A scenario whose masters are known is for hosts under load, so it depends on no time.
        timed = not any(step.master for step in self.scenario.steps)
        for node in self.scenario.files:
            old, new = _intervals(self.old, node), _intervals(self.new, node)
            if old.keys() != new.keys() or (
                timed and any(not 1 / MAX_PACE < old[key] / new[key] < MAX_PACE for key in old)
            ):
                yield f"checks on {node}, with user and interval: keepalived {old}, Vigil {new}"


def _scripts(room: Room, step: Step) -> int:
    """Return how many checks and notify scripts have run on the node of a step."""
    return sum(len(room.lines(step.text.split()[1], record)) for record in ("checks", "notices"))


def _runs(room: Room, step: Step) -> int:
    """Return how often the check of a step has begun on its node."""
    _, node, check = step.text.split()
    return sum(line.startswith(f"{check} ") for line in room.lines(node, "checks"))


def _intervals(room: Room, node: str) -> dict[str, float]:
    """Return the usual seconds between two runs, by the check with its user and group."""
    times: dict[str, list[float]] = {}
    for line in room.lines(node, "checks"):
        check, _, at = line.rpartition(" ")
        times.setdefault(check, []).append(float(at))
    return {check: statistics.median([b - a for a, b in pairwise(each)] or each) for check, each in times.items()}
