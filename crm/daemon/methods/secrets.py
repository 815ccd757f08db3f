"""API methods for secret parameters. The CIB holds `lrm://` instead of the value, and a file on each node holds the
value.

`crm.daemon.executor.secret_parameters` reads the files.

Theory of operation. The node that gets the request writes its own file and asks every other member of the view to write
theirs. The answer names absent nodes, which get the values later through `secret.sync`. Values travel over the links
between the nodes, like the whole CIB. Each member passes a new value on to its remote nodes
(`crm.daemon.executor.remotes`).
"""

import asyncio
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from crm.api.server import Call
from crm.daemon.executor import secret_parameters
from crm.daemon.executor.secret_parameters import SIGN, SecretError
from crm.daemon.methods.base import NodeMethods

MAX_BYTES: Final = 65_536
PEER_S: Final = 10.0
"""Time for another member to write its files."""


class SecretMethods(NodeMethods):
    """One method for each API method of the same name."""

    async def put(self, call: Call) -> dict[str, Any]:
        """Write a secret value on all members. Without `value`, remove it."""
        call.only("resource", "name", "value")
        params = {"resource": call.need_text("resource"), "name": call.need_text("name"), "value": call.text("value")}
        await self.peer_put(params)
        return {"missing": await self._tell_others([params])}

    async def get(self, call: Call) -> dict[str, Any]:
        """Return this node's value. `fits`: whether the file still has the content that was written."""
        call.only("resource", "name")
        file = _file(call.need_text("resource"), call.need_text("name"))
        try:
            value, sign = await asyncio.to_thread(_read, file)
        except FileNotFoundError, NotADirectoryError:
            raise ApiError(errors.NOT_FOUND, f"this node has no secret value for it ({file})") from None
        except OSError as error:
            raise ApiError(errors.FAILED, f"this node cannot read {file}: {error.strerror}") from None
        return {"value": value, "fits": secret_parameters.sum_of(value) in sign.split()}

    async def sync(self, call: Call) -> dict[str, Any]:
        """Send all secret values of this node to the other members."""
        call.only()
        found = await asyncio.to_thread(_all)
        return {"count": len(found), "missing": await self._tell_others(found)}

    async def peer_put(self, params: dict[str, Any]) -> dict[str, Any]:
        resource, name = str(params.get("resource")), str(params.get("name"))
        file = _file(resource, name)
        value = None if params.get("value") is None else str(params["value"])
        if value is not None and len(value) > MAX_BYTES:
            raise ApiError(errors.TOO_LARGE, f"a secret value may have {MAX_BYTES} characters")
        try:
            await asyncio.to_thread(secret_parameters.write_value, file, value)
        except OSError as error:
            raise ApiError(errors.FAILED, f"cannot write {file}: {error.strerror}") from None
        self.node.remotes.on_secret(resource, name, value)
        self.node.executing.monitor_now(resource)  # A keeper gets its new password from a monitor.
        return {}

    async def _tell_others(self, secrets: list[dict[str, Any]]) -> list[str]:
        """Send secrets to the other members. Return the names of configured nodes that did not get them."""
        node = self.node
        view = node.controller.view
        members = {} if view is None else {member.node_id: member.name for member in view.members}
        missing = {name for number, name in node.settings.nodes if number not in members}
        for number, name in members.items():
            if number == node.settings.node_id:
                continue
            try:
                async with asyncio.timeout(PEER_S):
                    for secret in secrets:
                        await node.peers.call(number, "secret.put", secret)
            except ApiError, TimeoutError:
                missing.add(name)
        return sorted(missing - {node.settings.node_name})


def _file(resource: str, name: str) -> Path:
    """Return the file of a secret value. Raise ApiError for a name that could lead to another folder."""
    try:
        return secret_parameters.file_of(resource, name)
    except SecretError as error:
        raise ApiError(errors.BAD_REQUEST, str(error)) from None


def _read(file: Path) -> tuple[str, str]:
    sign = file.with_name(file.name + SIGN)
    return file.read_text(encoding="utf-8").rstrip("\n"), sign.read_text(encoding="ascii").strip()


def _all() -> list[dict[str, Any]]:
    found = []
    for sign in sorted(secret_parameters.FOLDER.glob(f"*/*{SIGN}")):
        file = sign.with_name(sign.name.removesuffix(SIGN))
        if presence.is_file(file) and not file.name.startswith("."):
            found.append({"resource": file.parent.name, "name": file.name, "value": _read(file)[0]})
    return found
