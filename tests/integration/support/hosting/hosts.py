"""Hosts with libvirt and podman, and a guest that counts on its own disk (counter.s)."""

import shutil
import struct
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from conftest import LabCluster, make_labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker, Timers

NEEDS: Final = ("root", "namespaces", "systemd", "virsh", "qemu-system-x86_64", "podman", "busybox", "as", "sshd")
HERE: Final = Path(__file__).parent
LIBVIRTD: Final = "libvirtd.socket libvirtd-ro.socket libvirtd-admin.socket libvirtd"
SECTOR: Final = 512
TICKS: Final = 6
"""A copy of the guest has ended if it does not count while the newest one counts so many times."""
_TIMERS: Final = Timers(keepalive_ms=1000, warntime_ms=4000, deadtime_ms=6000, initdead_ms=20_000)
# libvirt does not migrate with a local file, so the disk is a loop device. <shareable/> turns QEMU's lock off, which
# would prevent a double run here, but not on a SAN.
DOMAIN: Final = """<domain type='qemu'>
  <name>{name}</name>
  <uuid>{uuid}</uuid><memory unit='MiB'>32</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type='block' device='disk'>
      <driver name='qemu' type='raw' cache='none'/><source dev='{device}'/><target dev='hda' bus='ide'/><shareable/>
    </disk>
    <controller type='usb' model='none'/><memballoon model='none'/>
  </devices>
</domain>
"""


def _run(*words: object) -> str:
    return subprocess.run(list(map(str, words)), check=True, capture_output=True, text=True).stdout.strip()


@dataclass(frozen=True)
class Guest:
    disk: Path

    @property
    def xml(self) -> Path:
        return self.disk.with_suffix(".xml")

    def records(self) -> list[tuple[int, bool]]:
        """Return for each boot its count, and whether it has ended with a clean shutdown."""
        data = self.disk.read_bytes()
        (boots,) = struct.unpack_from("<H", data, 2 * SECTOR)
        return [struct.unpack_from("<I?", data, (17 + boot) * SECTOR) for boot in range(boots)]

    def boots(self) -> list[str]:
        """Wait until the newest boot counts. Return the state of each: running, clean or cut."""
        cluster.wait_for(lambda: bool(self.records()), 120, f"{self.disk.stem} does not boot")
        before = dict(enumerate(count for count, _ in self.records()))

        def counts() -> bool:
            now = self.records()
            return now[-1][0] >= before.get(len(now) - 1, 0) + TICKS

        cluster.wait_for(counts, 120, f"{self.disk.stem} does not run")
        return [
            "clean" if clean else "cut" if count == before.get(boot) else "running"
            for boot, (count, clean) in enumerate(self.records())
        ]


class Hosts(LabCluster):
    shared: Path
    devices: ExitStack

    def everywhere(self, line: str) -> None:
        for node in self.lab.nodes:
            self.sh(node, line)

    def sh(self, node: str, line: str, code: int | None = 0) -> str:
        words = ["bash", "-ec", line]
        ended = cluster.run(
            self.lab, node, words, input="", text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        sys.stdout.write(f"{node}# {line}\n{ended.stdout}")
        assert code in (None, ended.returncode), ended.stdout
        return str(ended.stdout).strip()

    def guest(self, name: str) -> Guest:
        made, code = Guest(self.shared / f"{name}.raw"), self.shared / "counter.o"
        _run("as", "--32", "-o", code, HERE / "counter.s")
        _run("ld", "-m", "elf_i386", "-Ttext", "0x7c00", "-e", "0x7c00", "--oformat", "binary", "-o", made.disk, code)
        _run("truncate", "-s", "1M", made.disk)
        device = _run("losetup", "--find", "--show", made.disk)
        self.devices.callback(_run, "losetup", "--detach", device)
        made.xml.write_text(DOMAIN.format(name=name, uuid=uuid.uuid4(), device=device))
        return made

    def image(self, node: str, name: str, *commands: str) -> None:
        """Build an image that serves its name on port 80. It has only these commands of busybox."""
        root = self.shared / f"image-{uuid.uuid4()}"
        for folder in ("bin", "www"):
            (root / folder).mkdir(parents=True)
        shutil.copy("/bin/busybox", root / "bin")
        for command in commands:
            (root / "bin" / command).symlink_to("busybox")
        (root / "www/index.html").write_text(name)
        (root / "bin/serve").write_text("#!/bin/busybox sh\ntrap exit TERM\nbusybox httpd -f -h /www &\nwait\n")
        (root / "bin/serve").chmod(0o755)
        self.sh(node, f"""tar -C {root} -c . | podman import -q -c 'CMD ["/bin/serve"]' -c ENV=PATH=/bin - {name}""")

    def shut_down(self, node: str) -> None:
        self.sh(node, "systemctl --no-block start poweroff.target --job-mode=replace-irreversibly", None)
        self.wait(lambda: not self.pids_of(node), f"{node} does not shut down")

    def boot(self, node: str) -> None:
        self.ask("power-on", node=node)
        self.wait_formed()
        self.wait_idle(node)


@contextmanager
def make_hosts(nodes: int = 2, timers: Timers = _TIMERS) -> Iterator[Hosts]:
    with ExitStack() as devices, make_labs() as make:
        tie_breaker = TieBreaker.PING if nodes == 2 else TieBreaker.NONE
        made = make("hosts", nodes=nodes, tie_breaker=tie_breaker, systemd=True, timers=timers, kind=Hosts)
        assert isinstance(made, Hosts)
        lab = made.lab
        made.shared, made.devices = lab.folder / "shared", devices
        _run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", made.shared / "key")
        made.everywhere(shutil.copy(HERE / "prepare-node", made.shared))
        made.configure(
            f"property stonith-enabled=true stonith-action=off\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="{" ".join(lab.nodes)}"\n'
        )
        made.wait_idle("n1")
        yield made
