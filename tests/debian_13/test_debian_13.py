"""Debian 13, with Python 3.13, Pacemaker 3.0, pcs 0.12, crmsh 5 and resource-agents 4.16: `make test-debian-13`.

The packages for a system's Python are built inside the machine, which has no compiler.
"""

import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest
from debian_package import FETCHED_PYTHON, ROOT, built, fetch_python
from rig_image import sources
from systemd_lan import Server, lan
from test_pacemakers_place import (
    APT,
    CLIENTS,
    PLAIN_SHELL,
    other_daemons_follow_the_package,
    shell,
    there_and_back,
    typed,
)

SYSTEM = Path("/var/cache/vigil/debian-13")
pytestmark = [pytest.mark.extended, pytest.mark.needs("systemd", str(SYSTEM), "commit:HEAD"), pytest.mark.timeout(1800)]

BUILD = "cd source; SITE=no PIP_NO_INDEX=1 PIP_FIND_LINKS=/root/wheels BUILD_PYTHON=/root/tools/bin/python"
DESCRIBE_ALL = """
from agents.types import AgentId
from crm.admin.editing.catalogue import Installed
agents = Installed()
print(len([agents.describe(AgentId('ocf', each, name)) for each in agents.providers() for name in agents.types('ocf', each)]), 'agents')
"""
MORE = {
    "crm -w configure primitive ip IPaddr2 params ip=10.0.0.100 cidr_netmask=24 op monitor interval=10s": "",
    "vigil cluster wait; ip address": "10.0.0.100/24",
    "crm configure verify": "",
    "crm node show": "alpha",
    "crm node attribute alpha set rack 7; vigil node attribute alpha show rack": "7",
    "crm status": "IPaddr2",
    "crm ra info ocf:vigil:Template": "Parameters",
    "crm resource cleanup ip": "",
    "crm -w resource stop ip; crm configure delete ip; ip address | grep -c 10.0.0.100 || :": "0",
    "pcs property set stonith-enabled=false": "",
    "pcs resource create fs ocf:heartbeat:Filesystem device=tmpfs directory=/mnt fstype=tmpfs --wait=120; findmnt /mnt": "tmpfs",
    "pcs resource create s ocf:pacemaker:Stateful promotable --wait=120; pcs status wait 120; pcs status": "Promoted: [ alpha ]",
    "pcs resource create p ocf:pacemaker:ping host_list=10.0.0.254 dampen=0 clone --wait=120; attrd_updater -Q -n pingd": 'value="1"',
    "pcs constraint location fs prefers alpha=7; pcs constraint order p-clone then fs": "",
    "pcs constraint location fs rule score=5 'rack eq 7'; pcs constraint": "rack eq 7",
    "pcs resource meta fs priority=4; pcs resource defaults update migration-threshold=3; pcs config": "priority=4",
    "pcs resource restart fs; pcs status query resource fs is-state started": "True",
    "pcs stonith level add 1 alpha power; pcs tag create t fs": "",
    "pcs quorum status": "Quorate",
    "pcs resource disable --safe fs --wait=120; pcs resource delete fs s p; findmnt /mnt || echo gone": "gone",
    f'/usr/lib/vigil/bin/python3 -c "{DESCRIBE_ALL}"': " agents",
}


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the libraries. The machine has no network."""
    folder = tmp_path_factory.mktemp("wheels")
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
    wanted = [*project["project"]["dependencies"], *project["build-system"]["requires"]]
    wanted += [each for extra in ("aws", "hetzner") for each in project["project"]["optional-dependencies"][extra]]
    options = ["--only-binary=:all:", "-c", ROOT / "constraints.txt", "-d", folder]
    subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", *options, *wanted], check=True)
    return folder


@pytest.fixture
def server(tmp_path_factory: pytest.TempPathFactory, wheels: Path) -> Iterator[Server]:
    with lan(tmp_path_factory.mktemp("trixie"), {"alpha": "10.0.0.1"}, SYSTEM) as (servers, _):
        made = servers["alpha"]
        shutil.copytree(wheels, made.path("/root/wheels"))
        names = "\n".join(sources())
        made.run("sh", "-ec", 'mkdir /root/source; cd "$0"; xargs cp --parents -t /root/source', str(ROOT), input=names)
        yield made


def add_python(server: Server) -> None:
    fetch_python(server.path("/"))
    typed(server, f"{FETCHED_PYTHON} -m venv /root/tools")


def build(server: Server, line: str) -> None:
    """Run a line in the copy of the checkout. On a busy host it takes longer than `typed` waits."""
    subprocess.run(server.command(*PLAIN_SHELL, f"{BUILD} {line}"), check=True)


def test_vigil_takes_the_place_of_pacemaker_3(server: Server, tmp_path_factory: pytest.TempPathFactory) -> None:
    shutil.copy(built(tmp_path_factory), server.path("/root"))
    typed(server, "cp /opt/*.deb /root")
    there_and_back(server, CLIENTS | MORE)
    typed(server, f"dpkg --purge vigil; {APT} install ./vigil_*.deb ./vigil-pacemaker_*.deb")
    assert "Vigil" in typed(server, "/usr/sbin/pacemakerd --version")
    typed(server, f"{APT} purge vigil")
    assert typed(server, "find /usr/sbin /etc/systemd -name '*vigil*' -o -lname '*vigil*'") == ""


def test_the_deb_for_the_systems_python_needs_python_3_15(server: Server) -> None:
    assert "/usr/bin/python3 is Python 3.13" in shell(server, f"{BUILD} install/deb/build").stderr
    add_python(server)
    build(server, f"PACKAGE_PYTHON={FETCHED_PYTHON} install/deb/build")
    assert typed(server, "dpkg-deb --field source/dist/vigil_*.deb Depends").startswith("python3.15,")
    typed(server, "dpkg -i --ignore-depends=python3.15 source/dist/vigil_*.deb")
    assert "Remedy:" in typed(server, "vigil help no-quorum")


def test_rpm_builds_installs_upgrades_and_removes_the_packages(server: Server) -> None:
    """This shows that the spec and its scripts work. Only a system of RPMs could resolve the dependencies."""
    typed(server, f"{APT} remove pacemaker")
    add_python(server)
    defines = "--define \"checkout $PWD\" --define '_binary_payload w1.zstdio'"
    build(server, f"PACKAGE_PYTHON={FETCHED_PYTHON} rpmbuild -bb {defines} install/rpm/vigil.spec")
    both = "rpmbuild/RPMS/*/*.rpm"
    required = typed(server, f"rpm -qp --requires {both}").split()
    assert [each for each in required if "python" in each] == [FETCHED_PYTHON]
    assert "scriptlet failed" not in shell(server, f"rpm -i --nodeps {both}").stderr
    assert typed(server, "readlink -f /usr/lib/vigil/bin/python3") == f"{FETCHED_PYTHON}\n"
    assert "Vigil" in typed(server, "/usr/sbin/pacemakerd --version")
    other_daemons_follow_the_package(server, f"rpm --reinstall --nodeps {both}", "rpm -e vigil vigil-pacemaker")
