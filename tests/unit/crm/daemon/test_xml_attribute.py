"""An attribute in the text of a document."""

import pytest
from lxml import etree

from crm.daemon.base.xml_attribute import attribute


@pytest.mark.parametrize("value", ["", "n1 n2", "a<b>&\"c'", "two\nlines\tand a tab", "\N{SNOWMAN} \N{PILE OF POO}"])
def test_an_attribute_is_read_as_it_was_given(value: str) -> None:
    text = attribute("reasons", value)
    assert etree.fromstring(f"<graph {text} x='1'/>").attrib == {"reasons": value, "x": "1"}
