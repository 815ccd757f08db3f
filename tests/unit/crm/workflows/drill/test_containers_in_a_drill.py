"""No client of a proxy may notice the loss of a container behind it. So a drill asks the node for each one."""

from dataclasses import asdict

import pytest

from agents.services.compose.facts import Host, name_unit
from crm.workflows.protect.compose import nodes

UNITS = (name_unit("shop"), "nginx.service")
BEFORE = {"shop-web-1", "shop-db-1"}


class Node:
    def __init__(self, containers, working, *, is_older=False):
        self.answer = asdict(Host(containers=containers, working=working))
        if is_older:
            del self.answer["projects"]

    def call(self, method, /, **params):
        assert method == "compose.inspect"
        return self.answer


@pytest.mark.parametrize(
    ("containers", "working", "said"),
    [
        ({"shop-web-1": "runs", "shop-db-1": "runs"}, ["shop-web-1", "shop-db-1"], ""),
        ({"shop-web-1": "runs", "shop-db-1": "has ended"}, ["shop-web-1"], "shop-db-1 does not work there"),
        ({"shop-db-1": "runs"}, ["shop-db-1"], "it is missing"),
    ],
)
def test_a_container_that_has_worked_before_has_to_work_on_the_spare(containers, working, said):
    found = nodes.find_failing(Node(containers, working), "n2", UNITS, BEFORE)
    assert said in found and bool(found) == bool(said)


def test_a_node_of_the_last_release_does_not_tell_and_fails_no_drill():
    assert nodes.find_failing(Node({}, [], is_older=True), "n2", UNITS, BEFORE) == ""
