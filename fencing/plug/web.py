"""Asks a plug over HTTP. No proxy is used and no redirect is followed, so only the plug itself can answer."""

from __future__ import annotations

import base64
import hashlib
import http.client
import json
import re
import secrets
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import quote, urlencode

ANSWER_S: Final = 5.0
MAX_ANSWER_BYTES: Final = 1 << 18
WRONG_PASSWORD: Final = "it refuses the user or the password"


class PlugError(Exception):
    """Raised if a plug cannot be used. The text never has the password."""


@dataclass(frozen=True, slots=True)
class Web:
    """The web server of one plug."""

    host: str
    port: int
    user: str
    password: str = field(repr=False)

    def get(self, path: str, **query: object) -> dict[str, Any]:
        """Return the JSON object at a path. It is empty if the plug has no such object."""
        address = f"{path}?{urlencode(query, quote_via=quote)}" if query else path
        status, challenge, body = self._request(address, {})
        if status == HTTPStatus.UNAUTHORIZED and challenge and self.password:
            status, _, body = self._request(address, {"Authorization": self._proof(challenge, address)})
        if status == HTTPStatus.UNAUTHORIZED:
            raise PlugError(WRONG_PASSWORD if self.password else "it needs a password")
        try:
            found = json.loads(body)
        except (ValueError, RecursionError):
            return {}
        return found if status == HTTPStatus.OK and isinstance(found, dict) else {}

    def _request(self, address: str, headers: dict[str, str]) -> tuple[int, str, bytes]:
        try:
            connection = http.client.HTTPConnection(self.host, self.port, timeout=ANSWER_S)
            try:
                connection.request("GET", address, headers=headers)
                answer = connection.getresponse()
                return answer.status, answer.getheader("WWW-Authenticate", ""), answer.read(MAX_ANSWER_BYTES)
            finally:
                connection.close()
        except OSError as error:
            raise PlugError(f"it does not answer ({error.strerror or error})") from None
        except (http.client.HTTPException, UnicodeError):
            raise PlugError("there is no web server at this address") from None

    def _proof(self, challenge: str, address: str) -> str:
        """Answer a challenge. Shelly's digest uses SHA-256 (RFC 7616), which urllib has only since Python 3.14."""
        if not challenge.lower().startswith("digest"):
            return "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        given = {name: quoted or bare for name, quoted, bare in re.findall(r'(\w+)=(?:"([^"]*)"|([^,\s]*))', challenge)}
        realm, nonce, own = given.get("realm", ""), given.get("nonce", ""), secrets.token_hex(8)
        response = _hash(_hash(self.user, realm, self.password), nonce, "00000001", own, "auth", _hash("GET", address))
        return (
            f'Digest username="{self.user}", realm="{realm}", nonce="{nonce}", uri="{address}", algorithm=SHA-256, '
            f'response="{response}", qop=auth, nc=00000001, cnonce="{own}"'
        )


def _hash(*parts: str) -> str:
    return hashlib.sha256(":".join(parts).encode()).hexdigest()
