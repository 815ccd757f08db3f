"""The tutorial's two servers with kernels of their own, on which SELinux is enforcing."""

import json
import os
import shlex
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import evidence
import rig_image
from rig import CLUSTER, LIMIT_S, Rig
from systemd_lan import ROUTER, Router, Server

NAMES = {"n1": "alpha", "n2": "beta"}


class EnforcingRig(Rig):
    def identity(self, node: str) -> str:
        return f"systemd.hostname={NAMES[node]} lsm=selinux enforcing=1"


class EnforcingServer(Server):
    """A machine of the rig. Commands reach it by ssh, so they run in the domain of an administrator's shell."""

    def __init__(self, rig: Rig, node: str) -> None:
        super().__init__(rig.folder, limit_s=LIMIT_S)
        self.rig, self.node = rig, node

    def boot(self) -> None:
        self.rig.boot(self.node)
        self.run("systemctl", "is-system-running", "--wait", check=False)
        assert self.type("getenforce") == "Enforcing\n"

    def cut_power(self) -> None:
        self.rig.off(self.node)

    def command(self, *words: str) -> list[str]:
        return self.rig.ssh(self.node, shlex.join(words))

    def type_and_agree(self, line: str) -> str:
        *ssh, host, command = self.command("sh", "-ec", line)
        return rig_image.call("sh", "-c", 'echo y | "$@"', "-", *ssh, "-tt", host, command)

    def status(self) -> dict[str, Any]:
        """Return the cluster's status. Empty if this server does not answer."""
        return json.loads(self.run("crm", "status", "--json", check=False).stdout or "{}")

    def online(self) -> set[str]:
        return {node["name"] for node in self.status().get("nodes", ()) if node["state"] == "online"}

    def denials(self) -> list[str]:
        """Return what SELinux has denied, in this boot and the earlier ones. Each call of semodule has hundreds."""
        lines = self.type("cat /var/log/audit/audit.log").splitlines()
        return [line for line in lines if " denied " in line and "semodule" not in line]

    def last_words(self) -> list[evidence.Section]:
        if self.node not in self.rig.running():
            return []
        journal = self.type(f"journalctl --no-pager -n {evidence.LOG_LINES}")
        return [(f"{self.node}: denials", "\n".join(self.denials())), (f"{self.node}: journal", journal)]


@contextmanager
def enforcing_lan() -> Iterator[tuple[EnforcingServer, EnforcingServer, Router]]:
    """Yield alpha, beta and their router."""
    system, kernel = rig_image.unpacked("like-rhel"), rig_image.unpacked("user-mode-filtering")
    with tempfile.TemporaryDirectory(prefix="rig-", dir="/var/tmp") as home:
        rig = EnforcingRig(Path(home))
        rig.image.mkdir()
        rig_image.call(rig_image.SCRIPTS / "disk-like-rhel", system, kernel, rig.image)
        alpha, beta = (EnforcingServer(rig, node) for node in NAMES)
        try:
            rig.up(os.getpid(), kernel)
            router = Router(rig.namespace)
            router.run("ip", "link", "property", "add", "dev", f"link{CLUSTER}", "altname", "lan")
            router.run("ip", "address", "add", f"{ROUTER}/24", "dev", "lan")
            rig.on(beta.node)
            alpha.boot()
            beta.boot()
            yield alpha, beta, router
        finally:
            for title, text in (*alpha.words(), *beta.words()):  # pytest shows them after a failure.
                sys.stdout.write(f"== {title}\n{text}\n")
            rig.down()
