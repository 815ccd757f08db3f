"""Runs a shell command on another member: `python -m agents.services.tunnel.shell RUN_DIR NODE WORD...`.

It behaves like ssh, so rsync can use it. The words are joined by blanks, and the standard streams and the exit code are
those of the command. If the tunnel breaks, the code is `CLOSED`.
"""

import os
import pwd
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.common.linux.syscalls import memory_file
from agents.services.tunnel import ends
from agents.storage.mirror.transfer.connection import BROKEN, Link

JOB: Final = "shell"
CLOSED: Final = 255
HOME_VARIABLE: Final = "VIGIL_TUNNEL_STATE_DIR"
"""It tells a command the STATE_DIR of its node."""
MAX_ERRORS: Final = 1 << 16
"""So many bytes of the end of the standard error arrive."""
_BLOCK: Final = 1 << 17


def serve(link: Link, command: str, home: str) -> None:
    account, (ours, theirs) = pwd.getpwuid(os.geteuid()), socket.socketpair()
    variables = {**os.environ, "HOME": account.pw_dir, "USER": account.pw_name, HOME_VARIABLE: home}
    with (
        os.fdopen(memory_file("errors"), "w+b") as errors,
        subprocess.Popen(
            ("/bin/sh", "-c", command),
            stdin=theirs.fileno(),
            stdout=subprocess.PIPE,
            stderr=errors,
            cwd=account.pw_dir if os.access(account.pw_dir, os.X_OK) else "/",
            env=variables,
            umask=0o022,
        ) as process,
        ours,
    ):
        theirs.close()
        assert process.stdout is not None
        link.relay(process.stdout.fileno(), ours)
        code = process.wait()
        errors.seek(max(0, errors.seek(0, os.SEEK_END) - MAX_ERRORS))
        link.send(code=code if code >= 0 else 128 - code, errors=errors.read().decode(errors="replace"))


def _print(source: socket.socket) -> None:
    """Copy to the standard output. Its end tells rsync that the other side is done."""
    with suppress(OSError):
        os.set_blocking(sys.stdout.fileno(), True)
        while block := source.recv(_BLOCK):
            sys.stdout.buffer.write(block)
            sys.stdout.buffer.flush()
    source.close()


def _main(run_dir: str, node: str, *words: str) -> int:
    ours, theirs = socket.socketpair()
    printing = threading.Thread(target=_print, args=(theirs,))
    printing.start()
    try:
        with ends.call(node, run_dir) as link:
            link.send(job=JOB, command=" ".join(words))
            link.relay(sys.stdin.fileno(), ours)
            ended = link.receive()
    except (ApiError, *BROKEN) as error:
        ended = {"code": CLOSED, "errors": f"no connection to {node}: {error}\n"}
    finally:
        ours.close()
        printing.join()
    sys.stderr.write(ended["errors"])
    return int(ended["code"])


if __name__ == "__main__":
    sys.exit(_main(*sys.argv[1:]))
