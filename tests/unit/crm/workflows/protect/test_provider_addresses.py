"""What `crm protect` writes and reports for an address that a provider moves."""

import pytest
from test_protect_plans import IP, Nodes

from agents.services.units.facts import Address, Machine
from crm.workflows.driver.plan import Report
from crm.workflows.protect import provider_address
from crm.workflows.protect.nodes import Survey

FLOATING = "203.0.113.10"
RENTED = Address(nic="eth0", provider="Hetzner Cloud", public=True)


def test_a_new_address_of_the_other_kind_changes_the_agent():
    nodes = Nodes()
    plain = nodes.addresses
    nodes.protect("shop", IP)
    nodes.addresses = dict.fromkeys(plain, RENTED)
    nodes.protect("shop", FLOATING)
    text = nodes.edit.text()
    assert (
        "ocf:vigil:CloudAddress" in text and "start timeout=90s" in text.replace("interval=0s ", "") and IP not in text
    )
    nodes.protect("shop")
    assert not nodes.edit.changed
    nodes.addresses = plain
    nodes.protect("shop", IP)
    assert "CloudAddress" not in nodes.edit.text()


def test_an_elastic_ip_needs_consent():
    nodes = Nodes()
    nodes.addresses = dict.fromkeys(nodes.addresses, Address(provider="Amazon EC2", public=True, translated=True))
    (question,) = nodes.protect("shop", FLOATING).questions
    assert "replaces the public address" in question


@pytest.mark.parametrize("public", [True, False])
def test_silence_is_a_failure_only_at_a_private_address(public):
    hosts = Survey({"n1": Machine({}, Address(provider="Hetzner Cloud", public=public, assigned_to="n1"))})
    report = provider_address.complete(Report((), ("silence",)), FLOATING, hosts, "n1")
    assert report.done == (f"Hetzner Cloud routes {FLOATING} to n1.",)
    assert ("silence" in report.remaining, "silence" in report.failures) == (public, not public)


def test_an_assignment_that_the_provider_does_not_confirm_is_not_called_good():
    report = provider_address.complete(Report(()), FLOATING, Survey({"n1": Machine({}, RENTED)}), "n1")
    assert not report.done and "does not confirm" in report.remaining[0]
