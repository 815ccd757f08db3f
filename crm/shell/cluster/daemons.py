"""Start the daemons of this node, check whether they answer, and wait for their end."""

import contextlib
import os
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.common.process.waiting import poll
from crm.api.status_answer import StatusAnswer
from crm.health.self_check.processes import by_name, is_daemon, lack_vigild
from crm.shell.cluster import service
from crm.shell.session import LiveSession, ShellError
from crm.shell.shell import Shell
lazy from crm import config as configuration
lazy from crm.config import Config
lazy from crm.health.self_check import usable

START_LIMIT_S: Final = 30.0
STOP_LIMIT_S: Final = 600.0
POLL_S: Final = 0.05


def bring_up(shell: Shell, config: str) -> None:
    """Start the daemons, and return when they answer. Raise ShellError with the end of their log if they do not."""
    if problems := usable.problems(load(config)):
        raise ShellError("the daemons of this node cannot start", tuple(problems))
    run_dir = run_dir_of(shell, config)
    session = LiveSession(run_dir)
    process = None
    if service.serves(config):
        log, words = f"journalctl -u {service.NAME}", service.last_words
        service.start()
    else:
        log, process = _start_process(config)
        words = partial(_last_words, log)
    for _ in poll(START_LIMIT_S, POLL_S):
        if answers(session) and not lack_vigild(run_dir):
            return
        state = service.state() if process is None else ""
        if state == "inactive":
            service.start()  # systemd may have counted the previous process as running. It has ended since.
        if state == "failed":
            raise ShellError(f"the daemons cannot start; see {log}", words())
        if process is not None and process.poll() is not None:
            raise ShellError(f"vigild ended with code {process.returncode}; see {log}", words())
    raise ShellError(f"the daemons do not answer within {START_LIMIT_S:.0f} s; see {log}", words())


def run_dir_of(shell: Shell, config: str) -> str | None:
    """Return the run folder: from the options, else from the configuration."""
    if shell.run_dir or os.environ.get("VIGIL_RUN_DIR"):
        return shell.run_dir
    return load(config).paths.run_dir


def load(config: str) -> Config:
    """Return the configuration. Raise ShellError if it cannot be used."""
    try:
        return configuration.load(config)
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None


def answers(session: LiveSession) -> bool:
    try:
        StatusAnswer.ask(session)
    except ApiError:
        return False
    finally:
        session.close()
    return True


def _last_words(log: str) -> tuple[str, ...]:
    try:
        return tuple(Path(log).read_text(encoding="utf-8", errors="replace").splitlines()[-5:])
    except OSError:
        return ()


def _start_process(config: str) -> tuple[str, subprocess.Popen[bytes]]:
    """Start vigild as a process of its own, for machines without systemd.

    Return the name of its log file, and the process.
    """
    loaded = load(config)
    loaded.run_dir.mkdir(parents=True, exist_ok=True)
    log = Path(loaded.paths.log_file or loaded.run_dir / "vigild.log")
    with log.open("ab") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", "crm.daemon.supervisor", "--config", config],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    return str(log), process


def is_leaving(session: LiveSession) -> bool:
    """Return whether this node's daemons answer, but are shutting down."""
    about = StatusAnswer.ask(session)
    return any(node.name == about.node and node.shutdown for node in about.nodes)


def running_processes(run_dir: str | None) -> list[int]:
    """Return the process ids of this node's vigild and its children. They end shortly after the socket is closed."""
    return list(by_name(run_dir).values())


def are_started(run_dir: str | None) -> bool:
    """Return whether the daemons run or are about to. `systemctl start` returns before vigild has written its id."""
    return bool(by_name(run_dir)) or (not service.why_not() and service.state() in ("active", "activating"))


def end_without_vigild(run_dir: str | None) -> None:
    """Do what vigild would do when the crm has left the cluster: end messaging after it."""
    found = by_name(run_dir)
    if "vigild" in found or "messaging" not in found:
        return
    await_end([found["crm"]] if "crm" in found else [])
    with contextlib.suppress(ProcessLookupError):
        os.kill(found["messaging"], signal.SIGTERM)


def await_answer(session: LiveSession, processes: list[int]) -> bool:
    """Return True when the daemons answer, or False when they have ended. Raise ShellError if neither happens in time.

    Daemons that do not answer may be starting as well as ending, for example right after the boot.
    """
    for _ in poll(START_LIMIT_S, POLL_S):
        if answers(session):
            return True
        if not any(map(is_daemon, processes)):
            return False
    raise ShellError("the daemons of this node run, but do not answer; to end them:  systemctl stop vigild")


def await_end(processes: list[int]) -> None:
    """Wait until the processes and the systemd service have ended. Raise ShellError if this takes too long.

    `systemctl start` does nothing while the service is still active.
    """
    managed = service.owns(processes)
    for _ in poll(STOP_LIMIT_S, POLL_S):
        if not any(map(is_daemon, processes)) and not (managed and service.is_active()):
            return
    raise ShellError(f"the daemons of this node have not ended within {STOP_LIMIT_S:.0f} s")
