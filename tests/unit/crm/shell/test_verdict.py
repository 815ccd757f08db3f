"""People and programs get the same verdict of health, and it is good only if everything is known to be well."""

import re
from pathlib import Path
from typing import Any

import pytest
from lxml import etree
from test_shell_status import NOW, OVERVIEW, cib, drawn, happened

from crm.api.status_answer import StatusAnswer
from crm.cib.brief import brief
from crm.console.event_groups import tell
from crm.daemon.gateway import messages
from crm.daemon.observers.metrics import outdated
from crm.health.codes import Code
from crm.health.metrics import exposition, health
from crm.health.status.headline import headline
from crm.health.status.merge import is_enough, merged
from crm.health.status.read import read
from crm.shell.cluster.health import lines

ROOT = Path(__file__).parents[4]
NOWHERE = "\nlocation nowhere web rule -inf: not_defined pingd"
AFTER_DB = "\nprimitive db ocf:vigil:Dummy meta target-role=Stopped\norder o Mandatory: db web"
NO_QUORUM = {"quorum": {"quorate": False, "reason": "1 of 3 votes"}}


def cluster(text: str = "", *, runs: bool = True) -> etree._Element:
    """Return a cluster with the service web. The text continues its statement."""
    root = cib(f"node 1: n1\nnode 2: n2\nprimitive power stonith:fence_lab\nprimitive web ocf:vigil:Dummy {text}")
    for resource in ("power", "web") if runs else ("power",):
        happened(root, "1", resource, "start", 0)
    return root


def page(root: etree._Element, about: dict[str, Any] = OVERVIEW) -> str:
    return exposition.render(health.with_cluster(root, StatusAnswer.decode(about), NOW))


@pytest.mark.parametrize(
    ("text", "runs", "about", "expected", "code"),
    [
        ("", True, {}, "good", ""),
        ("meta target-role=Stopped", False, {}, "good", "service-disabled"),
        ("meta target-role=Stopped\nclone c web", False, {}, "good", "service-disabled"),
        ("\nclone c web meta promotable=true target-role=Unpromoted", True, {}, "good", ""),
        ("\nclone c web meta promotable=true", True, {}, "down", "service-down"),
        (NOWHERE, False, {}, "down", "service-down"),
        (AFTER_DB, False, {}, "down", "service-down"),
        ("", True, NO_QUORUM, "down", "no-quorum"),
        ("\nproperty no-quorum-policy=ignore", True, NO_QUORUM, "warning", "no-quorum"),
        ("meta maintenance=true", True, {}, "warning", "service-in-maintenance"),
        ("", True, {"silent_links": ["link 1 to n2 is down"]}, "warning", "link-silent"),
        ("", True, {"dc": None}, "unknown", "no-dc"),
        ("", True, {"unanswered": ["the DC n2"]}, "unknown", "no-answer"),
        ("", True, {"restricted": True}, "unknown", "restricted"),
    ],
)
def test_every_display_has_the_same_verdict(
    text: str, runs: bool, about: dict[str, Any], expected: str, code: str
) -> None:
    root = cluster(text, runs=runs)
    status = read(root, StatusAnswer.decode(OVERVIEW | about), NOW)
    answer, metrics = status.to_json(), page(root, OVERVIEW | about)
    assert answer["health"] == headline(status).health == messages.status(status, ()).health == expected
    assert f"health: {expected}" in drawn(status)
    assert ("explained by: crm help " in drawn(status)) == bool(status.verdict.problems)
    assert f'vigil_health{{state="{expected}"}} 1' in metrics
    assert (
        answer["good"]
        == all(line.startswith("good") for line in lines(status.verdict, local=True))
        == (expected == "good")
    )
    assert next((each["code"] for each in answer["findings"]), "") == code
    assert all(each.cause and each.remedy and f'code="{each.code}"' in metrics for each in status.verdict.findings)


def test_the_alarms_of_the_manual_tell_an_outage_from_a_stop_on_purpose() -> None:
    manual = (ROOT / "docs/reference/metrics.md").read_text()
    rules = re.findall(r'alert: (\w+)\s+expr: (\w+)\{(\w+="[^"]+")\} == (\d)', manual)

    def firing(text: str) -> set[str]:
        return {
            alert for alert, name, label, value in rules if re.search(rf"(?m)^{name}{{.*{label}.*}} {value}$", text)
        }

    assert firing(page(cluster(NOWHERE, runs=False))) == {"ServiceDown", "NeedsAttention"}
    assert firing(page(cluster("meta target-role=Stopped", runs=False))) == set()
    assert firing(outdated(page(cluster()))) == firing(outdated("")) == {"NeedsAttention"}


@pytest.mark.parametrize("rc", [2, 5])
def test_missing_software_is_a_failure_only_while_the_service_is_down(rc: int) -> None:
    for runs in (True, False):
        root = cluster(runs=runs)
        happened(root, "2", "web", "monitor", rc)
        status = read(root, StatusAnswer.decode(OVERVIEW), NOW)
        assert (status.good, not status.failures) == (runs, runs)


def test_a_service_behind_a_lost_member_is_not_known_to_run() -> None:
    root = cluster("\nprimitive r1 ocf:pacemaker:remote", runs=False)
    state = etree.SubElement(root.find("status"), "node_state", id="r1", uname="r1", remote_node="true", in_ccm="true")
    etree.SubElement(etree.SubElement(state, "lrm", id="r1"), "lrm_resources")
    happened(root, "2", "r1", "start", 0)
    happened(root, "r1", "web", "start", 0)
    assert read(root, StatusAnswer.decode(OVERVIEW), NOW).good
    root.find("status/node_state[@id='2']").attrib.update({"in_ccm": "false", "crmd": "offline"})
    findings = read(root, StatusAnswer.decode(OVERVIEW | NO_QUORUM), NOW).verdict.findings
    assert {each.subject for each in findings if each.code is Code.SERVICE_DOWN} == {"r1", "web"}


def test_the_cause_in_another_resource_needs_the_whole_configuration() -> None:
    before, root = read(cluster(AFTER_DB), StatusAnswer.decode(OVERVIEW), NOW), cluster(AFTER_DB, runs=False)
    assert is_enough(
        before, merged(before, read(brief(cluster(AFTER_DB), ["web"]), StatusAnswer.decode(OVERVIEW), NOW))
    )
    assert not is_enough(before, merged(before, read(brief(root, ["web"]), StatusAnswer.decode(OVERVIEW), NOW)))
    assert "wait until db" in headline(read(brief(root), StatusAnswer.decode(OVERVIEW), NOW)).reason


@pytest.mark.parametrize(
    ("starts", "runs", "back", "setback"),
    [
        ([("power", True), ("web", False), ("web", True)], True, "web", ""),
        ([("vip", True), ("web", False)], True, "", "web failed during the recovery"),
        ([("vip", True)], False, "", "web is down now"),
        ([("power", True)], True, "", ""),
    ],
)
def test_history_reports_a_recovery_only_if_it_was_complete(
    starts: list[tuple[str, bool]], runs: bool, back: str, setback: str
) -> None:
    results = ({"event": "action_result", "operation": "start", "resource": name, "ok": ok} for name, ok in starts)
    events = [{"event": "peer_lost", "peer": "n2"}, *results]
    records = [{**each, "node": "n1", "order": n, "time_ms": 1000 * n} for n, each in enumerate(events)]
    story = tell("c", records, read(cluster(runs=runs), StatusAnswer.decode(OVERVIEW), NOW))
    assert (story.back, story.setback, bool(story.away_ms)) == (back, setback, bool(back))
