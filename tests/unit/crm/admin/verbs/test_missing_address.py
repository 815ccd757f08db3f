"""A service cannot use its address. The right fix depends on which component sets the address."""

import pytest
from lxml import etree

from crm.health.status.read import failure_hint
from crm.policy.reasons.facts import without_stamps

WEB = '<primitive id="web" class="ocf" provider="heartbeat" type="nginx"/>'
VIP = (
    '<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="i">'
    '<nvpair id="ip" name="ip" value="10.77.0.100/24"/></instance_attributes></primitive>'
)
CIB = """<cib><configuration><resources>{}</resources></configuration><status><node_state><lrm><lrm_resources>
<lrm_resource id="web" class="ocf" provider="heartbeat" type="nginx"><lrm_rsc_op operation="start" rc-code="1" exit-reason="{}"/>
</lrm_resource></lrm_resources></lrm></node_state></status></cib>"""
REFUSED = "nginx: [emerg] bind() to {}:80 failed (99: Cannot assign requested address)"


@pytest.mark.parametrize(
    ("resources", "address", "said"),
    [
        (f'<group id="g">{VIP}{WEB}</group>', "10.77.0.200", "no resource sets 10.77.0.200; vip has 10.77.0.100: compare the address in the settings of web, and its name in /etc/hosts"),
        (f'<group id="g">{VIP}{WEB}</group>', "10.77.0.100", "vip sets 10.77.0.100: ip address shows whether it is there"),
        (f'<group id="g">{WEB}{VIP}</group>', "10.77.0.100", "let web start after vip, which sets 10.77.0.100 (group, order)"),
        (VIP + WEB, "10.77.0.100", "let web start after vip, which sets 10.77.0.100 (group, order)"),
        (WEB, "[2001:db8::1]", "no resource sets 2001:db8::1: compare the address in the settings of web, and its name in /etc/hosts"),
    ],
)  # fmt: skip
def test_the_repair_depends_on_the_owner_of_the_address(resources: str, address: str, said: str) -> None:
    cib = etree.fromstring(CIB.format(resources, REFUSED.format(address)))
    (entry,) = cib.iter("lrm_rsc_op")
    assert failure_hint(entry) == said


def test_the_netmask_may_be_wrong_and_not_the_address() -> None:
    mask = '<nvpair id="m" name="cidr_netmask" value="8"/></instance_attributes>'
    vip = VIP.replace("</instance_attributes>", mask).replace('id="vip"', 'id="web"')
    cib = etree.fromstring(CIB.format(vip, "[findif] failed: Unable to find nic or netmask."))
    (entry,) = cib.iter("lrm_rsc_op")
    said = failure_hint(entry)
    assert said.startswith("no interface there has the network of 10.77.0.100/8: ")
    assert said.endswith("crm resource param web set cidr_netmask NUMBER")


def test_an_error_is_shown_without_the_success_messages_before_it() -> None:
    error = REFUSED.format("10.0.0.1")
    assert without_stamps(f"nginx: the configuration file /etc/nginx/nginx.conf syntax is ok {error}") == error
    assert without_stamps("the disk is ok") == "the disk is ok"
