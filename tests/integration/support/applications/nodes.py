"""Makes two nodes with the applications, as they are before `crm protect`. The host only downloads the packages."""

import pwd
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from conftest import make_labs
from hosting.hosts import Hosts

from applications import bare, page
from applications.packages import download, download_others, installation, settings
from applications.table import Application
from crm.shell.lab.layout import Timers

NEEDS = ("root", "namespaces", "systemd", "loop devices", "rsync", "sshd", "apt-get")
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
        # The nodes share the accounts that the host has already.
        for user in {each.user for each in applications if each.user} - {each.pw_name for each in pwd.getpwall()}:
            assert made.sh("n1", f"id -u {user}") != made.sh("n2", f"id -u {user}")
        made.wait_formed()
        made.configure(
            "property stonith-enabled=true stonith-action=off\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="n1 n2"\n'
        )
        made.wait_idle("n1")
        yield made


@contextmanager
def installed_on_one(applications: Sequence[Application]) -> Iterator[Hosts]:
    """Yield a cluster in which n2 has nothing of the applications, apart from what the host itself has installed."""
    packages = " ".join(each.packages for each in applications)
    with bare.servers(packages.split()) as made:
        download_others(applications, made.lab.shared)
        made.sh("n1", settings("node"))
        bare.install(made, packages)
        for each in applications:
            program = f"install {made.lab.shared}/{each.conda}/bin/{each.conda} /usr/local/bin" if each.conda else ""
            printed = page.commands(each.name, page.When.EACH_NODE)
            made.sh("n1", f"{program}\n{settings(each.service)}\n{printed}\n{each.more_settings}")
        units = " ".join(unit for each in applications for unit in each.units)
        made.sh("n1", f"systemctl daemon-reload; systemctl start {units}; sync -f /etc")
        yield made


def _install(hosts: Hosts, node: str, applications: Sequence[Application]) -> None:
    hosts.sh(node, f"{settings('node')}\n{settings('ssh')}\n{installation(applications, hosts.lab.shared)}")
    for each in applications:
        printed = page.commands(each.name, page.When.EACH_NODE) if each.is_on_page else ""
        hosts.sh(node, f"{settings(each.service)}\n{printed}\n{each.more_settings}")
    hosts.sh(node, "rm /usr/sbin/policy-rc.d; systemctl daemon-reload")
    if node == "n1":
        units = (unit for each in applications for unit in each.units)
        hosts.sh(node, f"systemctl start {' '.join(units)}")
    hosts.sh(node, "sync -f /etc")
