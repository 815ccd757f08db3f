"""The package replaces 0.5.0 under a running site. Its keepers and its guard for Docker then miss their old files."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import rig_image
from application_machines import unpack
from applications.table import Application
from rig import NODES, Rig
from rig_faults import cut_power, other
from rig_stages import MARKS, booted, clustered, joined, machines, settle, user_mode_files
from test_docker import BOTH, DOCKER, assert_boots_without_the_shop, protected, serving, with_shop

RELEASE = "b0a18f53"
pytestmark = [pytest.mark.extended, pytest.mark.needs(f"commit:{RELEASE}"), *MARKS]

MODULES = "/usr/lib/vigil/lib/python3*/site-packages"
PAGES = """set -e
mkdir /srv/pages
printf '[Service]\\nExecStart=/bin/sleep 9d\\n' > /etc/systemd/system/pages.service
systemctl daemon-reload
"""
PROCESSES = "pgrep -ox postgres; pgrep -f '^/bin/sleep 9d'; pgrep -f 'agents.*keepe[r]'; docker ps -q"
GUARD = """
from agents.engines import boot
from agents.engines.naming import Named
boot.guard("shop.service", [Named("docker", name=each) for each in %r], "")
"""
SQL = "cd / && runuser -u postgres -- psql -Atc"


def earlier_package() -> Path:
    """Return the package of the release. It is kept for the next run."""
    package = rig_image.CACHE / f"vigil-{RELEASE}.deb"
    if not package.exists():
        with tempfile.TemporaryDirectory() as folder:
            build = f'cd "$1" && git -C "$0" archive {RELEASE} | tar -x && install/deb/build && mv dist/*.deb "$2"'
            rig_image.call(
                "sh", "-c", build, rig_image.PROJECT, folder, package, BUILD_PYTHON=sys.executable, SITE="no"
            )
    return package


def with_servers(rig: Rig) -> None:
    unpack(rig, [DOCKER, Application("tools", "busybox-static nftables postgresql-15", "", {})])


def with_the_release(rig: Rig) -> None:
    rig.install(earlier_package(), "/root/earlier.deb")
    rig.install(next(rig.image.glob("source/dist/vigil_*.deb")), "/root/present.deb")
    rig.each("dpkg -i /root/earlier.deb")


def with_data(rig: Rig) -> None:
    rig.each(PAGES)
    rig.run("n1", "systemctl start pages && echo first > /srv/pages/first")
    rig.run("n1", "crm --force protect pages --ip 10.77.0.101 --folder /srv/pages")
    rig.run("n1", "crm --force script run postgresql ip=10.77.0.102")
    settle(rig)


@pytest.fixture
def rig() -> Iterator[Rig]:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    stages = (with_servers, booted, with_the_release, with_shop, clustered, protected, with_data)
    with machines(*stages, user_mode=True) as made:
        yield made


def holder(rig: Rig, address: str) -> str:
    (node,) = (each for each in rig.running() if address in rig.run(each, "ip -o address"))
    return node


def assert_mirrored(rig: Rig, name: str) -> None:
    """The file is large, so that rsync carries it."""
    home = holder(rig, "10.77.0.101")
    sums = rig.run(home, f"head -c 3000000 /dev/urandom > /srv/pages/{name} && md5sum /srv/pages/{name}")
    rig.wait(other(home), f"echo '{sums.strip()}' | md5sum -c")


def test_nothing_restarts_and_the_old_keepers_and_the_guard_go_on(rig: Rig) -> None:
    home, primary = serving(rig), holder(rig, "10.77.0.102")
    assert_mirrored(rig, "before")
    rig.run(primary, f"{SQL} 'create table orders as select 1'")
    rig.run("n1", "crm --force maintenance on")
    # The guard is on the disk during the start of a unit.
    rig.run(home, "/usr/lib/vigil/bin/python3 -", GUARD % BOTH)
    guard = rig.run(home, "cat /etc/systemd/system/vigil-disarm-shop.service")
    assert "import agents.engines.boot" in guard
    before = rig.each(PROCESSES)

    for node in NODES:
        rig.run(node, "dpkg -i /root/present.deb && sync")
        joined(rig)
        rig.run(node, f"cd {MODULES} && test ! -e agents/engines -a ! -e agents/folders/keeper.py -a ! -e crm/verbs")
    rig.run("n1", "crm maintenance off")
    settle(rig)
    rig.run("n1", "crm --force cluster rotate-key")  # The keepers of the folder then start `crm.credentials`.
    assert_mirrored(rig, "after")
    rig.run(primary, f"{SQL} 'insert into orders values (2)'")
    assert rig.each(PROCESSES) == before
    assert "older than its package" in rig.attempt("n1", "crm status").stdout
    assert not rig.fencings()

    # A probe of the new daemon may have removed the guard, so this puts it back as the release has written it.
    unit = "/etc/systemd/system/vigil-disarm-shop.service"
    rig.run("n1", "crm --force resource maintenance shop on")
    rig.run(home, f"cat > {unit} && ln -sf {unit} /etc/systemd/system/docker.service.wants/", guard)
    rig.run(home, f"docker update --restart always {' '.join(BOTH)} && sync")
    cut_power(rig, home)
    rig.run(other(home), "crm --force resource maintenance shop off")
    assert serving(rig) == other(home)
    assert_boots_without_the_shop(rig, home)
    rig.run(home, f"test ! -e {unit}")
    rig.wait(holder(rig, "10.77.0.102"), f"{SQL} 'select count(*) from orders' | grep -x 2")
