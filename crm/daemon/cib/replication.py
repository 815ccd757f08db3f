"""Connects the CIB replica with the disk and with clients that wait for their changes.

Theory of operation. The replica's effects are performed in their order. A thread writes documents, because a slow disk
must not delay heartbeats, and the replica hears when a document is on the disk. Each client's request is a future,
which the replica's `Reply` resolves.

A large change, and a large copy of another member, are prepared in a thread (`crm.cib.replication.prepared`). The next
event from messaging waits for that, so the order stays the same.
"""

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.cib import schema, xml
from crm.cib.editor import Editor
from crm.cib.inventory import Inventory
from crm.cib.operations import Operation
from crm.cib.replication import prepared
from crm.cib.replication.lineage import Standing
from crm.cib.replication.replica import (
    Changed,
    CibReplica,
    Effect,
    GroupView,
    KeepAside,
    Multicast,
    Notice,
    Persist,
    Reply,
    Send,
    Withdraw,
)
from crm.cib.replication.saved_copy import OF_A_DECISION, OF_THE_CLUSTER
from crm.cib.replication.store import CibStore
from crm.cib.report import ReportItem
from crm.cib.validation.verify import check_changes
from crm.cib.xml import Version
from crm.core.controller import status
from crm.core.controller.messages import CibCopy
from crm.core.controller.status import Update
from crm.daemon.base.clock import epoch_s
from crm.daemon.base.own_thread import in_own_thread
from crm.daemon.base.tasks import Broken, Tasks
from crm.daemon.cib.parse_thread import Reader

PACKED_RATIO: Final = 20
"""A CIB is about this much larger than its compressed form."""
DISK_CHECK_S: Final = 0.5
"""Time for which a join waits for the check of the disk. A disk that hangs must not stop the other members."""
DISK_RETRY_S: Final = 1.0
"""Pause after a failed write, before the next attempt."""
DISK_HANGS: Final = "the disk does not answer"
DISK_LATE_S: Final = 10.0
"""Time after which clients no longer wait for a write. Agents change the configuration, too, and have timeouts."""

_log = logging.getLogger("vigil.cib")
_CODES = {
    "bad-request": errors.BAD_REQUEST,
    "not-found": errors.NOT_FOUND,
    "exists": errors.EXISTS,
    "invalid": errors.INVALID,
    "conflict": errors.CONFLICT,
    "old-data": errors.OLD_DATA,
    "unavailable": errors.UNAVAILABLE,
    "not-applied": errors.NOT_APPLIED,
    "permission-denied": errors.PERMISSION_DENIED,
    "unsaved": errors.UNSAVED,
}


@dataclass(frozen=True, slots=True)
class Done:
    """A successful change: the resulting version, and warnings for the client."""

    version: Version
    warnings: tuple[ErrorItem, ...] = ()


@dataclass(frozen=True, slots=True)
class ReplicationHost:
    """What the CIB's replica needs of its node."""

    multicast: Callable[[bytes, int], None]
    """Sends a message to the group, with the number of its request."""
    send: Callable[[int, bytes], None]
    withdraw: Callable[[str], None]
    """Leaves the group for this reason, and joins it again."""
    vouch: Callable[[], None]
    """Tells messaging between the steps of a long change that this crm is well."""
    changed: Callable[[Changed], None]
    """Gets each change of the document that did not come from the controllers."""
    record: Callable[[str, Mapping[str, Any]], object]
    broken: Broken
    name_of: Callable[[int], str] = str


class Replication:
    """The CIB of this node, which is also the controller's `CibPort`."""

    def __init__(
        self,
        me: int,
        session: str,
        state_dir: Path,
        cluster: str,
        host: ReplicationHost,
        feature_set: str = xml.FEATURE_SET,
        name: str = "this node",
    ) -> None:
        self._host = host
        self._name = name
        self.store = CibStore(state_dir / "cib")
        loaded = self.store.load()
        self.reports = loaded.reports
        for item in loaded.reports:
            _log.warning("%s", item)
        self.lost = loaded.document is None and not loaded.fresh
        document = loaded.document
        if document is None:
            document = xml.empty(cluster, schema=schema.for_clients())
            document.set(xml.FEATURES, feature_set)
        if self.lost:
            _log.error(
                "every copy of the CIB in %s is damaged: this node waits for another member's, "
                "and decides nothing alone. When no member has "
                "one: put a good copy there as cib.xml (crm configure save xml), "
                "or remove the folder to begin with an empty configuration",
                self.store.folder,
            )
        forget_status(document)
        self._histories = status.Applier()
        self.replica = CibReplica(
            me, session, document, lineage=loaded.lineage, check=self._check, apply_updates=self._histories
        )
        self.reader = Reader(lambda: self.document)
        self.listeners: list[Callable[[Sequence[Update]], None]] = []
        """Callbacks after changes of the status section, such as the result of an operation on any node."""
        self._requests: dict[int, asyncio.Future[Done]] = {}
        self._last_request = 0
        self._flush_due = False
        self._writes = Tasks(host.broken)
        self._trying = asyncio.Lock()
        """Keeps the checks of a disk that hangs from occupying all threads."""
        self._asides: set[asyncio.Task[bool]] = set()
        self._closing = False
        self._outcome: prepared.Outcome | None = None
        self._copy: prepared.Copy | None = None
        """The prepared forms of the message that is handled next."""
        self.writable = asyncio.Event()
        """Set if the last write succeeded. A node whose disk refuses writes does not join, but a member may stay."""
        self.writable.set()

    # --- the controller's port ---------------------------------------------------------------------------------------

    @property
    def document(self) -> etree._Element:
        return self.replica.document

    @property
    def inventory(self) -> Inventory:
        return self.replica.inventory

    @property
    def version(self) -> Version:
        return self.replica.version

    @property
    def standing(self) -> Standing:
        return self.replica.standing

    def digest(self) -> str:
        return self.replica.digest()

    def apply_status(self, updates: Iterable[Update]) -> Sequence[Update]:
        found = self.replica.apply_status(updates)
        for listener in self.listeners if found else ():
            listener(found)
        return found

    def history(self, node_id: str, resource_id: str) -> etree._Element | None:
        return self._histories.history(self.replica.document, node_id, resource_id)

    def copy(self) -> bytes:
        return self.replica.copy()

    def adopt(self, copy: Callable[[], bytes]) -> None:
        self.perform(self.replica.adopt(self._copy or copy()))

    def _check(self, editor: Editor) -> Sequence[ReportItem]:
        """Verify a change, as every member does."""
        self._host.vouch()
        found = check_changes(editor)
        self._host.vouch()
        return found

    # --- what happens ------------------------------------------------------------------------------------------------

    async def prepare_view(self) -> None:
        """Write the text of the document, which the next view needs."""
        self.replica.keep_text(*await self.reader.read(_with_digest))

    async def prepare_change(self, payload: bytes) -> None:
        """Compute the outcome of the next change, if it is large."""
        if len(payload) >= prepared.LARGE_BYTES and self.replica.ready:
            document = await self.reader.read(xml.to_bytes)
            self._outcome = await in_own_thread(partial(prepared.try_change, document, payload, check_changes))

    async def prepare_copy(self, message: CibCopy) -> None:
        """Check the disk before a copy is adopted, and parse the copy if it is large. `adopt` reports an invalid one.

        A node that cannot store the copy has to withdraw before it has joined. Afterwards it would be fenced.
        """
        await asyncio.wait((self._writes.start(self.try_disk()),), timeout=DISK_CHECK_S)
        if len(message.packed) * PACKED_RATIO >= prepared.LARGE_BYTES:
            with contextlib.suppress(ValueError):
                self._copy = await in_own_thread(lambda: prepared.read_copy(message.copy()))

    def forget_prepared(self) -> None:
        """Drop what was prepared, because its message has been handled."""
        self._outcome = self._copy = None

    def on_view(self, view: GroupView) -> None:
        self.perform(self.replica.on_view(view))

    def synchronised(self, *, quorate: bool) -> None:
        self._histories.forget_places()  # Delayed changes of clients are applied now.
        self.perform(self.replica.synchronised(quorate=quorate))

    def on_delivered(self, sequence: int, sender: int, payload: bytes) -> None:
        self._histories.forget_places()  # a client may change the status section, too
        self.perform(self.replica.on_delivered(sequence, sender, payload, self._outcome))

    def on_direct(self, sender: int, payload: bytes) -> None:
        self.perform(self.replica.on_direct(sender, payload))

    def on_undelivered(self, request: int) -> None:
        self.perform(self.replica.on_undelivered(request))

    async def request(self, operation: Operation, *, automatic: bool = False) -> Done:
        """Make a change, and return when it is on every member's disk. Raise ApiError if it fails.

        `automatic`: the cluster makes the change. It has no author, so the name of the last one is removed.
        """
        if automatic:
            when = ("cib-last-written", time.ctime(epoch_s()))
            stamp = (when, ("update-origin", self._name), ("update-client", ""), ("update-user", ""))
            operation = replace(operation, stamp=stamp)
        self._last_request += 1
        number = self._last_request
        future: asyncio.Future[Done] = asyncio.get_running_loop().create_future()
        self._requests[number] = future
        self.perform(self.replica.request(number, operation, automatic=automatic))
        try:
            return await future
        finally:
            self._requests.pop(number, None)

    async def close(self) -> None:
        """Wait for all writes in progress."""
        self._closing = True
        self.perform(self.replica.flush())
        await self._writes.finish()

    # --- effects -----------------------------------------------------------------------------------------------------

    def perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Multicast(payload, request):
                    self._host.multicast(payload, request)
                case Send(node, payload):
                    self._host.send(node, payload)
                case Persist():
                    self._writes.start(self._persist(effect, tuple(self._asides)))
                case Reply():
                    self._reply(effect)
                case Changed():
                    self._host.changed(effect)
                case KeepAside(name, document, why):
                    task = self._writes.start(self._keep_aside(name, document, why))
                    self._asides.add(task)
                    task.add_done_callback(self._asides.discard)
                case Withdraw(reason):
                    self._host.withdraw(reason)
                case Notice(code, message):
                    _log.warning("%s: %s", code, message)
        if not self._flush_due:
            self._flush_due = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        """Write all changes of one round of the event loop at once."""
        self._flush_due = False
        effects = self.replica.flush()
        if effects:
            self.perform(effects)

    async def _persist(self, effect: Persist, first: tuple[asyncio.Task[bool], ...]) -> None:
        """Write a document to the disk.

        Wait before that until the tasks in `first` have stored copies of documents that this one replaces.
        """
        late = asyncio.get_running_loop().call_later(DISK_LATE_S, self._late, effect.ticket)
        try:
            if first and not all([await task for task in first]):
                return  # this process is ending, and the document on the disk still has everything
            await asyncio.to_thread(self.store.save, effect.document, effect.version, effect.digest, effect.lineage)
        except OSError as error:
            self.perform(self.replica.on_persist_failed(effect.ticket, self._refused(error)))
        else:
            if not self.writable.is_set():
                _log.warning("%s can be written again", self.store.folder)
            self.writable.set()
            self.perform(self.replica.on_persisted(effect.ticket))
        finally:
            late.cancel()

    def _late(self, ticket: int) -> None:
        reason = self._cannot_save(DISK_HANGS)
        _log.error("%s; services that run on this node go on", reason)
        self.perform(self.replica.on_persist_late(ticket, reason))

    def _cannot_save(self, why: object) -> str:
        return f"the configuration cannot be saved on {self._name} ({self.store.folder}: {why})"

    async def try_disk(self) -> None:
        """Check whether the disk accepts writes, and inform the other members if it does not."""
        try:
            async with self._trying:
                await asyncio.to_thread(self.store.try_disk)
        except OSError as error:
            if self.writable.is_set():
                self.perform(self.replica.on_disk_refuses(self._refused(error)))

    def _refused(self, error: OSError) -> str:
        """Note that the disk refuses writes, and try it again later. Return the reason for people."""
        reason = self._cannot_save(error.strerror or error)
        if self.writable.is_set():
            _log.error("%s; services that run on this node go on", reason)
        self.writable.clear()
        asyncio.get_running_loop().call_later(DISK_RETRY_S, lambda: self.perform(self.replica.disk_again()))
        return reason

    async def _keep_aside(self, name: str, document: bytes, why: str) -> bool:
        """Store a copy of a refused configuration. This node stays out of the group until that succeeds.

        Return False when the process ends first.
        """
        while True:
            try:
                path = await asyncio.to_thread(self.store.keep_aside, name, document, why)
            except OSError as error:
                _log.error("a configuration that the cluster did not take cannot be kept yet: %s (%s)", error, why)
                if self._closing:
                    return False
                if self.writable.is_set():
                    self.writable.clear()
                    self._host.withdraw(f"a configuration that was not taken cannot be kept: {error}")
                await asyncio.sleep(DISK_RETRY_S)
            else:
                _log.warning("a configuration that the cluster did not take is kept in %s: %s", path, why)
                self._host.record("kept_aside", {"file": str(path), "text": why})
                return True

    def _reply(self, reply: Reply) -> None:
        future = self._requests.get(reply.request)
        if future is None or future.done():
            return
        items = [
            ErrorItem(str(item.severity), item.code, item.element, item.message, item.attribute) for item in reply.items
        ]
        if not reply.error:
            future.set_result(Done(reply.version, tuple(items)))
            return
        code = _CODES.get(reply.error, errors.FAILED)
        doubts = {"members": [*map(self._host.name_of, reply.lacking)], "quorum_lost": reply.quorum_lost}
        future.set_exception(ApiError(code, reply.message, items, doubts if code == errors.UNSAVED else None))


def _with_digest(document: etree._Element) -> tuple[bytes, str]:
    text = xml.to_bytes(document)
    return text, xml.digest(text)


def forget_status(document: etree._Element) -> None:
    """Remove the cluster's state from a document that an earlier process stored, since it is outdated."""
    section = xml.section(document, xml.STATUS)
    if section is not None:
        for child in list(section):
            section.remove(child)
    for name in (*OF_THE_CLUSTER, *OF_A_DECISION):
        if name in document.attrib:
            del document.attrib[name]
