"""Adds, removes and renames nodes while the cluster runs.

This changes every member's vigil.toml, messaging and crm, and the votes.

Theory of operation. The node that gets the request leads. It asks every member in two phases:

  prepare   each member writes the changed file to its disk (`vigil.toml.next`) and returns the resulting nodes
  commit    if all returned the same nodes, each member replaces its file, and its messaging and crm use the new nodes

Then the members change the votes, in two steps of their own (`messaging.quorum.votes`). Before the commit nothing has
changed. If a member fails during the commit, repeating the command completes it, since members skip what they have
already done.

A node that is to be removed gives up its vote first, while it is still a member. Then it leaves as for a shutdown, and
only then do the others forget it. So the rest has quorum at every moment, and a removed node that starts again has
none. A node that is to be renamed leaves too; by then its own file has the new name. Every node must be a member during
the change, because an absent one would return with the old nodes in its file. With `force`, the operator takes care of
that.
"""

import asyncio
import json
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.server import Call
from crm.core.controller import status
from crm.daemon.base.settings import SettingsError, load
from crm.daemon.methods.change_lock import GOING_ON, ChangeLock
from crm.daemon.methods.members import NEXT, PHASE_S, MemberMethods, config, next_file, replace_file
from crm.daemon.node.assembly import Node
from messaging.quorum import forecast

LEAVE_S: Final = 600.0


class NodesMethods(MemberMethods):
    """Implements the API's `nodes.change`, and the requests between members that it needs."""

    def __init__(self, node: Node, turn: ChangeLock) -> None:
        super().__init__(node, turn)
        self.handle("nodes.prepare", self.prepare)
        self.handle("nodes.place", self.place)
        self.handle("nodes.commit", self.commit)
        self.handle("nodes.leave", self.leave)

    async def change(self, call: Call) -> dict[str, Any]:
        """Add a node (`name`, `addresses`, `id?`, `votes?`), remove one (`name`) or rename one (`name`, `new_name`).

        `only_check`: change nothing, but raise an ApiError if the change could not begin now.
        """
        call.only("operation", "name", "addresses", "id", "votes", "new_name", "force", "only_check")
        operation = call.text("operation", choices=("add", "remove", "rename")) or ""
        name, force = call.need_text("name"), bool(call.params.get("force", False))
        if operation != "add" and name in self.node.cib.inventory.remote_nodes:
            raise ApiError(
                errors.REFUSED, f"{name} is a remote node, not a member: it goes with the resource that connects to it"
            )
        match operation:
            case "add":
                addresses = call.params.get("addresses")
                if not isinstance(addresses, list) or not all(isinstance(each, str) and each for each in addresses):
                    raise ApiError(errors.BAD_REQUEST, "addresses: expected a list of addresses, one for each link")
                words = ["add", name, str(call.integer("id", 0) or 0), str(call.integer("votes", 1)), *addresses]
            case "remove":
                words = ["remove", name]
            case _:
                words = ["rename", name, call.need_text("new_name")]
        if self._busy.locked():
            raise ApiError(errors.CONFLICT, GOING_ON)
        if (await self.ask_messaging("status", {})).get("backend") == "corosync":
            raise ApiError(
                errors.REFUSED, "corosync keeps the list of nodes: change corosync.conf, then vigil.toml, and restart"
            )
        if call.params.get("only_check", False):
            await self._check(words, force=force)
            return {}
        details = {"by": str(call.peer), "change": words}
        answer: dict[str, Any] = await self.to_the_end("nodes_changed", details, self._change(words, force=force))
        return answer

    async def _change(self, words: list[str], *, force: bool) -> dict[str, Any]:
        operation = words[0]
        going = await self._check(words, force=force)
        there = going is not None and self._is_member(going)
        members = self._group() - ({going} if going is not None else set())
        asked = members | {going} if operation == "rename" and there and going is not None else members
        told = await self._all("nodes.prepare", asked, {"words": words})
        self._check_alike(told)
        if there and going is not None:
            if operation == "remove":
                await self._retire(going)
            else:
                await self._one("nodes.place", going, {})
            try:
                await self._one("nodes.leave", going, {})
            except ApiError as error:
                if error.code != errors.UNAVAILABLE:  # it has left before its answer arrived
                    raise
            await self._until_gone(going)
        await self._all("nodes.commit", members, {})
        await self.ask_messaging("quorum.change", {"action": "nodes"})
        answer = await self.settled()
        return {"nodes": next(iter(told.values()))["nodes"], "quorum": answer, "left": there}

    async def _retire(self, going: int) -> None:
        """Let the members stop counting the vote of a node that will be removed.

        Raise an ApiError if they do not agree, because the others would lose their quorum when the node leaves.
        """
        await self.ask_messaging("quorum.change", {"action": "retire", "node_id": going})
        answer = await self.settled()
        name = self.node.name_of(going)
        if name in answer["electorate"]:
            text = (
                f"the members have not agreed to go on without the vote of {name}, so it stays, "
                f"and nothing was changed. "
                "What is missing:  crm cluster quorum"
            )
            raise ApiError(errors.REFUSED, text)

    # --- what must hold before anything is changed

    async def _check(self, words: list[str], *, force: bool) -> int | None:
        """Return the id of the node to remove or rename, if there is one. Raise ApiError if the change cannot begin."""
        operation, name = words[:2]
        going = None if operation == "add" else self._check_going(operation, name)
        if going is None and operation == "rename":
            going = self._renamed_before(words[2])
        self.check_all_there(going, force=force)
        if going is not None and self._is_member(going):
            await self._check_quorum_stays(operation, going)
        return going

    async def _check_quorum_stays(self, operation: str, going: int) -> None:
        """Raise an ApiError if the other nodes would have no quorum without this one.

        Otherwise all their services would stop, and the change would remain half done.
        """
        answer = await self.ask_messaging("quorum", {})
        staying = frozenset(answer["members"]) - {going}
        standing = forecast.read_standing(answer["standing"])
        if operation == "remove":
            verdict = forecast.keeps_quorum_without(standing, staying, going, evidence=bool(answer["evidence_at"]))
        else:
            verdict = forecast.keeps_quorum(standing, staying)
        if not verdict.quorate:
            text = (
                f"without {self.node.name_of(going)} the other nodes have no quorum ({verdict.reason}), "
                f"and their services would stop; nothing was changed. "
                "What is missing:  crm cluster quorum"
            )
            raise ApiError(errors.REFUSED, text)

    def _renamed_before(self, new_name: str) -> int | None:
        """Return the id of an absent node that an interrupted command has already renamed. None if there is none."""
        number = next((number for number, known in self.node.settings.nodes if known == new_name), None)
        return None if number is None or self._is_member(number) else number

    def _check_going(self, operation: str, name: str) -> int | None:
        """Return the id of the node to remove or rename; None when an earlier attempt has already done that part.

        A node that may still run resources is never forgotten, not even with `force`. Confirming that it is off needs a
        command of its own.
        """
        number = next((number for number, known in self.node.settings.nodes if known == name), None)
        if number is None:
            return None
        if number == self.node.settings.node_id:
            raise ApiError(errors.REFUSED, f"{name} is this node: ask another one to {operation} it")
        if self._is_member(number):
            return number
        state = status.node_state_by_name(self.node.cib.document, name)
        if state is not None and state.get("expected") == "member":
            text = (
                f"{name} was lost and is not known to be off: have it fenced, or say so with crm node clearstate {name}"
            )
            raise ApiError(errors.REFUSED, text)
        return number

    # --- asking the members

    async def _until_gone(self, number: int) -> None:
        name = self.node.name_of(number)
        try:
            async with asyncio.timeout(LEAVE_S):
                async with self.node.changed:
                    await self.node.changed.wait_for(lambda: not self._is_member(number))
        except TimeoutError:
            text = f"{name} has not left within {LEAVE_S:.0f} s; crm status says what it waits for"
            raise ApiError(errors.TIMEOUT, text) from None
        async with asyncio.timeout(PHASE_S), self.node.changed:
            await self.node.changed.wait_for(lambda: self.node.controller.synced)

    # --- what a member does

    async def prepare(self, params: dict[str, Any]) -> dict[str, Any]:
        """Write the changed file next to the current one. Return the nodes in it."""
        words = [str(word) for word in params.get("words", [])]
        await self.admit(params)
        source = self._source()
        text = await config("edit", str(source), "--output", str(next_file(source)), *words)
        await config("resolve", str(next_file(source)), "--output", str(self.node.settings.run_dir / NEXT))
        await self.ask_messaging("nodes.check", {})
        try:
            document: dict[str, Any] = json.loads(text)
        except ValueError:
            raise ApiError(errors.FAILED, f"python -m crm.config says {text!r}") from None
        return document

    async def place(self, params: dict[str, Any]) -> dict[str, Any]:
        """Replace the configuration file. This node continues with its current settings."""
        await asyncio.to_thread(replace_file, self._source())
        return {}

    async def commit(self, params: dict[str, Any]) -> dict[str, Any]:
        """Replace the configuration file and use the nodes in it."""
        source, resolved = self._source(), self.node.settings.run_dir / "resolved.json"
        await asyncio.to_thread(replace_file, source)
        await config("resolve", str(source), "--output", str(resolved))
        await self.ask_messaging("nodes.reload", {})
        try:
            self.node.relist(load(resolved))
        except SettingsError as error:
            raise ApiError(errors.FAILED, str(error)) from None
        return {}

    async def leave(self, params: dict[str, Any]) -> dict[str, Any]:
        self.node.on_stop_signal()
        return {}
