"""A lab node has the settings of `crm cluster init`, apart from those that docs/reference/lab.md lists."""

import re
import tomllib
from pathlib import Path

import pytest

from crm import config
from crm.shell.cluster.setup import Wanted, build
from crm.shell.lab import disk
from crm.shell.lab.configuration import node_configuration, timers_for
from crm.shell.lab.layout import SWITCH_ADDRESS, Isolation, Lab, LabError, TieBreaker, Timers

PAGE = (Path(__file__).parents[5] / "docs/reference/lab.md").read_text(encoding="utf-8")
LISTED = set(re.findall(r"`(\w+\.[\w.]+)`", PAGE.partition("## Differences from servers")[2]))


def flat(table, above=""):
    for key, value in table.items():
        yield from flat(value, f"{above}{key}.") if isinstance(value, dict) else [(above + key, repr(value))]


@pytest.mark.parametrize("count", [2, 3, 4])
@pytest.mark.parametrize("kind", TieBreaker)
def test_the_manual_lists_each_setting_that_differs_from_a_server(tmp_path, kind, count):
    nodes = tuple(f"n{number + 1}" for number in range(count))
    lab = Lab("x", tmp_path, nodes, Isolation.MACHINE, False, kind, timers_for(config.DEFAULT_DEADTIME_MS))
    options = {
        "none": {},
        "ping": {"ping": (SWITCH_ADDRESS,)},
        "qdisk": {"qdisk": str(lab.quorum_disk)},
        "arbiter": {"arbiter": "10.78.0.254:5413", "arbiter_certificate": f"{lab.arbiter_folder}/clusters/x.pem"},
    }[kind]
    named = tuple(f"{node}={lab.address(node)}" for node in nodes)
    server = build(Wanted("x", named, "n2", Path("/etc/vigil/vigil.toml"), Path("/etc/vigil/keys"), **options))
    ours, theirs = (set(flat(tomllib.loads(config.render(each)))) for each in (node_configuration(lab, "n2"), server))
    assert {"paths.run_dir"} <= {key for key, _ in ours ^ theirs} <= LISTED


def test_the_default_timers_follow_from_their_deadtime():
    assert Timers() == timers_for(Timers().deadtime_ms)


def test_an_impossible_deadtime_is_refused_before_a_node_starts():
    with pytest.raises(LabError, match=r"(?s)--deadtime-ms -5.*expected"):
        timers_for(-5)


def test_a_node_opens_only_private_folders_that_are_on_its_own_disk(tmp_path):
    checkout = tmp_path / "private" / "checkout"
    checkout.mkdir(parents=True, mode=0o700)
    checkout.parent.chmod(0o700)
    assert checkout.parent in disk.to_open([checkout], own_tmp=True)
    assert checkout not in disk.to_open([checkout], own_tmp=True), "the host would see that change"
    assert disk.to_open([checkout], own_tmp=False) == set()


@pytest.mark.parametrize(("mode", "group", "hops"), [("unicast", "", 64), ("multicast", "239.1.2.3", 1)])
def test_unicast_heartbeats_of_a_new_cluster_pass_routers(mode, group, hops):
    nodes, files = ("n1=10.0.0.2", "n2=10.0.1.2"), (Path("/etc/vigil/vigil.toml"), Path("/etc/keys"))
    server = build(Wanted("x", nodes, "n1", *files, mode=mode, group=group))
    assert {link["ttl"] for link in tomllib.loads(config.render(server))["links"]} == {hops}


def test_a_node_without_a_disk_does_not_hide_a_checkout_below_its_folders_in_memory():
    assert disk.to_keep_in_memory(["/home/carol/vigil", "/var/tmpfiles"]) == list(disk.IN_MEMORY)
    assert set(disk.IN_MEMORY) - set(disk.to_keep_in_memory(["/tmp/lab", "/var/tmp/vigil/.venv"])) == {"/var/tmp"}
