"""A short fixed sequence of `make data-faults`, and the proof that its checks find something."""

from collections.abc import Iterator

import pytest
from data_faults import folders
from data_faults.administrator import DATA
from data_faults.services import SERVICES, redis, sh
from data_faults.site import Site, built
from data_faults.trial import Check, Recovery, Trial

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]


POWER_CUTS = "crash:0 served power-cut"
"""The first cut asks the standby for all writes. The second one asks the disks, and the records of the failover."""
CANCEL = """cd /; sql() {{ runuser -u postgres -- psql -Atc "$1"; }}
sql 'CREATE TABLE only_here ()' &
until sql "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^CREATE' AND wait_event = 'SyncRep'" |
    grep -q t; do sleep 0.1; done
wait; timeout 120 sh -c 'until grep -q "has cancelled a commit" {}; do sleep 0.1; done'"""


def survives(site: Site, steps: str, kind: type[Trial] = Trial) -> None:
    result = kind(site, steps).run()
    assert not result.wrongs, "\n".join([*result.diary, *map(str, result.wrongs)])
    assert result.acknowledged


@pytest.mark.needs("/usr/lib/postgresql")
class TestPostgresql:
    @pytest.fixture(scope="class")
    @staticmethod
    def site() -> Iterator[Site]:
        with built(SERVICES["postgresql"]) as made:
            yield made

    @pytest.mark.workload("PostgreSQL")
    def test_power_cuts_lose_no_row(self, site: Site) -> None:
        survives(site, POWER_CUTS)

    @pytest.mark.extended
    def test_a_cancelled_commit_is_kept_after_a_power_cut(self) -> None:
        with built(SERVICES["postgresql"]) as site:
            lab, primary = site.lab, Recovery(site).primary()
            lab.crm(primary, "--force", "--wait", "resource", "param", "db", "set", "standby_timeout", "300s")
            primary = Recovery(site).primary()
            site.lag(lab.other(primary))
            assert "CREATE TABLE" in sh(lab, primary, CANCEL.format(site.service.logs))
            site.crash(primary)
            lab.wait(lambda: primary in lab.fenced_since(0), "the primary is not fenced")
            site.heal()
            lab.wait(lambda: "data-kept-aside" in str(site.status(lab.other(primary))), "no data are kept")
            # The keeper records the folder before it moves the data there.
            search = f"grep -rls only_here {DATA}.aside-*/pg_wal || true"
            lab.wait(lambda: "/pg_wal/" in sh(lab, primary, search), "the kept data lack the commit")

    @pytest.mark.extended
    @pytest.mark.parametrize(
        "steps",
        [
            "switchover:1",
            "rehearse cut:0 compare",
            "lag:1 noticed:1 rehearse crash:0 compare",
            "rehearse pause:0 compare power-cut boot:0",
        ],
    )
    def test_no_write_is_lost_and_no_person_is_needed(self, site: Site, steps: str) -> None:
        survives(site, steps)


@pytest.mark.workload("MariaDB")
@pytest.mark.needs("mariadbd", "mariadb-backup")
def test_power_cuts_lose_no_row_of_mariadb() -> None:
    with built(SERVICES["mariadb"]) as site:
        survives(site, POWER_CUTS)


@pytest.mark.workload("folders")
@pytest.mark.needs("rsync")
def test_power_cuts_lose_only_files_within_the_lag_and_these_are_kept() -> None:
    with built(folders.SERVICE) as site:
        survives(site, POWER_CUTS, folders.FolderTrial)


@pytest.mark.workload("Redis")
@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_the_loss_is_found_if_replication_is_asynchronous_and_lags() -> None:
    cache = SERVICES["redis"]._replace(set_up=lambda lab: redis(lab, "disposable=true"), synchronous=True)
    with built(cache) as site:
        result = Trial(site, "lag:1 noticed:1 rehearse crash:0 compare").run()
    assert [wrong.check for wrong in result.wrongs] == [Check.LOSS], "\n".join(result.diary)


@pytest.mark.extended
@pytest.mark.needs("rsync")
@pytest.mark.parametrize("steps", ["crash:0 served", "power-cut"])
def test_a_power_cut_leaves_no_torn_file_with_the_right_size_and_times(steps: str) -> None:
    file = f"{folders.LOGS}/counter"
    with built(folders.SERVICE) as site:
        lab, primary = site.lab, Recovery(site).primary()

        def arrives(node: str) -> None:
            lab.wait(lambda: site.run(node, "cat", file).stdout == "new\n", f"{node} lacks the new content")

        sh(lab, primary, f"echo old > {file}; sync {file}; echo new | dd of={file} conv=notrunc status=none")
        arrives(lab.other(primary))
        # The sync of another file takes the new times to the disk, but not content that is overwritten in place.
        sh(lab, primary, "touch /srv/other; sync /srv/other")
        survives(site, steps, folders.FolderTrial)
        arrives(primary)


@pytest.mark.extended
@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_redis_returns_after_a_power_cut_has_left_zeros_in_its_log() -> None:
    with built(SERVICES["redis"]) as site:
        Recovery(site).primary()
        for node in site.nodes:
            # The server must write nothing after the zeros.
            frozen = "kill -STOP $(cat /run/redis/redis-server.pid); cd /var/lib/redis/appendonlydir"
            sh(site.lab, node, f"{frozen}; truncate -s +500 $(ls -v *.incr.aof | tail -1); sync -f .")
        site.power_cut()
        site.heal()
        survives(site, "crash:0 served")
