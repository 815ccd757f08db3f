"""Makes two nodes with the applications, as they are before `crm protect`. The host only downloads the packages."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from conftest import make_labs
from hosting.hosts import Hosts

from applications import clients, page
from applications.table import Application
from crm.lab.layout import Timers

SETTINGS = Path(__file__).with_name("settings")
VARIABLES = f"LOGIN={clients.USER} PASSWORD={clients.PASSWORD} DOMAIN={clients.DOMAIN}"
_TIMERS = Timers(keepalive_ms=1000, warntime_ms=4000, deadtime_ms=6000, initdead_ms=20_000)


@contextmanager
def installed(applications: Sequence[Application]) -> Iterator[Hosts]:
    """Yield a cluster with fencing. The applications run on n1, under systemd alone."""
    with make_labs() as make:
        made = make("apps", systemd=True, forgetting_disks=True, timers=_TIMERS, kind=Hosts)
        assert isinstance(made, Hosts)
        lab = made.lab
        download(applications, lab.shared)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", lab.shared / "key"], check=True)
        with ThreadPoolExecutor() as threads:
            list(threads.map(lambda node: _install(made, node, applications), lab.nodes))
        for user in (each.user for each in applications if each.user):
            assert made.sh("n1", f"id -u {user}") != made.sh("n2", f"id -u {user}")
        made.wait_formed()
        made.configure(
            "property stonith-enabled=true stonith-action=off\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="n1 n2"\n'
        )
        made.wait_idle("n1")
        yield made


def installation(applications: Sequence[Application], folder: Path) -> str:
    """Return the command that installs the programs. When it is repeated, the packages' scripts see an upgrade."""
    copies = (f"install {folder}/{each.conda}/bin/{each.conda} /usr/local/bin" for each in applications if each.conda)
    return " && ".join((f"DEBIAN_FRONTEND=noninteractive {_apt(applications, folder)} --no-download", *copies))


def settings(name: str) -> str:
    """Return the command that runs a script of `settings/`."""
    return f"{VARIABLES} bash -e {SETTINGS / name}.sh"


def _apt(applications: Sequence[Application], folder: Path) -> str:
    options = f"-o Dir::Cache::archives={folder} -o Debug::NoLocking=1 -o APT::Sandbox::User=root -o Dpkg::Use-Pty=0"
    packages = " ".join(each.packages for each in applications)
    return f"apt-get install -qq --reinstall --no-install-recommends -o Acquire::Retries=3 {options} {packages}"


def download(applications: Sequence[Application], folder: Path, *more: str) -> None:
    (folder / "partial").mkdir()
    subprocess.run([*_apt(applications, folder).split(), "--download-only", *more], check=True)
    for name in (each.conda for each in applications if each.conda):
        subprocess.run(
            ["micromamba", "create", "-qy", "-p", folder / name, "-c", "conda-forge", "--no-deps", name], check=True
        )


def _install(hosts: Hosts, node: str, applications: Sequence[Application]) -> None:
    hosts.sh(node, f"{settings('node')}\n{settings('ssh')}\n{installation(applications, hosts.lab.shared)}")
    for each in applications:
        hosts.sh(node, f"{settings(each.service)}\n{page.commands(each.name, page.When.EACH_NODE)}")
    hosts.sh(node, "rm /usr/sbin/policy-rc.d; systemctl daemon-reload")
    if node == "n1":
        hosts.sh(node, f"systemctl start {' '.join(unit for each in applications for unit in each.units)}")
    hosts.sh(node, "sync -f /etc")
