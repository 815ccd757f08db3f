"""A PostgreSQL resource is removed, and a saved file brings it back."""

import pytest
from conftest import make_labs
from test_postgresql_agent import TABLE, Pair

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(900),
    pytest.mark.needs("root", "namespaces", "pg_ctlcluster"),
]


def test_untouched_copies_go_on_but_not_beside_one_that_has_served_by_hand() -> None:
    with make_labs() as make:
        pair = make("void", kind=Pair)
        assert isinstance(pair, Pair)
        pair.create("n1", TABLE)
        pair.create("n2")
        pair.begin("")
        pair.healed()
        pair.on(
            "n1", "crm configure save /root/right.crm; crm configure show power cib-bootstrap-options > /root/bare.crm"
        )

        def apply(name: str) -> str:
            return pair.on("n1", f"crm --force --wait configure apply -f /root/{name}.crm --exactly 2>&1")

        assert "The replication of the database ends" in apply("bare")
        apply("right")
        primary, standby = pair.healed()
        assert "void" not in pair.on("n1", "crm_attribute -n db-copies -Gq")

        apply("bare")
        row = f"INSERT INTO t VALUES ({pair.rows + 1})"
        control = pair.tool(f"pg_ctl -D {pair.data} -l {pair.data}/by-hand.log -o '-c synchronous_standby_names='")
        pair.on(standby, f"cd /; rm {pair.data}/standby.signal; {control} start; {pair.psql(row)}; {control} stop")
        pair.rows += 1
        apply("right")
        pair.becomes(standby, "stranger")
        pair.becomes(primary, "outranked")
        assert pair.on(primary, pair.psql("SELECT pg_is_in_recovery()")) == "t"
        pair.crm("n1", "--force", "database", "restore", "db", standby)
        assert pair.healed() == (standby, primary)
