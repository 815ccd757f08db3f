"""Makes one used server and an empty one. Both have a source of packages in the lab's folder, and no other.

The host only downloads the packages. `python -m applications.bare PACKAGE...` keeps such a lab for trials by hand.
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from conftest import make_labs
from hosting.hosts import Hosts

from applications.packages import settings
from crm.shell.lab.layout import Timers

NEEDS = ("root", "namespaces", "systemd", "loop devices", "rsync", "apt-get", "dpkg-scanpackages")
CACHE = Path(os.environ.get("VIGIL_PACKAGE_CACHE", f"{tempfile.gettempdir()}/vigil-packages"))
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends -o Dpkg::Use-Pty=0"
_RETRY = "-oAcquire::Retries=3"
_TIMERS = Timers(keepalive_ms=1000, warntime_ms=6000, deadtime_ms=10_000, initdead_ms=30_000)


def offer(hosts: Hosts, packages: Sequence[str] = ()) -> None:
    """Add packages to the lab's source, with all that they need. A test may also put its own into `source_of`."""
    source = source_of(hosts)
    source.mkdir(exist_ok=True)
    if packages:
        (CACHE / "partial").mkdir(parents=True, exist_ok=True)
        options = (f"-oDir::Cache::archives={CACHE}", "-oDebug::NoLocking=1", "-oAPT::Sandbox::User=root", _RETRY)
        download = ("apt-get", "install", "-qq", "--no-install-recommends", "--download-only", "--reinstall")
        subprocess.run([*download, *options, *packages], check=True)
        subprocess.run(["cp", "--update", *CACHE.glob("*.deb"), source], check=True)
    with (source / "Packages").open("wb") as index:
        scan = ["dpkg-scanpackages", "--multiversion", "--hash", "sha256", "."]
        subprocess.run(scan, cwd=source, stdout=index, stderr=subprocess.DEVNULL, check=True)


def source_of(hosts: Hosts) -> Path:
    return hosts.lab.shared / "source"


def install(hosts: Hosts, packages: str, node: str = "n1") -> None:
    """Install as an administrator would, but start nothing before it has its settings."""
    forbid = "printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d"
    hosts.sh(node, f"apt-get update -qq; {forbid}; {INSTALL} {packages} > /dev/null; rm /usr/sbin/policy-rc.d")


@contextmanager
def servers(packages: Sequence[str] = (), **options: object) -> Iterator[Hosts]:
    """Yield a cluster with fencing, whose nodes can install these packages. Neither has them."""
    with make_labs() as make:
        made = make("bare", **{"systemd": True, "forgetting_disks": True, "timers": _TIMERS, **options}, kind=Hosts)
        assert isinstance(made, Hosts)
        lab = made.lab
        offer(made, packages)
        made.everywhere(settings("bare"))
        made.wait_formed()
        made.configure(
            "property stonith-enabled=true stonith-action=off\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="{" ".join(lab.nodes)}"\n'
        )
        made.wait_idle("n1")
        yield made


if __name__ == "__main__":
    with servers([each for each in sys.argv[1:] if each != "--docker"], docker="--docker" in sys.argv) as kept:
        sys.stdout.write(f"The lab is in {kept.lab.folder}. It ends with the standard input.\n")
        sys.stdout.flush()
        sys.stdin.read()
