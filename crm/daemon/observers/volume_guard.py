"""Keeps a copy of a volume from serving, and from overwriting its peer, if it may have gone back in time.

Theory of operation. `agents.storage.drbd.lineage` has the rules. Before DRBD starts here, this node asks its peer,
judges both copies, and carries their fates out. A doubt becomes a constraint, so it survives every crash, and a DC of
any version obeys it. The doubted node compares its copy as soon as the peer serves, and then deletes its constraint.

A start that finds no peer stays unjudged, and the peer judges it at its own start. If the peer has not done so, this
node doubts its copy as soon as it follows that peer.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.known_agents import volume_of
from agents.common.linux import presence
from agents.storage.drbd.facts import ARRIVALS
from agents.storage.drbd.lineage import Fate, Side, judge
from agents.types import AgentId, Operation
from crm.cib.operations import Kind
from crm.cib.operations import Operation as Change
from crm.daemon.base.tasks import Tasks
from crm.daemon.methods.steps import run_step
from crm.daemon.node.assembly import Node
from crm.policy.replicas import drbd_bans, records
from crm.policy.replicas.drbd_states import Copy, State
from crm.workflows.steps.table import ARRIVAL, ARRIVAL_STEPS

AGAIN_S: Final = 30
"""The pause after a comparison that has failed, and between two looks at a tunnel."""
LOOKS: Final = 3
"""So often a peer may fail to read its disk. It fails for a moment while DRBD attaches that."""
_AGENT: Final = AgentId.parse(records.DRBD)
_EVENTS: Final = {
    Fate.COMPARE: "the copy on {node} may be older than DRBD thinks, so it is compared before it may serve",
    Fate.COPY: "the copy on {node} is older than that of its peer, so it gets a whole copy",
    Fate.SPLIT: "the copy on {node} has writes that its peer lacked when it went on alone, so both copies stay",
}
_log = logging.getLogger("vigil")


class VolumeGuard:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._tasks = Tasks(node.broken)
        self._proofs: dict[str, asyncio.Task[None]] = {}
        self._mendings: dict[str, asyncio.Task[None]] = {}
        self._running: set[str] = set()
        """The volumes that have been seen to run since their last start. Only these can leave in good order."""
        self._named: set[str] = set()
        """The volumes whose settings have this node's name. A rename restarts the daemon."""
        node.peers.handler(ARRIVAL.question, self._answer)

    async def close(self) -> None:
        await self._tasks.cancel()

    async def before(self, operation: Operation) -> str:
        """Return why an operation must not run; "" if it may."""
        if not (volume := _volume_of(operation)):
            return ""
        if (problem := await self._follow_name(volume)) and operation.action == "start":
            return f"the volume {volume} cannot be used: {problem}"
        if operation.action not in ("start", "stop"):
            return ""
        for task in filter(None, (self._proofs.pop(volume, None), self._mendings.pop(volume, None))):
            task.cancel()
        if operation.action == "start":
            try:
                await self._judge_start(operation.resource.partition(":")[0], volume)
            except ApiError as error:
                return f"the copy of the volume {volume} cannot be checked: {error.message}"
        return ""

    async def after(self, operation: Operation, ok: bool) -> None:
        """Leave the fingerprint of a stopped copy with the peer. Without that, the next start costs a comparison."""
        if operation.action == "stop" and (volume := _volume_of(operation)) in self._running:
            self._running.discard(volume)
            with suppress(ApiError):
                if ok and not _is_unjudged(volume) and (own := await _run_here("look", volume)):
                    await self._ask(self._peer_in(own), "note_peer", volume, fingerprint=own["arrived"])

    def on_copy(self, resource: str, device: str, copy: Copy | None) -> None:
        """Begin the comparison of a doubted or unjudged copy, if DRBD is ready for it. Mend a broken tunnel."""
        if copy is None or not (volume := volume_of(device)):
            return
        self._running.add(volume)
        is_due = _is_unjudged(volume) or self._is_doubted(volume, self._node.settings.node_name)
        is_connected = copy.state in (State.SYNCHRONOUS, State.RESYNC, State.DIFFERS)
        if is_due and is_connected and (volume not in self._proofs or self._proofs[volume].done()):
            self._proofs[volume] = self._tasks.start(self._prove(resource, volume, copy))
        is_apart = copy.state in (State.DISCONNECTED, State.SUSPENDED)
        if is_apart and (volume not in self._mendings or self._mendings[volume].done()):
            self._mendings[volume] = self._tasks.start(_mend(volume))

    async def _follow_name(self, volume: str) -> str:
        """Let a volume follow a rename of this node. Return why it cannot."""
        if volume not in self._named:
            members = [name for _, name in self._node.settings.nodes]
            try:
                await _run_here("follow_name", volume, node=self._node.settings.node_name, members=members)
            except ApiError as error:
                return error.message
            self._named.add(volume)
        return ""

    async def _judge_start(self, resource: str, volume: str) -> None:
        if not (answer := await _run_here("arrive", volume)):
            return
        here, there = self._node.settings.node_name, self._peer_in(answer)
        if not (others := await self._look_at(there, volume)):
            return
        own = replace(Side.of(answer), is_doubted=self._is_doubted(volume, here))
        peer = replace(Side.of(others), is_doubted=self._is_doubted(volume, there))
        fates = {here: judge(own, peer), there: judge(peer, own)}
        for name, fate in fates.items():
            if fate is not Fate.TRUSTED:
                self._tell(resource, _EVENTS[fate].format(node=name))
            if fate is Fate.COMPARE:
                await self._doubt(resource, volume, name)
        await self._ask(there, "meet", volume, fate=fates[there])
        await _run_here("meet", volume, fate=fates[here])
        for name in fates if Fate.COPY in fates.values() else ():  # A whole copy makes both equal.
            await self._trust(volume, name)

    async def _look_at(self, peer: str, volume: str) -> Mapping[str, Any]:
        """Return what the peer knows. Nothing if it is absent, or cannot read its disk.

        Raise ApiError if it does not answer, because it may have the newer copy.
        """
        failures = 0
        while self._number_of(peer) is not None and failures < LOOKS:
            try:
                return await self._ask(peer, "look", volume)
            except ApiError as error:
                failures += error.code == errors.FAILED
                if error.code not in (errors.FAILED, errors.UNAVAILABLE):  # Each new view ends the open questions.
                    raise
        return {}

    async def _prove(self, resource: str, volume: str, copy: Copy) -> None:
        here = self._node.settings.node_name
        try:
            if _is_unjudged(volume):
                if not copy.primary and not copy.follows_primary:
                    return
                if not copy.primary:
                    self._tell(resource, _EVENTS[Fate.COMPARE].format(node=here))
                    await self._doubt(resource, volume, here)
                await _run_here("meet", volume, fate=Fate.TRUSTED)
            elif copy.follows_primary and copy.state is not State.RESYNC:
                answer = await _run_here("prove", volume)
                if answer.get("proven"):
                    await self._trust(volume, here)
                    fetched = f", after it has fetched {size} bytes" if (size := answer["differing_bytes"]) else ""
                    self._tell(resource, f"the copy on {here} is equal to that of the active node{fetched}")
        except ApiError as error:
            _log.warning("the copy of the volume %s has not been compared yet: %s", volume, error)
            await asyncio.sleep(AGAIN_S)

    def _is_doubted(self, volume: str, node: str) -> bool:
        identity = drbd_bans.doubt_id(volume, node)
        return any(each.get("id") == identity for each in drbd_bans.constraints_in(self._node.cib.document))

    async def _doubt(self, resource: str, volume: str, node: str) -> None:
        clones = self._node.cib.document.xpath("configuration/resources/*[.//primitive/@id=$id]/@id", id=resource)
        for clone in clones if isinstance(clones, list) else ():
            text = f"<constraints>{drbd_bans.doubt_xml(volume, node, str(clone))}</constraints>"
            change = Change(Kind.MODIFY, xml=text, scope="constraints", allow_create=True)
            await self._node.cib.request(change, automatic=True)

    async def _trust(self, volume: str, node: str) -> None:
        if self._is_doubted(volume, node):
            path = f"/cib/configuration/constraints/rsc_location[@id='{drbd_bans.doubt_id(volume, node)}']"
            await self._node.cib.request(Change(Kind.DELETE, xpath=path), automatic=True)

    def _tell(self, resource: str, text: str) -> None:
        self._node.journal.record("upkeep", {"resource": resource, "text": text})

    def _peer_in(self, answer: Mapping[str, Any]) -> str:
        return str(next(each for each in answer["peers"] if each != self._node.settings.node_name))

    def _number_of(self, peer: str) -> int | None:
        view = self._node.controller.view
        return next((each for each in (view.group if view else ()) if self._node.name_of(each) == peer), None)

    async def _ask(self, peer: str, step: str, volume: str, **values: object) -> dict[str, Any]:
        """Return the result of a step on the peer. Raise ApiError."""
        if (number := self._number_of(peer)) is None:
            raise ApiError(errors.UNAVAILABLE, f"{peer} is no member of the cluster now")
        try:
            async with asyncio.timeout(ARRIVAL_STEPS[step].limit_s + 5):
                question = {"step": step, "name": volume, **values}
                return dict(await self._node.peers.call(number, ARRIVAL.question, question))
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"{peer} does not answer") from None

    async def _answer(self, params: dict[str, Any]) -> dict[str, Any]:
        if (step := params.get("step")) not in ARRIVAL_STEPS:
            raise ApiError(errors.UNKNOWN_METHOD, f"this node knows no step {step}")
        return dict(await run_step(ARRIVAL_STEPS[step], params))


async def _run_here(step: str, volume: str, **values: object) -> Mapping[str, Any]:
    return await run_step(ARRIVAL_STEPS[step], {"name": volume, **values})


async def _mend(volume: str) -> None:
    with suppress(ApiError):  # The node's own check reports a tunnel that stays broken.
        await _run_here("mend", volume)
    await asyncio.sleep(AGAIN_S)


def _volume_of(operation: Operation) -> str:
    return volume_of(operation.parameters.get("drbd_resource", "")) if operation.agent == _AGENT else ""


def _is_unjudged(volume: str) -> bool:
    """Return whether the last start has not been judged. The folder is in memory, so this does not wait."""
    return presence.exists(ARRIVALS.joinpath(volume))
