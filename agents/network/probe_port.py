"""ocf:vigil:ProbePort: a port that answers only on the node that serves, so that a load balancer can follow a service.

Theory of operation. The cluster starts it after the service, and stops it first. A background process listens, and
answers each HTTP request with 200. Other nodes refuse the connection, which TCP checks and HTTP checks both understand.

In maintenance the cluster stops nothing. So the process also watches the service's units itself, and closes the port
while one of them is down. systemd keeps a link for each service that runs (`agents.runner.exit_watch`), so it is asked
only while a link is missing. A port that stays closed fails its monitor.
"""

import socket
import subprocess
import sys
import time
from contextlib import closing
from functools import partial
from http import HTTPStatus
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from agents.common.code_root import CODE_ROOT
from agents.common.linux import presence
from agents.common.net.check_server import CheckServer, respond
from agents.common.process import imports
from agents.network.background import Background
from agents.runner.systemd import parts
from agents.sdk import Agent, AgentFailure, Misconfigured, State, parameter

PROGRAM: Final = "import sys; sys.path.insert(0, {!r}); from agents.network.probe_port import listen; listen()"
LOOK_S: Final = 1.0
SYSTEMD_S: Final = 3.0
SILENT_S: Final = 30
_LINKS: Final = Path("/run/systemd/units")


class ProbePort(Agent):
    """Answers the TCP and HTTP checks of a load balancer on the node that serves.

    Put it at the end of the service's group. `crm protect --probe-port` does that.
    """

    port: int = parameter("The TCP port", unique=True, least=1, most=65535)
    address: str = parameter("The address to listen on. Default: all of IPv4 and IPv6", default="")
    units: str = parameter("The service's systemd units. The port is closed while one of them is down", default="")

    @property
    def process(self) -> Background:
        return Background(self, SILENT_S)

    def validate(self) -> None:
        try:
            ip_address(self.address or "::")
        except ValueError:
            raise Misconfigured(f"address is {self.address!r}, expected one such as 192.0.2.1") from None

    def start(self) -> None:
        self.process.start([sys.executable, "-I", "-S", "-c", PROGRAM.format(str(CODE_ROOT))])

    def stop(self) -> None:
        self.process.stop()

    def monitor(self) -> State:
        return self.process.state(f"the port {self.port} is closed for a unit that is down, or its process hangs")

    def is_down(self, unit: str) -> bool:
        if presence.is_symlink(_LINKS / f"invocation:{unit}"):
            return False
        try:
            shown = self.run("systemctl", "show", "-p", "ActiveState,Job", "--", unit, timeout_s=SYSTEMD_S)
        except AgentFailure, subprocess.SubprocessError:  # A busy systemd must not take the clients away.
            return False
        return parts.is_down(dict(line.partition("=")[::2] for line in shown.splitlines()))


def listen() -> None:
    """Run the background process."""
    imports.load_all()
    agent = ProbePort()
    host = agent.address or ("::" if socket.has_dualstack_ipv6() else "0.0.0.0")
    response = partial(respond, answer=lambda _: HTTPStatus.OK, facts={"node": agent.node})
    # The group has started its units by now. One that is down has left the service.
    units = [each for each in agent.units.split() if each.endswith(".service") and not agent.is_down(each)]
    while True:
        while any(map(agent.is_down, units)):
            time.sleep(LOOK_S)
        try:
            server = CheckServer(host, agent.port, response)
        except OSError as error:
            raise SystemExit(f"the port {agent.port} cannot be used: {error.strerror}") from None
        with closing(server):
            while not any(map(agent.is_down, units)):
                agent.process.show_life()
                until_s = time.monotonic() + LOOK_S
                while (left_s := until_s - time.monotonic()) > 0:
                    server.serve(left_s)
