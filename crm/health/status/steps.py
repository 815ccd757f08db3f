"""Steps that several findings and `crm why` have in common."""

import re
from typing import Final

from crm.admin.commands.resources import Cleanup
from crm.health.remedy import Step
from crm.health.row import LOG as LOG

CHECK_FENCING: Final = Step("The devices, and what is wrong", "crm fencing check")
ADD_FENCE_DEVICE: Final = "crm fencing setup"
"""Only the owner of the machines knows the agent and its parameters."""
LATER: Final = re.compile(r",? then: crm resource cleanup \S+$")
"""Clean-up command at the end of an agent's hint."""


def why(resource: str) -> Step:
    """Return the step that explains the state of a resource."""
    return Step("The cause, and what helps", f"crm why {resource}")


def decide_again(resource: str) -> Step:
    """Return what to do if the cluster does not start a resource that it can start."""
    refresh = Cleanup(resource, refresh=True)
    return Step("let the cluster decide again", refresh, condition="If it does not start within a minute")


def look_if_it_lasts(node: str) -> Step:
    return Step(f"look on {node}", LOG, condition="If that lasts", node=node)


def without_cleanup(hint: str) -> str:
    """Return a hint about a failure without the clean-up at its end, for a caller that shows it as a separate step."""
    return hint if isinstance(hint, Step) else LATER.sub("", hint)
