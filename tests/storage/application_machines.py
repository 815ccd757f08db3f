"""Gives the driver of `tests/integration/support/applications` two machines with their own kernels, for `--data`."""

import contextlib
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from shlex import join
from types import SimpleNamespace

import rig_image
from applications import packages, page
from applications.table import Application
from rig import NODES, Rig, until
from rig_faults import bring_back, cut_power
from rig_image import call
from rig_stages import booted, clustered, machines, settle
from volume_service import PATIENT

PACKAGES = "/var/cache/applications"
_TOOLS = "git curl logrotate"
_SSH = """install -m 600 /dev/stdin /root/.ssh/id_ed25519
printf '%s\\n' 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' 'LogLevel ERROR' > /root/.ssh/config"""


class Machines:
    """What the driver needs of `hosting.hosts.Hosts`."""

    lab = SimpleNamespace(nodes=NODES)

    def __init__(self, rig: Rig) -> None:
        self.rig = rig

    def sh(self, node: str, line: str, code: int | None = 0) -> str:
        ended = self.rig.attempt(node, f"set -e; exec 2>&1; {line}")
        sys.stdout.write(f"{node}# {line}\n{ended.stdout}")
        assert code in (None, ended.returncode), ended.stdout
        return ended.stdout.strip()

    def crm(self, node: str, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        ended = self.rig.attempt(node, join(("crm", *words)))
        assert not (check and ended.returncode), ended.stderr
        return ended

    def ask(self, request: str, node: str) -> None:
        assert request == "crash"
        cut_power(self.rig, node)

    def boot(self, node: str) -> None:
        bring_back(self.rig, node)

    def wait(self, condition: Callable[[], bool], what: str) -> None:
        until(condition, what)

    def wait_idle(self, node: str) -> None:
        settle(self.rig, node)


def upgrade(applications: Sequence[Application]) -> str:
    """Return a command after which the scripts of the packages have seen an upgrade."""
    files = [f"{PACKAGES}/{name}_*.deb" for each in applications for name in each.packages.split()]
    return f"DEBIAN_FRONTEND=noninteractive dpkg -i {' '.join(files)}" if files else "true"


@contextlib.contextmanager
def installed(applications: Sequence[Application]) -> Iterator[Machines]:
    """Yield a cluster with fencing. The applications run on n1, under systemd alone."""

    def unpacked(rig: Rig) -> None:
        unpack(rig, applications)

    with machines(unpacked, booted, user_mode=True) as rig:
        set_up(rig, applications)
        clustered(rig)
        yield Machines(rig)


def unpack(rig: Rig, applications: Sequence[Application]) -> None:
    """Install the packages before the boot. That takes a fraction of the time that a machine would need."""
    with tempfile.TemporaryDirectory() as name, ThreadPoolExecutor() as threads:
        status = rig_image.unpacked("debian") / "var/lib/dpkg/status"
        packages.download(applications, Path(name), "-o", f"Dir::State::status={status}", *_TOOLS.split())
        list(threads.map(lambda node: _unpack(rig.system_disk(node), node, applications, Path(name)), NODES))


def set_up(rig: Rig, applications: Sequence[Application]) -> None:
    rig.each(f"{PATIENT}\n{_SSH}", (rig.image / "key").read_text())
    for each in applications:
        script = (packages.SETTINGS / f"{each.service}.sh").read_text() + page.commands(each.name, page.When.EACH_NODE)
        rig.each(f"cat > /root/settings && {packages.VARIABLES} bash -e /root/settings", script)
    rig.each("rm /usr/sbin/policy-rc.d; systemctl daemon-reload")
    units = " ".join(unit for each in applications for unit in each.units)
    rig.each(f"systemctl stop {units}")  # An init script has started at the boot, without its settings.
    rig.run("n1", f"systemctl start {units}")
    for ids in (rig.each(f"id -u {each.user} && sync") for each in applications if each.user):
        assert ids[0] != ids[1]


def _unpack(disk: Path, node: str, applications: Sequence[Application], downloads: Path) -> None:
    # A second run of dpkg has what the first one's packages need before they are unpacked.
    install = f"dpkg --force-unsafe-io --install --skip-same-version {PACKAGES}/*.deb"
    script = (
        f"hostname {node}; ip link set lo up; mount -t proc proc /proc; {packages.VARIABLES} bash -e /root/node.sh; "
        f"{install} || {install} || dpkg --configure --pending; rm -f /etc/systemd/system/timers.target.wants/*; "
        "find /etc/systemd/system/multi-user.target.wants -type l ! -name ssh.service ! -name 'rig-*' -delete"
    )
    programs = [downloads / each.conda / "bin" / each.conda for each in applications if each.conda]
    environment = ("env", "-i", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive")
    with tempfile.TemporaryDirectory() as root:
        steps = (
            ("mount", "-o", "loop", disk, root),
            ("install", "-D", "-m644", "-t", root + PACKAGES, *downloads.glob("*.deb")),
            *(("cp", each, f"{root}/usr/local/bin") for each in programs),
            ("cp", packages.SETTINGS / "node.sh", f"{root}/root"),
            ("unshare", "--pid", "--net", "--uts", "--fork", "chroot", root, *environment, "sh", "-ec", script),
            ("umount", "--recursive", root),
        )
        # A lab that starts meanwhile would inherit a public mount, and write to the disk of a running machine.
        call("unshare", "--mount", "sh", "-ec", "\n".join(join(map(str, each)) for each in steps))
