"""`sudo make install` in a fresh clone of HEAD, on servers that have no compiler and no Python."""

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from debian_package import ROOT
from plain_servers import ADDRESSES, LIMIT_S, ROOTS, apt, found_cluster, is_member, online, single
from systemd_lan import Server, lan
from test_pacemakers_place import shell, typed
from test_packages import let_join, protect_and_cut_the_power, written

pytestmark = [
    pytest.mark.extended,
    pytest.mark.needs("systemd", "commit:HEAD", str(ROOTS[12]), str(ROOTS[13])),
    pytest.mark.timeout(3600),
]

CLONE = "/home/carol/vigil"
ON_FIRST, ON_SECOND = re.findall(r"(?m)^    (sudo .*)", (ROOT / "README.md").read_text("utf-8").split("## Install")[1])
OF_THE_HOST = ("/etc/pip.conf", "/usr/local/share/ca-certificates")
"""The settings with which this host reaches PyPI and conda-forge."""
MOCK = """\
Name: mock-system
Version: 1
Release: 1
Summary: Has the names that the build and the package ask for
License: none
Provides: python3 gcc glibc-static glibc-devel-static rpm-build ca-certificates findutils gzip tar
Provides: /bin/sh /usr/sbin/useradd iproute libstdc++.so.6()(64bit) libpam.so.0()(64bit) libc.so.6(GLIBC_2.26)(64bit)
%description
%files
"""
REPOSITORY = "[mock]\nname=mock\nbaseurl=file:///root/rpmbuild/RPMS\ngpgcheck=0\nenabled=1\n"


def prepare(server: Server) -> None:
    """Let apt leave out recommended packages. The fence agents alone would take longer than the build."""
    server.write("/etc/apt/apt.conf.d/90small", 'APT::Install-Recommends "false";\nAcquire::Languages "none";\n')
    server.write("/etc/hosts", "127.0.0.1 localhost\n")  # Debian's installer writes it, and no package does.
    apt(server, "install systemd-sysv")  # Without /sbin/init, packages do not start their services.


def clone(server: Server) -> None:
    """Give a user with sudo a clone."""
    for name in filter(lambda each: Path(each).exists(), OF_THE_HOST):
        subprocess.run(["cp", "-r", "--parents", name, server.path("/")], check=True)
    apt(server, "install sudo make git ca-certificates passwd")
    typed(server, "update-ca-certificates")  # The package may have been there before.
    server.write("/etc/sudoers.d/carol", "carol ALL=NOPASSWD: ALL\n", 0o440)
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["git", "clone", "--quiet", "--depth=1", ROOT.as_uri(), folder], check=True)
        shutil.copytree(folder, server.path(CLONE), symlinks=True)
    typed(server, f"useradd carol; chown -R carol: {Path(CLONE).parent}")


def as_carol(line: str) -> str:
    return f"cd {CLONE}; runuser -u carol -- {line}"


@pytest.mark.parametrize("release", [12, 13])
def test_a_fresh_clone_leads_to_the_web_page_of_the_tutorial(release: int, tmp_path: Path) -> None:
    with lan(tmp_path, ADDRESSES, ROOTS[release], lasting=True) as (servers, router):
        alpha, beta = servers["alpha"], servers["beta"]
        prepare(alpha)
        clone(alpha)
        assert shell(alpha, "command -v gcc || command -v python3").stdout == ""
        install_and_join(alpha, beta)
        alpha.write(f"{CLONE}/install/dist", "#!/bin/sh\nexit 1\n", 0o755)
        assert "the build has failed" in online(alpha, f"{as_carol(ON_FIRST)} 2>&1 || true")
        assert alpha.online() == set(ADDRESSES)
        protect_and_cut_the_power(alpha, beta, router, tmp_path)
        assert "no other node is online" in shell(alpha, as_carol(ON_FIRST)).stderr


def install_and_join(alpha: Server, beta: Server) -> None:
    """Follow the steps 1 and 2 of the tutorial. alpha has the clone."""
    application, install, on_beta = written(1)
    assert f"sudo {install}" == ON_FIRST and on_beta.startswith(ON_SECOND.removeprefix("sudo "))
    assert "sudo make install" in shell(alpha, as_carol(install)).stderr
    online(alpha, application)
    said = online(alpha, as_carol(ON_FIRST))
    assert ON_SECOND.removeprefix("sudo ") in said
    assert typed(alpha, f"find {CLONE} ! -user carol") == ""
    assert typed(alpha, as_carol("git status --short --ignored")) == "!! dist/\n"
    typed(alpha, f"cd {CLONE}/dist; sha256sum --check SHA256SUMS")

    (package,) = re.findall(r"Copy (\S+)", said)
    shutil.copy(alpha.path(f"{CLONE}/{package}"), beta.path("/root"))
    prepare(beta)
    online(beta, on_beta)
    alpha.type(written(2)[0])
    assert let_join(alpha, beta).returncode == 0
    alpha.wait(lambda: alpha.online() == beta.online() == set(ADDRESSES), "a node is missing", LIMIT_S)


def test_dnf_and_zypper_install_the_rpm_and_install_it_again(tmp_path: Path) -> None:
    """Debian has these programs, but no RPMs. So apt brings the real tools, and a mock package has their names."""
    with single(tmp_path, ROOTS[13]) as server:
        prepare(server)
        clone(server)
        apt(server, "install dnf zypper rpm createrepo-c python3-venv gcc libc6-dev")
        server.write("/root/mock.spec", MOCK)
        for folder in ("/etc/yum.repos.d", "/etc/zypp/repos.d"):
            server.write(f"{folder}/mock.repo", REPOSITORY)
        server.write("/etc/dnf/vars/releasever", "13\n")
        typed(server, "rpmbuild -bb --quiet mock.spec; createrepo_c rpmbuild/RPMS; rm /etc/debian_version")

        assert "    dnf install -y ./vigil-" in online(server, as_carol(ON_FIRST))
        found_cluster(server)
        server.write(f"{CLONE}/install/dist", "#!/bin/sh\n", 0o755)  # One build is enough.
        is_installed_again(server, "dnf")

        typed(server, "rm $(command -v dnf); systemctl stop vigild; rpm -e vigil mock-system")
        assert "    zypper " in online(server, as_carol(ON_FIRST))
        typed(server, "systemctl start vigild")
        is_installed_again(server, "zypper")

        server.write(f"{CLONE}/install/dist", "#!/bin/sh\nexit 1\n", 0o755)
        assert "Vigil was not installed" in shell(server, as_carol(ON_FIRST)).stderr
        typed(server, "rm $(command -v zypper)")
        assert "none of apt, dnf and zypper" in shell(server, as_carol(ON_FIRST)).stderr
        is_member(server)


def is_installed_again(server: Server, manager: str) -> None:
    """Expect that a repeated command replaces the same version, and that the node joins again."""
    is_member(server)
    before = typed(server, "systemctl show -P MainPID vigild")
    assert f"    {manager} " in online(server, as_carol(ON_FIRST))
    is_member(server)
    assert typed(server, "systemctl show -P MainPID vigild") != before
