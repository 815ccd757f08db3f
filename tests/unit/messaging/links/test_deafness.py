"""Lost pings count for a short time by themselves, and after that while a living member cannot be heard."""

from ipaddress import IPv4Network

import pytest

from messaging.links import witnesses
from messaging.links.deafness import Contact, Deafness
from messaging.links.witnesses import Route, Tables, Witness

GATEWAY = "192.0.2.254"


def deaf_since_0() -> Deafness:
    deafness = Deafness(grace_s=20)
    deafness.on_answer(GATEWAY)
    assert deafness.on_silence(GATEWAY, 0)
    return deafness


def test_a_witness_that_has_never_answered_a_ping_proves_nothing() -> None:
    deafness = Deafness(grace_s=20)
    assert not deafness.on_silence(GATEWAY, 0)
    assert not deafness.is_deaf and not deafness.needs_contact(100)


def test_the_members_are_asked_only_after_the_grace_time() -> None:
    deafness = deaf_since_0()
    assert not deafness.on_silence(GATEWAY, 15)
    assert deafness.is_deaf and not deafness.needs_contact(20) and deafness.needs_contact(21)


def test_deafness_lasts_while_a_member_answers_only_arp() -> None:
    deafness = deaf_since_0()
    assert [deafness.on_contact(Contact.ONLY_ARP) for _ in range(3)] == [True, False, False]
    assert deafness.is_deaf and deafness.needs_contact(86_400)
    deafness.on_answer(GATEWAY)
    assert not deafness.is_deaf and not deafness.needs_contact(86_400)


def test_a_sole_survivor_goes_on_and_is_deaf_again_if_it_cannot_hear_the_returning_member() -> None:
    deafness = deaf_since_0()
    deafness.on_contact(Contact.NONE)
    assert not deafness.on_silence(GATEWAY, 30) and not deafness.is_deaf
    assert deafness.needs_contact(30) and deafness.on_contact(Contact.ONLY_ARP)


@pytest.mark.parametrize("contact", [Contact.IP, Contact.UNKNOWN])
def test_a_witness_that_drops_pings_is_not_expected_to_answer_them_any_more(contact: Contact) -> None:
    deafness = deaf_since_0()
    deafness.on_contact(contact)
    assert not deafness.on_silence(GATEWAY, 30)
    assert not deafness.is_deaf and not deafness.needs_contact(100)


@pytest.mark.parametrize(
    ("members", "asked"),
    [
        (["192.0.2.2", "10.0.0.2"], [Witness("192.0.2.2", "eth0")]),
        (["10.0.0.2", "/dev/ttyS0"], [Witness("10.0.0.2", "eth1")]),
        (["198.51.100.2"], []),
    ],
)
def test_members_are_asked_on_the_way_to_the_clients_if_possible(members: list[str], asked: list[Witness]) -> None:
    routes = [Route("eth0", IPv4Network("192.0.2.0/24"), None), Route("eth1", IPv4Network("10.0.0.0/24"), None)]
    assert witnesses.members_near(Tables(routes, (), {}), members, "eth0") == asked
