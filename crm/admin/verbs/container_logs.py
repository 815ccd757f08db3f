"""Asks a node for the end of the log of each container of a Compose project."""

from collections.abc import Iterable
from typing import Final

from agents.common.ipc.errors import ApiError
from agents.services.compose.facts import LOG_MARK
lazy from crm.admin.verbs.target import Target

LINES: Final = 3


def read(target: Target, service: str, node: str, containers: Iterable[str]) -> dict[str, tuple[str, ...]]:
    """Return the last lines of each container, or a line that says why they cannot be had."""
    try:
        lines: list[str] = target.call("resource.journal", node=node, resource=service, limit=LINES)["lines"]
    except ApiError as error:
        return dict.fromkeys(containers, (f"The log cannot be read: {error.message}",))
    parts = [each.partition(LOG_MARK) for each in lines]
    return {name: tuple(text for head, _, text in parts if head == name)[-LINES:] for name in containers}
