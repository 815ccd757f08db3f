"""Vigil's assumptions about watchdogs, checked against the kernel's header and two of its drivers in an emulator.

Source: linux/watchdog.h, Documentation/watchdog/watchdog-api.rst. No device of this machine is opened.
"""

import re
from pathlib import Path
from typing import Any

import emulator
import pytest

from messaging.watchdog import device

HEADER = Path("/usr/include/linux/watchdog.h")
READ, WRITE = 2, 1
"""Directions of an ioctl number (asm-generic/ioctl.h)."""
DIRECTIONS = {"_IOR": READ, "_IOW": WRITE, "_IOWR": READ | WRITE}
SIZES = {"int": 4, "struct watchdog_info": 4 + 4 + 32}

pytestmark = [
    pytest.mark.timeout(emulator.LIMIT_S + 60),
    pytest.mark.needs("emulator", "/usr/include/linux/watchdog.h"),
]


def number_of(name: str) -> int:
    found = re.search(rf"#define\s+{name}\s+(_IOW?R?)\(WATCHDOG_IOCTL_BASE,\s*(\d+),\s*([\w ]+)\)", HEADER.read_text())
    assert found is not None, name
    return DIRECTIONS[found[1]] << 30 | SIZES[found[3]] << 16 | ord("W") << 8 | int(found[2])


@pytest.mark.parametrize(
    ("name", "ours"),
    [
        ("WDIOC_GETSUPPORT", device.GET_SUPPORT),
        ("WDIOC_SETTIMEOUT", device.SET_TIMEOUT),
        ("WDIOC_GETTIMEOUT", device.GET_TIMEOUT),
        ("WDIOC_SETPRETIMEOUT", device.SET_PRETIMEOUT),
        ("WDIOC_GETPRETIMEOUT", device.GET_PRETIMEOUT),
    ],
)
def test_our_ioctl_numbers_are_those_of_the_kernel(name: str, ours: int) -> None:
    assert ours == number_of(name)


@pytest.mark.parametrize(("name", "ours"), [("MAGICCLOSE", device.MAGIC_CLOSE), ("ALARMONLY", device.ALARM_ONLY)])
def test_our_flags_of_abilities_are_those_of_the_kernel(name: str, ours: int) -> None:
    found = re.search(rf"#define\s+WDIOF_{name}\s+(0x\w+)", HEADER.read_text())
    assert found is not None
    assert int(found[1], 16) == ours


@pytest.fixture(scope="module")
def seen(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """Return what happened in an emulator with an emulated Intel watchdog, and with softdog loaded with `nowayout`."""
    script = Path(__file__).with_name("in_emulator_watchdog.py")
    return emulator.run(script, tmp_path_factory.mktemp("emulator"), devices=["i6300esb"])


@pytest.mark.parametrize("driver", ["i6300esb", "softdog"])
def test_a_watchdog_has_our_timeout_and_counts_on_when_its_daemon_is_killed(seen: dict[str, Any], driver: str) -> None:
    ours, kernels = seen[driver]["timeout_ms"]
    assert ours == kernels
    assert (seen[driver]["open"], seen[driver]["killed"], seen[driver]["outlives_us"]) == ("active", "active", True)
    assert seen[driver]["next"] == "", "the next daemon takes it over"


def test_a_clean_end_stops_a_watchdog_unless_it_has_nowayout(seen: dict[str, Any]) -> None:
    assert (seen["i6300esb"]["stops"], seen["i6300esb"]["closed"]) == (True, "inactive")
    assert (seen["softdog"]["stops"], seen["softdog"]["closed"]) == (False, "active")


def test_a_device_that_cannot_be_used_is_refused_with_the_reason(seen: dict[str, Any]) -> None:
    assert "modprobe softdog" in seen["absent"]
    assert "is no watchdog" in seen["other"]
    assert "another program uses it" in seen["i6300esb"]["second"]


def test_a_machine_without_quorum_is_reset_although_its_daemon_is_restarted(seen: dict[str, Any]) -> None:
    assert "killed_last" in seen
    assert "survived" not in seen
