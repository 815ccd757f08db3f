"""API methods for the files that mirrored folders keep: the bin, and what is set aside.

These files are the application's data. So even their list needs the right to change the whole CIB
(`crm.daemon.auth.access`). The folders come from the CIB, never from the client.
"""

import asyncio
import os
import re
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import FOLDERS
from crm.api.server import Call
from crm.cib import claims
from crm.cib.settings import Reader
from crm.daemon.auth.access import name_of
from crm.daemon.methods.base import NodeMethods
from crm.daemon.methods.steps import StepMethods
from crm.daemon.node.assembly import Node
from crm.workflows.steps import orders, table

_SELECTION: Final = ("resource", "node", "paths", "place", "since", "mass")


class FileMethods(NodeMethods):
    def __init__(self, node: Node, steps: StepMethods) -> None:
        super().__init__(node)
        self._steps = steps
        steps.serve(table.FILES, self._job_here)

    async def show(self, call: Call) -> dict[str, Any]:
        call.only(*_SELECTION, "offset", "limit")
        page = {name: max(0, call.integer(name) or 0) for name in ("offset", "limit")}
        return await self._ask(call, call.need_text("node"), "list", {**_selection(call), **page})

    async def discard(self, call: Call) -> dict[str, Any]:
        call.only(*_SELECTION, "listed")
        order, node = {**_selection(call), "listed": call.integer("listed")}, call.need_text("node")
        return await self._ask(call, node, "discard", order)

    async def restore(self, call: Call) -> dict[str, Any]:
        call.only(*_SELECTION, "holders", "overwrite", "to")
        taker, to = self.known_node(call.need_text("node")), call.text("to") or ""
        holders = list(dict.fromkeys(map(self.known_node, call.need_text("holders").split())))
        order = {**_selection(call), "taker": taker, "holders": holders, "overwrite": call.boolean("overwrite")}
        order["to"] = to and _absolute("to", to)
        steps = [(taker, "restore"), *((each, "give") for each in holders if each != taker)]
        tasks = [asyncio.ensure_future(self._ask(call, node, step, order)) for node, step in steps]
        try:
            return (await asyncio.gather(*tasks))[0]
        finally:
            for task in tasks:
                task.cancel()

    def _job_here(self, params: dict[str, Any], _: orders.Member) -> dict[str, Any]:
        document, me = self.node.cib.document, self.node.settings.node_name
        reader, parameters = Reader(document), {}
        for each in document.iterfind("configuration/resources//primitive"):
            if each.get("id") == params["resource"] and claims.row_of(reader, each) is FOLDERS:
                parameters = reader.parameters(each, me)
        return {**params, "node": me, "parameters": parameters}

    async def _ask(self, call: Call, node: str, step: str, order: dict[str, Any]) -> dict[str, Any]:
        try:
            return await self._steps.on(node, table.steps_of(table.FILES)[step], order, name_of(call.peer))
        except ApiError as error:
            raise ApiError(error.code, f"{node}: {error.message}") from None


def _selection(call: Call) -> dict[str, Any]:
    if not re.fullmatch(r"\w[\w.-]*", resource := call.need_text("resource")):
        raise ApiError(errors.BAD_REQUEST, f"resource is {resource!r}; expected the id of a primitive")
    return {
        "resource": resource,
        "paths": [_absolute("paths", each) for each in (call.text("paths") or "").split("\n") if each],
        "place": call.text("place", "", choices=("", "aside", "bin")),
        "since": call.integer("since", 0),
        "mass": call.boolean("mass"),
    }


def _absolute(name: str, path: str) -> str:
    if not path.startswith("/") or "\0" in path or ".." in path.split("/"):
        raise ApiError(errors.BAD_REQUEST, f"{name} has {path!r}; expected an absolute path without ..")
    return "/" + os.path.normpath(path).strip("/")
