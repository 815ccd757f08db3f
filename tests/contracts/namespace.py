"""A separate network for contracts with the kernel: two interfaces, d0 and d1, at the ends of one cable."""

import json
import subprocess
import sys
from pathlib import Path
from types import TracebackType
from typing import Any, Self

OPERATE = Path(__file__).with_name("operate.py")


class Namespace:
    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __enter__(self) -> Self:
        # `cat` ends with its standard input, and the namespaces with it.
        words = ["unshare", "--net", "--mount", "sh", "-c", "echo ready; exec cat"]
        self._process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._process.stdout is not None and self._process.stdout.readline() == b"ready\n"
        self.run("ip link add d0 type veth peer name d1; ip link set lo up; ip link set d0 up; ip link set d1 up")
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._process.communicate()

    def enter(self) -> list[str]:
        """Return the prefix that runs a command in this network."""
        return ["nsenter", "--target", str(self._process.pid), "--net", "--mount"]

    def run(self, script: str, *, check: bool = True) -> str:
        """Run a shell script in this network and return its output."""
        done = subprocess.run([*self.enter(), "sh", "-c", script], capture_output=True, text=True, check=False)
        assert not check or done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
        return done.stdout

    def operate(self, action: str, agent: str = "ocf:vigil:IPaddr", **parameters: str) -> dict[str, Any]:
        """Run an agent's operation in this network."""
        done = subprocess.run(
            [*self.enter(), sys.executable, str(OPERATE), str(self._folder)],
            input=json.dumps([(agent, action, parameters)]),
            capture_output=True,
            text=True,
            check=True,
        )
        found: dict[str, Any] = json.loads(done.stdout)
        return found
