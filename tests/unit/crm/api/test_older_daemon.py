"""`CIB_user` works with a daemon that lacks the parameter `as_user`, and gives the user no more permissions."""

from typing import Any

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.api.client import Client

CIB = """<cib><configuration><crm_config><cluster_property_set id="o"><nvpair id="a" name="enable-acl" value="{}"/>
</cluster_property_set></crm_config><nodes/><resources><primitive id="web"/></resources><acls>
<acl_role id="read"><acl_permission id="p1" kind="read" xpath="/cib"/></acl_role>
<acl_role id="status"><acl_permission id="p2" kind="write" xpath="/cib/status"/></acl_role>
<acl_role id="hide"><acl_permission id="p3" kind="deny" reference="web"/></acl_role>
<acl_target id="ann"><role id="read"/></acl_target><acl_target id="bob"><role id="read"/><role id="status"/></acl_target>
<acl_target id="eve"><role id="read"/><role id="hide"/></acl_target></acls></configuration><status/></cib>"""


class ToOlderDaemon(Client):
    """A client whose daemon answers as ef6e803d does. `served`: the requests that it has carried out."""

    def __init__(self, *, root: bool = True, lists: bool = True) -> None:
        super().__init__("/nowhere")
        self.root, self.cib, self.served = root, CIB.format(str(lists).lower()), []

    def _ask(self, method: str, params: dict[str, Any]) -> Any:
        params = {key: value for key, value in params.items() if value is not None}
        if "as_user" in params:
            raise ApiError(errors.BAD_REQUEST, "no parameter", [ErrorItem("error", "unknown-parameter", "as_user", "")])
        if "user" in params and not self.root:
            raise ApiError(errors.PERMISSION_DENIED, "only root and hacluster may ask in the name of another user")
        self.served.append((method, params))
        return {"xml": self.cib}


@pytest.mark.parametrize(("root", "sent"), [(True, {"user": "ann"}), (False, {})])
def test_a_change_names_the_user_if_the_caller_may(root: bool, sent: dict, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CIB_user", "ann")
    client = ToOlderDaemon(root=root)
    client.call("cib.apply", operation="erase")
    assert client.served[-1] == ("cib.apply", {"operation": "erase", **sent})


@pytest.mark.parametrize(
    ("user", "method", "params", "allowed"),
    [
        ("ann", "status", {}, True),
        ("eve", "status", {}, False),
        ("eve", "membership", {}, True),
        ("ann", "resource.cleanup", {}, False),
        ("bob", "resource.cleanup", {}, True),
        ("bob", "attribute.update", {"lifetime": "reboot"}, True),
        ("bob", "attribute.update", {"lifetime": "forever"}, False),
        ("bob", "node.fence", {}, False),
    ],
)
def test_other_methods_follow_the_lists(user, method, params, allowed, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CIB_user", user)
    without_lists = ToOlderDaemon(lists=False)
    without_lists.call(method, **params)
    assert without_lists.served[-1] == (method, params)
    client = ToOlderDaemon()
    if allowed:
        client.call(method, **params)
    else:
        with pytest.raises(ApiError, match="permission denied"):
            client.call(method, **params)
    assert ((method, params) in client.served) == allowed
