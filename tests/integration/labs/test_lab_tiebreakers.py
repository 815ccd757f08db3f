"""Two machines with each tie-breaker: power cuts, cuts of the network and pauses of either node, one after the other.
The service runs exactly once in the end, and never on both nodes at one time. The node with the cut cable is fenced,
never the healthy one.

The labs run side by side, because most of the time each of them waits for a timer. While a lab goes through its faults,
a watcher polls the processes of both nodes, even of an unreachable one.
"""

import os
import signal
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
from conftest import WEB, LabCluster, web_service
from test_lab_qdisk import come_back, master, quorum_of, views_of, wait_fenced

from agents.common.ipc.errors import ApiError
from crm.shell.lab import cluster
from crm.shell.lab.layout import LabError, TieBreaker, Timers

pytestmark = pytest.mark.needs("namespaces")
MakeLab = Callable[..., LabCluster]

LOOK_S = 0.1
WATCHDOG_MS = 1500
LIMIT_S = 90.0
UNHURRIED = Timers(keepalive_ms=400, warntime_ms=1200, deadtime_ms=2000, initdead_ms=6000)
"""Slow timers for labs that share the machine. A node must not count as dead because it waits for a processor."""
PATIENT = Timers(keepalive_ms=1000, warntime_ms=2500, deadtime_ms=5000, initdead_ms=10_000)
"""Timers for tests that kill messaging. It restarts slowly on a busy machine, and must be back before it counts as
dead.
"""

FAULTS = (
    ("crash", "n1"),
    ("crash", "n2"),
    ("partition", "n2"),
    ("partition", "n1"),
    ("pause", "n1"),
    ("pause", "n2"),
)


@dataclass(frozen=True)
class Case:
    """A tie-breaker, with watchdogs or without."""

    name: str
    tie_breaker: TieBreaker
    watchdog_ms: int = 0


CASES = (
    Case("none", TieBreaker.NONE),
    Case("ping", TieBreaker.PING),
    Case("qdisk", TieBreaker.QDISK),
    Case("arbiter", TieBreaker.ARBITER),
    Case("watchdog", TieBreaker.ARBITER, WATCHDOG_MS),
)


class Watcher(threading.Thread):
    """Looks for web servers on both nodes. `both` has the findings, `looks` the number of checks."""

    def __init__(self, made: LabCluster) -> None:
        super().__init__(daemon=True)
        self.made = made
        self.both: list[str] = []
        self.looks = 0
        self._ended = threading.Event()

    def run(self) -> None:
        while not self._ended.wait(LOOK_S):
            with suppress(LabError):  # A busy keeper answers at the next check.
                self._look()

    def _look(self) -> None:
        first, second = self.made.lab.nodes
        before = self.servers(first)
        there = self.servers(second) if before else set()
        # A process that exists before and after also existed in between.
        still = before & self.servers(first) if there else set()
        self.looks += 1
        if still:
            self.both.append(f"{time.time():.3f}: {first} {sorted(still)}, {second} {sorted(there)}")

    def servers(self, node: str) -> set[int]:
        found = set()
        for pid in self.made.ask("pids", node=node)["pids"]:
            with suppress(OSError):
                if b"webserver.py\0start" in Path(f"/proc/{pid}/cmdline").read_bytes():
                    found.add(pid)
        return found

    def end(self) -> None:
        self._ended.set()
        self.join()


def resets_since(made: LabCluster, at: float) -> set[str]:
    """Return the nodes whose power was cut by fencing or by their watchdog."""
    log = made.ask("status")["power_log"]
    return {entry["plug"] for entry in log if entry["at"] >= at and entry["action"] != "on"}


def strike(made: LabCluster, fault: str, victim: str) -> str:
    """Inject the fault, and wait until one node has lost. Return that node."""
    at = time.time()
    if fault == "partition":
        made.ask("partition", nodes=[victim])
    else:
        made.ask(fault, node=victim)
    if fault == "crash" and made.lab.watchdog_ms:
        return victim  # No power switch is used, and a node without power has no watchdog.
    made.wait(lambda: bool(resets_since(made, at)), f"nobody was reset after {fault} {victim}", LIMIT_S)
    lost = resets_since(made, at)
    assert len(lost) == 1, f"{fault} {victim}: {lost} were reset"
    return lost.pop()


def arbiter_free(made: LabCluster) -> bool:
    """Return whether both nodes reach the arbiter, and neither holds the vote from the previous fault."""
    for node in made.lab.nodes:
        with suppress(ApiError), cluster.api(made.lab, node, timeout_s=5.0) as client:
            detail = client.call("messaging.query", name="quorum").get("evidence_detail") or {}
            if detail.get("connected") and not detail.get("granted_to"):
                continue
        return False
    return True


def survive(made: LabCluster, case: Case, watcher: Watcher) -> None:
    for fault, victim in FAULTS:
        lost = strike(made, fault, victim)
        winner = next(node for node in made.lab.nodes if node != lost)
        assert lost == victim, f"{fault} {victim}: {lost} was reset"
        made.ask("heal")
        # A node that its watchdog has reset may be back before its time is up: then it may serve again.
        made.first_answer(time.time(), by=None if case.watchdog_ms else winner, limit_s=LIMIT_S)
        made.wait_idle(winner)
        for node in made.lab.nodes:
            made.ask("power-on", node=node)
        made.wait(lambda: made.online() == set(made.lab.nodes), f"{lost} is not back after {fault} {victim}", LIMIT_S)
        made.wait_idle(winner)
        if case.tie_breaker is TieBreaker.ARBITER:
            made.wait(lambda: arbiter_free(made), f"the arbiter does not come to rest after {fault} {victim}", LIMIT_S)
        running = [node for node in made.lab.nodes if watcher.servers(node)]
        assert len(running) == 1, f"after {fault} {victim} the service runs on {running}"
        made.first_answer(time.time(), by=running[0], limit_s=LIMIT_S)


def all_rely_on_watchdogs(made: LabCluster) -> bool:
    """Return whether each node has heard that the watchdogs of the others are active."""
    with suppress(ApiError):
        for node in made.lab.nodes:
            with cluster.api(made.lab, node, timeout_s=5.0) as client:
                peers = client.call("messaging.query", name="watchdog")["peers"]
            if not (peers and all(peers.values())):
                return False
        return True
    return False


def go_through(made: LabCluster, case: Case) -> None:
    if case.watchdog_ms:
        service = WEB.format(address=made.lab.service_address, port=made.lab.service_port())
        made.configure("property stonith-enabled=true fencing-watchdog-timeout=-1\n" + service)
        # A node that is lost before its next heartbeat has not said so, and cannot be fenced.
        made.wait(lambda: all_rely_on_watchdogs(made), "the watchdogs are not announced", LIMIT_S)
    else:
        made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0, limit_s=LIMIT_S)
    made.wait_idle("n1")
    watcher = Watcher(made)
    watcher.start()
    try:
        survive(made, case, watcher)
    finally:
        watcher.end()
    assert watcher.looks > 20
    assert not watcher.both, f"{case.name}: the service ran on both nodes: {watcher.both}"


@pytest.mark.undisturbed
@pytest.mark.timeout(900)  # five labs, perhaps on a busy machine
def test_with_each_tie_breaker_the_service_survives_all_faults_and_never_runs_twice(
    make_lab: MakeLab,
) -> None:
    def whole(case: Case) -> str:
        try:
            made = make_lab(case.name, tie_breaker=case.tie_breaker, watchdog_ms=case.watchdog_ms, timers=UNHURRIED)
            go_through(made, case)
        except (AssertionError, LabError) as error:
            return f"{case.name}: {error}"
        made.kept = []  # This lab passed, so a failure report leaves it out.
        return ""

    with ThreadPoolExecutor(len(CASES)) as pool:
        problems = [problem for problem in pool.map(whole, CASES) if problem]
    assert not problems, "\n".join(problems)


def pull(made: LabCluster, node: str, how: str) -> None:
    """Unplug the cable (no carrier), or drop all packets in one direction, including ARP."""
    if how == "out":
        made.ask("cable", node=node, up=False)
        return
    hook = {"deaf": "ingress", "unheard": "egress"}[how]
    rules = f"table netdev cable {{ chain c {{ type filter hook {hook} device eth0 priority 0; policy drop; }}; }}"
    done = cluster.run(made.lab, node, ["nft", rules], text=True, capture_output=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.undisturbed
def test_in_whatever_way_a_cable_fails_its_node_is_fenced_and_the_healthy_one_serves(make_lab: MakeLab) -> None:
    made = make_lab(tie_breaker=TieBreaker.NONE, timers=UNHURRIED)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0, limit_s=LIMIT_S)
    made.wait_idle("n1")
    for victim, how in (("n1", "out"), ("n2", "deaf"), ("n1", "unheard")):
        at = time.time()
        pull(made, victim, how)
        made.wait(lambda at=at: bool(resets_since(made, at)), f"nobody was reset: {victim} {how}", LIMIT_S)  # type: ignore[misc]
        assert resets_since(made, at) == {victim}, f"{victim} {how}"
        made.first_answer(time.time(), by=made.other(victim), limit_s=LIMIT_S)
        made.wait_idle(made.other(victim))
        assert resets_since(made, at) == {victim}, f"{victim} {how}"
        made.ask("power-on", node=victim)  # with a new cable
        made.wait(lambda: made.online() == set(made.lab.nodes), f"{victim} is not back", LIMIT_S)
        made.wait_idle(victim)


def drop_packets(made: LabCluster, node: str, hook: str, rule: str) -> None:
    """Give a node a firewall. Unlike a broken cable, it lets ARP through."""
    rules = f"table inet wall {{ chain c {{ type filter hook {hook} priority 0; {rule} drop; }}; }}"
    done = cluster.run(made.lab, node, ["nft", rules], text=True, capture_output=True)
    assert done.returncode == 0, done.stderr


def serving(make_lab: MakeLab, tie_breaker: TieBreaker, **options: bool) -> LabCluster:
    made = make_lab(tie_breaker=tie_breaker, timers=UNHURRIED, **options)
    made.configure(web_service(made.lab, action="off"))
    made.watch()
    made.first_answer(0.0, limit_s=LIMIT_S)
    made.wait_idle("n1")
    return made


@pytest.mark.undisturbed
@pytest.mark.needs("nft")
@pytest.mark.parametrize(
    ("tie_breaker", "hook", "rule"),
    [
        (TieBreaker.QDISK, "input", "iifname eth0"),
        pytest.param(TieBreaker.QDISK, "output", "oifname eth0", marks=pytest.mark.extended),
        *(
            pytest.param(each, "input", "iifname eth0", marks=pytest.mark.extended)
            for each in (TieBreaker.NONE, TieBreaker.ARBITER, TieBreaker.PING)
        ),
    ],
)
def test_a_node_whose_firewall_drops_everything_wins_no_tie(
    make_lab: MakeLab, tie_breaker: TieBreaker, hook: str, rule: str
) -> None:
    made = serving(make_lab, tie_breaker)
    favourite, at = master(made) if tie_breaker is TieBreaker.QDISK else "n1", time.time()
    drop_packets(made, favourite, hook, rule)
    made.wait(lambda: bool(resets_since(made, at)), "nobody was reset", LIMIT_S)
    made.first_answer(time.time(), by=made.other(favourite), limit_s=LIMIT_S)
    assert resets_since(made, at) == {favourite}


@pytest.mark.extended
@pytest.mark.needs("nft")
def test_a_survivor_that_has_just_begun_to_drop_pings_still_takes_over(make_lab: MakeLab) -> None:
    made = serving(make_lab, TieBreaker.QDISK)
    victim = made.server()
    drop_packets(made, made.other(victim), "input", "meta l4proto icmp")
    at = made.ask("crash", node=victim)["at"]
    made.first_answer(time.time(), by=made.other(victim), limit_s=LIMIT_S)
    assert resets_since(made, at) == {victim}


def log_has(made: LabCluster, node: str, words: str) -> Callable[[], bool]:
    return lambda: words in made.lab.log(node).read_text()


@pytest.mark.extended
@pytest.mark.needs("nft", "root", "loop devices", "/dev/fuse")
def test_a_deaf_node_waits_while_the_healthy_one_lives_without_its_quorum_disk(make_lab: MakeLab) -> None:
    made = serving(make_lab, TieBreaker.QDISK, forgetting_disks=True)
    made.ask("quorum-disk", node="n1", fault="fail")
    made.wait(lambda: master(made) == "n2", "n2 does not become master", LIMIT_S)
    at = time.time()
    drop_packets(made, "n2", "input", "iifname eth0")
    made.wait(log_has(made, "n2", "answers ARP and nothing else"), "n2 does not find n1 alive", LIMIT_S)
    assert not resets_since(made, at) and not quorate(made, "n2")
    made.ask("quorum-disk", node="n1", fault="resume")
    made.wait(lambda: bool(resets_since(made, at)), "nobody was reset", LIMIT_S)
    made.first_answer(time.time(), by="n1", limit_s=LIMIT_S)
    assert resets_since(made, at) == {"n2"}


@pytest.mark.extended
def test_the_last_node_of_a_pair_serves_on_when_its_arbiter_goes_away(make_lab: MakeLab) -> None:
    made = serving(make_lab, TieBreaker.ARBITER)
    last = made.server()
    wait_fenced(made, made.other(last), made.ask("crash", node=made.other(last))["at"])
    made.wait_idle(last)
    before = len(views_of(made, last))
    made.wait(lambda: quorum_of(made, last)["evidence"], "the last node does not take the vote", LIMIT_S)
    made.ask("arbiter-stop")
    made.wait(lambda: not quorum_of(made, last)["evidence"], "the arbiter's vote does not end", LIMIT_S)
    assert quorate(made, last)
    assert not [view for view in views_of(made, last)[before:] if "; quorate:" not in view]
    made.first_answer(time.time(), by=last, limit_s=LIMIT_S)


def quorate(made: LabCluster, node: str) -> bool | None:
    """Return whether the node reports quorum. None while it does not answer."""
    with suppress(ApiError), cluster.api(made.lab, node, timeout_s=5.0) as client:
        return bool(client.call("messaging.query", name="quorum")["quorate"])
    return None


@pytest.mark.extended
def test_without_its_arbiter_no_half_goes_on_and_when_it_is_back_exactly_one_does(make_lab: MakeLab) -> None:
    made = make_lab(tie_breaker=TieBreaker.ARBITER)
    made.configure("property stonith-enabled=false\n")

    def are(*wanted: bool) -> Callable[[], bool]:
        return lambda: sorted(map(str, (quorate(made, node) for node in made.lab.nodes))) == sorted(map(str, wanted))

    made.ask("arbiter-stop")
    made.wait(are(True, True), "the whole needs no arbiter")
    made.ask("partition", nodes=["n2"])
    made.wait(are(False, False), "no half goes on without it")
    for _ in range(2):
        made.ask("arbiter-start")
        made.wait(are(True, False), "exactly one half goes on")
        made.ask("arbiter-stop")
        made.wait(are(False, False), "what it has given ends with it")
    made.ask("heal")
    made.wait(are(True, True), "the whole is quorate")


def alone(made: LabCluster, node: str) -> bool:
    return len(views_of(made, node)[-1].split(";")[0].split()) == 1


@pytest.mark.extended
def test_a_stopped_node_costs_no_quorum_and_killed_messaging_costs_no_service(
    make_lab: MakeLab,
) -> None:
    made = make_lab(tie_breaker=TieBreaker.ARBITER, timers=PATIENT)
    made.configure(
        "property stonith-enabled=false crm-restart-grace=60s\nprimitive d ocf:vigil:Dummy\nlocation here d 1000: n1\n"
    )
    made.wait_idle("n1")
    made.wait(lambda: all(quorate(made, node) for node in made.lab.nodes), "no quorum")
    made.wait(lambda: arbiter_free(made), "the arbiter does not come to rest")
    before = len(views_of(made, "n2"))
    made.ask("power-off", node="n1")
    made.wait(lambda: alone(made, "n2"), "no view alone")
    assert not [view for view in views_of(made, "n2")[before:] if "; quorate:" not in view]
    come_back(made, "n1")
    made.wait_idle("n1")
    made.wait(lambda: arbiter_free(made), "the arbiter does not come to rest")
    before, position = len(views_of(made, "n1")), made.lab.log("n1").stat().st_size
    os.kill(made.pids_of("n2")["messaging"][0], signal.SIGKILL)
    made.wait(lambda: len(views_of(made, "n1")) > before, "nobody noticed")
    made.wait(lambda: made.online() == {"n1", "n2"}, "they do not find together")
    made.wait(lambda: not alone(made, "n1"), "they do not find together")
    made.wait_idle("n1")
    # The node may return before its old incarnation counts as dead. Then n1 is alone without the vote for some
    # milliseconds.
    assert views_of(made, "n1")[-1].startswith("n1 n2; quorate")
    said = made.lab.log("n1").read_bytes()[position:].decode()
    assert "stop of d" not in said
    assert "start of d ok" in made.lab.log("n1").read_text()
