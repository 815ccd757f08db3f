"""A copy that was set back to a snapshot neither serves nor replaces a newer one, and a reboot costs no new copy.

Each snapshot is one second old. That is younger than the position which the nodes note on their disks.
"""

import time
from collections.abc import Iterator

import pytest
import recording
from data_faults import folders, snapshots
from data_faults.services import SERVICES, sh
from data_faults.site import Site, built
from data_faults.trial import Recovery
from test_data_faults import survives

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("root", "namespaces", "nft")]

STORIES = [
    "snapshot-data:0 wait:1 roll-back:0",
    "snapshot:1 wait:1 roll-back:1 crash:0 wait:3",
    "snapshot:0 wait:1 roll-back-stopped:0",
    "snapshot-data:0 wait:1 roll-back-stopped:0",
    "snapshot-data:1 wait:1 roll-back-stopped:1",
    "snapshot:1 wait:1 roll-back-cut:1",
]
PRIMARY_AFTER_A_POWER_CUT = "snapshot:0 wait:1 roll-back-cut:0"
REBOOTS = "stop-all recovered power-cut"


class Database:
    def test_reboots_cost_no_new_copy(self, site: Site) -> None:
        def copies() -> list[str]:
            count = f"sync -f /var/log; cat {site.service.logs} | grep -c 'vigil: copying has' || true"
            return [sh(site.lab, node, count) for node in site.nodes]

        Recovery(site).primary()
        before = copies()
        survives(site, REBOOTS)
        assert copies() == before

    @pytest.mark.parametrize("steps", STORIES)
    def test_no_row_is_lost(self, site: Site, steps: str) -> None:
        survives(site, steps)


@pytest.mark.needs("/usr/lib/postgresql")
class TestPostgresql(Database):
    @pytest.fixture(scope="class")
    @staticmethod
    def site() -> Iterator[Site]:
        with built(SERVICES["postgresql"]) as made:
            yield made

    def test_the_standby_serves_after_a_power_cut(self, site: Site) -> None:
        survives(site, PRIMARY_AFTER_A_POWER_CUT)

    def test_a_preference_does_not_promote_a_standby_that_was_set_back(self, site: Site) -> None:
        primary = Recovery(site).primary()
        standby = site.lab.other(primary)
        sh(site.lab, primary, "crm --force --wait configure property maintenance-mode=true")
        site.lab.configure(f"location best db-copies role=Promoted 5000: {standby}")
        snapshots.take(site, standby)
        since = time.time()
        site.lab.wait(lambda: primary in site.clients.served(since), "no write follows the snapshot")
        site.power_cut()
        snapshots.put_back(site, standby, only_data=True)
        site.heal()
        site.lab.wait_formed()
        sh(site.lab, primary, "crm --force --accept replica-behind configure property maintenance-mode=false")
        survives(site, "recovered")
        sh(site.lab, primary, "crm --force configure delete best")


@pytest.mark.needs("mariadbd", "mariadb-backup")
class TestMariadb(Database):
    @pytest.fixture(scope="class")
    @staticmethod
    def site() -> Iterator[Site]:
        with built(SERVICES["mariadb"]) as made:
            yield made

    def test_a_person_chooses_after_a_power_cut(self, site: Site) -> None:
        """The standby's relay log was not flushed, so it cannot prove that it has all."""
        primary = Recovery(site).primary()
        standby = site.lab.other(primary)
        snapshots.take(site, primary)
        since = time.time()
        site.lab.wait(lambda: primary in site.clients.served(since), "no write follows the snapshot")
        with site.clients.resting():

            def has_arrived() -> bool:
                with site.clients.connection(standby) as database:
                    return not recording.lost(site.clients.writes[:], database.stored() | site.missed)

            site.lab.wait(has_arrived, "the standby lacks the last row")
            sh(site.lab, standby, "mariadb -e 'FLUSH LOCAL LOGS'; sync -f /var/lib/mysql")
            site.power_cut()
        snapshots.put_back(site, primary, only_data=False)
        site.heal()
        site.lab.wait(lambda: f"{primary} lacks rows" in site.run(standby, "crm", "status").stdout, "it is not old")
        sh(site.lab, standby, f"crm --force database restore db {standby}")
        survives(site, "recovered")


@pytest.mark.needs("rsync")
class TestFolders:
    @pytest.fixture(scope="class")
    @staticmethod
    def site() -> Iterator[Site]:
        with built(folders.SERVICE) as made:
            yield made

    def test_reboots_cost_no_new_copy(self, site: Site) -> None:
        def stamps() -> list[str]:
            return [sh(site.lab, node, f"sync -f /srv; stat -c %z {folders.LOGS}/session") for node in site.nodes]

        Recovery(site).primary()
        before = stamps()
        survives(site, "stop-all", folders.FolderTrial)
        assert stamps() == before

    @pytest.mark.parametrize("steps", [*STORIES, PRIMARY_AFTER_A_POWER_CUT])
    def test_no_older_copy_serves(self, site: Site, steps: str) -> None:
        survives(site, steps, folders.FolderTrial)
