"""Heuristics are command lines, as in qdiskd. They decide whether a node asks an arbiter for its vote."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from crm import config as configuration
from messaging.config import from_document
from messaging.tiebreak import Surroundings
from messaging.tiebreak.arbiter import as_fit
from messaging.tiebreak.heuristics import command_of, run
from messaging.types import Member

N1, N2 = Member(1, "n1", 1), Member(2, "n2", 1)
SPLIT = Surroundings(may_win=True, quorate=True, members=(N1, N2), part=frozenset({1}), needs=True)


@pytest.mark.parametrize(
    ("program", "yes"),
    [
        ("true", True),
        ("false || true", True),
        ("false;true", True),
        ("test -e /proc && test ! -e /nowhere", True),
        ("true > /dev/null", True),
        ("test $(echo 2) = 2", True),
        ("false || false", False),
        ("/no/such/program", False),
        ("'", False),
    ],
)
def test_a_shell_command_runs_in_the_shell(program: str, yes: bool) -> None:
    assert asyncio.run(run(program, 10_000)) == yes


def test_a_plain_program_gets_its_arguments_as_they_are() -> None:
    assert command_of("ping -c1 '10.0.0.1'") == ["ping", "-c1", "10.0.0.1"]
    assert command_of("grep 'a|b' file") == ["grep", "a|b", "file"]


def test_an_unfit_half_asks_for_no_vote_and_one_that_has_won_keeps_it() -> None:
    assert as_fit(SPLIT, fit=True) is SPLIT
    assert not as_fit(SPLIT, fit=False).needs
    won = replace(SPLIT, members=(N1,))
    assert as_fit(won, fit=False).needs


def test_the_configuration_accepts_heuristics_for_an_arbiter(tmp_path: Path) -> None:
    nodes = "".join(f'[[nodes]]\nname = "n{n}"\nid = {n}\naddresses = ["10.0.0.{n}"]\n' for n in (1, 2))
    text = (
        f'[cluster]\nname = "web"\n[node]\nname = "n1"\n{nodes}'
        '[quorum.tie_breaker]\ntype = "arbiter"\naddress = "10.0.0.9"\ncertificate = "/etc/vigil/arbiter.pem"\n'
        '[[quorum.tie_breaker.heuristics]]\nprogram = "ping -c1 10.0.0.254 || ping -c1 10.0.0.253"\n'
    )
    loaded = configuration.loads(text)
    assert configuration.loads(configuration.render(loaded)) == loaded
    rules = from_document(loaded.to_document()).quorum.tie_breaker
    assert (rules.min_score, rules.heuristics[0].program) == (1, "ping -c1 10.0.0.254 || ping -c1 10.0.0.253")
