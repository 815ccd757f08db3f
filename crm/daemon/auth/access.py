"""Decides what clients of the local API may read and change, according to the access control lists.

Theory of operation. The socket accepts root, the daemon's own user, and members of one group. Root, the daemon's user
and hacluster may do everything. So may the others, until `enable-acl` is true: then the lists of the CIB say what they
may read and change (`crm.cib.acl`), whichever method they use.

Most methods check the lists themselves, since the answer depends on the request. `guard` checks all other methods
before they run: reading methods need read permission on `<cib>`, everything else needs write permission. So a new
method that ignores the lists is closed, not open.

The same rules apply to users behind the gateway. A certificate identifies them, and is valid while the CIB lists it
(`crm.cib.records.certificates`). They are never root or hacluster, whatever the gateway says. Users of the web console
have a session instead, signed with this cluster's key (`crm.daemon.auth.sessions`). A session can belong to root.
"""

import grp
import os
import pwd
from typing import Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.calls import NAMING
from crm.api.server import FOR_GATEWAY, LOGIN, Call, Peer
from crm.cib import acl, xml
from crm.cib.acl import Access, Permissions
from crm.cib.records import certificates

CHECKED: Final = frozenset(
    {
        *(
            "cib.query",
            "cib.apply",
            "cib.check",
            "cib.history",
            "cib.version",
            "cib.brief",
            "cib.changes",
            "status",
            "membership",
            "node.ping",
            "wait",
        ),
        *(LOGIN, *FOR_GATEWAY, "console.link", "console.authority"),
        *("attribute.query", "attribute.update", "resource.cleanup", "resource.refresh", "resource.fail"),
    }
)
"""Methods that check the access control lists themselves, or return nothing that the lists protect."""
READING: Final = frozenset(
    {
        "events",
        "events.recent",
        "events.query",
        "availability.record",
        "messaging.query",
        "metrics",
        "node.machine",
        "fencing.history",
        "fencing.devices",
        "replication.measure",
    }
)
"""Methods that return data about the whole cluster."""


class Visitor:
    """The client of one call, with its permissions from the access control lists of `document`."""

    def __init__(self, call: Call, document: etree._Element) -> None:
        self.user, self.groups = user_of(call)
        self._document = document
        self.restricted = acl.restricted(document, self.user)
        self._permissions = Permissions(document, self.user, self.groups) if self.restricted else None

    @property
    def reads_everything(self) -> bool:
        return self._of(self._document) in (Access.READ, Access.WRITE)

    def writes(self) -> list[str] | None:
        """Return which of `cib`, `status` and `parts` (any at all) the client may change; None: it has no limits."""
        if self._permissions is None:
            return None
        places = (self._document, *self._document.iterchildren(xml.STATUS))
        found = [str(each.tag) for each in places if self._of(each) is Access.WRITE]
        return [*found, "parts"] if self._permissions.grants_write else found

    def readable(self, document: etree._Element | None = None) -> etree._Element:
        """Return the CIB, or an earlier version of it, without the parts that the client may not read.

        Raise ApiError if nothing is left.
        """
        found = acl.readable(
            self._document if document is None else document, self.user, self.groups, rules=self._document
        )
        if found is None:
            raise ApiError(errors.PERMISSION_DENIED, "the access control lists let you read nothing")
        return found

    def need_write(self, *elements: etree._Element) -> None:
        """Raise an ApiError that names the elements of the CIB which the client may not change, if there are any."""
        denied = [xml.path_of(element) for element in elements if self._of(element) is not Access.WRITE]
        if denied:
            more = f" and {len(denied) - 1} more" if len(denied) > 1 else ""
            text = f"permission denied: user {self.user} may not change {denied[0]}{more}"
            raise ApiError(errors.PERMISSION_DENIED, text)

    def _of(self, element: etree._Element) -> Access:
        return Access.WRITE if self._permissions is None else self._permissions.of(element)


def guard(call: Call, document: etree._Element) -> None:
    """Raise an ApiError if the access control lists do not permit this method to this user."""
    if call.peer.user and (call.peer.certificate or not call.peer.session):
        _need_certificate(call.peer, document)
    if call.method in CHECKED:
        return
    visitor = Visitor(call, document)
    if call.method == "events.remark":  # Everybody's status shows it as the reason of a change.
        if visitor.writes() == []:
            raise ApiError(errors.PERMISSION_DENIED, f"permission denied: user {visitor.user} may change nothing")
    elif call.method in READING:
        if not visitor.reads_everything:
            text = f"permission denied: {call.method} needs permission to read the whole CIB"
            raise ApiError(errors.PERMISSION_DENIED, text)
    else:
        visitor.need_write(document)


def _need_certificate(peer: Peer, document: etree._Element) -> None:
    if peer.user in acl.UNRESTRICTED:
        raise ApiError(errors.PERMISSION_DENIED, f"nobody is {peer.user} over the network")
    if not certificates.accepts(document, peer.certificate, peer.user):
        text = (
            f"the certificate {peer.certificate} of {peer.user} is not valid any more; make another on a node: "
            f"crm cluster certificate {peer.user}"
        )
        raise ApiError(errors.PERMISSION_DENIED, text)


def name_of(peer: Peer) -> str:
    return peer.user or peer.name or (str(peer) if peer.uid else "root")


def user_of(call: Call) -> tuple[str, tuple[str, ...]]:
    """Return the user and the groups to look up in the access control lists.

    The name is empty for root and the daemon's own user, who may do everything.

    Root, the daemon's user and hacluster may ask in the name of another user (`Call.named_user`), to see what that
    user can read or change.
    """
    peer = call.peer
    wanted = call.named_user
    unrestricted = not peer.user and peer.uid in (0, os.geteuid())
    if wanted is not None and (unrestricted or name_of(peer) in acl.UNRESTRICTED):
        return ("", ()) if wanted in acl.UNRESTRICTED else (wanted, call.named_groups)
    if call.method in NAMING and call.text("user") is not None:
        raise ApiError(errors.PERMISSION_DENIED, "only root and hacluster may ask in the name of another user")
    if unrestricted:
        return "", ()
    return name_of(peer), peer.group_names


def user_id(user: str) -> int | None:
    """Return the id of the user; None for an empty or unknown name."""
    try:
        return pwd.getpwnam(user).pw_uid if user else None
    except KeyError:
        return None


def group_id(group: str) -> int | None:
    """Return the id of the group, given by name or number; None for an empty or unknown name."""
    if group.isdigit():
        return int(group)
    try:
        return grp.getgrnam(group).gr_gid if group else None
    except KeyError:
        return None
