"""Keeps this node's end of the WireGuard tunnel through which a volume replicates.

Theory of operation. DRBD knows only the two inner addresses. The own one is also on the loopback interface, and the
peer's is unreachable except through the tunnel. So without the tunnel DRBD still starts, sends nothing in clear text,
and sees a broken link. Its fencing then protects the flushed writes, as after a pulled cable.

The private key is made here, and stays in one file. `wg` reads it from its standard input. That file decides whether a
volume has a tunnel, because a power cut may come between DRBD's settings and the record.
"""

import json
import os
import re
import shutil
import socket
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from agents.checks import port_probe
from agents.common.linux import durable, presence
from agents.common.process import programs
from agents.common.process.waiting import wait_until
from agents.runner.host import StepError, need, run
from agents.storage.drbd import records, settings
from agents.storage.drbd.facts import KEY, Volume

INTERFACES = Path("/sys/class/net")
HANDSHAKE_S: Final = 20
"""WireGuard repeats a lost handshake after 5 s."""
IN_USER_SPACE: Final = "wireguard-go"
"""It stands in for a kernel without the module, as it does for wg-quick(8)."""
_LOOK_AGAIN_S: Final = 0.2
_OVERHEAD_BYTES: Final = 80
"""The headers of IPv6, UDP and WireGuard."""
_USUAL_MTU: Final = 1500
_BARRIER: Final = ("metric", "4096", "proto", "kernel")
"""systemd-networkd deletes the routes of other programs, but not the kernel's."""


def find_lack(coming_kernel: str = "") -> str:
    """Return why this node cannot have a tunnel, now or after a boot; "" if it can."""
    try:
        need({"wg": "wireguard-tools"})
    except StepError as error:
        return str(error)
    for kernel in () if shutil.which(IN_USER_SPACE) else dict.fromkeys(filter(None, (_kernel(), coming_kernel))):
        if not _has_module(kernel):
            return f"its kernel {kernel} has no module wireguard; install the package with that module"
    return ""


def exists(volume: Volume) -> bool:
    return presence.exists(records.tunnel_file(volume))


def make_key(volume: Volume) -> str:
    """Return this node's public key. A key that exists stays."""
    if not (private := _read_key(volume)):
        private = run("wg", "genkey")
        durable.write(records.tunnel_file(volume), settings.tunnel(volume, private), 0o600)
    return run("wg", "pubkey", text=private)


def link(volume: Volume, peer_key: str) -> None:
    """Let the tunnel lead to the node with this public key, and to no other."""
    if not (private := _read_key(volume)):
        raise StepError(f"it has no key in {records.tunnel_file(volume)}")
    durable.write(records.tunnel_file(volume), settings.tunnel(volume, private, _peer(volume), peer_key), 0o600)
    provide(volume)


def provide(volume: Volume) -> None:
    """Make what is missing. A tunnel that works is not disturbed."""
    own, other = _ends(volume)
    _reserve(volume)
    text = records.tunnel_file(volume).read_text(encoding="ascii")
    if not presence.exists(INTERFACES / volume.interface):
        _add_interface(volume.interface)
    # wg quotes a line that it cannot parse, and that may be the key.
    if programs.run(("wg", "syncconf", volume.interface, "/dev/stdin"), text=text).returncode != 0:
        raise StepError(f"wg refuses {records.tunnel_file(volume)}")
    run("ip", "address", "replace", own, "peer", other, "scope", "link", "dev", volume.interface)
    mtu = _find_mtu(volume.addresses[_peer(volume)]) - _OVERHEAD_BYTES
    run("ip", "link", "set", volume.interface, "mtu", mtu, "up")


def mend(volume: Volume) -> None:
    """Provide the tunnel if the volume has one. A failure is a broken link, which `find_fault` reports."""
    with suppress(OSError, StepError):
        if exists(volume):
            provide(volume)
        elif volume.is_tunnelled:
            _reserve(volume)


def passes(volume: Volume) -> bool:
    """Return whether DRBD's port of the peer can be reached through the tunnel."""

    def knock() -> bool:
        return port_probe.knock(socket.SOCK_STREAM, *_ends(volume), volume.port).has_arrived

    return bool(wait_until(knock, HANDSHAKE_S, _LOOK_AGAIN_S))


def find_fault(volume: Volume, *, is_needed: bool) -> str:
    """Return what is wrong with this end. `is_needed`: DRBD runs here, so the interface must be there."""
    if not _read_key(volume):
        return f"its key in {records.tunnel_file(volume)} is missing"
    if is_bypassed(volume):
        return f"DRBD's settings in {records.resource_file(volume)} do not use it"
    if not is_needed:
        return ""
    if _find_route(other := _ends(volume)[1]).get("dev") != volume.interface:
        return f"the way to {other} does not lead through the interface {volume.interface}"
    if f"{other}/32" not in programs.try_output(("wg", "show", volume.interface, "allowed-ips")).split():
        return f"the interface {volume.interface} does not know {_peer(volume)}"
    return ""


def is_bypassed(volume: Volume) -> bool:
    """Return whether somebody has given DRBD other addresses than those of its tunnel."""
    return volume.is_tunnelled and presence.exists(records.resource_file(volume)) and not _is_used(volume)


def drop_unused(volume: Volume) -> None:
    """Remove the tunnel and its key, unless DRBD's settings need them."""
    own, other = _ends(volume)
    if not _is_used(volume) and (volume.is_tunnelled or exists(volume)):
        programs.run(("ip", "link", "delete", volume.interface))  # This also ends wireguard-go.
        programs.run(("ip", "address", "delete", f"{own}/32", "dev", "lo"))
        programs.run(("ip", "route", "delete", "unreachable", other, *_BARRIER))
        durable.delete(records.tunnel_file(volume))


def _is_used(volume: Volume) -> bool:
    with suppress(FileNotFoundError):
        return f" {_ends(volume)[0]}:" in records.resource_file(volume).read_text(errors="replace")
    return False


def _reserve(volume: Volume) -> None:
    own, other = _ends(volume)
    run("ip", "route", "replace", "unreachable", other, *_BARRIER)
    run("ip", "address", "replace", f"{own}/32", "scope", "host", "dev", "lo")


def _add_interface(name: str) -> None:
    try:
        run("ip", "link", "add", name, "type", "wireguard")
    except StepError:
        if not shutil.which(IN_USER_SPACE):
            raise
        programs.run(("modprobe", "tun"))
        # At a shutdown, the tunnel has to outlast the move of the service.
        unit = (f"--unit={name}-tunnel", "--collect", "--property=Before=vigild.service", "--property=Type=forking")
        run("systemd-run", *unit, "--property=OOMScoreAdjust=-900", IN_USER_SPACE, name)


def _find_mtu(address: str) -> int:
    route = _find_route(address)
    if limits := [each["mtu"] for each in route.get("metrics", ()) if "mtu" in each]:
        return int(limits[0])
    return int((INTERFACES / route["dev"] / "mtu").read_text(encoding="ascii")) if route else _USUAL_MTU


def _find_route(address: str) -> dict[str, Any]:
    return dict(next(iter(json.loads(programs.try_output(("ip", "-json", "route", "get", address)) or "[]")), {}))


def _has_module(kernel: str) -> bool:
    with suppress(OSError):
        return programs.run(("modprobe", "--dry-run", "--set-version", kernel, "wireguard")).returncode == 0
    return False


def _read_key(volume: Volume) -> str:
    with suppress(FileNotFoundError):
        text = records.tunnel_file(volume).read_text(errors="replace")
        return found[1] if (found := re.search(rf"(?m)^PrivateKey = ({KEY.pattern})$", text)) else ""
    return ""


def _kernel() -> str:
    return os.uname().release


def _peer(volume: Volume) -> str:
    return next(each for each in volume.addresses if each != os.uname().nodename)


def _ends(volume: Volume) -> tuple[str, str]:
    """Return the inner address of this node, and that of its peer."""
    inner = volume.inner_addresses
    other = inner.pop(_peer(volume))
    return next(iter(inner.values())), other
