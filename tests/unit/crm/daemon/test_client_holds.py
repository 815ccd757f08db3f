"""The holds of one node through the operations of a service, in virtual time."""

import asyncio
from contextlib import contextmanager

import pytest

from agents.network.clients import holds
from agents.network.clients.hold_rules import LEASE_MS, RENEWAL_MS, format_rules
from agents.network.clients.holds import Stage
from agents.types import AgentId, OcfCode, Operation, OperationResult
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.cib.settings import Reader
from crm.daemon.observers import served_addresses
from crm.daemon.observers.client_holds import RECOVERY_MS, ClientHolds, HoldHost
from crm.simulator.clock import Clock
from crm.simulator.cluster.loop import Process, VirtualLoop

IP = "192.0.2.10"
SHOP = f"""
primitive ip ocf:vigil:IPaddr params ip={IP}
primitive app systemd:app
primitive check ocf:vigil:ServiceCheck
group shop ip app check
"""
DATABASE = f"""
primitive db ocf:vigil:PostgreSQL
clone db-copies db meta promotable=true
primitive ip ocf:vigil:IPaddr params ip={IP}
colocation with-primary inf: ip db-copies:Promoted
"""
READING = """
primitive read ocf:vigil:IPaddr params ip=192.0.2.11
location with-copy read rule -inf: replication-db ne entitled
"""


def served(text):
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    return list(served_addresses.read(Reader(configuration.root)))


class Machine:
    """A node whose kernel forgets a hold after its lease."""

    def __init__(self, text, active=(), promoted=()):
        self.clock, self.process = Clock(), Process("crm")
        self.loop = VirtualLoop(self.clock, None, lambda *why: pytest.fail(str(why)))
        self.served, self.active, self.promoted = served(text), set(active), set(promoted)
        self.quorate, self.complaint, self.requests_until = True, "", 0
        self.loads = []
        host = HoldHost(
            lambda name: [each for each in self.served if name in (each.resource, *each.servers)],
            lambda: self.active,
            lambda: self.promoted,
            lambda: self.quorate,
            self._load,
            self._has_requests,
            pytest.fail,
        )
        self.holds = ClientHolds(host)

    async def _load(self, stages):
        self.loads.append((self.clock.now, {} if self.complaint else dict(stages)))
        return self.complaint

    async def _has_requests(self, _):
        return self.clock.now < self.requests_until

    @property
    def stage(self):
        at, stages = self.loads[-1] if self.loads else (0, {})
        return stages.get(IP) if self.clock.now < at + LEASE_MS else None

    def wait(self, time_ms):
        asyncio.events._set_running_loop(self.loop)  # noqa: SLF001 - asyncio's interface for other loops
        try:
            self.clock.run_until(self.clock.now + time_ms)
        finally:
            asyncio.events._set_running_loop(None)  # noqa: SLF001

    def run(self, work):
        task = self.loop.start(self.process, work)
        self.wait(0)
        while not task.done():
            self.wait(1)
        return task.result()

    def tell(self, call):
        async def work():
            call()

        self.run(work)

    @contextmanager
    def during(self, action, resource, rc=OcfCode.OK, interval_ms=0):
        operation = Operation(AgentId("ocf", "vigil", "Dummy"), action, resource, interval_ms=interval_ms)
        self.active.add(resource)
        assert self.run(lambda: self.holds.before(operation)) == ""
        yield
        self.tell(lambda: self.holds.on_result(operation, OperationResult(rc)))
        if action == "stop":
            self.active.remove(resource)

    def do(self, *steps, **result):
        for step in steps:
            with self.during(*step.split(), **result):
                pass


@pytest.fixture
def machine():
    made = []
    yield lambda *words, **more: made.append(Machine(*words, **more)) or made[-1]
    for each in made:
        each.loop.end([each.process])


RUNNING = ("ip", "app", "check")


def test_the_node_that_a_service_leaves_is_closed_until_another_one_has_the_address(machine):
    node = machine(SHOP, RUNNING)
    with node.during("stop", "check"):
        assert node.stage is Stage.CLOSED
    node.do("stop app", "stop ip")
    node.wait(holds.CLOSED_MS - 1)
    assert node.stage is Stage.CLOSED
    node.tell(lambda: node.holds.on_taken(IP))
    assert node.loads[-1][1] == {}


def test_an_arriving_address_is_closed_until_all_servers_have_started_and_then_patient_for_a_while(machine):
    node = machine(SHOP)
    with node.during("start", "ip"):
        assert node.stage is Stage.CLOSED
    node.do("start app")
    assert node.stage is Stage.CLOSED
    node.do("start check")
    assert node.stage is Stage.PATIENT
    node.wait(holds.LISTEN_MS + RENEWAL_MS)
    assert node.loads[-1][1] == {}
    count = len(node.loads)
    node.wait(60_000)
    assert len(node.loads) == count


def test_a_slow_start_opens_the_address_and_then_lets_it_refuse(machine):
    node = machine(SHOP)
    node.do("start ip")
    with node.during("start", "app"):
        node.wait(holds.CLOSED_MS + RENEWAL_MS)
        assert node.stage is Stage.PATIENT
        node.wait(holds.PATIENT_MS - holds.CLOSED_MS)
        assert node.stage is None


@pytest.mark.parametrize(("requests_ms", "waited_ms"), [(0, 0), (500, 500), (60_000, holds.DRAIN_MS)])
def test_the_stops_of_a_move_wait_for_the_requests_within_one_limit(machine, requests_ms, waited_ms):
    node = machine(SHOP, RUNNING)
    began = node.clock.now
    node.requests_until = began + requests_ms
    node.do("stop check", "stop app", "stop ip")
    assert node.clock.now - began == waited_ms


def test_a_service_that_does_not_come_back_refuses_after_a_moment(machine):
    node = machine(SHOP, RUNNING)
    node.do("stop check", "stop app")
    node.wait(holds.NEXT_STEP_MS + RENEWAL_MS)
    assert node.stage is None


def test_a_failed_start_ends_the_hold_and_further_attempts_get_none(machine):
    node = machine(SHOP)
    node.do("start ip")
    node.do("start app", rc=OcfCode.UNKNOWN_ERROR)
    assert node.stage is None
    node.do("stop app")
    with node.during("start", "app"):
        assert node.stage is None


@pytest.mark.parametrize(
    "text",
    [
        SHOP.replace("systemd:app", "systemd:app meta target-role=Stopped"),
        f"{SHOP.rstrip()} meta target-role=Stopped",
        f"{SHOP}property stop-all-resources=true",
        f"{SHOP.rstrip()} meta hold-connections=false",
    ],
)
def test_a_stop_on_purpose_holds_nothing(machine, text):
    node = machine(text, RUNNING)
    node.do("stop check", "stop app")
    assert node.loads == []


def test_a_member_that_stays_stopped_does_not_count(machine):
    node = machine(SHOP.replace("ServiceCheck", "ServiceCheck meta target-role=Stopped"))
    node.do("start ip", "start app")
    assert node.stage is Stage.PATIENT
    node.do("stop app")
    assert node.stage is Stage.CLOSED


def test_a_recovery_waits_for_nothing_and_leaves_the_address_open(machine):
    node = machine(SHOP, RUNNING)
    node.requests_until, began = 10**9, node.clock.now
    node.do("monitor app", rc=OcfCode.NOT_RUNNING, interval_ms=1000)
    node.do("stop check", "stop app")
    with node.during("start", "app"):
        assert (node.stage, node.clock.now) == (Stage.PATIENT, began)


def test_an_old_failure_does_not_spoil_a_later_move(machine):
    node = machine(SHOP, RUNNING)
    node.do("monitor check", rc=OcfCode.UNKNOWN_ERROR, interval_ms=1000)
    node.wait(RECOVERY_MS)
    node.do("monitor check", rc=OcfCode.UNKNOWN_ERROR, interval_ms=1000)
    node.do("stop check")
    assert node.stage is Stage.CLOSED


@pytest.mark.parametrize(("name", "value"), [("quorate", False), ("complaint", "nft: No such file or directory")])
def test_a_stop_does_not_wait_without_quorum_or_without_nftables(machine, name, value):
    node = machine(SHOP, RUNNING)
    node.requests_until, began = 10**9, node.clock.now
    setattr(node, name, value)
    node.do("stop check", "stop app", "stop ip")
    assert (node.stage, node.clock.now) == (None, began)


def test_the_kernel_ends_the_hold_of_a_daemon_that_has_died(machine):
    node = machine(SHOP, RUNNING)
    node.do("stop check")
    node.process.kill()
    node.wait(LEASE_MS)
    assert node.stage is None
    assert f"{{ {IP} timeout {LEASE_MS}ms }}" in format_rules({IP: Stage.CLOSED})


def test_the_address_of_a_primary_is_closed_until_its_server_is_promoted_again(machine):
    node = machine(DATABASE, ("ip", "db"), ("db",))
    node.do("demote db", "stop db", "start db")
    assert node.stage is Stage.CLOSED
    node.do("promote db")
    assert node.stage is Stage.PATIENT


def test_a_standby_and_a_finished_promotion_need_no_rules(machine):
    node = machine(DATABASE)
    node.do("start db", "stop db", "start db", "promote db")
    node.promoted.add("db")
    node.do("start ip")
    assert node.loads == []


def test_the_address_for_reading_needs_no_promotion():
    found = [(each.resource, each.servers, each.needs_promotion) for each in served(DATABASE + READING)]
    assert found == [("ip", {"db"}, True), ("read", {"db"}, False)]


@pytest.mark.parametrize(
    ("text", "count"),
    [
        (f"primitive ip ocf:vigil:IPaddr params ip={IP}", 0),
        (f"primitive ip ocf:vigil:IPaddr params ip={IP}\nprimitive lb ocf:vigil:Director\ngroup g ip lb", 0),
        (SHOP.replace("vigil:IPaddr", "heartbeat:IPaddr2"), 0),
        (SHOP.replace("vigil:IPaddr", "heartbeat:IPaddr2").rstrip() + " meta hold-connections=true", 1),
        (SHOP.replace("IPaddr", "CloudAddress"), 1),
        (SHOP.replace(IP, "2001:db8::10"), 1),
        (SHOP.replace(IP, "fe80::10"), 0),
        (SHOP.replace(IP, '"2001:db8::10%x; flush ruleset"'), 0),
        (SHOP.replace(IP, '"192.0.2.10 }; flush ruleset"'), 0),
    ],
)
def test_only_a_usable_address_of_a_service_is_held(text, count):
    assert len(served(text)) == count
