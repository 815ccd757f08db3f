"""What a chat hears from three nodes. Each node has an imitation of ntfy on its loopback, and all write one file."""

import json
import re
import sys
from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces")]
CHAT = """
import http.server, json, os
class Chat(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        text, refuses = self.rfile.read(int(self.headers["Content-Length"])).decode(), os.path.exists("/run/refuse")
        if not refuses:
            with open(os.environ["VIGIL_LAB_SHARED"] + "/chat", "a") as file:
                file.write(json.dumps(text) + "\\n")
        self.send_response(400 if refuses else 200)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 8099), Chat)
if not os.fork():
    os.setsid()
    server.serve_forever()
"""
CONFIGURATION = """property stonith-action=off
primitive power stonith:fence_vigil_lab params ip={ip} ipport={port} pcmk_host_list="n1 n2 n3"
primitive shop ocf:vigil:Process params command="echo $$ >/run/shop && exec sleep 1000" directory={data} \\
    op monitor interval=1h meta resource-stickiness=100
"""
RUNS = r"shop runs again after \d+ s, on n\d\."


class Site(LabCluster):
    def sh(self, node: str, line: str, text: str = "") -> None:
        done = cluster.run(self.lab, node, ["sh", "-c", line], input=text, text=True, capture_output=True)
        assert done.returncode == 0, done.stderr

    def listen(self, node: str) -> None:
        self.sh(node, f"{sys.executable} - >/dev/null 2>&1", CHAT)

    def dc(self) -> str:
        return str((cluster.status(self.lab, "n1") or {})["dc"])

    def crash_shop(self) -> None:
        self.sh(self.place("shop"), "kill -9 $(cat /run/shop)")

    def revive(self, *nodes: str) -> None:
        for node in nodes:
            self.ask("power-on", node=node)
            self.listen(node)
        self.wait_formed()

    def hears(self, *patterns: str) -> None:
        """Check that exactly these messages have arrived since the last call."""
        chat = self.lab.folder / "shared/chat"
        self.wait(lambda: chat.exists() and chat.read_text().count("\n") >= len(patterns), f"not: {patterns}", 120)
        heard = [json.loads(line) for line in chat.read_text().splitlines()]
        chat.unlink()
        assert len(heard) == len(patterns), heard
        assert all(any(re.match(pattern, each, re.DOTALL) for each in heard) for pattern in patterns), heard


@pytest.fixture
def site() -> Iterator[Site]:
    with make_labs() as make:
        made = make("chat", nodes=3, tie_breaker=TieBreaker.NONE, kind=Site)
        assert isinstance(made, Site)
        lab = made.lab
        (data := lab.folder / "shared/data").mkdir()
        for node in lab.nodes:
            made.listen(node)
        made.crm("n1", "alert", "add", "http://127.0.0.1:8099/topic", "--format", "ntfy")
        made.configure(CONFIGURATION.format(ip=lab.power_address, port=lab.power_port(), data=data))
        made.wait_idle("n1")
        yield made


def test_an_outage_has_two_messages_although_the_dc_cannot_deliver_and_then_dies(site: Site) -> None:
    dc, data = site.dc(), site.lab.folder / "shared/data"
    other = site.other(dc)
    site.sh(dc, "touch /run/refuse")
    data.rmdir()
    site.crash_shop()
    # On a slow machine, the message is due before the cluster has tried the last node.
    site.hears("shop is down, because .*there is no folder.*(crm resource cleanup shop|tries to recover it)")
    assert f"The alert ntfy fails on {dc}" in site.crm(other, "status", check=False).stdout
    assert site.crm(other, "alert", "test", check=False).returncode == 1
    site.hears(*["This is a test"] * 2)
    site.sh(dc, "rm /run/refuse")
    site.crm(other, "alert", "test")
    site.hears(*["This is a test"] * 3)
    assert "The alert" not in site.crm(other, "status", check=False).stdout
    site.ask("crash", node=dc)
    site.hears(f"{dc} is offline")
    data.mkdir()
    site.crm(other, "resource", "cleanup", "shop")
    site.hears(RUNS)


@pytest.mark.extended
def test_a_day_of_planned_work_crashes_and_lost_quorum(site: Site) -> None:
    first = site.place("shop")
    for line in ("resource restart shop", f"node standby {first}", f"node online {first}", "resource refresh shop"):
        site.crm("n1", "--wait", *line.split())
    site.ask("power-off", node=(rebooted := site.place("shop")))
    site.revive(rebooted)
    site.wait_idle("n1")
    site.crash_shop()
    site.hears("shop is down, because it failed on", RUNS)
    site.crm("n1", "--wait", "configure", "location", "with-dc", "shop", "1000:", dc := site.dc())
    site.crm("n1", "--wait", "configure", "delete", "with-dc")
    site.ask("crash", node=dc)
    site.hears(f"shop is down, because {dc} was lost", f"{dc} is offline", RUNS)
    last = site.place("shop")
    (second,) = set(site.lab.nodes) - {dc, last}
    site.ask("crash", node=second)
    site.hears(f"{last} has no quorum. shop is down")
    site.revive(second, dc)
    site.hears("The cluster has quorum again", f"{dc} is no longer missing", RUNS)


@pytest.mark.extended
def test_a_split_without_fencing_is_told_as_a_double_run_and_not_as_the_earlier_fencing(site: Site) -> None:
    chat = site.lab.folder / "shared/chat"

    def hears(text: str) -> str:
        site.wait(lambda: chat.exists() and text in chat.read_text(), f"not: {text}", 120)
        heard = chat.read_text()
        chat.unlink()
        return heard

    site.ask("crash", node="n3")
    assert "n3 is offline: it fell silent and was fenced" in hears("n3 is offline")
    site.revive("n3")
    hears("n3 is no longer missing")
    site.configure("property stonith-enabled=false no-quorum-policy=ignore")
    site.wait_idle("n1")
    site.ask("partition", nodes=["n3"])
    assert "was fenced" not in hears("n3 is offline")
    site.ask("heal")
    hears("and n3 at the same time")
    assert "shop has run on" in site.crm("n1", "events", "--about", "shop").stdout
