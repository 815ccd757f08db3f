"""A part without quorum moves no service to a member that has never had quorum."""

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, state, text
from planned import Planned

PREFER = '<rsc_location id="l" rsc="{}" node="n2" score="INFINITY"/>'
ONE = '<meta_attributes id="m"><nvpair id="m-max" name="clone-max" value="1"/></meta_attributes>'
SHAPES = {
    "A": dummy("A"),
    "G": f'<group id="G">{dummy("A")}</group>',
    "C": f'<clone id="C">{ONE}{dummy("A")}</clone>',
}


def planned(top: str, newcomers: str, *, quorate: bool = False, on_n1: bool = True) -> Planned:
    states = [state(history("A", entry("start"))), state(history("A", entry("monitor", 7)))]
    options = {**FENCING, "no-quorum-policy": "freeze"}
    cib = text([SHAPES[top], DEVICE], states[:: 1 if on_n1 else -1], options=options, constraints=PREFER.format(top))
    assert 'have-quorum="1"' in cib
    return Planned(cib.replace('have-quorum="1"', f'have-quorum="{quorate:d}" never-quorate="{newcomers}"'))


def steps(plan: Planned) -> list[str]:
    return [name.replace(":0", "") for name in plan.real if name.startswith(("start A", "stop A"))]


@pytest.mark.parametrize("top", SHAPES)
def test_the_service_stays_where_it_runs(top: str) -> None:
    assert steps(planned(top, "n2")) == []


@pytest.mark.parametrize("top", SHAPES)
@pytest.mark.parametrize(("newcomers", "quorate"), [("", False), ("n1", False), ("n2", True)])
def test_it_moves_to_a_member_that_has_had_quorum(top: str, newcomers: str, quorate: bool) -> None:
    assert steps(planned(top, newcomers, quorate=quorate)) == ["start A on n2", "stop A on n1"]


@pytest.mark.parametrize("top", SHAPES)
def test_a_service_that_runs_on_a_newcomer_is_not_stopped(top: str) -> None:
    assert steps(planned(top, "n1 n2", on_n1=False)) == []
