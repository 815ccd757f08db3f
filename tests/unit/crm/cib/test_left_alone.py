"""The keepers of databases ask whether the cluster leaves their resource alone."""

import pytest
from lxml import etree

from crm.cib.maintenance import is_left_alone
from crm.cib.settings import Reader
from crm.cib.windows import Scope, open_window


def cib_with(**settings):
    def of(place, kind="meta_attributes"):
        name, _, value = settings.get(place, "other=1").partition("=")
        return f'<{kind} id="{place}-set"><nvpair id="{place}-pair" name="{name}" value="{value}"/></{kind}>'

    nodes = "".join(f'<node id="{n[1]}" uname="{n}">{of(n, "instance_attributes")}</node>' for n in ("n1", "n2"))
    leaves = "".join(f'<primitive id="{each}">{of(each)}</primitive>' for each in ("sibling", "db"))
    return etree.fromstring(
        f"""<cib><configuration><crm_config>{of("cluster", "cluster_property_set")}</crm_config><nodes>{nodes}</nodes>
        <resources><clone id="dbs">{of("clone")}<group id="both">{leaves}</group></clone></resources>
        <rsc_defaults>{of("defaults")}</rsc_defaults></configuration><status/></cib>"""
    )


@pytest.mark.parametrize(
    ("settings", "alone"),
    [
        ({}, False),
        ({"cluster": "maintenance-mode=true"}, True),
        ({"cluster": "maintenance-mode=false"}, False),
        ({"n1": "maintenance=on"}, True),
        ({"n2": "maintenance=on"}, False),
        ({"clone": "maintenance=True"}, True),
        ({"db": "is-managed=false"}, True),
        ({"sibling": "is-managed=false"}, False),
        ({"defaults": "is-managed=false"}, True),
        ({"defaults": "is-managed=false", "clone": "is-managed=true"}, False),
    ],
)
def test_maintenance_is_read_from_cluster_node_and_resource(settings, alone):
    assert is_left_alone(Reader(cib_with(**settings)), "db", "n1") is alone


@pytest.mark.parametrize(
    ("owner", "scope"), [("crm_config", Scope.CLUSTER), ("node", Scope.NODE), ("clone", Scope.RESOURCE)]
)
def test_a_window_counts_until_its_end(owner, scope):
    cib = cib_with()
    open_window(next(cib.iter(owner)), scope, "2001-09-09 01:46:40Z")
    assert is_left_alone(Reader(cib, 10**9 - 5), "db", "n1")
    assert not is_left_alone(Reader(cib, 10**9 + 5), "db", "n1")
