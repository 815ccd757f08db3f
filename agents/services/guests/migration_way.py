"""Decides on which way a machine's memory travels: through libvirt's own connection, or over a trusted network.

Theory of operation. By itself, QEMU sends the memory in clear text to a port of the target. With `--p2p --tunnelled`,
it goes through the connection to the target's libvirt instead (virsh(1), migrate), which is ssh by default. The tunnel
is among the options, so it also holds for a node of 0.6.0, and for a target that has no trusted address.
This module does no I/O.
"""

import ipaddress
import shlex
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final
from urllib.parse import urlsplit

from agents.common.foreign_text import command_line
from agents.services.guests.programs import REMOTE

Parameters = Mapping[str, str]
"""Those of `ocf:vigil:VirtualMachine`."""
OPTIONS: Final = "--auto-converge"
TUNNEL: Final = ("--p2p", "--tunnelled")
_SAFE_SCHEMES: Final = ("qemu", "qemu+tls", "qemu+ssh", "qemu+libssh", "qemu+libssh2")
"""A remote URI without a transport uses TLS."""
_PLACES: Final = ("--migrateuri", "--listen-address")
_NOT_IN_A_TUNNEL: Final = ("--postcopy", "--parallel", "--zerocopy", "--copy-storage-all", "--copy-storage-inc")
"""libvirt refuses these in a tunnel, or they open connections of their own."""


def is_encrypted(parameters: Parameters) -> bool:
    """Return whether a migration outside of a trusted network is encrypted."""
    words = _options(parameters)
    return "--tls" in words or ("--tunnelled" in words and _has_safe_uri(parameters))


def is_readable(parameters: Parameters, nodes: Sequence[str]) -> bool:
    """Return whether a migration between some of these nodes is in clear text, although nobody has chosen that."""
    try:
        return not is_encrypted(parameters) and not read_trusted(parameters).keys() >= set(nodes)
    except ValueError:  # No migration begins with such parameters.
        return False


def obstacles(parameters: Parameters) -> Iterator[str]:
    """Yield why the migrations cannot be tunnelled."""
    if not is_encrypted(parameters):
        for name in (each for each in _names(_options(parameters)) if each in (*_NOT_IN_A_TUNNEL, *_PLACES)):
            yield f"its parameter migration_options has {name}, which libvirt cannot tunnel; remove it, or add --tls"
        if not _has_safe_uri(parameters):
            yield f"its parameter migration_uri is not encrypted; expected one such as {REMOTE}"


def choose(parameters: Parameters, trusted: Mapping[str, str]) -> dict[str, str]:
    """Return the two parameters for a way. `trusted`: each node's address in a trusted network, or none."""
    words = _options(parameters)
    if trusted:
        words = _without_places(words)
    if not any(obstacles({**parameters, "migration_options": command_line(words)})) and not is_encrypted(parameters):
        words += [each for each in TUNNEL if each not in words]
    addresses = " ".join(f"{node}={address}" for node, address in sorted(trusted.items()))
    return {"migration_options": command_line(words), "trusted_addresses": addresses}


def words_for(parameters: Parameters, source: str, target: str) -> list[str]:
    """Return the options of `virsh migrate`. Raise ValueError."""
    words, trusted = [each.replace("%n", target) for each in _options(parameters)], read_trusted(parameters)
    if source not in trusted or target not in trusted:
        return words
    address = trusted[target]
    host = f"[{address}]" if ":" in address else address
    plain = (each for each in _without_places(words) if each != "--tunnelled")
    return [*plain, f"--migrateuri=tcp://{host}", f"--listen-address={address}"]


def read_trusted(parameters: Parameters) -> dict[str, str]:
    """Return the trusted address of each node. Raise ValueError."""
    text = parameters.get("trusted_addresses", "")
    try:
        return {node: str(ipaddress.ip_address(ip)) for node, _, ip in (each.partition("=") for each in text.split())}
    except ValueError:
        raise ValueError(f"trusted_addresses is {text!r}; expected one such as n1=10.0.2.1 n2=10.0.2.2") from None


def _options(parameters: Parameters) -> list[str]:
    text = parameters.get("migration_options", OPTIONS)
    try:
        return shlex.split(text)
    except ValueError:
        raise ValueError(f"migration_options is {text!r}; expected each quote to be closed") from None


def _has_safe_uri(parameters: Parameters) -> bool:
    return urlsplit(parameters.get("migration_uri", REMOTE)).scheme in _SAFE_SCHEMES


def _names(words: Sequence[str]) -> list[str]:
    return [each.partition("=")[0] for each in words]


def _without_places(words: Sequence[str]) -> list[str]:
    pairs = pairwise(("", *words))
    return [word for before, word in pairs if before not in _PLACES and word.partition("=")[0] not in _PLACES]
