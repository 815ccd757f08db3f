"""Carries out the steps of one trial, heals the faults, and judges the result.

The databases and the clients' records are the truth. What Vigil says is only compared with them.
"""

import re
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import recording
from recording import Write

from crm.shell.lab import cluster
from data_faults import plans, snapshots
from data_faults.checks import Check, Wrong
from data_faults.clients import ADDRESS
from data_faults.plans import Step
from data_faults.site import Site

LOOK_S = 0.5
DOWN_S = 8
"""Time for which a service has to stay down, if the rehearsal has said so."""
LASTING = {Check.HEALING, Check.COPIES, Check.STATUS, Check.PLANNED, Check.ALARM}
SAFE = ("current", "follows")
REHEARSED = {
    "crash": "node {} dies",
    "pause": "node {} dies",
    "cut": "node {} dies",  # The ping node or the majority is on the other side, which fences the node.
    "kill": r"db(?::\d+)? fails on {}",
}


@dataclass
class Result:
    """`lost` also has the writes that an asynchronous service is allowed to lose.

    `asked`: how often the cluster has let a person choose the copy, after work by hand.
    `remark`: what else the driver prints about the trial.
    """

    wrongs: list[Wrong] = field(default_factory=list)
    lost: list[Write] = field(default_factory=list)
    acknowledged: int = 0
    asked: int = 0
    gap_s: float = 0
    remark: str = ""
    diary: list[str] = field(default_factory=list)


def await_none(site: Site, check: Check, obstacle: Callable[[], str], look_s: float = LOOK_S) -> None:
    """Wait until there is no obstacle. Raise Wrong with the one that is left."""
    deadline = time.monotonic() + site.limit_s
    while left := obstacle():
        if time.monotonic() > deadline:
            raise Wrong(check, left)
        time.sleep(look_s)


class Recovery:
    """Waits until one primary serves, all standbys get its writes, and the status says so."""

    def __init__(self, site: Site) -> None:
        self._site, self._since, self._primary = site, time.time(), ""
        self._awaited: Write | None = None

    def primary(self) -> str:
        await_none(self._site, Check.HEALING, self._unwell)
        await_none(self._site, Check.STATUS, lambda: self._untrue() and (self._unwell() or self._untrue()))
        return self._primary

    def _unwell(self) -> str:
        site = self._site
        for node in site.off():
            site.boot(node)
        served = site.clients.served(self._since)
        if served.pop(ADDRESS, None) is None or not served:
            return "no write is acknowledged at the address"
        self._since = time.time()
        if len(served) > 1:
            return f"{' and '.join(served)} acknowledge writes"
        ((self._primary, write),) = served.items()
        if self._primary == site.service.unpromoted:
            raise Wrong(Check.PLANNED, f"{self._primary} was promoted")
        # A delayed standby never has the newest write.
        if self._awaited is None or self._awaited.by != write.by or write.began > self._awaited.began + DOWN_S:
            self._awaited = write
        seen = cluster.status(site.lab.lab, self._primary)
        if seen is None or seen["busy"] or any(node["state"] != "online" for node in seen["nodes"]):
            return "the cluster does not come to rest with all nodes"
        for node in sorted(set(site.nodes) - {self._primary}):
            try:
                with site.clients.connection(node) as database:
                    if not database.has(self._awaited.key if node == site.service.unpromoted else write.key):
                        return f"{node} does not follow {self._primary}"
            except OSError as error:
                return f"the database on {node} does not answer: {error}"
        return ""

    def _untrue(self) -> str:
        status = self._site.status(self._primary)
        following = {each["node"]: each["primary"] for each in status.get("standbys", ()) if each["progress"] in SAFE}
        if following != {node: self._primary for node in self._site.nodes if node != self._primary}:
            return f"all follow {self._primary}, but it has {status.get('standbys')}"
        return "" if status["health"] in ("good", "warning") else f"all is well, but it has {status['findings']}"


class Trial:
    def __init__(self, site: Site, line: str) -> None:
        self._site, self._steps = site, plans.parse(line, len(site.nodes))
        self._result = Result()
        self._nodes: list[str] = []
        self._rehearsal = ""
        self._only_data = False
        self._last_accident = ("", "")
        self._background: list[threading.Thread] = []
        self._idle, self._resumed = ExitStack(), 0.0
        self._afterwards: list[str] = []
        """Scripts that undo the trial's changes of the configuration."""
        self._accidents = sum(step.form in plans.ACCIDENTS for step in self._steps)
        self._may_lose = plans.may_hit_primary(self._steps) and not site.service.synchronous

    def run(self) -> Result:
        site, result = self._site, self._result
        began, first = time.time(), len(site.clients.writes)
        try:
            primary = Recovery(site).primary()
            self._nodes = sorted(site.nodes, key=lambda node: node != primary)
            began = time.time()
            self._make_faults()
            self._judge_data()
            for node in site.nodes if site.service.administrator else ():
                self._script(node, site.service.administrator.tidy)
            for script in self._afterwards:
                self._script(primary, script)
        except Wrong as wrong:
            result.wrongs.append(wrong)
        writes = site.clients.writes[first:]
        if rivals := recording.rivals(write for write in writes if write.client != ADDRESS):
            result.wrongs.append(Wrong(Check.RIVALS, f"{len(rivals)} times, first {rivals[0]}"))
        if not self._accidents and (fenced := site.lab.fenced_since(began)):
            result.wrongs.append(Wrong(Check.PLANNED, f"{', '.join(fenced)} was fenced"))
        result.acknowledged = len(recording.acknowledged(writes))
        at_address = (each for each in writes if each.client == ADDRESS and each.began >= self._resumed)
        result.gap_s = recording.longest_gap_s(at_address, max(began, self._resumed), time.time())
        return result

    def leaves_lab_usable(self) -> bool:
        """Return whether the next trial can use this lab."""
        return not any(wrong.check in LASTING for wrong in self._result.wrongs)

    def _make_faults(self) -> None:
        try:
            for step in self._steps:
                self._take(step)
        except Wrong as wrong:
            self._result.wrongs.append(wrong)
        self._take(Step("heal"))
        for thread in self._background:
            thread.join()

    def _take(self, step: Step) -> None:
        node = self._nodes[int(step.value)] if step.form.endswith(":N") else ""
        self._note(f"{step.name} {node}")
        with self._idle.pop_all() as idle:
            if step.form not in plans.ACCIDENTS and step.name not in ("lag", "pull"):
                idle.close()  # The other steps wait for writes.
            self._actions()[step.name](*([node] if node else [step.value] if step.form.endswith(":S") else []))
        if step.name in REHEARSED:
            self._last_accident = step.name, node

    def _actions(self) -> dict[str, Callable[..., object]]:
        site = self._site
        person = site.service.administrator and site.service.administrator(self._script, self._nodes[0])
        return {
            **{
                name: getattr(person, name.replace("-", "_"), None)
                for name in (Step(each).name for each in plans.ADMINISTRATOR)
            },
            "crash": site.crash,
            "pause": site.pause,
            "cut": site.cut,
            "kill": site.kill,
            "power-cut": site.power_cut,
            "fill-disk": site.fill_disk,
            "fail-disk": partial(site.break_disk, "fail"),
            "lock-disk": partial(site.break_disk, "read-only"),
            "hang-disk": partial(site.break_disk, "hang"),
            "pull": site.pull,
            "plug": site.plug,
            "left": self._await_move,
            "stays": self._stays,
            "lag": site.lag,
            "unlag": site.unlag,
            "switchover": self._switch_over,
            "begin-switchover": self._begin_switchover,
            "update": self._update,
            "stop-all": self._stop_all,
            "snapshot": partial(self._snapshot, only_data=False),
            "snapshot-data": partial(self._snapshot, only_data=True),
            "roll-back": self._roll_back,
            "roll-back-stopped": self._roll_back_stopped,
            "roll-back-cut": self._roll_back_cut,
            "wait": time.sleep,
            "idle": self._begin_idle,
            "boot": site.boot,
            "heal": site.heal,
            "served": self._served,
            "follows": self._follows,
            "entitled": self._entitled,
            "recovered": lambda: Recovery(site).primary(),
            "noticed": self._noticed,
            "rehearse": self._rehearse,
            "compare": self._compare,
        }

    def _begin_idle(self, seconds: float) -> None:
        self._idle.enter_context(self._site.clients.resting())
        time.sleep(seconds)
        self._resumed = time.time()

    def _note(self, text: str) -> None:
        self._result.diary.append(f"{time.strftime('%T')} {text}")

    def _crm(self, node: str, command: str, may_fail: bool = False) -> bool:
        ended = self._site.run(node, "crm", *command.split())
        said = f"crm {command} on {node}: code {ended.returncode}\n{ended.stdout}{ended.stderr}".strip()
        self._note(said)
        if ended.returncode and not may_fail:
            raise Wrong(Check.PLANNED, said)
        return not ended.returncode

    def _script(self, node: str, script: str) -> None:
        ended = self._site.run(node, "bash", "-ec", f"cd /; {script}")
        self._note(said := f"{script} on {node}: code {ended.returncode}\n{ended.stdout}{ended.stderr}".strip())
        if ended.returncode:
            raise Wrong(Check.PLANNED, said)

    def _server(self, check: Check) -> str:
        """Wait for new acknowledgements at the address and at a node, and return that node."""
        since, served = time.time(), self._site.clients.served
        await_none(self._site, check, lambda: "" if {ADDRESS} < served(since).keys() else "the service stays down")
        return max((write.began, name) for name, write in served(since).items() if name != ADDRESS)[1]

    def _served(self) -> None:
        """Wait for any acknowledgement. A crowd can keep the client of the address out."""
        since, served = time.time(), self._site.clients.served
        await_none(self._site, Check.HEALING, lambda: "" if served(since) else "the service stays down")

    def _await_move(self, node: str) -> None:
        since, served = time.time(), self._site.clients.served

        def stays() -> str:
            return "" if {ADDRESS} < served(since).keys() - {node} else f"the service has not left {node}"

        await_none(self._site, Check.HEALING, stays)

    def _stays(self, seconds: float) -> None:
        site, since = self._site, time.time()
        time.sleep(seconds)
        if fenced := site.lab.fenced_since(since):
            raise Wrong(Check.PLANNED, f"{', '.join(fenced)} was fenced")
        before = max(
            (each for each in site.clients.writes[:] if each.by not in ("", ADDRESS) and each.began < since),
            key=lambda each: each.began,
        )
        if others := site.clients.served(since).keys() - {ADDRESS, before.by}:
            raise Wrong(Check.PLANNED, f"the service has moved from {before.by} to {', '.join(others)}")

    def _follows(self, node: str) -> None:
        site, since = self._site, time.time()

        def behind() -> str:
            site.lab.ask("resume", node=node)
            site.lab.ask("heal")
            site.boot(node)
            new = {each.key for each in recording.acknowledged(site.clients.writes[:]) if each.began > since}
            with suppress(OSError), site.clients.connection(node) as database:
                if new & database.stored():
                    return ""
            return f"{node} has none of {len(new)} new writes"

        await_none(site, Check.HEALING, behind)

    # --- planned work -------------------------------------------------------------------------------------------------

    def _switch_over(self, node: str) -> None:
        unfit = node in self._site.lagging or node == self._site.service.unpromoted
        limit_s = 2 if unfit else int(self._site.limit_s)
        done = self._crm(node, f"resource switchover db {node} --timeout {limit_s}", may_fail=unfit)
        self._site.heal()
        if (server := self._server(Check.PLANNED)) != (node if done else self._nodes[0]):
            raise Wrong(Check.PLANNED, f"{server} serves after a switchover that {'succeeded' if done else 'failed'}")

    def _begin_switchover(self, node: str) -> None:
        command = f"resource switchover db {node} --timeout 2"
        self._background.append(threading.Thread(target=self._crm, args=(node, command, True)))
        self._background[-1].start()

    def _update(self) -> None:
        # An update does not begin while the failures of earlier trials are on record.
        self._crm(self._nodes[0], "--wait resource cleanup")
        for node in self._nodes:
            self._crm(node, f"cluster update {node} --run true")

    def _stop_all(self, meanwhile: Callable[[], object] | None = None) -> None:
        """`meanwhile`: work by hand. After it the start may fail, because the service waits for a choice."""
        site = self._site
        self._crm(self._nodes[0], "cluster stop --all --force")
        if meanwhile:
            meanwhile()
        for node in self._nodes:
            site.lab.ask("power-off", node=node)
        site.heal()
        self._await_all_nodes()
        self._crm(self._nodes[-1], "cluster start --all", may_fail=bool(meanwhile))

    def _await_all_nodes(self) -> None:
        site = self._site
        await_none(site, Check.HEALING, lambda: "" if site.lab.online() == set(site.nodes) else "a node does not join")

    # --- snapshots ----------------------------------------------------------------------------------------------------

    def _snapshot(self, node: str, *, only_data: bool) -> None:
        self._only_data = only_data
        snapshots.take(self._site, node)

    def _put_snapshot_back(self, node: str) -> None:
        snapshots.put_back(self._site, node, only_data=self._only_data)

    def _roll_back(self, node: str) -> None:
        self._put_snapshot_back(node)
        self._boot_first(node)

    def _roll_back_stopped(self, node: str) -> None:
        self._stop_all(lambda: self._put_snapshot_back(node))

    def _roll_back_cut(self, node: str) -> None:
        self._site.power_cut()
        self._roll_back(node)

    def _boot_first(self, node: str) -> None:
        self._site.boot(node)
        self._site.heal()
        self._await_all_nodes()
        self._site.lab.wait_idle(node)

    # --- what Vigil says ----------------------------------------------------------------------------------------------

    def _standbys(self) -> dict[str, Any]:
        return {each["node"]: each["progress"] for each in self._site.status(self._nodes[0]).get("standbys", ())}

    def _noticed(self, node: str) -> None:
        self._server(Check.HEALING)
        text = f"{node} gets no changes, and is said to follow"
        await_none(self._site, Check.STATUS, lambda: text if self._standbys().get(node) in SAFE else "")

    def _entitled(self, node: str) -> None:
        text = f"{node} gets all changes, and does not become current"
        await_none(self._site, Check.HEALING, lambda: "" if self._standbys().get(node) == "current" else text)

    def _findings(self) -> set[str]:
        return {each["code"] for each in self._site.status(self._nodes[0]).get("findings", ())}

    def _rehearse(self) -> None:
        standbys = self._standbys()
        if self._accidents == 1 and "current" in standbys.values():
            self._may_lose = False
        self._rehearsal = self._site.run(self._nodes[0], "crm", "rehearse", "--all").stdout
        self._note(f"{standbys}\n{self._rehearsal}")

    def _compare(self) -> None:
        site, (accident, node) = self._site, self._last_accident
        # The rehearsal lets one instance of each role fail.
        where = f"(?:{'|'.join(self._nodes[1:])})" if accident == "kill" and node != self._nodes[0] else node
        row = re.search(f"^{REHEARSED[accident].format(where)} .*", self._rehearsal, re.MULTILINE) if accident else None
        if row is None:
            raise Wrong(Check.REHEARSAL, f"it has no row for {accident} {node}")
        said, since = " ".join(row[0].split()), time.time()
        if accident != "kill":
            await_none(site, Check.REHEARSAL, lambda: "" if node in site.off() else f"{node} is not fenced")
        elif node == self._nodes[0]:
            await_none(
                site, Check.HEALING, lambda: "" if self._has_failed(node, since) else "the killed server goes on"
            )
        if "DOWN" in said:
            since = time.time()
            time.sleep(DOWN_S)
            if served := site.clients.served(since):
                raise Wrong(Check.REHEARSAL, f"{said}; but {', '.join(served)} serve")
            return
        server = self._server(Check.REHEARSAL)
        # The rehearsal admits that it cannot know whether a restarted primary is chosen again.
        left_open = (accident, node) == ("kill", self._nodes[0]) and "The agent of db decides" in self._rehearsal
        if not left_open and (server != self._nodes[0]) != ("moved" in said):
            raise Wrong(Check.REHEARSAL, f"{said}; but the primary was {self._nodes[0]} and is {server}")

    def _has_failed(self, client: str, since: float) -> bool:
        return any(each.ended > since and each.client == client and each.error for each in self._site.clients.writes)

    # --- the data -----------------------------------------------------------------------------------------------------

    def _judge_data(self) -> None:
        try:
            primary = Recovery(self._site).primary()
        except Wrong:
            for node in self._site.clients.served(time.time() - DOWN_S).keys() - {ADDRESS}:
                self._count_losses(node)
            raise
        else:
            self._compare_copies(primary, self._count_losses(primary))

    def _count_losses(self, primary: str) -> set[str]:
        """Look for all writes since the lab began. Return the primary's keys."""
        site, result = self._site, self._result
        writes = site.clients.writes[:]
        stored = self._stored(primary)
        result.lost = recording.lost(writes, stored | site.missed)
        site.missed.update(write.key for write in result.lost)
        if lost := self._unexcused(result.lost):
            result.wrongs.append(Wrong(Check.LOSS, f"{len(lost)}, from {lost[0]} to {lost[-1]}"))
        return stored

    def _unexcused(self, lost: list[Write]) -> list[Write]:
        """Return the lost writes that the service has promised to keep."""
        return [] if self._may_lose else lost

    def _compare_copies(self, primary: str, stored: set[str]) -> None:
        site = self._site

        def difference() -> str:
            for node in sorted(set(site.nodes) - {primary}):
                copy = self._stored(node)
                if lacking := stored - copy:
                    return f"{node} lacks {len(lacking)} keys of the primary, such as {min(lacking)}"
                if extra := copy - stored and copy - self._stored(primary):
                    return f"{node} has {len(extra)} keys that the primary lacks, such as {min(extra)}"
            return ""

        await_none(site, Check.COPIES, difference)

    def _stored(self, node: str) -> set[str]:
        keys: set[str] = set()

        def read() -> str:
            try:
                with self._site.clients.connection(node) as database:
                    keys.update(database.stored())
            except OSError as error:
                return f"the database on {node} does not answer: {error}"
            return ""

        await_none(self._site, Check.HEALING, read)
        return keys
