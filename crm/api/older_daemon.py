"""Applies `CIB_user` to a request for a daemon of an older version, which lacks the parameter `as_user`.

Theory of operation. Such a daemon knows another user only in `cib.query` and `cib.apply`, as the parameter `user`. For
other methods the client asks the access control lists itself, and then sends the request in its own name. The caller
is root or hacluster in this case, so it gains no permission. The check is stricter than that of a new daemon: the user
needs permission for the whole CIB, or for the whole status section.
"""

from collections.abc import Callable
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.calls import NAMING
from crm.api.users import groups_of
from crm.cib import acl, xml
from crm.cib.acl import Access

Ask = Callable[[str, dict[str, Any]], Any]
"""Function that sends a request in the caller's own name, and returns the result."""

_OPEN: Final = frozenset(("membership", "node.ping", "wait", "events.remark"))
"""Methods that return nothing that the lists protect."""
_READING: Final = frozenset(
    {
        *("status", "attribute.query", "cib.history", "cib.version", "cib.brief", "cib.changes", "metrics"),
        *("events", "events.recent", "events.query", "availability.record", "messaging.query"),
        *("fencing.history", "fencing.devices"),
    }
)
_OF_THE_STATUS: Final = frozenset(("resource.cleanup", "resource.refresh", "resource.fail"))


def parameters(ask: Ask, user: str, method: str, params: dict[str, Any]) -> dict[str, Any]:
    """Return the parameters with which an older daemon serves a request of `user`. Raise ApiError if it is denied."""
    if method in _OPEN or (method in NAMING and params.get("user")) or not _may_name_users(ask):
        return params
    if method in NAMING:
        return {**params, "user": user}
    document = xml.parse(ask("cib.query", {})["xml"])
    if not acl.restricted(document, user):
        return params
    permissions = acl.Permissions(document, user, groups_of(user))
    transient = method == "attribute.update" and params.get("lifetime", "reboot") == "reboot"
    needed = xml.ensure_section(document, xml.STATUS) if transient or method in _OF_THE_STATUS else document
    enough = (Access.READ, Access.WRITE) if method in _READING else (Access.WRITE,)
    if all(permissions.of(each) in enough for each in needed.iter("*")):
        return params
    text = (
        f"permission denied: this node's daemon is of an older version, so for {method} user {user} needs "
        f"permission to {enough[0]} all of {xml.path_of(needed)}"
    )
    raise ApiError(errors.PERMISSION_DENIED, text)


def _may_name_users(ask: Ask) -> bool:
    """Return whether the caller is root or hacluster. All others keep their own permissions."""
    try:
        ask("cib.query", {"user": "root", "scope": "nodes"})
    except ApiError as error:
        if error.code != errors.PERMISSION_DENIED:
            raise
        return False
    return True
