"""Calls virsh and podman. A failure has the program's own reason."""

import json
import re
import subprocess
from typing import Any, Final

from agents.common.process.programs import run
from agents.sdk.errors import AgentFailure, NotInstalled

LOCAL: Final = "qemu:///system"
REMOTE: Final = "qemu+ssh://%n/system?no_tty=1"
"""libvirt on the node `%n`. With no_tty, ssh asks no questions."""
ANSWER_S: Final = 15
"""Time for a call that only asks, or changes a file."""
PROBING_S: Final = 60
"""Time for a call for which libvirt may first have to try all its emulators, as after an upgrade."""
ENDED: Final = ("exited", "stopped", "created", "configured")
"""The states of a container without processes."""


class TooSlow(AgentFailure):
    """A program has not answered in time. That says nothing about what it was asked."""


class Wrecked(AgentFailure):
    """A container has ended, and podman cannot describe it. A power cut soon after a start tears its layer."""


def call(*words: str, limit_s: float = ANSWER_S, text: str = "") -> str:
    """Return the output of a program. Raise AgentFailure."""
    try:
        ended = run(words, text=text, limit_s=limit_s, variables={"LC_ALL": "C.UTF-8"})
    except FileNotFoundError:
        raise NotInstalled(f"the program {words[0]} is not installed") from None
    except subprocess.TimeoutExpired:
        raise TooSlow(f"{words[0]} does not answer within {limit_s:.0f} s") from None
    if ended.returncode != 0:
        raise AgentFailure(reason(ended.stderr or ended.stdout) or f"{words[0]} ended with {ended.returncode}")
    return ended.stdout.strip()


def reason(output: str) -> str:
    """Return the last error in one line. Earlier ones only say what has failed."""
    return " ".join(re.split(r"(?mi)^error: ", output)[-1].split())


def virsh(*words: str, uri: str = LOCAL, limit_s: float = ANSWER_S, text: str = "") -> str:
    return call("virsh", "--quiet", "--connect", uri, *words, limit_s=limit_s, text=text)


def described(kind: str, name: str, limit_s: float = ANSWER_S) -> dict[str, Any]:
    """Return podman's description of a container or an image; {} if there is none. Raise AgentFailure or Wrecked."""
    try:
        found: dict[str, Any] = json.loads(call("podman", kind, "inspect", "--", name, limit_s=limit_s))[0]
    except AgentFailure as failure:
        if re.search(r"no such (container|object|image)|image not known", str(failure)):
            return {}
        if kind == "container" and not isinstance(failure, TooSlow | NotInstalled) and _has_ended(name, limit_s):
            raise Wrecked(str(failure)) from None
        raise
    # podman also takes a name such as "db" for the beginning of another container's id.
    return found if kind != "container" or found["Name"] == name else {}


def _has_ended(name: str, limit_s: float) -> bool:
    """Return whether podman lists a container as ended. The list needs no layers."""
    every = json.loads(call("podman", "ps", "--all", "--format=json", limit_s=limit_s))
    return any(name in each["Names"] and each["State"] in ENDED for each in every)
