"""Stores the daemon's state: `STATE_DIR/messaging.json` permanently, `RUN_DIR/messaging-boot.json` until the next boot.

The permanent file has the incarnation (each start uses a higher one) and the highest view sequence that may have been
used. It also has the nodes whose votes count, if the members of a view have changed that
(`messaging.quorum.votes.Roll`). The other file says that `wait_for_all` is satisfied. So a daemon that restarts on a
running machine continues as before. A machine that was fenced begins again and waits for all nodes, which prevents that
two nodes fence each other in turns. It also says whether the other of two nodes is known to be off
(`messaging.membership.last_node`). RUN_DIR is usually on a tmpfs. If it is not, the kernel's boot id in the file shows
that it is outdated.

A write replaces the file atomically and waits for the disk. If a file cannot be read, the copy of the previous state is
used. Without a copy, both numbers begin with the clock, which is higher than any used number. If there are no files,
the node is new or has lost its disk. `messaging.membership.view_numbers` then chooses the first number with the first
view.

`Machine` is the interface to the machine. The simulator has its own, with power failures and damaged files.
"""

import contextlib
import json
import time
from pathlib import Path
from typing import Any, Protocol

from agents.common.linux.durable import write_atomically
from messaging.config import MessagingConfig, electors
from messaging.effects import Durable
from messaging.errors import SetupError
from messaging.quorum.last_quorum import Record, read_record, record_document
from messaging.quorum.votes import Roll, read_roll, roll_document

STATE_FILE = "messaging.json"
LAST_QUORUM_FILE = "last-quorum.json"
BOOT_FILE = "messaging-boot.json"


class Machine(Protocol):
    """The interface to the machine: its files, its wall clock and its present boot. Methods on files raise OSError."""

    def read(self, path: Path) -> bytes: ...

    def replace(self, path: Path, data: bytes) -> None:
        """Replace the content of a file. After a crash, it has the old or the new content. After this call has
        returned, it has the new one.
        """

    def remove(self, path: Path) -> None: ...

    def wall_ms(self) -> int: ...

    def boot_id(self) -> str: ...


class ThisMachine:
    """The files and the clock of the real machine."""

    def read(self, path: Path) -> bytes:
        return path.read_bytes()

    def replace(self, path: Path, data: bytes) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, data, recycle=True)

    def remove(self, path: Path) -> None:
        path.unlink()

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def boot_id(self) -> str:
        """Return the kernel's id of the present boot; empty where there is none."""
        try:
            return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
        except OSError:
            return ""


def newcomers_state(roll: dict[str, Any], config: MessagingConfig) -> str:
    """Return the first state file of a node that joins: the votes that count in the cluster, without its own.

    So several new nodes that cannot reach the cluster have no quorum. `roll` has the format of
    `messaging.quorum.votes.roll_document`. Raise KeyError, TypeError or ValueError if it is invalid.
    """
    document = {
        "incarnation": 0,
        "sequence_ceiling": 0,
        "roll": roll_document(read_roll(roll)),
        "electors": list(electors(config)),
    }
    return json.dumps(document, sort_keys=True) + "\n"


class LastQuorumFile:
    """The file with the record of the last quorate view (`messaging.quorum.last_quorum`)."""

    def __init__(self, state_dir: Path, machine: Machine | None = None) -> None:
        self._machine: Machine = machine or ThisMachine()
        self._path = state_dir / LAST_QUORUM_FILE

    def read(self) -> Record | None:
        try:
            return read_record(json.loads(self._machine.read(self._path)))
        except OSError, ValueError, TypeError, KeyError:
            return None

    def write(self, record: Record) -> None:
        """Write the record, and return when it is on the disk. Raise OSError if that fails."""
        self._machine.replace(self._path, (json.dumps(record_document(record)) + "\n").encode())


class StateStore:
    """The state files of one node. Call `begin` first: it starts a new incarnation."""

    def __init__(self, state_dir: Path, run_dir: Path, machine: Machine | None = None) -> None:
        self._machine: Machine = machine or ThisMachine()
        self._state = state_dir / STATE_FILE
        self._boot = run_dir / BOOT_FILE
        self.incarnation = 0
        self.durable = Durable(0, False)
        self.notes: list[str] = []

    def begin(self) -> None:
        """Read the state of the last incarnation, and record the new one. Raise SetupError if the disk fails."""
        state = self._read_state()
        self.incarnation = max(state["incarnation"] + 1, self._machine.wall_ms())
        roll, electors = self._read_roll()
        boot = {} if self.notes else self._read_boot()  # a damaged file may have had the electorate
        # An earlier version may have run meanwhile. It would have met the other node without changing this entry.
        other_off = boot.get("other_off") if boot.get("incarnation") == state["incarnation"] else 0
        self.durable = Durable(
            state["sequence_ceiling"],
            bool(boot.get("seen_all")),
            roll,
            electors,
            other_off if isinstance(other_off, int) else 0,
        )
        try:
            self.save(self.durable)
        except OSError as error:
            raise SetupError(f"cannot write {error.filename or self._state}: {error.strerror}") from None

    def save(self, durable: Durable) -> None:
        """Save the state, and return when it is on the disk. Raise OSError if that fails."""
        self.save_boot(durable)
        self.save_lasting(durable)

    def save_boot(self, durable: Durable) -> None:
        """Save the part of the state that is valid until the next boot. Raise OSError if that fails."""
        document: dict[str, Any] = {"seen_all": durable.seen_all}
        if durable.seen_all and durable.other_off:
            document |= {"other_off": durable.other_off, "incarnation": self.incarnation}
        if document == (self._read_boot() or {"seen_all": False}):
            return
        try:
            self._write(self._boot, {"boot_id": self._machine.boot_id(), **document})
        except OSError:
            # Without the file the next incarnation waits for all nodes. With the old content it might not.
            with contextlib.suppress(OSError):
                self._machine.remove(self._boot)
            raise

    def save_lasting(self, durable: Durable) -> None:
        """Save the part of the state that survives a reboot. Raise OSError if that fails."""
        document: dict[str, Any] = {"incarnation": self.incarnation, "sequence_ceiling": durable.sequence_ceiling}
        if durable.roll is not None:
            document["roll"] = roll_document(durable.roll)
            document["electors"] = list(durable.electors)
        self._write(self._state, document)
        self._write(self._state.with_name(f"{STATE_FILE}.copy"), document)
        self.durable = durable

    def _write(self, path: Path, document: dict[str, Any]) -> None:
        self._machine.replace(path, (json.dumps(document, sort_keys=True) + "\n").encode())

    def _read_state(self) -> dict[str, int]:
        damaged = False
        for path in (self._state, self._state.with_name(f"{STATE_FILE}.copy")):
            try:
                document = json.loads(self._machine.read(path))
                return {name: int(document[name]) for name in ("incarnation", "sequence_ceiling")}
            except FileNotFoundError:
                continue
            except (OSError, ValueError, TypeError, KeyError) as error:
                damaged = True
                self.notes.append(f"{path} does not read ({error}): falling back")
        return {"incarnation": 0, "sequence_ceiling": self._machine.wall_ms() if damaged else 0}

    def _read_roll(self) -> tuple[Roll | None, tuple[int, ...]]:
        """Return the electorate from the state file, and the configured votes for which it was stored.

        If the file cannot be read, use its copy. Return None and an empty tuple if there is no electorate.
        """
        for path in (self._state, self._state.with_name(f"{STATE_FILE}.copy")):
            try:
                document = json.loads(self._machine.read(path))
                if "roll" not in document:
                    return None, ()
                return read_roll(document["roll"]), tuple(int(number) for number in document["electors"])
            except FileNotFoundError:
                continue
            except (OSError, ValueError, TypeError, KeyError) as error:
                self.notes.append(f"{path} has no electorate that reads ({error}): falling back")
        return None, ()

    def _read_boot(self) -> dict[str, Any]:
        """Return what was stored in the present boot."""
        try:
            document = dict(json.loads(self._machine.read(self._boot)))
            return document if document.pop("boot_id") == self._machine.boot_id() else {}
        except OSError, ValueError, TypeError, KeyError:
            return {}
