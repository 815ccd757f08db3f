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

Inside another action, an exception of `monitor` means "failed": a stop goes on, and a start keeps waiting. If `monitor`
still raises after the author's `stop`, only `Daemon` can confirm that the service has ended. Otherwise the stop fails.
A `monitor` that hangs before a stop is interrupted. `sys.exit(0)` in another method is a return, and proves nothing.
"""

from __future__ import annotations

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Final, cast

from agents.sdk.agent import ACTIONS, Agent
from agents.sdk.daemon import TERM_SHARE, living
from agents.sdk.errors import AgentFailure, Misconfigured, NotInstalled, say_reason
from agents.sdk.source import is_shipped, reason_of
from agents.sdk.state import State

OK: Final = 0
UNIMPLEMENTED: Final = 3
TRACE: Final = "VIGIL_TRACE"
"""Variable from `agents.runner.trace`: the descriptor of the trace, and the names of secret parameters."""
LOOK_S: Final = 0.1
SHARE: Final = 0.9
"""Part of an action's timeout that a service may take to reach its state. The rest is for reporting a failure."""
ASK_SHARE: Final = 0.2
"""Part of a stop's timeout in which `monitor` must answer, if the service has processes that must be ended anyway."""


class _NoAnswer(BaseException):
    """Interrupts a monitor. An `except Exception` of the author must not catch it."""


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
    trace, wanted = None, os.environ.pop(TRACE, "").split()
    if wanted and os.environ.pop("BASH_XTRACEFD", "") == wanted[0]:  # Otherwise the file could not be opened.
        from agents.sdk.tracing import Trace

        trace = Trace(int(wanted[0]), kind, wanted[1:])
        trace.begin(action)
    try:
        code, reason = _Performance(kind()).perform(action, methods.get(action, action)), ""
    except (SystemExit, KeyboardInterrupt):
        raise
    except BaseException as error:  # The CancelledError of asyncio is no Exception.
        code, reason = error.code if isinstance(error, AgentFailure) else AgentFailure.code, reason_of(error)
        say_reason(reason)
    if trace is not None:
        trace.end(code, reason)
    return code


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
            _call(agent.validate)
            agent.check_programs()
        except Misconfigured as error:
            if action == "stop":
                agent.log(f"nothing can run with these parameters: {error}", "WARNING")
                if living(agent):  # What `validate` checks has changed since the start.
                    with suppress(Misconfigured):
                        _call(agent.stop)
                return self._finish_stop()
            raise
        except NotInstalled:
            if action not in ("stop", "monitor", "status"):
                raise
            if self._look()[0] is State.STOPPED:
                if action == "stop":
                    return self._finish_stop()
                self._refuse_leftovers()
                raise
        except (Exception, SystemExit) as error:
            if action != "stop":
                raise
            agent.log(f"the stop goes on although validate has failed: {reason_of(error)}", "WARNING")
        return self._act(action, method)

    def _act(self, action: str, method: str) -> int:
        if action in ("monitor", "status"):
            return self._monitor()
        if action == "start":
            return self._start()
        if action == "stop":
            return self._stop()
        if action in ("promote", "demote"):
            return self._reach(action, State.PROMOTED if action == "promote" else State.RUNNING)
        if action != "validate-all":
            _call(getattr(self._agent, method))
        return OK

    def _monitor(self) -> int:
        state = self._state()
        if state is State.STOPPED:
            self._refuse_leftovers()
        elif state in (State.RUNNING, State.DEGRADED, State.PROMOTED, State.DEGRADED_PROMOTED):
            self._agent.kept_score.renew()
        return int(state)

    def _state(self) -> State:
        """Return the answer of the author's monitor. Its `sys.exit` must not end a stop, and least of all with 0."""
        try:
            answer: object = self._agent.monitor()
        except SystemExit as ended:
            code = ended.code or OK
            if isinstance(code, int) and code in tuple(State):
                return State(code)
            if self._agent.ocf_action in ("monitor", "status"):
                raise
            return State.FAILED
        if isinstance(answer, bool) or not isinstance(answer, int):  # False is 0, which means "running".
            raise TypeError(f"monitor has returned {answer!r}; expected a State, such as State.RUNNING")
        return cast("State", answer)

    def _refuse_leftovers(self) -> None:
        """Raise AgentFailure if a service that the author's monitor calls stopped still has processes."""
        if left := living(self._agent):
            raise AgentFailure(f"the service does not answer, but its processes are still there ({left[0].path})")

    def _stop(self) -> int:
        """Stop the service, and end the processes that the author's monitor does not see."""
        agent = self._agent
        is_limited = not is_shipped(agent) and living(agent)
        state = self._look(agent.timeout_s * ASK_SHARE if is_limited else 0)[0]
        if state is State.STOPPED and not living(agent):
            return self._finish_stop()
        try:
            _call(agent.stop)
        except Exception as error:  # The author's stop may ask the service, which does not answer.
            silent = state is State.FAILED and self._is_oversight(error) and living(agent)
            if state is not State.STOPPED and not silent:
                raise
            agent.log(f"stop has failed, so the processes are ended: {reason_of(error)}", "WARNING")
            self._end_processes()
            confirmed = False
        else:
            confirmed = agent.daemon_stopped
        if state is not State.STOPPED:
            self._await("stop", State.STOPPED, confirmed=confirmed)
        return self._finish_stop()

    def _is_oversight(self, error: BaseException | None) -> bool:
        """Return whether an exception is one that the author has not thought of, and so no judgement of the service."""
        return error is not None and not isinstance(error, AgentFailure) and not is_shipped(self._agent)

    def _end_processes(self) -> None:
        for each in living(self._agent):
            each.stop(within_s=max(0.0, self._deadline - time.monotonic()) * TERM_SHARE)

    def _finish_stop(self) -> int:
        self._end_processes()
        self._agent.kept_score.remove()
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
        agent, before = self._agent, self._look()[0]
        if _fits(before, wanted):
            return OK
        _call(getattr(agent, method))
        crashed = method == "demote" and before is State.STOPPED and not agent.begun and not is_shipped(agent)
        if crashed and self._look()[0] is State.STOPPED:  # Waiting would only delay the recovery.
            say_reason("the service does not run")
            return int(State.STOPPED)
        return self._await(method, wanted)

    def _await(self, method: str, wanted: State, *, confirmed: bool = False) -> int:
        """Wait for a state. `confirmed`: `Daemon` has seen it, which is enough if the monitor cannot tell."""
        while True:
            state, error = self._look()
            if _fits(state, wanted) or (confirmed and self._is_oversight(error)):
                return OK
            self._agent.check_begun()
            if time.monotonic() >= self._deadline:
                found = reason_of(error) if error else f"it is still {state.name.lower().replace('_', ' ')}"
                raise AgentFailure(f"{method} was carried out, and after {self._agent.timeout_s:g} s {found}")
            time.sleep(LOOK_S)

    def _look(self, within_s: float = 0) -> tuple[State, BaseException | None]:
        """Return the state that `monitor` finds, and its exception if it raises one. `within_s`: 0 is no limit."""
        try:
            with _limit(within_s) if within_s else nullcontext():
                return State(self._state()), None
        except (SystemExit, KeyboardInterrupt):
            raise
        except BaseException as error:
            return State.FAILED, error


def _call(method: Callable[[], object]) -> None:
    """Run a method of the author. Only the state afterwards tells whether it has succeeded."""
    try:
        method()
    except SystemExit as ended:
        if ended.code:
            raise


@contextmanager
def _limit(seconds: float) -> Iterator[None]:
    def interrupt(*_: object) -> None:
        raise _NoAnswer

    before = signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def _fits(state: State, wanted: State) -> bool:
    if wanted is State.PROMOTED:
        return state.promoted
    return state.runs if wanted is State.RUNNING else state is wanted
