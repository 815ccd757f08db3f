"""A secret value is a file of each node. The configuration can refer to one that this node does not have."""

from typing import Any

import pytest
from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import secrets

CIB = etree.fromstring(
    """<cib><configuration><resources><group id="g"><primitive id="db"><instance_attributes id="i">
    <nvpair id="a" name="password" value="lrm://"/><nvpair id="b" name="token" value="lrm://"/>
    <nvpair id="c" name="user" value="app"/></instance_attributes></primitive></group></resources></configuration></cib>"""
)


class Node:
    """A node that has the secret `token`, and refuses every other value with this code."""

    def __init__(self, code: str) -> None:
        self.code = code

    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        if parameters["name"] != "token":
            raise ApiError(self.code, "no")
        return {"value": "x", "fits": True}


@pytest.mark.parametrize(("code", "count"), [(errors.NOT_FOUND, 1), (errors.PERMISSION_DENIED, 0)])
def test_only_a_value_that_is_certainly_missing_is_named(code: str, count: int) -> None:
    found = secrets.lacking(Node(code), secrets.referred_to(CIB))
    assert len(found) == count
    assert all(text.endswith("cibsecret set db password VALUE") for text in found)
