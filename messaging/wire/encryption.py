"""Encrypts frames and streams with AES-256-GCM, if it is configured. `cryptography` is loaded on first use.

Nonces are never used twice under one key, because every key that encrypts is used by one sender for one thing only:

| what | key derived from the ring's key and | nonce |
|---|---|---|
| datagrams and serial frames | cluster, sender, incarnation, link | the sequence on that link |
| records of a stream | both ends' fresh random numbers, the direction | the record's place |
| a new key on its way | a secret that both ends have just agreed on (X25519) | 96 random bits |

A restart gives other keys, because each incarnation has its own number. The daemon writes this number to disk before it
sends anything. If the disk has lost it, the next number comes from the clock in milliseconds.

Do not revert a *running* cluster node to a snapshot. It would use nonces a second time, for other contents. The other
members refuse its packets until its numbers are higher than those that they have seen.
"""

from collections.abc import Callable

TAG_BYTES = 16
NONCE_BYTES = 12


SECRET_BYTES = 32


def public_of(secret: bytes) -> bytes:
    """Return the public part of a random secret, for an agreement with the other end (X25519, RFC 7748)."""
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

    return X25519PrivateKey.from_private_bytes(secret).public_key().public_bytes_raw()


def agree(secret: bytes, public: bytes) -> bytes:
    """Return a secret that both ends can compute, but no listener. Raise ValueError if the public part is invalid."""
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

    return X25519PrivateKey.from_private_bytes(secret).exchange(X25519PublicKey.from_public_bytes(public))


class Sealer:
    """Encrypts with one derived key. `number` is the nonce: never use one twice for `seal`."""

    __slots__ = ("_open", "_seal")

    def __init__(self, key: bytes) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        cipher = AESGCM(key)
        self._seal: Callable[[bytes, bytes, bytes], bytes] = cipher.encrypt
        self._open: Callable[[bytes, bytes, bytes], bytes] = cipher.decrypt

    def seal(self, number: int, plain: bytes, beside: bytes) -> bytes:
        """Return the ciphertext with its tag. `beside`: data that the tag also authenticates."""
        return self._seal(number.to_bytes(NONCE_BYTES, "big"), plain, beside)

    def open(self, number: int, sealed: bytes, beside: bytes) -> bytes | None:
        """Return the plaintext. Return None if the ciphertext, `number` or `beside` is not the original one."""
        from cryptography.exceptions import InvalidTag

        try:
            return self._open(number.to_bytes(NONCE_BYTES, "big"), sealed, beside)
        except InvalidTag, ValueError:  # ValueError: shorter than a tag
            return None
