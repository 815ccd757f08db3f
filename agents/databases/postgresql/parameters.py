"""Defines the parameters of the agent, and the paths that follow from them. The agent and its keeper both read them."""

import re
from functools import cached_property
from pathlib import Path
lazy import ipaddress  # Most actions do not need it.

from agents.common.durations import milliseconds
from agents.common.formats import postgresql_settings
from agents.common.linux import presence
from agents.databases import listening
from agents.databases.postgresql import layouts
from agents.keeper.parameters import CommonParameters
from agents.sdk import Misconfigured, parameter
from agents.sdk.parameters import Seconds


class Parameters(CommonParameters):
    product = "PostgreSQL"

    pgdata: Path = parameter("The data folder, such as /var/lib/postgresql/15/main", unique=True)
    first_primary: str = parameter("The node whose database the cluster adopts. It has no effect after that")
    # It has a default, because a stop must not depend on a secret.
    password: str = parameter(
        "The password that the agent gives to replication_user. Required", default="", private=True, reloadable=True
    )
    replication: str = parameter(
        "What a commit waits for. sync: for the standbys that keep up, if there are any. strict: for at least one "
        "standby. async: for none",
        default="sync",
        choices=("sync", "strict", "async"),
    )
    synchronous_standbys: int = parameter(
        "A commit waits for any so many of the standbys that keep up. 0: for all", default=0, least=0, reloadable=True
    )
    max_lag_mb: int = parameter("With async, a standby that lacks more WAL is not promoted", default=16, least=1)
    standby_timeout: Seconds = parameter("Time after which commits stop waiting for a standby", default=5, least=1)
    server_timeout: Seconds = parameter(
        "Time after which a server that does not answer has failed", default=10, least=1
    )
    max_slot_mb: int = parameter(
        "The most WAL that replication slots keep. 0: a quarter of the disk's free space at the start",
        default=0,
        least=0,
    )
    replace_unused: bool = parameter(
        "Set another database aside if nothing was ever created in it. Debian's package makes one",
        default=False,
        reloadable=True,
    )
    keep_lost_writes: bool = parameter(
        "Set the data of a former primary aside instead of rewinding them, if async or a lowered synchronous_commit "
        "has acknowledged writes without a standby",
        default=True,
        reloadable=True,
    )
    clients: str = parameter(
        "Networks whose clients may log in with a password, such as 192.0.2.0/24", default="", reloadable=True
    )
    settings: str = parameter("Settings for all copies, such as: work_mem=8MB", default="", reloadable=True)
    never_promoted: str = parameter("Nodes whose copy is never promoted", default="", reloadable=True)
    never_synchronous: str = parameter(
        "Nodes for which no commit waits. They are never promoted", default="", reloadable=True
    )
    delayed: str = parameter(
        "Nodes that replay late, such as: n3=1h. They are never synchronous", default="", reloadable=True
    )
    copy_command: str = parameter(
        "A shell command that fills the empty pgdata from a backup. Default: pg_basebackup", default="", reloadable=True
    )
    copy_rate_mb: int = parameter(
        "The most MB per second for pg_basebackup. 0: no limit", default=0, least=0, most=1024, reloadable=True
    )
    http_port: int = parameter(
        "The TCP port for the checks of load balancers. 0: none", default=0, least=0, most=65535, reloadable=True
    )
    http_address: str = parameter("The address for these checks", default="0.0.0.0", reloadable=True)
    addresses: str = parameter(
        "Addresses for replication, such as: n1=192.0.2.1 n2=192.0.2.2. Default: a link of the cluster", default=""
    )
    listen: str = parameter(
        "PostgreSQL's listen_addresses. The word cluster stands for loopback and the links, as in: cluster,192.0.2.101",
        default="*",
        reloadable=True,
    )
    tls: bool = parameter(
        "Replicate only over TLS, and verify the primary. A server without a certificate gets one",
        default=False,
        reloadable=True,
    )
    port: int = parameter("The TCP port, on all nodes", default=5432, least=1, most=65535, unique=True)
    bindir: str = parameter("The folder of postgres and pg_rewind. Default: the package's, or by PATH", default="")
    config: str = parameter("The path of postgresql.conf. Default: Debian's, or in pgdata", default="")
    socket_dir: Path = parameter("The folder of the Unix socket", default=Path("/var/run/postgresql"))
    logfile: str = parameter("The log of server and agent. Default: /var/log/postgresql/vigil-RESOURCE.log", default="")
    user: str = parameter("The owner of the data, and the superuser that logs in on the socket", default="postgres")
    replication_user: str = parameter("The role that the agent creates for standbys", default="vigil_replication")

    @property
    def notes_dir(self) -> Path:
        """The agent's own folder. It is outside the data, so that no copy or restore replaces it."""
        return Path(f"{self.pgdata}.vigil")

    @property
    def log_path(self) -> Path:
        return Path(self.logfile or f"/var/log/postgresql/vigil-{self.instance}.log")

    @cached_property
    def config_path(self) -> Path:
        debian = Path("/etc/postgresql", *self.pgdata.parts[-2:], "postgresql.conf")
        if not self.config and self.pgdata.is_relative_to("/var/lib/postgresql") and presence.exists(debian):
            return debian
        return Path(self.config or self.pgdata / "postgresql.conf")

    @cached_property
    def programs_dir(self) -> Path:
        return Path(self.bindir) if self.bindir else layouts.programs_for(self.pgdata)

    @property
    def delays_ms(self) -> dict[str, int]:
        """Raise ValueError for a word that has no time."""
        found = {}
        for node, _, text in (word.partition("=") for word in self.delayed.split()):
            if (delay_ms := milliseconds(text)) is None or not 0 < delay_ms < 1 << 31:
                raise ValueError(text)
            found[node] = delay_ms
        return found

    @property
    def readers(self) -> set[str]:
        """The nodes for which no commit waits."""
        return {*self.never_synchronous.split(), *self.delays_ms}

    def check_values(self) -> None:
        """Raise Misconfigured for a value with which no node can start."""
        self.check_common("pgdata", "bindir", "config", "socket_dir", "logfile")
        listening.check(self.listen)
        if not re.fullmatch("[a-z_][a-z0-9_]{0,62}", self.replication_user) or self.replication_user == self.user:
            raise Misconfigured(
                f"replication_user is {self.replication_user!r}, expected a role of its own: a-z, 0-9, _"
            )
        try:
            postgresql_settings.parse(self.settings)
        except ValueError as error:
            raise Misconfigured(f"settings is invalid, expected words such as work_mem=8MB: {error}") from None
        self.check_words(
            "delayed", self.delayed.split(), lambda _: self.delays_ms, "words such as n3=1h, up to 24 days"
        )
        self.check_words("clients", self.clients.split(), ipaddress.ip_interface, "networks such as 192.0.2.0/24")
