"""Fixed configurations under Debian's keepalived and under Vigil. `make beside-keepalived` runs generated ones.

Each step changes the master, so the test waits for a condition and never for a time. The timers are slow, so that
neither system takes a busy node for a dead one.
"""

from pathlib import Path

import pytest
from beside_keepalived.comparison import Result, compare
from beside_keepalived.room import SITE
from beside_keepalived.scenarios import Scenario, Step, block

pytestmark = [pytest.mark.extended, pytest.mark.long, pytest.mark.needs("root", "namespaces", "keepalived")]

LIMIT_S = 300.0
ADDRESSES = ["10.81.0.101", "10.81.1.102"]
BOOTS = (Step("boot n2", "n2"), Step("boot n1", "n1"))
TRACKED = block("track_script", "web")
NOTICES = "".join(f'notify_{state} "{SITE}/note A A one {state}"\n' for state in ("master", "backup", "fault"))


def general(node: str, script: str, user: str) -> str:
    check = block("vrrp_script web", f'script "{SITE}/check web"', "interval 3", "timeout 12", script)
    return block("global_defs", f"router_id {node}", "dynamic_interfaces", user) + check


def instance(name: str, number: int, priority: int, addresses: list[str], *more: str) -> str:
    lines = (f"interface eth0\nvirtual_router_id {number}\npriority {priority}\nadvert_int 3", *more)
    listed = (f"{each}/24 dev eth{each.split('.')[2]}" for each in addresses)
    return block(f"vrrp_instance {name}", *lines, block("virtual_ipaddress", *listed))


def play(folder: Path, files: dict[str, str], steps: list[Step]) -> None:
    scenario = Scenario(files, {"A": ADDRESSES}, ["eth0"], steps)
    assert compare(scenario, folder, LIMIT_S) == Result(steps=len(steps))


def test_links_and_a_weight_move_two_addresses(tmp_path: Path) -> None:
    files = {
        node: general(node, "weight 2", "") + instance(f"A_{node}", 1, priority, ADDRESSES, TRACKED, NOTICES)
        for node, priority in (("n1", 101), ("n2", 100))
    }
    steps = [*BOOTS, Step("remove n1 eth1", "n2"), Step("create n1 eth1", "n1")]
    play(tmp_path, files, [*steps, Step("fail n1 web", "n2"), Step("pull n2 eth1", "n1")])


def test_a_sync_group_with_a_user_survives_a_hanging_check_and_a_power_cut(tmp_path: Path) -> None:
    group = block("vrrp_sync_group A", block("group", "A1", "A2"), TRACKED, f'notify "{SITE}/note A A all"')
    files = {
        node: general(node, "", "script_user nobody")
        + instance("A1", 1, priority, ADDRESSES[:1])
        + instance("A2", 2, priority, ADDRESSES[1:])
        + group
        for node, priority in (("n1", 150), ("n2", 100))
    }
    play(tmp_path, files, [*BOOTS, Step("cut n1", "n2"), Step("boot n1", "n1"), Step("hang n1 web", "n2")])
