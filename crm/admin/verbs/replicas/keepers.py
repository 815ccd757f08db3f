"""Replace a keeper that has run on through an upgrade of this node.

Theory of operation. The keeper is ended, and the next monitor starts a new one, as after a crash of it. So the new one
is a child of the cluster, not of a login. Without a monitor, the server would be left without a keeper.
"""

import os
import signal
from pathlib import Path

from agents.common.ipc import errors
from agents.sdk.daemon import running_pid
from crm.admin.verbs import unmanaged, version_gate
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, state_in
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer


def older_here(target: Target) -> tuple[str, list[str]]:
    """Return this node, and the resources whose keepers are older than it."""
    status = StatusAnswer.ask(target)
    older = version_gate.VersionGate.of(status).older_keepers
    return status.node, [resource for resource, nodes in older.items() if status.node in nodes]


def renew(target: Target, resource: str, node: str, rsctmp: Path, limit_s: float) -> None:
    """Replace one keeper, and wait for the new one. Raise VerbError. `rsctmp`: the folder of the agents' pid files."""
    cib = read(target)
    if reason := unmanaged.reason(cib, resource, node):
        raise VerbError(NOT_SO, f"{reason}: the cluster would not start a new keeper", subject="resource")
    agent = next(iter(find(state_in(cib), resource).leaves())).type
    try:
        if pid := running_pid(rsctmp / f"{agent}-{resource}.pid"):
            os.kill(pid, signal.SIGKILL)
    except OSError as error:
        raise VerbError(errors.FAILED, f"cannot end the keeper of {resource}: {error.strerror}") from None

    def waiting() -> str:
        return f"{resource} has no new keeper on {node}." if resource in older_here(target)[1] else ""

    if left := catching_up.wait(waiting, limit_s, None):
        raise VerbError(errors.TIMEOUT, f"after {limit_s:g} s: {left} To see why:  crm why {resource}")
