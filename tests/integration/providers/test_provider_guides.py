"""docs/recipes/hetzner.md and aws.md, and the accidents of rented servers, under a recording client."""

import time
from collections.abc import Iterator

import pytest
import rented_servers
from data_faults.clients import ADDRESS
from data_faults.services import sh
from rented_servers import Rented, type_on

from crm.shell.lab.layout import ProviderName

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd", "nft", "curl", "nginx", "/usr/lib/postgresql"),
]
TRIES = 8
"""So many failed requests show that a node is trying, and not just checking."""


@pytest.fixture(
    scope="module", params=[ProviderName.HETZNER, pytest.param(ProviderName.AWS, marks=pytest.mark.extended)]
)
def site(request: pytest.FixtureRequest) -> Iterator[Rented]:
    with rented_servers.built(request.param) as built:
        yield built


def test_the_guide_leads_to_a_move_and_a_power_cut(site: Rented) -> None:
    assert "no real provider has been tried" in " ".join(site.said.lower().split())
    move, cut, status = site.steps[5]
    site.recover()
    if site.lab.place("db-ip") != "n2":
        type_on(site.lab, "n1", "crm resource switchover db")
    type_on(site.lab, "n1", move)
    site.judge("n2")
    site.recover()
    type_on(site.lab, "n1", cut)
    site.judge("n1")
    assert site.state("n2") == "off"
    assert "n2" in type_on(site.lab, "n1", f"{status} || true")


@pytest.mark.extended
@pytest.mark.parametrize("accident", ["crash", "pause"])
def test_the_services_outlive_their_server(site: Rented, accident: str) -> None:
    active, spare = site.gather()
    site.lab.ask(accident, node=active)
    site.judge(spare)


@pytest.mark.extended
def test_a_split_switches_the_server_without_the_head_start_off(site: Rented) -> None:
    active, _ = site.gather()
    at = site.lab.ask("partition", nodes=[active])["at"]
    site.wait(lambda: bool(site.lab.fenced_since(at)), "no server goes off")
    site.judge("n1")
    site.recover()
    assert site.lab.fenced_since(at) == ["n2"]


@pytest.mark.extended
def test_an_outage_of_the_api_restarts_nothing_and_holds_a_failover_up(site: Rented) -> None:
    lab, (active, spare) = site.lab, site.gather()
    oldest = [min(site.processes(active, name)) for name in ("nginx", "postgres")]
    lab.ask("provider-fault", fault="failing")
    site.wait(lambda: "provider-unusable" in lab.crm(spare, "status", "--json", check=False).stdout, "no warning")
    site.judge(active)
    assert [pid in site.processes(active, name) for pid, name in zip(oldest, ("nginx", "postgres"), strict=True)] == [
        True
    ] * 2
    at = lab.ask("crash", node=active)["gone_at"]
    site.wait_for_requests(2 * TRIES, spare)
    assert (site.clients.served(at), site.processes(spare, "nginx")) == ({}, set())
    lab.ask("provider-heal")
    site.judge(spare)


@pytest.mark.extended
def test_an_outage_of_the_api_during_the_power_off_holds_the_failover_up(site: Rented) -> None:
    lab, (active, spare) = site.lab, site.gather()
    lab.ask("provider-fault", fault="hang", node=active)
    lab.ask("pause", node=active)
    at = time.time()
    site.wait(lambda: site.state(active) == "stopping", "the server is not being stopped")
    lab.ask("provider-fault", fault="refusing")
    site.wait_for_requests(TRIES, spare)
    assert (site.clients.served(at), site.processes(spare, "nginx")) == ({}, set())
    lab.ask("provider-heal")
    site.judge(spare)


@pytest.mark.extended
def test_the_addresses_move_after_an_outage_that_has_outlasted_their_start(site: Rented) -> None:
    lab, (active, spare) = site.lab, site.gather()
    # The lost server stays off. Otherwise its services would return to it, because it still has their addresses.
    for operations in ("StartInstances", "poweron"):
        lab.ask("provider-fault", fault="refusing", only=operations)
    for operations in ("Address", "floating_ips"):
        lab.ask("provider-fault", fault="failing", only=operations)
    at = lab.ask("crash", node=active)["gone_at"]
    site.wait(lambda: "fail-count-nginx-ip" in sh(lab, spare, "cibadmin -Q"), "no start fails")
    assert ADDRESS not in site.clients.served(at)
    lab.ask("provider-heal", fault="failing")
    site.judge(spare)


@pytest.mark.extended
def test_one_server_goes_off_when_the_api_returns_during_a_split(site: Rented) -> None:
    lab, (active, spare) = site.lab, site.gather()
    lab.ask("provider-fault", fault="failing")
    at = lab.ask("partition", nodes=[active])["at"]
    site.wait_for_requests(2 * TRIES, active, spare)
    lab.ask("provider-heal")
    site.wait(lambda: bool(lab.fenced_since(at)), "no server goes off")
    loser = lab.fenced_since(at)[0]
    site.judge(lab.other(loser))
    site.recover()
    assert lab.fenced_since(at) == [loser]
