"""Clusters from the self-contained .deb: on three releases of Debian, through upgrades, and on two processors."""

import subprocess
from pathlib import Path

import pytest
from plain_servers import (
    ADDRESSES,
    FENCING,
    LIMIT_S,
    MARKS,
    PYTHON,
    ROOTS,
    SERVICE,
    WEB,
    apt,
    give,
    guides_work,
    leftovers,
    pair,
    slowly,
)
from test_pacemakers_place import APT, shell, typed

pytestmark = [pytest.mark.extended, *MARKS]

AARCH64 = r":arm64:M:18:\xb7\x00::/opt/usr/bin/qemu-aarch64-static:"
"""Rule of binfmt_misc: the field e_machine of ELF is at offset 18."""
EMULATED = f"""#!/bin/sh
# Since Linux 6.7, a user namespace has its own table of binary formats. So the host's stays as it is.
[ "$1" = inside ] || exec unshare --map-root-user --mount "$0" inside "$@"
shift
mount -t binfmt_misc none /mnt && printf %s '{AARCH64}' > /mnt/register && exec "$@"
"""
LOAD_ALL = """
import importlib, pkgutil
for package in map(importlib.import_module, ("agents", "crm", "fencing", "messaging")):
    for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}.", onerror=importlib.import_module):
        if not found.name.endswith(".__main__"):
            print(importlib.import_module(found.name).__name__)
"""


@pytest.mark.parametrize("release", ROOTS)
def test_the_same_package_fails_over_without_a_python(release: int, dist: Path, tmp_path: Path) -> None:
    with pair(tmp_path, ROOTS[release]) as both:
        for server in (both.alpha, both.beta):
            give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
            apt(server, "install ./vigil.deb")
            assert shell(server, "command -v python3").stdout == ""
        both.form()
        both.fails_over()
        guides_work(both.alpha)
        assert "nothing to do" in typed(both.alpha, "crm cluster install")
        assert "the package vigil owns" in shell(both.alpha, "crm cluster install --remove").stderr
        both.alpha.write("/var/lib/pacemaker/lrm/secrets/shop/password", "sesame")
        typed(both.alpha, "dpkg --purge vigil")
        assert leftovers(both.alpha) == []
        assert not both.alpha.path("/var/lib/pacemaker/lrm/secrets").exists()


def test_the_oldest_system_loads_every_module_and_mirrors_a_folder(dist: Path, tmp_path: Path) -> None:
    with pair(tmp_path, ROOTS[min(ROOTS)]) as both:
        for server in (both.alpha, both.beta):
            give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
            apt(server, "install ./vigil.deb rsync")
        both.alpha.write("/root/load.py", LOAD_ALL)
        assert "agents.storage.mirror.ledger" in typed(both.alpha, f"{PYTHON} load.py").split()
        both.form()
        both.served_by("beta")
        typed(both.beta, "mkdir /srv/pages; echo first > /srv/pages/first")
        slowly(both.beta, "crm protect front --folder /srv/pages")
        typed(both.beta, "echo later > /srv/pages/later")
        both.alpha.wait(both.alpha.path("/srv/pages/later").exists, "the file does not arrive", LIMIT_S)
        both.fails_over()
        assert typed(both.alpha, "cat /srv/pages/first /srv/pages/later") == "first\nlater\n"


def test_the_earlier_package_is_upgraded_and_then_debian(dist: Path, earlier: Path, tmp_path: Path) -> None:
    with pair(tmp_path, ROOTS[12]) as both:
        alpha, beta = both.alpha, both.beta
        for server in (alpha, beta):
            give(server, earlier, "vigil_*.deb", "earlier.deb")
            give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
            apt(server, "install python3 ./earlier.deb")
        both.form(f"primitive person stonith:meatware params pcmk_host_list=alpha,beta\n{SERVICE}")  # It has no plugs.
        both.served_by("beta")
        for server in (beta, alpha):
            slowly(server, f"{APT} install ./vigil.deb")
            both.together()
            daemon = typed(server, "readlink /proc/$(systemctl show -P MainPID vigild)/exe")
            assert daemon.startswith("/usr/lib/vigil/bin/python3")
            assert not server.path("/usr/lib/vigil/lib/python3.11").exists()

        both.configure(FENCING)
        typed(alpha, "crm --force --wait configure delete person")
        typed(alpha, "crm --wait node standby beta")
        both.served_by("alpha")
        typed(beta, "sed -i s/bookworm/trixie/ /etc/apt/sources.list")
        apt(beta, "full-upgrade")
        assert typed(beta, "cat /etc/debian_version").startswith("13")
        assert typed(beta, "systemctl is-active vigild; systemctl is-enabled vigild") == "active\nenabled\n"
        typed(beta, "systemctl stop vigild")
        beta.cut_power()
        beta.boot()
        both.router.connect(beta, "beta", ADDRESSES["beta"])
        typed(beta, "systemctl start vigild")  # These machines boot only to basic.target.
        both.together()
        typed(beta, "crm node online beta")
        both.fails_over()


def test_an_arm64_node_takes_over_from_an_amd64_node(dist: Path, tmp_path: Path) -> None:
    """QEMU runs Vigil's programs. The kernel, systemd and the shell are those of amd64."""
    wanted = ("qemu-user-static", *(f"{name}-arm64-cross" for name in ("libc6", "libgcc-s1", "libstdc++6")))
    subprocess.run(["apt-get", "-qq", "download", *wanted], cwd=tmp_path, check=True)
    with pair(tmp_path, ROOTS[12]) as both:
        alpha, beta = both.alpha, both.beta
        for name in wanted:
            give(beta, tmp_path, f"{name}_*.deb", "part.deb")
            typed(beta, "dpkg-deb --extract part.deb /opt")
        libraries = "/opt/usr/aarch64-linux-gnu/lib"
        typed(beta, f"ln -s {libraries} /lib/aarch64-linux-gnu; ln -s {libraries}/ld-linux-aarch64.so.1 /lib")
        beta.write("/usr/bin/emulated", EMULATED, 0o755)
        start = "ExecStart=/usr/bin/emulated /usr/bin/vigild --config /etc/vigil/vigil.toml"
        beta.write("/etc/systemd/system/vigild.service.d/qemu.conf", f"[Service]\nExecStart=\n{start}\n")
        for server, architecture in ((alpha, "amd64"), (beta, "arm64")):
            give(server, dist, f"vigil_*_{architecture}.deb", "vigil.deb")
            typed(server, "dpkg -i --force-architecture --force-depends vigil.deb")
        ask = "import os, aiohttp, grpc; print(os.uname().machine)"
        assert typed(beta, f"emulated /usr/lib/vigil/bin/python3 -c '{ask}'") == "aarch64\n"
        # The user namespace may neither add an address nor open a raw socket. The tie-breaker then uses a ping socket.
        allow = ["nsenter", "--target", str(beta.pid), "--net", "sysctl", "-q", "net.ipv4.ping_group_range=0 0"]
        subprocess.run(allow, check=True)

        both.form(f"{FENCING}{WEB}location at-first web 1000: alpha\n", on_beta="emulated")
        both.served_by("alpha", ADDRESSES["alpha"])
        typed(alpha, "crm cluster wait --timeout 200")
        alpha.cut_power()
        both.served_by("beta", ADDRESSES["beta"])
        assert both.plugs.journal == ["off alpha"]
        assert "web" in typed(beta, "emulated crm status")
