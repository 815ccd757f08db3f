"""The rules that the daemon applies to each row of the table of node steps."""

import asyncio
import json
from importlib.util import find_spec
from pathlib import Path
from types import SimpleNamespace

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.services.guests import facts as guests
from agents.storage.drbd import facts as drbd
from crm.api.server import Call, Peer
from crm.cib import xml
from crm.daemon.methods import steps
from crm.daemon.methods.databases import DatabaseMethods
from crm.daemon.methods.files import FileMethods
from crm.shell.session import READING
from crm.workflows.steps import orders, table

VOLUME = drbd.Order("shop", ["/srv/shop"])
PARAMETERS = {
    "application.prepare": {"node": "n1", "units": "a.service\nb.service", "ip": "192.0.2.9"},
    "guest.prepare": {"node": "n1", "agent": "VirtualMachine", "name": "mail"},
    "compose.prepare": {"node": "n1", "order": '{"name": "shop"}'},
    "volume.prepare": {"node": "n1", "order": '{"name": "shop"}'},
    "fencing.prepare": {"node": "n1", "disk": "/dev/{x}"},
    "database.prepare": {"service": "redis", "servers": "n1 n2", "ip": "192.0.2.9"},
    "provisioning.apply": {"node": "n1", "to": "n2", "units": "a.service"},
    **{f"backup.{each}": {"node": "n1", "service": "shop"} for each in ("prepare", "save", "prove", "restore")},
    "files.discard": {"node": "n1", "resource": "files"},
    "files.restore": {"node": "n1", "resource": "files", "holders": "n2"},
}
CHANGING = [
    pytest.param(method, step, id=f"{method}-{step.name}")
    for method, rows in table.METHODS.items()
    for step in rows
    if step.changes
]


class Members:
    """The methods of two members. Their programs run until `finish` is called."""

    def __init__(self, monkeypatch, code=0, output=b'{"password": ""}'):
        self.events, self.begun, self.ended, self.faults = [], [], [], []
        self.methods, self.questions = {1: {}, 2: {}}, {1: {}, 2: {}}
        self.may_end = asyncio.Event()

        async def run_process(command, environment, limit_ms, stdin):
            self.begun.append((*command[3:], json.loads(stdin)))
            await self.may_end.wait()
            self.ended.append(command[-1])
            return SimpleNamespace(code=code, stdout=output, stderr=b"no room")

        monkeypatch.setattr(steps, "run_process", run_process)
        for number in self.methods:
            node = self.node(number)
            own = steps.StepMethods(node)
            own.register()
            files = FileMethods(node, own)
            self.methods[number] |= {"files.discard": files.discard, "files.restore": files.restore}
            self.methods[number]["database.prepare"] = DatabaseMethods(node, own).prepare

    def node(self, number):
        names, folders = {1: "n1", 2: "n2"}, {"run_dir": Path("/run/x"), "state_dir": Path("/var/x")}
        return SimpleNamespace(
            broken=self.faults.append,
            name_of=names.get,
            settings=SimpleNamespace(node_id=number, node_name=names[number], nodes=names.items(), **folders),
            cib=SimpleNamespace(document=xml.empty()),
            controller=SimpleNamespace(view=SimpleNamespace(group=names)),
            journal=SimpleNamespace(record=lambda _, fields: self.events.append(f"{fields['by']} {fields['text']}")),
            api=SimpleNamespace(method=self.methods[number].__setitem__),
            peers=SimpleNamespace(
                handler=self.questions[number].__setitem__,
                call=lambda other, name, params: self.questions[other][name](params),
            ),
        )

    async def begin(self, method, **params):
        call = Call(method, PARAMETERS.get(method, {}) | params, Peer(1, 0, 0, user="ann"))
        client = asyncio.ensure_future(self.methods[1][method](call))
        await self.rest()
        return client

    async def finish(self):
        self.may_end.set()
        await self.rest()

    async def rest(self):
        for _ in range(100):
            await asyncio.sleep(0)


@pytest.mark.parametrize(("method", "step"), CHANGING)
def test_a_changing_step_survives_its_client_and_leaves_an_event(monkeypatch, method, step):
    async def story():
        client = await members.begin(method, **({"step": step.name} if step.program in orders.OF_PROGRAM else {}))
        client.cancel()
        await members.rest()
        await members.finish()

    members = Members(monkeypatch)
    asyncio.run(story())
    assert step.name in members.ended and len(members.events) == len(members.ended) and not members.faults
    assert any(each.startswith(f"ann {step.event.partition('{')[0]}") for each in members.events)
    assert method not in READING


def test_an_undo_waits_for_its_step_and_an_inspection_does_not(monkeypatch):
    async def story():
        await members.begin("application.prepare", step="take")
        await members.begin("application.prepare", step="give")
        await members.begin("application.inspect", step="inspect", node="n1")
        assert [each[1] for each in members.begun] == ["take", "inspect"]
        await members.finish()

    members = Members(monkeypatch)
    asyncio.run(story())
    assert members.events == [
        "ann took a.service, b.service over from systemd on n1",
        "ann gave a.service, b.service back to systemd on n1",
    ]


@pytest.mark.parametrize(("ending", "why"), [({"code": 1}, "no room"), ({"output": b"hello"}, "no JSON object")])
def test_a_failed_change_leaves_an_event_and_the_daemon_runs_on(monkeypatch, ending, why):
    async def story():
        await members.finish()
        await (await members.begin("guest.prepare", step="take"))

    members = Members(monkeypatch, **ending)
    with pytest.raises(ApiError, match=why):
        asyncio.run(story())
    assert "failed" in members.events[0] and why in members.events[0] and not members.faults


@pytest.mark.parametrize(
    ("method", "params"),
    [
        ("application.inspect", {"step": "take"}),
        ("fencing.inspect", {"step": "format_disk"}),
        ("application.prepare", {}),
        ("application.prepare", {"step": "take", "units": "--all"}),
        ("fencing.prepare", {"step": "watch", "disk": [1]}),
        ("fencing.prepare", {"step": "watch", "timeout_s": "5"}),
        ("application.prepare", {"step": "take", "unit": "a.service"}),
        ("application.prepare", {"step": "reserve", "ip": "shop"}),
        ("volume.prepare", {"step": "create", "order": '{"name": "shop", "colour": "red"}'}),
        ("name.inspect", {"resource": "name", "parameters": "[]"}),
        ("folders.examine", {}),
    ],
)
def test_a_wrong_call_runs_nothing(monkeypatch, method, params):
    async def story():
        return (await members.begin(method, node="n1", **params)).exception()

    members = Members(monkeypatch)
    assert asyncio.run(story()).code == errors.BAD_REQUEST and not members.begun


@pytest.mark.parametrize(
    ("order", "params", "sent"),
    [
        (
            orders.Application(("a.service", "b.service"), ip="2001:DB8::1"),
            {"units": "a.service\nb.service", "stop": "", "checks": "", "cron": "", "ip": "2001:DB8::1"},
            {"units": ["a.service", "b.service"], "stop": [], "checks": [], "cron": [], "ip": "2001:db8::1"},
        ),
        (
            orders.Name("www", {"ttl": "60"}, "key"),
            {"resource": "www", "parameters": '{"ttl": "60"}', "password": "key"},
            {"resource": "www", "parameters": {"ttl": "60"}, "password": "key", "member": "n1"},
        ),
        (
            orders.Guest(guests.Order("Container", {"name": "web"}, ["n2", "n3"])),
            {"agent": "Container", "name": "web", "peers": "n2 n3", "processor": ""},
            {
                "order": {"agent": "Container", "parameters": {"name": "web"}, "peers": ["n2", "n3"], "processor": ""},
                "name": "web",
            },
        ),
        (
            orders.Volume(VOLUME, "word"),
            {"order": VOLUME.text(), "password": "word"},
            {"order": VOLUME.text(), "password": "word", "name": "shop"},
        ),
    ],
)
def test_an_order_has_the_forms_that_the_last_release_reads(order, params, sent):
    decoded = type(order).of_call(Call("step", params, Peer(1, 0, 0)))
    assert order.to_params() == params
    assert json.loads(json.dumps(decoded.to_member("n1"))) == sent


def test_new_rows_are_all_that_the_daemon_and_the_preview_need(monkeypatch):
    async def story():
        await members.begin("jail.prepare", node="n2", jails="www")
        await members.finish()

    class Jails(orders.Order, frozen=True):
        jails: orders.Lines = ()

    jails = table.Program("agents.jails", "jail.step")
    monkeypatch.setitem(orders.OF_PROGRAM, jails, Jails)
    monkeypatch.setitem(table.METHODS, "jail.inspect", (table.Step(jails, "find", 5),))
    monkeypatch.setitem(table.METHODS, "jail.prepare", (table.Step(jails, "take", 5, "took {jails} on {node}"),))
    members = Members(monkeypatch)
    asyncio.run(story())
    assert (members.begun, members.events) == ([("agents.jails", "take", {"jails": ["www"]})], ["ann took www on n2"])
    assert table.reading_methods() - READING == {"jail.inspect"}


def test_each_method_has_one_program_that_exists():
    for rows in table.METHODS.values():
        (program,) = {each.program for each in rows}
        assert find_spec(program.module)
