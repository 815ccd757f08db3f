"""The mock provider by itself: its actions, its rate limit, and requests that no library would send."""

import json
import random
from pathlib import Path

import pytest
from mock_provider import NETWORK, SLOW, Clock

from agents.providers.table import PROVIDERS
from crm.shell.lab import cluster
from crm.shell.lab.layout import LabError, ProviderName
from crm.shell.lab.provider.aws import Aws
from crm.shell.lab.provider.dialect import Answer, Refusal, Request
from crm.shell.lab.provider.faults import Fault, Faults
from crm.shell.lab.provider.hetzner import REQUESTS_PER_HOUR, Hetzner
from crm.shell.lab.provider.project import Kind, Project, State
from crm.shell.lab.provider.server import DIALECTS

TOKEN = {"authorization": f"Bearer {Hetzner.credential}"}


def make_project(clock: Clock, *, wired: bool = False) -> Project:
    project = Project(NETWORK, SLOW, clock.now, wired=wired)
    project.add_machine("n1", "198.51.100.11", "10.77.0.11")
    project.add_address("203.0.113.10")
    return project


def test_the_lab_has_a_mock_of_each_provider() -> None:
    assert set(PROVIDERS) == set(ProviderName) == set(DIALECTS)


def test_a_wired_server_is_off_only_after_its_switch_has_worked() -> None:
    clock = Clock()
    project = make_project(clock, wired=True)
    machine = project.machine("n1")
    action = project.order(Kind.POWER_OFF, machine, "", "off")
    assert project.take_switchings() == []
    clock.sleep(SLOW.power_off_s)
    assert (project.take_switchings(), project.take_switchings()) == ([action], [])
    assert project.state(machine) is State.STOPPING
    project.complete(action)
    assert project.state(machine) is State.OFF


def test_a_fault_hits_only_its_node_its_operations_and_its_number_of_requests() -> None:
    faults = Faults()
    faults.add(Fault.FAILING, "n1", times=2, only="Stop")
    tries = [("n2", "StopInstances"), ("n1", "CreateTags"), *[("n1", "StopInstances")] * 3]
    assert [faults.strikes(Fault.FAILING, *each) for each in tries] == [False, False, True, True, False]
    assert faults.list() == []


def test_hetzner_allows_the_requests_of_an_hour_at_once_and_then_one_a_second() -> None:
    clock = Clock()
    dialect, request = Hetzner(make_project(clock)), Request("GET", "/v1/floating_ips", headers=TOKEN)
    answers = [dialect.answer(request) for _ in range(REQUESTS_PER_HOUR + 1)]
    clock.sleep(1)
    answers += [dialect.answer(request), dialect.answer(request)]
    seen = [(each.status, each.headers["RateLimit-Remaining"]) for each in answers if isinstance(each, Answer)]
    assert (seen[0], seen[-4:]) == ((200, "3599"), [(200, "0"), (429, "0"), (200, "0"), (429, "0")])


@pytest.mark.parametrize("seed", range(3))
def test_each_odd_request_gets_an_answer(seed: int) -> None:
    chance, clock = random.Random(seed), Clock()
    hetzner, aws = Hetzner(make_project(clock)), Aws(make_project(clock))
    values = [None, True, 4001, 9001, -1, "", "é", [], [[]], [5], ["10.77.0.50"], ["::1"], {}, {"a b": 1}, {"a": "b"}]
    paths = ["/servers", "/servers/4001", "/servers/{id}", "/servers/4001/actions/change_alias_ips", "/networks/1", ""]
    paths += ["/floating_ips/7001/actions/assign", "/actions/1", "/servers/" + "9" * 5000, "/servers/4001/actions"]
    words = ["", "x", "i-00000000000004001", "eni-00000000000004001", "10.77.0.50", "public-ip", "%ff", "-1"]
    names = ["InstanceId.1", "ResourceId.1", "NetworkInterfaceId", "PrivateIpAddress.1", "Filter.1.Name", "NextToken"]
    operations = ["DescribeInstances", "DescribeAddresses", "CreateTags", "StopInstances", "AssignPrivateIpAddresses"]
    statuses = set()
    for _ in range(500):
        clock.sleep(5)
        fields = {name: chance.choice(values) for name in ("labels", "server", "network", "alias_ips")}
        body = chance.choice([json.dumps(fields).encode(), b"[]", b"\xff", b"[" * 100_000])
        method, query = chance.choice(["GET", "POST", "PUT"]), chance.choice(["", "page=0", "page=9", "per_page=²"])
        answer = hetzner.answer(Request(method, f"/v1{chance.choice(paths)}", query, TOKEN, body))
        assert isinstance(answer, Answer)
        statuses.add(answer.status)
        operation = chance.choice(operations)
        form = "&".join(
            (f"Action={operation}", *(f"{name}={chance.choice(words)}" for name in chance.sample(names, 3)))
        )
        try:
            statuses.add(aws.carry_out(Request("POST", "/", body=form.encode()), operation).status)
        except Refusal as refusal:
            statuses.add(refusal.status)
    assert {200, 400, 404, 422} <= statuses and max(statuses) < 500


def test_a_provider_needs_machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VIGIL_LAB_HOME", str(tmp_path))
    with pytest.raises(LabError, match="a provider needs machine isolation"):
        cluster.plan("x", isolation_wanted="process", provider=ProviderName.AWS)
