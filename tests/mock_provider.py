"""Starts the mock provider on loopback, with the servers n1, n2 and n3. See `crm.shell.lab.provider`."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from agents.providers.model import Account, Patience
from agents.providers.table import format_servers
from crm.shell.lab.provider.project import Project, State, Times
from crm.shell.lab.provider.server import DIALECTS, MockServer

NETWORK = "10.77.0.0/24"
"""n1 has 10.77.0.11 and 198.51.100.11, and so on."""
PUBLIC_IP, SECOND_PUBLIC_IP, PRIVATE_IP = "203.0.113.10", "203.0.113.20", "10.77.0.100"
PUBLIC_IPV6 = "2001:db8:ffff::/64"
"""Only at Hetzner."""
INSTANT = Times(0.0, 0.0, 0.0, 0.0)
"""An action is still answered as running, and has ended at the next request."""
SLOW = Times(answer_s=0.0)
"""The lab's times, for a test with a `Clock`."""


class Clock:
    """Passes only when somebody sleeps."""

    def __init__(self) -> None:
        self.now_s = 1_000_000.0

    def now(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds

    def patience(self, limit_s: float = 60.0) -> Patience:
        return Patience(limit_s, self.now, self.sleep)


class Mock:
    def __init__(self, provider: str, server: MockServer) -> None:
        self.provider, self.server = provider, server
        self.dialect, self.project = server.dialect, server.dialect.project

    def account(self, node: str = "") -> Account:
        """Return the account. With a node, the mock takes the requests as that node's."""
        return Account(self.provider, self.dialect.credential, self.server.url(node), self.dialect.region)

    def parameters(self, node: str = "") -> dict[str, str]:
        """Return the parameters of the fence device."""
        account = self.account(node)
        servers = format_servers({each.node: self.id(each.node) for each in self.project.machines})
        found = {"provider": self.provider, "password": account.credential, "url": account.url, "servers": servers}
        return found | ({"region": account.region} if account.region else {})

    def id(self, node: str) -> str:
        return self.dialect.format_id(self.project.machine(node).number)

    def power(self, node: str) -> State:
        with self.server.lock:
            self.project.advance()
            return self.project.state(self.project.machine(node))

    def holder(self, ip: str) -> str | None:
        """Return the node to which the provider sends the address."""
        with self.server.lock:
            self.project.advance()
            machine = self.project.routes().get(ip)
        return machine.node if machine else None


@contextmanager
def serve(
    provider: str, times: Times = INSTANT, now: Callable[[], float] = time.time, nodes: int = 3
) -> Iterator[Mock]:
    project = Project(NETWORK, times, now)
    for number in range(1, nodes + 1):
        project.add_machine(f"n{number}", f"198.51.100.{10 + number}", f"10.77.0.{10 + number}")
    for ip in (PUBLIC_IP, SECOND_PUBLIC_IP, *([PUBLIC_IPV6] if provider == "hetzner" else [])):
        project.add_address(ip)
    server = MockServer(DIALECTS[provider](project), "127.0.0.1")
    server.start()
    try:
        yield Mock(provider, server)
    finally:
        server.stop()
