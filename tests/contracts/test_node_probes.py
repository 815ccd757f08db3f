"""The probes of a member follow the kernel's present mounts and routes (mount(8), ip-route(8), packet(7))."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from namespace import Namespace

pytestmark = pytest.mark.needs("root", "namespaces")

DISK = """
import asyncio, subprocess, sys
from pathlib import Path
from crm.cib.records.node_faults import Kind
from crm.daemon.observers.node_tests import NodeTests
from crm.health.node_health.requirements import Requirement
from crm.health.node_health.tracker import Target
async def main(point):
    for writes in (True, False):
        machine, wanted = NodeTests(Path(point)), Requirement(Kind.DISK, "shop", point, writes=writes)
        await machine.locate(Kind.DISK, [wanted], ())
        for mode in ("rw", "ro", "rw"):
            subprocess.run(["mount", "-o", f"remount,{mode}", point], check=True)
            result = (await machine.probe(Target(Kind.DISK, point))).result
            print(result.name, bool((await machine.locate(Kind.DISK, [wanted], ()))[wanted]))
asyncio.run(main(sys.argv[1]))
"""


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Namespace]:
    with Namespace(tmp_path) as made:
        yield made


def python(network: Namespace, script: str, *arguments: str) -> list[str]:
    return network.run(shlex.join([sys.executable, "-c", script, *arguments])).splitlines()


def test_a_remount_by_a_person_is_a_fault_only_while_the_service_cannot_write_its_data(
    network: Namespace, tmp_path: Path
) -> None:
    network.run(f"mount -t tmpfs release {tmp_path}")
    found = python(network, DISK, str(tmp_path))
    assert found[:3] == ["PASSED True", "FAILED True", "PASSED True"]
    assert found[3:] == ["PASSED True", "PASSED False", "PASSED True"]
