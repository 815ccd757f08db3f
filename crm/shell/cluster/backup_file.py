"""Pack a backup of a cluster into one encrypted file, and unpack it. Works on bytes, without I/O.

    MAGIC  salt (16)  nonce (12)  AES-256-GCM of the gzipped JSON document

The key is derived from the password with scrypt (RFC 7914). The FIPS provider of OpenSSL has no scrypt. There the key
comes from PBKDF2 (RFC 8018), and the file begins with FIPS_MAGIC. The file has all secrets of the cluster, including
passwords and keys. So there is no form without encryption.
"""

import gzip
import hashlib
import json
import secrets
import unicodedata
import zlib
from typing import Any, Final

from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from crm.shell.session import ShellError

MAGIC: Final = b"VIGIL BACKUP 1\n"
FIPS_MAGIC: Final = b"VIGIL BACKUP PBKDF2\n"
PBKDF2_ROUNDS: Final = 600_000
"""OWASP's number for SHA-256. It is part of the format."""
_ANY: Final = b"VIGIL BACKUP "
SALT_BYTES: Final = 16
NONCE_BYTES: Final = 12
LEAST_PASSWORD: Final = 8
"""Minimum length in characters. An attacker may get the file and have years to guess the password."""
MAX_BYTES: Final = 256 << 20
"""Maximum size of the document. A CIB may have tens of MiB."""


def pack(document: dict[str, Any], password: str) -> bytes:
    """Return the document as an encrypted backup file. Raise ShellError if the password is too short."""
    if len(password) < LEAST_PASSWORD:
        raise ShellError(f"the password has {len(password)} characters; expected at least {LEAST_PASSWORD}")
    salt, nonce = secrets.token_bytes(SALT_BYTES), secrets.token_bytes(NONCE_BYTES)
    text = gzip.compress(json.dumps(document).encode(), mtime=0)
    magic = MAGIC if _system_allows_scrypt() else FIPS_MAGIC
    return magic + salt + nonce + AESGCM(_key(magic, password, salt)).encrypt(nonce, text, magic)


def unpack(data: bytes, password: str) -> dict[str, Any]:
    """Return the document in a backup file.

    Raise ShellError if the file is no backup, or is damaged, or if the password is wrong.
    """
    magic = FIPS_MAGIC if data.startswith(FIPS_MAGIC.rstrip()) else MAGIC
    if not data.startswith(magic):
        if data.startswith(magic.rstrip()):
            raise ShellError("the backup is damaged: a program has changed its line ends. Copy it as a binary file")
        if data.startswith(_ANY):
            raise ShellError("this backup was made by a newer version of Vigil")
        raise ShellError("this is no backup; expected a file that `crm cluster backup` wrote")
    head = len(magic)
    salt, nonce = data[head : head + SALT_BYTES], data[head + SALT_BYTES : head + SALT_BYTES + NONCE_BYTES]
    sealed = data[head + SALT_BYTES + NONCE_BYTES :]
    try:
        try:
            text = AESGCM(_key(magic, password, salt)).decrypt(nonce, sealed, magic)
        except InvalidTag:  # Backups of 0.6.0 have a byte-order mark from standard input in their password.
            text = AESGCM(_key(magic, f"\ufeff{password}", salt)).decrypt(nonce, sealed, magic)
        unpacker = zlib.decompressobj(wbits=31)
        plain = unpacker.decompress(text, MAX_BYTES)
        document = json.loads(plain)
    except InvalidTag, ValueError, zlib.error:
        raise ShellError("the backup cannot be opened: the password is another one, or the file is damaged") from None
    if not isinstance(document, dict):
        raise ShellError("the backup has no document in it")
    return document


def _system_allows_scrypt() -> bool:
    try:
        hashlib.scrypt(b"", salt=b"", n=2, r=1, p=1)
    except AttributeError, ValueError:
        return False
    return True


def _key(magic: bytes, password: str, salt: bytes) -> bytes:
    # The same letters can be typed or saved as different characters (é as one or two).
    secret = unicodedata.normalize("NFC", password).encode()
    if magic == FIPS_MAGIC:
        return hashlib.pbkdf2_hmac("sha256", secret, salt, PBKDF2_ROUNDS)
    try:
        # This library usually has its own OpenSSL. So a backup still opens after the system has changed to FIPS.
        return Scrypt(salt, 32, n=1 << 15, r=8, p=1).derive(secret)
    except UnsupportedAlgorithm:
        raise ShellError("this backup needs scrypt, which FIPS forbids; restore it while FIPS is off") from None
