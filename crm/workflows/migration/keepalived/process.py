"""Asks, ends and starts keepalived on this machine. The functions raise StepError or OSError.

A keepalived that stops in order removes its addresses, resigns, and runs `notify_stop`. So it is killed, and the
speaker continues before the other routers miss an advertisement. A drop-in then keeps its unit from starting, whether
a boot, a package or a person asks. The unit stays enabled or disabled as it was.
"""

import json
import os
import signal
import socket
import stat
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.net import garp, local_addresses
from agents.common.net.local_addresses import Address
from agents.common.process.waiting import poll
from agents.runner.host import StepError, run
from agents.runner.paths import AgentPaths
from crm.workflows.migration.keepalived import dump

ANSWER_S: Final = 10.0
LOOK_S: Final = 0.1
IPV4_SETTINGS: Final = Path("/proc/sys/net/ipv4/conf")
UNIT: Final = "keepalived.service"
DROP_IN: Final = local_addresses.DROP_IN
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
    for pid in local_addresses.keepalived():
        with suppress(OSError):
            if f"/{UNIT}".encode() not in Path(f"/proc/{pid}/cgroup").read_bytes():
                found.append(pid)
    return found


def ask() -> dump.Running:
    """Return what the running keepalived says about itself. The signal for that changes nothing."""
    parent = _parent()
    before = _dumps(parent)
    os.kill(parent, signal.SIGUSR1)
    last = None
    for _ in poll(ANSWER_S, LOOK_S):
        now = _dumps(parent)
        written = {path: text for path, (at, text) in now.items() if before.get(path) != (at, text)}
        # keepalived writes in place, so a file is complete only when it stays the same.
        if now == last and (text := next((each for each in written.values() if dump.TOPOLOGY in each), "")):
            for path in written.keys() - before.keys():
                path.unlink(missing_ok=True)
            try:
                return dump.read(text)
            except ValueError as error:
                raise StepError(f"its keepalived.data cannot be read: {error}") from None
        last = now
    raise StepError(f"it has not written /tmp/keepalived.data within {ANSWER_S:.0f} s of the signal USR1")


def _parent() -> int:
    processes = local_addresses.keepalived()
    for pid in processes:
        with suppress(OSError):
            if int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1]) not in processes:
                return pid
    raise StepError("it has ended")


def _dumps(pid: int) -> dict[Path, tuple[int, str]]:
    """Return the time and text of the files that a process may have written. Its /tmp may be a private one."""
    found, own = {}, Path(f"/proc/{pid}")
    for path in (own / "root/tmp").glob("keepalived*.data"):
        with suppress(OSError):
            about = path.lstat()
            if stat.S_ISREG(about.st_mode) and about.st_uid == own.stat().st_uid:  # Anybody can write to /tmp.
                found[path] = about.st_mtime_ns, path.read_text(encoding="utf-8", errors="replace")
    return found


def let_decide(addresses: Iterable[str]) -> None:
    """Keep Vigil's agents from these addresses and from notify scripts, for as long as this keepalived runs."""
    _decides().parent.mkdir(parents=True, exist_ok=True)
    new = _decides().with_suffix(".new")
    new.write_text(f"{_parent()} {' '.join(addresses)}\n", encoding="utf-8")
    new.replace(_decides())


def end_deciding() -> None:
    _decides().unlink(missing_ok=True)


def _decides() -> Path:
    """Return the file that `keepalived_decides` in agents/common/shell/commands.sh reads."""
    return AgentPaths.from_environment().rsctmp / "keepalived-decides"


def kill(macs: Mapping[tuple[str, str], Collection[Address]], table: str = dump.USUAL_TABLE) -> None:
    """End keepalived, and leave its addresses. The drop-in has to be there. `macs`: those of `use_vmac`."""
    run("systemctl", "daemon-reload")
    processes = local_addresses.keepalived()
    # All are frozen first. Otherwise the parent would replace a child, or a child would stop in order.
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in processes:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
    # The tables go last. They keep a backup's interfaces from sending IGMP, which would mislead the switches.
    adopt_interfaces(macs)
    tables = [("nft", "delete", "table", family, table) for family in ("ip", "ip6")]
    for command in (("systemctl", "stop", UNIT), ("systemctl", "reset-failed", UNIT), *tables):
        with suppress(StepError, FileNotFoundError):  # There may be no such unit, table or program.
            run(*command)


def adopt_interfaces(macs: Mapping[tuple[str, str], Collection[Address]]) -> None:
    """Make the interfaces of `use_vmac` like those of ocf:vigil:IPaddr. `macs`: by parent and hardware address."""
    present = local_addresses.addresses()
    for link in json.loads(run("ip", "-json", "link", "show", "type", "macvlan") or "[]"):
        addresses = macs.get((link.get("link"), link.get("address")), ())
        if addresses:
            _separate(link["ifname"], link["link"], has_ipv4=any(each.version == 4 for each in addresses))
            state = "up" if any((link["ifindex"], each) in present for each in addresses) else "down"
            run("ip", "link", "set", "dev", link["ifname"], state, "type", "macvlan", "mode", "bridge")


def _separate(virtual: str, parent: str, *, has_ipv4: bool) -> None:
    """Let neighbours learn only the right hardware address for each IPv4 address, as agents/common/shell/virtual_mac.sh
    does.

    The interface that keepalived 2.2.7 makes for IPv6 answers ARP for the node's own address, too. A neighbour that has
    taken this answer would lose the node when the interface goes down, and the cluster would split.
    """
    with suppress(OSError):  # Containers cannot change the settings.
        (IPV4_SETTINGS / virtual / "arp_ignore").write_text("1\n", encoding="ascii")
        if has_ipv4:
            (IPV4_SETTINGS / parent / "arp_announce").write_text("2\n", encoding="ascii")
    with suppress(OSError):  # The parent may be down.
        index = socket.if_nametoindex(parent)
        # Further addresses may be those of a real server, which must stay silent. Neighbours soon ask for them again.
        if own := next((each for at, each in local_addresses.addresses() if at == index and each.version == 4), None):
            garp.announce_ipv4(parent, str(own))


def check_startable() -> None:
    state = run("systemctl", "show", "--property=LoadState", "--value", UNIT)
    if state != "loaded":
        raise StepError(f"{UNIT} is {state}; install or unmask it first")


def allow() -> None:
    """Let keepalived start again, also at boot."""
    DROP_IN.unlink(missing_ok=True)
    run("systemctl", "enable", UNIT)
    run("systemctl", "daemon-reload")


def restart() -> None:
    run("systemctl", "restart", UNIT)


def start() -> None:
    run("systemctl", "start", UNIT)
    run("systemctl", "is-active", UNIT)
