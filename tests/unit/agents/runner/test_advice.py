"""Warnings about a resource's configuration, given before the resource fails."""

import pytest

from agents.runner.advice import default_times, missing
from agents.runner.metadata import Action, AgentMetadata
from agents.types import AgentId

DATABASE = AgentMetadata(
    AgentId.parse("ocf:heartbeat:pgsql"),
    actions=(Action("start", 120_000), Action("stop", 120_000), Action("promote", 120_000), Action("monitor", 60_000)),
)
INSTALLED = {"lsb": ["networking", "web"], "systemd": ["nginx", "postgresql@", "getty@tty1"], "heartbeat": ["IPaddr"]}


def test_a_default_timeout_below_the_advice_is_reported_with_the_fix() -> None:
    problem = default_times(DATABASE, {"monitor": 60_000}, 20_000)
    assert problem is not None
    assert problem.message == (
        "the default timeout of 20 s is shorter than ocf:heartbeat:pgsql advises: "
        "op start timeout=120s op stop timeout=120s"
    )
    promotable = default_times(DATABASE, {"start": 120_000, "stop": None}, 20_000, promotable=True)
    assert promotable is not None
    assert promotable.message.endswith("advises: op stop timeout=120s op promote timeout=120s")


def test_explicit_timeouts_or_a_long_default_get_no_warning() -> None:
    assert default_times(DATABASE, {"start": 30_000, "stop": 30_000}, 20_000) is None
    assert default_times(DATABASE, {}, 120_000) is None


@pytest.mark.parametrize(
    "agent",
    [
        *("lsb:web", "systemd:nginx", "systemd:nginx.service", "systemd:postgresql@15-main", "systemd:getty@tty1"),
        *("systemd:web.socket", "service:web", "service:nginx", "heartbeat:IPaddr", "ocf:x:nothing", "stonith:fence_x"),
    ],
)
def test_an_installed_or_uncheckable_agent_is_not_reported_missing(agent: str) -> None:
    assert missing(AgentId.parse(agent), lambda standard: INSTALLED[standard]) is None


@pytest.mark.parametrize(
    ("agent", "message"),
    [
        ("lsb:wbe", "there is no init script /etc/init.d/wbe; did you mean web?"),
        ("systemd:ngnix", "there is no unit ngnix; did you mean nginx?"),
        ("systemd:mysql@1", "there is no unit mysql@1"),
        ("service:zzz", "there is neither an init script nor a unit zzz"),
        ("heartbeat:apache", "there is no script /etc/ha.d/resource.d/apache"),
    ],
)
def test_a_missing_agent_is_reported(agent: str, message: str) -> None:
    problem = missing(AgentId.parse(agent), lambda standard: INSTALLED[standard])
    assert problem is not None
    assert (problem.severity, problem.message) == ("warning", message)
