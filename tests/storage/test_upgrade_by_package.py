"""The package replaces 0.6.0 under a running site with a volume, a mirrored folder, PostgreSQL and a Compose project.

No client loses a write, and open alerts stay open. The old keepers and the guard for Docker go on with the new files.
"""

import json
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import compose_shop
import pytest
import recording
import rig_image
import volume_service
from application_machines import unpack
from applications.table import Application
from data_faults import stores
from rig import NODES, Rig, until
from rig_alerts import alerted
from rig_client import Client, recorded
from rig_faults import cut_power, other
from rig_stages import MARKS, booted, clustered, joined, machines, settle, user_mode_files
from test_docker import BOTH, DOCKER, assert_boots_without_the_shop, protected, serving, with_shop

RELEASE = "ac50b573"
pytestmark = [pytest.mark.extended, pytest.mark.needs(f"commit:{RELEASE}"), *MARKS]

PAGES = """set -e
mkdir /srv/pages
printf '[Service]\\nExecStart=/bin/sleep 9d\\n' > /etc/systemd/system/pages.service
systemctl daemon-reload
"""
PROCESSES = "pgrep -ox postgres; pgrep -f '^/bin/sleep 9d'; pgrep -f 'agents.*keepe[r]'; docker ps -q"
GUARD = """
from agents.runner.containers import boot_guard
from agents.runner.containers.container_names import Named
boot_guard.guard("shop.service", [Named("docker", name=each) for each in %r], "")
"""
GUARD_MODULE = "agents.runner.containers.boot_guard"
SHOP = "10.77.0.103"
SQL = "cd / && runuser -u postgres -- psql -Atc"
SAFE = (["current"] * 3 + ["follows"], ["current"] * 4)
"""The progress of the copies. Only the mirror is asynchronous."""
NOTES = "/srv/notes/notes.log"
SITE = f"""set -e
mkdir /srv/notes
printf '[Service]\\nExecStart=/usr/sbin/rows {NOTES} 7002\\n' > /etc/systemd/system/notes.service
printf '[Service]\\nType=oneshot\\nRemainAfterExit=yes\\nExecStart=test -e /etc/repaired\\n' > /etc/systemd/system/report.service
echo host all {stores.USER} samenet scram-sha-256 >> /etc/postgresql/15/main/pg_hba.conf
systemctl daemon-reload
"""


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
    # One of 0.5.0 can still be there, too. It differs in its module.
    unit = "/etc/systemd/system/vigil-disarm-shop.service"
    rig.run(home, f"sed -i 's/{GUARD_MODULE}/agents.engines.boot/' {unit} && grep agents.engines.boot {unit}")
    # A probe of the new daemon may remove the guard, but not one under another name.
    rig.run(home, f"cp {unit} {(copy := unit.replace('shop', 'copy'))}")
    before = rig.each(PROCESSES)

    for node in NODES:
        rig.run(node, "dpkg -i /root/present.deb && sync")
        joined(rig)
    guard = rig.run(home, f"cat {copy} && rm {copy}")
    assert GUARD_MODULE in guard
    rig.run("n1", "crm maintenance off")
    settle(rig)
    rig.run("n1", "crm --force cluster rotate-key")  # The keepers of the folder then start `crm.config.credentials`.
    assert_mirrored(rig, "after")
    rig.run(primary, f"{SQL} 'insert into orders values (2)'")
    assert rig.each(PROCESSES) == before
    assert "older than its package" in rig.attempt("n1", "crm status").stdout
    assert not rig.fencings()

    # The guard comes back as the installation has left it.
    rig.run("n1", "crm --force resource maintenance shop on")
    rig.run(home, f"cat > {unit} && ln -sf {unit} /etc/systemd/system/docker.service.wants/", guard)
    rig.run(home, f"docker update --restart always {' '.join(BOTH)} && sync")
    cut_power(rig, home)
    rig.run(other(home), "crm --force resource maintenance shop off")
    assert serving(rig) == other(home)
    assert_boots_without_the_shop(rig, home)
    rig.run(home, f"test ! -e {unit}")
    rig.wait(holder(rig, "10.77.0.102"), f"{SQL} 'select count(*) from orders' | grep -x 2")


def with_docker_and_postgresql(rig: Rig) -> None:
    unpack(rig, [Application("tools", "docker.io containerd busybox-static nftables postgresql-15", "", {})])


def with_project(rig: Rig) -> None:
    compose_shop.with_shop(rig)
    rig.run("n1", f"crm --force protect --compose /srv/shop --ip {SHOP} --data-size 300M")
    settle(rig)


def with_three_stores(rig: Rig) -> None:
    """Protect a service with a volume, one with a mirrored folder, and PostgreSQL."""
    volume_service.protected(rig)
    rig.each(SITE)
    rig.run("n1", "systemctl start notes && crm --force protect notes --ip 10.77.0.101 --folder /srv/notes")
    rig.run("n1", "crm --force script run postgresql ip=10.77.0.102")
    settle(rig)
    user = f"create user {stores.USER} password '{stores.PASSWORD}'"
    table = f"create table writes (k text); grant insert on writes to {stores.USER}"
    rig.run(holder(rig, "10.77.0.102"), f'{SQL} "{user}; {table}"')


def await_spares(rig: Rig) -> None:
    """Wait as the release notes say: until each copy could take over."""

    def progress() -> list[str]:
        return [each["progress"] for each in json.loads(rig.attempt("n1", "crm status --json").stdout)["standbys"]]

    until(lambda: sorted(progress()) in SAFE, "all copies can take over", every_s=5)
    rig.wait("n1", "crm data status | grep -c 'spare  *has all data' | grep -x 2")
    settle(rig)


def with_moves(rig: Rig, observe: Callable[[str], None]) -> None:
    for node in (other(home := holder(rig, volume_service.ADDRESS)), home):
        # On a busy host, the daemons of these machines need longer than `crm cluster start` waits.
        rig.run(node, "crm --force cluster stop && dpkg -i /root/present.deb && systemctl start vigild")
        joined(rig)
        await_spares(rig)
        observe(f"after-{node}")


def in_maintenance(rig: Rig, observe: Callable[[str], None]) -> None:
    rig.run("n1", "crm --force maintenance on")
    for node in NODES:
        rig.run(node, "dpkg -i /root/present.deb")
        joined(rig)
        settle(rig)
    rig.run("n1", "crm maintenance off")
    for node in NODES:
        settle(rig)
        rig.run(node, "crm cluster renew-keepers")
    await_spares(rig)
    observe("after-both")


def await_alert(messages: list[dict[str, Any]], word: str) -> str:
    """Return the id of the finding whose message has this word."""
    return str(
        until(lambda: [each for each in messages if word in each["desc"]], f"an alert has {word}")[0]["findings"]
    )


def list_states(messages: list[dict[str, Any]], finding: str) -> list[str]:
    return [each["state"] for each in messages if finding in each["findings"].split()]


EXPOSED = ("traffic-readable", "open-to-everybody")
"""The findings of a database or a volume from 0.6.0."""


def is_judged(message: dict[str, Any], opened: list[str]) -> bool:
    """The alerts that the test has opened count, and all needless ones of the new release.

    A maintenance leaves the old keepers running, and on a slow host these machines really are held up.
    """
    is_due = message["code"] in ("older-keeper", "node-held-up", "check-overdue", *EXPOSED)
    return not set(opened).isdisjoint(message["findings"].split()) or not (is_due or message["version"] == "0.6.0")


def spoil(rig: Rig, messages: list[dict[str, Any]], name: str) -> str:
    """Give n2 a cron job that cannot reach the cluster. Return the id of that warning, when its alert has come."""
    rig.run("n2", f"echo '0 0 1 1 * root /opt/old/bin/crm_mon -1' > /etc/cron.d/{name}")
    rig.attempt("n2", "crm cluster health")  # It repeats the node's check at once.
    return await_alert(messages, f"/etc/cron.d/{name}")


@pytest.mark.needs("/usr/lib/postgresql/15/bin/postgres")
@pytest.mark.parametrize("upgrade", [with_moves, in_maintenance])
def test_no_write_is_lost_and_open_alerts_are_neither_resolved_nor_repeated(
    upgrade: Callable[[Rig, Callable[[str], None]], None],
) -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    stages = (
        *(with_docker_and_postgresql, booted, compose_shop.with_newer_docker, with_the_release, clustered),
        *(volume_service.installed, with_three_stores, with_project),
    )
    with machines(*stages, user_mode=True) as rig, alerted(rig) as messages, ExitStack() as clients:
        rows, notes = Client(rig), Client(rig, "10.77.0.101", 7002, NOTES)
        database = stores.Postgresql(lambda port: rig.connect("10.77.0.102", port, 10), "db")
        commits: list[recording.Write] = []
        for store, writes in ((rows, rows.writes), (notes, notes.writes), (database, commits)):
            clients.enter_context(recorded(store, writes))
        customer = clients.enter_context(compose_shop.shopping(rig))
        customer.address = SHOP
        await_spares(rig)
        rig.run("n1", "crm --force configure primitive report systemd:report op monitor interval=60s")
        opened = [await_alert(messages, "report")]

        def observe(moment: str) -> None:
            # A new warning takes longer than the end or the repetition of an alert. So these would have come by then.
            opened.append(spoil(rig, messages, moment))
            told = [(each["state"], each["findings"]) for each in messages if is_judged(each, opened)]
            assert told == [("problem", each) for each in opened], messages
            rows.server()
            notes.server()
            assert compose_shop.list_running(rig, customer.find_server()) == compose_shop.CONTAINERS
            before = len(commits)
            until(lambda: recording.acknowledged(commits[before:]), "PostgreSQL takes writes")
            so_far = list(commits)
            assert not recording.lost(so_far, rig.run(holder(rig, "10.77.0.102"), f"{SQL} 'table writes'").split())

        observe("before")
        upgrade(rig, observe)
        said = rig.attempt("n1", "crm status").stdout
        assert "Mixed versions" not in said and "older than its package" not in said, said
        assert not rig.fencings()
        volume_service.assert_whole(rig, rows.server())

        # The new release ends the alerts of the old one.
        rig.each("touch /etc/repaired && rm -f /etc/cron.d/{before,after-*}")
        rig.run("n2", "crm resource cleanup report; crm cluster health; true")
        until(lambda: all(len(list_states(messages, each)) > 1 for each in opened), "all alerts have ended")
        assert [list_states(messages, each) for each in opened] == [["problem", "resolved"]] * len(opened), messages
