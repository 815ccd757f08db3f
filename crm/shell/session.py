"""Connect a command to the cluster through its local API, or to a CIB in a file.

A `Session` reads the CIB and applies operations to it. `LiveSession` asks the daemon of this node. `FileSession` works
on a file and needs no daemon. `CIB_file` names the file, as for Pacemaker's tools. Operations that need a running
cluster (fencing, waiting, messaging) raise an error in a file session.
"""

import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Protocol

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Cluster, Target
from crm.api import shadows
from crm.api.client import DEFAULT_RUN_DIR, Client, acting_user, socket_path
from crm.cib import xml
from crm.workflows.steps import table as node_steps
lazy from crm.admin.verbs.documents import FileTarget
lazy from crm.admin.verbs.problems import VerbError
lazy from crm.api.status_answer import StatusAnswer
lazy from crm.health.status import own_network

CIB_FILE: Final = "CIB_file"
"""Environment variable with the CIB file to use instead of the live CIB."""
WAIT_TIMEOUT_MS: Final = 300_000
_FIRST_STEPS: Final = """\
this machine is in no cluster yet: it has no vigil.toml, so the daemon does not answer on {socket}
  make a cluster:  crm cluster init --node NAME=ADDRESS --node NAME=ADDRESS
  or join one:     crm cluster invite NAME    (on a member; it prints the command for this machine)
  the tutorial:    crm help two-servers
  only try it:     crm lab up
  work on a file:  crm --cib FILE ..."""


class ShellError(Exception):
    """Raised when a command cannot do what the user asked for. `items` are further lines, one for each problem."""

    def __init__(self, message: str, items: tuple[str, ...] = ()) -> None:
        super().__init__("\n".join((message, *(f"  {item}" for item in items))))
        self.message = message
        self.items = items


class Done(Exception):
    """Raised to end a command that has already printed its result."""


READING: Final = frozenset(
    {
        *("cib.query", "cib.check", "cib.history", "cib.version", "status", "membership", "attribute.query"),
        *("events.recent", "events.query", "metrics", "wait", "messaging.query", "maintenance.check", "secret.get"),
        *("availability.record", "fencing.devices", "fencing.monitor", "fencing.ask", "fencing.probe"),
        "checks.refresh",
        *node_steps.reading_methods(),
    }
)
"""API methods that change nothing."""
_PATIENT: Final = frozenset(
    ("wait", "node.fence", "fencing.equip", "fencing.trial", "settings.reload", *node_steps.METHODS)
)
"""API methods that may take long. The daemon limits their time."""


def only_reading() -> ShellError:
    return ShellError("--preview cannot show what this would lead to; nothing was done")


class Session(Protocol):
    """Connection of a command to the cluster or to a CIB file. The prompt shows `name`: `live`, or the file's name."""

    name: str
    live: bool
    read_only: bool
    """True during a preview, when nothing may be changed."""

    def query_cib(self) -> etree._Element:
        """Return the whole CIB as a copy that the caller may change."""

    def apply(self, operation: str, **parameters: Any) -> str:
        """Apply one operation (with the parameters of `cib.apply`), and return the new version.

        Raise ApiError if it is refused.
        """

    def call(self, method: str, /, **parameters: Any) -> Any:
        """Call any other method of the API."""

    @property
    def target(self) -> Target:
        """Target that the functions of `crm.admin.verbs` work on."""

    def subscribe(self, method: str, **parameters: Any) -> Iterator[Any]:
        """Yield the events of a subscription."""

    def close(self) -> None:
        """Close the connection, if there is one. The next call opens a new one."""


class LiveSession:
    """Session with this node's cluster. Connects at the first call."""

    name = "live"
    live = True

    def __init__(self, run_dir: str | None = None) -> None:
        self.read_only = False
        self.remote = False
        """Whether the cluster is reached from a machine that is no node."""
        self.unsaved = False
        """Whether a change took effect that not every node could write to its disk."""
        self._client = Cluster(run_dir, warn=self._warn, goes_on=True)
        self._run_dir = run_dir

    @property
    def target(self) -> Target:
        return self

    def query_cib(self) -> etree._Element:
        return xml.parse(self.call("cib.query")["xml"])

    def apply(self, operation: str, **parameters: Any) -> str:
        return str(self.call("cib.apply", operation=operation, client="crm", **parameters)["version"])

    def call(self, method: str, /, **parameters: Any) -> Any:
        if self.read_only and method not in READING:
            raise only_reading()
        if method in _PATIENT:
            return self.call_patiently(method, **parameters)
        try:
            return self._client.call(method, **parameters)
        except ApiError as error:
            raise explain(error, self._client.path) from None

    def _warn(self, item: dict[str, str]) -> None:
        print(f"WARNING: {item['message']}", file=sys.stderr)
        self.unsaved = self.unsaved or item["code"] == errors.UNSAVED

    def overview(self) -> StatusAnswer:
        """Return the API's `status`. If this node is the only member, `own_network` has the problem of its network."""
        about = StatusAnswer.ask(self)
        alone = len(about.members) == 1 < len(about.nodes)
        if alone and not self.remote and not about.restricted:
            # The status is most needed when something does not answer.
            with suppress(ApiError):
                return about.changed(own_network=own_network.look(self.call("messaging.query", name="links")["links"]))
        return about

    def subscribe(self, method: str, **parameters: Any) -> Iterator[Any]:
        # A subscription occupies its connection, so it gets its own.
        client = Client(self._run_dir)
        try:
            yield from client.subscribe(method, **parameters)
        except ApiError as error:
            raise explain(error, client.path) from None
        finally:
            client.close()

    def call_patiently(self, method: str, **parameters: Any) -> Any:
        """Call a method that may take long, without a time limit, on a connection of its own."""
        if self.read_only and method not in READING:
            raise only_reading()
        with Client(self._run_dir, timeout_s=None) as client:
            try:
                return client.call(method, **parameters)
            except ApiError as error:
                raise explain(error, client.path) from None

    def close(self) -> None:
        self._client.close()


def explain(error: ApiError, path: str) -> ApiError:
    """Return the error with advice, if the user can do something about it."""
    if not (reason := error.details.get("connect_error")):
        return error
    if _is_unconfigured(path):
        return ApiError(error.code, _FIRST_STEPS.format(socket=path), error.items)
    hint = (
        f"the Vigil daemon of this node does not answer on {path} ({reason})\n"
        "  start it:        systemctl start vigild     (or: vigild --config /etc/vigil/vigil.toml)\n"
        "  another node's:  crm --run-dir DIR ...      (or set VIGIL_RUN_DIR)\n"
        f"  without daemon:  crm --cib FILE ...         (or set {CIB_FILE})"
    )
    return ApiError(error.code, hint, error.items)


def first_steps(run_dir: str | None) -> str:
    """Return the advice for a machine that is in no cluster yet; "" on any other."""
    socket = socket_path(run_dir)
    return _FIRST_STEPS.format(socket=socket) if _is_unconfigured(socket) else ""


def _is_unconfigured(socket: str) -> bool:
    """Return whether the user asks for this machine's own daemon, and the machine was never set up."""
    if Path(socket).parent != Path(os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR):
        return False
    config = Path(os.environ.get("VIGIL_CONFIG") or "/etc/vigil/vigil.toml")
    # A remote node has only a certificate. A daemon with `--config` leaves its settings in the run folder.
    traces = (config, config.parent / "remote.pem", Path(socket), Path(socket).with_name("resolved.json"))
    try:
        return not any(each.exists() for each in traces)
    except OSError:  # The user may not look into the folder.
        return False


class _ReadOnly:
    """Target that passes on only the methods that change nothing."""

    def __init__(self, target: Target) -> None:
        self._target = target

    def call(self, method: str, /, **parameters: Any) -> Any:
        if method not in READING:
            raise only_reading()
        return self._target.call(method, **parameters)

    def close(self) -> None:
        self._target.close()


class FileSession:
    """Session with a CIB in a file.

    Each change replaces the whole file at once, so a reader sees the old file or the new one.
    """

    live = False

    def __init__(self, path: str | Path, name: str = "") -> None:
        self.read_only = False
        self.path = Path(path)
        self.name = name or self.path.stem
        self._client = FileTarget(str(path), check=False, user=acting_user())

    @property
    def target(self) -> Target:
        return _ReadOnly(self._client) if self.read_only else self._client

    def query_cib(self) -> etree._Element:
        return xml.parse(self._ask("cib.query")["xml"])

    def apply(self, operation: str, **parameters: Any) -> str:
        if self.read_only:
            raise only_reading()
        return str(self._ask("cib.apply", operation=operation, **parameters)["version"])

    def _ask(self, method: str, **parameters: Any) -> Any:
        try:
            return self._client.call(method, **parameters)
        except VerbError as error:
            raise ShellError(error.message) from None

    def call(self, method: str, /, **parameters: Any) -> Any:
        raise ShellError(
            f"this needs a running cluster, and {self.path} is only a file (unset {CIB_FILE}, or leave out --cib)"
        )

    def subscribe(self, method: str, **parameters: Any) -> Iterator[Any]:
        return iter([self.call(method, **parameters)])

    def close(self) -> None:
        """Do nothing, because no file is kept open."""


def shadow_session(name: str) -> FileSession:
    """Return the session of a shadow. Raise ShellError if there is no shadow with that name."""
    path = shadow_path(name)
    if not path.is_file():
        raise ShellError(f"there is no shadow {name!r}; crm cib list prints them, crm cib new {name} makes one")
    return FileSession(path, name)


def shadow_path(name: str) -> Path:
    try:
        return Path(shadows.path_of(name))
    except ValueError as error:
        raise ShellError(str(error)) from None


def open_session(
    cib_file: str | None = None, run_dir: str | None = None, environment: Mapping[str, str] = os.environ
) -> Session:
    """Return the session to use: the given file or shadow, else the shadow in `CIB_shadow`, else the file in
    `CIB_file`, else the live cluster."""
    if cib_file == shadows.LIVE and not Path(cib_file).exists():
        return LiveSession(run_dir)
    if cib_file and "/" not in cib_file and not Path(cib_file).exists():
        return _named(cib_file)
    shadow = environment.get(shadows.ENV_SHADOW)
    if shadow and not cib_file:
        return shadow_session(shadow)
    path = cib_file or environment.get(CIB_FILE)
    return FileSession(path) if path else LiveSession(run_dir)


def _named(name: str) -> FileSession:
    """Return the shadow of `crm -c NAME`, when there is no file with that name.

    Raise ShellError if there is no such shadow.
    """
    if name in shadows.names():
        return shadow_session(name)
    raise ShellError(f"there is neither a shadow nor a file {name!r}; crm cib list prints the shadows")
