"""Prepares the container of a bundle so that members can reach the resource inside.

The container gets a certificate, and `vigil-remote` as its first process.

Theory of operation. The policy engine describes containers as Pacemaker does, since the digests depend on the text: the
container would mount Pacemaker's key and run Pacemaker's daemon. This module replaces both just before the agent starts
the container. Each start gets a new certificate, named after the node that the container provides. Only members can
issue certificates: a remote machine asks the member that ordered the start. A `run-command` of the administrator stays
as it is; its program has to start `vigil-remote` in the end.
"""

import os
import re
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.types import AgentId, Operation, OperationResult
from crm.cib.connections import CONTAINER_COMMAND, CONTAINER_KEY

ENGINES: Final = frozenset(("docker", "podman"))
CERTIFICATE: Final = "/etc/vigil/remote.pem"
"""Path where `vigil-remote` looks for its certificate."""
_MOUNT: Final = f" -v {CONTAINER_KEY}:{CONTAINER_KEY}"
_PORT: Final = re.compile(r" -e PCMK_remote_port=(\d+)")


def has_node(operation: Operation) -> bool:
    """Return whether this operation starts a bundle's container with a resource inside, which members have to reach."""
    agent = operation.agent
    if operation.action != "start" or agent.provider != "heartbeat" or agent.type not in ENGINES:
        return False
    return f"-{agent.type}-" in operation.resource and _MOUNT in operation.parameters.get("run_opts", "")


def keep(run_dir: Path, container: str, certificate: str) -> Path:
    """Write the certificate to the file that the container mounts while it runs, and return the path.

    Other users can never read the file.
    """
    path = run_dir / "containers" / f"{container}.pem"
    path.parent.mkdir(mode=0o700, exist_ok=True)
    path.unlink(missing_ok=True)
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="ascii") as file:
        file.write(certificate)
    return path


def furnished(operation: Operation, certificate: Path) -> Operation:
    """Return the operation with the certificate mounted, and with a first process that listens on the port that members
    use.
    """
    options = operation.parameters["run_opts"]
    parameters = {**operation.parameters, "run_opts": options.replace(_MOUNT, f" -v {certificate}:{CERTIFICATE}:ro")}
    if parameters.get("run_cmd") == CONTAINER_COMMAND:
        port = _PORT.search(options)
        parameters["run_cmd"] = f"vigil-remote --port {port[1]}" if port else "vigil-remote"
    return replace(operation, parameters=parameters)


def second_stop(operation: Operation, result: OperationResult) -> Operation | None:
    """Return the stop that has to follow one of `ocf:heartbeat:podman` which may have left its container running.

    That agent takes a container for stopped if `monitor_cmd` fails in it, as in an image without /bin/true.
    """
    if (str(operation.agent), operation.action) != ("ocf:heartbeat:podman", "stop") or not result.ok:
        return None
    if "monitor cmd failed" not in result.stderr + result.exit_reason:
        return None
    name = operation.parameters.get("name") or operation.resource.replace(":", "-")
    parameters = {"name": name, "image": operation.parameters.get("image", "")}
    return replace(operation, agent=AgentId("ocf", "vigil", "Container"), parameters=parameters)
