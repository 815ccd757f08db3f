"""Keeps an installation from starting anything, also after an interruption or a power cut.

Theory of operation. Three things hold while the scripts of packages run, and each is harmless if it is left behind:

- Their environment makes `systemctl` ignore a start, and makes Debian's policy-rc.d forbid one. For all other callers,
  that program does what the machine's own one did.
- A preset in /run keeps new units from being enabled.
- Each unit that is to come has a drop-in in /etc whose condition never holds. It stays until the machine has all
  settings and the unit is disabled. So it also tells a later call, and the checks, that the work has not ended.
"""

import os
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.runner import unit_properties
from agents.runner.host import run
from agents.runner.systemd.guard import PREPARING, Guards
from agents.services.units import handover

VARIABLES: Final = frozendict(VIGIL_STARTS_NOTHING="1", SYSTEMD_OFFLINE="1", NEEDRESTART_SUSPEND="1")
POLICY = Path("/usr/sbin/policy-rc.d")
PRESET = Path("/run/systemd/system-preset/00-vigil.preset")
_FORMER: Final = ".before-vigil"
_POLICY: Final = f"""\
#!/bin/sh
# Written by Vigil, which starts nothing while it installs packages. It removes this file afterwards.
[ -z "$VIGIL_STARTS_NOTHING" ] || exit 101
[ ! -x "$0{_FORMER}" ] || exec "$0{_FORMER}" "$@"
exit 0
"""
_HOLD: Final = """\
# Written by Vigil: the installation of this unit has not ended. Repeat crm protect, which then removes this file.
[Unit]
ConditionPathExists=!/
"""


def held() -> list[str]:
    folders = presence.glob(Guards().units, "*.d")
    return sorted(each.name.removesuffix(".d") for each in folders if presence.exists(each / PREPARING))


def hold(units: Iterable[str]) -> None:
    for unit in units:
        Guards().write(unit, _HOLD, PREPARING)
    run("systemctl", "daemon-reload")


def disable(units: Iterable[str]) -> None:
    run("systemctl", "daemon-reload")
    for unit in (each for each in units if "@." not in each):
        handover.disable(unit, unit_properties.show(unit))


def release(units: Collection[str]) -> None:
    for unit in units:
        Guards().remove(unit, PREPARING)
    run("systemctl", "daemon-reload")


@contextmanager
def nothing_starts(*, has_policy: bool) -> Iterator[None]:
    """Give `VARIABLES` their effect. `has_policy`: the packages are Debian's."""
    former = POLICY.with_name(POLICY.name + _FORMER)
    try:
        durable.write(PRESET, "disable *\n")
        if has_policy and not _is_ours():
            if os.path.lexists(POLICY):  # With a second name, the machine has its own policy at each moment.
                former.unlink(missing_ok=True)
                os.link(POLICY, former, follow_symlinks=False)
            durable.write(POLICY, _POLICY, 0o755)
        yield
    finally:
        durable.delete(PRESET)
        if _is_ours():
            former.replace(POLICY) if os.path.lexists(former) else POLICY.unlink()


def _is_ours() -> bool:
    return presence.is_file(POLICY) and POLICY.read_bytes() == _POLICY.encode()
