"""A lab with one workload, its health, and its client."""

import re
import subprocess
import time
from contextlib import suppress

from hosting.hosts import Hosts

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import target
from crm.api.status_answer import StatusAnswer
from crm.health.status.read import read
from crm.shell.lab import cluster
from crm.shell.lab.layout import LabError
from silent_faults.workloads import Workload

ROUND_S = 5
LIMIT_S = 240
"""Only a failing test reaches it. Fence devices are asked once a minute."""


class Site:
    def __init__(self, hosts: Hosts, workload: Workload) -> None:
        self.hosts, self.workload = hosts, workload
        workload.set_up(hosts)
        hosts.configure(f"property spare-check-interval={ROUND_S}s\nrsc_defaults resource-stickiness=1")
        self.wait_well()

    def serves(self) -> bool:
        outside = ("nsenter", "--net", "--target", self.hosts.lab.keeper_pid.read_text().strip())
        words = (*outside, "timeout", "5", "bash", "-c", self.workload.client)
        return subprocess.run(words, cwd=self.hosts.shared, capture_output=True, check=False).returncode == 0

    def problems(self, node: str) -> list[str]:
        """Return the findings that keep the health of `crm status` from being good."""
        try:
            with cluster.api(self.hosts.lab, node) as client:
                status = read(target.read(client), StatusAnswer.decode(client.call("status")), int(time.time()))
        except ApiError as error:
            return [f"no-answer: {error}"]
        return [f"{each.code}: {each.cause}" for each in status.verdict.problems]

    def reported(self, node: str, pattern: str) -> list[str]:
        return [each for each in self.problems(node) if re.search(pattern, each)]

    def soon(self, condition) -> bool:
        with suppress(LabError):
            self.hosts.wait(condition, "", LIMIT_S)
            return True
        return False

    def wait_well(self) -> None:
        assert self.soon(lambda: not self.problems("n1") and not self.problems("n2")), self.problems("n1")
        assert self.soon(self.serves), "health is good, but the client is not served"

    def wait_asked_by(self, node: str) -> None:
        """Wait until the node's own question to the service has succeeded once. Only then does it count."""

        def answered() -> bool:
            checks = (cluster.status(self.hosts.lab, node) or {}).get("conditions", {}).get(node, ())
            return any(each["kind"] == "client" and each["answered"] for each in checks)

        assert not self.workload.has_address or self.soon(answered), f"{node} does not ask the service"

    def cut_power(self, node: str) -> None:
        """Return when the other node has done what it can."""
        other = self.hosts.other(node)
        self.hosts.ask("crash", node=node)
        lost = ("node-lost", "node-offline", "node-stays-off")
        assert self.soon(lambda: any(each.startswith(lost) for each in self.problems(other)))
        with suppress(ApiError), cluster.api(self.hosts.lab, other) as client:
            client.call("wait", timeout_ms=20_000)  # Without fencing, it never gets idle.
