"""`crm cluster quorum what-if` in words, from a configuration file; the arithmetic itself is compared with the cluster
elsewhere.
"""

from pathlib import Path
from typing import Any

import pytest
from lxml import etree

from crm.shell.cluster import quorum
from crm.shell.cluster.quorum import Consequences
from crm.shell.main import start
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

HEAD = '[cluster]\nname = "web"\n[node]\nname = "n1"\n'


def file(folder: Path, count: int, rules: str = "") -> str:
    nodes = "".join(f'[[nodes]]\nname = "n{n}"\nid = {n}\naddresses = ["10.0.0.{n}"]\n' for n in range(1, count + 1))
    path = folder / "vigil.toml"
    path.write_text(f"{HEAD}{nodes}{rules}", encoding="utf-8")
    return str(path)


def asked(capsys: pytest.CaptureFixture[str], config: str, *words: str) -> list[str]:
    assert start(["cluster", "quorum", "what-if", "--config", config, *words]) == 0
    return capsys.readouterr().out.splitlines()


def test_each_side_of_a_split_gets_its_verdict_and_the_consequences(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert asked(capsys, file(tmp_path, 3), "--split", "n1/n2,n3") == [
        "n1: NOT quorate: 1 of 3 votes; 2 needed",
        "    it stops all its resources (no-quorum-policy=stop, unless the CIB says otherwise)",
        "n2, n3: quorate: 2 of 3 votes; majority",
        "    it goes on, and fences n1 before it recovers what ran there, unless fencing is disabled in the CIB",
        "an even split is decided by nothing: no side of an even split has quorum",
    ]


def test_the_unnamed_nodes_form_the_other_side(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    lines = asked(capsys, file(tmp_path, 5), "--down", "n5", "--split", "n1")
    assert [line for line in lines if not line.startswith((" ", "an "))] == [
        "n1: NOT quorate: 1 of 5 votes; 3 needed",
        "n2, n3, n4: quorate: 3 of 5 votes; majority",
    ]


def test_under_two_node_both_sides_go_on_and_one_fences_first(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lines = asked(capsys, file(tmp_path, 2), "--split", "n1/n2")
    assert "    several sides may go on: it fences at once, before the others" in lines
    assert "    several sides may go on: it fences a moment later, so that the preferred side is first" in lines
    assert "two_node: both sides go on and fencing decides" in lines[-1]


def test_after_a_boot_wait_for_all_waits(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = file(tmp_path, 2)
    assert asked(capsys, config, "--down", "n2")[0].startswith("n1: quorate")
    assert "wait_for_all: 1 not seen" in asked(capsys, config, "--down", "n2", "--cold")[0]


def test_a_verdict_that_depends_on_the_ping_target_says_so_unless_its_reach_is_given(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config = file(tmp_path, 2, '[quorum.tie_breaker]\ntype = "ping"\ntargets = ["10.0.0.254"]\n')
    lines = asked(capsys, config, "--split", "n1/n2")
    assert lines[0].startswith("n1: quorate if it sees what its tie-breaker ping looks at")
    assert any(line.startswith("    if not, it stops all its resources") for line in lines)
    told = asked(capsys, config, "--split", "n1/n2", "--seeing", "n2")
    assert told[0].startswith("n1: NOT quorate")
    assert any(line.startswith("n2: quorate:") for line in told)


def test_the_window_of_last_man_standing_is_shown(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = file(tmp_path, 5, "[quorum]\nlast_man_standing = true\nauto_tie_breaker = true\n")
    lines = asked(capsys, config, "--down", "n4,n5")
    assert lines[0] == "n1, n2, n3: quorate: 3 of 5 votes; majority"
    assert "the votes of n1, n2, n3 alone are counted (expected 3)" in lines[2]
    assert lines[-1] == "an even split is decided by auto_tie_breaker lowest: the side with n1"


def test_an_absent_node_does_not_count_unless_it_is_named() -> None:
    names = {1: "n1", 2: "n2", 3: "n3"}
    standing = forecast.whole(dict.fromkeys(names, 1), 3, Rules())
    away = quorum.absent({"members": [1, 2]}, names)
    then = Consequences("stop", True)

    def asking(**words: Any) -> list[str]:
        return quorum.what_if(standing, names, quorum.Question(**words), then, away)

    lines = asking(down="n1")
    assert lines[0] == "not here now, and taken to stay away unless named in --split: n3"
    assert lines[1] == "n2: NOT quorate: 1 of 3 votes; 2 needed"
    assert "n1, n2: quorate: 2 of 3 votes; majority" in asking(down="n3")
    assert asking(split="n1/n2,n3")[2].startswith("n2, n3: quorate")
    assert asking(down="n1", cold=True)[0].startswith("n2, n3: quorate")
    assert quorum.absent({"members": []}, names) == frozenset(), "a node without a view does not know the absent nodes"


def test_an_absent_node_is_not_fenced_again() -> None:
    names = {1: "n1", 2: "n2", 3: "n3", 4: "n4", 5: "n5"}
    standing = forecast.whole(dict.fromkeys(names, 1), 5, Rules())
    question, then = quorum.Question(down="n4"), Consequences("stop", True)
    lines = quorum.what_if(standing, names, question, then, frozenset({5}))
    assert lines[2] == "    it goes on, and fences n4 before it recovers what ran there"


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["--down", "n9"], "--down: no node n9; there are n1, n2, n3"),
        (["--split", "n1/n1,n2"], "n1: said to be in two places"),
        (["--down", "n1,n2,n3"], "nobody is left"),
    ],
)
def test_a_question_that_makes_no_sense_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], words: list[str], says: str
) -> None:
    assert start(["cluster", "quorum", "what-if", "--config", file(tmp_path, 3), *words]) == 1
    assert says in capsys.readouterr().err


def test_the_options_of_what_if_are_refused_without_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert start(["cluster", "quorum", "--down", "n1"]) == 1
    assert "what-if" in capsys.readouterr().err


def test_the_quorum_and_fencing_policies_are_read_from_the_cib() -> None:
    properties = '<nvpair name="no-quorum-policy" value="freeze"/><nvpair name="stonith-enabled" value="false"/>'
    cib = etree.fromstring(
        f"<cib><configuration><crm_config><cluster_property_set>{properties}</cluster_property_set></crm_config>"
        "</configuration></cib>"
    )
    assert quorum.consequences(cib) == Consequences("freeze", fencing=False)
    assert quorum.consequences(etree.fromstring("<cib/>")) == Consequences("stop", fencing=True)


def waiting(**more: Any) -> dict[str, Any]:
    """Return the answer of messaging on n1, which started alone. n3 was invited and has never joined."""
    roll = {"since": [0, 0], "current": {"members": [1, 2], "expected": 2, "retired": []}, "pending": None}
    last = {"together": ["n1", "n2"], "since_ms": 1_700_000_000_000, "may_be_newer": ["n2"], "went_on": False}
    return {
        "quorate": False,
        "members": [1],
        "names": {"1": "n1", "2": "n2", "3": "n3"},
        "wait_for_all": True,
        "seen_all": False,
        "present_votes": 1,
        "standing": {"roll": roll},
        "last_quorum": last,
        **more,
    }


def test_a_node_that_starts_alone_says_how_to_go_on_and_which_node_to_start_first() -> None:
    assert quorum.solo_start(waiting()) == [
        "to go on without n2: crm cluster quorum unblock",
        "    Better start n2 first, if you can. Use it only if n2 cannot be running now",
    ]
    assert quorum.solo_start(waiting(wait_for_all=False))[0].endswith("crm cluster expected-votes 1")
    assert quorum.solo_start(waiting(quorate=True)) == []
    assert quorum.solo_start(waiting(members=[1, 2])) == [], "no node waits for n3, which has never joined"


def test_the_newest_state_is_only_mentioned_without_quorum() -> None:
    last = waiting()["last_quorum"]
    assert quorum.newest_state(waiting())[0].startswith("newest state: perhaps with n2.")
    assert quorum.newest_state(waiting(last_quorum={**last, "may_be_newer": []}))[0].startswith("newest state: here.")
    left = quorum.newest_state(waiting(last_quorum={**last, "went_on": True}))
    assert left[0].startswith("newest state: with n2, when this node was stopped.")
    assert quorum.newest_state(waiting(quorate=True)) == quorum.newest_state(waiting(last_quorum=None)) == []


@pytest.mark.parametrize(
    ("present", "votes", "danger"),
    [
        (4, 3, "not here: n5"),
        (4, 5, ""),
        (4, 8, "of 8 expected votes only 4 are here"),
        (5, 9, ""),
        (5, 10, "of 10 expected votes only 5 are here"),
    ],
)
def test_setting_expected_votes_asks_at_most_one_question(present: int, votes: int, danger: str) -> None:
    """--force says yes to every question of a command, so a second one would be answered unseen."""
    standing = forecast.whole(dict.fromkeys(range(1, 6), 1), 5, Rules())
    answer = {
        "standing": forecast.standing_document(standing),
        "names": {str(number): f"n{number}" for number in range(1, 6)},
        "members": list(range(1, present + 1)),
        "quorate": True,
        "present_votes": present,
        "expected_votes": 5,
    }
    text, question = quorum.danger_of(answer, votes)
    assert text.startswith(danger)
    assert bool(question) == bool(danger) == bool(text)


def test_no_fencing_is_promised_that_no_device_can_do() -> None:
    standing = forecast.whole(dict.fromkeys((1, 2, 3), 1), 3, Rules())
    names = {1: "n1", 2: "n2", 3: "n3"}
    then = Consequences("stop", fencing=True, unfenced=frozenset({"n3"}))
    lost = quorum.what_if(standing, names, quorum.Question(down="n3"), then)
    assert "no fence device can switch n3 off now" in lost[1]
    assert "fences n2 before it recovers" in quorum.what_if(standing, names, quorum.Question(down="n2"), then)[1]


def test_the_quorum_disks_report_is_in_words() -> None:
    detail = {"master": "a", "nodes": {"b": "none", "c": "silent"}, "lives": {"b": 1798925002454}, "error": ""}
    lines = ["tie-breaker: master a", "  b writes to the disk", "  c does not write to the disk"]
    assert quorum.tie_breaker_lines(detail) == lines
    assert quorum.tie_breaker_lines({"holds": False, "error": "gone"}) == ["tie-breaker: holds no; error gone"]
