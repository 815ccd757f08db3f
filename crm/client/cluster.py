"""`Cluster`: the methods of the network API as typed Python functions."""

from collections.abc import Iterator, Sequence
from copy import copy
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Literal

import grpc

from crm.api.proto import cluster_pb2 as pb
from crm.client.connection import Lifeline, credentials, explain, method, open_channel

Warnings = list[pb.ErrorItem]
DEFAULT_TIMEOUT_S: Final = 60.0
WAIT_S: Final = 300.0
GRACE_S: Final = 10.0
"""Extra time in seconds in which the server can report that the time limit was exceeded."""
SWITCHOVER_S: Final = 600.0
"""Time for the answer to a switchover. It is longer than the limits of the gateway."""


class Cluster:
    """A connection to a cluster, until `close`.

    `hosts`: `n1`, `n1:5412`, or several of them, with commas or as a list. The first one that answers is used.
    `certificate`: a file from `crm cluster certificate USER`. The default is the file that `crm --host` uses.
    `timeout_s` limits each call, except `fence`, `wait` and the `watch` methods.
    `careful`: refuse each change that would cost quorum, data or a service, and raise ApiError (unsafe). Its items say
    what the change would cost. It does not apply to tickets. A change that can lose data or run something twice is
    always refused, unless `accepting` names that risk.

    Methods that change something return warnings, for example that a change may be lost because there is no quorum.
    Every method raises ApiError with a `code` from agents.common.ipc.errors, such as `unavailable` if the node is lost.
    """

    def __init__(
        self,
        hosts: str | Sequence[str],
        certificate: str | Path | None = None,
        *,
        timeout_s: float = DEFAULT_TIMEOUT_S,
        careful: bool = False,
    ) -> None:
        names = hosts.replace(",", " ").split() if isinstance(hosts, str) else hosts
        self._channel, self.host = open_channel(names, credentials(None if certificate is None else Path(certificate)))
        self._timeout_s = timeout_s
        self._careful = careful
        self._accept: tuple[str, ...] = ()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection. This also ends `watch_status` and `watch_events`."""
        self._channel.close()

    def accepting(self, *codes: str) -> Cluster:
        """Return this connection for changes that accept these risks: `cluster.accepting("replica-behind").move("db")`.

        The `element` of each item of a refusal has the code that it needs.
        """
        other = copy(self)
        other._accept = (*self._accept, *codes)
        return other

    # --- queries ------------------------------------------------------------------------------------------------------

    def status(self) -> pb.Status:
        found: pb.Status = self._call("GetStatus", pb.GetStatusRequest(), self._timeout_s)
        return found

    def watch_status(self) -> Iterator[pb.Status]:
        """Yield the current status, and the new status after each change."""
        return self._watch("WatchStatus", pb.WatchStatusRequest())

    def events(self, *, cause: str = "", last_ms: int = 0, limit: int = 0) -> list[pb.Event]:
        """Return events of all reachable nodes, in their order.

        `last_ms`: only events of this last period; `limit`: only the newest ones. 0 for both returns as many as the
        server sends.
        """
        found: pb.ListEventsResponse = self._call(
            "ListEvents", pb.ListEventsRequest(cause=cause, last_ms=last_ms, limit=limit), self._timeout_s
        )
        return list(found.events)

    def watch_events(self, *, since: int = 0) -> Iterator[pb.Event]:
        """Yield new events of the connected node. With `since`, begin with the events after this `number`."""
        return self._watch("WatchEvents", pb.WatchEventsRequest(since=since))

    def configuration(self, *, scope: str = "", xpath: str = "") -> pb.Configuration:
        """Return the CIB as XML, a section of it (`resources`), or the result of an XPath."""
        found: pb.Configuration = self._call(
            "GetConfiguration", pb.GetConfigurationRequest(scope=scope, xpath=xpath), self._timeout_s
        )
        return found

    # --- changes ------------------------------------------------------------------------------------------------------

    def change(
        self,
        operation: Literal["create", "modify", "replace", "delete", "patch"],
        *,
        xml: str = "",
        scope: str = "",
        xpath: str = "",
        if_version: str = "",
    ) -> pb.ChangeConfigurationResponse:
        """Change the configuration, and return when every member has the change on its disk.

        Raise ApiError (conflict) if the configuration does not have the version `if_version` any more.
        """
        asked = pb.ChangeConfigurationRequest(
            operation=operation,
            xml=xml,
            scope=scope,
            xpath=xpath,
            if_version=if_version,
            careful=self._careful,
            accept=self._accept,
        )
        done: pb.ChangeConfigurationResponse = self._call("ChangeConfiguration", asked, self._timeout_s)
        return done

    def start(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_START, resource)

    def stop(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_STOP, resource)

    def promote(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_PROMOTE, resource)

    def demote(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_DEMOTE, resource)

    def move(self, resource: str, to: str = "", *, lifetime: str = "") -> Warnings:
        """Move a resource to a node, or away from its current node if none is given.

        This holds for a `lifetime` such as `2h` or `forever`, else for the property `move-lifetime`. Without both, it
        ends when the move is done.
        """
        return self._resource(pb.RESOURCE_ACTION_MOVE, resource, to, lifetime)

    def switchover(self, resource: str, to: str = "", *, timeout_s: float = 0) -> Warnings:
        """Make a standby the primary, and return when the old primary follows.

        Nothing changes if the standby has not caught up within `timeout_s`, by default a minute.
        """
        asked = pb.ActOnResourceRequest(
            resource=resource,
            action=pb.RESOURCE_ACTION_SWITCHOVER,
            node=to,
            careful=self._careful,
            accept=self._accept,
            timeout_ms=int(timeout_s * 1000),
        )
        return list(self._call("ActOnResource", asked, 2 * timeout_s + SWITCHOVER_S).items)

    def ban(self, resource: str, node: str = "", *, lifetime: str = "") -> Warnings:
        """Keep a resource away from a node, or from its current node if none is given."""
        return self._resource(pb.RESOURCE_ACTION_BAN, resource, node, lifetime)

    def clear(self, resource: str, node: str = "") -> Warnings:
        """Remove the constraints that `move` and `ban` have created."""
        return self._resource(pb.RESOURCE_ACTION_CLEAR, resource, node)

    def cleanup(self, resource: str, node: str = "") -> Warnings:
        """Clear the failures of a resource, so that it may run where it has failed."""
        return self._resource(pb.RESOURCE_ACTION_CLEANUP, resource, node)

    def manage(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_MANAGE, resource)

    def unmanage(self, resource: str) -> Warnings:
        return self._resource(pb.RESOURCE_ACTION_UNMANAGE, resource)

    def standby(self, node: str) -> Warnings:
        return self._node(pb.NODE_ACTION_STANDBY, node)

    def online(self, node: str) -> Warnings:
        """End the standby of a node."""
        return self._node(pb.NODE_ACTION_ONLINE, node)

    def maintenance(self, node: str) -> Warnings:
        return self._node(pb.NODE_ACTION_MAINTENANCE, node)

    def ready(self, node: str) -> Warnings:
        """End the maintenance of a node."""
        return self._node(pb.NODE_ACTION_READY, node)

    def fence(self, node: str, action: Literal["reboot", "off"] = "reboot") -> Warnings:
        """Fence a node, and return when this is confirmed."""
        meant = pb.NODE_ACTION_FENCE_OFF if action == "off" else pb.NODE_ACTION_FENCE_REBOOT
        asked = pb.ActOnNodeRequest(node=node, action=meant, careful=self._careful, accept=self._accept)
        return list(self._call("ActOnNode", asked, None).items)

    def grant(self, ticket: str) -> Warnings:
        """Grant a ticket to this site. The cluster cannot know whether another site has it."""
        return self._ticket(pb.TICKET_ACTION_GRANT, ticket)

    def revoke(self, ticket: str) -> Warnings:
        return self._ticket(pb.TICKET_ACTION_REVOKE, ticket)

    def standby_ticket(self, ticket: str) -> Warnings:
        """Stop or demote the resources that depend on a ticket, in order and without fencing."""
        return self._ticket(pb.TICKET_ACTION_STANDBY, ticket)

    def activate_ticket(self, ticket: str) -> Warnings:
        return self._ticket(pb.TICKET_ACTION_ACTIVATE, ticket)

    def wait(self, timeout_s: float = WAIT_S) -> Warnings:
        """Wait until the cluster is idle, and return a warning for each service that is down.

        Raise ApiError (timeout) if it is still busy after `timeout_s`.
        """
        asked = pb.WaitRequest(timeout_ms=max(1, int(timeout_s * 1000)))
        return list(self._call("Wait", asked, timeout_s + GRACE_S).items)

    # --- calls --------------------------------------------------------------------------------------------------------

    def _resource(self, action: pb.ResourceAction, resource: str, node: str = "", lifetime: str = "") -> Warnings:
        asked = pb.ActOnResourceRequest(
            resource=resource, action=action, node=node, lifetime=lifetime, careful=self._careful, accept=self._accept
        )
        return list(self._call("ActOnResource", asked, self._timeout_s).items)

    def _node(self, action: pb.NodeAction, node: str) -> Warnings:
        asked = pb.ActOnNodeRequest(node=node, action=action, careful=self._careful, accept=self._accept)
        return list(self._call("ActOnNode", asked, self._timeout_s).items)

    def _ticket(self, action: pb.TicketAction, ticket: str) -> Warnings:
        asked = pb.ActOnTicketRequest(ticket=ticket, action=action, accept=self._accept)
        return list(self._call("ActOnTicket", asked, self._timeout_s).items)

    def _call(self, name: str, asked: Any, timeout_s: float | None) -> Any:
        try:
            return method(self._channel, name)(asked, timeout=timeout_s)
        except grpc.RpcError as error:
            raise explain(error, self.host) from None

    def _watch(self, name: str, asked: Any) -> Iterator[Any]:
        call = method(self._channel, name)(asked)
        with Lifeline(self._channel, call, self.host) as lifeline:
            try:
                yield from call
            except grpc.RpcError as error:
                raise lifeline.explain(error) from None
