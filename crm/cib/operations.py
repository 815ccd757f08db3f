"""Operations on a CIB document: those of `cibadmin` and the shell, and those with which the cluster writes the status.

Theory of operation. Every member applies the same operations in the same order to the same document. So `apply` is
deterministic to the byte. It uses no clock and no random numbers, only the document and the operation, whose `stamp`
has the author and the time of a change. It changes the document in place, through an `Editor`. Either all changes of
the operation are made (`Applied`) or none (`Refusal`).

`crm.cib.targets` finds the elements that an operation means, and `crm.cib.edits` changes them. This module checks
permissions and the result, and sets the version.

Versions: a change of the configuration increases `epoch` by one and sets `num_updates` to 0. A change of the status, or
of an attribute of `<cib>`, increases `num_updates` by one. `admin_epoch` changes only when it is set explicitly. An
operation without an effect changes no version. The version never decreases: a replacement that is older than the
document is refused.
"""

from copy import deepcopy
from dataclasses import replace

from lxml import etree

from crm.cib import acl, xml
from crm.cib.editor import Editor, IdIndex
from crm.cib.edits import ACTIONS
from crm.cib.operation_types import (
    MAX_STEPS,
    VERSION_KEYS,
    Applied,
    Check,
    Code,
    Kind,
    Operation,
    Refusal,
    RefusedError,
)
from crm.cib.report import ReportItem, Severity
from crm.cib.report import errors as errors_of
from crm.cib.targets import (
    check_length,
    section_for,
    select,
    select_some,
)
from crm.cib.xml import Version

__all__ = ("Applied", "Check", "Code", "Kind", "Operation", "Refusal", "apply", "query", "query_text")


def apply(
    document: etree._Element, operation: Operation, *, ids: IdIndex | None = None, check: Check | None = None
) -> Applied | Refusal:
    """Apply an operation to `document`, in place. If it is refused, the document stays as it was.

    `ids`: the caller's index of the document, which is kept up to date. Without it, a new index is built. `check`
    verifies the result.
    """
    index = IdIndex(document) if ids is None else ids
    editor = Editor(document, index)
    before = xml.version(document)
    features = document.get(xml.FEATURES, "")
    if operation.if_version is not None and not operation.if_version.same_configuration(before):
        return Refusal(Code.CONFLICT, f"the CIB is at version {before}, no longer at {operation.if_version}")
    if operation.if_configuration and operation.if_configuration != _digest_for(document, operation):
        return Refusal(Code.CONFLICT, f"the configuration, version {before}, is another one than was read")
    permissions = None
    if acl.restricted(document, operation.user):
        permissions = acl.Permissions(document, operation.user, operation.groups)
    try:
        _carry_out(editor, operation, permissions)
        _keep_features(editor, operation.feature_set or features)
        if not editor.changed and operation.kind is not Kind.BUMP:
            return Applied(document, before, frozenset(), durable=False)
        if permissions is not None:
            _permit(editor, operation, permissions)
        warnings = _judge(editor, check)
        sections = frozenset(editor.sections)
        _advance(editor, before, operation)
    except RefusedError as refused:
        editor.undo()
        return refused.refusal
    except BaseException:
        editor.undo()
        raise
    after = xml.version(document)
    durable = (after.admin_epoch, after.epoch) != (before.admin_epoch, before.epoch)
    return Applied(document, after, sections, durable, warnings)


def trial(document: etree._Element, operation: Operation) -> etree._Element | None:
    """Return a copy of the document with the operation applied. None if it is refused. Permissions are not checked."""
    after = deepcopy(document)
    return None if isinstance(apply(after, replace(operation, user="", groups=())), Refusal) else after


def query(document: etree._Element, scope: str = "", xpath: str = "") -> list[etree._Element] | Refusal:
    """Return the selected elements; the whole CIB without scope and XPath.

    They are still part of the document, so the caller must not change them.
    """
    try:
        if xpath:
            check_length(xpath)
            found = select(document, xpath)
        else:
            found = [section_for(document, scope)]
    except RefusedError as refused:
        return refused.refusal
    return found if found else Refusal(Code.NOT_FOUND, f"nothing matches {xpath}")


def query_text(document: etree._Element, scope: str = "", xpath: str = "") -> str | Refusal:
    """Return the answer to a query: the element, or `<xpath-query>` around several."""
    found = query(document, scope, xpath)
    if isinstance(found, Refusal):
        return found
    if len(found) == 1:
        return xml.to_text(found[0])
    wrapper = etree.Element("xpath-query")
    wrapper.extend([deepcopy(element) for element in found])
    return xml.to_text(wrapper)


def _carry_out(editor: Editor, operation: Operation, permissions: acl.Permissions | None) -> None:
    if operation.kind is Kind.TRANSACTION:
        _transaction(editor, operation, permissions)
        return
    check_length(operation.xpath)
    if operation.xpath and permissions is not None:
        operation = replace(operation, xpath=_as_seen(editor.document, operation.xpath, permissions))
    ACTIONS[operation.kind](editor, operation)


def _as_seen(document: etree._Element, xpath: str, permissions: acl.Permissions) -> str:
    """Return the paths of the selected elements that the user may read.

    Other elements must not affect the answer.
    """
    reason = acl.too_costly(xpath)
    if reason:
        raise RefusedError(Code.DENIED, f"in an XPath of a user with access control lists: {reason}")
    seen = acl.seen_by(permissions, document)
    if seen is None:
        raise RefusedError(Code.NOT_FOUND, f"nothing matches {xpath}")
    return " | ".join(xml.path_of(element) for element in select_some(seen, xpath))


def _digest_for(document: etree._Element, operation: Operation) -> str:
    seen = acl.readable(document, operation.user, operation.groups)
    return "" if seen is None else xml.configuration_digest(seen)


def _keep_features(editor: Editor, wanted: str) -> None:
    if wanted:
        editor.set(editor.document, xml.FEATURES, wanted)
    else:
        editor.unset(editor.document, xml.FEATURES)


def _permit(editor: Editor, operation: Operation, before: acl.Permissions) -> None:
    items = acl.judge(editor, before, operation.user)
    if operation.kind is Kind.BUMP and before.of(editor.document) is not acl.Access.WRITE:
        text = f"user {operation.user} has no permission to change the version"
        items.append(ReportItem(Severity.ERROR, "permission-denied", "cib", text))
    if items:
        raise RefusedError(Code.DENIED, f"permission denied: {items[0].element}: {items[0].message}", items)


def _judge(editor: Editor, check: Check | None) -> tuple[ReportItem, ...]:
    """Return all findings about the changed document.

    Duplicate ids are always an error, because the next operations rely on unique ids.
    """
    items = list(editor.notes)
    for identity in editor.new_duplicates():
        holders = editor.ids.holders(identity)
        places = " and ".join(xml.path_of(holder) for holder in holders[:3])
        message = f"the id {identity} is used by {places}; an id names one element only"
        items.append(ReportItem(Severity.ERROR, "duplicate-id", f"{holders[-1].tag} {identity}", message, "id"))
    if check is not None:
        items.extend(check(editor))
    errors = errors_of(items)
    if errors:
        message = errors[0].message if len(errors) == 1 else f"{len(errors)} errors in the configuration"
        raise RefusedError(Code.INVALID, message, items)
    return tuple(items)


def _advance(editor: Editor, before: Version, operation: Operation) -> None:
    """Increase the version after an operation. If the operation has set a higher version itself, begin with that."""
    document = editor.document
    given = xml.version(document)
    if given < before:
        text = f"{given} is older than the version of the CIB, {before}"
        raise RefusedError(Code.OLD, text)
    configuration = editor.sections - {xml.STATUS, "cib"}
    if operation.kind is Kind.PATCH and given > before:
        # A patch leads exactly to the version that it names, so that all copies have the same version.
        return
    if configuration or operation.kind is Kind.BUMP:
        new = Version(given.admin_epoch, given.epoch + 1, 0)
    elif given > before:
        new = given
    else:
        new = Version(given.admin_epoch, given.epoch, given.num_updates + 1)
    for key, value in zip(VERSION_KEYS, (new.admin_epoch, new.epoch, new.num_updates), strict=True):
        editor.set(document, key, str(value))
    if configuration:
        for key, text in operation.stamp:
            editor.set(document, key, text)


def _transaction(editor: Editor, operation: Operation, permissions: acl.Permissions | None) -> None:
    if len(operation.steps) > MAX_STEPS:
        raise RefusedError(
            Code.BAD_REQUEST, f"a transaction may have {MAX_STEPS} operations, not {len(operation.steps)}"
        )
    for number, step in enumerate(operation.steps, 1):
        if step.kind in (Kind.TRANSACTION, Kind.BUMP) or step.if_version is not None or step.if_configuration:
            text = f"operation {number} of the transaction: {step.kind} with these options cannot be part of one"
            raise RefusedError(Code.BAD_REQUEST, text)
        try:
            _carry_out(editor, step, permissions)
        except RefusedError as refused:
            inner = refused.refusal
            text = f"operation {number} of the transaction ({step.kind}): {inner.message}"
            raise RefusedError(inner.code, text, inner.items) from None
