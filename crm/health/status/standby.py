"""Tells a standby that a person has set from one that a failure has caused (`on-fail=standby`).

`crm node online` ends only the first kind. The second kind ends with a clean-up of the failed resource.
"""

from typing import Final

from crm.admin.commands.command import Command
from crm.admin.commands.nodes import Online
from crm.admin.commands.resources import Cleanup
from crm.policy.model import Node
from crm.policy.values import truthy

AFTER_A_FAILURE: Final = "after a failure"
"""The note in the status of a node that is in standby only because of a failure."""


def is_after_a_failure(node: Node) -> bool:
    """Return whether a node is in standby only because of a failure."""
    return node.standby_on_fail and not truthy(node.attributes.get("standby"))


def command_to_end(node: Node) -> Command[object]:
    """Return the command that ends the standby of a node."""
    if is_after_a_failure(node):
        return Cleanup(node.standby_cause, node.name)
    return Online((node.name,))
