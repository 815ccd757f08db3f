"""The agent ocf:vigil:Backup. None of its actions touches the repository or the data, so none can hang on them."""

import signal
import sys
import time
from contextlib import suppress
from typing import Final

from agents.backup import repository, retention
from agents.common.ipc.client import Client
from agents.common.ipc.errors import ApiError
from agents.common.linux import presence
from agents.sdk import Agent, AgentFailure, Daemon, Misconfigured, State, parameter
from agents.sdk.parameters import Seconds

EVERY_S, PROOF_EVERY_S, LEAST_S = 3600, 24 * 3600, 60
SCRATCH: Final = "/var/lib/vigil-backup"
ROUNDS: Final = ("saving", "proving", "restoring")
"""Each has a process of its own, so that a long proof delays no backup and no restore."""
ROUND_MODULE: Final = "crm.workflows.backup.rounds"
ASK_S: Final = 3.0


class Backup(Agent):
    """Backs up the whole site with restic, and proves the backups by restoring them.

    crm backup setup writes this resource. Its monitor begins the work that is due. The node with the current copy of a
    service does that work.
    """

    interval = 30
    repository: str = parameter("The repository, such as s3:https://storage.example.org/site", reloadable=True)
    site: str = parameter("The mark of this site's backups. No other site may have it", reloadable=True)
    password: str = parameter("The repository's password", default="", private=True, reloadable=True)
    access_key: str = parameter("The id of the key for S3", default="", private=True, reloadable=True)
    secret_key: str = parameter("The secret of that key", default="", private=True, reloadable=True)
    region: str = parameter("The region for S3, if the server needs one", default="", reloadable=True)
    every: Seconds = parameter("Time between two backups", default=EVERY_S, least=LEAST_S, reloadable=True)
    prove_every: Seconds = parameter("Time between two proofs", default=PROOF_EVERY_S, least=LEAST_S, reloadable=True)
    keep: str = parameter("How many older backups stay", default=retention.DEFAULT, reloadable=True)
    scratch: str = parameter("The folder for copies and proofs, on each node", default=SCRATCH, reloadable=True)

    def validate(self) -> None:
        try:
            repository.check_place(self.repository)
            retention.parse(self.keep)
        except ValueError as error:
            raise Misconfigured(str(error)) from None
        if not self.scratch.startswith("/"):
            raise Misconfigured(f"scratch is {self.scratch!r}; expected a whole path, such as {SCRATCH}")

    def start(self) -> None:
        self.file("started").parent.mkdir(parents=True, exist_ok=True)
        self.file("started").touch()

    def stop(self) -> None:
        for each in ROUNDS:
            Daemon(self, each).stop(signal.SIGKILL)
            self.file(f"{each}.rest").unlink(missing_ok=True)
        self.file("started").unlink(missing_ok=True)

    def reload(self) -> None:
        """Do nothing, because each round reads the configuration."""

    def monitor(self) -> State:
        if not presence.exists(self.file("started")):
            return State.STOPPED
        if self.ocf_action == "monitor":
            # The age of the last backup tells if this keeps failing. A restart of the resource would not help.
            with suppress(ApiError, AgentFailure, OSError):
                self._begin_rounds()
        return State.RUNNING

    def _begin_rounds(self) -> None:
        with Client(timeout_s=ASK_S) as client:
            version = str(client.call("cib.query", scope="nodes")["version"]).rpartition(".")[0]
        for each in ROUNDS:
            if Daemon(self, each).pid is None and not self._rests(each, version):
                self._pass_on(each)
                command = sys.executable, "-P", "-m", ROUND_MODULE, each, self.file(f"{each}.rest")
                Daemon(self, each).start(command, output=self.file(f"{each}.log"))
        self.begun.clear()  # A round may end at once.

    def _rests(self, name: str, version: str) -> bool:
        """Return whether the last round has found nothing due before a later time, in this configuration."""
        with suppress(FileNotFoundError, ValueError):
            seen, until_s = self.file(f"{name}.rest").read_text(encoding="ascii").split()
            return seen == version and time.monotonic() < float(until_s)
        return False

    def _pass_on(self, name: str) -> None:
        with suppress(FileNotFoundError):
            for line in self.file(f"{name}.log").read_text(encoding="utf-8", errors="replace").splitlines():
                self.log(line, "WARNING")
            self.file(f"{name}.log").unlink()
