"""Send requests to the daemon of this node in the name of a logged-in user."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.heap import Heap
from crm.admin.verbs.target import Cluster, Target
from crm.api.aio import AsyncClient
from crm.api.server import CONSOLE_CHALLENGE, CONSOLE_CLOSE, CONSOLE_OPEN, CONSOLE_START, LOGIN

MAX_VERBS: Final = 4
"""Maximum number of verbs and policy engine decisions that run at a time. Others wait."""
MAX_JOBS: Final = 32
"""Maximum number of actions that wait for the cluster at a time."""
ANSWER_LIMIT_S: Final = 30.0


class SessionOverError(ApiError):
    """Raised if a session has ended or never existed. Its user has to log in again."""


def _refused(error: ApiError) -> ApiError:
    """Return a SessionOverError if the daemon refuses the session. Return other errors unchanged."""
    if error.code != errors.PERMISSION_DENIED:
        return error
    return SessionOverError(error.code, error.message)


@dataclass(frozen=True, slots=True)
class Login:
    """A new session. `session` is the secret for the browser. `until` is in seconds since 1970."""

    session: str
    user: str
    until: int


class Daemon:
    """Client for the local API of the daemon. Every method raises ApiError if the daemon refuses or does not answer."""

    def __init__(self, run_dir: str | None) -> None:
        self._run_dir = run_dir
        self._threads = ThreadPoolExecutor(MAX_VERBS, "verb")
        self._jobs = ThreadPoolExecutor(MAX_JOBS, "job")
        self._heap = Heap()

    async def start(self, hosts: list[str], url: str) -> dict[str, Any]:
        """Register this console's address with the daemon. Return the node's name and a certificate."""
        async with await AsyncClient.connect(self._run_dir, timeout_s=ANSWER_LIMIT_S) as client:
            answer: dict[str, Any] = await client.call(CONSOLE_START, hosts=hosts, url=url)
            return answer

    async def open(self, **proof: str) -> Login:
        """Open a session for a one-time token, a password or a certificate."""
        async with await AsyncClient.connect(self._run_dir, timeout_s=ANSWER_LIMIT_S) as client:
            answer = await client.call(CONSOLE_OPEN, **proof)
            return Login(answer["session"], answer["user"], answer["until"])

    async def challenge(self) -> str:
        """Return a text for a browser to sign."""
        async with await AsyncClient.connect(self._run_dir, timeout_s=ANSWER_LIMIT_S) as client:
            return str((await client.call(CONSOLE_CHALLENGE))["challenge"])

    async def close(self, session: str) -> None:
        """End a session on all members."""
        async with await AsyncClient.connect(self._run_dir, timeout_s=ANSWER_LIMIT_S) as client:
            await client.call(CONSOLE_CLOSE, session=session)

    @contextlib.asynccontextmanager
    async def user(self, session: str, timeout_s: float | None = ANSWER_LIMIT_S) -> AsyncIterator[AsyncClient]:
        """Open a connection with the rights of this session's user."""
        async with await AsyncClient.connect(self._run_dir, timeout_s=timeout_s) as client:
            try:
                await client.call(LOGIN, session=session)
            except ApiError as error:
                raise _refused(error) from None
            yield client
        self._heap.worked()

    async def check(self, session: str) -> None:
        """Raise SessionOverError unless the daemon accepts this session."""
        async with self.user(session):
            pass

    async def verb[T](self, session: str, verb: Callable[[Target], T]) -> T:
        """Run a function of `crm.admin.verbs` in the name of the user, in a thread."""
        self._heap.worked()
        return await asyncio.get_running_loop().run_in_executor(self._threads, self._ask, session, verb, ANSWER_LIMIT_S)

    async def think[T](self, work: Callable[[], T]) -> T:
        """Run a long computation in a thread. It must not send requests to the daemon."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, work)

    async def job[T](
        self, session: str, verb: Callable[[Target], T], warn: Callable[[str], object], reason: str = ""
    ) -> T:
        """Run an action that waits for the cluster, such as a restart. It has no time limit.

        `warn` gets the warnings of the daemon about accepted changes.
        """
        return await asyncio.get_running_loop().run_in_executor(
            self._jobs, self._ask, session, verb, None, warn, reason
        )

    def _ask[T](
        self,
        session: str,
        verb: Callable[[Target], T],
        timeout_s: float | None,
        warn: Callable[[str], object] = lambda _: None,
        reason: str = "",
    ) -> T:
        target = UserTarget(self._run_dir, session, timeout_s, warn, reason)
        try:
            return verb(target)
        finally:
            target.close()


class UserTarget:
    """The live cluster as a target of `crm.admin.verbs`, for one user. Nothing is connected before the first call."""

    def __init__(
        self,
        run_dir: str | None,
        session: str,
        timeout_s: float | None,
        warn: Callable[[str], object],
        reason: str = "",
    ) -> None:
        self._client = Cluster(run_dir, timeout_s=timeout_s, warn=lambda item: warn(item["message"]), goes_on=True)
        self._client.reason = reason
        self._session = session
        self._known = False

    def call(self, method: str, /, **params: Any) -> Any:
        if not self._known:
            try:
                self._client.call(LOGIN, session=self._session)
            except ApiError as error:
                raise _refused(error) from None
            self._known = True
        try:
            return self._client.call(method, **params)
        except ApiError:
            # The client would connect again by itself, and then speak for this process instead of the user.
            self.close()
            raise

    def close(self) -> None:
        self._client.close()
        self._known = False
