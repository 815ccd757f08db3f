"""Services leave a node without its cable or its disk, unless all nodes have the fault."""

from collections.abc import Iterator

import pytest
from data_faults import folders, mariadb
from data_faults.services import SERVICES
from data_faults.site import Site, built
from data_faults.trial import Recovery, Trial
from test_data_faults import survives

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft")]

ON_THE_PRIMARY = [f"{fault}:0 left:0 crash:0" for fault in ("pull", "fail-disk", "lock-disk", "hang-disk")]
"""The power cut lets the node forget its fault, so that the next test does not count as flapping."""


def findings(site, node):
    return {each["code"]: each for each in site.status(node).get("findings", ())}


@pytest.mark.needs("/usr/lib/postgresql")
class TestPostgresql:
    @pytest.fixture(scope="class")
    @staticmethod
    def site() -> Iterator[Site]:
        with built(SERVICES["postgresql"], second_link=True) as made:
            yield made

    def test_a_pulled_cable_moves_the_database_and_the_old_primary_follows_over_the_second_link(self, site):
        lab, old = site.lab, Recovery(site).primary()
        new = lab.other(old)
        site.pull(old)
        lab.wait(lambda: lab.place("db-ip") == new, "the address stays behind the pulled cable")
        assert "eth0 has no carrier" in str(findings(site, new)["node-unfit"])
        assert "eth0 has no carrier" in lab.crm(new, "why", "db-copies", old).stdout

        def is_current():
            return [(each["node"], each["progress"]) for each in site.status(new)["standbys"]] == [(old, "current")]

        lab.wait(is_current, "the old primary does not follow")
        assert not lab.fenced_since(0)
        site.heal()
        assert Recovery(site).primary() == new
        site.crash(old)

    @pytest.mark.extended
    @pytest.mark.parametrize(
        "steps",
        [
            *ON_THE_PRIMARY,
            "pull:1 stays:15 crash:1",
            "fail-disk:1 served",
            "hang-disk:1 served",
            "pull:0 pull:1 stays:15 power-cut",
            "hang-disk:0 hang-disk:1 stays:60",
            "hang-disk:0 stays:30",
        ],
    )
    def test_no_write_is_lost_and_no_person_is_needed(self, site, steps):
        survives(site, steps)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("service", "kind"),
    [
        pytest.param(SERVICES["mariadb"], mariadb.MariadbTrial, id="mariadb", marks=pytest.mark.needs("mariadbd")),
        pytest.param(folders.SERVICE, folders.FolderTrial, id="folders", marks=pytest.mark.needs("rsync")),
    ],
)
def test_the_other_services_leave_too(service, kind: type[Trial]):
    with built(service, second_link=True) as site:
        for steps in ON_THE_PRIMARY:
            survives(site, steps, kind)
