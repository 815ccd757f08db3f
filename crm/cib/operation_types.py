"""An operation on a CIB, and its two possible results. `crm.cib.operations` applies it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from lxml import etree

from crm.cib.editor import Editor
from crm.cib.report import ReportItem
from crm.cib.xml import Version

MAX_STEPS: Final = 10_000
"""Maximum number of operations in one transaction."""
VERSION_KEYS = ("admin_epoch", "epoch", "num_updates")


class Kind(StrEnum):
    CREATE = "create"
    MODIFY = "modify"
    REPLACE = "replace"
    DELETE = "delete"
    BUMP = "bump"
    ERASE = "erase"
    UPGRADE = "upgrade"
    PATCH = "patch"
    TRANSACTION = "transaction"


class Code(StrEnum):
    """The reason for which an operation was refused. The API uses the same words as error codes."""

    BAD_REQUEST = "bad-request"
    NOT_FOUND = "not-found"
    EXISTS = "exists"
    INVALID = "invalid"
    CONFLICT = "conflict"
    OLD = "old-data"
    DENIED = "permission-denied"


@dataclass(frozen=True, slots=True)
class Operation:
    """A change of the CIB.

    `xml` is one element as text. `scope` is the name of a section, `cib` or empty. `xpath` is a target that overrides
    the scope. `if_version`: refuse the change with a conflict if the configuration has another `admin_epoch` or
    `epoch`. `num_updates` does not count, because it changes with the status. `allow_create`: create the element if it
    does not exist. `all_matches`: delete every element that the XPath selects, not only the first. `steps`: the
    operations of a transaction. `stamp`: attributes to set on `<cib>` when the configuration changes
    (`cib-last-written`, `update-origin` and so on). `user`, `groups`: the client, for the access control lists. Without
    a user, they are not checked.
    """

    kind: Kind
    xml: str = ""
    scope: str = ""
    xpath: str = ""
    if_version: Version | None = None
    if_configuration: str = ""
    """Digest of the configuration that the user has read (`xml.configuration_digest`). If it differs now, refuse the
    change with a conflict.

    The version is not enough for this: two sides of a partition can have the same version with different content.
    """
    allow_create: bool = False
    all_matches: bool = False
    steps: tuple[Operation, ...] = ()
    stamp: tuple[tuple[str, str], ...] = ()
    user: str = ""
    groups: tuple[str, ...] = ()
    feature_set: str = ""
    """The feature set that the members have agreed on. Only the cluster sets this.

    Without it, the document keeps its `crm_feature_set`, whatever the XML of the operation says.
    """

    @property
    def author(self) -> tuple[tuple[str, str], ...]:
        """The stamp, also of a change that leaves it out of the document (`crm.cib.replication.record_changes`)."""
        return self.stamp or (self.steps[0].stamp if self.steps else ())


@dataclass(frozen=True, slots=True)
class Applied:
    """The result of a successful operation.

    `sections`: the names of the changed sections, empty if nothing has changed. `cib` means attributes of the root.
    """

    document: etree._Element
    version: Version
    sections: frozenset[str]
    durable: bool
    """Whether the change must be written to disk. This is so if `admin_epoch` or `epoch` has changed."""
    warnings: tuple[ReportItem, ...] = ()


@dataclass(frozen=True, slots=True)
class Refusal:
    """The result of a refused operation, which has changed nothing. `items` has all problems."""

    code: Code
    message: str
    items: tuple[ReportItem, ...] = ()


Check = Callable[[Editor], Sequence[ReportItem]]
"""A function that checks the changes of an operation and returns problems, such as
`crm.cib.validation.verify.check_changes`.

If one of the problems is an error, the operation is refused.
"""


class RefusedError(Exception):
    """Ends an operation. `crm.cib.operations.apply` then undoes its changes and returns `refusal`."""

    def __init__(self, code: Code, message: str, items: Sequence[ReportItem] = ()) -> None:
        super().__init__(message)
        self.refusal = Refusal(code, message, tuple(items))
