"""Records one trial of the whole site for the judge, and compares rows and files afterwards.

Questions to the cluster cost processor time. So health is asked for while a client or a node is missing something, and
once at the end. After an accident a person tidies up, as the findings ask. After planned work nobody does.
"""

import json
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from typing import Any

import recording

from crm.shell.lab import cluster
from crm.shell.lab.layout import LabError
from data_faults import plans
from data_faults.checks import Check, Wrong
from data_faults.clients import ADDRESS
from data_faults.folders import mirrored_until
from data_faults.plans import Step
from data_faults.trial import Result, Trial, await_none
from data_faults.year import judge, shop
from data_faults.year.building import MIRRORED, SAVED, WholeSite
from data_faults.year.judge import SERVICES, Command, Look, Occasion, Outage, Story

WATCH_S = 4
HEALTH_S = 1.5
"""Time between two questions for the health at the end of a trial. Each of them starts the fence agent."""
DELIVERY_S = 45
"""Time for which the driver waits for a message that is due."""
ALL_UP = dict.fromkeys(SERVICES, "up")
REPAIR = f"""crm cluster update --cancel; crm -F maintenance off; for n in n1 n2 n3; do crm -F node online $n; done
    crm -F configure apply -f {SAVED} --exactly; crm -F resource clear shop; crm -F resource clear wiki"""


def holds_within(limit_s: float, condition: Callable[[], object]) -> bool:
    with suppress(LabError):
        cluster.wait_for(condition, limit_s, "")
        return True
    return False


class WatchedTrial(Trial):
    _site: WholeSite

    def __init__(self, site: WholeSite, line: str) -> None:
        super().__init__(site, line)
        self._accidents += sum(step.form in plans.SITE_ACCIDENTS for step in self._steps)
        self._commands: list[Command] = []
        self._looks: list[Look] = []
        self._absences: dict[tuple[str, float], float] = {}
        occasion = Occasion.ACCIDENT if self._accidents else Occasion.PLANNED
        self._known = Story(occasion, site.judged, looks=self._looks, commands=self._commands)
        self._began = time.time()
        self._mirrored: dict[str, float | None] = {}
        self._well = False

    def run(self) -> Result:
        over = threading.Event()
        with ThreadPoolExecutor(1) as thread:
            watching = thread.submit(self._watch, over)
            try:
                result = super().run()
            finally:
                over.set()
        watching.result()
        holds_within(DELIVERY_S, lambda: not any(judge.missing_alerts(self._story())))
        self._site.judged, story = time.time(), self._story()
        result.wrongs += judge.wrongs(story)
        self._sum_up(story)
        if not self._well:
            self._repair()
        return result

    def leaves_lab_usable(self) -> bool:
        return self._well

    def _take(self, step: Step) -> None:
        if step.form in plans.ACCIDENTS | plans.SITE_ACCIDENTS and not self._mirrored:
            self._mirrored = {name: mirrored_until(self._site, self._nodes[0], f"{name}-files") for name in MIRRORED}
        try:
            super()._take(step)
        except (LabError, AssertionError) as error:  # from the lab, and from the commands of a set-up
            raise Wrong(Check.PLANNED, str(error)) from error

    # --- the record ---------------------------------------------------------------------------------------------------

    def _expect(self, **known: Any) -> None:
        """Tell the judge what a step does, in the fields of `Story`. A trial of several steps spares no service."""
        if plans.count_faults(self._steps) > 1:
            known.pop("spared", None)
        joined = {name: getattr(self._known, name) | value for name, value in known.items() if isinstance(value, set)}
        self._known = replace(self._known, **known | joined)

    def _writes(self, service: str) -> list[recording.Write]:
        return [each for each in self._site.visitors[service].writes[:] if each.began > self._began]

    def _story(self) -> Story:
        outages = [Outage(*key, until) for key, until in self._absences.copy().items()]
        for name in SERVICES:
            outages += judge.outages(name, (each for each in self._writes(name) if each.client == ADDRESS))
        return replace(self._known, outages=outages, messages=self._site.messages[:])

    def _sum_up(self, story: Story) -> None:
        messages = [each for each in story.messages if each.at >= story.began]
        lines = [(each.at, f"alert: {each.state} {each.code}: {each.text}") for each in messages]
        lines += [(each.began, f"health: {each.health}") for each in story.looks]
        lines += [(each.began, str(each)) for each in story.outages]
        self._result.diary += [f"{time.strftime('%T', time.localtime(at))} {text}" for at, text in sorted(lines)]
        away = ", ".join(f"{each.subject} {each.ended - each.began:.0f} s" for each in story.outages)
        told = ", ".join(f"{each.code} {each.subject}" for each in messages if each.state == "problem")
        files = sum(len(recording.acknowledged(self._writes(name))) for name in MIRRORED)
        self._result.remark = f"{files} files{self._result.remark}; away: {away or 'nothing'}; alerts: {told or 'none'}"

    def _watch(self, over: threading.Event) -> None:
        site, since = self._site, {}
        while not over.wait(WATCH_S):
            now = time.time()
            since = {node: since.get(node, now) for node in site.off()}
            self._absences.update(dict.fromkeys(since.items(), now))
            witnesses = [node for node in site.nodes if node not in since and node not in self._known.hit]
            if witnesses and (since or self._unserved(now - WATCH_S)):
                self._look(witnesses[len(self._looks) % len(witnesses)])

    def _look(self, node: str) -> dict[str, Any]:
        """Record the health, and return it. Empty if the node has no answer."""
        began, ended = time.time(), self._site.run(node, "crm", "cluster", "health", "--json")
        if ended.returncode not in (0, 1) or not ended.stdout.rstrip().endswith("}"):
            return {}
        said = json.loads(ended.stdout)
        self._looks.append(Look(began, time.time(), said["health"], ended.returncode))
        return said

    def _unserved(self, since: float, services: Iterable[str] = SERVICES) -> str:
        down = [name for name in services if ADDRESS not in self._site.visitors[name].served(since)]
        return f"no answer from {', '.join(down)}" if down else ""

    def _await_service(self, services: Iterable[str] = SERVICES, since: float = 0) -> None:
        """Wait until the services have acknowledged a write that began after a time. 0: now."""
        since = since or time.time()
        await_none(self._site, Check.HEALING, lambda: self._unserved(since, services))

    def _command(self, node: str, text: str, wanted: Mapping[str, str] = ALL_UP, may_fail: bool = False) -> None:
        """Type a command that waits, and record what a client finds right after it."""
        self._confirm(f"crm {text}", int(not self._crm(node, text, may_fail)), wanted)

    def _confirm(self, text: str, code: int, wanted: Mapping[str, str]) -> None:
        ended = time.time()
        self._commands.append(Command(text, code, wanted, {fact: self._fact(fact, ended) for fact in wanted}))

    def _fact(self, fact: str, since: float = 0) -> str:
        """Return whether `SERVICE` was up at a time, or the present `SERVICE node`, or the text of `SERVICE PAGE`."""
        service, _, page = fact.partition(" ")
        if not page:
            holds_within(self._site.limit_s, lambda: self._state(service, since))
            return self._state(service, since)
        if page == "node":
            return self._site.holder(service)
        try:
            with self._site.visitors[service].connection(ADDRESS) as pages:
                return pages.ask(f"/{page}")
        except OSError as error:
            return str(error)

    def _state(self, service: str, since: float) -> str:
        return judge.state_after(since, (each for each in self._writes(service) if each.client == ADDRESS))

    # --- the end of a trial -------------------------------------------------------------------------------------------

    def _make_faults(self) -> None:
        self._await_service()
        self._began = time.time()
        super()._make_faults()
        if self._result.wrongs:
            self._undo_work()

    def _judge_data(self) -> None:
        self._await_service()
        super()._judge_data()
        for name in MIRRORED:
            self._judge_files(name)
            if rivals := recording.rivals(each for each in self._writes(name) if each.client != ADDRESS):
                self._result.wrongs.append(Wrong(Check.RIVALS, f"{name}: first {rivals[0]}"))
        tidy = bool(self._accidents or self._result.wrongs)
        await_none(self._site, Check.ALARM, lambda: self._unwell(tidy), HEALTH_S)
        self._well = True

    def _count_losses(self, primary: str) -> set[str]:
        """Also look for the rows that the application has written."""
        site = self._site
        orders = [each._replace(client=shop.ROW.format(each.client)) for each in site.visitors["shop"].writes[:]]
        stored = super()._count_losses(primary)
        if lost := recording.lost(orders, stored | site.missed):
            site.missed.update(each.key for each in lost)
            self._result.lost += lost
            self._result.wrongs.append(Wrong(Check.LOSS, f"{len(lost)} rows of orders, from {lost[0]}"))
        return stored

    def _judge_files(self, service: str) -> None:
        site, writes = self._site, self._site.visitors[service].writes[:]
        node = site.holder(service)

        def lacking(where: str) -> list[recording.Write]:
            return recording.lost(writes, site.files(service, where) | site.gone[service])

        def restored() -> bool:
            return self._crm(node, f"--force files restore {service} --aside", may_fail=True) and not lacking(node)

        if lost := lacking(node):
            self._result.wrongs += judge.lost_files(lost, self._known.occasion, self._mirrored.get(service))
            self._result.remark += f", {service} lacked {len(lost)}"
            disk_is_gone = any(step.name.startswith("replace") for step in self._steps)
            if not disk_is_gone and not holds_within(site.limit_s, restored):
                self._result.wrongs.append(Wrong(Check.LOSS, f"{lost[0]} of {service} is not set aside"))
            site.gone[service].update(each.key for each in lacking(node))
        spares = [each for each in site.nodes if each != node]
        await_none(site, Check.COPIES, lambda: "; ".join(f"{n} lacks files of {service}" for n in spares if lacking(n)))

    def _unwell(self, tidy: bool) -> str:
        """Return the findings that keep health from being good. `tidy`: remove those that wait for a person."""
        site, said = self._site, self._look(self._site.nodes[0])
        if said.get("health") == "good":
            return ""
        found = {each["code"]: each["cause"] for each in said.get("findings", ()) if each["severity"] != "notice"}
        if tidy and "operation-failed" in found:
            self._crm(site.nodes[0], "--wait resource cleanup", may_fail=True)
        if tidy and "data-kept-aside" in found:
            for node in site.nodes:
                self._script(node, site.service.administrator.tidy)
            for name in MIRRORED:
                self._crm(site.nodes[0], f"--force files discard {name} --aside", may_fail=True)
        return f"health has {found or 'no answer'}"

    def _undo_work(self) -> None:
        """End what a step has left half done."""
        site = self._site
        for node in site.nodes:
            self._note(site.run(node, "sh", "-c", "crm status; crm why shop; systemctl start vigild").stdout)
        holds_within(site.limit_s, lambda: site.lab.online() == set(site.nodes))
        site.run(site.nodes[0], "sh", "-c", f"{REPAIR}; crm -F resource cleanup")

    def _repair(self) -> None:
        """Try to keep the lab for the next trial, because a new one takes minutes."""
        with suppress(Wrong, LabError):
            self._site.heal()
            self._undo_work()
            self._await_service()
            for name in MIRRORED:  # Tidying up discards what is set aside, and the next trial would miss it.
                self._judge_files(name)
            await_none(self._site, Check.HEALING, lambda: self._unwell(tidy=True), HEALTH_S)
            self._well = True
        self._site.judged = time.time()
