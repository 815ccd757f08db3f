"""Crashes and restarts under a real systemd. The monitors' interval is an hour, so it finds none of them."""

from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs

from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "systemd")]
UNIT = """[Service]
Restart=always
ExecStartPre=/bin/sh -c 'if [ -e /run/slow ]; then rm /run/slow; sleep 4; fi; ! rm /run/broken'
ExecStart=/bin/sleep 1000
"""
CONFIGURATION = """property stonith-enabled=false spare-check-interval=24h
primitive spare systemd:spare meta target-role=Stopped
primitive shop systemd:shop op monitor interval=1h timeout=3s
primitive once systemd:once meta migration-threshold=1 op monitor interval=1h
primitive job ocf:vigil:Process params command="sleep 1000" op monitor interval=1h
"""


def run(lab: LabCluster, line: str, text: str = "") -> str:
    return str(cluster.run(lab.lab, "n1", ["sh", "-c", line], input=text, text=True, capture_output=True).stdout)


def results(lab: LabCluster, resource: str) -> list[tuple[str, int]]:
    with cluster.api(lab.lab, "n1") as client:
        ended = (each for each in client.call("events.recent")["events"] if each["event"] == "action_result")
        return [(each["operation"], each["rc"]) for each in ended if each["resource"] == resource]


@pytest.fixture(scope="module")
def lab() -> Iterator[LabCluster]:
    with make_labs() as make:
        made = make("crash", nodes=1, systemd=True)
        run(
            made,
            "cd /etc/systemd/system && tee shop.service once.service spare.service && systemctl daemon-reload",
            UNIT,
        )
        made.configure(CONFIGURATION)
        made.wait_idle("n1")
        yield made


@pytest.mark.parametrize(
    ("resource", "crash"),
    [
        ("shop", "systemctl kill -s KILL shop"),
        ("shop", "systemctl daemon-reexec; systemctl kill -s TERM shop"),
        ("shop", "touch /run/broken; systemctl restart shop"),
        ("job", "kill -9 $(find /run $VIGIL_RUN_DIR/ -name Process-job.pid -exec cut -d' ' -f1 {} +)"),
    ],
)
def test_a_crash_is_recovered_at_once(lab: LabCluster, resource: str, crash: str) -> None:
    before = len(results(lab, resource))
    run(lab, crash)
    lab.wait(lambda: ("monitor", 0) in results(lab, resource)[before:], "it is not recovered")
    assert results(lab, resource)[before:] == [("monitor", 7), ("stop", 0), ("start", 0), ("monitor", 0)]
    assert run(lab, "systemctl show -P Restart shop") == "no\n"


def test_a_restart_is_no_failure_even_if_it_outlasts_the_monitors_timeout(lab: LabCluster) -> None:
    before = results(lab, "shop")
    run(lab, "for i in 1 2 3 4 5; do systemctl restart shop; done; touch /run/slow; systemctl restart shop")
    lab.wait_idle("n1")
    assert results(lab, "shop") == before


def test_a_crashed_unit_that_stays_stopped_gets_its_own_settings_back(lab: LabCluster) -> None:
    run(lab, "systemctl kill -s KILL once")
    lab.wait(lambda: run(lab, "systemctl show -P Restart once") == "always\n", "the drop-in stays", 60)
    assert run(lab, "systemctl is-active once") == "failed\n"


def test_a_unit_that_somebody_starts_beside_the_cluster_is_stopped_at_once(lab: LabCluster) -> None:
    for stops in (1, 2):
        run(lab, "systemctl restart spare")
        lab.wait(lambda stops=stops: results(lab, "spare").count(("stop", 0)) == stops, "it runs on")
        lab.wait_idle("n1")
    assert run(lab, "systemctl is-active spare") == "inactive\n"
