"""`vigild`: starts messaging and crm on this node, restarts them when they die, and ends them in order.

Theory of operation. vigild is small so that it does not fail: standard library, no threads, and no event loop beyond
one `poll`. It sleeps until a child ends, a signal arrives, or a look at crm is due. A short-lived child (`python -m
crm.config`) validates the configuration and writes `RUN_DIR/resolved.json`, so neither vigild nor messaging needs the
libraries for validation. This module avoids pathlib, because that import costs memory on every node.

*A child that dies* is restarted at once, or after growing pauses if it dies right after its start. More than
`RESTART_LIMIT` restarts within `RESTART_WINDOW_S` show a fault that restarting does not fix. Then vigild kills the
other child and ends with an error, so that a service manager can start again. Without one, the peers fence this node.

*A crm that hangs* is killed, and so restarted. Otherwise the peers would wait for it in vain, and then fence this node.
Messaging is left to the peers, which notice its silence sooner.

*When vigild itself is killed*, messaging and crm continue. The next vigild, started by a service manager, finds them
through `RUN_DIR/messaging.pid` and `crm.pid`. These files have the process id and its start time, so that a reused id
is not mistaken. Each child writes its file before its program runs, so no daemon runs unrecorded. vigild watches them
through pidfds, as if it had started them. Without a next vigild they continue unwatched; if crm dies then, the peers
see a node without crm and fence it.

*SIGTERM* or SIGINT: crm asks the cluster to move all resources off this node and ends with 0; then messaging leaves and
ends; then vigild. The time limit for this is crm's (`shutdown-escalation`). If crm ends with 0 without a signal, the
cluster has asked the node to leave, and the same happens. A child that ends with 78 (EX_CONFIG) cannot work in the
current conditions: it is not restarted, and vigild ends with 78.

*SIGHUP* goes to messaging, which reads its keys again. It must end no daemon of Vigil: systemd takes that for a clean
end, and does not start the unit again (systemd.service(5), Restart=).
"""

import contextlib
import ctypes
import fcntl
import json
import os
import select
import signal
import sys
import time

from agents.common.linux.process_start import start_time
from agents.common.linux.syscalls import pidfd_open, pidfd_send_signal
from agents.common.process import cpu_weight
from agents.common.process.config_option import config_option
from agents.common.process.journalstream import is_journal
from agents.common.process.realtime import PRIORITY, RESTART_PRIORITY, raise_priority
from agents.common.process.stillness import GLANCE_S, LOOK_S, NO_PROGRESS, Stillness, states_of
from agents.common.process.waiting import poll
from crm.config.resolved import Kept, write_file
from crm.daemon.base.corosync_unit import follow_corosync

TYPE_CHECKING = False  # vigild does without the module typing, which takes half a MiB
if TYPE_CHECKING:
    from typing import Final, NoReturn

RESTART_LIMIT: Final = 30
RESTART_WINDOW_S: Final = 60.0
PAUSES_S: Final = (0.0, 0.0, 0.1, 0.2, 0.5, 1.0)
"""Pauses before consecutive restarts of a child that did not live for `QUICK_S`. The last one is used from then on."""
QUICK_S: Final = 0.5
GOODBYE_S: Final = 5.0
"""Time for messaging to leave before it is killed, in addition to three deadtimes.

It may have to wait until the other half has the vote of the tie-breaker.
"""
LOCK_WAIT_S: Final = 10.0
"""Time for another vigild of this node to end."""
EX_CONFIG: Final = 78
PREDECESSOR: Final = "VIGIL_PREDECESSOR"
"""Environment variable that tells a restarted child how the previous one ended, for its event log."""
DEFAULT_CONFIG: Final = "/etc/vigil/vigil.toml"
MODULES: Final = {"messaging": "messaging", "crm": "crm.daemon"}
"""The children by name, each with the module that it runs."""
_PR_SET_NAME: Final = 15
_ENDS: Final = (signal.SIGTERM, signal.SIGINT)
_SIGNALS: Final = (*_ENDS, signal.SIGHUP)


class Fatal(Exception):
    """vigild cannot continue. The text gives the reason, and `code` is its exit status."""

    def __init__(self, text: str, code: int = 1) -> None:
        super().__init__(text)
        self.code = code


class Child:
    """One supervised process, started by this vigild or taken over from an earlier one."""

    def __init__(self, name: str, command: list[str], run_dir: str, log_file: str | None) -> None:
        self.name = name
        self.command = command
        self.pid_file = os.path.join(run_dir, f"{name}.pid")  # noqa: PTH118 (pathlib costs memory here)
        self.log_file = log_file
        self.pid = 0
        self.pidfd = -1
        self.own = False
        self.restarts: list[float] = []
        self.quick_deaths = 0
        self.started_at = 0.0
        self.start_at: float | None = 0.0
        self.status: int | None = None
        self.fate = ""
        """How the previous process ended, if this one was restarted."""

    @property
    def running(self) -> bool:
        return self.pidfd >= 0

    def adopt(self) -> bool:
        """Take over a process that an earlier vigild started. Return False without such a process."""
        pid = process_in(self.pid_file)
        if not pid:
            return False
        try:
            self.pidfd = pidfd_open(pid)
        except OSError:
            return False
        if process_in(self.pid_file) != pid:  # it has ended meanwhile, and another process has its id
            self._forget()
            return False
        self.pid, self.own, self.start_at = pid, False, None
        return True

    def start(self) -> None:
        before = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)  # vigild's handlers must not run in the child
        try:
            self.pid = os.fork()
            if self.pid == 0:
                self._become_child()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
        cpu_weight.pass_on(self.pid)
        if self.fate:
            # The peers and the watchdog count down already. On a busy machine, the start of Python can take longer.
            with contextlib.suppress(OSError):  # messaging logs that it has no real-time priority
                raise_priority(self.pid, PRIORITY if self.name == "messaging" else RESTART_PRIORITY)
        self.pidfd = pidfd_open(self.pid)
        self.own, self.start_at, self.status = True, None, None
        self.started_at = time.monotonic()

    def _become_child(self) -> NoReturn:
        """Write the pid file in the new process, and then run its program.

        If vigild wrote the file, it could be killed just before. Its successors would not know the process, and would
        fail to start a second one. The new process holds vigild's lock until its program runs, so they wait for it.
        """
        try:
            with contextlib.suppress(OSError):  # a full RUN_DIR must not keep a daemon from restarting
                write_file(self.pid_file, f"{os.getpid()} {start_time(os.getpid())}\n")
            os.dup2(os.open(os.devnull, os.O_RDWR), 0)
            if self.log_file is not None:
                log = os.open(self.log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o640)
                for stream in (1, 2):
                    os.dup2(log, stream)
            for number in (*_SIGNALS, signal.SIGCHLD, signal.SIGPIPE):
                signal.signal(number, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, ())
            environment = {**os.environ, PREDECESSOR: self.fate} if self.fate else os.environ
            os.execve(self.command[0], self.command, environment)
        except OSError as error:
            say(f"{self.name} cannot be started: {error}", "ERROR")
        finally:
            os._exit(1)

    def ended(self) -> int:
        """Record the end of the process and return its exit status.

        The status is -1 for a process that was taken over, and the negative number of a signal that killed it.
        """
        status = -1
        if self.own:
            with contextlib.suppress(ChildProcessError):
                _, raw = os.waitpid(self.pid, 0)
                status = os.waitstatus_to_exitcode(raw)
        self._forget()
        self.status = status
        return status

    def _forget(self) -> None:
        os.close(self.pidfd)
        self.pidfd = -1
        self.pid = 0
        with contextlib.suppress(OSError):
            os.unlink(self.pid_file)  # noqa: PTH108

    def kill(self, number: int) -> None:
        if self.running:
            with contextlib.suppress(ProcessLookupError):
                pidfd_send_signal(self.pidfd, number)


class Supervisor:
    """The main loop of vigild. `run` returns the exit status."""

    def __init__(self, messaging: Child, crm: Child, deadtime_ms: int) -> None:
        self._messaging_stop_s = GOODBYE_S + 3 * deadtime_ms / 1000
        self.messaging = messaging
        self.crm = crm
        self.children = (messaging, crm)
        self.stopping = False
        self.failed: Fatal | None = None
        self._messaging_until: float | None = None
        self._stillness: Stillness | None = None
        self._look_at = 0.0
        self._wake_read, wake_write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        signal.set_wakeup_fd(wake_write, warn_on_full_buffer=False)
        for number in _SIGNALS:
            signal.signal(number, lambda *_: None)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)

    def run(self) -> int:
        for child in self.children:
            if child.adopt():
                say(f"{child.name} (process {child.pid}) is running already; watching it")
        while True:
            now = time.monotonic()
            self._start_what_is_due(now)
            self._hurry(now)
            self._look_at_crm(now)
            if not any(child.running for child in self.children) and (self.stopping or self.failed):
                break
            self._wait(now)
        if self.failed is not None:
            raise self.failed
        say("everything has ended")
        return 0

    def _start_what_is_due(self, now: float) -> None:
        if self.stopping or self.failed is not None:
            return
        for child in self.children:
            if not child.running and child.start_at is not None and child.start_at <= now:
                child.start()
                say(f"started {child.name} (process {child.pid})")

    def _look_at_crm(self, now: float) -> None:
        if self.stopping or not self.crm.running:  # A crm that is killed in a shutdown is not started again.
            self._stillness = None
        elif self._stillness is None or self._stillness.pid != self.crm.pid:
            self._stillness, self._look_at = Stillness(self.crm.pid), now + GLANCE_S
        elif now >= self._look_at:
            self._look_at = now + (LOOK_S if self._stillness.look() else GLANCE_S)
            if self._stillness.hangs and "D" not in states_of(self.crm.pid):  # A new one would wait for that disk, too.
                self.crm.kill(signal.SIGKILL)

    def _wait(self, now: float) -> None:
        poll = select.poll()
        poll.register(self._wake_read, select.POLLIN)
        watched = {child.pidfd: child for child in self.children if child.running}
        for descriptor in watched:
            poll.register(descriptor, select.POLLIN)
        times = [child.start_at for child in self.children if child.start_at is not None and not child.running]
        if self.stopping or self.failed is not None:
            times = []
        if self._messaging_until is not None:
            times.append(self._messaging_until)
        if self._stillness is not None:
            times.append(self._look_at)
        timeout = None if not times else max(0.0, min(times) - now) * 1000 + 1
        for descriptor, _ in poll.poll(timeout):
            if descriptor == self._wake_read:
                for number in os.read(self._wake_read, 64):
                    if number in _ENDS:
                        self._stop(f"signal {signal.Signals(number).name}")
                    elif number == signal.SIGHUP:
                        say("signal SIGHUP: messaging reads the key file again; vigil.toml is not read")
                        self.messaging.kill(signal.SIGHUP)
            else:
                self._ended(watched[descriptor])

    def _stop(self, reason: str) -> None:
        if not self.stopping:
            say(f"stopping: {reason}")
        self.stopping = True
        self.crm.kill(signal.SIGTERM)
        if not self.crm.running:
            self._end_messaging()

    def _ended(self, child: Child) -> None:
        pid = child.pid
        status = child.ended()
        what = f"{child.name} (process {pid}) " + (
            "ended"
            if status == -1
            else f"was killed by signal {-status}"
            if status < 0
            else f"ended with status {status}"
        )
        if self._stillness is not None and self._stillness.pid == pid and self._stillness.hangs:
            what = f"{child.name} (process {pid}) is replaced, because {NO_PROGRESS}"
        if status == EX_CONFIG:
            self._fail(Fatal(f"{what}: it cannot work with this configuration or surroundings", EX_CONFIG))
        elif child is self.crm and (status == 0 or self.stopping):
            say(what)
            self._stop("crm has left the cluster")
        elif self.stopping or self.failed is not None:
            say(what)
            if child is self.messaging:
                self._messaging_until = None
                if self.crm.running and self.failed is None:
                    say("messaging ended before crm; crm cannot ask the cluster any more")
        else:
            self._restart(child, what)

    def _restart(self, child: Child, what: str) -> None:
        now = time.monotonic()
        child.restarts = [moment for moment in child.restarts if moment > now - RESTART_WINDOW_S] + [now]
        count = len(child.restarts)
        if count > RESTART_LIMIT:
            self._fail(Fatal(f"{what}, for the {count}th time in {RESTART_WINDOW_S:.0f} s; giving this node up"))
            return
        child.quick_deaths = child.quick_deaths + 1 if now - child.started_at < QUICK_S else 0
        pause = PAUSES_S[min(child.quick_deaths, len(PAUSES_S) - 1)]
        child.start_at = now + pause
        child.fate = what
        say(f"{what}; starting it again" + (f" in {pause:.1f} s" if pause else ""))

    def _fail(self, failure: Fatal) -> None:
        """Give up and kill both children. The peers fence this node unless it is back within its grace time."""
        if self.failed is None:
            self.failed = failure
        for child in self.children:
            child.kill(signal.SIGKILL)

    def _end_messaging(self) -> None:
        if self.messaging.running and self._messaging_until is None:
            self.messaging.kill(signal.SIGTERM)
            self._messaging_until = time.monotonic() + self._messaging_stop_s

    def _hurry(self, now: float) -> None:
        if self._messaging_until is not None and self._messaging_until <= now:
            self._messaging_until = None
            self.messaging.kill(signal.SIGKILL)


def process_in(pid_file: str) -> int:
    """Return the id of the process that a pid file names; 0 if there is no such file, or the process has ended."""
    try:
        with open(pid_file, encoding="ascii") as file:  # noqa: PTH123
            pid_text, started = file.read().split()
        pid = int(pid_text)
    except OSError, ValueError:
        return 0
    return pid if pid > 1 and start_time(pid) == started else 0


def say(text: str, level: str = "INFO") -> None:
    """Write one line to standard error, which is the journal or a log file."""
    now = time.time()
    if is_journal(2, os.environ):
        with contextlib.suppress(OSError):
            os.write(2, f"<{3 if level == 'ERROR' else 6}>vigild: {text}\n".encode())
        return
    stamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(now))
    with contextlib.suppress(OSError):
        os.write(2, f"{stamp}.{int(now * 1000) % 1000:03d} vigild {level} {text}\n".encode())


def resolve(config: str) -> str:
    """Have the configuration validated, and return the path of `RUN_DIR/resolved.json`.

    Raise Fatal if it is invalid.
    """
    kept = Kept(config)
    text = kept.read()
    if not text:
        try:
            text = _validate(config)
        except Fatal:
            if running := _of_running_daemons(kept.earlier()):
                say(f"{config} is not usable, see above; the daemons go on with their present settings", "ERROR")
                return running
            raise
        kept.write(text)
    run_dir: str = json.loads(text)["paths"]["run_dir"]
    try:
        os.makedirs(run_dir, mode=0o755, exist_ok=True)  # noqa: PTH103
        target = os.path.join(run_dir, "resolved.json")  # noqa: PTH118
        write_file(target, text)
    except OSError as error:
        raise Fatal(f"{run_dir} cannot be written: {error.strerror}", EX_CONFIG) from None
    return target


def _of_running_daemons(earlier: str) -> str:
    """Return the path of the resolved configuration of daemons that have outlived their vigild. Empty without any.

    `earlier` is a result of an earlier check. A typing error in the file must not leave such daemons unwatched: nobody
    would end them in order at the next reboot, and the node would be fenced.
    """
    if not earlier:
        return ""
    run_dir: str = json.loads(earlier)["paths"]["run_dir"]
    alive = any(process_in(os.path.join(run_dir, f"{name}.pid")) for name in MODULES)  # noqa: PTH118
    return os.path.join(run_dir, "resolved.json") if alive else ""  # noqa: PTH118


def _validate(config: str) -> str:
    """Return the resolved configuration, which a child process creates."""
    folder = os.path.join("/tmp", f"vigild-{os.getpid()}-{time.monotonic_ns()}")  # noqa: PTH118 (only the file knows RUN_DIR)
    os.mkdir(folder, 0o700)  # noqa: PTH102
    written = os.path.join(folder, "resolved.json")  # noqa: PTH118
    try:
        command = [sys.executable, "-m", "crm.config", "resolve", config, "--output", written]
        pid = os.posix_spawn(command[0], command, os.environ, file_actions=[(os.POSIX_SPAWN_DUP2, 2, 1)])
        cpu_weight.pass_on(pid)
        _, raw = os.waitpid(pid, 0)
        if os.waitstatus_to_exitcode(raw) != 0:
            raise Fatal(f"{config} is not usable, see above", EX_CONFIG)
        with open(written, encoding="utf-8") as file:  # noqa: PTH123
            return file.read()
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(written)  # noqa: PTH108
        os.rmdir(folder)  # noqa: PTH106


def lock(run_dir: str) -> int:
    """Make sure that this is the node's only vigild. Wait for another one to end, and raise Fatal if it does not."""
    descriptor = os.open(os.path.join(run_dir, "vigild.lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o640)  # noqa: PTH118
    for _ in poll(LOCK_WAIT_S, 0.1):
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return descriptor
    raise Fatal(f"another vigild is at work in {run_dir}")


def main(argv: list[str] | None = None) -> int:
    meaning = f"the configuration file (default {DEFAULT_CONFIG})"
    config = config_option(argv, "vigild", "Supervisor of one Vigil node", meaning, DEFAULT_CONFIG)
    with contextlib.suppress(OSError):
        ctypes.CDLL(None).prctl(_PR_SET_NAME, b"vigild", 0, 0, 0)
    # Signals stay blocked until all children are known: a stop during the start also ends what an earlier vigild left
    # running.
    signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
    raised = cpu_weight.raise_daemon()
    try:
        resolved = resolve(config)
        with open(resolved, encoding="utf-8") as file:  # noqa: PTH123
            settings = json.load(file)
        paths = settings["paths"]
        run_dir: str = paths["run_dir"]
        log_file: str | None = paths.get("log_file") or None
        held = lock(run_dir)
        write_file(os.path.join(run_dir, "vigild.pid"), f"{os.getpid()} {start_time(os.getpid())}\n")  # noqa: PTH118
        try:
            follow_corosync(settings["cluster"].get("messaging") == "corosync")
        except OSError as error:
            say(f"systemd's order of corosync and vigild is not set: {error}", "WARNING")
        if not raised:
            say("recoveries get no higher priority: that needs CAP_SYS_NICE, and a start with the normal priority")
        messaging, crm = (
            Child(name, [sys.executable, "-m", module, "--config", resolved], run_dir, log_file)
            for name, module in MODULES.items()
        )
        try:
            return Supervisor(messaging, crm, settings["timers"]["deadtime_ms"]).run()
        finally:
            os.close(held)
    except Fatal as failure:
        say(str(failure), "ERROR")
        return failure.code


if __name__ == "__main__":
    sys.exit(main())
