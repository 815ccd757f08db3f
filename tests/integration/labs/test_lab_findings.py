"""A fault of one node gives the same health, exit code, metrics and alerts, whichever member is asked or is the DC."""

import json
import re

import pytest
from conftest import make_labs, web_service
from test_lab_health_alerts import Site

from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]
DROP = 'nft "add table inet t; add chain inet t in { type filter hook input priority 0; }; add rule inet t in %s drop"'
FAULTS = {
    "link-silent": (DROP % "udp dport 5416", "nft flush ruleset"),
    "next-fault-risk": (DROP % "icmp type echo-reply", "nft flush ruleset"),
    "cib-kept-aside": ("mkdir -p STATE/cib/aside; touch STATE/cib/aside/cib-1.xml", "rm STATE/cib/aside/*"),
    "local-files": ("chmod o+w STATE", "chmod o-w STATE"),
}


class Pair(Site):
    def apply(self, node, code, *, repair=False):
        self.sh(node, FAULTS[code][repair].replace("STATE", str(self.lab.state_dir(node))))

    def shown(self, node):
        """Return the exit code of the health, and the faults in it, in the status and in the metrics."""
        health, status = (self.crm(node, *each.split(), "--json", check=False) for each in ("cluster health", "status"))
        found = [
            {f["id"] for f in json.loads(each.stdout)["findings"] if f["severity"] != "notice"}
            for each in (health, status)
        ]
        page = self.crm(node, "cluster", "metrics").stdout
        return health.returncode, *found, set(re.findall(r'(?m)^vigil_fault\{.*\bid="([^"]+)".* 1$', page))

    def agree_on(self, *codes):
        ids = set()

        def agree():
            nonlocal ids
            views = [self.shown(node) for node in self.lab.nodes]
            ids = views[0][1]
            same = all(each == (bool(codes), ids, ids, ids) for each in views)
            return same and sorted(each.rpartition("-")[0] for each in ids) == sorted(codes)

        self.wait(agree, f"the members do not agree on {codes}", 120)
        return ids

    def told(self, state):
        chat = self.lab.shared / "chat"
        messages = [json.loads(json.loads(line)) for line in chat.read_text().splitlines()] if chat.exists() else []
        return sorted(
            name for each in messages if each["state"] == state for name in each.get("findings", "older").split()
        )


@pytest.fixture
def pair():
    with make_labs() as make:
        made = make("findings", kind=Pair)
        file = made.lab.config("n1")
        text = re.sub(r'(?m)^addresses = \["([\d.]+):5410"\]', r'addresses = ["\1:5410", "\1:5416"]', file.read_text())
        file.write_text(text.replace("[timers]", '[[links]]\nmode = "unicast"\nport = 5416\n\n[timers]'))
        made.crm("n1", "cluster", "reload")
        for node in made.lab.nodes:
            made.listen(node)
        made.configure(web_service(made.lab))
        made.crm("n1", "alert", "add", "http://127.0.0.1:8099/hook", "--format", "json")
        made.agree_on()
        yield made


def test_the_dc_knows_the_link_of_another_member_and_one_finding_can_be_accepted(pair):
    dc = pair.dc()
    pair.apply(far := pair.other(dc), "link-silent")
    pair.wait(lambda: cluster.status(pair.lab, dc)["member_facts"].get(far), "the DC does not hear of it")
    (name,) = pair.agree_on("link-silent")
    assert name in pair.crm(dc, "cluster", "accept").stdout
    assert name in pair.crm(dc, "cluster", "accept", "link-silnt", check=False).stderr
    pair.crm(dc, "cluster", "accept", "link-silent", "--for", "1h")
    pair.agree_on()
    assert "Accepted until" in pair.crm(far, "status").stdout
    pair.apply(dc, "link-silent")
    assert pair.agree_on("link-silent") != {name}
    pair.crm(far, "cluster", "unaccept", name)
    assert "2 findings fit" in pair.crm(far, "cluster", "accept", "link-silent", check=False).stderr


@pytest.mark.extended
@pytest.mark.timeout(600)
@pytest.mark.parametrize("on_dc", [True, False], ids=["DC", "other member"])
def test_each_fault_of_one_node_is_shown_and_told_everywhere(pair, on_dc):
    node = pair.dc() if on_dc else pair.other(pair.dc())
    for code in FAULTS:
        pair.apply(node, code)
    ids = sorted(pair.agree_on(*FAULTS))
    pair.wait(lambda: pair.told("problem") == ids, "not each fault is told once", 150)
    assert not pair.told("resolved")
    for code in FAULTS:
        pair.apply(node, code, repair=True)
    pair.agree_on()
    pair.wait(lambda: pair.told("resolved") == pair.told("problem") == ids, "not each repair is told once", 150)
