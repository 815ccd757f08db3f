"""Ends and starts keepalived on this machine. The functions raise Obstacle or OSError.

A keepalived that stops in order removes its addresses, resigns, and runs `notify_stop`. So it is killed, and the
speaker continues before the other routers miss an advertisement. A drop-in then keeps its unit from starting, whether
a boot, a package or a person asks. The unit stays enabled or disabled as it was.
"""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.preparation.job import Obstacle
from agents.preparation.machine import run
from agents.vrrp import machine
from agents.vrrp.settings import Address

UNIT: Final = "keepalived.service"
DROP_IN: Final = Path(f"/etc/systemd/system/{UNIT}.d/replaced-by-vigil.conf")
DROP_IN_TEXT: Final = f"""\
# Vigil has the addresses now. To go back:  crm takeover back
[Unit]
ConditionPathExists=!{DROP_IN}
[Service]
Restart=no
ExecStop=
# Services that a notify script has started run on.
KillMode=process
"""


def strangers() -> list[int]:
    """Return the processes of keepalived that its unit has not started."""
    found = []
    for pid in machine.keepalived():
        with suppress(OSError):
            if f"/{UNIT}".encode() not in Path(f"/proc/{pid}/cgroup").read_bytes():
                found.append(pid)
    return found


def kill(macs: Mapping[tuple[str, str], Collection[Address]]) -> None:
    """End keepalived, and leave its addresses. The drop-in has to be there. `macs`: those of `use_vmac`."""
    run("systemctl", "daemon-reload")
    processes = machine.keepalived()
    # All are frozen first. Otherwise the parent would replace a child, or a child would stop in order.
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in processes:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
    # The tables go last. They keep a backup's interfaces from sending IGMP, which would mislead the switches.
    _adopt_interfaces(macs)
    tables = [("nft", "delete", "table", family, "keepalived") for family in ("ip", "ip6")]
    for command in (("systemctl", "stop", UNIT), ("systemctl", "reset-failed", UNIT), *tables):
        with suppress(Obstacle, FileNotFoundError):  # There may be no such unit, table or program.
            run(*command)


def _adopt_interfaces(macs: Mapping[tuple[str, str], Collection[Address]]) -> None:
    """Make the interfaces of `use_vmac` like those of ocf:vigil:IPaddr. `macs`: by parent and hardware address."""
    present = machine.addresses()
    for link in json.loads(run("ip", "-json", "link", "show", "type", "macvlan") or "[]"):
        addresses = macs.get((link.get("link"), link.get("address")), ())
        if any((link["ifindex"], each) in present for each in addresses):
            run("ip", "link", "set", "dev", link["ifname"], "type", "macvlan", "mode", "bridge")
        elif addresses:
            run("ip", "link", "delete", "dev", link["ifname"])


def check_startable() -> None:
    state = run("systemctl", "show", "--property=LoadState", "--value", UNIT)
    if state != "loaded":
        raise Obstacle(f"{UNIT} is {state}; install or unmask it first")


def allow() -> None:
    """Let keepalived start again, also at boot."""
    DROP_IN.unlink(missing_ok=True)
    run("systemctl", "enable", UNIT)
    run("systemctl", "daemon-reload")


def start() -> None:
    run("systemctl", "start", UNIT)
    run("systemctl", "is-active", UNIT)
