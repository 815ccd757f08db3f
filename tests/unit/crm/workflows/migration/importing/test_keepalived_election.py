"""The policy engine gives imported addresses to the node that VRRP elects."""

import random
from pathlib import Path

import pytest
from lxml import etree
from test_less_common_settings import imported

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.workflows.migration.importing import write

NODES = ("n1", "n2")
NOW = 1_800_000_000


def conf(priority: int, weights: dict[str, int], addresses: int = 1, *, preempts: bool = True) -> str:
    scripts = "".join(f"vrrp_script {name} {{\n script /bin/true\n weight {weights[name]}\n}}\n" for name in weights)
    listed = " ".join(f"192.0.2.{number + 1}" for number in range(addresses))
    return (
        f"{scripts}vrrp_instance V {{\n priority {priority}\n {'' if preempts else 'nopreempt'}\n"
        f" virtual_ipaddress {{ {listed} }}\n track_script {{ {' '.join(weights)} }}\n}}\n"
    )


class Pair:
    def __init__(self, folder: Path, first: str, second: str) -> None:
        found, _ = imported(folder, n1__keepalived_conf=first, n2__keepalived_conf=second)
        site = Configuration(xml.empty())
        site.apply(parse(f"node 1: n1\nnode 2: n2\n{write.site_crm(found)}"), Mode.UPDATE)
        self.cib = site.root
        self.master = self.timer = ""
        self.sets = {}
        for number, node in enumerate(NODES, start=1):
            state = etree.fromstring(
                f'<node_state id="{number}" uname="{node}" in_ccm="true" crmd="online" join="member" expected="member">'
                f'<transient_attributes id="{number}"><instance_attributes id="s{number}"/></transient_attributes></node_state>'
            )
            self.cib.find("status").append(state)
            self.sets[node] = state[0][0]

    def elect(self, results: dict[str, dict[str, int]]) -> str:
        """Return the node that has the addresses after the checks have given these results."""
        for node, values in results.items():
            has = dict.fromkeys(("has-V", "has-ip-192.0.2.1"), int(node == self.master))
            self.sets[node][:] = [
                etree.Element("nvpair", id=f"{node}-{name}", name=name, value=str(value))
                for name, value in (values | has).items()
            ]
        transition = schedule(self.cib, NOW)
        actions = {
            each.task: each.node.name for each in transition.synapses if each.rsc and each.rsc.id == "ip-192.0.2.1"
        }
        timers = (
            each for each in transition.synapses if each.rsc and (each.rsc.id, each.task) == ("V-preempt", "start")
        )
        self.timer = next((each.node.name for each in timers), self.timer)
        assert execute(self.cib, transition, NOW, realistic=True).complete
        self.master = actions.get("start", "" if "stop" in actions else self.master)
        return self.master


def effective(priority: int, weights: dict[str, int], results: dict[str, int]) -> int:
    """Return the priority by keepalived.conf(5); 0 in FAULT."""
    if any(not weights[name] and not results[name] for name in weights):
        return 0
    total = priority + sum(weight for name, weight in weights.items() if results[name] == (weight > 0))
    return 255 if priority == 255 else min(max(total, 1), 254)


@pytest.mark.parametrize("seed", range(40))
def test_the_higher_priority_wins_unless_it_does_not_preempt(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    priorities = dict(zip(NODES, chance.choice(((100, 100), (100, 101), (100, 90), (250, 255), (2, 1))), strict=True))
    weights = {name: chance.choice((-200, -20, -10, -1, 0, 1, 2, 200)) for name in ("a", "b")}
    preempts = {node: chance.random() < 0.7 for node in NODES}
    addresses = chance.choice((1, 3))
    pair = Pair(tmp_path, *(conf(priorities[node], weights, addresses, preempts=preempts[node]) for node in NODES))
    for _ in range(10):
        results = {node: {name: chance.choice((0, 1, 1)) for name in weights} for node in NODES}
        now = {node: effective(priorities[node], weights, results[node]) for node in NODES}
        right = [node for node in NODES if now[node] == max(now.values()) > 0]
        if now.get(pair.master):
            higher = [node for node in right if now[node] > now[pair.master]]
            right = [node for node in higher if preempts[node] or now[node] == 255] or [pair.master]
        assert pair.elect(results) in (right or [""]), now


def test_a_node_that_boots_waits_for_the_first_result_of_its_check(tmp_path: Path) -> None:
    pair = Pair(tmp_path, conf(254, {"a": 0}), conf(1, {"a": 0}))
    assert pair.elect({"n1": {}, "n2": {"a": 1}}) == "n2"
    assert pair.elect({"n1": {"a": 1}, "n2": {"a": 1}}) == "n1"


def with_file(text: str, more: str = "") -> str:
    return 'track_file f { file "/run/f" }\n' + text.replace(" priority", f" track_file {{ f }}\n{more}\n priority")


@pytest.mark.parametrize("delay", ["", "preempt_delay 30"])
@pytest.mark.parametrize("seed", range(3))
def test_numbers_from_files_count_within_the_limits_and_a_preemption_waits(
    tmp_path: Path, seed: int, delay: str
) -> None:
    dice, priorities = random.Random(seed), {"n1": 101, "n2": 100}
    pair = Pair(tmp_path, *(with_file(conf(each, {"web": -200}, seed + 1), delay) for each in priorities.values()))
    for _ in range(30):
        numbers = (0, 0, 1, -1, 200, 253, -253, "fault")
        results = {node: {"web": dice.randint(0, 1), "V-files": dice.choice(numbers)} for node in NODES}
        able = {
            node: min(254, max(1, priorities[node] - 200 * (1 - each["web"]) + each["V-files"]))
            for node, each in results.items()
            if each["V-files"] != "fault"
        }
        best, before = [node for node in able if able[node] == max(able.values())], pair.master
        wanted = [before] if before in best else best or [""]
        if delay:
            assert pair.elect(results) in ([before] if before in able else wanted)
            if not able or dice.random() < 0.4:  # The delay does not end before the next change.
                continue
            results[pair.timer]["V-preempt"] = 1
        assert pair.elect(results) in wanted


@pytest.mark.parametrize(
    ("words", "files"),
    [("", ["0 /run/f"]), ("weight 1 reverse", ["-0 /run/f"]), ("weight 5", []), ("weight -1", [])],
)
@pytest.mark.parametrize("grouped", [True, False], ids=["sync group", "owner"])
def test_where_weights_do_not_count_a_file_with_the_default_weight_causes_faults(tmp_path, grouped, words, files):
    """The expected values are from runs of keepalived 2.2.7."""
    text = with_file(conf(100 if grouped else 255, {})).replace("{ f }", f"{{\n f {words}\n}}")
    if grouped:
        text += "vrrp_instance W {\n virtual_ipaddress { 192.0.2.9 }\n}\nvrrp_sync_group G {\n group { V W }\n}\n"
    assert Pair(tmp_path, text, text).cib.xpath("//nvpair[@name='files']/@value") == files
