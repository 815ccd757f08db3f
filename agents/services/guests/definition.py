"""Keeps libvirt's definition of a machine equal to the cluster's.

Theory of operation. The cluster has the definition in a parameter, so a node that was off has it, too. libvirt has it
only on the node that runs the machine. So the other nodes offer no second copy, and no outdated definition.

A note on the node has digests of both at their last agreement. If libvirt's file differs from the note, a person has
edited it. A definition that is replaced or removed is kept as a file first.
"""

import base64
import gzip
import hashlib
import re
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from agents.common.linux import durable, presence
from agents.sdk.errors import AgentFailure, Misconfigured
from agents.services.guests.programs import PROBING_S, virsh

DEFINED: Final = Path("/etc/libvirt/qemu")
SAVED: Final = Path("/var/lib/libvirt/qemu/save")
KEPT: Final = Path("/var/lib/libvirt/vigil")
_KEEP_TPM: Final = "--keep-tpm"


def pack(xml: str) -> str:
    return base64.b64encode(gzip.compress(xml.encode(), mtime=0)).decode()


def unpack(packed: str, name: str) -> str:
    """Return the XML. Raise Misconfigured unless it defines the machine with this name."""
    try:
        xml = gzip.decompress(base64.b64decode(packed)).decode()
        found = ElementTree.fromstring(xml).findtext("name")
    except ValueError, OSError, EOFError, zlib.error, ElementTree.ParseError:
        raise Misconfigured("the definition is damaged; expected the output of: gzip < FILE.xml | base64 -w0") from None
    if found != name:
        raise Misconfigured(f"the definition is that of {found}; expected that of {name}")
    return xml


class Definition:
    def __init__(self, name: str) -> None:
        self._name = name
        self._file = DEFINED / f"{name}.xml"
        self._note = KEPT / f"{name}.agreed"

    @property
    def exists(self) -> bool:
        return presence.exists(self._file)

    @property
    def is_known(self) -> bool:
        return self.exists and bool(self._agreed())

    @property
    def is_edited(self) -> bool:
        return self.is_known and self._agreed()[0] != self.version()

    @property
    def starts_at_boot(self) -> bool:
        return presence.is_symlink(DEFINED / "autostart" / self._file.name)

    def comes_from(self, packed: str) -> bool:
        return self.exists and self._agreed()[1:] == [_digest(packed.encode())]

    def version(self) -> str:
        return _digest(self._file.read_bytes())

    def read(self) -> str:
        return pack(self._xml())

    def _xml(self) -> str:
        return virsh("dumpxml", "--inactive", "--security-info", "--domain", self._name)

    def agree(self, version: str, packed: str) -> None:
        _write(self._note, f"{version} {_digest(packed.encode())}\n".encode())

    def forget(self) -> None:
        self._note.unlink(missing_ok=True)

    def install(self, packed: str) -> None:
        self._keep()
        self.forget()
        virsh("define", "/dev/stdin", limit_s=PROBING_S, text=unpack(packed, self._name))
        self.agree(self.version(), packed)

    def end_autostart(self) -> None:
        if self.starts_at_boot:
            virsh("autostart", "--disable", "--domain", self._name)
            durable.flush(DEFINED / "autostart")  # After a power cut, libvirt must not start a second copy.

    def set_memory_aside(self) -> None:
        """Keep what `virsh managedsave` has written from libvirt. It would destroy a disk that has changed since."""
        with suppress(FileNotFoundError):
            (SAVED / f"{self._name}.save").replace(SAVED / f"{self._name}.aside")

    def remove(self) -> None:
        """Undefine the machine."""
        if self.exists:
            self.set_memory_aside()
            self._keep()
            self.end_autostart()
            try:
                self._undefine()
            except AgentFailure as failure:
                if _KEEP_TPM not in str(failure):
                    raise
                self._make_tpm_persistent()
                self._undefine()
        self.forget()

    def _undefine(self) -> None:
        tpm = [_KEEP_TPM] if would_lose_tpm(self._file.read_bytes()) else []
        virsh("undefine", "--managed-save", "--keep-nvram", *tpm, "--domain", self._name)

    def _make_tpm_persistent(self) -> None:
        """Let the keys outlive the definition. libvirt has this attribute since 7.0, and drops it before."""
        xml = self._xml().replace("<backend type='emulator'", "<backend type='emulator' persistent_state='yes'")
        self.forget()  # This change must not reach the cluster as a person's edit.
        virsh("define", "/dev/stdin", text=xml)

    def _keep(self) -> None:
        if self.exists:
            _write(KEPT / f"{self._name}.{self.version()[:8]}.xml", self._file.read_bytes())

    def _agreed(self) -> list[str]:
        return self._note.read_text(encoding="ascii").split() if presence.exists(self._note) else []


def would_lose_tpm(xml: bytes) -> bool:
    """Return whether a plain `undefine` deletes the keys in a TPM. Before libvirt 8.9, no option prevents that."""
    return any(
        b"'emulator'" in backend and b"persistent_state='yes'" not in backend
        for backend in re.findall(rb"<backend [^>]*>", xml.replace(b'"', b"'"))
    )


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _write(path: Path, data: bytes) -> None:
    KEPT.mkdir(mode=0o700, exist_ok=True)  # A definition may have the password of a screen.
    new = path.with_suffix(".new")
    new.write_bytes(data)
    new.replace(path)
