"""Reads the key file. Its keys authenticate every frame.

Each line of the file has the id of a key and its hexadecimal digits (`ID HEX`). Blank lines and lines that begin with
`#` are skipped. This node sends with the first key, and accepts all of them.

So a key can be replaced without an outage. First add the new key below the old one on all nodes. Then move it to the
top on all nodes. Finally, remove the old one.

A program that can read the file can send as any node. So the file must have mode 0600 (or stricter).
"""

import hmac
import os
import stat
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from agents.common import secret_input
from agents.common.foreign_text import command_line
from agents.common.linux.durable import write_atomically
from messaging.errors import SetupError

KEY_BYTES = 32
"""Length of a generated key, and minimum for every key. A SHA-256 hash has the same length (RFC 2104, section 3)."""

MAX_KEY_BYTES = 128
MAX_KEYS = 16
MAX_KEY_ID = 0xFFFF
MAC_BYTES = 32


class Key:
    """One secret with its id. Keeps the keyed hash state, because setting it up costs more than using it."""

    __slots__ = ("_secret", "_state", "key_id")

    def __init__(self, key_id: int, secret: bytes) -> None:
        self.key_id = key_id
        self._secret = secret
        self._state = hmac.new(secret, digestmod="sha256")

    def mac(self, *parts: bytes | memoryview) -> bytes:
        """Return the HMAC-SHA256 over the parts, one after the other."""
        state = self._state.copy()
        for part in parts:
            state.update(part)
        return state.digest()

    def derive(self, *purpose: bytes) -> bytes:
        """Return a key of 32 bytes for one purpose, derived from the secret. The secret itself only signs.

        The label "vigil derive 1" makes sure that no signature equals a derived key: frames and handshakes begin with
        other bytes. The length before each part makes ("ab", "c") and ("a", "bc") different.
        """
        parts = [len(part).to_bytes(2, "big") + part for part in purpose]
        return self.mac(b"vigil derive 1", *parts)

    @property
    def line(self) -> str:
        """The line of this key in a key file."""
        return f"{self.key_id} {self._secret.hex()}"

    def verify(self, tag: bytes, *parts: bytes | memoryview) -> bool:
        """Return whether the tag belongs to these parts. Takes the same time for every wrong tag."""
        return hmac.compare_digest(self.mac(*parts), tag)


@dataclass(frozen=True, slots=True)
class Keyring:
    """The keys by id, and the key for sending."""

    sending: Key
    keys: dict[int, Key]

    def find(self, key_id: int) -> Key | None:
        return self.keys.get(key_id)


def render(keys: Iterable[Key]) -> str:
    """Return the text of a key file. The first key is the one for sending."""
    return "".join(f"{key.line}\n" for key in keys)


def write(path: Path, keys: Iterable[Key]) -> None:
    """Replace a key file. A crash leaves either the old or the new file. Only the owner can ever read it.

    Raise OSError if it cannot be written.
    """
    # The nodes of a lab may share one file, and have equal process ids.
    write_atomically(path, render(keys).encode("ascii"), name=f"{os.urandom(4).hex()}.new")


def generate(key_id: int = 1) -> str:
    """Return the text of a new key file with one random key."""
    return f"{key_id} {os.urandom(KEY_BYTES).hex()}\n"


def load(path: Path) -> Keyring:
    """Read a key file. Raise SetupError if it cannot be read, if others may read it, or if lines are wrong."""
    try:
        with path.open("rb") as file:
            mode = stat.S_IMODE(os.fstat(file.fileno()).st_mode)
            text = secret_input.read_from(file, str(path))
    except FileNotFoundError:
        raise SetupError(
            f"cannot read the key file {path}: it does not exist. Copy it from another node of the cluster. "
            f"Only for a new cluster, "
            "make one with: crm cluster keygen"
        ) from None
    except PermissionError:
        raise SetupError(
            f"cannot read the key file {path}: this user may not. Run the command as root; the file belongs to root: "
            f"{command_line(('chown', 'root:', path))}"
        ) from None
    except OSError as error:
        raise SetupError(f"cannot read the key file {path}: {error.strerror}") from None
    except secret_input.SecretError as error:
        raise SetupError(f"this is not a key file: {error}") from None
    if mode & 0o077:
        repair = command_line(("chmod", "600", path))
        raise SetupError(f"{path} has mode {mode:04o}, others could read the keys; expected 0600: {repair}")
    return parse(text, str(path))


def parse(text: str, where: str) -> Keyring:
    """Parse the text of a key file. Raise SetupError with a list of all faulty lines."""
    keys: dict[int, Key] = {}
    faults: list[str] = []
    for number, line in enumerate(text.splitlines(), start=1):
        words = line.split()
        if not words or words[0].startswith("#"):
            continue
        fault = _line_fault(words, keys)
        if fault:
            faults.append(f"{where}:{number}: {fault}")
            continue
        keys[int(words[0])] = Key(int(words[0]), bytes.fromhex(words[1]))
    if not keys and not faults:
        faults.append(f"{where}: no key in it; make one with: crm cluster keygen")
    if len(keys) > MAX_KEYS:
        faults.append(f"{where}: {len(keys)} keys, at most {MAX_KEYS} are of use")
    if faults:
        raise SetupError("\n".join(faults))
    return Keyring(sending=next(iter(keys.values())), keys=keys)


def _line_fault(words: list[str], keys: dict[int, Key]) -> str:
    if len(words) != 2:
        return f"expected 'ID HEX', got {len(words)} words"
    if not words[0].isdecimal() or not 1 <= int(words[0]) <= MAX_KEY_ID:
        return f"key id {words[0][:20]!r}: expected a number from 1 to {MAX_KEY_ID}"
    if int(words[0]) in keys:
        return f"key id {words[0]} is used twice"
    try:
        secret = bytes.fromhex(words[1])
    except ValueError:
        return f"key {words[0]}: expected hexadecimal digits"
    if not KEY_BYTES <= len(secret) <= MAX_KEY_BYTES:
        return f"key {words[0]} has {len(secret)} bytes: expected {KEY_BYTES} to {MAX_KEY_BYTES}"
    return ""
