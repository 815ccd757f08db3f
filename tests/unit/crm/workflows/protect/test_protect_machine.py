"""Checks, and the facts that a machine reads from its units and files."""

import asyncio
import random
from pathlib import Path

from agents.common.net import health_check
from agents.runner import core
from agents.services.units import address, inspection
from agents.services.units.facts import ENDLESS_S
from agents.types import AgentId, OcfCode, Operation


def test_each_stop_command_has_its_own_time() -> None:
    command = "{ path=/bin/x ; argv[]=/bin/x ; ignore_errors=no ; pid=0 }"
    unit = {"TimeoutStartUSec": "infinity", "TimeoutStopUSec": "1min 29.500000s", "ExecStop": f"{command}\n{command}"}
    assert inspection.limits_s(unit) == (ENDLESS_S, 270)


def test_only_a_line_that_may_set_the_address_counts(tmp_path: Path) -> None:
    (file := tmp_path / "network/interfaces").parent.mkdir()
    file.write_text("# address 192.0.2.9\naddress 192.0.2.90\ndns-nameservers 192.0.2.9\n")
    assert not list(address.named_in(tmp_path, "192.0.2.9"))
    file.write_text("  address 192.0.2.9/24\n")
    assert list(address.named_in(tmp_path, "192.0.2.9")) == [str(file)]


def test_any_text_is_a_command_a_whole_url_or_a_clear_error() -> None:
    rng, parts = random.Random(1), ("http://", "tcp:", "//", "a", ".", ":", "80", "[", "::1]", "/", " ", "@", "ü", "\n")
    errors = []
    for _ in range(3000):
        try:
            url = health_check.url_of("".join(rng.choices(parts, k=rng.randrange(6))))
        except ValueError as error:
            errors.append(str(error))
        else:
            assert url is None or (url.hostname and 0 < health_check.port_of(url) < 65536)
    assert errors and all("expected" in each for each in errors)


def test_only_failures_in_a_row_fail_the_check(tmp_path: Path) -> None:
    well = tmp_path / "well"

    def run(action: str, answers: bool) -> int:
        well.write_text("yes" if answers else "")
        agent, values = AgentId.parse("ocf:vigil:ServiceCheck"), {"check": f"test -s {well}", "fall": "2"}
        return asyncio.run(core.run(Operation(agent, action, "c", values, environment={"HA_RSCTMP": str(tmp_path)}))).rc

    assert [run("monitor", True), run("start", True)] == [OcfCode.NOT_RUNNING, 0]
    assert [run("monitor", each) for each in (False, True, False, False)] == [0, 0, 0, 1]
    assert [run("stop", False), run("monitor", False)] == [0, OcfCode.NOT_RUNNING]
