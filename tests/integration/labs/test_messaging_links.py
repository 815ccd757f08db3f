"""Links between real network stacks: each mode, loss, one-way cuts, links and addresses that go and come back."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "nft")]
DRIVER = Path(__file__).parents[1] / "support/messaging_network.py"


@pytest.mark.parametrize(
    "scenario",
    [
        "death-unicast",
        "death-multicast",
        "death-broadcast",
        "loss",
        "one-way",
        "two-links",
        "one-way-link",
        "interface-gone",
        "doctor-before",
        "doctor-beside",
        "serial-only",
        "blocked-multicast",
        "blocked-broadcast",
        "narrow",
        pytest.param("ipv6", marks=pytest.mark.needs("IPv6")),
        "priority",
        "stopped",
        pytest.param("load", marks=pytest.mark.undisturbed),  # It also disturbs other tests.
        "address-unicast",
        "address-multicast",
    ],
)
def test_messaging_on_real_networks(tmp_path: Path, scenario: str) -> None:
    namespaces = ["--net", "--mount"] if os.geteuid() == 0 else ["--user", "--map-root-user", "--net", "--mount"]
    done = subprocess.run(
        ["unshare", *namespaces, sys.executable, str(DRIVER), scenario, str(tmp_path)],
        capture_output=True,
        text=True,
        timeout=500,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    print(done.stdout)  # noqa: T201 (measured times, shown with -rP)
