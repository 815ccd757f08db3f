"""Recorded failures of fence devices and fresh tests, in the status and in the rehearsal."""

from dataclasses import replace

from lxml import etree
from test_fence_reach import WEB, edited, notices, site
from test_rehearsal import NOW, single

from crm.admin.verbs.fence.fence_reach import NO_SURVEY, Survey
from crm.core.fencing.configuration import read_configuration
from crm.core.fencing.fence_methods import Known
from crm.forecast.rehearsal.fault_simulation import fail, rest
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.run import rehearse
from crm.policy.inject import OperationSpec

POWER = "primitive power stonith:fence_apc_snmp meta migration-threshold=1"


def failed_on(*nodes: str) -> etree._Element:
    cib = site("a b", POWER, WEB, "location home web 50: b\nlocation first power 50: a")
    for node in nodes:
        fail(cib, OperationSpec("power", "start", 0, node, 1), NOW)
        rest(cib, NOW, frozenset())
    return cib


def down(cib: etree._Element, survey: Survey = NO_SURVEY) -> tuple[str, ...]:
    return single(rehearse(replace(of_file(cib), survey=survey)), "node b dies").down()


def test_a_device_that_has_moved_to_its_target_cannot_fence_it() -> None:
    cib = failed_on("a")
    assert "If b dies, it may stay unfenced, and its services down: power does not work from a" in notices(cib)
    assert "If a dies" not in notices(cib)
    assert down(cib) == ("web",)


def test_a_device_that_has_failed_everywhere_counts_again_when_it_answers() -> None:
    cib = failed_on("a", "b")
    devices = read_configuration(cib, {}, NOW).devices
    assert down(cib) == ("web",)
    assert down(cib, Survey(Known(tested={"power": frozenset("ab")}), devices=devices)) == ()


def test_a_failed_test_says_nothing_about_a_draft_that_changes_the_device() -> None:
    cib = failed_on()
    survey = Survey(Known(failures={"power": {"a": "no route"}}), devices=read_configuration(cib, {}, NOW).devices)
    assert down(cib, survey) == ("web",)
    assert down(edited(cib, f"{POWER} params ip=127.0.0.2"), survey) == ()
