"""ocf:vigil:CloudAddress against the mock providers."""

import threading

import pytest

from agents.network.cloud import agent, machine
from agents.providers import addresses, table
from agents.providers.model import Patience
from crm.shell.lab.provider.faults import Fault
from tests.mock_provider import PRIVATE_IP, PUBLIC_IP, PUBLIC_IPV6, SECOND_PUBLIC_IP

OK, FAILED, MISCONFIGURED, STOPPED = 0, 1, 6, 7
each_address = pytest.mark.parametrize("ip", [PUBLIC_IP, PRIVATE_IP])
at_hetzner = pytest.mark.parametrize("site", ["hetzner"], indirect=True)
at_aws = pytest.mark.parametrize("site", ["aws"], indirect=True)


@each_address
def test_an_address_follows_its_starts(site, ip):
    for node in ("n1", "n2"):
        assert site.act(node, "monitor", ip) == STOPPED
        assert site.act(node, "start", ip) == OK
        assert site.mock.holder(ip) == node
        is_translated = (site.mock.provider, ip) == ("aws", PUBLIC_IP)
        assert site.carried == (set() if is_translated else {(node, ip)})
        assert [site.act(node, action, ip) for action in ("monitor", "stop", "monitor")] == [OK, OK, STOPPED]


@each_address
def test_monitors_and_stops_ask_neither_the_provider_nor_the_daemon(site, ip):
    site.act("n1", "start", ip)
    before = site.count_requests(), len(site.calls)
    assert [site.act("n1", "monitor", ip, 10_000), site.act("n2", "monitor", ip)] == [OK, STOPPED]
    assert site.act("n1", "stop", ip) == OK
    assert (site.count_requests(), len(site.calls)) == before


@each_address
@pytest.mark.parametrize("fault", [Fault.REFUSING, Fault.THROTTLED, Fault.REVOKED])
def test_without_the_provider_only_the_last_holder_starts(site, ip, fault, capsys):
    for node in ("n2", "n1"):
        assert [site.act(node, action, ip) for action in ("start", "stop")] == [OK, OK]
    site.faults.add(fault)
    assert site.act("n2", "start", ip) == FAILED
    assert site.act("n2", "monitor", ip) == STOPPED
    assert [site.act("n1", action, ip) for action in ("start", "monitor")] == [OK, OK]
    said = capsys.readouterr().err
    assert f"{ip} is not assigned to this node, because the provider" in said and site.credential not in said


@at_hetzner
def test_the_last_holder_takes_back_an_address_that_somebody_has_moved(site):
    site.act("n1", "start", PUBLIC_IP)
    site.act("n1", "stop", PUBLIC_IP)
    site.mock.project.addresses[0].holder = site.mock.project.machine("n3")
    assert site.act("n1", "start", PUBLIC_IP) == OK
    assert site.mock.holder(PUBLIC_IP) == "n1"


def test_an_address_on_the_interface_is_still_assigned(site):
    site.carried.add(("n2", PRIVATE_IP))
    assert site.act("n2", "start", PRIVATE_IP) == OK
    assert site.mock.holder(PRIVATE_IP) == "n2"


def test_a_deleted_address_is_put_back_during_an_outage(site):
    site.act("n1", "start", PRIVATE_IP)
    site.faults.add(Fault.REFUSING)
    site.carried.clear()
    site.attributes.clear()
    assert [site.act("n1", action, PRIVATE_IP, 10_000) for action in ("monitor", "start")] == [STOPPED, OK]
    assert site.carried == {("n1", PRIVATE_IP)}


@each_address
@pytest.mark.parametrize("fault", [Fault.LOSE_ANSWER, Fault.FAIL_ACTION])
def test_a_start_outlasts_one_change_that_goes_wrong(site, ip, fault):
    site.faults.add(fault, times=1)
    assert site.act("n1", "start", ip) == OK
    assert site.mock.holder(ip) == "n1"


def test_a_start_that_may_not_write_leaves_nothing_on_the_interface(site):
    site.faults.add(Fault.READ_ONLY)
    assert site.act("n1", "start", PRIVATE_IP) == FAILED
    assert not site.carried


@at_aws
def test_a_second_elastic_ip_does_not_replace_the_first(site, capsys):
    site.act("n1", "start", PUBLIC_IP)
    assert site.act("n1", "start", SECOND_PUBLIC_IP) == FAILED
    assert f"would replace {PUBLIC_IP}" in capsys.readouterr().err
    assert site.mock.holder(PUBLIC_IP) == "n1"


@at_hetzner
def test_an_address_of_a_floating_ipv6_network_moves_all_of_it(site):
    assert site.act("n2", "start", "2001:DB8:FFFF::0:1") == OK
    assert (site.mock.holder(PUBLIC_IPV6), site.carried) == ("n2", {("n2", "2001:db8:ffff::1")})


@at_hetzner
def test_aliases_that_start_at_once_all_arrive(site):
    ips = [f"10.77.0.{100 + number}" for number in range(4)]
    site.mock.project.machine("n1").aliases = tuple(ips[:2])
    site.on("n2")

    def take(ip):
        patience = Patience(60)
        with machine.taking_turns(patience):
            addresses.assign(table.connect(site.mock.account("n2")), ip, site.mock.id("n2"), patience)

    threads = [threading.Thread(target=take, args=(ip,)) for ip in ips]
    for step in ("start", "join"):
        for each in threads:
            getattr(each, step)()
    assert [site.mock.holder(ip) for ip in ips] == ["n2"] * 4


@at_hetzner
def test_a_list_that_another_node_has_changed_meanwhile_is_read_again(site):
    project, other = site.mock.project, "10.77.0.101"
    project.machine("n1").aliases = (PRIVATE_IP, other)

    def move_the_other(request):
        if request.method == "POST" and not project.machine("n3").aliases:
            project.machine("n1").aliases, project.machine("n3").aliases = (PRIVATE_IP,), (other,)

    site.mock.server.before = move_the_other
    assert site.act("n2", "start", PRIVATE_IP) == OK
    assert [site.mock.holder(ip) for ip in (PRIVATE_IP, other)] == ["n2", "n3"]


@at_hetzner
@pytest.mark.parametrize(
    ("change", "node", "words"),
    [
        ({"has_account": False}, "n1", "has no account at a provider. To repair that:  crm fencing setup"),
        ({"credential": None}, "n1", "the password cannot be read"),
        ({}, "n4", "names no server for this node"),
    ],
)
def test_a_start_without_an_account_says_what_is_missing(site, change, node, words, capsys):
    vars(site).update(change)
    assert site.act(node, "start", PUBLIC_IP) == FAILED
    assert " ".join(words.split()) in capsys.readouterr().err
    assert site.count_requests() == 0


@at_hetzner
@pytest.mark.parametrize("ip", ["shop", "203.0.113.10/32", "../x", "fe80::1%eth0"])
def test_a_wrong_address_is_refused_and_can_be_stopped(site, ip):
    assert [site.act("n1", action, ip) for action in ("start", "stop")] == [MISCONFIGURED, OK]


@at_hetzner
def test_in_a_known_outage_a_move_gives_up_after_one_request(site, monkeypatch):
    monkeypatch.setattr(agent, "SILENCE_S", 15)
    assert [site.act("n1", action, PUBLIC_IP) for action in ("start", "stop")] == [OK, OK]
    site.on("n2")
    machine.note_outage(PUBLIC_IP)
    site.faults.add(Fault.FAILING, times=1)
    assert site.act("n2", "start", PUBLIC_IP) == FAILED
    site.attributes.clear()  # With n1 lost, no other node can serve, so n2 waits.
    site.faults.add(Fault.FAILING, times=1)
    assert site.act("n2", "start", PUBLIC_IP) == OK
