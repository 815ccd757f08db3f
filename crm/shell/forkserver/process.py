"""Runs commands in forks of one process that has their modules loaded already: the warm process of a node.

Theory of operation. The crm daemon (`crm.daemon.base.forkserver`) passes the listening socket RUN_DIR/warm.sock to this
process. Only the daemon's user may connect there. The process forks for each connection. The child reads the request,
takes over the caller's limits and groups (`crm.shell.forkserver.caller`), and runs the command. If that is not
possible, it closes the connection, and the command runs in the calling process. The parent does not read requests, so
none can harm the next.

When a command has ended, the child reports which modules it had to load. The parent loads them while it is idle, and
builds the commands that they define. The process has no state that could be lost. It ends after `UNUSED_MS`
without commands, and when a file of a loaded module of Vigil has changed (an upgrade). If a client is killed, its
command is killed, too.

Most of a short command's time goes to copying pages of memory after the fork. Python writes to every object that it
reads, because it counts references. So this code avoids reading many objects, such as the names of all modules.
"""

import atexit
import contextlib
import gc
import io
import os
import select
import signal
import socket
import sys
import time
from importlib import import_module
from itertools import islice
from typing import Any, Final, NoReturn
lazy import ctypes

from agents import PACKAGES
from agents.common.process.dataclass_cache import Methods
from crm.shell.forkserver.caller import Surroundings, adopt, begin_session
from crm.shell.forkserver.client import DONE, GO, MAGIC, STREAMS
from crm.shell.forkserver.commands import METHODS, run, suits
from crm.shell.forkserver.sources import Sources

AT_ONCE: Final = 64
"""Maximum number of commands that run here at the same time. Further ones run in their calling processes."""
REQUEST_S: Final = 2.0
"""Time limit in seconds for a client to send its request."""
REQUEST_BYTES: Final = 4 << 20
IDLE_MS: Final = 5
"""Time in milliseconds without a request after which the next module is loaded."""
UNUSED_MS: Final = 150_000
"""Time in milliseconds without a request after which the process ends. A monitor every two minutes keeps it."""
LEARNT_BYTES: Final = 100_000
LIBRARIES: Final = frozenset(
    (
        *PACKAGES,
        *("lxml", "typer", "click", "rich", "pygments", "markdown_it", "mdurl", "shellingham"),
        *("pydantic", "pydantic_core", "annotated_types", "typing_extensions", "typing_inspection"),
        *("prompt_toolkit", "wcwidth", "jinja2", "markupsafe", "annotated_doc"),
    )
)
"""Packages that may be loaded before a fork, in addition to the standard library.

grpc and cryptography are not among them, because they have threads or locks of their own.
"""
READ_AT_START: Final = (
    *("PYTHON", "LD_", "PYDANTIC", "TYPER", "_TYPER"),
    *("TERMINAL_WIDTH", "GITHUB_ACTIONS", "FORCE_COLOR", "PY_COLORS"),
)
"""Prefixes of environment variables that the interpreter, the linker and libraries only read when they are loaded."""
FOR_OTHER_PROGRAMS: Final = (b"LD_LIBRARY_PATH",)
"""Variables that may differ nevertheless. Agents such as pgsql, oracle and db2 set them for their own programs."""

TREE: Final = "crm.shell.commandline.tree"
"""Module with the tree of commands. To build a level of it takes longer than most commands."""
OF_THE_CALLER: Final = (b"/dev/fd/", b"/proc/self/")
"""Paths that mean something else in each process. bash uses them for `crm configure load update <(generate)`."""


class Refused(Exception):
    """Raised if the command has to run in the calling process."""


def serve(listener: socket.socket) -> None:
    """Run commands for clients. Return when there was no request for `UNUSED_MS`."""
    libc = ctypes.CDLL(None)
    libc.prctl(15, b"vigil-warm", 0, 0, 0)  # PR_SET_NAME
    libc.prctl(1, signal.SIGKILL, 0, 0, 0)  # PR_SET_PDEATHSIG: the next crm has a process of its own
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    _Warm(listener).serve()


class _Warm:
    def __init__(self, listener: socket.socket) -> None:
        self.listener = listener
        self.learnt, self.learns = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.commands: dict[int, socket.socket] = {}
        """Connections to the clients of running commands, by process id."""
        self.poll = select.poll()
        self.poll.register(self.listener, select.POLLIN)
        self.poll.register(self.learnt, select.POLLIN)
        self.wanted: list[str] = []
        self.methods = Methods(METHODS)
        self.methods.begin()
        self.sources = Sources()
        self.surroundings = Surroundings.of(os.getpid())
        self.environment = dict(os.environb)
        self.variables = _read_at_start(self.environment)
        self.wakes, wakes = os.pipe()
        os.set_blocking(wakes, False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.set_wakeup_fd(wakes, warn_on_full_buffer=False)
        self.poll.register(self.wakes, select.POLLIN)
        self.sources.note(_our_files())

    def serve(self) -> None:
        while True:
            events = dict(self.poll.poll(IDLE_MS if self.wanted else UNUSED_MS))
            if self.wakes in events:
                os.read(self.wakes, 4096)
                self._reap()
            if self.learnt.fileno() in events:
                names = self.learnt.recv(LEARNT_BYTES).decode().split()
                self.wanted += [name for name in names if name not in sys.modules]
            for pid, connection in self.commands.items():
                if connection.fileno() in events:
                    _end(pid, connection)
                    self.poll.unregister(connection)
            if self.listener.fileno() in events:
                self._accept()
            elif not events and self.wanted:
                self._load()
            elif not events and not self.commands:
                return

    def _accept(self) -> None:
        connection, _ = self.listener.accept()
        if self.sources.have_changed():
            os._exit(0)
        if len(self.commands) >= AT_ONCE:
            connection.close()
            return
        pid = os.fork()
        if pid == 0:
            _Command(self, connection).run()
        self.commands[pid] = connection
        self.poll.register(connection, 0)  # Wait only for the connection to close.

    def _reap(self) -> None:
        while self.commands:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if not pid:
                break
            connection = self.commands.pop(pid)
            with contextlib.suppress(KeyError):
                self.poll.unregister(connection)
            if os.WIFSIGNALED(status):
                with contextlib.suppress(OSError):
                    connection.sendall(b"S" + os.WTERMSIG(status).to_bytes(4))
            connection.close()

    def _load(self) -> None:
        """Load a module that an earlier command had to load, so that later commands start more quickly."""
        name = self.wanted.pop(0)
        if name.partition(".")[0] in LIBRARIES | sys.stdlib_module_names and name not in sys.modules:
            with contextlib.suppress(Exception):
                import_module(name)
        if not self.wanted:
            self.sources.note(_our_files())
            if TREE in sys.modules:
                with contextlib.suppress(Exception):
                    import_module(TREE).prepare()
            self.methods.store(add=True)
            gc.collect()
            gc.freeze()  # a collection in a child would touch, and so copy, everything


def _end(pid: int, connection: socket.socket) -> None:
    """End a command whose client has gone. If the client was killed, end the command's children, too."""
    os.kill(pid, signal.SIGKILL)
    with contextlib.suppress(OSError):  # A command that has not begun has no process group yet.
        if connection.recv(1, socket.MSG_DONTWAIT) != DONE:
            os.killpg(pid, signal.SIGKILL)


class _Command:
    """One command, in a process of its own."""

    def __init__(self, warm: _Warm, connection: socket.socket) -> None:
        self.warm = warm
        self.connection = connection

    def run(self) -> NoReturn:
        code = 1
        try:
            signal.set_wakeup_fd(-1)
            words = self._prepare()
        except BaseException:  # the client sees the end of the connection, and runs the command itself
            os._exit(1)
        known = len(sys.modules)
        try:
            self.connection.sendall(b"P" + os.getpid().to_bytes(4))
            if self.connection.recv(1) != GO:  # the client did not wait, and runs the command itself
                os._exit(0)
            code = _exit_code(lambda: run(os.path.basename(words[0])))  # noqa: PTH119
            _finish()
            self._teach(known)  # before the answer: when the client has gone, the parent kills this process
            self.connection.sendall(b"X" + (code & 0xFF).to_bytes(4))
        finally:
            os._exit(code & 0xFF)

    def _prepare(self) -> list[str]:
        """Read the request, and take over the caller's files, environment and limits. Return the words of the command.

        After any error, the command runs in the calling process instead.
        """
        credentials = self.connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
        pid, uid = (int.from_bytes(credentials[at : at + 4], sys.byteorder) for at in (0, 4))
        if uid != os.geteuid():
            raise Refused("another user")
        self.connection.settimeout(REQUEST_S)
        head, descriptors, _, _ = socket.recv_fds(self.connection, len(MAGIC) + 4, 1 + STREAMS)
        length = int.from_bytes(head[len(MAGIC) :])
        if head[: len(MAGIC)] != MAGIC or len(descriptors) != 1 + STREAMS or length > REQUEST_BYTES:
            raise Refused("no request")
        body = bytearray()
        while len(body) < length:
            part = self.connection.recv(length - len(body))
            if not part:
                raise Refused("half a request")
            body += part
        self.connection.settimeout(None)
        installation, umask, count, *rest = bytes(body).split(b"\0")[:-1]
        if any(path in part for part in rest for path in OF_THE_CALLER):
            raise Refused("names a descriptor of its caller")
        words = [os.fsdecode(word) for word in rest[: int(count)]]
        environment = dict(pair.partition(b"=")[::2] for pair in rest[int(count) :])
        name = os.path.basename(words[0])  # noqa: PTH119
        if os.fsdecode(installation) != os.path.dirname(sys.executable):  # noqa: PTH120
            raise Refused("another installation")
        if _read_at_start(environment) != self.warm.variables or not _speaks_utf8(environment):
            raise Refused("another environment")
        if not suits(name, words[1:], terminal=os.isatty(descriptors[1])):
            raise Refused("needs its terminal")
        adopt(pid, self.warm.surroundings)
        begin_session(pid)
        os.fchdir(descriptors[0])
        os.umask(int(umask))
        for number, descriptor in enumerate(descriptors[1:]):
            os.dup2(descriptor, number)
        self._close_others(keep=self.connection.fileno())
        _take_environment(self.warm.environment, environment)
        time.tzset()
        for number in (signal.SIGCHLD, signal.SIGTERM):
            signal.signal(number, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        comm = os.open("/proc/self/comm", os.O_WRONLY)
        os.write(comm, os.fsencode(name))
        os.close(comm)
        sys.argv[:] = words
        _open_streams(environment)
        return words

    def _close_others(self, keep: int) -> None:
        """Close the descriptors that the warm process had open. The command must not inherit them."""
        kept = (*range(STREAMS), keep, self.warm.learns.fileno())
        for name in os.listdir("/proc/self/fd"):  # noqa: PTH208
            if int(name) not in kept:
                with contextlib.suppress(OSError):  # The descriptor of the listing is already closed.
                    os.close(int(name))

    def _teach(self, known: int) -> None:
        """Tell the parent which modules this command has loaded. `known`: their number before the command."""
        last = islice(reversed(sys.modules), max(0, len(sys.modules) - known))
        new = "\n".join(reversed(list(last))).encode()
        if new and len(new) < LEARNT_BYTES:
            with contextlib.suppress(OSError):
                self.warm.learns.send(new, socket.MSG_DONTWAIT)


def _take_environment(present: dict[bytes, bytes], wanted: dict[bytes, bytes]) -> None:
    """Give this process the caller's environment. Most variables are already equal."""
    for name in present.keys() - wanted.keys():
        del os.environb[name]
    for name, value in wanted.items():
        if present.get(name) != value:
            os.environb[name] = value


def _exit_code(command: Any) -> int:
    """Run the command. Return the exit code that Python would end with."""
    try:
        return int(command())
    except SystemExit as end:
        if end.code is None:
            return 0
        if isinstance(end.code, int):
            return end.code
        sys.stderr.write(f"{end.code}\n")
        return 1
    except KeyboardInterrupt:
        return 130
    except BaseException:
        sys.excepthook(*sys.exc_info())
        return 1


def _finish() -> None:
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError, ValueError, AttributeError):
            stream.flush()


def _open_streams(environment: dict[bytes, bytes]) -> None:
    """Open the standard streams as the interpreter does at its start."""
    plain = _locale(environment) in (b"", b"C", b"POSIX")
    errors = "surrogateescape" if plain else "strict"
    modes = (("stdin", "r", errors), ("stdout", "w", errors), ("stderr", "w", "backslashreplace"))
    for number, (name, mode, handling) in enumerate(modes):
        raw: Any = io.open(number, f"{mode}b", closefd=False)  # noqa: UP020, SIM115
        line = name == "stderr" or os.isatty(number)
        stream = io.TextIOWrapper(raw, encoding="utf-8", errors=handling, line_buffering=line)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def _locale(environment: dict[bytes, bytes]) -> bytes:
    return next((value for name in (b"LC_ALL", b"LC_CTYPE", b"LANG") if (value := environment.get(name, b""))), b"")


def _speaks_utf8(environment: dict[bytes, bytes]) -> bool:
    name = _locale(environment)
    return name in (b"", b"C", b"POSIX") or name.lower().replace(b"-", b"").endswith(b"utf8")


def _read_at_start(environment: Any) -> dict[bytes, bytes]:
    beginnings = tuple(map(os.fsencode, READ_AT_START))
    return {
        name: value
        for name, value in environment.items()
        if name.startswith(beginnings) and name not in FOR_OTHER_PROGRAMS
    }


def _our_files() -> list[str]:
    """Return the files of the loaded modules that belong to Vigil."""
    ours = (module for name, module in list(sys.modules.items()) if name.partition(".")[0] in (*PACKAGES, "__main__"))
    return [file for module in ours if (file := getattr(module, "__file__", None))]


if __name__ == "__main__":
    # The second descriptor stays open until this process ends. That is how the daemon notices the end.
    os.set_inheritable(int(sys.argv[2]), False)
    serve(socket.socket(fileno=int(sys.argv[1])))
