"""Say which release of Vigil first knew an agent, a parameter, an option or an order.

Theory of operation. An older node ignores what it does not know, or fails on it, and cannot be asked about it. So this
table names all that came after `agents.common.version.OLDEST`, and `crm.admin.verbs.version_gate` compares it with the
release of each node. `tests/unit/test_release_table.py` fails if the source offers something new that has no row.

A new method of the daemon needs no row. An older node answers `unknown-method`, and `too_old` has the sentence for it.
"""

import re
from collections.abc import Mapping
from typing import Final

END_OF_MOVES: Final = "a move that ends by itself"
LISTEN_ON_LINKS: Final = "the word cluster in listen"
SECURING: Final = "crm cluster secure"
TUNNEL: Final = "a tunnel between members"

SINCE: Final[Mapping[str, str]] = {
    END_OF_MOVES: "0.7.0",
    "ocf:vigil:Backup": "0.7.0",
    "ocf:vigil:Replication disposable": "0.7.0",
    "ocf:vigil:DNSName resolvers": "0.7.0",
    LISTEN_ON_LINKS: "0.7.0",
    SECURING: "0.7.0",
    TUNNEL: "0.7.0",
    "ocf:vigil:MariaDB tls": "0.7.0",
    "ocf:vigil:PostgreSQL tls": "0.7.0",
    "ocf:vigil:Replication listen": "0.7.0",
    "ocf:vigil:VirtualMachine trusted_addresses": "0.7.0",
    "meta volume-way": "0.7.0",
    "meta hold-connections": "0.7.0",
    "meta left-out": "0.7.0",
}
"""The first release of each feature. A parameter without a row is as old as its agent.

A feature is an agent (`ocf:vigil:Check`), a `member`, or an order to a keeper (`crm database copy`).
"""

NEW_VALUES: Final[Mapping[str, tuple[str, str]]] = dict.fromkeys(
    ("ocf:vigil:MariaDB listen", "ocf:vigil:PostgreSQL listen"), (r"(^|[\s,])cluster($|[\s,])", LISTEN_ON_LINKS)
)
"""Parameters that have learned a new form of value: a pattern that finds it, and its feature in `SINCE`."""


def member(owner: str, name: str) -> str:
    """Return the feature for a parameter of an agent, or for an option. `owner`: the agent, `property` or `meta`."""
    return f"{owner} {name}"


def is_older(release: str, other: str) -> bool:
    return _numbers(release) < _numbers(other)


def _numbers(release: str) -> list[int]:
    return [int(each) for each in re.findall(r"[0-9]{1,9}", release)[:3]]


def too_old(node: str) -> str:
    """Return the sentence about a node that has answered `unknown-method`."""
    return f"{node} runs an earlier version of Vigil, which cannot do this. Upgrade it first: crm help guide/updates"
