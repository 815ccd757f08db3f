"""A service leaves a node whose default route the kernel has dropped, and the fault ends with its repair."""

import time
from collections.abc import Callable

import pytest
from conftest import LabCluster, web_service

from crm.shell.lab import cluster
from crm.shell.lab.layout import SWITCH_ADDRESS, TieBreaker

pytestmark = [pytest.mark.needs("namespaces"), pytest.mark.extended]
LOST = "eth0 has lost its default route"


def test_a_service_leaves_a_node_whose_link_was_set_down_and_up(make_lab: Callable[..., LabCluster]) -> None:
    made = make_lab(tie_breaker=TieBreaker.NONE, second_link=True)
    made.configure(web_service(made.lab) + "rsc_defaults leave-unfit-node=true\n")
    made.watch()
    made.first_answer(0.0)
    home = made.server()
    spare = made.other(home)

    def on_home(script: str) -> None:
        assert cluster.run(made.lab, home, ["sh", "-c", script]).returncode == 0

    def is_told(text: str = LOST) -> bool:
        return text in made.crm(spare, "cluster", "health", check=False).stdout

    # The probes must have seen the route first. They have, once they tell a fault of the spare.
    made.ask("cable", node=spare, up=False)
    made.wait(lambda: is_told("eth0 has no carrier"), "the probes do not run")
    made.ask("cable", node=spare, up=True)
    on_home("ip link set eth0 down; ip link set eth0 up")
    made.wait(is_told, "the route is not missed")
    made.first_answer(time.time(), by=spare)
    on_home(f"ip route add default via {SWITCH_ADDRESS}")
    made.wait(lambda: not is_told(), "the fault does not end")
    assert not made.fenced_since(0)
