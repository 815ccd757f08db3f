"""The agent ocf:vigil:Process: runs any command as a service."""

import os
import re
import signal
import subprocess
from pathlib import Path

from agents.common.linux import presence
from agents.common.process import programs
from agents.sdk import Agent, AgentFailure, Daemon, Misconfigured, NotInstalled, State, parameter
from agents.sdk.parameters import Seconds

_PATH = re.compile(r"/[\w./+-]+")
"""Program given by its path, without characters that the shell would change."""


class Process(Agent):
    """Runs any command that stays in the foreground, and watches it.

    The command is given to the shell, so it may have quotes and variables. When it ends, the monitor runs at once,
    and the cluster starts it again, here or elsewhere. With `check`, a second command says whether it really works.
    """

    command: str = parameter("The command, as one would type it. It must not put itself into the background")
    check: str = parameter(
        "A command that ends with 0 while the service works. Without it, the process has to be there", default=""
    )
    check_timeout: Seconds = parameter("How long the check may take", default=Seconds(10))
    directory: Path = parameter("The folder that it is started in", default=Path("/"))
    user: str = parameter("Who it runs as. Without it, root", default="")
    output: str = parameter("A file that its output is appended to. Without it, the output is thrown away", default="")
    environment: str = parameter("A file with lines NAME=VALUE for its environment", default="")
    stop_signal: str = parameter("The signal that asks it to end. SIGKILL follows when it does not", default="TERM")

    def validate(self) -> None:
        if f"SIG{self.stop_signal.removeprefix('SIG')}" not in signal.Signals.__members__:
            raise Misconfigured(f"stop_signal is {self.stop_signal!r}, expected a signal such as TERM or INT")
        # The folder may be on shared storage. "Not installed" from a probe would ban the service from the spare node.
        if self.ocf_action not in ("monitor", "status") and not presence.is_dir(self.directory):
            raise NotInstalled(f"there is no folder {self.directory}")
        program = self.command.split()[0] if self.command.strip() else ""
        if _PATH.fullmatch(program) and not os.access(program, os.X_OK):
            raise NotInstalled(f"the program {program} is not installed, or not executable")

    def start(self) -> None:
        # The shell replaces itself with the command. So signals reach the command, and the process id is its own.
        words = ["/bin/sh", "-c", f"exec {self.command}" if _is_simple(self.command) else self.command]
        settings = {"user": self.user or None, "directory": self.directory, "output": self.output or None}
        Daemon(self).start(words, environment=self._variables(), **settings)  # type: ignore[arg-type]

    def check_begun(self) -> None:
        try:
            super().check_begun()
        except AgentFailure as failure:
            more = "" if self.output else "; output=FILE keeps what it says"
            raise AgentFailure(f"{str(failure).replace('/bin/sh', self.command, 1)}{more}") from None

    def stop(self) -> None:
        Daemon(self).stop(signal.Signals[f"SIG{self.stop_signal.removeprefix('SIG')}"])

    def monitor(self) -> State:
        state = Daemon(self).state()
        if state is not State.RUNNING or not self.check:
            return state
        try:
            ended = programs.run(
                # As an argument, the check would be found by its own `pgrep -f`.
                ["/bin/sh", "-c", 'eval "$VIGIL_COMMAND"'],
                limit_s=self.check_timeout,
                cwd=self.directory,
                variables={**self._variables(), "VIGIL_COMMAND": self.check},
            )
        except subprocess.TimeoutExpired:
            raise AgentFailure(f"the check did not end within {self.check_timeout:g} s") from None
        if ended.returncode != 0:
            said = (ended.stderr or ended.stdout).strip().splitlines()
            raise AgentFailure(f"the check failed: {said[-1] if said else f'exit code {ended.returncode}'}")
        return state

    def _variables(self) -> dict[str, str]:
        if not self.environment:
            return {}
        try:
            lines = Path(self.environment).read_text(encoding="utf-8-sig").splitlines()
        except OSError as error:
            raise NotInstalled(f"{self.environment}: {error.strerror}") from None
        pairs = (line.strip().removeprefix("export ").partition("=") for line in lines)
        return {
            name.strip(): value.strip().strip("\"'")
            for name, equals, value in pairs
            if equals and not name.startswith("#")
        }


def _is_simple(command: str) -> bool:
    """Return whether the text is one command. For several commands or a pipe, the shell has to stay."""
    return not any(sign in command for sign in (";", "&", "|", "\n", "(", "{")) and not command.startswith("exec ")
