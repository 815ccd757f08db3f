"""Update the content of open pages.

    events of the daemon -> Snapshot (one for each user) -> parts of a page (one for each address) -> browsers

Theory of operation. All pages of one user share a connection to the daemon. Without open pages there is no connection.
After a burst of events the status is read once. Each page converts it to named parts, which are pieces of HTML with
ids. A browser only gets the parts that have changed. Browsers that show the same page get the same message, which is
created once.
"""

import asyncio
import contextlib
import gc
import hashlib
import json
import logging
import time
from collections.abc import AsyncGenerator, Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final, Protocol

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.garbage import without_collection
from crm.admin.verbs.target import Target
from crm.admin.verbs.tickets import Ticket, tickets_in
from crm.api.status_answer import StatusAnswer
from crm.cib import addresses, xml
from crm.cib.windows import Window, windows
from crm.health.status.headline import Headline, Health, headline
from crm.health.status.merge import has_reasons, is_enough, merged
from crm.health.status.model import ClusterStatus
from crm.health.status.read import read
lazy from crm.api.aio import AsyncClient
lazy from crm.console.daemon import Daemon

SETTLE_S: Final = 0.1
"""Minimum pause in seconds between two statuses. One status is enough for a burst of events."""
REST: Final = 4
"""Factor for the pause after a status. It is REST times as long as reading the status took.

So large clusters cost no more than small ones.
"""
REFRESH_S: Final = 10.0
"""Age in seconds at which a status is read again without an event. Times and expired bans change without one."""
MAX_CHANGED: Final = 40
"""Maximum number of changed resources that are read alone. If more have changed, everything is read again."""
OF_RESOURCES: Final = frozenset(
    ("action", "action_result", "action_postponed", "agent_said", "backing_off", "attributes", "change")
)
"""Events that only change the display of their resource and of the nodes. Those of `HARMLESS` change no resource."""
HARMLESS: Final = frozenset(
    ("decide", "transition", "transition_end", "transition_left", "fence_device", "fence_requested")
)
ASK_AGAIN_S: Final = 0.5
"""Pause in seconds between attempts while the daemon does not answer."""
PING_S: Final = 3.0
"""Time in seconds without a message after which a browser gets an `alive` event.

If this event does not come either, the browser continues with another node. A dead machine closes no connection.
"""
SILENT_S: Final = 9.0
"""Time in seconds without an answer of the daemon after which pages count as out of date."""
CHECK_S: Final = 30.0
"""Time in seconds after which the session of an open page is checked again. It may have ended in the meantime."""

VERDICTS: Final = {
    Health.GOOD: "✓ OK",
    Health.BUSY: "… Changing",
    Health.WARNING: "! Warning",
    Health.UNKNOWN: "? Unknown",
    Health.DOWN: "✗ Down",
    Health.OFF: "○ Stopped",
}
"""The health of the cluster for the title of a tab."""
ALIVE: Final = b"event: alive\ndata: \n\n"

Parts = Mapping[str, str]
"""HTML by the id of its element, in the order of the page."""


@dataclass(frozen=True)
class Snapshot:
    """The state of the cluster at one time, limited to what one user may see."""

    status: ClusterStatus
    may_change: bool = True
    """Whether the user may change anything at all."""
    tickets: tuple[Ticket, ...] = ()
    windows: tuple[Window, ...] = ()
    writes: frozenset[str] | None = None
    """What access control lists let the user change, as `cib.brief` says it. None: they do not apply."""
    user: str = ""
    addresses: Mapping[str, tuple[str, ...]] = frozendict()
    """The IP addresses of each service."""

    @property
    def may_change_all(self) -> bool:
        return self.may_change and (self.writes is None or "cib" in self.writes)

    @cached_property
    def headline(self) -> Headline:
        return headline(self.status)

    @cached_property
    def verdict(self) -> Mapping[str, str]:
        """The state for the frame of every page. `basis` changes when a rehearsal becomes out of date."""
        status, head = self.status, self.headline
        facts = (status.version.rpartition(".")[0], [each.state for each in status.nodes], head.health, head.text)
        return {"health": head.health, "word": VERDICTS[head.health], "basis": digest({"": repr(facts)})}


async def take(client: AsyncClient, user: str, known: Snapshot | None = None, names: Collection[str] = ()) -> Snapshot:
    """Return the current status.

    `names`: the resources that have changed since `known`. Empty: anything may have changed.
    """
    is_small = known is not None and len(names) <= MAX_CHANGED and not has_reasons(known.status)
    names = sorted(names) if is_small else []
    overview = StatusAnswer.decode(await client.call("status"))
    brief = await client.call("cib.brief", resources=names)
    writes = None if brief.get("writes") is None else frozenset(brief["writes"])

    def understand() -> Snapshot:
        cib = xml.parse(brief["xml"])
        with without_collection():
            status = read(cib, overview, int(time.time()))
            # The policy engine's model of the cluster refers to itself, and several of them would wait to be collected.
            # This one is still young. Those of the pages have become old, and go with each reading of the whole status.
            gc.collect(1 if names else 2)
        if names and known is not None:
            return replace(known, status=merged(known.status, status))
        return Snapshot(
            status,
            writes != frozenset(),
            tuple(tickets_in(cib)),
            windows(cib),
            writes,
            user,
            addresses.of_services(cib),
        )

    found = await asyncio.to_thread(understand)
    if names and known is not None and not is_enough(known.status, found.status):
        return await take(client, user)
    return found


class Page(Protocol):
    """Page with live updates. Pages with the same address have the same parts."""

    @property
    def address(self) -> str: ...

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        """Return the parts of the page as HTML. This runs in a thread.

        `target`: for further requests in the name of the user.
        """

    def body(self, parts: Parts) -> str:
        """Return the whole page with these parts."""


class Frame:
    """What a page without live parts follows: only the verdict and the connection."""

    address = "/frame"

    def parts(self, snapshot: Snapshot, target: Target) -> Parts:
        return {}

    def body(self, parts: Parts) -> str:
        return ""


@dataclass(eq=False, slots=True)
class Viewer:
    """An open page in a browser."""

    session: str
    page: Page
    changed: asyncio.Event = field(default_factory=asyncio.Event)


class Watch:
    """The status for the open pages of one user. It is updated while such pages exist."""

    def __init__(self, daemon: Daemon, user: str) -> None:
        self._daemon = daemon
        self._user = user
        self._viewers: set[Viewer] = set()
        self._task: asyncio.Task[None] | None = None
        self._parts: dict[str, asyncio.Future[Parts]] = {}
        self._messages: dict[tuple[str, int, int], tuple[bytes, Parts | None, Parts]] = {}
        """Each message keeps its parts alive, so that no others get their ids."""
        self.snapshot: Snapshot | None = None
        self.problem: ApiError | None = None
        self._reading = False
        self.heard = asyncio.Event()
        """Set when an event may have changed the status."""

    @property
    def behind(self) -> bool:
        """True if a newer status is due."""
        return self._reading or self.heard.is_set()

    def enter(self, viewer: Viewer) -> None:
        """Start the updates of a page."""
        self._viewers.add(viewer)
        if self._task is None:
            self._task = asyncio.create_task(self._run(), name="watch")

    def leave(self, viewer: Viewer) -> None:
        """End the updates of a page. After the last page, stop reading the status."""
        self._viewers.discard(viewer)
        if not self._viewers and self._task is not None:
            self._task.cancel()
            self._task = self.snapshot = None

    def parts(self, viewer: Viewer, snapshot: Snapshot) -> asyncio.Future[Parts]:
        """Return the present parts of a page. Equal pages share them, so they are rendered once."""
        page = viewer.page
        if page.address not in self._parts:
            work = self._daemon.verb(viewer.session, lambda target: page.parts(snapshot, target))
            self._parts[page.address] = asyncio.ensure_future(work)
        return self._parts[page.address]

    def message(self, page: Page, old: Parts | None, new: Parts) -> bytes:
        """Return the event that updates a browser from `old` to `new`, and the digest of `new`."""
        key = (page.address, id(old), id(new))
        if key not in self._messages:
            self._messages[key] = difference(page, old, new) + event("state", digest(new)), old, new
        return self._messages[key][0]

    async def _run(self) -> None:
        while True:
            viewer = next(iter(self._viewers))
            try:
                async with self._daemon.user(viewer.session) as client:
                    await self._follow(client)
            except ApiError as error:
                if error.code == errors.PERMISSION_DENIED:
                    # This session has ended. The others of this user go on.
                    self._viewers.discard(viewer)
                    viewer.changed.set()
                    if not self._viewers:
                        self._task = self.snapshot = None
                        return
                    continue
                self.problem = error
                self._tell()
            except Exception:  # Otherwise the pages would keep their last state, and look current.
                logging.getLogger("vigil.console").exception("the status could not be read")
                self.problem = ApiError(errors.INTERNAL, "the console could not read the status")
                self._tell()
            await asyncio.sleep(ASK_AGAIN_S)

    async def _follow(self, client: AsyncClient) -> None:
        heard = self.heard
        changed = Changed()
        listener = asyncio.gather(_listen(client, heard, changed), _notice(client, heard, changed), self._ping(client))
        try:
            while True:
                heard.clear()
                began, self._reading = time.monotonic(), True
                self.snapshot = await take(client, self._user, self.snapshot, changed.taken())
                self._parts, self._messages = {}, {}
                self.problem, self._reading = None, False
                self._tell()
                rested = time.monotonic() + min(REST * (time.monotonic() - began), REFRESH_S)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(REFRESH_S):
                        await heard.wait()
                await asyncio.sleep(max(SETTLE_S, rested - time.monotonic()))
        finally:
            listener.cancel()
            await asyncio.gather(listener, return_exceptions=True)

    async def _ping(self, client: AsyncClient) -> None:
        """Notice a daemon that hangs. It sends no events, just like that of a calm cluster."""
        while True:
            await asyncio.sleep(PING_S)
            try:
                async with asyncio.timeout(SILENT_S):
                    with contextlib.suppress(ApiError):  # A refusal is an answer, and `_listen` sees a closed socket.
                        await client.call("membership")
            except TimeoutError:
                self.problem = ApiError(errors.TIMEOUT, "the daemon does not answer")
                self.heard.set()
                self._tell()

    def _tell(self) -> None:
        for viewer in self._viewers:
            viewer.changed.set()

    @property
    def sign_of_life(self) -> bytes:
        return ALIVE if self.problem is None else event("problem", self.problem.message)

    @property
    def empty(self) -> bool:
        return not self._viewers

    def has(self, viewer: Viewer) -> bool:
        """Return whether the viewer's session is still valid."""
        return viewer in self._viewers


class Changed:
    """Collects the resources that may have changed since the last status."""

    def __init__(self) -> None:
        self._names: set[str] = set()
        self._before: set[str] = set()
        self._everything = True

    def on_event(self, record: Mapping[str, Any]) -> None:
        """Note which resource an event of the event log may have changed."""
        if record["event"] in OF_RESOURCES:
            self._names.add(str(record.get("resource", "")).partition(":")[0])
        elif record["event"] not in HARMLESS:
            self._everything = True

    def on_change(self, names: Collection[str]) -> None:
        """Note the resources whose state has changed in the CIB, on any node."""
        self._names.update(names)
        self._everything = self._everything or not names

    def taken(self) -> frozenset[str]:
        """Return the names of the changed resources, and start a new list. Empty: anything may have changed.

        The names of the previous call are included, because an event can arrive before the CIB has its result.
        """
        found = frozenset() if self._everything else frozenset(filter(None, self._names | self._before))
        self._before, self._names, self._everything = self._names, set(), False
        return found


async def _listen(client: AsyncClient, heard: asyncio.Event, changed: Changed) -> None:
    """Pass each event of this node to `changed`, and set `heard`.

    Return when the user may not see events or the connection has ended.
    """
    with contextlib.suppress(ApiError):
        async for record in client.subscribe("events"):
            changed.on_event(record)
            heard.set()
    heard.set()  # the connection may be gone; the next request shows that


async def _notice(client: AsyncClient, heard: asyncio.Event, changed: Changed) -> None:
    """Pass each resource that changes in the CIB to `changed`, on whichever node it runs, and set `heard`.

    This is needed because `_listen` only gets the events of this node.
    """
    with contextlib.suppress(ApiError):  # the connection is gone; `_listen` tells that
        async for found in client.subscribe("cib.changes"):
            changed.on_change(found["resources"])
            heard.set()


class Watches:
    """One watch for each user who has pages open."""

    def __init__(self, daemon: Daemon) -> None:
        self._daemon = daemon
        self._of: dict[str, Watch] = {}

    def current(self, user: str) -> Snapshot | None:
        """Return the last status, if a page of this user keeps it current."""
        watch = self._of.get(user)
        return None if watch is None or watch.problem is not None or watch.behind else watch.snapshot

    def look_again(self, user: str) -> None:
        """Update the pages of this user, because something outside the cluster has changed."""
        if user in self._of:
            self._of[user].heard.set()

    async def stream(self, user: str, viewer: Viewer, state: str = "", linger_s: float = 0) -> AsyncGenerator[bytes]:
        """Yield server-sent events until the browser disconnects or the session ends.

        `state`: the digest of the parts with which the page was loaded. `linger_s`: how long the status stays current
        afterwards, for a browser that will ask again.
        """
        watch = self._of.setdefault(user, Watch(self._daemon, user))
        watch.enter(viewer)
        shown: Parts | None = None
        due = time.monotonic() + CHECK_S
        if not watch.behind:  # Else the browser may have a newer page than the watch.
            viewer.changed.set()
        try:
            while watch.has(viewer):
                if time.monotonic() >= due:
                    if await self._is_over(viewer):
                        break
                    due = time.monotonic() + CHECK_S
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(PING_S):
                        await viewer.changed.wait()
                if watch.problem is not None or not viewer.changed.is_set() or (snapshot := watch.snapshot) is None:
                    viewer.changed.clear()
                    yield watch.sign_of_life
                    continue
                viewer.changed.clear()
                work = watch.parts(viewer, snapshot)
                while not work.done() and not (await asyncio.wait([work], timeout=PING_S))[0]:
                    yield watch.sign_of_life
                verdict = event("verdict", json.dumps(snapshot.verdict))
                try:
                    parts = work.result()
                except ApiError as error:  # For example, the page's resource was deleted.
                    yield verdict + event("outdated", error.message)
                    continue
                same = not parts or (shown is None and state == digest(parts))
                text = b"" if same else watch.message(viewer.page, shown, parts)
                shown = parts
                yield verdict + text + event("same", "")
            yield event("ended", "")
        finally:
            asyncio.get_running_loop().call_later(linger_s, self._leave, user, watch, viewer)

    def _leave(self, user: str, watch: Watch, viewer: Viewer) -> None:
        watch.leave(viewer)
        if watch.empty and self._of.get(user) is watch:
            del self._of[user]

    async def _is_over(self, viewer: Viewer) -> bool:
        """Return whether the session of an open page has ended. It has not ended if the daemon is only unavailable."""
        try:
            await self._daemon.check(viewer.session)
        except ApiError as error:
            return error.code == errors.PERMISSION_DENIED
        return False


def digest(parts: Parts) -> str:
    """Return a short text that differs when the parts differ."""
    return hashlib.sha256("\0".join(parts.values()).encode()).hexdigest()[:24]


def difference(page: Page, old: Parts | None, new: Parts) -> bytes:
    """Return an event with the changed parts, or with the whole page if its set of parts has changed."""
    if old is None or list(old) != list(new):
        return event("all", json.dumps(page.body(new)))
    changed = [(name, text) for name, text in new.items() if old[name] != text]
    return event("some", json.dumps(changed)) if changed else b""


def event(name: str, data: str) -> bytes:
    """Return a server-sent event. Line breaks begin a new `data` line (HTML Living Standard, 9.2.6)."""
    lines = "".join(f"data: {line}\n" for line in data.splitlines() or [""])
    return f"event: {name}\n{lines}\n".encode()
