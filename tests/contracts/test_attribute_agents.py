"""What forecasts assume about the attributes and promotion scores of agents, checked by running the agents.

Each agent gets programs that only record what it asks `attrd_updater`, `crm_attribute` and `crm_master` to do.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from crm.policy.agent_values import setters
from crm.policy.model import ClusterState, Primitive
from crm.policy.state import unpack

OWN = Path(__file__).parents[2] / "agents" / "ocf"


def installed(agent: str, *more: object) -> object:
    return pytest.param(agent, *more, marks=pytest.mark.needs(agent), id=agent)


def configured(agent: str, parameters: dict[str, str]) -> tuple[ClusterState, Primitive]:
    _, provider, name = agent.split(":")
    pairs = "".join(f'<nvpair id="{key}" name="{key}" value="{value}"/>' for key, value in parameters.items())
    primitive = f'<primitive id="r" class="ocf" provider="{provider}" type="{name}"><instance_attributes id="a">{pairs}'
    text = f"<cib><configuration><resources>{primitive}</instance_attributes></primitive></resources></configuration></cib>"
    state = unpack(etree.fromstring(text), 0)
    return state, state.resources[0].leaves()[0]


def asked(folder: Path, agent: str, parameters: dict[str, str], *actions: str) -> str:
    """Run some actions of an agent. Return the arguments with which it has called the tools."""
    _, provider, name = agent.split(":")
    log = folder / "calls"
    log.write_text("")
    for tool in ("attrd_updater", "crm_attribute", "crm_master"):
        (folder / tool).write_text(f'#!/bin/sh\necho "$*" >> {log}\n')
        (folder / tool).chmod(0o755)
    given = {"state": str(folder / "state"), "pidfile": str(folder / "pid"), "CRM_meta_timeout": "20000", **parameters}
    environment = {f"OCF_RESKEY_{key}": value for key, value in given.items()}
    environment |= dict.fromkeys(("HA_SBIN_DIR", "HA_RSCTMP", "HA_VARRUN"), str(folder))
    environment |= {"PATH": f"{folder}:{os.environ['PATH']}", "OCF_ROOT": "/usr/lib/ocf", "OCF_RESOURCE_INSTANCE": "r"}
    program = OWN / name if provider == "vigil" else Path("/usr/lib/ocf/resource.d", provider, name)
    for action in actions:
        subprocess.run([program, action], env=environment, capture_output=True, timeout=60, check=False)
    return log.read_text()


@pytest.mark.parametrize(
    ("agent", "parameters", "exact"),
    [
        ("ocf:vigil:Check", {"command": "true"}, True),
        installed(
            "ocf:pacemaker:ping", {"host_list": "127.0.0.1 127.0.0.2", "multiplier": "100", "attempts": "1"}, True
        ),
        installed("ocf:pacemaker:attribute", {}, True),
        installed("ocf:pacemaker:ifspeed", {"iface": "lo"}, False),
        installed("ocf:pacemaker:HealthCPU", {}, False),
        installed("ocf:pacemaker:HealthIOWait", {}, False),
        installed("ocf:pacemaker:SysInfo", {}, False),
        installed(
            "ocf:heartbeat:ethmonitor", {"interface": "lo", "link_status_only": "true", "repeat_count": "1"}, False
        ),
    ],
)
def test_an_agent_sets_and_deletes_what_forecasts_assume(
    tmp_path: Path, agent: str, parameters: dict[str, str], exact: bool
) -> None:
    running, stop = asked(tmp_path, agent, parameters, "start", "monitor"), asked(tmp_path, agent, parameters, "stop")
    for setting in setters.of(*configured(agent, parameters)):
        value = f"{setting.good}\\b" if exact else ""
        assert re.search(rf"-n {setting.name} -[UBv] {value}", running)
        assert ("-D" in stop.split()) is not (setting.stays or setting.stopped is not None)
        assert setting.stopped is None or f"-U {setting.stopped}" in stop


@pytest.mark.parametrize(
    "agent", ["ocf:vigil:Stateful", installed("ocf:pacemaker:Stateful"), installed("ocf:heartbeat:Stateful")]
)
def test_the_promotion_score_follows_the_role(tmp_path: Path, agent: str) -> None:
    scores = setters.fixed_scores(*configured(agent, {}))
    for action in ("start", "promote", "demote", "stop"):
        last = asked(tmp_path, agent, {}, action).split()[-1]
        assert last in ((scores[action],) if scores[action] else ("-D", "--delete"))
