#!/usr/bin/env python3
"""Makes random faults in a real cluster. Checks from outside that nothing runs twice, is lost, or needs a person.

Usage: python benchmarks/random_faults.py [--minutes 30] [--seed N] [--nodes 2]
           [--tie-breaker ping|none|qdisk|arbiter] [--only FAULT,FAULT]

Whole machines in a lab run a file system, a writer on it, nginx and an address. Each trial makes one or two faults
(`fault_kinds.py`), often while somebody changes the cluster, heals them after some seconds, and waits until everything
runs again. It is wrong when
- two nodes write, mount the file system or hold the address, even for a moment,
- the service does not come back by itself, or a node is reset by a fault that should cost none,
- a change that was acknowledged is missing on a node.

It needs root, nginx and Debian's resource-agents. Other work on the machine makes it harder. It prints the seed, two
lines for each trial, and the totals. Exit code 1 when something was wrong; then the folder that it names has the nodes'
status, events and logs.
"""

import argparse
import os
import random
import sys
import tempfile
import time
from pathlib import Path
from threading import Thread

import labs
from fault_judge import Judge
from fault_kinds import FAULTS, HARMLESS, SERVICE, heal
from fault_site import Site

from crm.shell.lab.layout import TieBreaker

SETTLE_S = 120.0
DISTURBANCES = ("", "", "commit", "move", "standby", "cleanup", "restart")
KEYS = 12
NOTICED_S = 8
"""Time until a monitor has seen that a process of the service is gone."""
PAUSE_S = 3.0
"""The longest pause that lost packets alone cause for a client."""
REPORT = (
    "crm status",
    "crm why ip",
    "crm cluster quorum",
    "crm fencing history",
    "crm events --limit 150",
)


class Changes:
    """Sets attributes on random nodes.

    A change may be missing later if it was refused, unanswered or made without quorum.
    """

    def __init__(self, site: Site) -> None:
        self.site = site
        self.count = 0
        self._possible: dict[str, set[str]] = {}

    def make(self, node: str) -> str:
        """Set the next attribute at this node. Return what the command said if it failed."""
        self.count += 1
        key, value = f"change{self.count % KEYS}", str(self.count)
        self._possible.setdefault(key, {""}).add(value)
        code, said = self.site.run(node, "crm", "node", "attribute", self.site.lab.nodes[0], "set", key, value)
        if code == 0 and "has no quorum" not in said:
            self._possible[key] = {value}
        return "" if code == 0 else said.strip()[-300:]

    def missing(self, node: str) -> list[str]:
        have = self.site.attributes(node)
        if have is None:
            return [f"{node} does not tell its attributes"]
        return [
            f"{key} is {have.get(key)} on {node}, not one of {sorted(possible)}"
            for key, possible in self._possible.items()
            if have.get(key, "") not in possible
        ]


class Trials:
    """Trials one after the other, all from one seed."""

    def __init__(self, site: Site, judge: Judge, dice: random.Random, kinds: list[str]) -> None:
        self.site, self.judge, self.dice, self.kinds = site, judge, dice, kinds
        self.changes = Changes(site)
        self.away_s: list[float] = []
        self.made = 0
        self.needed_a_person = 0

    def settle(self) -> str:
        """Wait until everything is healthy. Return the problem that remains after the time limit."""
        end = time.monotonic() + SETTLE_S
        while why := self.site.unwell():
            if time.monotonic() > end:
                return why
            time.sleep(1)
        return ""

    def disturb(self, kind: str, node: str, other: str) -> Thread | None:
        """Do what a person might do at this moment, from another node."""
        commands = {
            "move": ("resource", "move", "service", other),
            "standby": ("node", "standby", node),
            "cleanup": ("resource", "cleanup", "service"),
            "restart": ("resource", "restart", "service"),
        }
        if not kind:
            return None
        if kind == "commit":
            where = [self.dice.choice(self.site.lab.nodes) for _ in range(4)]
            work = Thread(target=lambda: [self.changes.make(each) for each in where], daemon=True)
        else:
            work = Thread(target=self.site.run, args=(other, "crm", *commands[kind]), daemon=True)
        work.start()
        return work

    def take_back(self, kind: str, node: str, other: str) -> None:
        command = {"move": ("resource", "clear", "service"), "standby": ("node", "online", node)}.get(kind)
        for _ in range(10):
            if command is None or self.site.run(other, "crm", *command)[0] == 0:
                return
            time.sleep(2)
        self.judge.wrong(f"{kind} cannot be taken back")

    def one(self, number: int) -> None:
        dice = self.dice
        node, other = dice.sample(self.site.lab.nodes, 2)
        kinds = [dice.choice(self.kinds) for _ in range(dice.choice((1, 1, 1, 2)))]
        during, delay_s, hold_s = dice.choice(DISTURBANCES), dice.uniform(0, 3), dice.choice((1, 3, 6, 12, 20))
        gap_s, change_at = dice.uniform(0, 5), dice.choice(self.site.lab.nodes)
        context = f" during {during}" if during else ""
        print(f"{number:3} {time.strftime('%T')} {' and '.join(kinds)} on {node}{context}, {hold_s} s", flush=True)
        before, began, resets = len(self.judge.wrongs), time.time(), len(self.judge.resets)
        work = self.disturb(during, node, other)
        time.sleep(delay_s if work else 0)
        ends = []
        for place, kind in zip((node, other), kinds, strict=False):
            ends.append(FAULTS[kind](self.site, dice, place))
            time.sleep(gap_s if len(kinds) > 1 else 0)
        self.made += len(kinds)
        time.sleep(
            max(hold_s, NOTICED_S) if SERVICE.intersection(kind.removeprefix("kill-") for kind in kinds) else hold_s
        )
        heal(self.site, dice, ends)
        healed = time.monotonic()
        if work:
            work.join()
        self.take_back(during, node, other)
        if why := self.settle():
            self.needed_a_person += 1
            self.judge.wrong(f"not well {SETTLE_S:.0f} s after healing: {why}")
        elif refused := self.changes.make(change_at):
            self.judge.wrong(f"a healthy cluster refuses a change: {refused}")
        for each in self.site.lab.nodes:
            for missing in self.changes.missing(each):
                self.judge.wrong(missing)
        lost, away_s = self.judge.resets[resets:], self.site.away_s(began, time.time())
        if HARMLESS.issuperset(kinds) and (lost or (away_s > PAUSE_S and not during)):
            self.judge.wrong(f"a harmless fault cost {', '.join(lost) or f'{away_s:.1f} s of the service'}")
        self.away_s.append(away_s)
        print(
            f"    away {away_s:.1f} s, well {time.monotonic() - healed:.0f} s after healing, "
            f"reset or off: {', '.join(lost) or 'none'}",
            *(f"WRONG: {each}" for each in self.judge.wrongs[before:]),
            sep="\n    ",
            flush=True,
        )
        if self.judge.wrongs[before:]:
            self.report(number)

    def report(self, number: int) -> None:
        """Keep what the nodes say about a trial in which something was wrong."""
        lines = [*self.judge.wrongs]
        for node in self.site.lab.nodes:
            for command in REPORT:
                lines += [f"\n--- {node}: {command}", self.site.run(node, *command.split())[1]]
            lines += [f"\n--- {node}: log", self.site.lab.log(node).read_text(errors="replace")[-20_000:]]
        (self.site.folder / f"trial-{number}.txt").write_text("\n".join(lines), encoding="utf-8")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=30.0)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--nodes", type=int, default=2)
    parser.add_argument("--tie-breaker", type=TieBreaker, default=None, help="ping for two nodes, none for more")
    parser.add_argument("--deadtime-ms", type=int, default=2000)
    parser.add_argument("--only", default=",".join(FAULTS), help="the faults to choose from: %(default)s")
    options = parser.parse_args()
    if options.nodes < 2:
        parser.error("--nodes: at least 2, because another node must take the service over")
    if unknown := set(options.only.split(",")) - set(FAULTS):
        parser.error(f"unknown faults: {', '.join(sorted(unknown))}")
    tie_breaker = options.tie_breaker or (TieBreaker.PING if options.nodes == 2 else TieBreaker.NONE)
    labs.own_home()
    folder = Path(tempfile.mkdtemp(prefix="faults-", dir="/tmp"))
    site = Site(folder, options.nodes, tie_breaker, options.deadtime_ms)
    print(
        f"seed {options.seed}, {options.nodes} nodes, tie-breaker {tie_breaker.value}, reports in {folder}", flush=True
    )
    loads = [os.getloadavg()[0]]
    try:
        site.up()
        with Judge(site) as judge:
            trials = Trials(site, judge, random.Random(options.seed), options.only.split(","))
            if why := trials.settle():
                raise SystemExit(f"the service has not started: {why}")
            end, number = time.monotonic() + options.minutes * 60, 0
            while time.monotonic() < end:
                number += 1
                trials.one(number)
                loads.append(os.getloadavg()[0])
    finally:
        site.down()
    print(
        f"seed {options.seed}: {trials.made} faults in {number} trials, {len(judge.wrongs)} times something was wrong, "
        f"{trials.needed_a_person} times a person was needed; service away {sorted(trials.away_s)[number // 2]:.1f} s "
        f"(median), at most {max(trials.away_s):.1f} s; {trials.changes.count} changes; "
        f"load {min(loads):.0f} to {max(loads):.0f}",
        flush=True,
    )
    return 1 if judge.wrongs else 0


if __name__ == "__main__":
    sys.exit(main())
