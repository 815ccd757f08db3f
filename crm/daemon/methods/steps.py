"""Runs the node steps of `crm.workflows.steps.table`.

Theory of operation. The daemon that a client asks sends the order to a member, and records the event. The member runs
the program. A change goes on if its client disconnects, or if its answer is late: half of one could leave a unit
without its file. The changes of one program run in the order of their arrival, so an undo never overtakes its step.
"""

import asyncio
import json
import os
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.environment import base_environment
from agents.runner.paths import AgentPaths
from agents.runner.process import run_process
from crm.api.server import Call
from crm.daemon.auth.access import name_of
from crm.daemon.base.peers import Handler
from crm.daemon.base.tasks import Tasks
from crm.daemon.methods.base import NodeMethods
from crm.daemon.node.assembly import Node
from crm.workflows.steps import table
from crm.workflows.steps.orders import OF_PROGRAM, Member, Order, Values
from crm.workflows.steps.table import Program, Step

MakeJob = Callable[[Values, Member], Values]


class StepMethods(NodeMethods):
    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._tasks = Tasks(node.broken)
        self._handlers: dict[Program, Handler] = {}

    def register(self) -> None:
        """Offer each method of the table that runs one step on one member."""
        for method, steps in table.METHODS.items():
            if kind := OF_PROGRAM.get(steps[0].program):
                self.node.api.method(method, partial(self._answer, steps, kind))
                self.serve(steps[0].program, kind.job)

    def serve(self, program: Program, job: MakeJob) -> None:
        """Run the steps of a program when a member asks for them."""
        self._handlers[program] = partial(self._here, table.steps_of(program), job, asyncio.Lock())
        self.node.peers.handler(program.question, self._handlers[program])

    async def on(self, member: str, step: Step, order: Values, by: str = "") -> Values:
        """Return the result of a step on a member. Raise ApiError. `by`: the user, for the event of a change."""
        member, program = self.known_node(member), step.program
        sent = {**order, "step": step.name}
        asked = self.ask_member(member, program.question, sent, self._handlers[program], step.limit_s)
        if not step.changes:
            return await asked
        words = {name: ", ".join(value) if isinstance(value, list) else value for name, value in order.items()}
        return await self.to_the_end(self._recorded(asked, by, step.event.format_map({**words, "node": member})))

    async def to_the_end(self, work: Awaitable[Values]) -> Values:
        """Return the result of work that goes on if its caller is cancelled."""

        async def outcome() -> Values | ApiError:
            try:
                return await work
            except ApiError as error:  # Any error of a task would end the daemon.
                return error

        if isinstance(result := await asyncio.shield(self._tasks.start(outcome())), ApiError):
            raise result
        return result

    async def _answer(self, steps: tuple[Step, ...], kind: type[Order], call: Call) -> Values:
        node = call.need_text("node")
        order, offered = kind.of_call(call).to_member(node), {each.name: each for each in steps}
        name = (call.need_text if len(steps) > 1 else call.text)("step", choices=tuple(offered))
        return await self.on(node, offered[name] if name else steps[0], order, name_of(call.peer))

    async def _recorded(self, asked: Awaitable[Values], by: str, text: str) -> Values:
        try:
            result = await asked
        except ApiError as error:  # A part of the change may have been made.
            self.node.journal.record("requested", {"by": by, "text": f"began a step that failed ({text}): {error}"})
            raise
        self.node.journal.record("requested", {"by": by, "text": text})
        return result

    async def _here(self, steps: dict[str, Step], make: MakeJob, busy: asyncio.Lock, params: Values) -> Values:
        order = dict(params)
        if (name := order.pop("step")) not in steps:
            raise ApiError(errors.UNKNOWN_METHOD, f"this node knows no step {name}")
        step = steps[name]
        if not step.changes:
            return await run_step(step, make(order, self.node.settings), self.node.settings.run_dir)

        async def alone() -> Values:
            async with busy:
                return await run_step(step, make(order, self.node.settings), self.node.settings.run_dir)

        return await self.to_the_end(alone())


async def run_step(step: Step, job: Values, run_dir: Path | None = None) -> Values:
    """Run the program of a step on this machine. Raise ApiError if it fails. `run_dir`: where it finds its daemon."""
    arguments = (*(job[name] for name in step.program.arguments), step.name)
    command = (sys.executable, "-P", "-m", step.program.module, *arguments)
    values = {**os.environ, "VIGIL_RUN_DIR": str(run_dir)} if run_dir else None
    environment = base_environment(AgentPaths.from_environment(values))
    given = json.dumps({name: value for name, value in job.items() if name not in step.program.arguments})
    try:
        ended = await run_process(command, environment, step.limit_s * 1000, stdin=given.encode())
    except OSError as error:
        raise ApiError(errors.FAILED, f"cannot start the step {step.name}: {error.strerror}") from None
    if ended.code != 0:
        said = ended.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise ApiError(errors.FAILED, said or f"the step {step.name} did not end")
    try:
        return dict(json.loads(ended.stdout))
    except TypeError, ValueError:
        raise ApiError(errors.FAILED, f"the answer of the step {step.name} is no JSON object") from None
