"""A running DC tells the instances of a clone only of actions that happen."""

import pytest
from history_cib import DEVICE, FENCING, dummy, entry, history, state, text
from planned import Planned
from policy_cib import clone, pairs

LOST = {"in_ccm": "false", "crmd": "offline", "join": "down"}


def notifications(*, quorate: bool, promotable: bool) -> list[str]:
    """Return the notifications after the loss of n2. Without quorum, n2 cannot be fenced."""
    db = clone("c", dummy("db"), {"notify": "true", "promotable": str(promotable).lower()})
    there = history("db", entry("promote" if promotable else "start"))
    nodes = [state(history("db", entry("start"))), state(there, like=LOST)]
    options = {**FENCING, "no-quorum-policy": "freeze"}
    plan = Planned(text([db, DEVICE], nodes, options=options, quorate=quorate))
    return [action.key for action in plan.transition.synapses if action.task == "notify" and action.node is not None]


@pytest.mark.parametrize("promotable", [False, True])
def test_nobody_hears_that_an_instance_has_stopped_while_its_node_cannot_be_fenced(promotable: bool) -> None:
    """Seed 2820000167: the survivor was told at each recheck that the promoted instance had stopped."""
    assert notifications(quorate=False, promotable=promotable) == []


@pytest.mark.parametrize("promotable", [False, True])
def test_a_stop_by_fencing_is_announced(promotable: bool) -> None:
    told = notifications(quorate=True, promotable=promotable)
    assert "db:0_post_notify_stop_0" in told


def test_nobody_hears_of_the_restart_of_a_failed_instance_that_is_in_maintenance() -> None:
    """Seed 2825000243: the other instances were told at every decision that it had started."""
    db = clone("c", dummy("db"), {"notify": "true", "promotable": "true"})
    nodes = [state(history("db", entry("monitor", 9))), state(history("db", entry("start")))]
    cib = text([db], nodes).replace(
        '<node id="1" uname="n1">',
        f'<node id="1" uname="n1">{pairs("instance_attributes", "m", {"maintenance": "true"})}',
    )
    assert Planned(cib).real == []
