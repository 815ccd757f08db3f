"""Starts every command: in the node's warm process if possible, else in this process.

Theory of operation. A short command spends most of its time on imports. The warm process
(`crm.shell.forkserver.process`) has already loaded the modules. This client sends it the command line, the environment
and the umask, and the file descriptors of the working directory and the standard streams. Then it passes on signals,
and waits for the exit code.

If there is no warm process, or if it refuses the request, the command runs in this process. It refuses requests of
other users and installations, and interactive commands. This is decided before the command begins: the warm process
waits until the client sends `G`. So no command runs twice.

`client.c` does the same without starting Python. This module imports nothing that takes time to load.

    request   b"VIGIL1" and the length (4 bytes) with four file descriptors: working directory and standard streams;
              then strings that end with NUL: installation, umask, number of words, words, environment
    answers   a letter and a number of 4 bytes
              P, process id   the warm process is ready, and waits for G
              X, exit code    the command has ended; the client confirms with D
              S, signal       a signal has ended the command
              no answer       the client runs the command itself
"""

import _signal  # type: ignore[import-not-found] # the C module, as `_socket`: their wrappers cost 8 ms
import _socket
import os
import sys
lazy from typing import Final, NoReturn

from agents.common.ipc.socket_names import FORKSERVER_SOCKET
lazy from crm.shell.forkserver import commands

MAGIC: Final = b"VIGIL1"
PASSED_ON: Final = ("SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGCONT")
ANSWER_BYTES: Final = 5
STREAMS: Final = 3
GO: Final = b"G"
DONE: Final = b"D"
PATIENCE_S: Final = 2
"""Time limit in seconds until the warm process is ready. It may have to start first."""
NEVER_WARM: Final = "VIGIL_COLD"
"""Environment variable. If it is set, commands do not use the warm process."""


def main() -> NoReturn:
    """Run the command that the name of this program (`sys.argv[0]`) selects."""
    code = None if os.environ.get(NEVER_WARM) else ask(sys.argv)
    if code is None:
        commands.main()
    os._exit(code)


def socket_path() -> str:
    """Return the path of the warm process's socket, in the run folder of the daemon that the command would use."""
    folder, name = os.path.split(os.path.dirname(sys.argv[0]))  # noqa: PTH120
    called_from = folder if name == "commands" else ""
    return f"{os.environ.get('VIGIL_RUN_DIR') or called_from or '/run/vigil'}/{FORKSERVER_SOCKET}"


def request_of(words: list[str]) -> bytes:
    """Return the body of a request: installation, umask, words and environment as strings that end with NUL."""
    umask = os.umask(0o077)
    os.umask(umask)
    installation = os.path.dirname(sys.executable)  # noqa: PTH120
    parts = [*map(os.fsencode, (installation, str(umask), str(len(words)), *words))]
    parts += [name + b"=" + value for name, value in os.environb.items()]
    return b"".join(part + b"\0" for part in parts)


def ask(words: list[str]) -> int | None:
    """Run a command in the warm process and return its exit code. None if the command must run in this process."""
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    if connection.fileno() < STREAMS:  # It has the number of a closed stream, and would be passed on in its place.
        connection.close()
        return None
    here = -1
    try:
        connection.connect(socket_path())
        here = os.open(".", os.O_PATH | os.O_DIRECTORY)
        body = request_of(words)
        descriptors = b"".join(each.to_bytes(4, sys.byteorder) for each in (here, *range(STREAMS)))
        connection.sendmsg([MAGIC + len(body).to_bytes(4)], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, descriptors)])
        connection.sendall(body)
        connection.settimeout(PATIENCE_S)
        answer = connection.recv(ANSWER_BYTES)
        if answer[:1] != b"P":
            return None
        connection.settimeout(None)
        connection.sendall(GO)
    except OSError:  # no listener, or no permission
        return None
    finally:
        if here >= 0:
            os.close(here)
    return _wait(connection, int.from_bytes(answer[1:]))


def _wait(connection: _socket.socket, pid: int) -> int:
    """Pass signals on to the command until it has ended. Return its exit code."""

    def pass_on(number: int, _: object) -> None:
        try:  # noqa: SIM105 - contextlib costs an import
            os.killpg(pid, number)  # Its children have left our process group, too.
        except OSError:
            pass

    def stop(*_: object) -> None:
        pass_on(_signal.SIGSTOP, None)
        os.kill(os.getpid(), _signal.SIGSTOP)

    for name in PASSED_ON:
        number = getattr(_signal, name)
        if _signal.getsignal(number) != _signal.SIG_IGN:  # `nohup`
            _signal.signal(number, pass_on)
    _signal.signal(_signal.SIGTSTP, stop)
    answer = connection.recv(ANSWER_BYTES)
    kind, number = answer[:1], int.from_bytes(answer[1:])
    if kind == b"S":
        _signal.signal(number, _signal.SIG_DFL) if number != _signal.SIGKILL else None
        os.kill(os.getpid(), number)
    if kind != b"X":
        os.write(2, b"the process that ran this command is gone; whether it has ended is not known\n")
        return 1
    try:  # noqa: SIM105
        connection.send(DONE)
    except OSError:  # The warm process has already seen the command end.
        pass
    return number


if __name__ == "__main__":
    main()
