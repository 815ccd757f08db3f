"""Manage shadows: copies of the CIB for trying changes, which can then be committed to the live CIB.

Theory of operation. A shadow is a file with a name (`crm.api.shadows`). Beside it is a copy of the configuration from
which it was made. Comparing the two gives the changes made in the shadow, and only these are committed. Changes that
others made in the meantime stay. Objects that were changed on both sides are a conflict. A shadow that began empty has
no such copy, and replaces the whole configuration.
"""

from copy import deepcopy
from pathlib import Path
from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.admin.verbs.documents import DocumentTarget, FileTarget
from crm.admin.verbs.problems import UNSAFE, UNWRITABLE, VerbError, bad_request
from crm.admin.verbs.target import Target, edit, read
from crm.api import shadows
from crm.cib import difference, ownership, schema, xml

CLIENT: Final = "crm_shadow"
Key = tuple[str, str, str]
"""Section, tag and id of an object."""


def path_of(name: str) -> Path:
    """Return the path of a shadow. Raise VerbError if the name is invalid."""
    try:
        return Path(shadows.path_of(name))
    except ValueError as error:
        raise bad_request(str(error)) from None


def names() -> list[str]:
    return shadows.names()


def document(name: str) -> _Element:
    """Return the CIB of a shadow. Raise VerbError if there is no shadow with that name."""
    return read(opened(name))


def opened(name: str) -> FileTarget:
    """Return a target that works on a shadow. Raise VerbError if there is no shadow with that name."""
    path = path_of(name)
    if not path.is_file():
        known = names()
        raise VerbError(errors.NOT_FOUND, f"There is no shadow copy '{name}' ({path})", subject="shadow", known=known)
    return FileTarget(str(path))


def create(name: str, live: Target | None, *, force: bool = False, declared: str = "") -> Path:
    """Create a shadow as a copy of `live`, or an empty one if that is None. Return its path.

    Raise VerbError (exists) if the name is in use, unless `force`. `declared`: the schema of an empty shadow.
    """
    path = path_of(name)
    if path.exists() and not force:
        text = f"A shadow copy '{name}' already exists; to overwrite it, use --force"
        raise VerbError(errors.EXISTS, text, subject="shadow")
    base = Path(shadows.base_of(name))
    if live is None:
        _write(path, xml.to_text(xml.empty(schema=declared or schema.for_clients())))
        base.unlink(missing_ok=True)
    else:
        text = str(live.call("cib.query")["xml"])
        _write(path, text)
        _write(base, text)
    return path


def reset(name: str, live: Target) -> None:
    """Make a shadow a copy of the live CIB again."""
    opened(name)
    create(name, live, force=True)


def delete(name: str) -> None:
    opened(name).path.unlink()
    Path(shadows.base_of(name)).unlink(missing_ok=True)


def changes(name: str, live: Target) -> list[difference.Step]:
    """Return the steps from the live configuration to that of the shadow. Empty if they are the same."""
    return difference.steps(read(live), document(name))


def commit(name: str, live: Target, *, force: bool = False, merge: bool = False) -> None:
    """Apply the shadow's changes to the live CIB.

    Raise VerbError (conflict) if the same objects were also changed in the live CIB. The error lists them.
    `merge`: apply both changes if they fit together. Otherwise change nothing, and raise a VerbError with the code of
    the reason.
    `force`: if they do not fit together, replace the live objects with those of the shadow.
    """
    shadow, base = document(name), Path(shadows.base_of(name))
    if not base.is_file():
        edit(live, lambda cib: _take_over(cib, shadow, name), CLIENT)
        return
    before = read(FileTarget(str(base)))
    steps = difference.steps(before, shadow)
    if not steps:
        return

    def action(cib: _Element) -> None:
        both = _changed_on_both_sides(before, shadow, cib)
        if both and not (force or merge):
            raise _conflict(name, both)
        try:
            DocumentTarget(cib, check=False).call("cib.apply", operation="transaction", steps=steps)
        except ApiError as error:
            if not force:
                text = (
                    f"the shadow's changes do not fit the configuration, which others have changed meanwhile: "
                    f"{error.message}"
                )
                raise VerbError(error.code, text, subject="shadow") from None
            _put_objects(cib, before, shadow)

    edit(live, action, CLIENT)
    _write(base, xml.to_text(shadow))


def _take_over(cib: _Element, shadow: _Element, name: str) -> None:
    if _objects(cib) and not _objects(shadow):
        text = (
            f"the shadow {name} is empty, and would take the place of the whole configuration; "
            f"cibadmin --erase --force empties it"
        )
        raise VerbError(UNSAFE, text, subject="shadow")
    shadow = deepcopy(shadow)
    ownership.carry_over(cib, shadow)
    for section in xml.SECTIONS:
        old, new = xml.section(cib, section), xml.section(shadow, section)
        if section == "nodes" and not len(() if new is None else new):
            continue
        if new is not None:
            xml.ensure_section(cib, section)[:] = list(deepcopy(new))
        elif old is not None:
            old[:] = []


def _conflict(name: str, both: list[str]) -> VerbError:
    text = f"the cluster's configuration was changed since the shadow {name} was made, the same objects as in it"
    error = VerbError(errors.CONFLICT, text, subject="shadow")
    error.items = tuple(ErrorItem("error", "conflict", each, "was changed on both sides") for each in both)
    return error


def _objects(cib: _Element) -> dict[Key, _Element]:
    """Return the objects of a configuration, without the nodes, which the cluster writes itself."""
    return {
        (name, str(each.tag), each.get("id", "")): each
        for name in xml.SECTIONS
        if name != "nodes"
        for each in xml.elements(xml.section(cib, name))
    }


def _changed(before: _Element, after: _Element) -> dict[Key, bytes]:
    """Return the objects that differ, with their new text; empty bytes for deleted ones."""
    old, new = _objects(before), _objects(after)
    texts = {key: xml.to_bytes(new[key]) if key in new else b"" for key in old.keys() | new.keys()}
    return {key: text for key, text in texts.items() if text != (xml.to_bytes(old[key]) if key in old else b"")}


def _changed_on_both_sides(before: _Element, shadow: _Element, cib: _Element) -> list[str]:
    here, there = _changed(before, shadow), _changed(before, cib)
    return sorted(" ".join(key[1:]) for key in here.keys() & there.keys() if here[key] != there[key])


def _put_objects(cib: _Element, before: _Element, shadow: _Element) -> None:
    """Replace the live objects with those that were changed in the shadow."""
    wanted, there = _objects(shadow), _objects(cib)
    for key in _changed(before, shadow):
        old, new = there.get(key), wanted.get(key)
        section = None if old is None else old.getparent()
        if old is not None and section is not None:
            section.remove(old)
        if new is not None:
            xml.ensure_section(cib, key[0]).append(deepcopy(new))


def _write(path: Path, text: str) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise VerbError(UNWRITABLE, f"cannot write {path}: {error.strerror}", subject="shadow") from None
