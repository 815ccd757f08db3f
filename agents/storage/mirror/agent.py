"""The parameters and the OCF actions. A keeper that has died is replaced, and the service does not notice that."""

import shlex
import signal
import socket
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import ClassVar, Final
lazy import ipaddress

from agents.common.formats.mirror_attributes import FOLLOWS_S, MAX_LAG_S, PORT
from agents.common.linux import presence
from agents.keeper.actions import Actions
from agents.sdk import AgentFailure, Daemon, Misconfigured, State, parameter
from agents.sdk.parameters import Seconds
from agents.storage.mirror.scope import Scope
lazy from agents.storage.mirror.cluster import Members

FAREWELL_S: Final = 10


class Folders(Actions):
    """Keeps folders and files equal on the spare nodes.

    Use it in a promotable clone, and start the service after its promotion. crm protect --folder sets that up, and
    chooses the first source. Lists have blanks between their words, and quotes as in a shell.
    """

    product = "Folders"
    keeper_module = "agents.storage.mirror.keeper"
    python_options = ("-I", "-S", "-X", "utf8")
    programs = ("rsync",)
    timeouts: ClassVar[Mapping[str, int]] = {**Actions.timeouts, "stop": 60, "demote": 600, "monitor": 60}
    interval = 2
    password = ""

    paths: str = parameter("The folders and files", reloadable=True)
    exclude: str = parameter("Patterns of what is left out, such as *.tmp", default="", reloadable=True)
    service: str = parameter(
        "The resource that uses the files. While it is unmanaged, an edited spare is left alone",
        default="",
        reloadable=True,
    )
    units: str = parameter("Its systemd units. A spare on which one runs is left alone", default="", reloadable=True)
    reload_on: str = parameter("Files or folders whose change reloads the service", default="", reloadable=True)
    reload_with: str = parameter(
        "The command for that. Default: systemd reloads the units", default="", reloadable=True
    )
    max_lag: Seconds = parameter(
        "A spare that lags more does not serve unasked", default=MAX_LAG_S, least=FOLLOWS_S, reloadable=True
    )
    compare_every: Seconds = parameter("Time between two full comparisons", default=900, least=1, reloadable=True)
    port: int = parameter("The source's TCP port", default=PORT, least=1, most=65535, unique=True, reloadable=True)
    addresses: str = parameter(
        "Words such as n1=192.0.2.1. Default: the addresses of the cluster's links", default="", reloadable=True
    )

    @property
    def scope(self) -> Scope:
        return Scope.of(shlex.split(self.paths), shlex.split(self.exclude))

    @property
    def log_path(self) -> Path:
        return self.file("errors")

    def check_values(self) -> None:
        for name in ("paths", "exclude", "reload_on"):
            self.check_words(name, [getattr(self, name)], shlex.split, "words with closed quotes")
        self.check_words("addresses", self.given_addresses.values(), ipaddress.ip_address, "words such as n1=192.0.2.1")
        if mistakes := self.scope.mistakes():
            raise Misconfigured("; ".join(mistakes))

    def validate(self) -> None:
        if self.ocf_action == "validate-all":
            self.check_values()

    def stop(self) -> None:
        if Daemon(self).pid:
            socket.setdefaulttimeout(FAREWELL_S)
            with suppress(AgentFailure):
                self._ask("stop")
        Daemon(self).stop(signal.SIGKILL)
        for name in ("verdict", "promoted", "roots"):
            self.file(name).unlink(missing_ok=True)
        self._rest()

    def monitor(self) -> State:
        with suppress(FileNotFoundError):
            self.log(self.file("news").read_text(encoding="utf-8"), "WARNING")
            self.file("news").unlink()
        if presence.exists(Daemon(self).path):
            return super().monitor()
        if self.ocf_action == "monitor":
            self._rest()
        return State.STOPPED

    def _check_node(self) -> None:
        self.check_programs()

    def _rest(self) -> None:
        with suppress(AgentFailure, OSError):
            Members(self).report_rest()
