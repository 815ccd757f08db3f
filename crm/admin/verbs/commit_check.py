"""Asks the daemon whether it would accept an edit of the configuration, for previews and before work on the nodes.

Only the daemon knows the user's rights and `vigil.toml`. It checks the edit on its present configuration. If that is no
longer the one that was edited, a refusal says nothing about the user's request.
"""

from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.target import Target, read
from crm.cib import difference, xml

REFUSALS: Final = frozenset(
    (
        *(errors.BAD_REQUEST, errors.CONFLICT, errors.EXISTS, errors.INVALID, errors.NOT_APPLIED, errors.NOT_FOUND),
        *(errors.OLD_DATA, errors.PERMISSION_DENIED, errors.REFUSED),
    )
)
"""The errors of `cib.apply` after which the change is certainly not in effect."""


class OutdatedPlanError(ApiError):
    """The configuration has changed since an edit was planned, and the edit no longer fits."""

    def __init__(self) -> None:
        super().__init__(
            errors.CONFLICT, "the configuration has changed meanwhile; nothing was changed here. Try again"
        )


def check_commit(target: Target, before: _Element, after: _Element) -> None:
    """Raise ApiError if the daemon would refuse the edit from the CIB `before` to the CIB `after`.

    The error is OutdatedPlanError if the configuration is no longer that of `before`.
    """
    if not (steps := difference.steps(before, after)):
        return
    try:
        target.call("cib.check", steps=steps)
    except ApiError as error:
        if error.code in REFUSALS and not xml.version(before).same_configuration(xml.version(read(target))):
            raise OutdatedPlanError from None
        raise
