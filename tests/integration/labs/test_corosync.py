"""The whole cluster on Debian's real corosync, which provides membership, messages and quorum. Everything else is
unchanged.
"""

import re
import shutil
import time
from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs, web_service

from crm.shell.lab import cluster

COROSYNC = shutil.which("corosync", path="/usr/sbin:/usr/bin")
pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "corosync")]

# The lab's own messaging uses corosync's usual port, so corosync gets another one.
CONFIGURATION = """\
totem {{
    version: 2
    cluster_name: lab
    transport: knet
    token: 2000
    interface {{
        linknumber: 0
        mcastport: 5420
    }}
}}
nodelist {{
{nodes}}}
quorum {{
    provider: corosync_votequorum
}}
logging {{
    to_stderr: yes
}}
"""
NODE = "    node {{\n        ring0_addr: {address}\n        name: {name}\n        nodeid: {number}\n    }}\n"


class OnCorosync(LabCluster):
    def take_over(self) -> None:
        """Switch the nodes from Vigil's messaging to corosync."""
        lab = self.lab
        nodes = "".join(
            NODE.format(address=lab.address(name), name=name, number=lab.number(name)) for name in lab.nodes
        )
        (lab.shared / "corosync.conf").write_text(CONFIGURATION.format(nodes=nodes))
        for node in lab.nodes:
            self.ask("stop-vigild", node=node)
        self.wait(lambda: not any(self.pids_of(node).get("vigild") for node in lab.nodes), "vigild does not end")
        for node in lab.nodes:
            text = lab.config(node).read_text(encoding="utf-8")
            text = text.replace("[cluster]\n", '[cluster]\nmessaging = "corosync"\n')
            lab.config(node).write_text(re.sub(r"(?s)(\[quorum.tie_breaker\]\n).*?\n\n", r'\1type = "none"\n\n', text))
            self.start_corosync(node)
            self.ask("start-vigild", node=node)
        self.wait_formed()

    def start_corosync(self, node: str) -> None:
        shared = self.lab.shared
        folders = "mkdir -p /run/corosync /var/lib/corosync /var/log/corosync"
        start = f"setsid corosync -f -c {shared}/corosync.conf >> {shared}/{node}.log 2>&1 < /dev/null &"
        ran = cluster.run(self.lab, node, ["sh", "-c", f"{folders}; cd /; {start}"], capture_output=True, text=True)
        assert ran.returncode == 0, ran.stderr

    def power_on(self, node: str) -> None:
        self.ask("power-on", node=node)
        self.start_corosync(node)
        self.wait_formed()


@pytest.fixture
def made() -> Iterator[OnCorosync]:
    with make_labs() as make:
        found = OnCorosync(make(nodes=3).lab)
        found.take_over()
        yield found


@pytest.mark.workload("corosync")
def test_a_service_survives_deaths_and_a_cut_cable(made: OnCorosync) -> None:
    # A killed crm must return in time, even on a busy machine.
    made.configure(web_service(made.lab) + "property crm-restart-grace=90s\n")
    made.wait_idle("n1")
    made.watch()
    assert "corosync says quorate" in made.crm("n1", "cluster", "quorum").stdout
    refused = made.crm("n1", "cluster", "add", "n4", "--address", "10.77.0.4", check=False)
    assert "change corosync.conf" in refused.stderr

    victim, begun = made.server(), time.time()
    for role in ("messaging", "crm"):
        made.kill(victim, role)
        made.wait_idle(victim)
    assert made.server() == victim
    assert made.fenced_since(begun) == []

    made.ask("crash", node=victim)
    made.wait(lambda: made.fenced_since(begun) == [victim], "the dead node is not fenced")
    made.server()
    made.power_on(victim)
    made.wait_idle(victim)

    victim, begun = made.server(), time.time()
    made.ask("partition", nodes=[victim])
    made.wait(lambda: made.fenced_since(begun) == [victim], "the node that is cut off is not fenced")
    assert made.server() != victim
