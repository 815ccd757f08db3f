"""A service that stops answering, in a real cluster: health, rehearsal and the availability report."""

import json

import pytest
from conftest import make_labs

from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "nft", "ss")]
WALL = "nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; tcp dport 8080 reject; }'"


def test_a_firewall_is_a_finding_and_an_outage_but_changes_nothing() -> None:
    with make_labs() as make:
        site = make("lasting")

        def sh(node, line):
            return cluster.run(site.lab, node, ["sh", "-c", line], text=True, capture_output=True).stdout

        def client_has(field):
            rows = cluster.status(site.lab, "n1")["conditions"].get("n2", ())
            return any(each[field] for each in rows if each["kind"] == "client")

        site.configure(
            "property fencing-enabled=false spare-check-interval=15s\n"
            f"primitive ip ocf:vigil:IPaddr params ip={site.lab.service_address}\n"
            'primitive web ocf:vigil:Process params command="/usr/bin/python3 -m http.server -d /usr/share 8080"\n'
            "group shop ip web\nlocation home shop 100: n1\n"
        )
        site.wait(lambda: client_has("answered"), "n2 gets no answer")
        site.wait_idle("n1")
        version = cluster.status(site.lab, "n1")["version"]

        sh("n1", WALL)
        site.wait(lambda: client_has("obstacles"), "nobody notices the firewall")
        assert "service-unreachable" in [each["code"] for each in json.loads(sh("n1", "crm status --json"))["findings"]]
        assert "n2 gets no good answer" in sh("n2", "crm rehearse")
        assert "gave no answer" in sh("n1", "crm availability web")

        sh("n1", "nft delete table inet wall")
        site.wait(lambda: client_has("answered"), "the finding stays")
        assert "service-unreachable" not in sh("n1", "crm status")
        assert cluster.status(site.lab, "n1")["version"] == version
