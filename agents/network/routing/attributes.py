"""Publishes node attributes, and notices when this node's crm stops answering."""

import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from agents.common.formats.routing_attributes import SESSIONS
from agents.common.ipc.client import Client, socket_path
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence

ANSWER_S: Final = 2.0


class Attributes:
    def __init__(self, node: str) -> None:
        self._node = node
        self._client = Client(timeout_s=ANSWER_S)
        self._heard_s = self._asked_s = time.monotonic()

    @property
    def silent_s(self) -> float:
        """Time for which the crm has not answered."""
        return self._asked_s - self._heard_s

    def publish(self, values: Mapping[str, str | None], delay_ms: int | None = None) -> None:
        """Set the values that differ from the cluster's, which forgets them when a node leaves. None deletes."""
        try:
            found = self._client.call("attribute.query", node=self._node, lifetime="reboot", held=True)["values"]
            for name, value in values.items():
                if found.get(self._node, {}).get(name) != value:
                    delay = {"delay_ms": delay_ms, "delay": "both"} if delay_ms and value else {}
                    self._client.call("attribute.update", node=self._node, name=name, value=value, **delay)
            heard = True
        except ApiError:
            self._client.close()
            # Only a crm that has left on purpose removes both. It leaves the resources in maintenance running.
            socket = Path(socket_path())
            heard = not presence.exists(socket) and not presence.exists(socket.with_name("attributes.json"))
        self._asked_s = time.monotonic()
        if heard:
            self._heard_s = self._asked_s

    def of_all(self, name: str) -> dict[str, str]:
        """Return an attribute of each node that has it, and "" for the other nodes that talk to routers."""
        try:
            found = self._client.call("attribute.query", lifetime="reboot", held=True)["values"]
        except ApiError:
            self._client.close()
            return {}
        return {node: values.get(name, "") for node, values in found.items() if name in values or SESSIONS in values}

    def share(self, nodes: Iterable[str], name: str, value: str | None) -> None:
        """Set a private attribute of these nodes, if the crm answers. None deletes."""
        try:
            for node in nodes:
                self._client.call("attribute.update", node=node, name=name, value=value, private=True)
        except ApiError:
            self._client.close()
