"""Each outage that an alert names agrees with a client that asks the service all the time, under random faults.

`VIGIL_AVAILABILITY_SEED` and `VIGIL_AVAILABILITY_ROUNDS` give other and longer runs. `pytest -s` prints the figures.
"""

# ruff: noqa: T201  (the figures)

import os
import random
import re
import signal
from collections.abc import Callable
from itertools import pairwise

import pytest
from conftest import LabCluster
from test_availability_probe import ROUNDS, SEED, report, steady
from test_lab_tiebreakers import PATIENT, drop_packets

from crm.health.availability.from_events import State
from crm.shell.lab import cluster

pytestmark = [pytest.mark.extended, pytest.mark.needs("namespaces"), pytest.mark.integration, pytest.mark.timeout(1800)]

INTERVAL_S = 6
"""The interval of the monitor. The alert's range may be off by so much, which also leaves room for a busy machine."""
ROUNDING_S = 2
CONFIGURATION = f"""property stonith-action=off
primitive power stonith:fence_vigil_lab params ip={{power}} ipport={{power_port}} pcmk_host_list="{{machines}}"
primitive web-ip ocf:vigil:IPaddr params ip={{address}} cidr_netmask=24 op monitor interval=5s
primitive web ocf:vigil:WebServer params port={{port}} op monitor interval={INTERVAL_S}s timeout=10s
group shop web-ip web meta resource-stickiness=100 leave-unfit-node=true
alert log file meta messages=health to {{log}}
"""
RUNS = re.compile(r"shop runs again after (?:(\d+) to )?(\d+) s")


def signal_service(made: LabCluster, node: str, number: int) -> None:
    for pid in made.pids_of(node)["web"]:
        os.kill(pid, number)


FAULTS: dict[str, Callable[[LabCluster, str], object]] = {
    "the service is killed": lambda made, node: signal_service(made, node, signal.SIGKILL),
    "the service freezes": lambda made, node: signal_service(made, node, signal.SIGSTOP),
    "the node crashes": lambda made, node: made.ask("crash", node=node),
    "the node freezes": lambda made, node: made.ask("pause", node=node),
    "the cable is pulled": lambda made, node: made.ask("cable", node=node, up=False),
}


def set_up(made: LabCluster, more: str = "") -> None:
    lab, log = made.lab, made.lab.shared / "alerts"
    log.touch()
    log.chmod(0o666)
    power = {"power": lab.power_address, "power_port": lab.power_port(), "machines": " ".join(lab.machines)}
    made.configure(CONFIGURATION.format(address=lab.service_address, port=lab.service_port(), log=log, **power) + more)
    made.watch(interval_ms=100)


def compare(made: LabCluster, name: str) -> str:
    """Cause a fault, and compare its alert with the client and with the report. Return the node that it has hit."""
    since_ms, node, log = steady(made), made.server(), made.lab.shared / "alerts"
    log.write_text("")
    FAULTS[name](made, node)
    made.wait(lambda: bool(RUNS.search(log.read_text())), f"no alert tells the end of this: {name}", 300)
    ((shortest, longest),) = RUNS.findall(log.read_text())
    seen_s = max(later - earlier for (earlier, _), (later, _) in pairwise(made.answers(since_ms / 1000)))
    spans = report(made, made.other(node), since_ms)
    reported_s = sum(each.length_ms for each in spans if each.state is State.DOWN) / 1000
    print(f"{name}: the client saw {seen_s:.1f} s, the report has {reported_s:.1f} s\n{log.read_text()}")
    assert int(shortest or longest) - INTERVAL_S <= seen_s <= int(longest) + INTERVAL_S
    assert abs(reported_s - int(longest)) <= INTERVAL_S
    return node


def test_alerts_name_the_outages_that_a_client_saw(make_lab: Callable[..., LabCluster]) -> None:
    made = make_lab(second_link=True)
    set_up(made)
    for name in random.Random(SEED).sample(list(FAULTS) * ROUNDS, len(FAULTS) * ROUNDS):
        node = compare(made, name)
        if name == "the cable is pulled":
            made.ask("crash", node=node)  # A boot plugs it in, and ends the time for which services avoid the node.
            made.wait(lambda node=node: "offline" in made.crm(made.other(node), "status", check=False).stdout, "online")
        if made.ask("status")["nodes"][node]["power"] == "off":
            made.wait_idle(made.other(node))
            made.ask("power-on", node=node)
        made.wait_formed()


@pytest.mark.needs("nft")
@pytest.mark.parametrize("second_link", [False, True])
def test_an_outage_behind_a_firewall_lies_within_the_range_of_its_alert(
    make_lab: Callable[..., LabCluster], second_link: bool
) -> None:
    """A second link keeps the node in the cluster, so only its crash ends the outage."""
    made = make_lab(second_link=second_link, timers=PATIENT)
    set_up(made, "property spare-check-interval=45s\n")
    since_ms, node, log = steady(made), made.server(), made.lab.shared / "alerts"
    made.wait(lambda: is_answered(made, made.other(node)), "the other node gets no answer", 120)
    drop_packets(made, node, "input", "iifname eth0")
    if second_link:
        made.wait(lambda: "gets no good answer" in log.read_text(), "no alert tells the silence", 180)
        made.ask("crash", node=node)
    made.wait(lambda: bool(RUNS.search(log.read_text())), "no alert tells the end", 120)
    ((shortest, longest),) = RUNS.findall(log.read_text())
    seen_s = max(later - earlier for (earlier, _), (later, _) in pairwise(made.answers(since_ms / 1000)))
    print(f"the client saw {seen_s:.1f} s\n{log.read_text()}")
    assert int(shortest or longest) - ROUNDING_S <= seen_s <= int(longest) + ROUNDING_S


def is_answered(made: LabCluster, asker: str) -> bool:
    with cluster.api(made.lab, asker, timeout_s=5.0) as client:
        return any(row["answered"] for row in client.call("status")["conditions"].get(asker, ()))


def test_a_remote_node_has_an_outage_when_it_freezes_and_none_when_its_member_dies(
    make_lab: Callable[..., LabCluster],
) -> None:
    made = make_lab(remotes=1)
    set_up(made, "primitive r1 ocf:pacemaker:remote op monitor interval=5s timeout=20s\nlocation there shop 1000: r1\n")
    made.wait(lambda: made.place("web") == "r1", "web does not run on r1")
    steady(made)
    member, log = made.place("r1"), made.lab.shared / "alerts"
    made.ask("crash", node=member)
    made.wait(lambda: f"{member} is offline" in log.read_text(), "no alert tells the loss", 120)
    made.ask("power-on", node=member)
    made.wait(lambda: "no longer missing" in log.read_text(), "no alert tells the return", 120)
    assert " is down" not in log.read_text()
    assert compare(made, "the node freezes") == "r1"
