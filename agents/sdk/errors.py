"""Defines the exceptions with which an agent reports a failure. The text becomes the exit reason.

AgentFailure        1: the action failed; the cluster tries again, here or elsewhere
NotPermitted      4: a permission is missing on this node
NotInstalled      5: a program or a file is missing on this node
Misconfigured     6: a parameter is wrong on every node
"""

from __future__ import annotations

import os
import sys


class AgentFailure(Exception):
    code = 1


class NotPermitted(AgentFailure):
    code = 4


class NotInstalled(AgentFailure):
    code = 5


class Misconfigured(AgentFailure):
    code = 6


def say_reason(reason: str) -> None:
    """Give the cluster the exit reason, which its status shows."""
    prefix = os.environ.get("OCF_EXIT_REASON_PREFIX", "ocf-exit-reason:")
    sys.stderr.write(prefix + " ".join(reason.split()) + "\n")
