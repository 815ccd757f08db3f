"""A link that flaps, and one that loses large packets, in a lab."""

import json

import pytest
from conftest import make_labs
from test_protect import Site

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(600),
    pytest.mark.needs("root", "namespaces", "nft"),
]
DROP = 'nft "add table inet t; add chain inet t in { type filter hook input priority 0; }; add rule inet t in %s drop"'


class Pair(Site):
    def found(self, node):
        findings = json.loads(self.sh(node, "crm status --json", None))["findings"]
        return sorted((each["code"], each["node"]) for each in findings if each["code"].startswith("link-"))

    def agree_on(self, *wanted):
        self.wait(lambda: self.found("n1") == self.found("n2") == sorted(wanted), f"not {wanted}", 150)


@pytest.fixture(scope="module")
def pair():
    with make_labs() as make:
        yield make("links", kind=Pair)


def test_a_black_hole_is_found_until_it_is_repaired(pair):
    pair.sh("n2", DROP % "meta length gt 1400")
    pair.agree_on(("link-mtu", "n1"), ("link-mtu", "n2"))
    assert "loses packets of 1500 bytes" in pair.sh("n1", "crm cluster health", 1)
    pair.sh("n2", "nft delete table inet t")
    pair.agree_on()


def test_lost_heartbeats_are_found_and_a_reboot_is_no_flap(pair):
    pair.sh("n2", DROP % "udp dport 5410 numgen inc mod 8 lt 2")
    pair.agree_on(("link-flapping", "n2"))
    pair.sh("n2", "nft delete table inet t")
    pair.ask("crash", node="n1")
    pair.ask("power-on", node="n1")
    pair.wait_formed()
    pair.agree_on()
