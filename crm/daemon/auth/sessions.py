"""Issues and checks the logins of the web console, signed with the cluster's key.

    one-time link --open--> session --login--> requests in the name of its user

Theory of operation. A token names a user, its purpose and its end. Its HMAC is made with a key that is derived from the
cluster's key. So every member accepts a session that another member has opened, and no member stores it. A member
remembers only the serial numbers of tokens that ended early: links that were used, and sessions that were logged out.
`crm.daemon.methods.console` passes them on to the other members.

This module has no I/O and no clock.
"""

import secrets
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from crm.daemon.auth.accounts import EXISTS
from messaging.wire import keyring
from messaging.wire.keyring import Key, Keyring

LINK_S: Final = 300
"""Time to open a one-time link."""
SESSION_S: Final = 8 * 3600
"""Length of a session: one shift."""
MAX_ENDED: Final = 20_000
"""How many tokens that ended early are remembered. Beyond this number, the oldest one is forgotten."""
MAX_TOKEN_CHARACTERS: Final = 1024
_SERIAL_BYTES: Final = 16
_PURPOSE: Final = b"console sessions"


class Kind(StrEnum):
    LINK = "link"
    CHALLENGE = "challenge"
    """Text that a browser signs with the key of a certificate."""
    SESSION = "session"


@dataclass(frozen=True, slots=True)
class Token:
    """A login or a step towards it.

    `until` is in seconds since 1970. `certificate` is the number of the certificate that the user logged in with.
    """

    kind: Kind
    user: str
    until: int
    serial: str
    certificate: str = ""

    @property
    def standing(self) -> str:
        """The standing of the account when the token was made. Earlier versions did not record it."""
        _, recorded, standing = self.serial.partition("_")
        return standing if recorded or self.certificate else EXISTS


class InvalidTokenError(Exception):
    """The token is not accepted. The message gives the reason and a remedy."""


class Sessions:
    """Issues and checks tokens. `ended` maps the serial number of a token that ended early to its end."""

    def __init__(self) -> None:
        self.ended: dict[str, int] = {}

    def issue(self, ring: Keyring, kind: Kind, user: str, now_s: int, certificate: str = "", standing: str = "") -> str:
        """Return a new token for this user. `standing`: that of the account now (`crm.daemon.auth.accounts`)."""
        until = now_s + (SESSION_S if kind is Kind.SESSION else LINK_S)
        # Members of earlier versions accept no further field, but any serial number.
        serial = f"{secrets.token_hex(_SERIAL_BYTES)}_{standing}"
        body = f"{kind}.{until}.{serial}.{user.encode().hex()}-{certificate}"
        return f"{body}.{_sign(ring, body)}"

    def check(self, ring: Keyring, kind: Kind, text: str, now_s: int) -> Token:
        """Return the content of a token. Raise InvalidTokenError unless it is genuine, of this kind and still valid."""
        wrong = InvalidTokenError(
            "this is not a login link of this cluster; crm console makes one"
            if kind is Kind.LINK
            else "this is not a session of this cluster"
        )
        body, _, tag = text[:MAX_TOKEN_CHARACTERS].rpartition(".")
        try:
            mac = bytes.fromhex(tag)
            word, until, serial, who = body.split(".")
            user, _, certificate = who.partition("-")
            found = Token(Kind(word), bytes.fromhex(user).decode(), int(until), serial, certificate)
        except ValueError:
            raise wrong from None
        data = body.encode()
        genuine = any(_derived(key).verify(mac, data) for key in ring.keys.values())
        if not genuine or found.kind is not kind:
            raise wrong
        if serial in self.ended:
            text = "this link was used already" if kind is Kind.LINK else "this session was logged out"
            raise InvalidTokenError(f"{text}; crm console makes a new link")
        if found.until <= now_s:
            raise InvalidTokenError(f"this {kind} has expired; crm console makes a new link")
        return found

    def end(self, serial: str, until: int, now_s: int) -> None:
        """End a token before its time."""
        self.ended = {each: end for each, end in self.ended.items() if end > now_s}
        self.ended[serial] = until
        while len(self.ended) > MAX_ENDED:
            self.ended.pop(next(iter(self.ended)))


def _sign(ring: Keyring, body: str) -> str:
    return _derived(ring.sending).mac(body.encode()).hex()


def _derived(key: Key) -> Key:
    return keyring.Key(key.key_id, key.derive(_PURPOSE))
