"""The tarball, pipx and the RPM give a machine what the .deb gives it."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from debian_package import FETCHED_PYTHON, ROOT, fetch_python
from plain_servers import (
    MARKS,
    ROOTS,
    apt,
    found_cluster,
    give,
    guides_work,
    is_member,
    leftovers,
    pair,
    single,
    slowly,
)
from systemd_lan import Server
from test_pacemakers_place import other_daemons_follow_the_package, shell, typed

pytestmark = [pytest.mark.extended, *MARKS]

PID = "systemctl show -P MainPID vigild"
PING = "/usr/lib/ocf/resource.d/pacemaker/ping"
STAND_IN = f"""\
Name: pacemaker-cli
Version: 2.1.7
Release: 1
Summary: Has two paths of the real package
License: none
%description
%install
install -D /bin/true %{{buildroot}}/usr/sbin/cibadmin
install -D /bin/true %{{buildroot}}{PING}
%files
/usr/sbin/cibadmin
{PING}
"""


def missing_of_the_deb(server: Server, dist: Path) -> list[str]:
    """Return the paths of the .deb that a server lacks, apart from the Python environment and /usr/share/doc."""
    listed = subprocess.check_output(
        "dpkg-deb --fsys-tarfile vigil_*_amd64.deb | tar -t", shell=True, cwd=dist, text=True
    )
    paths = [line[1:] for line in listed.splitlines() if not line.startswith(("./usr/lib/vigil/", "./usr/share/doc/"))]
    return typed(server, f"for path in {' '.join(paths)}; do [ -e $path ] || echo $path; done").split()


def test_each_file_has_its_checksum_and_each_part_its_licence(dist: Path) -> None:
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=dist, text=True)
    assert {line.removesuffix(": OK") for line in checked.splitlines()} == {file.name for file in dist.glob("vigil*")}
    (parts,) = dist.glob("*-amd64.parts.tsv")
    licences = {row.split("\t")[0]: row.split("\t")[2] for row in parts.read_text().splitlines()}
    assert licences.keys() > {"python", "openssl", "lxml", "glibc"} and all(licences.values())


def test_the_package_has_the_manual(dist: Path, tmp_path: Path) -> None:
    subprocess.run(["dpkg-deb", "--extract", *dist.glob("vigil_*_arm64.deb"), tmp_path], check=True)
    assert "Vigil" in (tmp_path / "usr/share/doc/vigil/html/index.html").read_text("utf-8")


def test_the_tarball_is_installed_upgraded_and_removed(dist: Path, tmp_path: Path) -> None:
    with single(tmp_path, ROOTS[11]) as server:
        give(server, dist, "*-amd64.tar.gz", "vigil.tar.gz")
        typed(server, "umask 077; tar -xf vigil.tar.gz; vigil-*/install")
        assert missing_of_the_deb(server, dist) == []
        found_cluster(server)
        guides_work(server)

        assert typed(server, "PYTHONHOME=/opt/other crm_node -n") == typed(server, "crm_node -n")
        before = typed(server, f"{PID} vigil-console")
        assert shell(server, "crm cluster install").stderr == ""
        assert typed(server, f"{PID} vigil-console") == before
        typed(server, "vigil-*/install")
        is_member(server)
        assert not {"0", *before.split()} & set(typed(server, f"{PID} vigil-console").split())

        assert "crm cluster stop" in shell(server, "crm cluster install --remove").stderr
        typed(server, "systemctl stop vigild; crm cluster install --remove; rm -r /usr/lib/vigil")
        assert leftovers(server) == []
        assert server.path("/etc/vigil/vigil.toml").exists()


def test_pipx_gets_the_units_and_the_package_takes_its_place(dist: Path, tmp_path: Path) -> None:
    wheel = [sys.executable, "-m", "pip", "wheel", "--quiet", "-c", "constraints.txt", "-w", tmp_path / "wheels"]
    subprocess.run([*wheel, ".", "pip", "pipx"], cwd=ROOT, check=True)
    with single(tmp_path, ROOTS[12]) as server:
        shutil.copytree(tmp_path / "wheels", server.path("/root/wheels"))
        fetch_python(server.path("/"))
        offline = "PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels"
        slowly(server, f"{FETCHED_PYTHON} -m venv /opt/tools; {offline} /opt/tools/bin/pip install pipx")
        slowly(server, f"{offline} PIPX_HOME=/opt/pipx /opt/tools/bin/pipx install wheels/vigil-*.whl")
        typed(server, ".local/bin/crm cluster init --name shop --node alpha=10.0.0.1")  # It writes a unit of its own.
        assert "crm cluster restart" in shell(server, ".local/bin/crm cluster install").stderr
        assert missing_of_the_deb(server, dist) == []
        assert typed(server, "systemctl is-enabled vigild") == "enabled\n"
        typed(server, "systemctl restart vigild")
        is_member(server)
        guides_work(server)

        give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
        typed(server, "dpkg -i vigil.deb")
        is_member(server)
        programs = typed(server, f"readlink -f /usr/bin/crm /proc/$({PID})/exe").split()
        assert set(map(os.path.dirname, programs)) == {"/usr/lib/vigil/bin"}
        assert "the package vigil owns" in shell(server, ".local/bin/crm cluster install").stderr


def test_the_rpm_upgrades_the_earlier_one_and_keeps_pacemakers_agents(
    dist: Path, earlier: Path, tmp_path: Path
) -> None:
    """Only a system of RPMs could resolve the dependencies. Debian's files of PAM have the names of SUSE's."""
    (tmp_path / "cli.spec").write_text(STAND_IN)
    subprocess.run(["rpmbuild", "-bb", "--quiet", "--define", f"_topdir {tmp_path}", tmp_path / "cli.spec"], check=True)
    with single(tmp_path, ROOTS[12]) as server:
        apt(server, "install python3 rpm")
        give(server, tmp_path, "RPMS/*/*.rpm", "cli.rpm")
        give(server, earlier, "vigil-0*.rpm", "earlier.rpm")
        give(server, dist, "vigil-[0-9]*.x86_64.rpm", "vigil.rpm")
        give(server, dist, "vigil-pacemaker-*.x86_64.rpm", "place.rpm")
        assert "python" not in typed(server, "rpm -qp --requires vigil.rpm")
        typed(server, "rm /etc/debian_version; rpm -i --nodeps earlier.rpm cli.rpm")
        found_cluster(server)
        assert "failed" not in typed(server, "rpm -U --nodeps vigil.rpm 2>&1")
        is_member(server)
        assert missing_of_the_deb(server, dist) == []
        guides_work(server)

        assert "pacemaker-cli" not in shell(server, "rpm -i --test place.rpm").stderr
        typed(server, f"rpm -i --nodeps place.rpm; {PING}; rpm --reinstall --nodeps cli.rpm")
        assert "<cib" in typed(server, "/usr/sbin/cibadmin -Q")
        typed(server, "systemctl stop vigild vigil-arbiter; rm -r /var/lib/vigil-arbiter")
        other_daemons_follow_the_package(server, "rpm --reinstall --nodeps vigil.rpm", "rpm -e vigil vigil-pacemaker")
        assert leftovers(server) == []
        typed(server, "rpm --verify --nodeps pacemaker-cli")


def test_rpm_and_tarball_do_not_stop_the_services_of_the_only_running_node(dist: Path, tmp_path: Path) -> None:
    with pair(tmp_path, ROOTS[12]) as both:
        apt(both.alpha, "install rpm")
        give(both.alpha, dist, "vigil-[0-9]*.x86_64.rpm", "vigil.rpm")
        give(both.beta, dist, "*-amd64.tar.gz", "vigil.tar.gz")
        typed(both.alpha, "rpm -i --nodeps vigil.rpm")
        typed(both.beta, "tar -xf vigil.tar.gz; vigil-*/install")
        both.form()
        for last, other, upgrade in (
            (both.alpha, both.beta, "rpm --reinstall --nodeps vigil.rpm"),
            (both.beta, both.alpha, "vigil-*/install"),
        ):
            typed(other, "crm --force cluster stop")
            before = typed(last, f"crm cluster wait; {PID}")
            refused = shell(last, upgrade)
            assert refused.returncode != 0 and "no other node is online" in refused.stderr
            assert typed(last, f"crm cluster wait; {PID}") == before
            typed(other, "crm cluster start")
            both.together()
