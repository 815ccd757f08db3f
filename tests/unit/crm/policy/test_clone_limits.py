"""A clone may have thousands of instances. A number that can only be a mistake is reduced."""

import pytest
from lxml import etree

from crm.policy.model import Clone
from crm.policy.state import unpack


@pytest.mark.parametrize(
    ("clone_max", "clone_node_max", "instances"),
    [
        ("600", "200", 600),
        ("600", "100000", 600),
        ("600", "100", 300),
        ("100000", "1", 256),
        ("2000000000", "2000000000", 3 * 128),
    ],
)
def test_the_number_of_instances(clone_max: str, clone_node_max: str, instances: int) -> None:
    nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in (1, 2, 3))
    meta = {"globally-unique": "true", "clone-max": clone_max, "clone-node-max": clone_node_max}
    pairs = "".join(f'<nvpair id="{name}" name="{name}" value="{value}"/>' for name, value in meta.items())
    primitive = '<primitive id="p" class="ocf" provider="pacemaker" type="Dummy"/>'
    cib = etree.fromstring(
        f'<cib><configuration><crm_config/><nodes>{nodes}</nodes><resources><clone id="c"><meta_attributes id="m">{pairs}'
        f"</meta_attributes>{primitive}</clone></resources><constraints/></configuration><status/></cib>"
    )
    (clone,) = unpack(cib, 0).resources
    assert isinstance(clone, Clone)
    assert len(clone.children) == instances
