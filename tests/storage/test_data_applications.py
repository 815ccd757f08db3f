"""Types the commands with `--data` of docs/recipes/applications.md. No acknowledged write may be lost."""

import os

import application_machines
import pytest
from applications.driver import Driver
from applications.table import APPLICATIONS, RIGS
from rig_stages import MARKS, user_mode_files

pytestmark = [pytest.mark.extended, pytest.mark.timeout(7200), *MARKS, pytest.mark.needs("micromamba", "git")]
CHOSEN = [
    ",".join(names)
    for group in os.environ.get("VIGIL_APPLICATIONS", "").split() or RIGS
    if (names := [each for each in group.split(",") if each in ",".join(RIGS).split(",")])
]
WRITING_S = (5, 20, 10, 2, 15)
"""Time before each power cut."""


@pytest.mark.filterwarnings("ignore:.*Pika 2:DeprecationWarning")
@pytest.mark.parametrize("names", CHOSEN)
def test_applications_on_a_volume_lose_nothing(names: str, capsys: pytest.CaptureFixture[str]) -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    applications = [APPLICATIONS[each] for each in names.split(",")]
    with application_machines.installed(applications) as hosts:
        driver = Driver(hosts, applications, hosts.rig.enter, on_volume=True)
        try:
            driver.check_proposals()
            driver.protect()
            driver.move()
            driver.drill()
            for after_s in WRITING_S:
                driver.cut_power(after_s)
            driver.upgrade(application_machines.upgrade(applications))
            driver.check_quiet()
            driver.check_volumes()
        finally:
            with capsys.disabled():
                print("", *driver.report, sep="\n")  # noqa: T201
