"""Defines the parameters of the agent, and the paths that follow from them."""

import re
from pathlib import Path

from agents.common.linux import presence
from agents.databases import listening
from agents.keeper.parameters import CommonParameters
from agents.sdk import Misconfigured, parameter
from agents.sdk.parameters import Seconds

DEFAULT_FOLDER = Path("/var/lib/mysql")
"""The cluster must know the folder without a server. The wizard asks the server, and always writes the parameter."""
UNCHECKED = "unchecked"


class Parameters(CommonParameters):
    product = "MariaDB"

    datadir: Path = parameter("The data folder", default=DEFAULT_FOLDER, unique=True)
    first_primary: str = parameter("The node whose database the cluster adopts. It has no effect after that")
    # It has a default, because a stop must not depend on a secret.
    password: str = parameter(
        "The secret that protects replication and new copies. Required", default="", private=True, reloadable=True
    )
    replication: str = parameter(
        "What a commit waits for. sync: for one standby, if any keeps up. strict: always for one standby",
        default="sync",
        choices=("sync", "strict"),
    )
    standby_timeout: Seconds = parameter("Time after which commits stop waiting for a standby", default=5, least=2)
    server_timeout: Seconds = parameter("Time after which a silent server has failed", default=10, least=3)
    port: int = parameter("The TCP port, on all nodes", default=3306, least=1, most=65535, unique=True)
    copy_port: int = parameter(
        "The TCP port on which the primary sends a new copy", default=4444, least=1, most=65535, reloadable=True
    )
    http_port: int = parameter(
        "The TCP port for the checks of load balancers. 0: none", default=0, least=0, most=65535, reloadable=True
    )
    http_address: str = parameter("The address for these checks", default="0.0.0.0", reloadable=True)
    listen: str = parameter(
        "MariaDB's bind_address. The word cluster stands for loopback and the links, as in: cluster,192.0.2.101",
        default="*",
        reloadable=True,
    )
    tls: bool = parameter(
        "Replicate only over TLS, and verify the primary. A server without a certificate gets one",
        default=False,
        reloadable=True,
    )
    addresses: str = parameter(
        "Addresses for replication, such as: n1=192.0.2.1 n2=192.0.2.2. Default: a link of the cluster", default=""
    )
    certificate_names: str = parameter(
        "The host names in the servers' certificates, such as: n1=db1.example.com n2=db2.example.com. Default: with "
        "tls, a name in the certificate that leads to its node. unchecked: verify only the issuer",
        default="",
        reloadable=True,
    )
    config: str = parameter("The option file. Default: those of the system", default="")
    bindir: str = parameter("The folder of mariadbd and mariadb-backup. Default: that of the system", default="")
    logfile: str = parameter("The log of server and agent. Default: /var/log/mysql/vigil-RESOURCE.log", default="")
    user: str = parameter("The owner of the data", default="mysql")

    @property
    def notes_dir(self) -> Path:
        """The agent's own folder. It is outside the data, so that no copy or restore replaces it."""
        return Path(f"{self.datadir}.vigil")

    @property
    def pid_file(self) -> Path:
        """It outlasts a crash and a boot, but no shutdown. AppArmor lets the server write only in its own folders."""
        return self.datadir / "vigil-server.pid"

    @property
    def has_pid_file(self) -> bool:
        """Whether the last server has left its file. Vigil 0.4 and earlier have stored it among the notes."""
        return presence.exists(self.pid_file) or presence.exists(self.notes_dir / "server.pid")

    @property
    def log_path(self) -> Path:
        return Path(self.logfile or f"/var/log/mysql/vigil-{self.instance}.log")

    @property
    def certified(self) -> dict[str, str]:
        return dict(word.partition("=")[::2] for word in self._certificate_words)

    @property
    def _certificate_words(self) -> list[str]:
        return [] if self.certificate_names == UNCHECKED else self.certificate_names.split()

    def check_values(self) -> None:
        if not all(re.fullmatch(r"[^=]+=[\w.:-]+", word) for word in self._certificate_words):
            raise Misconfigured(
                f"certificate_names is {self.certificate_names!r}, expected words such as n1=db1.example.com"
            )
        self.check_common("datadir", "config", "bindir", "logfile")
        listening.check(self.listen)
        if len({self.port, self.copy_port, self.http_port}) < 3:
            raise Misconfigured("two of port, copy_port and http_port are equal, expected three different ports")
