"""Lets a lab stand in for the machines of `backup_site`. It takes a fraction of their time.

Its nodes have no DRBD, so the volumes become mirrors. They see the host's programs, so a rebuild installs none.
"""

import os
import sys
from pathlib import Path

import rig_image
from rig import Rig
from rig_image import call
from rig_stages import configure

from crm.shell.lab import cluster, layout
from crm.shell.lab.client import ask

NAME = "backup"
_BARE = """systemctl stop vigild; rm -rf /run/systemd/system/vigild.service* /run/systemd/system/*.wants/vigild.service
systemctl daemon-reload"""


class LabRig(Rig):
    """The methods of `Rig` that the tests of `crm backup` use."""

    def __init__(self, home: Path) -> None:
        super().__init__(home)
        self.bare: set[str] = set()

    @property
    def lab(self) -> layout.Lab:
        return layout.load(NAME)

    @property
    def network(self) -> str:
        return f"/proc/{self.lab.keeper_pid.read_text().strip()}/ns/net"

    def up(self, owner: int = 0, user_mode: Path | str = "") -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        docker = rig_image.unpacked("newer-docker")
        os.environ["PATH"] = (
            f"{rig_image.unpacked('newer-compose')}:{os.environ['PATH']}:{docker}/usr/bin:{docker}/usr/sbin"
        )
        self.crm("up", "--docker", "--forgetting-disks", "--deadtime-ms", "8000")
        power = f'ip={self.lab.power_address} ipport={self.lab.power_port()} pcmk_host_list="n1 n2"'
        configure(self, f"primitive power stonith:fence_vigil_lab params {power}\nproperty fencing-action=off\n")

    def down(self) -> None:
        self.crm("down")

    def crm(self, verb: str, *words: str) -> str:
        return call(Path(sys.executable).with_name("crm"), "lab", verb, *words, "--name", NAME)

    def running(self) -> list[str]:
        return [node for node, each in ask(self.lab, "status")["nodes"].items() if each["power"] == "on"]

    def fencings(self) -> list[str]:
        return [f"off {each['plug']}" for each in ask(self.lab, "status")["power_log"] if each["action"] == "off"]

    def on(self, node: str, *options: str) -> None:
        ask(self.lab, "power-on", node=node)

    def off(self, node: str) -> None:
        ask(self.lab, "crash", node=node)

    def mend(self, node: str, *links: int) -> None:
        """Do nothing, because no test cuts a link."""

    def ssh(self, node: str, command: str) -> list[str]:
        prefix, _ = cluster.enter(self.lab, node)
        own = {} if node in self.bare else self.lab.environment(node)
        path = f"PATH={Path(sys.executable).parent}:/usr/local/bin:/usr/sbin:/usr/bin"
        return [*prefix, "env", "-i", "-C/root", path, "HOME=/root", *map("=".join, own.items()), "bash", "-c", command]

    def enter(self) -> None:
        with Path(self.network).open() as namespace:
            os.setns(namespace, os.CLONE_NEWNET)

    def install(self, file: Path, target: str) -> None:
        self.each(f"install /dev/stdin {target} && sync -f /usr", file.read_text())

    def make_bare(self, node: str) -> None:
        """Give a node that is off an empty disk, and boot it without a cluster."""
        self.crm("disk", node, "empty")
        self.boot(node)
        self.wait(node, "systemctl is-active vigild")
        self.run(node, _BARE)
        self.bare.add(node)
