"""A route is lost if the kernel has dropped it, or if nothing replaces it. Other changes are a person's choice."""

from ipaddress import ip_network

import pytest

from crm.health.node_health.routes import FORGET_MS, MAX_WATCHED, RouteMemory, Routing
from crm.health.node_health.tracker import Result

DEFAULT, OFFICE, SITE = "0.0.0.0/0", "10.1.2.0/24", "10.0.0.0/8"


def routing(own="", elsewhere="", **more):
    return {"eth0": Routing(*(frozenset(map(ip_network, each.split())) for each in (own, elsewhere)), **more)}


def after(*changes):
    memory = RouteMemory()
    for number, each in enumerate(changes):
        memory.update(each, (), number * 60_000)
    return memory


@pytest.mark.parametrize(
    ("network", "later", "is_lost"),
    [
        (DEFAULT, routing(), True),
        (DEFAULT, routing(OFFICE, "::/0"), True),
        (DEFAULT, routing(elsewhere=DEFAULT), False),
        (OFFICE, routing(), True),
        (OFFICE, routing(elsewhere=DEFAULT), False),
        (OFFICE, routing(elsewhere=DEFAULT, resets=2), True),
        (OFFICE, routing(elsewhere=OFFICE, resets=2), False),
        (OFFICE, routing(SITE, resets=2), False),
        (SITE, routing(OFFICE), True),
        (DEFAULT, routing("0.0.0.0/1", "128.0.0.0/1"), False),
        (DEFAULT, routing("0.0.0.0/1 128.0.0.0/2"), True),
    ],
)
def test_a_route_that_has_gone_is_lost_or_forgotten(network, later, is_lost):
    memory = after(routing(network), later)
    assert memory.judge(network).result is (Result.UNSURE if is_lost else Result.UNKNOWN)
    assert (ip_network(network) in memory.list_networks("eth0")) is is_lost


def test_a_loss_counts_once_the_interface_is_up_again_and_ends_with_the_route():
    changes = [routing(OFFICE, DEFAULT), routing("", DEFAULT, is_up=False), routing("", DEFAULT), routing(OFFICE)]
    results = [after(*changes[:count]).judge(OFFICE).result for count in range(1, 5)]
    assert results == [Result.PASSED, Result.UNKNOWN, Result.UNSURE, Result.PASSED]


def test_an_earlier_reset_does_not_make_a_deletion_a_loss():
    memory = after(routing(OFFICE), routing(OFFICE, resets=2), routing("", DEFAULT, resets=2))
    assert not memory.list_networks("eth0")


@pytest.mark.parametrize("proven", [(), (DEFAULT,)])
def test_a_loss_is_forgotten_unless_another_member_has_the_route(proven):
    memory = after(routing(DEFAULT), routing())
    memory.update(routing(), proven, 2 * FORGET_MS)
    assert bool(memory.list_networks("eth0")) is bool(proven)


def test_of_the_many_routes_of_a_router_only_the_default_route_is_watched():
    many = " ".join(f"10.{number}.0.0/16" for number in range(MAX_WATCHED))
    assert after(routing(f"{DEFAULT} {many}"), routing()).list_networks("eth0") == [ip_network(DEFAULT)]


def test_each_probe_names_all_routes_that_were_lost_together_and_no_earlier_one():
    earlier = "172.16.0.0/12"
    memory = after(
        routing(f"{earlier} {DEFAULT} {OFFICE} {SITE}", resets=0),
        routing(f"{DEFAULT} {OFFICE} {SITE}"),
        routing(resets=2),
    )
    causes = {memory.judge(each).cause for each in (DEFAULT, OFFICE, SITE)}
    assert causes == {f"eth0 has lost its default route of IPv4 and its routes to {SITE}, {OFFICE}"}
    memory = after(routing(f"{earlier} {SITE}"), routing(SITE), routing())
    assert memory.judge(SITE).cause == f"eth0 has lost its route to {SITE}"
