"""A copy whose last measurement says that it lacks data is not promoted unasked, whatever its agent's score says."""

import pytest
from test_old_data import ADDRESS, METER, Paper, following

from crm.admin.commands.costs import Refused
from crm.admin.commands.nodes import Standby
from crm.admin.commands.resources import Move
from crm.admin.verbs.replicas import databases
from crm.policy import inject
from crm.policy.replicas.records import MARIADB, REDIS

LAST = "property redis_replication: data_REPL_INFO=n1"


def judged(verdict: str, agent: str = REDIS, text: str = "") -> Paper:
    stored = f'property data_replication: data-copy-on-n1=current data-copy-on-n2="{verdict}"'
    given = {"wait_last_known_master": "true"} if agent == REDIS else {}
    paper = Paper(agent, f"{METER}\n{LAST}\n{stored}\n{ADDRESS}\n{text}", ("100", "1"), **given)
    paper.delay("n2", "0")
    return paper


def without_primary(paper: Paper) -> Paper:
    inject.node_down(paper.cib, "n1")
    paper.delay("n2", "disconnected")
    return paper


def restart(paper: Paper, node: str, score: str | None) -> None:
    inject.node_down(paper.cib, node)
    inject.node_up(paper.cib, node)
    paper.set(node, "master-data", score)


@pytest.mark.parametrize("agent", [REDIS, MARIADB])
@pytest.mark.parametrize("verdict", ["behind since=1700000000", "a word of a later version"])
def test_the_verdict_outlasts_the_primary_and_a_restart_and_no_preference_lifts_it(agent: str, verdict: str) -> None:
    paper = without_primary(judged(verdict, agent, "location there datas role=Promoted inf: n2"))
    assert paper.roles() == "n2"
    restart(paper, "n2", "INFINITY")
    assert paper.roles() == "n2"
    restart(paper, "n1", "1000")
    assert paper.roles() == "n1* n2"


@pytest.mark.parametrize(
    ("verdict", "roles"), [("behind since=1700000000 needs=1-2-300", "n1* n2"), ("current", "n1 n2*")]
)
def test_the_last_primary_needs_no_score_if_its_agent_has_elected_a_barred_copy(verdict: str, roles: str) -> None:
    paper = judged(verdict, MARIADB)
    paper.set("n2", "master-data", "100")
    restart(paper, "n1", None)
    assert paper.roles() == roles


def test_a_standby_that_has_only_lost_its_primary_takes_over() -> None:
    assert without_primary(judged("current")).roles() == "n2*"


def test_a_cache_takes_over_whatever_it_lacks() -> None:
    paper = judged("behind")
    paper.load(METER.replace("service=redis", "service=redis disposable=true"))
    assert without_primary(paper).roles() == "n2*"


@pytest.mark.parametrize(("delay", "roles"), [("10", "n2*"), ("60", "n2"), ("behind", "n2")])
def test_the_attribute_counts_where_nothing_is_stored(delay: str, roles: str) -> None:
    paper = following(REDIS)
    paper.delay("n2", delay)
    inject.node_down(paper.cib, "n1")
    assert paper.roles() == roles


def test_an_agent_that_measures_by_itself_waits_for_a_move() -> None:
    paper = Paper("ocf:pacemaker:Stateful", scores=("100", "1"))
    paper.delay("n2", "60")
    inject.node_down(paper.cib, "n1")
    assert paper.roles() == "n2" and "crm resource move --promoted datas n2" in paper.why()
    paper.do(Move("datas", "n2", promoted=True), force=True)
    assert paper.roles() == "n2*"


def test_status_and_why_give_the_reason_and_the_safe_remedy_first() -> None:
    paper = judged("behind since=1700000000")
    assert "and is not promoted unasked" in paper.findings()["replica-behind"]
    without_primary(paper).roles()
    for said in (paper.findings()["replica-behind"], paper.why(), paper.why("ip")):
        assert "no copy may serve: n2 has been behind the primary since 2023-11-14 22:13:20Z" in said
        assert said.index("Let data run on n1 again") < said.index("crm database restore data n2")


@pytest.mark.parametrize("verdict", ["behind since=1700000000", "current"])
def test_a_person_can_name_a_copy_that_has_no_score(verdict: str) -> None:
    paper = without_primary(judged(verdict))
    restart(paper, "n2", None)
    assert paper.roles() == "n2" and "crm database restore data n2" in paper.why()
    databases.name_restored(paper, "data", databases.check_restore(paper, "datas", "n2"))
    restart(paper, "n1", "1000")
    assert paper.roles() == "n1 n2*"


def test_a_choice_can_be_taken_back() -> None:
    paper = without_primary(judged("behind"))
    for node in ("n2", None):
        databases.name_restored(paper, "data", node)
    assert paper.roles() == "n2"


def test_a_command_does_not_end_the_primary_unasked_and_a_move_can_accept_the_loss() -> None:
    paper = judged("behind")
    for command in (Standby(("n1",)), Move("datas", "n2", promoted=True)):
        with pytest.raises(Refused, match="n2 has been behind the primary"):
            paper.do(command)
    paper.do(Move("datas", "n2", promoted=True), force=True)
    assert paper.roles() == "n1 n2*"
