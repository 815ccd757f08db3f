"""The texts that DRBD, WireGuard and systemd get for a volume. This module does no I/O."""

import re
from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import Final

from agents.storage.drbd.facts import HOME, Room, Volume

HANDLERS: Final = "/usr/lib/drbd"
FENCING: Final = "resource-and-stonith"
_RATES: Final = "resync-rate 20M; c-min-rate 20M; c-max-rate 200M; c-fill-target 1M;"
"""By default, DRBD slows a resync down to 250 KiB/s beside other writes. The failover could be gone for days."""
HEAD: Final = "# Written by crm protect --data. crm unprotect removes it.\n"
PROOF: Final = "vigil_handler_test"
"""The resource of `handler_proof`. No volume can have this name."""
PROOF_MINOR: Final = 99_999


class Proof(IntEnum):
    """The exit codes of that resource's handler. DRBD takes the first one for an outdated peer."""

    REACHED = 4
    NO_SCRIPT = 91
    NO_CLUSTER = 92


def handler(kind: str, major: int) -> str:
    """Return the script of drbd-utils for "fence" or "unfence"."""
    return f"{HANDLERS}/crm-{kind}-peer{'.9' if major >= 9 else ''}.sh"


def drbd(volume: Volume, secret: str, major: int, commands: str) -> str:
    """Return the resource file (drbd.conf(5)). `commands`: the folder in which the handlers find Vigil's commands.

    Without the long timeout, the handler would let a primary that is cut off write on before it is fenced.
    """
    if not re.fullmatch("[0-9a-f]{32,62}", secret):
        raise ValueError("expected a secret of 32 to 62 hex digits")
    nine, fencing = major >= 9, f"fencing {FENCING};"
    path = f"PATH={commands}:$PATH"
    lines = [
        f"device {volume.device};",
        "meta-disk internal;",
        "net {",
        "  protocol C;",
        "  cram-hmac-alg sha256;",
        f'  shared-secret "{secret}";',
        "  verify-alg sha256;",
        *([f"  {fencing}"] if nine else []),
        "}",
        *(["options { auto-promote no; }"] if nine else []),
        f"disk {{ {'' if nine else f'{fencing} '}{_RATES} }}",
        "handlers {",
        f'  fence-peer "{path} {handler("fence", major)} --timeout 9999999";',
        f'  {"unfence-peer" if nine else "after-resync-target"} "{path} {handler("unfence", major)}";',
        "}",
        # Each node has its own file, and DRBD does not use the name of the peer's disk.
        f"disk {volume.disk};",
    ]
    for node, number in volume.node_ids.items():
        address = volume.drbd_addresses[node]
        place = f"ipv6 [{address}]" if ":" in address else address
        lines.append(f"on {node} {{ {f'node-id {number}; ' if nine else ''}address {place}:{volume.port}; }}")
    return HEAD + f"resource {volume.resource} {{\n" + "".join(f"  {each}\n" for each in lines) + "}\n"


def rename(text: str, old: str, new: str) -> str:
    """Return a resource file with another name of a node. The secret and the user's edits stay."""
    return re.sub(rf'(?<!\S)on\s+"?{re.escape(old)}"?(?=\s*\{{)', f"on {new}", text)


def tunnel(volume: Volume, private_key: str, peer: str = "", peer_key: str = "") -> str:
    """Return the settings of a node's tunnel, in the format of wg(8). Without a peer they only keep the key."""
    lines = ["[Interface]", f"PrivateKey = {private_key}", f"ListenPort = {volume.port}"]
    if peer:
        address = volume.addresses[peer]
        lines += ["[Peer]", f"PublicKey = {peer_key}", f"AllowedIPs = {volume.inner_addresses[peer]}/32"]
        lines.append(f"Endpoint = {f'[{address}]' if ':' in address else address}:{volume.port}")
    return HEAD + "".join(f"{each}\n" for each in lines)


def find_wrong_handler(dump: str, volume: Volume, is_program: Callable[[str], bool]) -> str:
    """Return what is wrong with the handlers in the output of `drbdadm dump`, or ""."""
    for names in ("fence-peer", "unfence-peer|after-resync-target"):
        # Variables may stand before the program.
        found = re.search(rf'(?m)^\s*({names})\s+"?(?:\w+=\S*\s+)*([^\s";]+)', dump)
        if found is None:
            return f"the settings of {volume.resource} in /etc/drbd.d have no handler {names.replace('|', ' or ')}"
        if not is_program(found[2]):
            return f"the handler {found[1]} of {volume.resource} in /etc/drbd.d calls {found[2]}, which is no program"
    return ""


def proof(host: str, disk: str, major: int, commands: str) -> str:
    """Return the whole configuration for `handler_proof`. The resource never connects, so no address is used."""
    nine = major >= 9
    script = (
        f"test -x {handler('fence', major)} || exit {Proof.NO_SCRIPT}; "
        f"PATH={commands}:$PATH cibadmin -Ql -o constraints > /dev/null || exit {Proof.NO_CLUSTER}; "
        f"exit {Proof.REACHED}"
    )
    lines = [
        f"device minor {PROOF_MINOR};",
        f"disk {disk};",
        "meta-disk internal;",
        f"{'net' if nine else 'disk'} {{ fencing resource-only; }}",
        f'handlers {{ fence-peer "{script}"; }}',
        f"on {host} {{ {'node-id 0; ' if nine else ''}address 127.77.89.1:7788; }}",
        f"on {PROOF} {{ {'node-id 1; ' if nine else ''}address 127.77.89.2:7788; }}",
    ]
    head = "global { usage-count no; disable-ip-verification; }\n"
    return head + f"resource {PROOF} {{\n" + "".join(f"  {each}\n" for each in lines) + "}\n"


def boot_unit(volume: Volume) -> str:
    """Return the unit that provides the disk before the cluster starts; "" if the disk is always there."""
    if volume.room == Room.DEVICE:
        return ""
    # Direct I/O keeps a second page cache out of the path of a write. A discard would punch holes into the file.
    attach = (
        "modprobe -q loop || true; "
        f"loop=$$(losetup --find --show --nooverlap --direct-io=on {volume.store}); "
        "echo 0 > /sys/block/$${loop#/dev/}/queue/discard_max_bytes; "
        f"ln -sfn $$loop {volume.disk}"
    )
    start = attach if volume.room == Room.FILE else f"test -b {volume.store} || lvchange -ay {volume.store}"
    return (
        f"{HEAD}[Unit]\nDescription=Disk of the volume {volume.name}\nBefore=vigild.service\n"
        f"RequiresMountsFor={HOME}\n\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -ec '{start}'\n"
    )


def guard(folders: Sequence[str]) -> str:
    """Return the drop-in that lets a unit start only on the volume (`agents.runner.systemd.guard`)."""
    return HEAD + "[Unit]\n" + "".join(f"ConditionPathIsMountPoint={each.replace('%', '%%')}\n" for each in folders)


def absence(folders: Sequence[str]) -> str:
    """Return the lines that remove empty folders at each boot (tmpfiles.d(5)).

    A container has no unit that could be guarded. But podman does not start it without the folders of its volumes.
    """
    plain = (re.sub(r"[*?[]", r"[\g<0>]", each).replace("%", "%%").replace('"', '\\"') for each in folders)
    return HEAD + "".join(f'r! "{each}"\n' for each in plain)
