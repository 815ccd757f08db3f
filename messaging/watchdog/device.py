"""The I/O of the watchdog: a device that resets the machine if it is not fed in time.

`/dev/watchdog` is the kernel's interface. Opening it starts the device, each write feeds it, and `V` before closing
stops it, unless the driver was loaded with `nowayout`. A named pipe (FIFO) is an emulated watchdog, as in the lab. Each
write there is a line with the milliseconds until the next one must come. Opening starts that one, too.

The device stays open. If the daemon is killed, the device continues to count, and the next daemon must take over in
time. This is true for drivers with *magic close*, which only `V` stops, and for drivers that never stop (`nowayout`).
Any other driver stops when the daemon dies. With such a driver, the others may not assume that this node resets itself.

The kernel also feeds a device that is opened again, or that gets a timeout (`watchdog_start` and WDIOC_SETTIMEOUT in
drivers/watchdog/watchdog_dev.c). So endless restarts of the daemon could keep a node alive. Therefore the next daemon
of a committed node leaves a counting device closed until it may feed it.

A driver may use a shorter time than requested. It may also act some time before the reset (the *pretimeout*, often a
panic) and not allow to disable this. Then the node is checked and fed more often.
"""

import array
import contextlib
import errno
import fcntl
import logging
import os
import stat
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from agents.common.linux import presence
from messaging.config import MessagingConfig
from messaging.errors import SetupError
from messaging.watchdog.core import Commit, Effect, Feed, Health, Say, WatchdogCore, presumed_ms

# The numbers are those of linux/watchdog.h; tests/contracts/test_watchdog_device.py compares them.
SET_TIMEOUT = 0xC0045706  # WDIOC_SETTIMEOUT, seconds
GET_TIMEOUT = 0x80045707  # WDIOC_GETTIMEOUT
SET_PRETIMEOUT = 0xC0045708  # WDIOC_SETPRETIMEOUT, seconds before the reset; 0 switches it off
GET_PRETIMEOUT = 0x80045709  # WDIOC_GETPRETIMEOUT
GET_SUPPORT = 0x80285700  # WDIOC_GETSUPPORT: struct watchdog_info, whose first word are the options
_SUPPORT_BYTES = 40
MAGIC_CLOSE = 0x0100  # WDIOF_MAGICCLOSE
ALARM_ONLY = 0x0400  # WDIOF_ALARMONLY: the device raises an alarm and resets nothing
CLASS = Path("/sys/class/watchdog")
STOP = b"V"
SHORTEST_MS = 1000
"""Least time that a pretimeout must leave between two feedings."""
NOWAYOUT = "load its driver with nowayout=1 (the node is then reset whenever this service is stopped)"
"""Advice for a driver that stops when the daemon is killed.

With `nowayout`, not even a magic close stops the device (Documentation/watchdog/watchdog-api.rst).
"""

_REFUSALS = {
    errno.ENXIO: "nobody reads it",
    errno.ENOENT: "there is no such device; load its driver, or on a machine without one: modprobe softdog",
    errno.EBUSY: "another program uses it, for example sbd, watchdog, or systemd (RuntimeWatchdogSec=)",
}
"""Explanations for errors of open(2). A watchdog can be open only once."""

log = logging.getLogger("messaging.watchdog")


def check_present(path: str) -> None:
    """Raise SetupError if there is no watchdog at this path. This does not open it, which would start it."""
    try:
        mode = Path(path).stat().st_mode
    except OSError as error:
        raise _unopened(path, error) from None
    if not (stat.S_ISCHR(mode) or stat.S_ISFIFO(mode)):
        raise SetupError(f"{path} is no watchdog: expected a character device")


def _unopened(path: str, error: OSError) -> SetupError:
    return SetupError(f"watchdog {path} cannot be opened: {_REFUSALS.get(error.errno or 0, error.strerror)}")


class Device:
    """An open watchdog device.

    `timeout_ms`: its real time limit for feeding. `outlives_us`: it continues to count when this process is killed.
    `stops`: it can be stopped.
    """

    def __init__(self, path: str, timeout_ms: int, ioctl: Callable[..., int] = fcntl.ioctl) -> None:
        """Open the device. Raise SetupError if it cannot be used. `ioctl` is the system's by default."""
        self.path = path
        self.timeout_ms = timeout_ms
        self.outlives_us = True
        self.stops = True
        self._ioctl = ioctl
        try:
            self._pipe = stat.S_ISFIFO(Path(path).stat().st_mode)
            self._descriptor = os.open(path, os.O_WRONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError as error:
            raise _unopened(path, error) from None
        if self._pipe:
            with contextlib.suppress(OSError):  # The next feeding reports it.
                self.feed()
        else:
            self.stops = not _never_stops(path)  # `close` needs this, also after a refused timeout.
            self._set_timeout(timeout_ms)
            self._take_off_pretimeout()
            options = self._options()
            if options & ALARM_ONLY:
                self.close()
                raise SetupError(f"watchdog {path} only raises an alarm and resets no machine: use another device")
            self.outlives_us = bool(options & MAGIC_CLOSE) or not self.stops

    def retime(self, timeout_ms: int) -> None:
        """Change the timeout while the device counts. If the driver refuses, close it and raise SetupError."""
        if self._pipe:
            self.timeout_ms = timeout_ms
        else:
            self._set_timeout(timeout_ms)
            self._take_off_pretimeout()

    def _set_timeout(self, wanted_ms: int) -> None:
        """Set the timeout, in whole seconds. The device's real one must not be longer than the other nodes rely on."""
        seconds = array.array("i", [max(1, wanted_ms // 1000)])
        try:
            with contextlib.suppress(OSError):  # some have a fixed one
                self._ioctl(self._descriptor, SET_TIMEOUT, seconds, True)
            self._ioctl(self._descriptor, GET_TIMEOUT, seconds, True)
        except OSError as error:
            self.close()
            raise SetupError(f"{self.path} is no watchdog: {error.strerror}") from None
        self.timeout_ms = seconds[0] * 1000
        if self.timeout_ms > wanted_ms:
            self.close()
            raise SetupError(
                f"watchdog {self.path} resets after {self.timeout_ms} ms and cannot be set to {wanted_ms}: set "
                f"timeout_ms to {self.timeout_ms} on all nodes"
            )

    def _take_off_pretimeout(self) -> None:
        """Disable the driver's action before the reset, or use the shorter time.

        Documentation/watchdog/watchdog-api.rst: the pretimeout is the number of seconds before the reset. hpwdt (HPE
        ProLiant) has one of 9 s by default, and causes a panic then. With a timeout of 10 s, this is 1 s after each
        feeding. The pretimeout is set after the timeout, which may change it.
        """
        seconds = array.array("i", [0])
        with contextlib.suppress(OSError):  # most drivers have none
            self._ioctl(self._descriptor, GET_PRETIMEOUT, seconds, True)
        if seconds[0] <= 0:
            return
        before_s, seconds[0] = seconds[0], 0
        try:
            self._ioctl(self._descriptor, SET_PRETIMEOUT, seconds, True)
            self._ioctl(self._descriptor, GET_PRETIMEOUT, seconds, True)
        except OSError:
            seconds[0] = before_s
        left_ms = self.timeout_ms - 1000 * max(0, seconds[0])
        if left_ms < SHORTEST_MS:
            self.close()
            raise SetupError(
                f"watchdog {self.path} acts {seconds[0]} s before its timeout of {self.timeout_ms // 1000} s is over "
                f"(pretimeout), and that cannot be switched off: "
                f"load its driver without a pretimeout, or set timeout_ms to at least {1000 * seconds[0] + SHORTEST_MS}"
            )
        self.timeout_ms = left_ms

    def _options(self) -> int:
        """Return the driver's abilities as `WDIOF_` flags; 0 if it does not tell them."""
        info = bytearray(_SUPPORT_BYTES)
        try:
            self._ioctl(self._descriptor, GET_SUPPORT, info, True)
        except OSError:
            return 0
        return int.from_bytes(info[:4], sys.byteorder)

    def feed(self) -> None:
        """Feed the device. Raise OSError if that fails."""
        os.write(self._descriptor, f"{self.timeout_ms}\n".encode() if self._pipe else b"\0")

    def close(self) -> None:
        """Stop the device. If it cannot be stopped, it resets the node when its time is up."""
        if not self.stops:
            log.warning(
                "watchdog %s cannot be stopped (nowayout): it resets this node within %d ms", self.path, self.timeout_ms
            )
        with contextlib.suppress(OSError):
            os.write(self._descriptor, STOP + b"\n" if self._pipe else STOP)
        os.close(self._descriptor)


class Watchdog:
    """Connects the device with `WatchdogCore`, which decides whether to feed it.

    `health` returns this node's state before each feeding. `announce` gets the data for the heartbeats.
    """

    def __init__(self, config: MessagingConfig, health: Callable[[], Health], announce: Callable[[bool], None]) -> None:
        self._config = config
        self._health = health
        self._announce = announce
        self._mark = config.run_dir / "watchdog"
        self._counting = config.run_dir / "watchdog-counts"
        """Names the device that counts on after this daemon, with the requested and the real timeout."""
        self._inherited = False
        self._core = WatchdogCore(config.watchdog, presence.exists(self._mark), _text(self._mark))
        self._device: Device | None = None
        self._trouble = ""

    @property
    def interval_ms(self) -> int:
        return self._core.interval_ms

    def open(self) -> None:
        """Start the device. From now on, it resets the node unless it is fed. Raise SetupError if it cannot be used.

        Leave it closed until the first feeding if it still counts for an earlier daemon of a committed node.
        """
        settings, _, timeout_ms = _text(self._counting).rpartition(" ")
        self._inherited = self._core.committed and settings == self._settings and timeout_ms.isdecimal()
        if self._inherited:
            self._core.fit(int(timeout_ms))
        else:
            self._take_device()

    def use(self, config: MessagingConfig) -> None:
        """Use other settings for the same device. Raise SetupError, and keep the old ones, if that is impossible."""
        if self._device is None or self._core.hungry or self._core.ordered:  # A new timeout would feed it.
            raise SetupError("the watchdog of this node is not fed just now")
        try:
            self._device.retime(config.watchdog.timeout_ms)
        except SetupError:
            self._device = None
            self._take_device()
            raise
        self._config, self._core = config, WatchdogCore(config.watchdog, self._core.committed)
        self._adapt_to(self._device)

    @property
    def _settings(self) -> str:
        return f"{self._config.watchdog.device} {self._config.watchdog.timeout_ms}"

    @property
    def _outlives_daemon(self) -> bool:
        return self._device.outlives_us if self._device is not None else self._inherited and not self._trouble

    def _take_device(self) -> Device:
        """Open the device, and record whether it counts on after this daemon."""
        self._config.run_dir.mkdir(parents=True, exist_ok=True)
        self._counting.unlink(missing_ok=True)  # A device that is refused is also stopped.
        device = self._device = Device(self._config.watchdog.device, self._config.watchdog.timeout_ms)
        self._inherited = False
        self._adapt_to(device)
        return device

    def _adapt_to(self, device: Device) -> None:
        self._core.fit(device.timeout_ms)
        log.info("watchdog %s: %d ms", device.path, device.timeout_ms)
        if device.outlives_us:
            self._counting.write_text(f"{self._settings} {device.timeout_ms}", encoding="utf-8")
        else:
            log.warning(
                "watchdog %s stops when this daemon is killed, so the cluster does not rely on it: %s",
                device.path,
                NOWAYOUT,
            )

    def look(self, now_ms: int) -> None:
        """Feed the device if this node may continue. Call this every `interval_ms`."""
        self._perform(self._core.look(self._health(), now_ms))
        self._announce(self._outlives_daemon and self._core.watched and presumed_ms(self._config) > 0)

    def order(self, why: str) -> None:
        """Never feed the device again, so that it resets this node."""
        self._perform(self._core.order(why))

    def status(self) -> dict[str, Any]:
        return {
            "device": self._config.watchdog.device,
            "timeout_ms": self._config.watchdog.timeout_ms,
            "open": self._device is not None or self._inherited,
            "outlives_daemon": self._outlives_daemon,
            "stops": self._device is None or self._device.stops,
            "committed": self._core.committed,
            "not_fed": self._core.hungry or self._trouble,
            "presumed_ms": presumed_ms(self._config),
        }

    def close(self, *, goodbye: bool) -> None:
        """Stop the device, unless this node has to be reset. `goodbye`: messaging has left on purpose."""
        relied_on = presumed_ms(self._config) > 0
        counts = self._device is not None or self._inherited
        if not counts or not self._core.may_stop(self._health(), goodbye=goodbye, relied_on=relied_on):
            return
        try:
            device = self._device or self._take_device()
        except SetupError as error:
            log.error("the watchdog cannot be stopped: %s", error)
            return
        self._counting.unlink(missing_ok=True)
        device.close()
        self._device = None
        self._mark.unlink(missing_ok=True)

    def _feed(self) -> None:
        trouble = ""
        try:
            (self._device or self._take_device()).feed()
        except OSError as error:
            trouble = error.strerror or str(error)
        except SetupError as error:
            trouble = str(error)
        if trouble and trouble != self._trouble:
            log.error("watchdog %s cannot be fed: %s", self._config.watchdog.device, trouble)
        self._trouble = trouble

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Feed():
                    if self._device is not None or self._inherited:
                        self._feed()
                case Commit(True, ordered):
                    self._mark.write_text(ordered, encoding="utf-8")
                case Commit():
                    self._mark.unlink(missing_ok=True)
                case Say(text, trouble):
                    log.log(logging.ERROR if trouble else logging.INFO, text)


def _never_stops(path: str) -> bool:
    """Return whether the driver was loaded with `nowayout`. If the kernel does not say, assume that it was not."""
    return attribute(path, "nowayout") == "1"


def attribute(path: str, which: str) -> str:
    """Return what sysfs says about a device, without opening it. Empty if the kernel does not say."""
    name = Path(path).resolve().name
    try:
        return (CLASS / ("watchdog0" if name == "watchdog" else name) / which).read_text().strip()
    except OSError:
        return ""


def _text(path: Path) -> str:
    """Return the text of a record in RUN_DIR; empty if there is none. If it cannot be read, return the reason."""
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"{path} cannot be read: {error.strerror}"
