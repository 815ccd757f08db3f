"""The values that wizard, daemon and machine exchange."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

AGENTS: Final = {
    "postgresql": ("PostgreSQL", "pgsql", "pgsqlms", "postgresql"),
    "mariadb": ("MariaDB", "mariadb", "mysql", "galera"),
    "redis": ("redis", "redis-server", "valkey", "valkey-server"),
}
"""The kinds of databases, with the types of resources that run them."""
ONE_ADDRESS: Final = "limit of one address"
"""A key of `Found.settings`: the server listens at one address, or at all."""
UNNAMED: Final = "certificate without its name"
"""A key of `Found.settings`: the other servers could not verify the site's certificate of MariaDB."""
ONLY_EVERYWHERE: Final = (
    "MariaDB before 10.11 can only listen on all addresses. Upgrade it, or close its port to strangers in the "
    "firewall, and add"
)
NO_NAME: Final = (
    "no standby could verify MariaDB's ssl_cert, because none of its names leads to this node on the cluster's link. "
    "Add the node's name or that address to the certificate, or set"
)
"""Each command ends these two with its own option."""


@dataclass(frozen=True, slots=True)
class Job:
    """The order for one machine. `servers` begins with the first primary, once that is chosen."""

    node: str
    servers: Sequence[str]
    ip: str
    folder: str = ""
    """The folder of the data, if the machine has several."""
    password: str = field(default="", repr=False)
    run_dir: str = ""
    """That of the node's daemon, which has the addresses of the cluster's links."""
    listen: str = ""
    """The further addresses at which Redis is to listen, or * for all."""


@dataclass(frozen=True, slots=True)
class Found:
    """The result of an inspection."""

    problems: Sequence[str] = ()
    settings: Mapping[str, str] = frozendict()
    """Values that all servers must share, such as `version` and `folder`. The wizard's statements can use them."""
    has_data: bool = False
    """False only if the database is certainly unused."""
    running: bool = False


@dataclass(frozen=True, slots=True)
class Room:
    """The size that a copy of a machine's database would have, and the free space in its folder."""

    size_bytes: int
    free_bytes: int


@dataclass(frozen=True, slots=True)
class Doors:
    """How a database of the cluster is reached. `theirs`: the addresses in the server's own files."""

    ports: Sequence[str]
    theirs: str
    problems: Sequence[str] = ()
    peer_port: str = ""
    """The port that Redis needs for TLS."""


@dataclass(frozen=True, slots=True)
class Reach:
    """What a machine has found for `crm cluster secure`."""

    problems: Sequence[str] = ()
    locked_out: Sequence[Sequence[str]] = ()
    """The connections that a database would no longer get, each as its own address and the client's."""
    port: str = ""
    clients: Sequence[str] = ()
    """Those of NFS."""
    networks: Sequence[str] = ()
    """The machine's networks that have an address of the service."""
