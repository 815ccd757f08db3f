"""The agent ocf:vigil:VRRP: runs the speaker of `agents.network.vrrp`."""

import os
import shlex
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.code_root import CODE_ROOT
from agents.common.process import imports
from agents.network.vrrp import settings
from agents.network.vrrp.speaker import Plan, Speaker
from agents.runner.paths import DEFAULT_RUN_DIR
from agents.sdk import Agent, AgentFailure, Daemon, Misconfigured, State, parameter
from agents.sdk.agent import cluster_tool

PROGRAM: Final = "import sys; sys.path.insert(0, {!r}); from agents.network.vrrp.agent import speak; speak()"
SILENT_S: Final = 10
"""Time without a sign of life after which the speaker has failed."""


class VRRP(Agent):
    """Shares addresses with machines that still run keepalived.

    Use it as a clone. It keeps the result of VRRP's election in a node attribute, and advertises while this node has
    the addresses. `crm takeover keepalived` adds it with its location rules, and removes it at the end.
    """

    instances: str = parameter(
        "The virtual routers, with semicolons between them. Each has words such as id=51 nic=eth0 addresses=A,B. "
        "Optional: priority, version, interval_ms, adverts, source, to (the peers), preempt=0, "
        "preempt_delay_ms, pseudo_header=0"
    )
    attribute: str = parameter("The node attribute", default="vrrp", unique=True)
    password: str = parameter("One word for each instance, quoted as in the shell", default="", private=True)
    excluded: str = parameter("Addresses that move too, but are not advertised, with commas", default="")
    sign: str = parameter("Without addresses: the file that exists on the master", default="")
    tracks: str = parameter("Words of the form ATTRIBUTE:VALUE:EFFECT. The effect is fault, or a weight", default="")

    def plan(self) -> Plan:
        texts = self.instances.split(";")
        try:
            passwords = shlex.split(self.password) or [""] * len(texts)
            if len(passwords) != len(texts):
                raise ValueError(f"password: expected {len(texts)} words, one for each instance")
            instances = tuple(dict.fromkeys(map(settings.read_instance, texts, passwords, strict=False)))
            addresses = frozenset(settings.read_addresses(self.excluded)).union(*(each.addresses for each in instances))
            tracks = tuple(map(settings.read_track, self.tracks.split()))
        except ValueError as error:
            raise Misconfigured(str(error)) from None
        if bool(addresses) == bool(self.sign):
            raise Misconfigured("expected either addresses or the parameter sign")
        run_dir = Path(os.environ.get("VIGIL_RUN_DIR") or DEFAULT_RUN_DIR)
        sign = Path(self.sign) if self.sign else None
        return Plan(instances, addresses, sign, tracks, self.attribute, run_dir, self.file("alive"))

    def validate(self) -> None:
        self.plan()

    def start(self) -> None:
        Daemon(self).stop()
        self.file("alive").parent.mkdir(parents=True, exist_ok=True)
        self.file("alive").unlink(missing_ok=True)
        program = PROGRAM.format(str(CODE_ROOT))
        Daemon(self).start([sys.executable, "-I", "-S", "-c", program], output=self.file("log"))

    def stop(self) -> None:
        Daemon(self).stop()
        self.file("alive").unlink(missing_ok=True)
        self.run(cluster_tool("attrd_updater"), "-n", self.attribute, "-D", check=False)

    def monitor(self) -> State:
        state = Daemon(self).state()
        if state is not State.RUNNING:
            return state
        with suppress(OSError, ValueError):
            if time.monotonic() - int(self.file("alive").read_bytes()) < SILENT_S:
                self._pass_on_complaints()
                return state
        raise AgentFailure(f"the speaker hangs, or cannot set the attribute {self.attribute}")

    def _pass_on_complaints(self) -> None:
        with suppress(OSError):
            for line in self.file("log").read_text(encoding="utf-8", errors="replace").splitlines():
                self.log(line, "WARNING")
                os.truncate(self.file("log"), 0)


def speak() -> None:
    """Run the speaker. It has the agent's environment, so the password is in no command line."""
    imports.load_all()
    Speaker(VRRP().plan()).run()
