"""`allow-migrate` as a default reaches resources that cannot migrate. A running DC stops and starts these."""

import pytest
from history_cib import dummy, state, text
from lxml import etree
from policy_cib import NOW, location, pairs, parsed

from crm.policy.schedule import schedule
from crm.policy.simulate import execute

DEFAULTS = f"<rsc_defaults>{pairs('meta_attributes', 'd', {'allow-migrate': 'true'})}</rsc_defaults>"
BUNDLE = '<bundle id="r"><podman image="i"/><network ip-range-start="192.0.2.1"/>{}</bundle>'
UNABLE = {
    "fence device": '<primitive id="r" class="stonith" type="fence_ipmilan"/>',
    "systemd": '<primitive id="r" class="systemd" type="nginx"/>',
    "lsb": '<primitive id="r" class="lsb" type="nginx"/>',
    "container": BUNDLE.format(""),
    "container with a service": BUNDLE.format(dummy("web")),
}


def tasks_of_a_move(resource: str) -> set[str]:
    cib = parsed(text([resource], [state()] * 2, constraints=location("r", "n1", "100"), more=DEFAULTS))
    for second in range(3):
        execute(cib, schedule(cib, NOW + second), NOW + second, realistic=True)
    etree.SubElement(next(cib.iter("constraints")), "rsc_location", id="ban", rsc="r", node="n1", score="-INFINITY")
    return {action.task for action in schedule(cib, NOW + 5).synapses}


@pytest.mark.parametrize("kind", UNABLE)
def test_a_resource_without_the_actions_stops_and_starts(kind: str) -> None:
    assert tasks_of_a_move(UNABLE[kind]) & {"stop", "start", "migrate_to", "migrate_from"} == {"stop", "start"}


def test_an_ocf_agent_migrates() -> None:
    assert {"migrate_to", "migrate_from"} <= tasks_of_a_move(dummy("r"))
