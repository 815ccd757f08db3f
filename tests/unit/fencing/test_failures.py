"""Which fencing may DLM learn of? The node n2 has run since the time 0 as incarnation 1. Times are in seconds."""

from dataclasses import replace

import pytest

from fencing import failures
from fencing.history import History
from fencing.types import Event, FenceAction, Outcome

RESET = Event(1, "n2", FenceAction.REBOOT, "", Outcome.DONE, "power", "", 0, life=1, final=True)
CUT_OFF = replace(RESET, action=FenceAction.OFF, final=False)
BY_HAND = replace(CUT_OFF, device="", life=0)


@pytest.mark.parametrize(
    ("event", "confirmed", "failed", "left", "back", "answers"),
    [
        pytest.param(RESET, 105, 100, 100, None, True, id="lost, then fenced"),
        pytest.param(CUT_OFF, 105, 100, 100, None, True, id="lost, then cut off"),
        pytest.param(BY_HAND, 500, 100, 100, None, True, id="lost, then confirmed by hand"),
        pytest.param(RESET, 70, 100, 100, None, True, id="lost because it was fenced"),
        pytest.param(RESET, 70, 100, None, None, False, id="reported as fenced, and still a member"),
        pytest.param(RESET, 105, 200, 100, None, False, id="booted without Vigil, and failed again"),
        pytest.param(RESET, 105, 100, 100, 150, True, id="rebooted before DLM asks"),
        pytest.param(CUT_OFF, 105, 100, 100, 150, False, id="has its storage again"),
        pytest.param(RESET, 105, 200, 100, 150, False, id="returned, and failed again"),
        pytest.param(RESET, 210, 200, 100, 150, False, id="the same, with a device that reports late"),
        pytest.param(replace(RESET, outcome=Outcome.FAILED), 105, 100, 100, None, False, id="failed"),
        pytest.param(replace(RESET, outcome=Outcome.PENDING), 105, 100, 100, None, False, id="pending"),
        pytest.param(replace(RESET, action=FenceAction.ON), 105, 100, 100, None, False, id="unfenced"),
        pytest.param(replace(RESET, target="n3"), 105, 100, 100, None, False, id="another node"),
    ],
)
def test_only_a_fencing_that_has_ended_the_failed_node_answers(
    event: Event, confirmed: int, failed: int, left: int | None, back: int | None, answers: bool
) -> None:
    past = History()
    past.note(event, confirmed * 1000)
    came = (2, back * 1000) if back else (1, 0)
    past.returned("n2", came[1])
    found = failures.answer(past, "n2", failed * 1000, came, (1, left * 1000) if left else None)
    assert found == (event if answers else None)
