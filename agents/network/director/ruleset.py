"""Reads a table of nftables from the kernel (linux/netfilter/nf_tables.h).

`nft list` would also fetch thousands of buckets and all remembered connections. This module reads only the table, its
chains and its rules, which is cheap enough for several times a second. It misses no edit of the servers: they are in
anonymous sets, which cannot change without their rule.
"""

import hashlib
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from agents.network import netlink

ATTEMPTS: Final = 20
"""A change of any table interrupts the reading, for example one by fail2ban."""
_FAMILIES: Final = {"ip": 2, "netdev": 5, "ip6": 10}
_GET_TABLE, _GET_CHAIN, _GET_RULE = (10 << 8 | number for number in (1, 4, 7))
_TABLE_NAME, _CHAIN_NAME = 1, 3


@dataclass(frozen=True, slots=True)
class Table:
    """`fingerprint` changes with each edit, and when a saved copy replaces the table. It is "" without a table."""

    chains: tuple[str, ...]
    rule_count: int
    fingerprint: str


def read(family: str, name: str) -> Table:
    """Return what the kernel has. Raise OSError."""
    for _ in range(ATTEMPTS - 1):
        with suppress(InterruptedError):
            return _read(family, name)
    return _read(family, name)


def _read(family: str, name: str) -> Table:
    wanted = name.encode() + b"\0"
    request = (_FAMILIES[family], netlink.attribute(_TABLE_NAME, wanted))
    with netlink.connect() as kernel:
        tables, chains, rules = (
            [each for each in netlink.dump(kernel, kind, *request) if each.get(_TABLE_NAME) == wanted]
            for kind in (_GET_TABLE, _GET_CHAIN, _GET_RULE)
        )
    return Table(
        chains=tuple(each[_CHAIN_NAME].rstrip(b"\0").decode(errors="replace") for each in chains),
        rule_count=len(rules),
        fingerprint=hashlib.sha256(repr((tables, chains, rules)).encode()).hexdigest() if tables else "",
    )
