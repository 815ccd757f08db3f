"""A short fixed sequence of `make data-faults`, and the proof that its checks find something."""

from collections.abc import Iterator

import pytest
from data_faults import folders
from data_faults.services import SERVICES
from data_faults.site import Site, built
from data_faults.trial import Check, Trial

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]


POWER_CUTS = "crash:0 served power-cut"
"""The first cut asks the standby for all writes. The second one asks the disks, and the records of the failover."""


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
    with built(SERVICES["redis"]._replace(synchronous=True)) as site:
        result = Trial(site, "lag:1 noticed:1 rehearse crash:0 compare").run()
    assert [wrong.check for wrong in result.wrongs] == [Check.LOSS], "\n".join(result.diary)
