"""Runs the watcher: a thread for each disk, the watchdog device, and the actions that end this machine.

The watcher starts before the cluster does, since a node that cannot be killed must not run resources. It takes its slot
on each disk, clears old messages in its mailbox, opens the watchdog, and reports that it is ready (to systemd,
`Type=notify`). If it finds a pill there, the pill has just killed this node, and the sender may still be waiting for
the node's end. Then the watcher is ready only after `msgwait`. So nothing starts here while the others are about to
declare this node dead. If a watcher replaces one that was killed during the same boot of the machine, it obeys the pill
that it finds.

The type of the watchdog shows what machine this is. A character device belongs to a real one: pills are obeyed through
the kernel's sysrq, which needs no disk and no other process. A named pipe is the emulation of a lab
(`crm.shell.lab.watchdog`): the pill goes there, and the machine itself is not touched.
"""

import contextlib
import logging
import os
import queue
import signal
import socket
import stat
import threading
import time
import zlib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from agents.common.process.realtime import harden
from agents.common.process.waiting import poll
from fencing.poison import times as timing
from fencing.poison.disk import Disk, DiskError, update_slot
from fencing.poison.layout import Mail, Message, Sign, Slot, State, clean_name
from fencing.poison.watcher_core import MAX_DISKS, TO_WRITE, Effect, Feed, Obey, Say, WatcherCore
from messaging.errors import SetupError
from messaging.watchdog.device import NOWAYOUT, Device

SYSRQ: Final = {Message.RESET: "b", Message.OFF: "o", Message.CRASHDUMP: "c"}
SYSRQ_TRIGGER: Final = "/proc/sysrq-trigger"
REOPEN_S: Final = 1.0
FAREWELL_S: Final = 2.0
"""Maximum number of seconds for the last write to the disks when the watcher stops normally."""

log = logging.getLogger("vigil.poison")


@dataclass(frozen=True, slots=True)
class Settings:
    """Settings of the watcher.

    `wait_s`: time for disks to appear. `only_clean`: do not start on a node that a pill has killed.
    """

    node: str
    disks: tuple[str, ...]
    watchdog: str
    wait_s: float = 120.0
    only_clean: bool = False


@dataclass(frozen=True, slots=True)
class _Reading:
    disk: str
    began_ms: int = 0
    mail: Mail | None = None
    error: str = ""


_Readings = queue.SimpleQueue[_Reading]


class _Signer(threading.Thread):
    """Writes the slot's sign of life repeatedly, and moves to another slot when another node has taken this one.

    This thread is separate from the reader: a write to a busy disk may take long, and must not cause a reset of the
    node.
    """

    def __init__(self, disk: Disk, index: int, slot: Slot, loop_s: float) -> None:
        super().__init__(name=f"sign {disk.path}", daemon=True)
        self.index = index
        self._path = disk.path
        self._identity = disk.header.identity
        self._slot = slot
        self._loop_s = loop_s
        self._disk: Disk | None = None
        self._due = threading.Event()
        self._seen = 0
        self._ending = False

    def has_read(self, number: int) -> None:
        """Record in the slot that this message was read, because its sender waits for this."""
        if number != self._seen:
            self._seen = number
            self._due.set()

    def end(self) -> None:
        """Write a last sign, which says that the watcher has stopped."""
        self._ending = True
        self._due.set()

    def run(self) -> None:
        trouble = ""
        while not self._ending:
            self._due.clear()
            problem = self._sign(State.WATCHING)
            if problem and problem != trouble:
                log.warning("%s: others take this node to have no watcher", problem)
            trouble = problem
            self._due.wait(self._loop_s)
        self._sign(State.STOPPED)

    def _sign(self, state: State) -> str:
        """Write the sign of life into the slot. Return the reason of a failure, or "" after a success."""
        try:
            self._disk = self.follow(self._disk) if self._disk else self.open_again()
            self._keep_a_slot(self._disk)
            slot = replace(self._slot, sign=replace(self._slot.sign, state=state, seen=self._seen))
            self._slot = update_slot(self._disk, self.index, slot)
        except DiskError as error:
            if self._disk is not None:
                self._disk.close()
            self._disk = None
            return str(error)
        return ""

    def _keep_a_slot(self, disk: Disk) -> None:
        """Move to another slot if another node has taken this one. Otherwise one pill would kill both nodes."""
        found = disk.slot(self.index)
        if found is not None and not self._owns(found):
            self.index = disk.allocate(self._slot.name)
            log.warning("%s: %s has taken this node's slot, which is %d now", self._path, found.name, self.index)

    def follow(self, disk: Disk) -> Disk:
        """Return the disk that the path leads to now, where a pill would be written.

        Keep the old disk until the new one has a slot for this node.
        """
        if not disk.moved:
            return disk
        try:
            found = self.open_again()
        except DiskError:
            return disk
        disk.close()
        log.warning("%s leads to another disk now: this node is watched there", self._path)
        return found

    def open_again(self) -> Disk:
        """Open the disk again after an error.

        Raise DiskError if another disk is there now, unless it has a slot for this node.
        """
        disk = Disk(self._path)
        try:
            if disk.header.identity != self._identity and not self._owns(disk.slot(self.index)):
                entry = disk.find(self._slot.name)
                if entry is None:
                    raise DiskError(
                        f"{self._path} is another disk than before, without a slot for {self._slot.name}; "
                        f"if it is to replace that one: vigil-sbd "
                        f"-d {self._path} allocate {self._slot.name}"
                    )
                self.index = entry.index
        except DiskError:
            disk.close()
            raise
        return disk

    def _owns(self, slot: Slot | None) -> bool:
        return slot is not None and slot.name.lower() == self._slot.name


class _Reader(threading.Thread):
    """Reads one mailbox repeatedly. If its disk hangs, no other thread waits."""

    def __init__(self, disk: Disk, signer: _Signer, loop_s: float, into: _Readings) -> None:
        super().__init__(name=f"disk {disk.path}", daemon=True)
        self.signer = signer
        self.ending = threading.Event()
        self._disk = disk
        self._loop_s = loop_s
        self._into = into

    def run(self) -> None:
        harden()  # real-time priority belongs to a thread
        path = self._disk.path
        while not self.ending.is_set():
            began_ms = _now_ms()
            try:
                self._disk = self.signer.follow(self._disk)
                mail = self._disk.mail(self.signer.index)
                self._into.put(_Reading(path, began_ms, mail))
                self.signer.has_read(mail.number)
            except DiskError as error:
                self._into.put(_Reading(path, error=str(error)))
                with contextlib.suppress(DiskError):
                    found = self.signer.open_again()
                    self._disk.close()
                    self._disk = found
            self.ending.wait(self._loop_s)


class Watcher:
    """One run of the watcher, from the first read of the disks to the end.

    The constructor and `run` raise SetupError if this node cannot be watched.
    """

    def __init__(self, settings: Settings) -> None:
        if not 1 <= len(settings.disks) <= MAX_DISKS:
            raise SetupError(f"{len(settings.disks)} disks are configured, expected 1 to {MAX_DISKS}")
        if not settings.watchdog or settings.watchdog == "/dev/null":
            raise SetupError("a watchdog is needed: without one, a node that hangs outlives its pill")
        self._settings = settings
        self._node = clean_name(settings.node)
        self._readings: _Readings = queue.SimpleQueue()
        self._stop = False

    def stop(self) -> None:
        """End the watcher soon, without a reset."""
        self._stop = True
        self._readings.put(_Reading(""))

    def run(self) -> int:
        """Watch this node until the end, and return the exit code."""
        disks = self._open_disks()
        times = _agreed([disk.header.times for disk in disks])
        life = _life()
        slots = {disk.path: disk.allocate(self._node) for disk in disks}
        killed_s, known = self._clear(disks, slots, life)
        device = _open_watchdog(self._settings.watchdog, times)
        for line in harden():
            log.warning("%s", line)
        core = WatcherCore(self._settings.disks, known, _now_ms())
        own = Slot(self._node, Sign(State.WATCHING, life, watchdog_s=-(-device.timeout_ms // 1000)))
        readers = []
        for disk in disks:
            signer = _Signer(disk, slots[disk.path], own, times.loop_s)
            readers.append(_Reader(disk, signer, times.loop_s, self._readings))
            signer.start()
            readers[-1].start()
        for path in set(self._settings.disks) - slots.keys():
            self._readings.put(_Reading(path, error=f"{path} was not there at the start"))
        ready_ms = _now_ms() + killed_s * 1000
        if killed_s:
            log.warning(
                "a pill has killed this node: it is ready in %d s, when its sender has done waiting",
                killed_s,
            )
        obeyed = self._watch(core, device, ready_ms)
        if obeyed is None or obeyed is Message.EXIT:
            device.close()
            _say_goodbye(readers)
        return 0

    def _watch(self, core: WatcherCore, device: Device, ready_ms: int) -> Message | None:
        """Feed the watchdog until a message ends this node.

        Return that message, or None when the service is stopped.
        """
        ready = False
        while not self._stop:
            if not ready and _now_ms() >= ready_ms:
                ready = True
                _notify("READY=1")
                log.info("watching %s as %s", ", ".join(self._settings.disks), self._node)
            reading = self._readings.get()
            if reading.mail is not None:
                effects = core.read(reading.disk, reading.began_ms, reading.mail, _now_ms())
            else:
                effects = core.failed(reading.disk, reading.error) if reading.disk else []
            obeyed = self._perform(effects, device)
            if obeyed is not None:
                return obeyed
        return None

    def _perform(self, effects: list[Effect], device: Device) -> Message | None:
        for effect in effects:
            match effect:
                case Feed():
                    with contextlib.suppress(OSError):  # the others rely on a reset if the watchdog is not fed
                        device.feed()
                case Say(text, trouble):
                    log.log(logging.WARNING if trouble else logging.INFO, text)
                case Obey(message):
                    if message is not Message.EXIT:
                        obey(message, self._settings.watchdog)
                    return message
        return None

    def _open_disks(self) -> list[Disk]:
        """Open the disks. If there are three, one may be missing.

        Raise DiskError if the others do not appear in time. The service manager then tries again, since storage may
        start later than this node.
        """
        found: dict[str, Disk] = {}
        for _ in poll(self._settings.wait_s, REOPEN_S):
            missing = ""
            for path in self._settings.disks:
                if path not in found:
                    try:
                        found[path] = Disk(path)
                    except DiskError as error:
                        missing = str(error)
            if len(found) == len(self._settings.disks):
                return list(found.values())
        if len(found) < TO_WRITE[len(self._settings.disks)]:
            raise DiskError(missing)
        return list(found.values())

    def _clear(self, disks: list[Disk], slots: dict[str, int], life: int) -> tuple[int, dict[str, Mail]]:
        """Empty this node's mailboxes.

        Return the seconds to wait before the node is ready, and the remaining messages by disk.

        The node must wait if a pill killed it before its present boot, because the sender may still be waiting for its
        end.

        The remaining messages must not be obeyed. They are Vigil's, which are recognised by their number. They stay in
        the mailbox, because clearing it could delete a pill that arrives at the same time.

        Before a pill is removed, the slot shows that the machine was booted. So the sender knows that the pill has
        worked.
        """
        killed_s, known = 0, {}
        for disk in disks:
            index = slots[disk.path]
            mail, slot = disk.mail(index), disk.slot(index) or Slot(self._node)
            if mail.message.deadly and slot.sign.life == life and slot.sign.state is State.WATCHING:
                log.warning("%s from %s came while no watcher ran", mail.message.name.lower(), mail.sender)
                obey(mail.message, self._settings.watchdog)
                raise SetupError("this node is to end")
            if mail.message.deadly and self._settings.only_clean:
                raise SetupError(
                    f"{mail.sender} has fenced this node ({mail.message.name.lower()}), "
                    f"and it may only start after a clean "
                    f"stop: vigil-sbd -d {disk.path} message {self._node} clear --force lets it"
                )
            if mail.message.deadly:
                killed_s = max(killed_s, disk.times_of(slot).safe_msgwait_s)
            if mail.message.deadly or (mail.message is not Message.CLEAR and not mail.number):
                update_slot(disk, index, replace(slot, sign=replace(slot.sign, state=State.STOPPED, life=life)))
                disk.write_mail(index, Mail())
            else:
                known[disk.path] = mail
        return killed_s, known


def obey(message: Message, watchdog: str) -> None:
    """End this machine, or the lab's node that has an emulated watchdog.

    If this function returns, the watchdog ends the node.
    """
    if stat.S_ISFIFO(Path(watchdog).stat().st_mode):
        target, word = watchdog, f"{message.name.lower()}\n"
    else:
        target, word = SYSRQ_TRIGGER, SYSRQ[message]
    try:
        Path(target).write_text(word, encoding="ascii")
    except OSError as error:
        log.error("%s cannot be written (%s): the watchdog ends this node", target, error.strerror)


def _open_watchdog(path: str, times: timing.Times) -> Device:
    device = Device(path, times.watchdog_s * 1000)
    if not device.outlives_us:
        device.close()
        raise SetupError(
            f"watchdog {path} stops when this process is killed, and the node would outlive its pills: {NOWAYOUT}"
        )
    if device.timeout_ms < 2 * times.loop_s * 1000:
        device.close()
        raise SetupError(
            f"watchdog {path} resets after {device.timeout_ms} ms, and the disks are read every {times.loop_s} s: "
            f"it would not be fed "
            "in time"
        )
    return device


def _agreed(found: list[timing.Times]) -> timing.Times:
    if len(set(found)) > 1:
        raise SetupError("the disks have different time-outs: make them anew with the same ones")
    wrong = timing.problems(found[0])
    for line in wrong:
        log.warning("%s", line)
    return found[0]


def _say_goodbye(readers: list[_Reader]) -> None:
    for reader in readers:
        reader.ending.set()
        reader.signer.end()
    patience = time.monotonic() + FAREWELL_S
    for reader in readers:
        reader.signer.join(max(0.0, patience - time.monotonic()))


def _life() -> int:
    """Return a number for this boot of the machine, or for process 1 of a container or a lab's node."""
    boot = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    started = Path("/proc/1/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[19]
    return zlib.crc32(f"{boot} {started}".encode())


def _notify(state: str) -> None:
    """Send this state to systemd, if systemd has set NOTIFY_SOCKET."""
    path = os.environ.get("NOTIFY_SOCKET", "")
    if path:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock, contextlib.suppress(OSError):
            sock.sendto(state.encode(), "\0" + path[1:] if path.startswith("@") else path)


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


def run(settings: Settings) -> int:
    """Watch this node until the watcher ends, and return the exit code.

    Raise SetupError if the watcher cannot start.
    """
    watcher = Watcher(settings)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: watcher.stop())
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # systemd would not restart this daemon, and the node would be reset
    return watcher.run()
