"""An edit of one address must not silently cost the others, or mislead the notify scripts."""

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.forecast.review.problems import of_edit

LIST = 'primitive gw ocf:vigil:Addresses params nic=eth0 addresses="{}" op monitor interval=5s\n'
NOTIFY = 'primitive tell ocf:vigil:Notify params address="fe80::1%eth0" op monitor interval=1s\n'


@pytest.mark.parametrize(
    ("addresses", "codes"),
    [
        ("192.0.2.2/24,dev=eth1 FE80:0::1/64", []),
        ("192.0.2.2 fe80::1/64", ["wrong-address"]),
        ("192.0.2.1/24 fe80::1/64 192.0.2.1/32", ["wrong-address"]),
        ("192.0.2.1/24", ["names-no-address"]),
    ],
)
def test_an_edit_names_what_would_break(addresses, codes):
    before = Configuration(xml.empty("site"))
    before.apply(parse(LIST.format("192.0.2.1/24 fe80::1/64") + NOTIFY), Mode.UPDATE)
    edit = Configuration(before.root)
    edit.apply(parse(LIST.format(addresses)), Mode.UPDATE)
    assert [each.code for each in of_edit(edit)] == codes
