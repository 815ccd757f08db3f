"""Base of the API methods: finds nodes by name, asks the DC, publishes changes."""

import asyncio
import contextlib
import time
from collections.abc import Callable
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.node_names import spelled
from crm.api.server import Call
from crm.cib import xml
from crm.core.controller import remote, status
from crm.core.controller.messages import Changes
from crm.daemon.auth.access import Visitor, name_of
from crm.daemon.base.peers import Handler
from crm.daemon.node.assembly import Node

SYNC_LIMIT_S: Final = 10.0
"""Time for the members to be synchronised again. It is shorter than the timeout of a monitor that sets an attribute."""

ASK_AGAIN_S: Final = 0.1
"""Pause before the next DC gets a question again after the view changed."""


class NodeMethods:
    """Base class for the methods of one node's daemon."""

    def __init__(self, node: Node) -> None:
        self.node = node

    def visitor(self, call: Call) -> Visitor:
        """Return the client with its permissions, according to the current access control lists."""
        return Visitor(call, self.node.cib.document)

    def stamp(self, call: Call) -> tuple[tuple[str, str], ...]:
        """Return time and author of a client's change. Without them, it would keep those of the change before it."""
        return (
            ("cib-last-written", time.ctime()),  # local time, as in Pacemaker
            ("update-origin", self.node.settings.node_name),
            ("update-client", call.text("client", "") or str(call.peer)),
            ("update-user", name_of(call.peer)),
        )

    def known_node(self, name: str) -> str:
        """Return the name of a node in the configuration, the status or the view, given by name or id.

        Raise ApiError if there is no such node.
        """
        document = self.node.cib.document
        known: dict[str, str] = {str(number): known for number, known in self.node.settings.nodes}
        for element in xml.elements(xml.section(document, "nodes"), "node"):
            known[element.get("id", "")] = element.get("uname", "")
        for element in xml.elements(xml.section(document, xml.STATUS), "node_state"):
            known.setdefault(element.get("id", ""), element.get("uname", ""))
        if name in known.values():
            return name
        if name in known:
            return known[name]
        remotes = remote.known(document)  # They have no status before their first connection.
        names = remotes.union(known.values())
        if (found := spelled(name, names)) in names:
            return found
        raise ApiError(errors.NOT_FOUND, f"no node {name}; known are {', '.join(sorted(names))}")

    def node_id(self, name: str) -> str:
        document = self.node.cib.document
        for element in xml.elements(xml.section(document, "nodes"), "node"):
            if element.get("uname") == name:
                return element.get("id", "")
        state = status.node_state_by_name(document, name)
        if state is not None:
            return state.get("id", "")
        return next((str(number) for number, known in self.node.settings.nodes if known == name), name)

    async def ask_dc(self, name: str, params: dict[str, Any], here: Callable[[dict[str, Any]], Any]) -> Any:
        """Return the current DC's answer; waits until there is a DC."""
        node = self.node
        controller = node.controller
        while True:
            async with node.changed:
                await node.changed.wait_for(lambda: controller.synced and controller.dc is not None)
            dc = controller.dc
            try:
                if dc == node.settings.node_id:
                    return await here(params)
                return await node.peers.call(dc or 0, name, params)
            except ApiError as error:
                if error.code != errors.UNAVAILABLE:
                    raise
            await asyncio.sleep(ASK_AGAIN_S)

    async def ask_member(
        self, member: str, name: str, params: dict[str, Any], here: Handler, limit_s: float
    ) -> dict[str, Any]:
        """Return the answer of a member, which may be this node. Raise ApiError if there is none in time."""
        node, uname = self.node, self.known_node(member)
        group = {node.settings.node_id, *(node.controller.view.group if node.controller.view is not None else ())}
        number = next((each for each in group if node.name_of(each) == uname), None)
        if number is None:
            raise ApiError(errors.UNAVAILABLE, f"{uname} is no member of the cluster now")
        view = node.controller.view
        try:
            async with asyncio.timeout(limit_s):
                asked = here(params) if number == node.settings.node_id else node.peers.call(number, name, params)
                return dict(await asked)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"{uname} did not answer within {limit_s:g} s") from None
        except ApiError as error:
            if error.code != errors.UNAVAILABLE or (now := node.controller.view) is view:
                raise
            who = f"{uname} has left" if now is not None and number not in now.group else "a node has joined or left"
            raise ApiError(errors.UNAVAILABLE, f"{who} the cluster before the answer came") from None

    async def synchronised(self) -> None:
        """Wait until the members are synchronised. Await this before you compute a change to publish.

        Members briefly have different data whenever a node joins or leaves. Raise ApiError if they are not synchronised
        in time, because messaging is down or the group has not accepted this node yet.
        """
        node = self.node
        if not node.controller.synced:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(SYNC_LIMIT_S), node.changed:
                    await node.changed.wait_for(lambda: node.controller.synced)
        self._need_synchronised()

    def _need_synchronised(self) -> None:
        if not self.node.controller.synced:
            raise ApiError(errors.UNAVAILABLE, "this node is not part of a synchronised view just now")

    async def publish(self, changes: Changes) -> None:
        """Publish changes, and return when every member of the view has them.

        Later queries see the changes at each member, and the loss of any member does not lose them. Call this without
        an `await` after `synchronised()`.
        """
        self._need_synchronised()
        await self.node.controlling.promise(changes)

    async def ask_messaging(self, name: str, parameters: dict[str, Any]) -> dict[str, Any]:
        """Return the answer of this node's messaging daemon. Raise ApiError if it is down or refuses."""
        return await self.node.group.ask_messaging(name, **parameters)
