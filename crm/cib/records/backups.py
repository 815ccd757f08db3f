"""The records of `crm backup`: the last backup and proof of each service, their failures, and a restore under way.

    <cluster_property_set id="site-backups_replication">
      <nvpair name="backup-saved-shop" value="1799570000 4f2a91c0" .../>
    </cluster_property_set>

They are part of the configuration, so they outlast their node. No file and no rollback changes a set with such an id
(`crm.cib.ownership`). The backups themselves need no record: the repository lists them.
"""

import hashlib
import shlex
from collections.abc import Collection
from enum import StrEnum
from typing import Final, NamedTuple

from lxml import etree
from lxml.etree import _Element

from agents.common.foreign_text import printable
from agents.common.formats.replication_record import PROPERTY_SET
from crm.cib import claims, nvpairs, xml

CLIENT: Final = "ocf:vigil:Backup"
"""The author of these changes. Alerts do not take them for a person's."""
MAX_TEXT: Final = 500
_SET: Final = PROPERTY_SET.format("site-backups")
_PLACE: Final = f"configuration/crm_config/{nvpairs.OPTIONS}[@id='{_SET}']"
_RESTORING, _HOLDING, _REBUILT = "restoring", "holding", "rebuilt"


class Topic(StrEnum):
    SAVED = "saved"
    PROVEN = "proven"
    """The text of these two is the id of a backup."""
    UNSAVED = "unsaved"
    UNPROVEN = "unproven"
    """The text of these two is why the last attempt has failed."""
    RESTORED = "restored"
    """The text has the backup, and the one with the data that it has replaced."""
    UNRESTORED = "unrestored"
    """The text is why the last restore was given up, or has not ended."""
    TIDIED = "tidied"
    UNTIDIED = "untidied"
    """These two are about the retention of the whole repository."""


class Note(NamedTuple):
    time_s: int = 0
    text: str = ""


class Phase(StrEnum):
    """How far a restore has come (`crm.workflows.backup.restoring`)."""

    SAVING = "saving"
    PLACING = "placing"
    COPYING = "copying"
    READY = "ready"
    STARTING = "starting"


class Restore(NamedTuple):
    """`undo`: the backup of the replaced data. `era`: that of a database's record before it gets the new ones."""

    backup: str
    phase: Phase
    node: str
    undo: str = ""
    era: int = 0


def read(document: _Element, topic: Topic) -> dict[str, Note]:
    """Return the notes of a topic by service."""
    found = {name: value.partition(" ") for name, value in _read(document, topic).items()}
    return {name: Note(int(time_s), text) for name, (time_s, _, text) in found.items() if time_s.isdecimal()}


def write(document: _Element, topic: Topic, name: str, note: Note | None) -> None:
    _write(document, topic, name, note and f"{note.time_s} {printable(' '.join(note.text.split()))[:MAX_TEXT]}")


def read_restores(document: _Element) -> dict[str, Restore]:
    found = {}
    for name, value in _read(document, _RESTORING).items():
        match claims.words(value):
            case [backup, phase, node, undo, era] if phase in Phase and era.isdecimal():
                found[name] = Restore(backup, Phase(phase), node, undo, int(era))
    return found


def write_restore(document: _Element, name: str, restore: Restore | None) -> None:
    _write(document, _RESTORING, name, restore and shlex.join(map(str, restore)))


def read_holds(document: _Element) -> dict[str, tuple[str, str]]:
    """Return the resource that each restore keeps stopped, and the one that it keeps demoted, or ""."""
    return {name: value.partition(" ")[::2] for name, value in _read(document, _HOLDING).items()}


def write_hold(document: _Element, name: str, stopped: str, demoted: str) -> None:
    _write(document, _HOLDING, name, f"{stopped} {demoted}".strip() if stopped else None)


def read_rebuilt(document: _Element) -> str:
    """Return the id of the node on which the site was rebuilt, if it has had no fencing since."""
    return _read(document, _REBUILT).get("on", "")


def write_rebuilt(document: _Element, node: str | None) -> None:
    _write(document, _REBUILT, "on", node)


def keep_only(document: _Element, names: Collection[str]) -> None:
    """Remove the records of all other services."""
    for topic in (*Topic, _RESTORING, _HOLDING):
        for name in _read(document, topic).keys() - names:
            _write(document, topic, name, None)


def _read(document: _Element, topic: str) -> dict[str, str]:
    prefix, pairs = f"backup-{topic}-", document.iterfind(f"{_PLACE}/nvpair")
    found = ((each.get("name", ""), each.get("value", "")) for each in pairs)
    return {name.removeprefix(prefix): value for name, value in found if name.startswith(prefix)}


def _write(document: _Element, topic: str, name: str, value: str | None) -> None:
    identity = f"backup-{topic}-{hashlib.sha256(name.encode()).hexdigest()[:12]}"  # An id cannot have each character.
    pair = document.find(f"{_PLACE}/nvpair[@id='{identity}']")
    if value is None:
        nvpairs.take([] if pair is None else [pair])
    elif pair is not None:
        pair.set("value", value)
    else:
        if (holder := document.find(_PLACE)) is None:
            holder = etree.SubElement(xml.ensure_section(document, "crm_config"), nvpairs.OPTIONS, id=_SET)
        etree.SubElement(holder, "nvpair", id=identity, name=f"backup-{topic}-{name}", value=value)
