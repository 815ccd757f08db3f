"""Units that restart do so without a limit. The units that a node depends on survive a lack of memory."""

from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
UNITS = sorted(path for part in ("crm", "fencing", "messaging") for path in (ROOT / part).rglob("*.service"))
NODE = {"vigild.service", "vigil-remote.service", "vigil-sbd.service"}


@pytest.mark.parametrize("unit", UNITS, ids=lambda path: path.name)
def test_a_unit_is_restarted_however_often_it_dies(unit: Path) -> None:
    """By default systemd gives up after five deaths in ten seconds: systemd.unit(5), StartLimitIntervalSec=."""
    lines = unit.read_text(encoding="utf-8").splitlines()
    assert any(line.startswith("Restart=") for line in lines)
    assert "StartLimitIntervalSec=0" in lines[: lines.index("[Service]")]


@pytest.mark.parametrize("unit", [path for path in UNITS if path.name in NODE], ids=lambda path: path.name)
def test_lack_of_memory_does_not_end_a_node(unit: Path) -> None:
    """The default OOMPolicy=stop ends a unit with its first killed process: systemd.service(5)."""
    lines = unit.read_text(encoding="utf-8").splitlines()
    assert {"OOMPolicy=continue", "ManagedOOMPreference=omit"} <= set(lines)
