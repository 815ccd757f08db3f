"""The daemons of a node run for years, so they load no large module that they do not need."""

import subprocess
import sys

import pytest

from crm.daemon.scheduler.worker import SHARED

CRM = "import crm.daemon.main, crm.daemon.methods, crm.daemon.node.assembly, crm.daemon.observers.assembly, crm.daemon.scheduler.client"
WORKER = "import crm.daemon.main, crm.daemon.scheduler.incremental; crm.daemon.scheduler.worker.warm_up()"


def loaded_by(program: str) -> set[str]:
    command = [sys.executable, "-c", f"{program}\nimport sys\nprint(*sys.modules)"]
    return set(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())


@pytest.mark.parametrize(
    ("program", "needless"),
    [
        pytest.param("import crm.daemon.supervisor", {"argparse", "typing", "dataclasses", "logging"}, id="vigild"),
        pytest.param("import messaging.__main__, messaging.daemon.main", {"argparse", "lxml"}, id="messaging"),
        pytest.param(CRM, {"argparse", "messaging.wire.messages", "crm.policy.schedule"}, id="crm"),
        pytest.param(WORKER, {"argparse", "asyncio", "ssl"}, id="policy worker"),
    ],
)
def test_a_daemon_does_without(program: str, needless: set[str]) -> None:
    assert (loaded_by(program) - loaded_by("")) & needless == set()


def test_both_processes_need_what_is_loaded_before_the_fork() -> None:

    assert set(SHARED) <= loaded_by(CRM) & loaded_by(WORKER)
