"""The assumptions of the poison pill's service about systemd, checked against a real one: which units start, stop and
restart together.

Sources: systemd.unit(5), `Requires=` and `Wants=`; systemd.service(5), `ExecStartPre=`, `ExecStop=` and `Restart=`. The
watcher is the real one, on a disk that is a file and an emulated watchdog; vigild is a program that only sleeps.
"""

import re
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from systemd_machine import SystemdMachine

pytestmark = [pytest.mark.integration, pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd")]

ROOT = Path(__file__).resolve().parents[2]
UNITS = "/etc/systemd/system"
SBD = f"{shlex.quote(sys.executable)} -m fencing.poison.command -d /run/disk -w /run/dog -n n1"
DOG = "[Service]\nExecStartPre=/bin/mkfifo /run/dog\nExecStart=/bin/sh -c 'exec cat <>/run/dog >/dev/null'\n"


class Machine(SystemdMachine):
    def state(self, unit: str) -> str:
        return self.run("systemctl", "is-active", unit, check=False).stdout.strip()

    def main_pid(self, unit: str) -> str:
        return self.run("systemctl", "show", "--property=MainPID", "--value", unit).stdout.strip()

    def until(self, unit: str, state: str) -> None:
        self.wait(lambda: self.state(unit) == state, f"{unit} is not {state}")


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with Machine(tmp_path) as made:
        vigild = (ROOT / "crm/daemon/vigild.service").read_text()
        watcher = (ROOT / "fencing/poison/vigil-sbd.service").read_text()
        start = f"Environment=PYTHONPATH={ROOT}\nExecStart={SBD} watch"
        made.write(f"{UNITS}/vigild.service", re.sub(r"(?m)^ExecStart=.*", "ExecStart=/bin/sleep infinity", vigild))
        made.write(f"{UNITS}/vigil-sbd.service", re.sub(r"(?m)^ExecStart=.*", lambda _: start, watcher))
        made.write(f"{UNITS}/dog.service", DOG)
        made.run("systemctl", "daemon-reload")
        made.run("systemctl", "start", "dog")
        yield made


def test_the_cluster_runs_only_beside_a_watcher_and_survives_its_death(machine: Machine) -> None:
    machine.run("systemctl", "start", "vigild")
    machine.run("systemctl", "stop", "vigild")  # Without poison pills, vigild needs no watcher.
    machine.run("systemctl", "enable", "vigil-sbd")

    # The storage is late, as after a power cut.
    machine.run("systemctl", "start", "--no-block", "vigild")
    machine.wait(lambda: machine.state("vigil-sbd") == "activating", "the watcher does not wait for its disk")
    assert machine.state("vigild") != "active"
    machine.run(
        "sh",
        "-c",
        f"truncate -s 4M /run/made && cd {ROOT} && {SBD.replace('/run/disk', '/run/made')} create && mv /run/made /run/disk",
    )
    machine.until("vigild", "active")
    assert machine.state("vigil-sbd") == "active"

    cluster, watcher = machine.main_pid("vigild"), machine.main_pid("vigil-sbd")
    machine.run("kill", "-9", watcher)
    machine.wait(lambda: machine.main_pid("vigil-sbd") not in ("0", watcher), "the watcher is not started again")
    machine.until("vigil-sbd", "active")
    nice = machine.run("cut", "-d", " ", "-f19", f"/proc/{machine.main_pid('vigil-sbd')}/stat").stdout
    assert int(nice) == -20, "it would start too slowly on a busy machine"
    machine.run("systemctl", "restart", "vigil-sbd")
    assert (machine.state("vigild"), machine.main_pid("vigild")) == ("active", cluster)

    machine.run("systemctl", "stop", "vigil-sbd")
    assert (machine.state("vigild"), machine.state("vigil-sbd")) == ("inactive", "inactive")
