"""ocf:vigil:DLM: the daemon of the kernel's lock manager.

It also stands in for `ocf:pacemaker:controld` (`agents.runner.paths.STAND_INS`), so it has the same parameters.

The daemon is never killed. Its lockspaces would stay in the kernel, and only a reboot removes them. A node in that
state reports a failure and cannot stop, so the cluster fences it.

The daemon looks for `dlm_stonith` in the PATH that it inherits, and finds Vigil's (`crm.daemon.base.commands`).
"""

import json
import os
import shlex
import signal
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import ClassVar, Final

from agents.common.linux import dlm, presence
from agents.common.process.waiting import poll
from agents.sdk import Agent, AgentFailure, Daemon, Misconfigured, State, parameter
from agents.sdk.agent import cluster_tool
from agents.sdk.daemon import LOOK_S, TERM_SHARE

CONFIGFS: Final = Path("/sys/kernel/config")


class DLM(Agent):
    """The lock manager for GFS2 and shared volume groups.

    Runs dlm_controld. Use it in a clone, before lvmlockd and the file systems. It needs Vigil on corosync, and fencing.
    """

    args: str = parameter("Options of the daemon. With -s 0 it leaves unseen nodes to the cluster", default="-s 0")
    daemon: str = parameter("The program", default=dlm.DAEMON)
    allow_stonith_disabled: bool = parameter(
        "Start although fencing is disabled. All locks then hang after the loss of a node", default=False
    )

    programs = ("{daemon}", "dlm_tool")
    timeouts: ClassVar[Mapping[str, int]] = {"start": 90, "stop": 100, "monitor": 20}
    interval = 30

    def start(self) -> None:
        if self.monitor() is not State.STOPPED:
            return
        try:
            options = shlex.split(self.args)
        except ValueError as error:
            raise Misconfigured(f"args: {error}") from None
        # Debian starts a corosync with one node. With that, each node would grant all locks to itself.
        if _has_own_messaging():
            raise Misconfigured('DLM needs corosync: set messaging = "corosync" in vigil.toml')
        if not self.allow_stonith_disabled and self._lacks_fencing():
            raise Misconfigured("DLM needs fencing: set the property fencing-enabled=true")
        if not presence.exists(dlm.LOCKSPACES):
            self.run("modprobe", "dlm")
        if not CONFIGFS.is_mount():
            self.run("mount", "-t", "configfs", "none", CONFIGFS, check=False)  # systemd may be faster
        Daemon(self).start([self.daemon, "--foreground", *options])

    def stop(self) -> None:
        for _ in poll(self.timeout_s * TERM_SHARE, LOOK_S):
            if (pid := dlm.daemon_pid()) is None:
                break
            # The daemon ignores the signal until it has left its last lockspace.
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        if used := dlm.lockspaces():
            raise AgentFailure(f"the kernel still uses these lockspaces: {', '.join(used)}")
        if pid is None:
            Daemon(self).stop()

    def monitor(self) -> State:
        if dlm.daemon_pid() is None:
            if used := dlm.lockspaces():
                raise AgentFailure(f"{dlm.DAEMON} has left lockspaces behind ({', '.join(used)}): reboot this node")
            return State.STOPPED
        if not dlm.has_joined(self.run(*dlm.STATUS)):
            raise AgentFailure(f"{dlm.DAEMON} has not joined the other nodes")
        if dlm.is_stuck_after_merge(self.run(*dlm.DETAILS)):
            raise AgentFailure("the cluster was split, and DLM cannot merge its parts: one has to be fenced")
        return State.RUNNING

    def _lacks_fencing(self) -> bool:
        return 'stonith-enabled="false"' in self.run(cluster_tool("crm_mon"), "--output-as=xml", check=False)


def _has_own_messaging() -> bool:
    """Return whether this node's Vigil runs without corosync. By hand, without a daemon, the result is False."""
    try:
        resolved = json.loads(Path(os.environ["VIGIL_RUN_DIR"], "resolved.json").read_bytes())
    except KeyError, OSError:
        return False
    return bool(resolved["cluster"].get("messaging") != "corosync")
