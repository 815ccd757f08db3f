"""Proxies, advice, charts, and the beginning of an outage."""

from ipaddress import ip_network

import pytest

from crm.api.status_answer import FenceRequest
from crm.console.advice import Offer, advice
from crm.console.pages.availability import WIDTH, bars
from crm.console.proxies import browser_address
from crm.daemon.auth.console_certificate import RENEW_S, Kept
from crm.health.availability import from_events as report
from crm.health.remedy import Step
from crm.health.status.headline import headline
from crm.health.status.model import Cause, ClusterStatus, NodeStatus, ResourceStatus, State


@pytest.mark.parametrize(
    ("peer", "forwarded", "found"),
    [
        ("192.0.2.1", ["192.0.2.9"], "192.0.2.1"),
        ("::ffff:10.0.0.1", ["192.0.2.7, 192.0.2.9"], "192.0.2.9"),
        ("10.0.0.1", ["192.0.2.9", "10.0.0.2"], "192.0.2.9"),
        ("10.0.0.1", ["192.0.2.9, unknown"], "10.0.0.1"),
        ("", ["2001:db8::1"], "2001:db8::1"),
        ("", [], ""),
    ],
)
def test_only_a_known_proxy_may_name_the_browser(peer: str, forwarded: list[str], found: str) -> None:
    assert browser_address(peer, forwarded, [ip_network("10.0.0.0/24")]) == found


def test_a_certificate_is_kept_until_names_or_key_change_or_it_is_old() -> None:
    kept = Kept(["n1"], "key", 100, "")
    assert kept.serves(["n1"], "key", 200)
    for other in ((["n1", "x"], "key", 200), (["n1"], "new", 200), (["n1"], "key", 100 + RENEW_S)):
        assert not kept.serves(*other)


@pytest.mark.parametrize(
    ("text", "command"),
    [("To see which one, type on n1", "crm why web"), ("stop it on n1", "kill 4"), ("On n1, to see why", "nginx -t")],
)
def test_a_command_for_one_machine_stays_a_command(text: str, command: str) -> None:
    found = advice(Step(text, command, node="n1"))
    assert (found.text, found.where, found.offers) == (text, "", (Offer(command),))


@pytest.mark.parametrize(
    ("state", "stopped", "since"),
    [("UNCLEAN", 1100, 1100), ("offline", 1540, 1540), ("offline", 1005, 1005), ("offline", 900, 1000)],
)
def test_an_earlier_loss_of_a_node_is_not_the_beginning_of_an_outage(state: str, stopped: int, since: int) -> None:
    status = ClusterStatus(
        *("c", "n1", True, "n1", True, "", "", "0", "", 2000),
        nodes=(NodeStatus("n2", "2", "", state),),
        resources=(ResourceStatus("web", "primitive", "ocf:x:Y", State.STOPPED, since=stopped),),
        fencing=(FenceRequest("n2", "off", "done", "", "power", "", 1000, 1002),),
        causes=(Cause("web", nodes=("n2",)),),
    )
    assert headline(status).since == since


def test_the_chart_of_a_month_shows_an_outage_of_one_second() -> None:
    month_ms, why = 30 * 86_400_000, report.Why(report.Kind.OTHER, "")
    spans = (report.Span(0, 1000, report.State.DOWN, why), report.Span(1000, month_ms, report.State.UP, why))
    assert bars(report.Row("web", report.Period("", 0, month_ms), spans)) == [("down", 0, 1), ("up", 1, WIDTH - 1)]
