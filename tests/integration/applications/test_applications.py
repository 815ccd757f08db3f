"""Types docs/recipes/applications.md for real applications, and checks its promises with their own protocols."""

import os
from functools import partial

import pytest
from applications import nodes, packages, page
from applications.driver import Driver
from applications.nodes import NEEDS
from applications.table import APPLICATIONS, LABS, RIGS
from data_faults.clients import enter_network

pytestmark = pytest.mark.integration
CHOSEN = os.environ.get("VIGIL_APPLICATIONS", "").split() or LABS
WRITING_S = (40, 5, 20)
"""Time before each power cut. The mirror sends an open file every 30 s, so the cuts meet different phases."""


def test_each_promise_of_the_page_has_a_client_and_a_lab() -> None:
    assert set(page.losses()) == {(each.name, data) for each in APPLICATIONS.values() for data in each.clients}
    assert sorted(",".join(LABS).split(",")) == sorted(APPLICATIONS)
    assert set(",".join(RIGS).split(",")) == {name for name, each in APPLICATIONS.items() if each.with_volume}


@pytest.mark.needs(*NEEDS)
@pytest.mark.workload("a packaged application")
def test_mosquitto_keeps_its_messages_in_a_move_and_a_power_cut() -> None:
    applications = [APPLICATIONS["mosquitto"]]
    with nodes.installed(applications) as hosts:
        driver = Driver(hosts, applications, partial(enter_network, hosts.lab))
        driver.check_proposals()
        driver.protect()
        driver.move()
        driver.cut_power(0)
        driver.check_stores()


@pytest.mark.extended
@pytest.mark.timeout(3600)
@pytest.mark.filterwarnings("ignore:.*Pika 2:DeprecationWarning")
@pytest.mark.needs(*NEEDS, "micromamba", "git", "curl", "apache2", "mariadbd", "mariadb-backup")
@pytest.mark.parametrize("names", CHOSEN)
def test_applications_lose_no_more_than_the_page_says(names: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert set(names.split(",")) <= set(APPLICATIONS), f"expected some of {','.join(APPLICATIONS)}"
    applications = [APPLICATIONS[each] for each in names.split(",")]
    with nodes.installed(applications) as hosts:
        driver = Driver(hosts, applications, partial(enter_network, hosts.lab))
        try:
            driver.check_proposals()
            driver.protect()
            driver.move()
            driver.check_cron_jobs()
            driver.drill()
            for after_s in WRITING_S:
                driver.cut_power(after_s)
            driver.upgrade(packages.installation(applications, hosts.lab.shared))
            driver.check_stores()
        finally:
            with capsys.disabled():  # A test that passes shows its losses and repairs, too.
                print("", *driver.report, sep="\n")  # noqa: T201
