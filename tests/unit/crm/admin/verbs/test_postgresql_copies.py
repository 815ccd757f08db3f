"""What status, commands, `crm why` and rehearsals say about the copies of ocf:vigil:PostgreSQL."""

from copy import deepcopy

import pytest
from test_old_data import ADDRESS, Paper
from test_replication import progress

from agents.common.formats.replication_record import DOUBTFUL, ReplicationRecord
from crm.admin.commands.costs import Refused
from crm.admin.commands.nodes import Standby
from crm.admin.commands.resources import Move
from crm.admin.verbs.resources import state_in
from crm.cib import ownership
from crm.forecast.rehearsal import inputs, run
from crm.health.alerts.selection import picture_of
from crm.policy import inject
from crm.policy.replicas import keepers
from crm.policy.replicas.records import POSTGRESQL

PAIR = ReplicationRecord("1", 1, 1, "n1", ("n2",), True)
ALONE = PAIR._replace(serial=2, standbys=())


def database(record: ReplicationRecord = PAIR, standby: str | None = "entitled", **parameters: str) -> Paper:
    text = f'property data_replication: data-copies="{record.text()}"\n{ADDRESS}'
    paper = Paper(POSTGRESQL, text, ("1001", "1000" if standby == "entitled" else "-INFINITY"), **parameters)
    paper.delay("n1", "entitled")
    paper.delay("n2", standby)
    return paper


def death(paper: Paper, node: str) -> run.Result:
    results = run.rehearse(inputs.of_file(deepcopy(paper.cib))).results
    return next(each for each in results if str(each.faults[0]) == f"node {node} dies")


@pytest.mark.parametrize(
    ("record", "standby", "expected"),
    [
        (PAIR, "entitled", "current"),
        (PAIR._replace(synchronous=False), "entitled", "follows"),
        (ALONE, "entitled", "behind"),
        (PAIR, "old", "behind"),
        (PAIR, None, "unknown"),
        (PAIR, "a word of a later version", "unknown"),
    ],
)
def test_a_standby_is_good_only_if_it_and_the_record_say_so(
    record: ReplicationRecord, standby: str | None, expected: str
) -> None:
    assert progress(database(record, standby).cib) == expected


def test_no_move_promotes_a_dropped_standby_and_why_names_the_node_with_the_data() -> None:
    paper = database(ALONE, "disconnected")
    paper.do(Move("datas", "n2", promoted=True), force=True)
    assert "n2*" not in paper.roles()
    inject.node_down(paper.cib, "n1")
    assert paper.roles() == "n2"
    assert "only the data of n1 may be promoted" in paper.why("ip")
    inject.node_up(paper.cib, "n1")
    assert paper.roles() == "n1* n2"


def test_why_names_the_way_out_after_a_promotion_by_hand() -> None:
    paper = database(PAIR, "stranger")
    inject.node_down(paper.cib, "n1")
    assert "its data may differ. crm database restore data n2" in " ".join(paper.why("ip").split())


@pytest.mark.parametrize(("standby", "is_advised"), [("unconfirmed", True), ("old", False)])
def test_the_alert_names_the_copy_to_choose_when_the_primary_was_set_back(standby: str, is_advised: bool) -> None:
    paper = Paper(POSTGRESQL, f'property data_replication: data-copies="{PAIR.text()}"', ("-INFINITY", "-INFINITY"))
    paper.delay("n1", "old")
    paper.delay("n2", standby)
    assert paper.roles() == "n1 n2"
    [reason] = (each.reason for each in picture_of(paper.cib, None, 1).services if each.id == "datas")
    advice = "Do not choose n1, because that would lose rows. n2 is the copy to choose: crm database restore data n2"
    assert (advice in reason, "absent" in reason) == (is_advised, False)


def test_a_rehearsal_blames_the_copy() -> None:
    assert death(database(), "n1").down() == ()
    assert "n2 copies the database" in death(database(ALONE, "copying"), "n1").reasons["data"]


def test_a_standby_that_was_just_dropped_is_no_successor_although_it_still_has_its_score() -> None:
    paper = database(ALONE, "entitled")
    assert death(paper, "n1").down() == death(database(ALONE, "behind"), "n1").down() != ()


def test_the_score_decides_if_the_record_may_be_old_or_the_operator_has_chosen() -> None:
    chosen = database(ALONE, "entitled")
    chosen.set("n2", "data-take-over", "true")
    assert death(chosen, "n1").down() == ()
    paper = database(ALONE, "entitled")
    inject.node_down(paper.cib, "n1")
    assert keepers.dropped(state_in(paper.cib), "data", ()) == []


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_strict_pair_needs_both_nodes(node: str) -> None:
    paper = database(replication="strict")
    assert "acknowledges no write" in death(paper, node).reasons["data"]
    with pytest.raises(Refused, match="loses its last standby"):
        paper.do(Standby((node,)))
    database().do(Standby((node,)))


def test_health_says_that_commits_wait() -> None:
    paper = database()
    assert "writes-suspended" not in paper.findings()
    paper.delay("n1", "blocked")
    assert "n1 acknowledges no write" in paper.findings()["writes-suspended"]


def test_an_earlier_configuration_does_not_bring_its_record_back() -> None:
    earlier = database(PAIR).cib
    ownership.carry_over(database(ALONE).cib, earlier)
    assert keepers.record_of(state_in(earlier), "data") == ALONE


def test_lowered_durability_and_kept_data_are_findings() -> None:
    paper = database()
    paper.set("n1", "data-lowered", "synchronous_commit=local")
    paper.set("n2", "data-kept", "/srv/db.aside-1")
    assert progress(paper.cib) == "follows"
    assert "synchronous_commit=local" in paper.findings()["durability-lowered"]
    assert "/srv/db.aside-1" in paper.findings()["data-kept-aside"]


def test_a_standby_that_lags_in_its_replay_is_not_current_but_has_the_writes() -> None:
    paper = database(standby="lagging")
    assert progress(paper.cib) == "behind"
    assert "has every acknowledged write" in paper.findings()["replica-behind"]


def test_why_does_not_state_the_record_of_a_backup_as_a_fact() -> None:
    paper = database(ALONE, "uninformed")
    paper.cib.find(".//nvpair[@name='data-copies']").set("value", f"{ALONE.text()} {DOUBTFUL}")
    inject.node_down(paper.cib, "n1")
    assert "another node may have followed. According to its old record" in " ".join(paper.why("ip").split())
