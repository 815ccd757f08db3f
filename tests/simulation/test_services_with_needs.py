"""An application fails whenever its database is away. The cluster must neither blame it nor its node.

Agents are slow. During `wait`, a client keeps changing the configuration, so that the DC replaces its plans.
"""

import asyncio
import itertools

import pytest
from calm_cluster import fence_device, play, set_meta, set_role
from lxml import etree

from agents.types import OcfCode, OperationResult
from crm.admin.editing.configuration import Configuration as Edit
from crm.admin.editing.configuration import Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.simulator.cluster.agents import CHANGING, SimulatedRunner
from crm.simulator.cluster.box import PROMOTED
from crm.simulator.cluster.configuration import Configuration
from crm.workflows.protect import needs
from crm.workflows.protect.request import NeedsRequest

EMPTY = "<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
SITE = """node 1: n1
node 2: n2
primitive app ocf:sim:Dummy op monitor interval=2s
primitive check ocf:vigil:ServiceCheck meta container=app op monitor interval=2s
group g0 app check meta resource-stickiness=1 migration-threshold=1 failure-timeout=60s
primitive db ocf:sim:Stateful op monitor interval=1s role=Promoted
clone dbs db meta promotable=true
primitive address ocf:vigil:IPaddr params ip=192.0.2.1
colocation c inf: address dbs:Promoted
order o Mandatory: dbs:promote address:start
"""
BOTH = ("db", "address")  # The simulated agent is no known database, so its address is a service of its own.
NEEDS, RESTART, BESIDE = NeedsRequest(BOTH), NeedsRequest(restart_with=BOTH), NeedsRequest(BOTH, beside=("db",))


class Site:
    """`fragile`: the resource that fails without the database. `broken`: resources that always fail, with a node."""

    def __init__(self, run, patch, fragile):
        self.run, self.world, self.fragile = run, run.world, fragile
        self.log, self.broken, self.failures, self.edits = [], set(), 0, itertools.count()
        real = SimulatedRunner.run
        self.world.run_for(1_000)

        async def agent(runner, operation):
            name, action = operation.resource.partition(":")[0], operation.action
            node = operation.meta.get("CRM_meta_on_node")
            if action in CHANGING:
                self.log.append(f"{action} {name}")
                await asyncio.sleep(1.5)
            fails = (name == self.fragile and not self.serves()) or (name, node) in self.broken
            if fails and (action == "start" or operation.interval_ms):
                self.failures += 1
                self.log.append(f"failed {action} {name}")
                return OperationResult(OcfCode.UNKNOWN_ERROR)
            result = await real(runner, operation)
            self.log += [f"end of {action} {name}"] * (action in CHANGING)
            return result

        patch.setattr(SimulatedRunner, "run", agent)

    def box(self, name):
        return next((box for box in self.world.boxes.values() if name in box.running), None)

    def serves(self):
        return self.box("address") is not None and PROMOTED in self.box("address").running.values()

    def wait(self, seconds):
        for _ in range(seconds):
            set_meta(self.run, "primitive", "address", "note", str(next(self.edits)))
            self.world.run_for(1_000)

    def until(self, entry):
        for _ in range(300):
            if entry in self.log:
                return
            self.world.run_for(100)
        raise AssertionError(f"no {entry} in {self.log}")

    def switch_over(self):
        old = self.box("address")
        self.world.set_promotion_score(old, "db", "-1")
        self.wait(18)
        assert self.serves() and self.box("address") is not old

    def crash_database(self):
        running = self.box("address").running
        del running[next(name for name, role in running.items() if role == PROMOTED)]

    def fail_counts(self):
        found = []

        async def read(node):
            found.append(node.cib.document.xpath("//nvpair[starts-with(@name, 'fail-count-')]/@name"))

        self.run.clients.ask(self.world.dc(), read)
        self.world.run_for(100)
        return [name for name in found[0] if "-db" not in name]

    def in_order(self, *entries):
        return [each for each in self.log if each in entries] == list(entries)


def tell(story, wish=NEEDS, fragile="check"):
    edit = Edit(xml.parse(EMPTY))
    edit.apply(parse(SITE), Mode.CREATE)
    needs.write(edit, "g0", wish)
    resources, constraints = (
        [etree.tostring(each, encoding="unicode") for each in edit.root.find(f"configuration/{section}")]
        for section in ("resources", "constraints")
    )
    configuration = Configuration(
        {"stonith-enabled": "true"}, [fence_device("n1 n2"), *resources], constraints,
        tops=["g0"], primitives=["app", "check", "address"], clones=["db"], promotables=["db"],
    )  # fmt: skip

    def told(run):
        with pytest.MonkeyPatch.context() as patch:
            story(Site(run, patch, fragile))

    if failure := play(told, configuration, size=2).failure:
        pytest.fail(failure)


def test_a_failing_check_during_a_switchover_restarts_nothing():
    def story(site):
        site.switch_over()
        assert site.failures and "stop app" not in site.log and not site.fail_counts()

    tell(story)


@pytest.mark.extended
@pytest.mark.parametrize("fragile", ["check", "app"])
def test_the_loss_of_the_primary_s_node_leaves_no_ban(fragile):
    def story(site):
        home = site.box("app")
        if site.box("address") is home:
            site.switch_over()
        site.log.clear()
        site.world.cut_power(int(site.box("address").name[1]))
        site.world.run_for(40_000)
        assert site.serves() and f"failed monitor {fragile}" in site.log, str(site.log)
        assert site.box("check") is home and not site.fail_counts()
        assert ("stop app" in site.log) is (fragile == "app"), str(site.log)

    tell(story, NEEDS, fragile)


@pytest.mark.extended
def test_an_outage_may_outlast_the_failure_timeout():
    def story(site):
        set_role(site.run, "clone", "dbs", "Stopped")
        site.world.run_for(200_000)
        set_role(site.run, "clone", "dbs", "Started")
        site.world.run_for(45_000)
        assert site.serves() and site.failures and "stop app" not in site.log and not site.fail_counts()

    tell(story)


@pytest.mark.extended
def test_an_application_that_does_not_connect_again_is_restarted_on_its_node():
    def story(site):
        home = site.box("app")
        site.broken.add(("check", home.name))
        site.switch_over()
        assert "stop app" not in site.log
        site.until("stop app")
        site.broken.clear()
        site.wait(8)
        assert site.box("check") is home and not site.fail_counts()

    tell(story)


@pytest.mark.parametrize("wish", [NEEDS, pytest.param(RESTART, marks=pytest.mark.extended)])
def test_a_crashed_application_waits_and_starts_once_on_its_node(wish):
    def story(site):
        home = site.box("app")
        site.switch_over()
        assert site.in_order("end of start address", "start app"), str(site.log)
        assert site.box("check") is home and not site.fail_counts()

    tell(story, wish, "app")


@pytest.mark.parametrize("wish", [NEEDS, pytest.param(BESIDE, marks=pytest.mark.extended)])
def test_a_start_that_fails_with_the_database_leaves_no_ban(wish):
    def story(site):
        home = site.box("app")
        set_role(site.run, "group", "g0", "Stopped")
        site.wait(4)
        set_role(site.run, "group", "g0", "Started")
        site.until("start app")
        site.crash_database()
        site.wait(22)
        assert site.failures == 1 and not site.fail_counts(), str(site.log)
        assert site.box("check") is (home if wish is NEEDS else site.box("address"))

    tell(story, wish, "app")


@pytest.mark.extended
@pytest.mark.parametrize("wish", [NEEDS, BESIDE])
def test_a_fault_of_its_own_still_moves_it_once(wish):
    def story(site):
        home = site.box("app")
        site.world.run_for(5_000)
        site.broken.add(("app", home.name))
        site.wait(30)
        assert site.box("check") not in (home, None) and site.fail_counts()
        assert site.log.count("demote db") == (wish is BESIDE)

    tell(story, wish)


@pytest.mark.parametrize("end", ["repair", *(pytest.param(x, marks=pytest.mark.extended) for x in ("spare", "power"))])
def test_a_broken_release_moves_the_database_beside_it_only_once(end):
    def story(site):
        first = site.box("app")
        site.world.run_for(5_000)
        site.broken = {("app", "n1"), ("app", "n2")}
        site.world.run_for(200_000)
        assert site.log.count("demote db") == 1 and site.log.count("failed start app") > 2, str(site.log)
        second = site.box("address")
        site.broken = set() if end == "repair" else {("app", second.name)}
        if end == "power":
            site.world.cut_power(int(second.name[1]))
        site.world.run_for(800_000 if end == "spare" else 75_000)
        assert site.box("check") is (second if end == "repair" else first), str(site.log)

    tell(story, BESIDE)


@pytest.mark.parametrize("wish", [NEEDS, *(pytest.param(x, marks=pytest.mark.extended) for x in (RESTART, BESIDE))])
def test_a_shutdown_and_a_cold_start_keep_the_order(wish):
    def story(site):
        for box in site.world.boxes.values():
            site.world.restart_unit(box, 3_000)
        site.world.run_for(45_000)
        assert site.in_order("end of stop app", "stop address", "end of start address", "start app"), str(site.log)
        assert site.in_order("end of stop app", "demote db") and site.box("check") and not site.failures

    tell(story, wish, "app")
