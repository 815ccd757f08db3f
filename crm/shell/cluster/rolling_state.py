"""Keep the progress of `crm cluster update` in the cluster, and let only one process work on it.

Theory of operation. Many users can read the configuration, and some can change parts of it. The update's command runs
as root and may contain a password. So it is stored encrypted and signed, with the cluster's key.

The process renews a private node attribute while it lives. Another one takes over only if that heartbeat has ended.
Each write also checks that the update still belongs to this process.
"""

import secrets
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Final

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM
lazy from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Target, edit
from crm.api.client import Client
from crm.cib.records import updates
from crm.cib.records.updates import Update
from crm.shell.cluster.rolling_steps import Progress
from crm.shell.session import ShellError
lazy from messaging.wire.keyring import Key, Keyring

CLIENT: Final = "crm cluster update"
BEAT_S: Final = 2.0
MISSED_BEATS: Final = 5
NONCE_BYTES: Final = 12


def seal(command: str, keys: Keyring) -> str:
    """Return a command in the form that only root on a member can read or make."""
    if not command:
        return ""
    nonce = secrets.token_bytes(NONCE_BYTES)
    return (nonce + _cipher(keys.sending).encrypt(nonce, command.encode(errors="surrogateescape"), None)).hex()


def unseal(sealed: str, keys: Keyring) -> str:
    """Return the command of an update. Raise ShellError if no key of this node has sealed it."""
    if not sealed:
        return ""
    for key in keys.keys.values():
        with suppress(InvalidTag, ValueError):
            data = bytes.fromhex(sealed)
            return _cipher(key).decrypt(data[:NONCE_BYTES], data[NONCE_BYTES:], None).decode(errors="surrogateescape")
    raise ShellError(
        "the stored command cannot be opened: it was edited, or the cluster has a new key; "
        "give it again: --resume --run COMMAND"
    )


def _cipher(key: Key) -> AESGCM:
    return AESGCM(key.derive(b"rolling update"))


@contextmanager
def heartbeat(run_dir: str | None) -> Iterator[None]:
    """Tell all members that this process lives, also while a command or a reboot takes long."""
    ended = threading.Event()

    def beat() -> None:
        # Each beat has its own connection, because the update may restart this node's daemons.
        with suppress(ApiError), Client(run_dir) as client:
            client.call("attribute.update", name=updates.NAME, value=str(int(time.time())), private=True)

    def repeat() -> None:
        while not ended.wait(BEAT_S):
            beat()

    beat()
    threading.Thread(target=repeat, daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def check_stopped(target: Target, update: Update) -> None:
    """Raise ShellError if another process still works on the update. This does not depend on equal clocks."""
    if update.problem:
        return

    def last_beat() -> object:
        answer = target.call("attribute.query", node=update.driver, name=updates.NAME, held=True)
        return answer["values"].get(update.driver)

    first = last_beat()
    for _ in range(MISSED_BEATS):
        time.sleep(BEAT_S)
        if (beat := last_beat()) and beat != first:
            raise ShellError(f"the update still runs on {update.driver}; wait for it, or end it there with Ctrl-C")


class Stored:
    """The update of this process in the cluster. `earlier`: the one that it continues or replaces."""

    def __init__(self, target: Target, update: Update, earlier: Update | None) -> None:
        self._target = target
        self._update = replace(update, run_id=secrets.token_hex(4))
        self._earlier = earlier.run_id if earlier else None
        self.begun = False

    def keep(self, progress: Progress) -> None:
        """Store the progress. Raise ShellError if the update does not belong to this process any more."""
        self._update = replace(self._update, done=progress.done, step=progress.step, before=progress.before)
        edit(self._target, self._write, CLIENT)
        self.begun = True

    def stop(self, problem: str) -> None:
        """Store why the update has stopped."""
        self._update = replace(self._update, problem=problem)
        edit(self._target, self._write, CLIENT)

    def _write(self, cib: _Element) -> None:
        found = updates.read(cib)
        owner = found.run_id if found else None
        if owner == self._update.run_id or (not self.begun and owner == self._earlier):
            updates.write(cib, self._update)
        elif self._update.left:
            raise ShellError(f"the update was taken over on {found.driver}" if found else "the update was cancelled")
