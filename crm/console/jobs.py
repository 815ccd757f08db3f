"""Run the actions that users start from pages, and keep their results."""

import asyncio
import contextlib
import logging
import re
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.lifecycle import settle
from crm.api.client import MAX_REASON
from crm.workflows.driver.plan import Report, Tell
lazy from crm.forecast.review import outcome  # The policy engine needs much memory, and most pages do without it.

if TYPE_CHECKING:
    from crm.admin.verbs.target import Target
    from crm.console.daemon import Daemon
    from crm.forecast.review.command import Review
    from crm.forecast.review.outcome import Miss

MAX_JOBS: Final = 200
"""Maximum number of actions that are kept. The outcome of older ones is not known any more."""
QUICK_S: Final = 1.0
"""Time in seconds within which most actions are accepted or refused. Those that wait for the cluster take longer."""
REPEAT_MS: Final = 30_000
"""Time in milliseconds after the end of an action within which the same form counts as a second click."""
_log: Final = logging.getLogger("vigil.console")
_ID: Final = re.compile(r"[0-9a-f]{16}-(?P<began>[0-9]{1,13})-(?P<about>(?:[0-9a-f]{2})*)")
"""An id has all that another console needs to show what has happened since."""


@dataclass(eq=False, slots=True)
class Job:
    """An action that was started from a page.

    `problem`: why it was refused or failed. `ended_ms`: 0 while it is running. `warnings`: what the daemon said about
    the accepted changes.
    """

    id: str
    user: str
    title: str
    about: str
    began_ms: int
    ended_ms: int = 0
    problem: ApiError | None = None
    warnings: list[str] = field(default_factory=list)
    reason: str = ""
    lost: bool = False
    """True if another console, or an earlier run of this one, has begun the action."""
    adds: bool = False
    """True if it adds a service or a fence device. The guide has the next step."""
    report: Report | None = None
    form: str = ""
    """The random id of the plan's form that has begun it."""
    lines: Sequence[str] = ()
    """What a long action has reported so far."""
    miss: Miss | None = None
    """What is not as the action wanted it, although the cluster is idle."""


@dataclass(frozen=True, slots=True)
class Awaited:
    """The result of a verb whose outcome is judged when the cluster is idle."""

    change: Review


@dataclass(slots=True)
class Jobs:
    """The last actions of all users."""

    daemon: Daemon
    ended: Callable[[str], None]
    """Function that is called with the user's name when an action has news, so that the user's pages show them."""
    _known: dict[str, Job] = field(default_factory=dict)
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)

    def find(self, identity: str, user: str) -> Job | None:
        """Return an action of this user, or None if there is none with this id."""
        found = self._known.get(identity)
        if found is None and (parts := _ID.fullmatch(identity)):
            about = bytes.fromhex(parts["about"]).decode(errors="replace")
            return Job(identity, user, "Your action", about, int(parts["began"]), lost=True)
        return found if found is not None and found.user == user else None

    def begun_by(self, form: str, user: str) -> Job | None:
        """Return the action that this form has just begun, unless it has failed. A second click must not repeat it."""
        since_ms = time.time() * 1000 - REPEAT_MS
        same = (each for each in self._known.values() if form and (each.form, each.user) == (form, user))
        return next((each for each in same if not each.problem and not 0 < each.ended_ms < since_ms), None)

    def progress(self, user: str) -> tuple[list[str], Tell]:
        """Return the `lines` for an action, and the function with which its thread adds one to the user's pages."""
        lines, loop = list[str](), asyncio.get_running_loop()

        def tell(line: str) -> None:
            lines.append(line)
            loop.call_soon_threadsafe(self.ended, user)

        return lines, tell

    async def begin(
        self,
        session: str,
        user: str,
        title: str,
        verb: Callable[[Target], object],
        about: str = "",
        reason: str = "",
        form: str = "",
        lines: Sequence[str] = (),
    ) -> Job:
        """Run a verb, and return its job when it is accepted. Raise ApiError if it is refused at once.

        `about`: a resource or node.
        """
        if known := self.begun_by(form, user):
            return known
        reason, now_ms = " ".join(reason.split()), int(time.time() * 1000)
        if len(reason) > MAX_REASON or not reason.isprintable():
            raise ApiError(errors.BAD_REQUEST, f"reason: expected at most {MAX_REASON} printable characters")
        identity = f"{secrets.token_hex(8)}-{now_ms}-{about.encode().hex()}"
        job = Job(identity, user, title, about, now_ms, reason=reason, form=form, lines=lines)
        self._known[job.id] = job
        while len(self._known) > MAX_JOBS:
            self._known.pop(next(iter(self._known)))
        accepted = asyncio.Event()
        task = asyncio.create_task(self._run(job, session, verb, accepted), name=title)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(QUICK_S):
                await accepted.wait()
        if job.problem is not None:
            raise job.problem
        return job

    async def _run(self, job: Job, session: str, verb: Callable[[Target], object], accepted: asyncio.Event) -> None:
        loop = asyncio.get_running_loop()

        def work(target: Target) -> None:
            if isinstance(report := verb(target), Report):
                job.report = report
                if report.failures:
                    raise ApiError(errors.FAILED, " ".join(report.failures))
            loop.call_soon_threadsafe(accepted.set)
            settle(target)
            if isinstance(report, Awaited):
                job.miss = _miss(target, report.change)

        try:
            await self.daemon.job(session, work, job.warnings.append, job.reason)
        except ApiError as error:
            job.problem = error
        except Exception:  # Else its page would say "under way" for ever.
            _log.exception("the action %r failed", job.title)
            job.problem = ApiError(errors.INTERNAL, "the console has a fault. History shows what was done")
        accepted.set()
        job.ended_ms = int(time.time() * 1000)
        self.ended(job.user)


def _miss(target: Target, change: Review) -> Miss | None:
    try:
        outcome.confirm(target, change)
    except outcome.Missed as missed:
        return missed.misses[0]
    return None
