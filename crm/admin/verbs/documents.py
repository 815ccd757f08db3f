"""Use a CIB in a file or in memory instead of a running cluster, with the methods of the local API.

Methods that read or change the CIB work on the document, with the same operations as on the live CIB. Changes of node
attributes become operations on the document. Methods that need a running cluster are refused.

A file is changed in place and keeps its inode. Some programs create a temporary file, let a command change it, and read
it through the file that they have open. The disk space is allocated before anything is overwritten, so that a full disk
changes nothing.
"""

import os
import sys
from copy import deepcopy
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.admin.verbs.problems import NO_CIB, UNREADABLE, UNWRITABLE, VerbError, no_node, print_warning
from crm.admin.verbs.xmltext import counted, element, id_part, quoted
from crm.api.node_names import spelled
from crm.api.users import groups_of
from crm.cib import acl, compressed, operations, schema, xml
from crm.cib.editor import IdIndex
from crm.cib.nvpairs import PARAMETERS
from crm.cib.records import rules_in_effect
from crm.cib.settings import Reader
from crm.cib.settling import settled
from crm.cib.upgrade_for_clients import resolved
from crm.cib.validation import verify
from crm.policy.settings import Settings


class DocumentTarget:
    """Target for a document in memory. Changes are made in place.

    `call` works like `crm.api.client.Client.call`.
    `check`: refuse the changes that a daemon would refuse. Without it, any well-formed change is made, for callers that
    check the result themselves.
    """

    def __init__(self, document: _Element, *, check: bool = True) -> None:
        self._document = document
        self._check = verify.check_changes if check else None
        self.changed = False
        """True after a call has changed the document."""

    what = "a document"
    """Description for messages."""
    user = ""
    """User whose permissions apply to calls that name no user. Empty: everything is permitted."""

    def load(self) -> _Element:
        return self._document

    def store(self, document: _Element) -> None:
        self.changed = True

    def close(self) -> None:
        """Do nothing, because nothing is open between calls."""

    def call(self, method: str, /, **params: Any) -> Any:
        given = {name: value for name, value in params.items() if value is not None}
        match method:
            case "cib.query":
                return self._query(**given)
            case "cib.apply":
                return self._apply(**given)
            case "cib.check":
                given.setdefault("user", self.user)
                DocumentTarget(deepcopy(self.load())).call("cib.apply", operation="transaction", **given)
                return {}
            case "attribute.query":
                return self._attributes(**given)
            # A document has no delayed changes, and only the status section can hold attributes.
            case "attribute.update" if given.get("delay") == "only":
                return {}
            case "attribute.update" if "pattern" not in given and "private" not in given:
                return self._set_attribute(
                    **{name: value for name, value in given.items() if not name.startswith("delay")}
                )
        raise ApiError(errors.UNAVAILABLE, f"this needs a running cluster, and {self.what}")

    def _readable(self, whole: _Element, user: str = "") -> _Element:
        user = user or self.user
        document = acl.readable(whole, user, groups_of(user))
        if document is None:
            raise ApiError(errors.PERMISSION_DENIED, f"the access control lists let {user} read nothing")
        return document

    def _query(self, scope: str = "", xpath: str = "", user: str = "") -> dict[str, str]:
        document = self._readable(whole := self.load(), user)
        found = operations.query_text(document, scope, xpath)
        if isinstance(found, operations.Refusal):
            raise _error(found)
        return {"xml": found, "version": str(xml.version(whole))}

    def _apply(
        self, operation: str, steps: Any = (), client: str = "", user: str = "", **fields: Any
    ) -> dict[str, str]:
        document, user = self.load(), user or self.user
        seen = fields.get("if_configuration")
        if seen and (seen == xml.configuration_digest(document) or seen == self._digest_as_read(user)):
            del fields["if_configuration"]
        asked, _ = resolved(document, _operation(operation, steps, fields))
        if items := schema.unknown_in(document, asked) or rules_in_effect.brought_by(document, asked):
            raise _error(operations.Refusal(operations.Code.INVALID, items[0].message, tuple(items)))
        ids = IdIndex(document)
        change = settled(document, ids, asked)
        wanted = replace(change.operation, user=user, groups=groups_of(user))
        result = operations.apply(document, wanted, ids=ids, check=self._check)
        if isinstance(result, operations.Refusal):
            raise _error(result)
        if result.sections or operation == "bump":
            self.store(document)
        self.report(document, ids, change.written)
        return {"version": str(result.version)}

    def _digest_as_read(self, user: str) -> str:
        """Return the digest that a reader gets. A document in memory may have white space, which the reader drops."""
        return xml.configuration_digest(xml.parse(self._query("", "", user)["xml"]))

    def report(self, document: _Element, ids: IdIndex, written: tuple[str, ...]) -> None:
        """Report nothing: a document in memory is a trial, or is committed later."""

    def _node(self, name: str) -> tuple[str, str]:
        """Return the id and the name of a node that is given by either."""
        nodes = [(each.get("id", ""), each.get("uname", "")) for each in self.load().iter("node", "node_state")]
        known = dict.fromkeys(uname for _, uname in nodes)
        name = spelled(name, known)
        for node in nodes:
            if name in node:
                return node
        raise no_node(name, known)

    def _attributes(self, node: str = "", name: str = "", lifetime: str = "", held: bool = False) -> dict[str, Any]:
        document = self._readable(self.load())
        names = {each.get("id", ""): each.get("uname", "") for each in document.iter("node", "node_state")}
        node = spelled(node, names.values())
        found: dict[str, dict[str, str]] = {}
        for identity, uname in names.items():
            values: dict[str, str] = {}
            for wanted, path in (
                ("forever", f"//nodes/node[@id={quoted(identity)}]"),
                ("reboot", f"//status/node_state[@id={quoted(identity)}]/transient_attributes"),
            ):
                for owner in xml.xpath(document, path) if lifetime in ("", wanted) else ():
                    values |= Reader(document).all_own(owner, PARAMETERS)
            if node in ("", identity, uname):
                found[uname] = {key: value for key, value in values.items() if name in ("", key)}
        return {"values": found}

    def _set_attribute(
        self, node: str, name: str, value: str | None = None, lifetime: str = "reboot"
    ) -> dict[str, str]:
        identity, uname = self._node(node)
        if value is None:
            path = f"//status/node_state[@id={quoted(identity)}]/transient_attributes//nvpair[@name={quoted(name)}]"
            return self._apply("delete", xpath=path, all_matches=True) if xml.xpath(self.load(), path) else {}
        pair = element("nvpair", {"id": f"status-{identity}-{id_part(name)}", "name": name, "value": counted(value)})
        held = element("instance_attributes", {"id": f"status-{identity}"}, pair)
        state = {"id": identity, "uname": uname}
        text = element("node_state", state, element("transient_attributes", {"id": identity}, held))
        return self._apply("modify", xml=text, scope="status", allow_create=True)


class FileTarget(DocumentTarget):
    """Target for the CIB in a file. Each call reads the file again."""

    def __init__(self, path: str, *, check: bool = True, user: str = "") -> None:
        self.user = user
        self.path = Path(path)
        self._check = verify.check_changes if check else None
        self.what = f"{path} is only a file (CIB_file)"

    def load(self) -> _Element:
        try:
            return xml.load(self.path)
        except OSError as error:
            raise VerbError(UNREADABLE, f"cannot read the CIB file {self.path}: {error.strerror}") from None
        except xml.CibSyntaxError as error:
            raise VerbError(NO_CIB, f"{self.path} is not a CIB: {error}") from None

    def report(self, document: _Element, ids: IdIndex, written: tuple[str, ...]) -> None:
        """Warn about the values of a change that have no effect, as a daemon does."""
        for item in Settings(document).after_change(ids, written):
            print_warning({"message": item.message})

    def store(self, document: _Element) -> None:
        before = self.path.read_bytes()[: compressed.MAGIC_BYTES] if self.path.exists() else b""
        write_in_place(self.path, compressed.compress_like(before, xml.to_text(document).encode()))


class InputTarget(FileTarget):
    """Target for the CIB on standard input. It cannot be changed."""

    @cached_property
    def _given(self) -> _Element:
        try:
            return xml.parse(compressed.expand(sys.stdin.buffer.read(xml.MAX_BYTES + 1), xml.MAX_BYTES))
        except ValueError as error:
            raise VerbError(NO_CIB, f"standard input is not a CIB: {error}") from None

    def load(self) -> _Element:
        return self._given

    def store(self, document: _Element) -> None:
        raise VerbError(UNWRITABLE, "a CIB from standard input cannot be changed; name a file in CIB_file")


def write_in_place(path: Path, text: bytes) -> None:
    """Replace the content of a file, and keep the file itself.

    Raise VerbError, without a change, if space or permission is missing.
    """
    try:
        with path.open("r+b") as file:
            os.posix_fallocate(file.fileno(), 0, max(1, len(text)))
            file.write(text)
            file.truncate()
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        raise VerbError(UNWRITABLE, f"cannot write the CIB file {path}: {error.strerror}") from None


def _operation(kind: str, steps: Any, fields: dict[str, Any]) -> operations.Operation:
    version = fields.pop("if_version", None)
    return operations.Operation(
        operations.Kind(kind),
        if_version=None if version is None else xml.Version.parse(version),
        steps=tuple(_operation(step.pop("operation"), step.pop("steps", ()), step) for step in map(dict, steps)),
        **fields,
    )


def _error(refusal: operations.Refusal) -> ApiError:
    items = [ErrorItem(item.severity, item.code, item.element, item.message, item.attribute) for item in refusal.items]
    return ApiError(str(refusal.code), refusal.message, items)
