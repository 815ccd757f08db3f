"""The CIB's files. They survive a power cut at any moment.

Theory of operation. `cib.xml` is the newest configuration. `cib.xml.sig` has one line of JSON with its SHA-256,
version, serial and lineage. Before the file is replaced, it becomes `cib-SERIAL.xml` (with its `.sig`). The last `keep`
of these earlier versions stay. Those in which only the records of agents and daemons have changed do not count. Of
them the newest few stay, and the one before each other version, so that a difference shows exactly one change.

A save has these steps, in this order: it writes and syncs both new files under other names, links the earlier version,
renames the signature, renames the document, and syncs the folder. After a crash between the two renames, the new
signature belongs to a document that is still called `cib.xml.new`, and `load` finishes the rename. After a crash at any
other point, either the old pair or the new pair is complete.

`load` accepts a document only if its signature fits. Otherwise it uses the newest intact earlier version, moves the
damaged file into `damaged/`, and reports all of this. A document without any signature is accepted and reported,
because somebody has put it there as an import. `aside/` has configurations that the cluster did not accept after a
partition.

All functions block while the disk works, so the daemon calls them in a thread. This module uses no files outside the
folder.
"""

import errno
import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from lxml import etree

from agents.common.linux import presence
from agents.common.linux.durable import flush, write_in_place
from crm.cib import xml
from crm.cib.replication.lineage import Lineage
from crm.cib.replication.record_changes import content_digest, only_records
from crm.cib.report import ReportItem, Severity
from crm.cib.xml import Version

KEEP: Final = 100
"""Maximum number of earlier versions of the user's configuration on disk."""
KEEP_RECORDS: Final = 5
"""Number of the newest earlier versions that stay, even if only records have changed in them."""
KEEP_ASIDE: Final = 50
"""Maximum number of configurations in `aside/`. If there are more, the oldest is removed."""
KEEP_DAMAGED: Final = 10

_FULL: Final = (errno.ENOSPC, errno.EDQUOT)
_NAME: Final = "cib.xml"
_NUMBERED = re.compile(r"cib-([0-9]+)\.xml\Z")
_SAFE = re.compile(r"[^A-Za-z0-9._-]")


@dataclass(frozen=True, slots=True)
class Signature:
    """The content of a `.sig` file: what is known about its document. `content`: see `content_digest`."""

    sha256: str
    version: Version
    serial: int
    lineage: str = ""
    content: str = ""

    def text(self) -> str:
        fields = {
            "sha256": self.sha256,
            "version": str(self.version),
            "serial": self.serial,
            "lineage": self.lineage,
            "content": self.content,
        }
        return json.dumps(fields) + "\n"

    @classmethod
    def parse(cls, text: str) -> Signature:
        """Read a signature. Raise ValueError for any other text."""
        try:
            data: Any = json.loads(text)
            serial, lineage = data["serial"], data["lineage"]
            if not isinstance(serial, int) or not isinstance(lineage, str):
                raise ValueError("serial or lineage is of the wrong type")
            version, content = Version.parse(data["version"]), str(data.get("content", ""))
            return cls(str(data["sha256"]), version, serial, str(Lineage.parse(lineage)), content)
        except (KeyError, TypeError, AttributeError) as error:
            raise ValueError(f"not a signature: {error}") from None


@dataclass(frozen=True, slots=True)
class Loaded:
    """Result of reading the store. `document` is None if there is no usable copy.

    `fresh`: there never was a configuration. If `document` is None and `fresh` is false, all copies are damaged.
    """

    document: etree._Element | None
    lineage: Lineage
    fresh: bool
    source: str
    reports: tuple[ReportItem, ...]


@dataclass(frozen=True, slots=True)
class Entry:
    """A version of the CIB on disk. The newest one is in use. `only_records`: nothing else has changed in it."""

    serial: int
    version: Version
    sha256: str
    path: Path
    modified_s: float
    only_records: bool = False


class StoreError(OSError):
    """Raised if a requested version does not exist or is damaged."""


class CibStore:
    """The folder with the CIB, normally STATE_DIR/cib.

    Call `load` before `save`. Both raise OSError if the disk fails.
    """

    def __init__(self, folder: str | Path, *, keep: int = KEEP) -> None:
        if keep < 1:
            raise ValueError(f"keep is {keep}, expected at least 1 earlier version")
        self.folder = Path(folder)
        self._keep = keep
        self._serial = 0
        self._contents: dict[int, str] = {}

    # Loading

    def load(self) -> Loaded:
        """Return the newest intact document. The content of a file never raises an error."""
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        reports: list[ReportItem] = []
        self._serial = max([0, *(serial for serial, _ in self._numbered())])
        current = self.folder / _NAME
        found = self._read_current(current, reports)
        if found is None and self._finish_rename(current, reports):
            found = self._read_current(current, reports)
        if found is not None:
            document, signature = found
            self._serial = max(self._serial, signature.serial)
            return Loaded(document, Lineage.parse(signature.lineage), False, str(current), tuple(reports))
        existed = self._put_aside_damaged(current, reports)
        for _, path in sorted(self._numbered(), reverse=True):
            problem = ""
            try:
                document, signature = _read(path)
            except (OSError, ValueError) as error:
                problem = str(error)
            if problem:
                reports.append(
                    _report(Severity.WARNING, "cib-copy-damaged", path, f"an earlier version is not usable: {problem}")
                )
                continue
            reports.append(
                _report(
                    Severity.ERROR,
                    "cib-fallback",
                    path,
                    f"going on from version {signature.version}, the last good copy",
                )
            )
            return Loaded(document, Lineage.parse(signature.lineage), False, str(path), tuple(reports))
        if existed:
            reports.append(_report(Severity.ERROR, "cib-lost", self.folder, "no copy of the CIB is usable"))
        elif not reports and any(presence.glob(self.folder / "damaged", "*.xml")):
            # An earlier start has moved the last copy to `damaged/`, and there is no new one.
            existed = True
            reports.append(
                _report(Severity.ERROR, "cib-lost", self.folder, "no copy of the CIB is left but damaged ones")
            )
        return Loaded(None, Lineage(), not existed and not reports, "", tuple(reports))

    def _read_current(self, path: Path, reports: list[ReportItem]) -> tuple[etree._Element, Signature] | None:
        if not presence.exists(path):
            return None
        if not presence.exists(_signature_path(path)):
            self._sign_import(path, reports)
        try:
            return _read(path)
        except OSError, ValueError:
            return None

    def _sign_import(self, path: Path, reports: list[ReportItem]) -> None:
        """Sign a document that a person has put into the folder. A save never leaves a document without a signature."""
        try:
            data = path.read_bytes()
            document = xml.parse_fragment(data, source=str(path))
            if document.tag == xml.CONFIGURATION:  # as `crm configure save xml` writes it
                document = _as_cib(document)
                data = xml.to_bytes(document)
                _write_synced(_new(path), data)
                _new(path).replace(path)
            document = xml.parse(data, source=str(path))
            if xml.feature_key(document.get(xml.FEATURES, "")) > xml.feature_key(xml.FEATURE_SET):
                # Another program or a newer version has written the file. Accept it, because somebody has put it here.
                document.set(xml.FEATURES, xml.FEATURE_SET)
                data = xml.to_bytes(document)
                _write_synced(_new(path), data)
                _new(path).replace(path)
        except OSError, xml.CibSyntaxError:
            return
        # Record one change outside of any view, so that the import ranks higher than a configuration without changes.
        lineage = str(Lineage().recorded((0, 0), False))
        signature = Signature(hashlib.sha256(data).hexdigest(), xml.version(document), self._serial + 1, lineage)
        _write_synced(_signature_path(path), signature.text().encode())
        flush(self.folder)
        reports.append(_report(Severity.WARNING, "cib-unsigned", path, "it had no signature; taken as it is"))

    def _finish_rename(self, current: Path, reports: list[ReportItem]) -> bool:
        """Finish a save that was interrupted between its two renames. Return whether there was one.

        The new document is complete on disk, but still has its temporary name.
        """
        waiting = _new(current)
        try:
            signature = Signature.parse(_signature_path(current).read_text(encoding="utf-8"))
            if hashlib.sha256(waiting.read_bytes()).hexdigest() != signature.sha256:
                return False
        except OSError, ValueError:
            return False
        waiting.rename(current)
        flush(self.folder)
        reports.append(
            _report(
                Severity.NOTICE,
                "cib-completed",
                current,
                f"an interrupted write of version {signature.version} was completed",
            )
        )
        return True

    def _put_aside_damaged(self, current: Path, reports: list[ReportItem]) -> bool:
        """Move the newest version to `damaged/` and report the damage. Return False if there is no such version."""
        signature = _signature_path(current)
        if not presence.exists(current) and not presence.exists(signature):
            return False
        if presence.exists(current):
            why = "it is missing"
            try:
                if presence.exists(signature):
                    _read(current)
                else:
                    xml.parse(current.read_bytes(), source=str(current))
            except (OSError, ValueError) as error:
                why = str(error)
            folder = self.folder / "damaged"
            folder.mkdir(exist_ok=True, mode=0o700)
            target = _free_name(folder / f"cib-{self._serial}.xml")
            current.rename(target)
            if presence.exists(signature):
                signature.rename(_signature_path(target))
            _bound(folder, KEEP_DAMAGED)
            message = f"the newest CIB is damaged ({why}); it is kept as {target}"
        else:
            signature.unlink()
            message = "the newest CIB is missing, its signature is there"
        flush(self.folder)
        reports.append(_report(Severity.ERROR, "cib-damaged", current, message))
        return True

    # Saving

    def save(self, document: bytes, version: Version, digest: str, lineage: str = "") -> None:
        """Save `document` as the newest version, and return when it is on stable storage.

        Raise OSError if the disk refuses it. The previous version is then intact.
        """
        for _ in self.save_steps(document, version, digest, lineage):
            pass

    def try_disk(self) -> None:
        """Write a small file and remove it. Raise OSError if the disk refuses it."""
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        path = self.folder / ".try"
        _write_synced(path, b"\n")
        path.unlink(missing_ok=True)

    def save_steps(self, document: bytes, version: Version, digest: str, lineage: str = "") -> Iterator[str]:
        """Do the same as `save`, one step at a time, so that a test can cut the power after each step."""
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        current = self.folder / _NAME
        signature = _signature_path(current)
        self._serial += 1
        content = self._contents[self._serial] = content_digest(document)
        text = Signature(digest, version, self._serial, lineage, content).text()
        _write_synced(_new(current), document, self._spares(""))
        yield "document written"
        _write_synced(_new(signature), text.encode(), self._spares(".sig"))
        yield "signature written"
        yield from self._number_current(current)
        _new(signature).replace(signature)
        yield "signature renamed"
        _new(current).replace(current)
        yield "document renamed"
        flush(self.folder)
        yield "folder synced"
        self._forget_old()

    def _spares(self, suffix: str) -> Iterator[Path]:
        """Yield the files of earlier versions, oldest first. If the disk is full, the new version uses their space."""
        for _, path in sorted(self._numbered(suffix)):
            if path.stat().st_nlink == 1:  # otherwise it is the current version, too
                yield path

    def _number_current(self, current: Path) -> Iterator[str]:
        """Create hard links to the current CIB and its signature, named by serial number.

        Yield after each step, so that the caller can stop there. Links are used because a copy could be incomplete.
        """
        signature = _signature_path(current)
        try:
            serial = Signature.parse(signature.read_text(encoding="utf-8")).serial
        except OSError, ValueError:
            # There is no document yet, or an import without a signature, which has no serial.
            return
        numbered = self.folder / f"cib-{serial}.xml"
        for source, target in ((current, numbered), (signature, _signature_path(numbered))):
            if presence.exists(source):
                target.unlink(missing_ok=True)
                os.link(source, target)
            yield f"{target.name} linked"

    def _forget_old(self) -> None:
        earlier = sorted(self._numbered(), reverse=True)
        is_own = [not each for each in self._only_records([(self._serial, self.folder / _NAME), *earlier])]
        counted = 0
        for place, (serial, path) in enumerate(earlier):
            needed = is_own[place + 1] or is_own[place] or place < min(KEEP_RECORDS, self._keep)
            if counted >= self._keep or not needed:
                path.unlink(missing_ok=True)
                _signature_path(path).unlink(missing_ok=True)
                self._contents.pop(serial, None)
            counted += is_own[place + 1]

    def _only_records(self, versions: list[tuple[int, Path]]) -> list[bool]:
        """Return for each of some versions, newest first, whether it differs only in records from the next one."""
        contents = [*((serial, self._content(serial, path)) for serial, path in versions), (0, "")]
        return [
            only_records(old, new, adjacent=later - 1 == serial) for (later, new), (serial, old) in pairwise(contents)
        ]

    def _content(self, serial: int, path: Path) -> str:
        """Return `content` of an earlier version; "" if it is damaged. Signatures stored by 0.3.0 lack that field."""
        if (found := self._contents.get(serial)) is None:
            try:
                signature = Signature.parse(_signature_path(path).read_text(encoding="utf-8"))
                found = signature.content or content_digest(path.read_bytes())
            except OSError, ValueError:
                found = ""
            self._contents[serial] = found
        return found

    # Earlier versions and what was kept

    def history(self) -> list[Entry]:
        """Return all undamaged versions, newest first."""
        entries: list[Entry] = []
        for path in [self.folder / _NAME, *(path for _, path in self._numbered())]:
            try:
                _, signature = _verified(path)
                modified_s = path.stat().st_mtime
            except OSError, ValueError:
                continue
            entries.append(Entry(signature.serial, signature.version, signature.sha256, path, modified_s))
        entries.sort(key=lambda entry: -entry.serial)
        marks = self._only_records([(each.serial, each.path) for each in entries])
        return [replace(each, only_records=mark) for each, mark in zip(entries, marks, strict=True)]

    def read(self, serial: int) -> etree._Element:
        """Return one version by its serial. Raise StoreError if it does not exist or is damaged."""
        for path in (self.folder / f"cib-{serial}.xml", self.folder / _NAME):
            try:
                document, signature = _read(path)
            except OSError, ValueError:
                continue
            if signature.serial == serial:
                return document
        raise StoreError(f"there is no usable version {serial} of the CIB in {self.folder}")

    def keep_aside(self, name: str, document: bytes, why: str) -> Path:
        """Store a configuration that the cluster did not accept, and return its path.

        A file beside it has the reason (`.why`).
        """
        folder = self.folder / "aside"
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        path = _free_name(folder / _SAFE.sub("_", name))
        _write_synced(path, document)
        _write_synced(path.with_name(path.name + ".why"), (why + "\n").encode())
        _bound(folder, KEEP_ASIDE)
        flush(folder)
        return path

    def kept_aside(self) -> list[tuple[Path, str]]:
        """Return the files of `keep_aside` with their reasons, oldest first, for the status."""
        folder = self.folder / "aside"
        found = (
            [path for path in presence.glob(folder, "*.xml*") if path.suffix != ".why"]
            if presence.is_dir(folder)
            else []
        )
        return [(path, _reason(path)) for path in sorted(found, key=_age)]

    def _numbered(self, suffix: str = "") -> list[tuple[int, Path]]:
        """Return the earlier versions with their serials; with the suffix `.sig`, their signatures."""
        files = (path for path in self.folder.iterdir() if path.name.endswith(f".xml{suffix}"))
        found = ((_NUMBERED.match(path.name.removesuffix(suffix)), path) for path in files)
        return [(int(match[1]), path) for match, path in found if match is not None]


def _read(path: Path) -> tuple[etree._Element, Signature]:
    """Return a document and its signature. Raise ValueError if they do not match or cannot be parsed."""
    data, signature = _verified(path)
    return xml.parse(data, source=str(path)), signature


def _verified(path: Path) -> tuple[bytes, Signature]:
    signature = Signature.parse(_signature_path(path).read_text(encoding="utf-8"))
    data = path.read_bytes()
    actual = hashlib.sha256(data).hexdigest()
    if actual != signature.sha256:
        text = f"{len(data)} bytes with SHA-256 {actual[:12]}..., its signature says {signature.sha256[:12]}..."
        raise ValueError(text)
    return data, signature


def _as_cib(configuration: etree._Element) -> etree._Element:
    document = xml.empty()
    for child in list(document):
        if child.tag == xml.CONFIGURATION:
            document.replace(child, configuration)
    xml.set_version(document, Version(0, 1, 0))
    return document


def _signature_path(path: Path) -> Path:
    return path.with_name(path.name + ".sig")


def _new(path: Path) -> Path:
    return path.with_name(path.name + ".new")


def _free_name(path: Path) -> Path:
    candidate, number = path, 1
    while presence.exists(candidate):
        candidate = path.with_name(f"{path.stem}-{number}{path.suffix}")
        number += 1
    return candidate


def _write_synced(path: Path, data: bytes, spares: Iterable[Path] = ()) -> None:
    """Write a file, and return when it is on the disk.

    If the disk is full, overwrite the first of the spare files that is large enough.
    """
    try:
        write_in_place(path, data, os.O_TRUNC)
    except OSError as error:
        if error.errno not in _FULL:
            raise
        for spare in spares:
            spare.replace(path)
            try:
                write_in_place(path, data, 0)
            except OSError as again:
                if again.errno not in _FULL:
                    raise
            else:
                return
        raise


def _age(path: Path) -> tuple[int, str]:
    return path.stat().st_mtime_ns, path.name


def _bound(folder: Path, limit: int) -> None:
    documents = sorted((path for path in folder.iterdir() if path.suffix == ".xml"), key=_age)
    for path in documents[:-limit]:
        path.unlink(missing_ok=True)
        for suffix in (".why", ".sig"):
            path.with_name(path.name + suffix).unlink(missing_ok=True)


def _reason(path: Path) -> str:
    try:
        return path.with_name(path.name + ".why").read_text(encoding="utf-8").strip()
    except OSError:
        return ""


def _report(severity: Severity, code: str, path: Path, message: str) -> ReportItem:
    return ReportItem(severity, code, str(path), message)
