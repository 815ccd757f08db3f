"""Uses the kernel's watchdog drivers, and prints what happened as JSON lines. `test_watchdog_device.py` runs this.

Never run this outside an emulator: it lets the watchdog reset the machine.
"""

import json
import logging
import os
import signal
import subprocess
import sys
import termios
import time
from pathlib import Path

from messaging.config import MessagingConfig, QuorumConfig, Timers, WatchdogConfig
from messaging.errors import SetupError
from messaging.watchdog.core import Health
from messaging.watchdog.device import CLASS, Device, Watchdog

LONG_MS = 900_000
"""A timeout that does not end during the test, however slow the emulator is."""
SHORT_MS = 2000


def tell(**facts: object) -> None:
    sys.stdout.write(json.dumps(facts) + "\n")


def kernel_says(name: str, what: str) -> str:
    return (CLASS / name / what).read_text().strip()


def refusal(path: str, timeout_ms: int = LONG_MS) -> str:
    try:
        Device(path, timeout_ms).close()
    except SetupError as error:
        return str(error)
    return ""


def kill_its_daemon(path: str, timeout_ms: int) -> None:
    """Open the device in a child, and kill the child."""
    child = os.fork()
    if not child:
        Device(path, timeout_ms).feed()
        os.kill(os.getpid(), signal.SIGKILL)
    os.waitpid(child, 0)


def restart_daemon(config: MessagingConfig, health: Health) -> None:
    """Run a daemon's watchdog in a child for one check, and kill the child."""
    child = os.fork()
    if not child:
        watchdog = Watchdog(config, lambda: health, lambda _: None)
        watchdog.open()
        watchdog.look(0)
        os.kill(os.getpid(), signal.SIGKILL)
    os.waitpid(child, 0)


def lose_quorum_and_restart_without_end() -> None:
    """Let a committed node lose its quorum, and restart its daemon until the reset."""
    timers, run_dir = Timers(200, 500, 2000, 4000, 3000), Path("/run")
    watchdog = WatchdogConfig("/dev/watchdog", SHORT_MS)
    config = MessagingConfig("c", 1, (), (), timers, QuorumConfig(3), run_dir, run_dir, run_dir, watchdog=watchdog)
    logging.disable()
    restart_daemon(config, Health(quorate=True, in_group=True, attached=True))
    patience = time.monotonic() + LONG_MS / 4000
    while time.monotonic() < patience:
        restart_daemon(config, Health(quorate=False, in_group=False, attached=False))


def observe(driver: str, path: str, name: str) -> None:
    device = Device(path, LONG_MS)
    facts = {
        "timeout_ms": [device.timeout_ms, 1000 * int(kernel_says(name, "timeout"))],
        "outlives_us": device.outlives_us,
        "stops": device.stops,
        "open": kernel_says(name, "state"),
        "second": refusal(path),
    }
    device.close()
    facts["closed"] = kernel_says(name, "state")
    kill_its_daemon(path, LONG_MS)
    facts["killed"] = kernel_says(name, "state")
    facts["next"] = refusal(path)
    tell(**{driver: facts})


def main() -> None:
    if "vigil-emulator" not in Path("/proc/cmdline").read_text().split():
        raise SystemExit("this script resets its machine, so it runs only in an emulator")
    tell(absent=refusal("/dev/watchdog"), other=refusal("/dev/null"))
    subprocess.run(["modprobe", "i6300esb"], check=True)
    subprocess.run(["modprobe", "softdog", "nowayout=1"], check=True)
    observe("i6300esb", "/dev/watchdog", "watchdog0")
    observe("softdog", "/dev/watchdog1", "watchdog1")
    tell(killed_last="i6300esb")
    termios.tcdrain(sys.stdout)
    lose_quorum_and_restart_without_end()
    tell(survived=True)


if __name__ == "__main__":
    main()
