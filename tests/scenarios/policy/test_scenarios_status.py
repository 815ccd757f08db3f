"""`crm status` names the reason of a service that is down, also if no agent has failed."""

from typing import Any

from policy_cib import NOW, cib, group, location, parsed, primitive

from crm.api.status_answer import StatusAnswer
from crm.health.status.headline import stopped_service
from crm.health.status.read import read

ABOUT: dict[str, Any] = {
    "node": "n1",
    "dc": "n1",
    "quorum": {"quorate": True},
    "view": {"id": "1.1", "members": [{"id": 1, "name": "n1"}, {"id": 2, "name": "n2"}]},
}
TICKET = '<rsc_ticket id="t" rsc="web" ticket="site" loss-policy="stop"/>'


def first_line(text: str, **about: Any) -> str:
    notice = stopped_service(read(parsed(text), StatusAnswer.decode({**ABOUT, **about}), NOW))
    assert notice is not None
    return notice.cause


def test_bans_are_the_reason() -> None:
    bans = (location("web", "n1", "-INFINITY"), location("web", "n2", "-INFINITY"))
    said = first_line(cib(primitive("web"), nodes=2, constraints=bans))
    assert "location constraint web-on-n1--INFINITY bans it from n1, and location" in said


def test_a_ticket_is_the_reason_once_for_all_nodes() -> None:
    said = first_line(cib(group("web", primitive("ip"), primitive("site")), nodes=2, constraints=(TICKET,)))
    assert said.startswith("web is down: ticket site is not granted")
    assert said.count("ticket site") == 1


def test_a_user_with_restricted_access_gets_no_reason() -> None:
    bans = (location("web", "n1", "-INFINITY"), location("web", "n2", "-INFINITY"))
    assert first_line(cib(primitive("web"), nodes=2, constraints=bans), restricted=True) == "web is down."


def test_nodes_that_an_operator_has_closed_are_named_with_the_commands() -> None:
    closed = {"n1": {"maintenance": "true"}, "n2": {"standby": "on"}}
    said = first_line(cib(primitive("web"), nodes=2, attributes=closed))
    assert "n1 is in maintenance (end it: crm node ready n1), and n2 is in standby (end it: crm node online n2)" in said


def test_a_ban_is_the_reason_beside_an_old_failure_on_the_other_node() -> None:
    failed = {"n2": {"fail-count-web#start_0": "INFINITY"}}
    bans = (location("web", "n1", "-INFINITY"),)
    said = first_line(cib(primitive("web"), nodes=2, constraints=bans, attributes=failed))
    assert said == "web is down: location constraint web-on-n1--INFINITY bans it from n1."


def test_a_service_that_the_cluster_can_start_says_so() -> None:
    """The cluster may have decided before there was room for the service. Then no other notice says why it is down."""
    notice = stopped_service(read(parsed(cib(primitive("web"), nodes=1)), StatusAnswer.decode(ABOUT), NOW))
    assert notice is not None
    assert notice.cause == "web is down: it is to start on n1."
    assert notice.remedy.splitlines()[0].endswith(":  crm resource refresh web")
