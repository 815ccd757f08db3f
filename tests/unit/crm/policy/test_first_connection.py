"""A machine that nobody has seen since the cluster started may run services. Its probes come before their starts."""

import pytest
from test_arrivals import DUMMY, history, operation, state

from crm.cib import xml
from crm.policy.schedule import schedule

SERVICES = {
    "primitive": f'<primitive id="web" {DUMMY}/>',
    "group": f'<group id="all"><primitive id="web" {DUMMY}/></group>',
    "clone": f'<clone id="all"><primitive id="web" {DUMMY}/></clone>',
}


def starts(service: str, setting: str) -> bool:
    """Return whether web starts while n1 connects to r1."""
    name, value = setting.split("=")
    meta = f'<meta_attributes id="m"><nvpair id="a" name="{name}" value="{value}"/></meta_attributes>'
    connecting = state("n1", history("r1", operation("r1", "start", 193, "n1", -1)))
    document = xml.parse(
        '<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config/>'
        f'<nodes><node id="n1" uname="n1"/></nodes><resources>{service}'
        f'<primitive id="r1" class="ocf" provider="pacemaker" type="remote">{meta}</primitive>'
        '<primitive id="power" class="stonith" type="fence_sim"/></resources>'
        '<constraints><rsc_location id="l" rsc="web" node="r1" score="-INFINITY"/></constraints></configuration>'
        f"<status>{connecting}</status></cib>"
    )
    actions = schedule(document, 200).synapses
    return any(action.task == "start" and action.key.startswith("web") for action in actions)


@pytest.mark.parametrize("service", SERVICES.values(), ids=SERVICES)
@pytest.mark.parametrize("setting", ["is-managed=false", "maintenance=true"])
def test_services_wait_even_if_the_connection_is_unmanaged(service: str, setting: str) -> None:
    assert not starts(service, setting)
    assert starts(service, "is-managed=true"), "the graph has the start, after the probe"
