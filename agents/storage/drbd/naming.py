"""Lets a volume follow `crm cluster rename`.

Theory of operation. DRBD finds its part of the settings by the host name. Its handlers and its agent look that name,
and the peer's, up in the cluster. So the cluster, the settings and the host name have to agree.

The command tells the peer, after the renamed node has left. That node may be off by then. So it finds out by itself,
before its first probe of DRBD. Its host name changes then, and again whenever a boot has brought the former one back.
"""

import os
import socket
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from agents.common.linux import durable
from agents.runner.host import StepError, run
from agents.storage.drbd import disks, records, settings
from agents.storage.drbd.facts import Order
from agents.storage.drbd.records import Record

HOSTNAME, HOSTS = Path("/etc/hostname"), Path("/etc/hosts")


def rename_peer(order: Order) -> None:
    if not order.names:
        raise ValueError("expected two names of a node")
    (old, new), record = order.names, records.find(order.name)
    if record and old in record.volume.addresses and old != os.uname().nodename:
        renamed = _rewrite(record, old, new)
        if disks.is_version_9() and disks.is_up(record.volume.resource):  # Its kernel has the name, too.
            run("drbdadm", "adjust", record.volume.resource)
        records.save(renamed)


def follow(record: Record, own: str, members: Collection[str]) -> None:
    """Give the settings and the machine this node's name in the cluster, if that has changed. Raise StepError."""
    if own not in (names := record.volume.addresses):
        host = os.uname().nodename
        former = [each for each in ([host] if host in names else names) if each not in members]
        if len(former) != 1:
            raise StepError(f"its settings are for {' and '.join(names)}, and this node is {own}")
        records.save(record := replace(_rewrite(record, former[0], own), was_renamed=True))
    if record.was_renamed and os.uname().nodename != own:
        _add_alias(os.uname().nodename, own)
        durable.write(HOSTNAME, f"{own}\n")
        socket.sethostname(own)


def _add_alias(old: str, new: str) -> None:
    """Let the new host name resolve like the former one. sudo and mail servers wait or fail without that."""
    with suppress(FileNotFoundError):
        lines = [each.partition(b"#") for each in HOSTS.read_bytes().split(b"\n")]
        if not any(new.encode() in entry.split() for entry, _, _ in lines):
            whole = (
                (entry.rstrip() + f" {new} ".encode() if old.encode() in entry.split() else entry) + sign + rest
                for entry, sign, rest in lines
            )
            durable.write_atomically(HOSTS.resolve(), b"\n".join(whole), mode=0o644)


def _rewrite(record: Record, old: str, new: str) -> Record:
    """Change DRBD's settings. Return the record that says so, which the caller saves last."""
    renamed, file = record.volume.renamed(old, new), records.resource_file(record.volume)
    durable.write(file, settings.rename(file.read_text("utf-8"), old, new), 0o600)
    return replace(record, volume=renamed)
