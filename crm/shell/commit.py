"""Write an edited configuration without overwriting what others have changed in the meantime.

Theory of operation. A commit is one transaction. It only contains the differences between the configuration that was
read and the edited one (`crm.cib.difference`). It succeeds if the configuration has not changed since it was read.
Otherwise the CIB is read again, and the edits are applied to the new configuration. If others changed the same objects,
the commit fails with ConflictError.
"""

import sys
from collections.abc import Callable

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import canonical, show
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import ended_restarts
from crm.admin.verbs.target import ATTEMPTS, conditional_commit
from crm.cib import xml
from crm.cib.ownership import Kind
from crm.shell.session import Session, ShellError


class ConflictError(ShellError):
    """Raised when the same objects were changed here and in the cluster."""


def transact[T](session: Session, change: Callable[[Configuration], T]) -> T:
    """Apply `change` to a fresh configuration, and commit it. Start again if somebody else committed first."""
    for _ in range(ATTEMPTS):
        configuration = Configuration(session.query_cib())
        result = change(configuration)
        if try_commit(session, configuration):
            if session.live:
                ended_restarts.remove(configuration.base, session.apply)
            return result
    raise ShellError(f"the CIB changed {ATTEMPTS} times while this was tried; nothing was changed here")


def commit(session: Session, configuration: Configuration, *, force: bool = False) -> Configuration:
    """Commit an edited configuration, and return the result with a new base.

    Raise ConflictError if both sides changed the same objects. `force`: the edits made here replace the others.
    """
    for _ in range(ATTEMPTS):
        if try_commit(session, configuration):
            return Configuration(session.query_cib())
        configuration = rebase(configuration, session.query_cib(), force=force)
    raise ShellError(f"the CIB changed {ATTEMPTS} times while this was tried; nothing was committed")


def replace(session: Session, current: etree._Element, wanted: etree._Element) -> None:
    """Replace the configuration with `wanted` if it still equals `current`.

    Raise ShellError otherwise, because the preview would be outdated.
    """
    configuration = Configuration(current)
    configuration.replace_with(wanted)
    if not try_commit(session, configuration):
        raise ShellError("the configuration was changed meanwhile; nothing was done")


def try_commit(session: Session, configuration: Configuration) -> bool:
    try:
        conditional_commit(session.apply, configuration.base, configuration.root)
    except ApiError as error:
        if error.code == errors.CONFLICT and _overtaken(session, configuration.base):
            return False
        raise
    return True


def _overtaken(session: Session, base: etree._Element) -> bool:
    """Return whether the configuration has changed since it was read.

    If it has not, the CIB refused the commit for another reason.
    """
    current = session.query_cib()
    same = xml.configuration_digest(current) == xml.configuration_digest(base)
    return not same or _epochs(current) != _epochs(base)


def _epochs(cib: etree._Element) -> tuple[str, str]:
    return cib.get("admin_epoch", "0"), cib.get("epoch", "0")


def rebase(configuration: Configuration, cib: etree._Element, *, force: bool = False) -> Configuration:
    """Apply the edits of `configuration` to a newer CIB, and return the result.

    Raise ConflictError if both sides changed the same objects, unless `force` is true.
    """
    theirs = _forms(cib)
    base = _forms(configuration.base)
    ours = _forms(configuration.root)
    changed_there = {key for key in base.keys() | theirs.keys() if base.get(key) != theirs.get(key)}
    changed_here = {key for key in base.keys() | ours.keys() if base.get(key) != ours.get(key)}
    both = sorted(key for key in changed_here & changed_there if ours.get(key) != theirs.get(key))
    if both and not force:
        raise ConflictError(
            "the configuration was changed meanwhile, the same objects as here; "
            "'refresh' takes the new configuration and drops what was edited here, "
            "'commit force' overwrites it",
            tuple(" ".join(key) for key in both),
        )
    if both:
        names = ", ".join(" ".join(key) for key in both)
        print(f"WARNING: this overwrites what others have changed meanwhile: {names}", file=sys.stderr)
    fresh = Configuration(cib)
    gone = [identity for keyword, identity in changed_here if (keyword, identity) not in ours]
    known = {identity for _, identity in theirs}
    if gone := [identity for identity in gone if identity in known]:
        fresh.delete(gone)
    naming = show.naming_of(configuration.root)
    texts = [
        show.show_object(item, naming)
        for item in configuration.objects()
        if (item.keyword, item.identity) in changed_here
    ]
    fresh.apply(parse("\n".join(texts)), Mode.UPDATE, keep=(Kind.CERTIFICATE,))
    return fresh


def _forms(cib: etree._Element) -> dict[tuple[str, str], canonical.Form]:
    found: dict[tuple[str, str], canonical.Form] = {}
    for item in show.objects(cib):
        found[item.keyword, item.identity] = canonical.own_form(item.element)
    return found
