"""The agent ocf:vigil:DNSName: runs the keeper of `agents.network.names`. None of its actions asks a DNS server."""

import hashlib
import sys
from contextlib import suppress
from typing import ClassVar, Final

from agents.common.formats.name_attribute import NAME_ATTRIBUTE, Verdict
from agents.common.ipc.client import Client
from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import wait_until
from agents.network.background import Background
from agents.network.names.rules import CHECK_S
from agents.network.names.settings import MAX_TTL_S, TTL_S, Settings
from agents.sdk import Agent, Misconfigured, State, parameter

SILENT_S: Final = 900
"""It is far above the time of a round in which each question runs into its timeout."""
SETTLE_S: Final = 3.0
"""A start waits so long for the servers, so that an ordinary move ends with a confirmed name."""
REPORT_S: Final = 3.0
LOOK_S: Final = 0.05


class DNSName(Agent):
    """Lets a DNS name lead to the node that serves.

    It sends signed dynamic updates, or runs your command. Put it at the end of the service's group, with the
    meta-attribute critical=false. `crm protect --dns-name` does that. An outage of DNS is reported, and fails no
    action.
    """

    timeouts: ClassVar = {"start": 30}
    interval = 20
    name: str = parameter("The whole name, such as shop.example.com", unique=True)
    addresses: str = parameter("Where clients reach each node, as words of the form NODE=ADDRESS[,ADDRESS]")
    ttl: int = parameter("Seconds for which resolvers may keep the record", default=TTL_S, least=1, most=MAX_TTL_S)
    servers: str = parameter("The servers that take updates. Default: the one in the zone's SOA record", default="")
    resolvers: str = parameter("Resolvers that see the name as its clients do. They must confirm it, too", default="")
    key: str = parameter("The TSIG key as ALGORITHM:NAME:SECRET, or the command's secret", default="", private=True)
    command: str = parameter(
        "A command that writes the record instead. It gets DNS_NAME, DNS_A, DNS_AAAA, DNS_TTL and DNS_KEY", default=""
    )
    check_interval: int = parameter("Seconds between two checks of the record", default=CHECK_S, least=1, most=600)

    @property
    def process(self) -> Background:
        return Background(self, SILENT_S)

    def settings(self) -> Settings:
        try:
            return Settings.of({each.name: str(each.read()) for each in self.parameters()})
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def validate(self) -> None:
        self.settings()

    def start(self) -> None:
        self.report(None)  # That of an earlier stay must not confirm this one.
        self._begin()
        wait_until(self._has_arrived, min(SETTLE_S, self.timeout_s / 4), LOOK_S)

    def stop(self) -> None:
        self.process.stop()
        self.report(None)

    def monitor(self) -> State:
        # One that ends before its first report is not started again here, so that it becomes a failure.
        if self.ocf_action == "monitor" and self.process.has_ended and self._read("verdict"):
            self.log("the keeper has ended, and is started again", "WARNING")
            self._begin()
        state = self.process.state(f"the keeper of {self.name} hangs")
        # A new secret does not change the CIB, so no restart brings it.
        if state is State.RUNNING and self.ocf_action == "monitor" and self._read("digest") != self._digest():
            self._begin()
        return state

    def report(self, verdict: Verdict | None) -> bool:
        """Set or delete the node attribute, and return whether the cluster has taken that."""
        name, value = NAME_ATTRIBUTE.format(self.instance.partition(":")[0]), verdict and verdict.value
        try:
            with Client(timeout_s=REPORT_S) as client:
                client.call("attribute.update", node=self.node, name=name, value=value)
        except ApiError:  # A busy cluster is no reason to fail.
            return False
        with suppress(OSError):
            self.file("verdict").write_text(value or "", encoding="utf-8")
        return True

    def _begin(self) -> None:
        self.file("verdict").unlink(missing_ok=True)
        self.process.start([sys.executable, "-P", "-m", "agents.network.names.keeper"])
        self.process.show_life()
        self.file("digest").touch(0o600)
        self.file("digest").write_text(self._digest(), encoding="ascii")

    def _has_arrived(self) -> bool:
        return Verdict.parse(self._read("verdict")).has_arrived

    def _digest(self) -> str:
        return hashlib.sha256(self.key.encode(errors="replace")).hexdigest()

    def _read(self, file: str) -> str:
        with suppress(OSError):
            return self.file(file).read_text(encoding="utf-8", errors="replace")
        return ""
