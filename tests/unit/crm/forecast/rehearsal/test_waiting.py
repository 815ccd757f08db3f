"""A wait that only an operator can end is reported with its reason, its start, and the command with its condition."""

from typing import Any

import pytest
from lxml import etree
from test_rehearsal import NOW, cluster, primitive

from crm.api.status_answer import StatusAnswer
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.why.answer import A_QUORUM, answer
from crm.health.status import notices
from crm.health.status.model import REPAIR_FENCING, WAITS
from crm.health.status.waiting import Waiting, read
from crm.policy import inject
from crm.policy.state import unpack
from messaging.types import Shortfall

DEVICE = '<primitive id="power" class="stonith" type="fence_vigil_lab"><instance_attributes id="p"><nvpair id="p-h" name="pcmk_host_list" value="{0}"/></instance_attributes></primitive>'


def lost(hosts: str, *, quorate: bool = True) -> etree._Element:
    """Return a cluster in which web ran on the lost node b."""
    cib = cluster(
        "a b", primitive("web") + DEVICE.format(hosts), '<rsc_location id="l" rsc="web" node="b" score="50"/>'
    )
    fence = cib.find("configuration/resources/primitive[@id='fence']")
    fence.getparent().remove(fence)
    rest(cib, NOW, frozenset())
    inject.node_fail(cib, "b")
    if not quorate:
        inject.quorum(cib, "false")
    return cib


def waits(cib: etree._Element, *, quorate: bool = True, **about: Any) -> tuple[Waiting, ...]:
    return read(cib, unpack(cib, NOW, masked=False), StatusAnswer.decode(about), quorate=quorate)


def attempt(outcome: str, began: int, text: str = "") -> dict[str, Any]:
    return {"target": "b", "action": "reboot", "outcome": outcome, "device": "power", "text": text, "began": began}


def test_a_node_that_no_device_can_fence_waits_for_an_operator() -> None:
    (wait,) = waits(lost("a"))
    assert wait.text == "b must be fenced, and no device can fence b (power is for a)"
    assert (wait.command, wait.condition) == ("crm node clearstate b", "only if you have made sure that b is off")


def test_failed_fencing_quotes_the_last_message_of_the_device() -> None:
    history = [attempt("done", 1), attempt("failed", 10, "no route"), attempt("failed", 20, "10.0.0.9 does not answer")]
    (wait,) = waits(lost("a b"), fencing={"history": history})
    assert wait.text == "b must be fenced, and 2 attempts have failed: power: 10.0.0.9 does not answer"
    assert wait.since == 10


def test_an_error_of_a_program_is_no_reason() -> None:
    """Agents of power switches that refuse a login often end with an exception."""
    (wait,) = waits(lost("a b"), fencing={"history": [attempt("failed", 10, "KeyError: 'Members'")]})
    assert wait.text.endswith("(KeyError: 'Members'): are its address, user and password right?")
    notice = next(
        each
        for each in notices.read(
            unpack(lost("a b"), NOW, masked=False),
            StatusAnswer.decode({"fencing": {"history": [attempt("failed", 10, "no route")]}}),
            quorate=True,
            live=True,
        )
        if WAITS in each.cause
    )
    assert "Its settings:  crm resource param power show" in notice.remedy.splitlines()


def test_fencing_that_is_under_way_needs_no_operator() -> None:
    assert waits(lost("a b"), fencing={"history": [attempt("pending", 10)]}) == ()
    assert waits(lost("a b"), fencing={"history": [attempt("failed", 10), attempt("done", 20)]}) == ()


def test_quorum_after_a_cold_start_names_unblock() -> None:
    quorum = {"shortfall": Shortfall.UNSEEN_NODES}
    (wait,) = waits(lost("a b", quorate=False), quorate=False, quorum=quorum)
    assert (wait.command, wait.condition) == ("crm cluster quorum unblock", "only if you have made sure that b is off")


@pytest.mark.parametrize(
    ("newer", "ending"),
    [([], "; the newest state is here"), (["b"], "; b may have newer data, so better start it first")],
)
def test_quorum_after_a_cold_start_names_the_node_with_the_newest_state(newer: list[str], ending: str) -> None:
    quorum = {"shortfall": Shortfall.UNSEEN_NODES, "last_quorum": {"may_be_newer": newer}}
    (wait,) = waits(lost("a b", quorate=False), quorate=False, quorum=quorum)
    assert wait.condition == f"only if you have made sure that b is off{ending}"


def test_why_does_not_promise_a_fencing_that_cannot_happen() -> None:
    lines = answer(lost("a"), NOW, "web").lines()
    assert lines[0] == "b must be fenced, and no device can fence b (power is for a)."
    assert "  crm node clearstate b     (only if you have made sure that b is off)" in lines
    assert "web moves from b to a as soon as b has been fenced" in "\n".join(answer(lost("a b"), NOW, "web").lines())


def test_why_names_one_command_once_although_several_nodes_wait_for_it() -> None:
    stopped = '<meta_attributes id="m"><nvpair id="m-r" name="target-role" value="Stopped"/></meta_attributes>'
    device = DEVICE.format("a b c d e").replace("</primitive>", f"{stopped}</primitive>")
    cib = cluster("a b c d e", primitive("web") + device, '<rsc_location id="l" rsc="web" node="b" score="50"/>')
    fence = cib.find("configuration/resources/primitive[@id='fence']")
    fence.getparent().remove(fence)
    rest(cib, NOW, frozenset())
    for node in "bc":
        inject.node_fail(cib, node)
    assert len(waits(cib)) == 2
    assert answer(cib, NOW, "web").lines().count("  crm resource start power") == 1


def test_why_names_unblock_where_quorum_waits_for_a_node_that_never_came() -> None:
    about = {"quorum": {"shortfall": Shortfall.UNSEEN_NODES}}
    text = "\n".join(answer(lost("a b", quorate=False), NOW, "web", None, StatusAnswer.decode(about)).lines())
    assert "crm cluster quorum unblock     (only if you have made sure that b is off)" in text


def test_repairing_the_fence_device_is_proposed_before_manual_confirmation() -> None:
    about = {"fencing": {"history": [attempt("failed", 10, "no route")]}}
    cib = lost("a b")
    (notice,) = [
        each
        for each in notices.read(unpack(cib, NOW, masked=False), StatusAnswer.decode(about), quorate=True, live=True)
        if WAITS in each.cause
    ]
    assert notice.remedy.splitlines()[0] == REPAIR_FENCING
    lines = answer(cib, NOW, "web", None, StatusAnswer.decode(about)).lines()
    repair = next(line for line in lines if line.startswith(REPAIR_FENCING))
    assert repair.endswith("crm configure show power")
    assert lines.index(repair) < next(place for place, line in enumerate(lines) if "clearstate" in line)


def test_a_node_that_is_off_is_switched_on_before_anything_is_typed() -> None:
    cib = lost("a b", quorate=False)
    (wait,) = waits(cib, quorate=False, quorum={"shortfall": Shortfall.OTHER})
    assert (
        notices.hint_of(wait)
        == "If b is off, switch it on; if it does not join within a minute, type there:  crm cluster start"
    )
    assert A_QUORUM in answer(cib, NOW, "web").lines()
    inject.node_fail(cib, "a")
    (wait,) = waits(cib, quorate=False, quorum={"shortfall": Shortfall.ONE_VOTE})
    assert wait.condition.startswith("if a and b are off, switch one of them on, which is enough; if it does not join")
