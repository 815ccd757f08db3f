"""Runs the actions of an agent according to the OCF standard. The agent's author only writes the methods.

Theory of operation. `perform` runs one action and returns the exit code:

    start     success if the service already runs; else the author's `start`, and success when `monitor` finds
              it running
    stop      success if it is already stopped, and also if parameters are wrong: nothing can have been started
              with them. It never succeeds while a process of `Daemon` lives
    promote   and `demote`: the same with the role
    monitor   the state from the author's method; if a program is missing, nothing runs. A service is not stopped
              but failed while a process of `Daemon` lives, because a process that hangs does not answer either

An `AgentFailure` from these methods determines the exit code. Any other exception gives 1, with the line where it
happened. So every failure has a reason.
"""

from __future__ import annotations

import os
import sys
import time
from contextlib import suppress
from typing import Final

from agents.sdk.agent import ACTIONS, Agent
from agents.sdk.daemon import TERM_SHARE, living
from agents.sdk.errors import AgentFailure, Misconfigured, NotInstalled, say_reason
from agents.sdk.state import State

OK: Final = 0
UNIMPLEMENTED: Final = 3
LOOK_S: Final = 0.1
SHARE: Final = 0.9
"""Part of an action's timeout that a service may take to reach its state. The rest is for reporting a failure."""


def perform(kind: type[Agent], action: str) -> int:
    """Carry out an action and return its exit code."""
    if action == "meta-data":
        from agents.sdk.description import describe  # This import is slow, and meta-data are needed only once.

        sys.stdout.write(describe(kind))
        return OK
    methods = {name: method for method, name in ACTIONS.items()}
    known = {"monitor", "status", "validate-all", *(name for name, method in methods.items() if kind.has(method))}
    if action not in known:
        sys.stderr.write(f"usage: {kind.__name__} {'|'.join(sorted(known))}|meta-data\n")
        return UNIMPLEMENTED
    try:
        return _Performance(kind()).perform(action, methods.get(action, action))
    except AgentFailure as failure:
        say_reason(str(failure))
        return failure.code
    except Exception as error:
        say_reason(f"{type(error).__name__}: {error}{_place(error)}")
        return AgentFailure.code


class _Performance:
    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._deadline = time.monotonic() + agent.timeout_s * SHARE

    def perform(self, action: str, method: str) -> int:
        agent = self._agent
        agent.ocf_action = action
        try:
            for each in agent.parameters():
                each.read()
            agent.validate()
            agent.check_programs()
        except Misconfigured as error:
            if action == "stop":
                agent.log(f"nothing can run with these parameters: {error}", "WARNING")
                if living(agent):  # What `validate` checks has changed since the start.
                    with suppress(Misconfigured):
                        agent.stop()
                return self._end_processes()
            raise
        except NotInstalled:
            if action not in ("stop", "monitor", "status"):
                raise
            if agent.monitor() is State.STOPPED:
                if action == "stop":
                    return self._end_processes()
                self._refuse_leftovers()
                raise
        match action:
            case "validate-all":
                return OK
            case "monitor" | "status":
                return self._monitor()
            case "start":
                return self._start()
            case "stop":
                return self._stop()
            case "promote":
                return self._reach("promote", State.PROMOTED)
            case "demote":
                return self._reach("demote", State.RUNNING)
        getattr(agent, method)()
        return OK

    def _monitor(self) -> int:
        state = self._agent.monitor()
        if state is State.STOPPED:
            self._refuse_leftovers()
        return int(state)

    def _refuse_leftovers(self) -> None:
        """Raise AgentFailure if a service that the author's monitor calls stopped still has processes."""
        if left := living(self._agent):
            raise AgentFailure(f"the service does not answer, but its processes are still there ({left[0].path})")

    def _stop(self) -> int:
        """Stop the service, and end the processes that the author's monitor does not see."""
        if self._look()[0] is not State.STOPPED:
            self._agent.stop()
            self._await("stop", State.STOPPED)
        elif living(self._agent):
            try:
                self._agent.stop()
            except Exception as error:  # The author's stop may ask the service, which does not answer.
                self._agent.log(f"stop has failed, so the processes are ended: {error}", "WARNING")
        return self._end_processes()

    def _end_processes(self) -> int:
        for each in living(self._agent):
            each.stop(within_s=max(0.0, self._deadline - time.monotonic()) * TERM_SHARE)
        return OK

    def _start(self) -> int:
        """Start the service unpromoted.

        An instance that already runs promoted is demoted, because the cluster no longer knows its role.
        """
        if self._look()[0].promoted:
            return self._reach("demote", State.RUNNING)
        return self._reach("start", State.RUNNING)

    def _reach(self, method: str, wanted: State) -> int:
        """Call the author's method unless the state is already reached. Return exit code 0 when it is reached."""
        if _fits(self._look()[0], wanted):
            return OK
        getattr(self._agent, method)()
        return self._await(method, wanted)

    def _await(self, method: str, wanted: State) -> int:
        while True:
            state, problem = self._look()
            if _fits(state, wanted):
                return OK
            self._agent.check_begun()
            if time.monotonic() >= self._deadline:
                found = problem or f"it is still {state.name.lower().replace('_', ' ')}"
                raise AgentFailure(f"{method} was carried out, and after {self._agent.timeout_s:g} s {found}")
            time.sleep(LOOK_S)

    def _look(self) -> tuple[State, str]:
        """Return the state that `monitor` finds, and the reason if it fails."""
        try:
            return self._agent.monitor(), ""
        except AgentFailure as failure:
            return State.FAILED, str(failure)


def _fits(state: State, wanted: State) -> bool:
    if wanted is State.PROMOTED:
        return state.promoted
    return state.runs if wanted is State.RUNNING else state is wanted


def _place(error: Exception) -> str:
    """Return the place in the author's own code where an exception happened."""
    trace, found = error.__traceback__, ""
    while trace is not None:
        file = trace.tb_frame.f_code.co_filename
        if "/agents/sdk/" not in file:
            found = f" ({os.path.basename(file)}, line {trace.tb_lineno})"  # noqa: PTH119
        trace = trace.tb_next
    return found
