"""`vigil-remote`: makes this machine a remote node of a cluster. It needs one file, which a member creates.

crm cluster certificate --remote NAME      on a member; explains what to do with the file
vigil-remote                               on the remote machine, started by its service manager
"""

import argparse
import asyncio
import gc
import os
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from agents.common.process import cpu_weight, imports, logs
from agents.common.process.dataclass_cache import kept
from crm.config import credentials
lazy from crm.config.certificates import Credentials, Role

CREDENTIALS: Final = Path("/etc/vigil/remote.pem")
RUN_DIR: Final = Path("/run/vigil")
PORT: Final = 3121
EX_CONFIG: Final = 78
GC_THRESHOLD: Final = 10_000
"""Number of new objects after which Python searches for garbage. Its default of 700 costs time in each operation."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run `vigil-remote`. Return 0 after a normal end, and 78 if its file, folder or port cannot be used."""
    arguments = _parser().parse_args(argv)
    if os.getpid() == 1 and (child := os.fork()):
        return _attend(child)
    path = arguments.credentials
    try:
        own = credentials.load(path)
        if own.identity.role is not Role.REMOTE:
            raise credentials.CredentialsError(
                f"{path} is for a {own.identity.role}, expected one for a remote machine"
            )
    except (credentials.CredentialsError, ValueError) as error:
        return _refuse(f"{error}\nA member of the cluster makes this file: crm cluster certificate --remote NAME")
    try:
        arguments.run_dir.mkdir(parents=True, exist_ok=True)
        logs.start("remote", arguments.log_file, arguments.log_level)
        cpu_weight.raise_daemon()
        return asyncio.run(_serve(own, arguments))
    except OSError as error:
        return _refuse(f"{error.filename}: {error.strerror}" if error.filename else str(error))


def _attend(child: int) -> int:
    """Act as the first process of a container: reap orphaned processes, pass signals on, and end when `vigil-remote`
    ends.

    The container ends with this process.
    """
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda received, _: os.kill(child, received))
    while True:
        pid, status = os.wait()
        if pid == child:
            return os.waitstatus_to_exitcode(status) & 0xFF


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="vigil-remote", description="Runs resources on this machine for a cluster that it is no member of"
    )
    parser.add_argument(
        "--credentials",
        type=Path,
        default=CREDENTIALS,
        help=f"the file that a member made: crm cluster certificate --remote NAME (default {CREDENTIALS})",
    )
    parser.add_argument("--listen", default="::", help="the address to listen on (default: all)")
    parser.add_argument("--port", type=int, default=PORT, help=f"default {PORT}")
    parser.add_argument("--run-dir", type=Path, default=RUN_DIR, help=f"default {RUN_DIR}")
    parser.add_argument("--ocf-root", type=Path, default=Path("/usr/lib/ocf"), help="where OCF agents are")
    parser.add_argument("--log-file", type=Path, help="default: standard error")
    parser.add_argument("--log-level", default="info", choices=("debug", "info", "warning", "error"))
    return parser


def _refuse(text: str) -> int:
    sys.stderr.write(f"vigil-remote: {text}\n")
    return EX_CONFIG


async def _serve(own: Credentials, arguments: argparse.Namespace) -> int:
    with kept("remote"):
        from crm.daemon.remote.server import RemoteServer

    imports.load_all()
    station = RemoteServer(own, arguments.run_dir, arguments.ocf_root)
    asked = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, asked.set)
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, lambda: None)  # systemd would not restart this daemon
    await station.start(arguments.listen, arguments.port)
    gc.collect()
    gc.freeze()  # the loaded modules stay, so no later collection needs to examine them
    gc.set_threshold(GC_THRESHOLD, 20, 20)
    await asked.wait()
    await station.shut_down()
    return 0


if __name__ == "__main__":
    sys.exit(main())
