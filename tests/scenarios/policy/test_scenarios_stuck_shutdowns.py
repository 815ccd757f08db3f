"""A shutdown that cannot finish is a finding with its cause, and has an alert. One that makes progress is none."""

from typing import Any

import pytest
from history_cib import dummy, entry, history, state, text
from policy_cib import NOW, cib, clone, group, parsed, primitive
from policy_parts import DEVICE, FENCING, GONE, NO_PROBES, transient

from crm.api.status_answer import StatusAnswer
from crm.health.alerts.downtimes import Downtimes
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.incidents import Incidents
from crm.health.alerts.planned_work import LASTING_MS
from crm.health.alerts.selection import picture_of
from crm.health.status.blocked_shutdown import SILENCE_S
from crm.health.status.read import read
from crm.policy.explain import explain_text

ABOUT = {"node": "n1", "dc": "n1", "quorum": {"quorate": True}}
STARTED = entry("start")


def causes(document: str, after_s: int = 0, **about: object) -> list[str]:
    findings = read(parsed(document), StatusAnswer.decode({**ABOUT, **about}), NOW + after_s).verdict.problems
    return [each.cause for each in findings if each.code == "node-held-up"]


def leaving(resources: list[str], *histories: str, **more: Any) -> str:
    return text(resources, [state(*histories, transient={"shutdown": str(NOW)})], **more)


def failed_stop(**more: Any) -> str:
    return leaving([dummy("web", "stop 0 on-fail=block")], history("web", STARTED, entry("stop", 1)), **more)


def one_way(name: str, first: str, then: str) -> str:
    (first, task), (then, next_task) = first.split(":"), then.split(":")
    actions = f'first-action="{task}" then-action="{next_task}"'
    return f'<rsc_order id="{name}" first="{first}" then="{then}" {actions} symmetrical="false"/>'


def test_a_failed_stop_is_the_cause() -> None:
    assert causes(failed_stop()) == ["The shutdown of n1 waits. web is blocked: stop failed on n1 (error)."]


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize("notify", ["true", "false"])
@pytest.mark.parametrize("then", ["ip", "g"])
def test_the_ordering_of_the_blocked_action_is_named(step: int, notify: str, then: str) -> None:
    dbs = clone("dbs", primitive("db", stateful=True), {"promotable": "true", "maintenance": "true", "notify": notify})
    orders = (one_way("up", "dbs:promote", f"{then}:start"), one_way("down", "dbs:stop", f"{then}:stop"))[::step]
    resources, active = (dbs, group("g", primitive("disk"), primitive("ip"))), {"n1": ("disk", "ip", "db promoted")}
    document = cib(*resources, constraints=orders, nodes=1, options=NO_PROBES, active=active)
    document = transient(document, 1, shutdown=str(NOW))
    (cause,) = causes(document)
    for said in (cause, explain_text(parsed(document), "ip", None, NOW)):
        assert "until dbs stops (ordering constraint down)" in said
        assert "maintenance" in said
        assert "constraint up" not in said


def test_an_unmanaged_member_is_the_cause() -> None:
    members = group("g", primitive("disk"), primitive("web", {"is-managed": "false"}))
    (cause,) = causes(leaving([members], history("disk", STARTED), history("web", STARTED)))
    assert "disk cannot stop on n1 before web: web is unmanaged" in cause


def test_a_fencing_that_fails_is_the_cause() -> None:
    document = cib(DEVICE, primitive("web"), nodes=2, options=FENCING, active={"n2": ("web",)}, state={"n2": GONE})
    document = transient(document, 1, shutdown=str(NOW))
    assert not causes(document)
    (cause,) = causes(document, fencing={"history": [{"target": "n2", "outcome": "failed", "text": "no route"}]})
    assert "n2 must be fenced" in cause
    assert "no route" in cause


@pytest.mark.parametrize("managed", ["true", "false"])
def test_any_other_cause_shows_as_silence(managed: str) -> None:
    document = leaving([primitive("web", {"is-managed": managed})], history("web", STARTED))
    assert not causes(document, SILENCE_S - 1)
    assert causes(document, SILENCE_S, dc="")[0].endswith("There is no DC.")


@pytest.mark.parametrize(
    "stop", [{"op-status": "-1", "call-id": "-1", "rc-code": "193"}, {"exec-time": "990000"}], ids=["running", "ended"]
)
def test_a_long_stop_is_no_finding(stop: dict[str | bytes, str | bytes]) -> None:
    document = parsed(leaving([dummy("web")], history("web", STARTED, entry("stop"))))
    document.findall(".//*[@operation='stop']")[0].attrib.update({**stop, "last-rc-change": str(NOW)})
    assert "node-held-up" not in read(document, StatusAnswer.decode(ABOUT), NOW + 1000).verdict.summary


@pytest.mark.parametrize("quorate", [True, False], ids=["one node", "the last node"])
def test_an_alert_has_the_cause(quorate: bool) -> None:
    incidents, about = Incidents(), {**ABOUT, "quorum": {"quorate": quorate}}
    narrator, picture = (
        IncidentReporter(incidents, Downtimes()),
        picture_of(parsed(failed_stop(quorate=quorate)), StatusAnswer.decode(about), NOW),
    )
    for now_ms in (NOW * 1000, NOW * 1000 + LASTING_MS):
        narrator.on_picture(picture, ["chat/all"], lambda _: False, now_ms)
    assert causes(failed_stop())[0] in [each.incident.opening for each in incidents.owed()["chat/all"]]
