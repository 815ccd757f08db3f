"""The way of a machine's live migrations."""

import pytest

from agents.services.guests import migration_way
from agents.services.guests.facts import Fitness
from crm.workflows.protect.guests import ways
from crm.workflows.wizards.recipes import WizardError

NODES = ("n1", "n2")
HOSTS = {f"n{n}": Fitness(addresses=["10.0.2.100", f"192.0.2.{n}", f"10.0.2.{n}"]) for n in (1, 2)}


def choose(parameters, trusted=""):
    return parameters | ways.choose("mail", parameters, trusted, HOSTS, ["10.0.2.100"])


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, "--auto-converge --p2p --tunnelled"),
        ({"migration_options": "--p2p --bandwidth 100"}, "--p2p --bandwidth 100 --tunnelled"),
    ],
)
def test_the_tunnel_joins_the_users_options_once(before, after):
    assert migration_way.is_readable(before, NODES)
    chosen = choose(before)
    assert chosen["migration_options"] == after and choose(chosen) == chosen
    assert not migration_way.is_readable(chosen, NODES)


def test_the_sites_own_tls_stays():
    assert choose({"migration_options": "--tls --parallel"})["migration_options"] == "--tls --parallel"


@pytest.mark.parametrize(
    ("parameters", "said"),
    [
        ({"migration_options": "--postcopy"}, "--postcopy, which libvirt cannot tunnel"),
        ({"migration_options": "--migrateuri=tcp://%n-cable"}, "--trusted-network NETWORK"),
        ({"migration_options": "--p2p --tunnelled", "migration_uri": "qemu+tcp://%n/system"}, "is not encrypted"),
        ({"migration_options": "'"}, "each quote"),
    ],
)
def test_what_cannot_be_encrypted_is_refused(parameters, said):
    with pytest.raises(WizardError, match=said):
        choose(parameters)


def test_only_a_migration_within_the_trusted_network_leaves_the_tunnel():
    chosen = choose({"migration_options": "--migrateuri tcp://%n-cable"}, "10.0.2.0/24")
    inside = ["--p2p", "--migrateuri=tcp://10.0.2.2", "--listen-address=10.0.2.2"]
    assert migration_way.words_for(chosen, "n1", "n2") == inside
    for source, target in (("n1", "n3"), ("n3", "n1")):
        assert migration_way.words_for(chosen, source, target) == ["--p2p", "--tunnelled"]
    assert "--tunnelled" in migration_way.words_for(choose(chosen, "none"), "n1", "n2")


def test_without_a_tunnel_a_further_node_makes_the_migrations_readable():
    chosen = choose({"migration_options": "--parallel"}, "10.0.2.0/24")
    assert not migration_way.is_readable(chosen, NODES) and migration_way.is_readable(chosen, (*NODES, "n3"))


def test_each_node_needs_an_address_in_the_trusted_network():
    with pytest.raises(WizardError, match="n2: it has no address"):
        choose({}, "10.0.2.0/31")
