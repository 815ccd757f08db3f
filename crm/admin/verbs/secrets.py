"""Keep secret parameters, such as passwords, outside the CIB.

Theory of operation. The value is in a file on each node, and the CIB has `lrm://` instead. The node that runs the agent
inserts the value. A secret is written on all members before the CIB refers to it, and deleted after the CIB no longer
does.
"""

from collections.abc import Iterable
from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs import values
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.target import Target

MARK: Final = "lrm://"


def referred_to(cib: _Element) -> list[tuple[str, str]]:
    """Return the resource and the name of each parameter that the configuration marks as secret."""
    pairs = cib.iterfind(f"configuration/resources//primitive/instance_attributes/nvpair[@value='{MARK}']")
    return [(str(next(pair.iterancestors("primitive")).get("id")), str(pair.get("name"))) for pair in pairs]


def lacking(target: Target, wanted: Iterable[tuple[str, str]]) -> list[str]:
    """Return a sentence for each of these secrets that this node lacks, with the command that helps.

    The files are not a part of the CIB. A node that was absent has not got them, and a resource that gets another id
    in a file leaves them behind.
    """
    found = []
    for resource, name in wanted:
        try:
            target.call("secret.get", resource=resource, name=name)
        except ApiError as error:
            if error.code == errors.NOT_FOUND:  # Only root may ask. Other users learn nothing.
                found.append(
                    f"this node cannot use {resource} without the secret value of {name}. On a node that has it:  "
                    f"cibsecret sync. Or:  cibsecret set {resource} {name} VALUE"
                )
    return found


def hide(target: Target, resource: str, name: str, value: str, *, cib: bool = True) -> list[str]:
    """Set a parameter to a secret value. Return the absent nodes, which do not have the value yet.

    `share` sends it to them later. `cib`: whether to read and change the CIB.
    Raise VerbError (exists) if the CIB has another, readable value.
    """
    current = values.get(target, resource, name) if cib else None
    if current not in (None, "", MARK, value):
        text = f"the CIB has another value for {name} of {resource}: delete it first, or have it stashed"
        raise VerbError(errors.EXISTS, text, subject="attribute")
    missing: list[str] = target.call("secret.put", resource=resource, name=name, value=value)["missing"]
    if cib and current != MARK:
        values.put(target, resource, name, MARK)
    return missing


def hand_on(target: Target, old: str, new: str, names: Iterable[str]) -> list[str]:
    """Give secrets of a resource to its new id. Return the absent nodes. The old id keeps them, for a rollback."""
    missing = []
    for name in names:
        try:
            value = value_of(target, old, name)
        except ApiError as error:
            if error.code != errors.NOT_FOUND:  # `lacking` tells about that.
                raise
        else:
            missing = hide(target, new, name, value, cib=False)
    return missing


def value_of(target: Target, resource: str, name: str) -> str:
    """Return a secret value. Raise VerbError if this node does not have it."""
    return str(target.call("secret.get", resource=resource, name=name)["value"])


def is_intact(target: Target, resource: str, name: str) -> bool:
    """Return whether this node's file still has the value that was written."""
    return bool(target.call("secret.get", resource=resource, name=name)["fits"])


def stash(target: Target, resource: str, name: str) -> list[str]:
    """Make a value in the CIB secret. Return the absent nodes, which do not have the secret yet."""
    current = values.get(target, resource, name)
    if current in (None, ""):
        raise VerbError(errors.NOT_FOUND, f"nothing to stash for {name} of {resource}", subject="attribute")
    if current == MARK:
        raise VerbError(errors.EXISTS, f"{name} of {resource} is a secret already", subject="attribute")
    return hide(target, resource, name, str(current))


def unstash(target: Target, resource: str, name: str) -> None:
    """Put a secret value back into the CIB."""
    if values.get(target, resource, name) != MARK:
        raise VerbError(errors.NOT_FOUND, f"{name} of {resource} is no secret", subject="attribute")
    values.put(target, resource, name, value_of(target, resource, name))
    target.call("secret.put", resource=resource, name=name)


def delete(target: Target, resource: str, name: str, *, cib: bool = True) -> None:
    """Delete a parameter and its secret value."""
    if cib:
        values.delete(target, resource, name)
    target.call("secret.put", resource=resource, name=name)


def share(target: Target) -> list[str]:
    """Send all secrets of this node to all members. Return the absent nodes."""
    missing: list[str] = target.call("secret.sync")["missing"]
    return missing
