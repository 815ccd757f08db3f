"""Keep secrets out of pages.

Theory of operation. A change is prepared on one page and committed on the next. So its form must contain what the user
has typed, including passwords. A saved page or a screenshot must not show them. So the form contains the draft in
encrypted form (`sealed`). Only this console can decrypt it, with a key that is derived from the session. A text that
the user can continue to edit has a mark such as `******1` in place of each secret. `restored` puts the secrets back.

A sealed draft also names its session, encrypted with a key that only this process has (`sealed_in`). So the console can
tell whose draft it is after the session has ended.

`agents.common.secrecy` says what is secret.
"""

import base64
import hashlib
import json
import re
import secrets
from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, field, fields
from typing import Any, Final

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from agents.common import secrecy
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import HIDDEN
from crm.console.drafts import Draft
from crm.console.forms.entries import Entries

NONCE_BYTES: Final = 12
_PROCESS_KEY: Final = secrets.token_bytes(32)
_MARK: Final = re.compile(re.escape(HIDDEN) + r"\d+")


@dataclass(slots=True)
class Cover:
    """Replaces secrets by marks such as `******1`.

    `names`: further parameters that are secret, although their names do not show it.
    """

    names: Collection[str] = ()
    values: dict[str, str] = field(default_factory=dict)
    """Secrets by their marks."""

    def text(self, text: str) -> str:
        """Return a text in the configure language, or in XML, without its secrets."""
        return secrecy.replaced(text, self._mark, self.names)

    def value(self, name: str, value: str) -> str:
        """Return the value of a field without its secrets."""
        if value and secrecy.is_secret(name, value, self.names):
            return self._mark(value)
        return secrecy.replaced(value, self._mark, self.names, name)

    def hides(self, name: str) -> bool:
        """Return whether a parameter of this name is secret."""
        return secrecy.is_secret(name, declared=self.names)

    def _mark(self, value: str) -> str:
        if value.startswith(HIDDEN):
            return value
        mark = f"{HIDDEN}{len(self.values) + 1}"
        self.values[mark] = value
        return mark

    def message(self, text: str) -> str:
        """Return a message without the secrets that were found so far, and without other secrets in it."""
        return secrecy.covered(text, self.values.values(), self.names)


def sealed(draft: Draft, cover: Cover, session: str) -> str:
    """Return a draft and its secrets in encrypted form. Only this console can read it, and only in this session."""
    # The page may go on at another node. `parameters`: 0.6.0 reads it.
    plain = json.dumps({"draft": asdict(draft) | {"parameters": ()}, "marks": cover.values})
    return f"{_encrypted(_PROCESS_KEY, session)}.{sealed_text(plain, session)}"


def sealed_in(text: str) -> str:
    """Return the session in which this process has sealed a draft; "" if it has not."""
    return _decrypted(_PROCESS_KEY, text.partition(".")[0])


def opened(text: str, session: str) -> tuple[Draft, Mapping[str, str]]:
    """Return the draft of a form, and the secrets by their marks.

    Raise ApiError if the form is damaged or from another login.
    """
    found = json.loads(opened_text(text.rpartition(".")[2], session))
    draft = found["draft"]
    draft["secret"] = tuple(draft["secret"])
    # A console of 0.6.0 seals further fields, which are empty.
    known: dict[str, Any] = {each.name: draft[each.name] for each in fields(Draft) if each.name in draft}
    known["entries"] = draft["entries"] and Entries(**draft["entries"])
    return Draft(**known), found["marks"]


def sealed_text(plain: str, session: str) -> str:
    """Return a text in a form that only this session can read."""
    return _encrypted(_key(session), plain)


def opened_text(text: str, session: str) -> str:
    """Undo `sealed_text`. Raise ApiError if the text is damaged or from another login."""
    plain = _decrypted(_key(session), text)
    if not plain:
        raise ApiError(errors.BAD_REQUEST, "this form is from an earlier login: begin the change again")
    return plain


def _encrypted(key: bytes, text: str) -> str:
    nonce = secrets.token_bytes(NONCE_BYTES)
    return base64.b64encode(nonce + AESGCM(key).encrypt(nonce, text.encode(), None)).decode()


def _decrypted(key: bytes, text: str) -> str:
    """Return the plain text; "" if the text is damaged, or was made with another key."""
    try:
        data = base64.b64decode(text, validate=True)
        return AESGCM(key).decrypt(data[:NONCE_BYTES], data[NONCE_BYTES:], None).decode()
    except ValueError, InvalidTag:
        return ""


def restored(text: str, marks: Mapping[str, str]) -> str:
    """Return a text with its secrets in place of their marks."""
    return _MARK.sub(lambda found: marks.get(found[0], found[0]), text)


def _key(session: str) -> bytes:
    return hashlib.sha256(b"vigil draft " + session.encode()).digest()
