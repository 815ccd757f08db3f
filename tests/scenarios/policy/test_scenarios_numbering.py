"""An instance of an anonymous clone has one number in all transitions of a plan."""

import re

import pytest
from history_cib import dummy, entry, history, state, text
from policy_cib import clone, group, parsed

from crm.admin.verbs import nodes
from crm.forecast.review import plan, preview


def numbers(lines: list[str]) -> dict[str, set[str]]:
    """Return the numbers that the lines use for each node."""
    found: dict[str, set[str]] = {}
    for number, node in re.findall(r":(\d+) .*?\b(n\d)", "\n".join(lines)):
        found.setdefault(node, set()).add(number)
    return found


@pytest.mark.parametrize("members", [["db"], ["ip", "db"]], ids=["primitive", "group"])
@pytest.mark.parametrize("shown", ["plan", "preview"])
def test_an_instance_keeps_its_number_when_an_earlier_one_has_stopped(members: list[str], shown: str) -> None:
    inside = dummy("db") if len(members) == 1 else group("g", *map(dummy, members))
    running = state(*(history(name, entry("start")) for name in members))
    before = text([clone("c", inside)], [running] * 3, root='admin_epoch="0" epoch="1" num_updates="0"')
    later = [
        lambda copy: nodes.standby(copy, "n1"),
        lambda copy: nodes.standby(copy, "n3"),
        lambda copy: nodes.online(copy, "n1"),
        lambda copy: nodes.standby(copy, "n2"),
    ]
    if shown == "plan":
        found = plan.of(parsed(before), parsed(before), later)
        assert found is not None
        lines = list(found.lines)
    else:
        lines = preview.of(parsed(before), later=later)
    assert numbers(lines) == {"n1": {"0"}, "n2": {"1"}, "n3": {"2"}}
