"""Vigil's assumptions about the kernel's watchdog interface, checked against the kernel's header.

Source: linux/watchdog.h, Documentation/watchdog/watchdog-api.rst. A real device is never opened: that would start it.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from messaging import watchdog

HEADER = Path("/usr/include/linux/watchdog.h")
READ, WRITE = 2, 1
"""Directions of an ioctl number (asm-generic/ioctl.h)."""
DIRECTIONS = {"_IOR": READ, "_IOW": WRITE, "_IOWR": READ | WRITE}
SIZES = {"int": 4, "struct watchdog_info": 4 + 4 + 32}

pytestmark = pytest.mark.skipif(not HEADER.exists(), reason="the kernel's headers (linux-libc-dev) are not installed")


def number_of(name: str) -> int:
    found = re.search(rf"#define\s+{name}\s+(_IOW?R?)\(WATCHDOG_IOCTL_BASE,\s*(\d+),\s*([\w ]+)\)", HEADER.read_text())
    assert found is not None, name
    return DIRECTIONS[found[1]] << 30 | SIZES[found[3]] << 16 | ord("W") << 8 | int(found[2])


@pytest.mark.parametrize(
    ("name", "ours"),
    [
        ("WDIOC_GETSUPPORT", watchdog.GET_SUPPORT),
        ("WDIOC_SETTIMEOUT", watchdog.SET_TIMEOUT),
        ("WDIOC_GETTIMEOUT", watchdog.GET_TIMEOUT),
        ("WDIOC_SETPRETIMEOUT", watchdog.SET_PRETIMEOUT),
        ("WDIOC_GETPRETIMEOUT", watchdog.GET_PRETIMEOUT),
    ],
)
def test_our_ioctl_numbers_are_those_of_the_kernel(name: str, ours: int) -> None:
    assert ours == number_of(name)


@pytest.mark.parametrize(("name", "ours"), [("MAGICCLOSE", watchdog.MAGIC_CLOSE), ("ALARMONLY", watchdog.ALARM_ONLY)])
def test_our_flags_of_abilities_are_those_of_the_kernel(name: str, ours: int) -> None:
    found = re.search(rf"#define\s+WDIOF_{name}\s+(0x\w+)", HEADER.read_text())
    assert found is not None
    assert int(found[1], 16) == ours
