"""Report items: problems of a configuration, and remarks about it.

Every check of a document returns all its report items at once and prints nothing. The shell, the API and the tests show
or compare them. Each item has a code for programs and a message for people. The message names the expected value.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class Severity(StrEnum):
    ERROR = "error"
    """The document is not accepted."""
    WARNING = "warning"
    """The document is accepted, but a part of it is ignored or probably a mistake."""
    NOTICE = "notice"
    """For information: an old spelling, a conversion that was made."""


@dataclass(frozen=True, slots=True)
class ReportItem:
    """A finding about a document. `element` is a readable name (`primitive web`), `path` its XPath.

    `line` is its line in the text (0: unknown).
    """

    severity: Severity
    code: str
    element: str
    message: str
    attribute: str = ""
    path: str = ""
    line: int = 0

    def __str__(self) -> str:
        line = f"line {self.line}: " if self.line else ""
        return f"{self.severity}: {line}{self.element}: {self.message}"


def errors(items: Iterable[ReportItem]) -> tuple[ReportItem, ...]:
    return tuple(item for item in items if item.severity is Severity.ERROR)
