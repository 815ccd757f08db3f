"""Asks a plug over HTTP. No proxy is used and no redirect is followed, so only the plug itself can answer.

Shelly's firmware 2.0 keeps 32 nonces, and answers 429 for two seconds if none is free. So one nonce serves all requests
of an action, and a busy plug is asked again.
"""

import base64
import hashlib
import http.client
import json
import re
import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import quote, urlencode

ANSWER_S: Final = 5.0
BUSY_S: Final = 10
"""Time that one action waits for a busy plug, in all. It asks once a second."""
BUSY: Final = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE)
MAX_ANSWER_BYTES: Final = 1 << 18
WRONG_PASSWORD: Final = "it refuses the user or the password"


class PlugError(Exception):
    """Raised if a plug cannot be used. The text never has the password."""


class NoAnswerError(PlugError):
    """Raised if a request gets no answer at all."""


@dataclass(slots=True)
class Web:
    """The web server of one plug."""

    host: str
    port: int
    user: str
    password: str = field(repr=False)
    sleep: Callable[[float], object] = time.sleep
    _challenge: str = field(default="", init=False)
    _uses: int = field(default=0, init=False)
    _waited_s: int = field(default=0, init=False)

    def get(self, path: str, **query: object) -> dict[str, Any]:
        """Return the JSON object at a path. It is empty if the plug has no such object."""
        address = f"{path}?{urlencode(query, quote_via=quote)}" if query else path
        status, body = self._logged_in(address)
        while status in BUSY:
            if self._waited_s >= BUSY_S:
                raise PlugError(f"it is still busy after {BUSY_S} s (HTTP {status}); another program may ask too often")
            self._challenge = ""  # An outdated nonce counts as a failed login, which prolongs the refusal.
            self._waited_s += 1
            self.sleep(1)
            status, body = self._logged_in(address)
        if status == HTTPStatus.FORBIDDEN:
            raise PlugError("it refuses the request (HTTP 403)")
        if status == HTTPStatus.UNAUTHORIZED:
            raise PlugError(WRONG_PASSWORD if self.password else "it needs a password")
        try:
            found = json.loads(body)
        except ValueError, RecursionError:
            return {}
        return found if status == HTTPStatus.OK and isinstance(found, dict) else {}

    def _logged_in(self, address: str) -> tuple[int, bytes]:
        status, challenge, body = self._request(address)
        if status == HTTPStatus.UNAUTHORIZED and challenge and self.password:
            self._challenge, self._uses = challenge, 0
            status, _, body = self._request(address)
        return status, body

    def _request(self, address: str) -> tuple[int, str, bytes]:
        headers = {"Authorization": self._proof(self._challenge, address)} if self._challenge else {}
        try:
            connection = http.client.HTTPConnection(self.host, self.port, timeout=ANSWER_S)
            try:
                connection.connect()
                # With SetOption128 0, Tasmota wants its own IPv4 address or host name here. A DNS alias does not do.
                peer = connection.sock.getpeername()[0]
                own = peer if ":" not in peer else f"[{self.host}]" if ":" in self.host else self.host
                headers["Referer"] = f"http://{own}/"
                connection.request("GET", address, headers=headers)
                answer = connection.getresponse()
                return answer.status, answer.getheader("WWW-Authenticate", ""), answer.read(MAX_ANSWER_BYTES)
            finally:
                connection.close()
        except OSError as error:
            raise NoAnswerError(f"it does not answer ({error.strerror or error})") from None
        except http.client.HTTPException, UnicodeError:
            raise PlugError("there is no web server at this address") from None

    def _proof(self, challenge: str, address: str) -> str:
        """Answer a challenge. Shelly's digest uses SHA-256 (RFC 7616)."""
        if not challenge.lower().startswith("digest"):
            return "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        given = {name: quoted or bare for name, quoted, bare in re.findall(r'(\w+)=(?:"([^"]*)"|([^,\s]*))', challenge)}
        realm, nonce, own = given.get("realm", ""), given.get("nonce", ""), secrets.token_hex(8)
        self._uses += 1
        count = f"{self._uses:08x}"
        response = _hash(_hash(self.user, realm, self.password), nonce, count, own, "auth", _hash("GET", address))
        return (
            f'Digest username="{self.user}", realm="{realm}", nonce="{nonce}", uri="{address}", algorithm=SHA-256, '
            f'response="{response}", qop=auth, nc={count}, cnonce="{own}"'
        )


def _hash(*parts: str) -> str:
    return hashlib.sha256(":".join(parts).encode()).hexdigest()
