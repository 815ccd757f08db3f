"""Base class of API methods that change every member. It asks all members, and replaces vigil.toml."""

import asyncio
import os
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.common.linux.durable import flush
from agents.common.process import programs
from agents.runner.process import run_process
from crm.daemon.methods.base import ASK_AGAIN_S
from crm.daemon.methods.change_lock import CURRENT, ChangeLock
from crm.daemon.methods.quorum import QuorumMethods
from crm.daemon.node.assembly import Node

PHASE_S: Final = 60.0
NEXT: Final = "next.json"
"""File in RUN_DIR: the resolved form of the file that is about to replace vigil.toml."""
PREPARE: Final = ".prepare"
"""Last part of the names of questions that ask members to prepare a change. Each change begins with one."""
EX_USAGE: Final = 2
Handler = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]


class MemberMethods(QuorumMethods):
    """Asks every member to do its part of a change. One change at a time (`turn`)."""

    def __init__(self, node: Node, turn: ChangeLock | None = None) -> None:
        super().__init__(node)
        self._turn = turn or ChangeLock()
        self._busy = self._turn.lock
        self._handlers: dict[str, Handler] = {}
        self._changes: set[asyncio.Task[dict[str, Any]]] = set()

    def handle(self, question: str, handler: Handler) -> None:
        """Register the handler for a question of other members, and of this one."""
        self._handlers[question] = handler
        self.node.peers.handler(question, handler)

    async def to_the_end(self, event: str, details: dict[str, Any], work: Coroutine[Any, Any, dict[str, Any]]) -> Any:
        """Carry out a change, record it as an event, and return its result.

        The change continues without its client, so that Ctrl-C or a lost connection does not leave it half done.
        """

        async def alone() -> dict[str, Any]:
            async with self._busy:
                with self._turn.leading():
                    answer = await work
            self.node.journal.record(event, details)
            return answer

        task = asyncio.get_running_loop().create_task(alone())
        self._changes.add(task)
        task.add_done_callback(self._changes.discard)
        task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())  # the client may not wait for it
        await asyncio.wait({task})  # cancelling this does not cancel the task
        return task.result()

    # --- what must hold before anything is changed

    def check_all_there(self, going: int | None, *, force: bool) -> None:
        view = self.node.controller.view
        if view is None or not view.quorate:
            text = "this part of the cluster has no quorum; what helps:  crm cluster quorum"
            raise ApiError(errors.NO_QUORUM, text)
        if not self.node.controller.synced:
            raise ApiError(
                errors.NO_QUORUM, "the members are being synchronised just now; repeat the command in a moment"
            )
        listed = {number for number, _ in self.node.settings.nodes}
        absent = sorted(self.node.name_of(number) for number in listed - view.group - {going})
        if absent and not force:
            text = (
                f"not here: {', '.join(absent)}; they would come back with their old vigil.toml. Start them first, "
                f"or remove them. Or go on with "
                f"--force, and before their daemons start: crm cluster invite {absent[0]}"
            )
            raise ApiError(errors.REFUSED, text)

    def _is_member(self, number: int) -> bool:
        view = self.node.controller.view
        return view is not None and number in view.member_ids

    def _group(self) -> set[int]:
        view = self.node.controller.view
        return set() if view is None else set(view.group)

    def _check_alike(self, told: dict[int, Any]) -> None:
        first = next(iter(told.values()))
        others = [self.node.name_of(number) for number, answer in sorted(told.items()) if answer != first]
        if others:
            text = (
                f"the nodes in vigil.toml would differ: {self.node.settings.node_name} and {', '.join(others)} "
                f"do not have the same. "
                "Give the node with the old list the new one: crm cluster invite NODE"
            )
            raise ApiError(errors.REFUSED, text)

    # --- asking the members

    async def _all(self, question: str, members: Iterable[int], params: dict[str, Any]) -> dict[int, Any]:
        """Return each member's answer to a request. Raise one ApiError with all objections if any member refuses."""
        asked = sorted(members)
        if question.endswith(PREPARE):
            params = {**params, "change": self._turn.ticket(self.node.settings.node_id)}
        answers = await asyncio.gather(*(self._one(question, each, params) for each in asked), return_exceptions=True)
        objections: dict[str, list[str]] = {}
        for each, answer in zip(asked, answers, strict=True):
            if isinstance(answer, ApiError):
                objections.setdefault(str(answer), []).append(self.node.name_of(each))
        refusals = [f"{', '.join(names)}: {text}" for text, names in objections.items()]
        for answer in answers:
            if isinstance(answer, BaseException) and not isinstance(answer, ApiError):
                raise answer
        if refusals:
            before = question.endswith(PREPARE)
            again = "; nothing was changed" if before else "; some members have made the change: repeat the command"
            raise ApiError(errors.REFUSED, "; ".join(refusals) + again)
        return dict(zip(asked, answers, strict=True))

    async def admit(self, params: dict[str, Any]) -> None:
        """Let this node prepare a change. Raise an ApiError while another one goes on."""

        async def ask(leader: int) -> dict[str, Any]:
            if leader == self.node.settings.node_id:
                return await self._turn.current({})
            answer: dict[str, Any] = await self._one(CURRENT, leader, {})
            return answer

        await self._turn.admit(params["change"], ask)

    async def _one(self, question: str, member: int, params: dict[str, Any]) -> Any:
        """Return a member's answer.

        If the view changes, the answer is lost, and the member is asked again. It skips what it has already done.
        """
        try:
            async with asyncio.timeout(PHASE_S):
                if member == self.node.settings.node_id:
                    return await self._handlers[question](params)
                while True:
                    try:
                        return await self.node.peers.call(member, question, params)
                    except ApiError as error:
                        if error.code != errors.UNAVAILABLE or not self._is_member(member):
                            raise
                    await asyncio.sleep(ASK_AGAIN_S)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"no answer within {PHASE_S:.0f} s") from None

    def _source(self) -> Path:
        source = self.node.settings.source
        if not source:
            raise ApiError(errors.FAILED, "the daemons of this node were not started from a vigil.toml")
        return Path(source)


def next_file(source: Path) -> Path:
    return source.with_name(f"{source.name}.next")


def replace_file(source: Path) -> None:
    """Replace the old file by the prepared one, and return when this is on disk.

    Do nothing if there is no prepared file, because an earlier attempt has replaced the old one.
    """
    fresh = next_file(source)
    if not presence.exists(fresh):
        return
    try:
        fresh.replace(source)
        flush(source.parent)
    except OSError as error:
        raise ApiError(errors.FAILED, f"{source} cannot be replaced: {error.strerror}") from None


async def config(*words: str) -> str:
    """Return the output of `python -m crm.config`. A separate process keeps pydantic out of the daemon."""
    command = (sys.executable, "-m", "crm.config", *words)
    # Users read the resolved settings, so the program keeps the daemon's umask.
    ended = await run_process(command, os.environ, programs.LIMIT_S * 1000, cwd=".", umask=-1)
    if ended.timed_out:
        raise ApiError(errors.TIMEOUT, f"the work on this node's settings has not ended within {programs.LIMIT_S} s")
    if ended.code != 0:
        code = errors.BAD_REQUEST if ended.code == EX_USAGE else errors.REFUSED
        raise ApiError(code, ended.stderr.decode(errors="replace").strip().replace("\n", "; "))
    return ended.stdout.decode()
