"""The OCF actions. `promote`, `demote` and `monitor` only ask the keeper, so they import little.

`agents/common/shell/keeper.sh` does these three without Python, as long as the verdict is good.

`stop` does not rely on the keeper, because a failed stop costs the node.
"""

import fcntl
import os
import select
import signal
import socket
import sys
import termios
import time
from collections.abc import Collection, Mapping
from contextlib import chdir, suppress
from typing import TYPE_CHECKING, ClassVar, Final, Protocol

from agents.common.code_root import CODE_ROOT
from agents.common.formats import monitor_result
from agents.common.linux import presence
from agents.common.process.waiting import poll
from agents.keeper.parameters import CommonParameters
from agents.sdk import AgentFailure, Daemon, NotInstalled, State
lazy from agents.keeper.cluster import Cluster
lazy from agents.keeper.facts import Report

if TYPE_CHECKING:
    from agents.keeper.account import Account
    from agents.keeper.files import Notebook

SHARE: Final = 0.8
"""Part of an action's timeout that the keeper or the server may use."""
LOOK_S: Final = 0.02
ATTEMPTS: Final = 3
"""Number of new keepers that may be killed in a row. A failure would restart a server that may be healthy."""
_KEEPER: Final = "import sys; sys.path.insert(0, sys.argv[1]); from {} import main; main()"
_OUTSIDE: Final = "{} was started outside the cluster. Stop it, and disable its start at boot"


class Runner(Protocol):
    """What the actions need of a server."""

    account: Account

    @property
    def folder(self) -> Notebook: ...

    def processes(self) -> Collection[int]: ...

    def stop(self, within_s: float, /) -> None: ...


class Actions(CommonParameters):
    keeper_module: ClassVar[str]
    python_options: ClassVar[tuple[str, ...]] = ("-I", "-S")

    timeouts: ClassVar[Mapping[str, int]] = {
        "start": 60,
        "stop": 120,
        "promote": 300,
        "demote": 120,
        "monitor": 30,
        "reload-agent": 60,
    }
    interval = 1

    def validate(self) -> None:
        if self.ocf_action != "validate-all":
            return
        self.check_values()
        if os.environ.get("OCF_CHECK_LEVEL") == "10":
            self._check_node()
            self._check_first_start()

    def start(self) -> None:
        self.check_values()
        self._check_node()
        self.stop()
        _state(self._new_keeper())

    def stop(self) -> None:
        Daemon(self).stop(signal.SIGKILL)
        for name in ("verdict", "password"):
            self.file(name).unlink(missing_ok=True)
        server = self._server()
        with server.account.acting():
            server.stop(self.timeout_s * SHARE * SHARE)
        self._report_rest(server)

    def reload(self) -> None:
        """Give the new parameters to a new keeper. The server runs on."""
        self.check_values()
        _state(self._new_keeper())

    def promote(self) -> None:
        self._ask("promote")

    def demote(self) -> None:
        if not presence.exists(Daemon(self).path):
            self.start()
        else:
            self._ask("demote")

    def monitor(self) -> State:
        keeper = Daemon(self)
        if presence.exists(keeper.path):
            if found := monitor_result.read(self.file("verdict"), keeper.pid):
                if self.ocf_action == "monitor" and self._has_new_password():
                    self.log("the password has changed, and goes to a new keeper")
                    found = self._new_keeper()
                return _state(found)
            if self.ocf_action == "stop":
                return State.FAILED
            self.log("the keeper has ended or hangs, and is started again", "WARNING")
            return _state(self._new_keeper())
        try:
            server = self._server()
        except NotInstalled:
            return State.STOPPED
        with server.account.acting():
            if server.processes():
                raise AgentFailure(_OUTSIDE.format(self.product))
        if self.ocf_action == "monitor":
            self._report_rest(server)
        return State.STOPPED

    def _server(self) -> Runner:
        raise NotImplementedError

    def _check_node(self) -> None:
        """Raise NotInstalled if this node cannot run the database."""
        raise NotImplementedError

    def _check_data(self) -> None:
        """Raise NotInstalled if there is no database to adopt."""
        raise NotImplementedError

    def _has_new_password(self) -> bool:
        """Return whether the secret has changed. The cluster cannot know that."""
        known = self.file("password")
        usable = bool(self.password) and self.password.isascii() and self.password.isprintable()
        return usable and presence.exists(known) and known.read_text(encoding="utf-8") != f"{self.password}\n"

    def _new_keeper(self) -> monitor_result.MonitorResult:
        """Start a keeper, and return its first verdict. Replace one that is killed before that, as when it hangs."""
        deadline = time.monotonic() + self.timeout_s * SHARE
        for _ in range(ATTEMPTS):
            if found := self._first_verdict(self._start_keeper(), deadline):
                return found
            self.log("the new keeper has hung or was killed before its first answer", "WARNING")
        raise AgentFailure(f"{ATTEMPTS} new keepers in a row have hung or were killed (see {self.log_path})")

    def _start_keeper(self) -> int:
        keeper = Daemon(self)
        keeper.stop(signal.SIGKILL)
        self.begun.clear()  # The end of an earlier keeper is no failure of this one.
        self.file("verdict").unlink(missing_ok=True)
        self.file("password").parent.mkdir(parents=True, exist_ok=True)
        self.file("password").touch(0o600)
        self.file("password").write_text(f"{self.password}\n", encoding="utf-8")
        code = _KEEPER.format(self.keeper_module)
        command = (sys.executable, *self.python_options, "-c", code, CODE_ROOT, self.instance)
        return keeper.start(command, output=self.file("errors"))

    def _first_verdict(self, pid: int, deadline: float) -> monitor_result.MonitorResult | None:
        """Return None if the keeper is killed first."""
        for _ in poll(deadline - time.monotonic(), LOOK_S):
            if found := monitor_result.read(self.file("verdict"), pid):
                return found
            try:
                self.check_begun()
            except AgentFailure:
                if any(process.returncode == -signal.SIGKILL for _, process, _ in self.begun):
                    return None
                raise
        raise AgentFailure(f"the keeper has not answered (see {self.log_path})")

    def _ask(self, action: str) -> None:
        request = f"{action} {time.monotonic() + self.timeout_s * SHARE}"
        try:
            while (answer := self._answer(request)) is None:
                self.log("the keeper has ended or hangs, and is started again", "WARNING")
                self._new_keeper()
        except OSError as error:
            raise AgentFailure(f"cannot {action}: the keeper does not run ({error.strerror})") from None
        if answer != "\n":
            raise AgentFailure(answer or f"the keeper has ended during the {action}")
        self.monitor()  # It raises a failure at once. The SDK would wait for it to pass.

    def _answer(self, request: str) -> str | None:
        """Return None if another keeper has to take the request, because this one has not read it and never will."""
        try:
            return self._exchange(request)
        except ConnectionError:  # Linux resets the connection only if the request is unread.
            if self.ocf_action == "stop" or not presence.exists(Daemon(self).path):
                raise
            return None

    def _exchange(self, request: str) -> str | None:
        """Return None if the keeper lets its verdict expire without reading the request. One that has read it works."""
        path = self.file("socket")
        with socket.socket(socket.AF_UNIX) as keeper:
            with chdir(path.parent):
                keeper.connect(path.name)
            keeper.sendall(request.encode())
            while not select.select([keeper], [], [], 1)[0]:
                if not monitor_result.of_living(self.file("verdict")) and any(
                    fcntl.ioctl(keeper, termios.TIOCOUTQ, bytes(4))
                ):
                    return None
            return keeper.recv(4096).decode(errors="replace")

    def _report_rest(self, server: Runner) -> None:
        """Tell the others what this node knows, although it does not run the database."""
        with server.account.acting(), suppress(AgentFailure, OSError):
            cluster, notes = Cluster(self), server.folder.notes
            view = cluster.view()
            cluster.publish(view, Report(notes.record, notes.floor, view.reports.get(self.node, Report()).informed))

    def _check_first_start(self) -> None:
        server = self._server()
        if presence.exists(Daemon(self).path):
            return
        with server.account.acting():
            if server.processes():
                raise NotInstalled(_OUTSIDE.format(self.product))
            if self.node == self.first_primary and not server.folder.notes.record:
                self._check_data()


def _state(found: monitor_result.MonitorResult) -> State:
    """Return a good state. Raise AgentFailure with the code and the reason of any other."""
    if not found.reason:
        return State(found.code)
    failure = AgentFailure(found.reason)
    failure.code = found.code
    raise failure
