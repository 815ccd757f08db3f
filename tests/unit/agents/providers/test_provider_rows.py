"""Both rows of the table, against the mock provider."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import mock_provider
import pytest
from mock_provider import PRIVATE_IP, PUBLIC_IP, Clock, Mock

from agents.providers.addresses import assign
from agents.providers.model import Cloud, Power, ProviderError, Trouble
from agents.providers.table import PROVIDERS, connect
from crm.shell.lab.provider.faults import Fault
from crm.shell.lab.provider.project import State

both_addresses = pytest.mark.parametrize("ip", [PUBLIC_IP, PRIVATE_IP])


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture(params=PROVIDERS)
def mock(request: pytest.FixtureRequest, clock: Clock) -> Iterator[Mock]:
    with mock_provider.serve(request.param, mock_provider.SLOW, clock.now) as started:
        yield started


@pytest.fixture
def cloud(mock: Mock) -> Cloud:
    return connect(mock.account("n1"))


def test_a_server_runs_until_its_power_off_has_completed(mock: Mock, cloud: Cloud, clock: Clock) -> None:
    n2 = mock.id("n2")
    cloud.switch_power(n2, on=False)
    assert cloud.is_being_stopped(n2) or cloud.read_server(n2).power is Power.STOPPING
    clock.sleep(mock.project.times.power_off_s - 0.1)
    assert cloud.read_server(n2).power is Power.STOPPING
    clock.sleep(0.2)
    assert (cloud.read_server(n2).power, mock.power("n2")) == (Power.OFF, State.OFF)
    cloud.switch_power(n2, on=True)
    assert cloud.read_server(n2).power is Power.OTHER
    clock.sleep(mock.project.times.power_on_s)
    assert cloud.read_server(n2).power is Power.ON


@both_addresses
def test_an_address_moves_and_is_read_back(mock: Mock, cloud: Cloud, clock: Clock, ip: str) -> None:
    for node in ("n1", "n2", "n1"):
        address = assign(cloud, ip, mock.id(node), clock.patience())
        assert (address.holders, mock.holder(ip)) == ((mock.id(node),), node)
    assert address.public == (ip == PUBLIC_IP)
    assert address.translated == (ip == PUBLIC_IP and mock.provider == "aws")


def test_a_label_is_set_and_deleted_and_the_others_stay(mock: Mock, cloud: Cloud) -> None:
    machine = mock.project.machine("n1")
    machine.labels["team"] = "shop"
    cloud.set_label(mock.id("n1"), "vigil-test", "n2")
    assert cloud.read_server(mock.id("n1")).labels["vigil-test"] == "n2"
    cloud.set_label(mock.id("n1"), "vigil-test", None)
    assert machine.labels == {"team": "shop"}


@pytest.mark.parametrize(
    ("fault", "trouble"),
    [
        (Fault.REFUSING, Trouble.UNREACHABLE),
        (Fault.FAILING, Trouble.UNREACHABLE),
        (Fault.THROTTLED, Trouble.THROTTLED),
        (Fault.REVOKED, Trouble.DENIED),
        (Fault.READ_ONLY, Trouble.DENIED),
        (Fault.LOCKED, Trouble.LOCKED),
    ],
)
def test_a_refused_power_off_is_an_error_and_is_not_repeated(
    mock: Mock, cloud: Cloud, fault: Fault, trouble: Trouble
) -> None:
    mock.project.faults.add(fault)
    with pytest.raises(ProviderError) as caught:
        cloud.switch_power(mock.id("n2"), on=False)
    assert (caught.value.trouble, mock.project.requests.total(), mock.power("n2")) == (trouble, 1, State.ON)


def test_a_wrong_credential_is_denied(mock: Mock) -> None:
    with pytest.raises(ProviderError) as caught:
        connect(replace(mock.account(), credential=mock.dialect.credential + "x")).list_servers()
    assert caught.value.trouble is Trouble.DENIED
