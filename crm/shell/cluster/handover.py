"""Hand a cluster's configuration and keys from a member to a machine that joins. TLS 1.3 authenticates both sides.

    member                                   machine that joins
    Invitation(...)  -> token, read out or pasted -> Token.parse(text)
    serve(...)       <----- TLS, a few lines of JSON -----> received(token)

Theory of operation. The token has the member's address, the fingerprint of a certificate made for this invitation, and
a secret. The joining machine only talks to the owner of that certificate. Both sides derive the same authority from the
secret, and the member only talks to a client that it has signed. So a listener in between learns nothing, and nobody
can join without the token. The certificates' dates are ignored, because a new machine's clock may be wrong.

Keys are on the curve P-256, which FIPS allows.
docs/internals/decisions/0009-joining-with-a-token.md has the reasons.
"""

import base64
import contextlib
import datetime
import hashlib
import hmac
import json
import secrets
import socket
import ssl
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from crm.config.certificates import Authority, Credentials, Role
from crm.config.ports import Port
from crm.shell.cluster import firewall
from crm.shell.session import ShellError

FINGERPRINT_BYTES: Final = 32
SECRET_BYTES: Final = 16
MAX_LINE: Final = 1 << 20
"""Maximum size of a message in bytes. A configuration of 255 nodes is far smaller."""
GREETING_LIMIT_S: Final = 10.0
"""Time limit for the handshake and the first line. A silent client would keep others waiting."""
JOINING_LIMIT_S: Final = 120.0
"""Time limit from the hand-over until the joining machine reports its result."""
END: Final = datetime.datetime(9999, 1, 1, tzinfo=datetime.UTC)


@dataclass(frozen=True, slots=True)
class Token:
    host: str
    port: int
    fingerprint: bytes
    secret: bytes

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}/{base64.urlsafe_b64encode(self.fingerprint + self.secret).decode()}"

    @classmethod
    def parse(cls, text: str) -> Token:
        """Return the token from its text. Raise ShellError if the text is no token, or was not copied completely."""
        where, _, code = text.strip().partition("/")
        host, _, port = where.rpartition(":")
        try:
            data = base64.b64decode(code, altchars=b"-_", validate=True)
        except ValueError:
            data = b""
        if not host or not port.isdecimal() or len(data) != FINGERPRINT_BYTES + SECRET_BYTES:
            raise ShellError("this is no whole token; expected what `crm cluster invite` printed: ADDRESS:PORT/CODE")
        return cls(host.strip("[]"), int(port), data[:FINGERPRINT_BYTES], data[FINGERPRINT_BYTES:])


class Invitation:
    """Waits for a machine with the token.

    Opens its port at once, so that a used port is reported before anybody has the token.
    """

    def __init__(self, host: str, port: int) -> None:
        secret = secrets.token_bytes(SECRET_BYTES)
        own = Authority(secret).issue("invitation", Role.GATEWAY)
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._context.minimum_version = ssl.TLSVersion.TLSv1_3
        self._context.verify_mode = ssl.CERT_REQUIRED
        self._context.load_verify_locations(cadata=own.trusted.decode())
        _load(self._context, own)
        try:
            family = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0][0]
            self._socket = socket.create_server((host, port), family=family)
        except OSError as error:
            raise ShellError(f"cannot listen on {host} port {port}: {error.strerror}") from None
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(own.certificate.decode())).digest()
        self.token = Token(host, self._socket.getsockname()[1], fingerprint, secret)

    def close(self) -> None:
        self._socket.close()

    def serve(self, files: Mapping[str, Any], limit_s: float, say: Callable[[str], None]) -> None:
        """Wait until a machine with the token has got `files` and joined. Raise ShellError after `limit_s` seconds.

        A failed attempt may be repeated. A machine without the token learns nothing.
        """
        deadline = time.monotonic() + limit_s
        while (left := deadline - time.monotonic()) > 0:
            self._socket.settimeout(left)
            try:
                connection, (peer, *_) = self._socket.accept()
            except TimeoutError:
                break
            try:
                problem = self._hand_over(connection, files)
            except (OSError, ValueError) as error:  # Errors of ssl are OSErrors, too.
                say(f"somebody at {peer} did not get anything: {error}")
                continue
            if not problem:
                return
            say(f"{peer} could not join: {problem}. It can try again")
        raise ShellError(f"nobody has joined within {limit_s / 60:.0f} minutes; the token is of no use any more")

    def _hand_over(self, connection: socket.socket, files: Mapping[str, Any]) -> str:
        """Give the files to one machine. Return what went wrong there, or an empty text if it has joined."""
        connection.settimeout(GREETING_LIMIT_S)
        with (
            connection,
            self._context.wrap_socket(connection, server_side=True) as stream,
            stream.makefile("rwb") as file,
        ):
            _receive(file)
            _send(file, files)
            stream.settimeout(JOINING_LIMIT_S)
            return str(_receive(file)["problem"])


@contextmanager
def received(token: Token) -> Iterator[dict[str, Any]]:
    """Get the cluster's files from a member and yield them. Then tell the member whether the `with` block succeeded.

    Raise ShellError if the member cannot be reached, or did not make the token.
    """
    try:
        with _connect(token) as stream, stream.makefile("rwb") as file:
            _send(file, {"joins": socket.gethostname()})
            files = _receive(file)
            try:
                yield files
            except BaseException as error:
                with contextlib.suppress(OSError):
                    _send(file, {"problem": str(error) or type(error).__name__})
                raise
            with contextlib.suppress(OSError):  # The machine has joined, even if the member does not get this message.
                _send(file, {"problem": ""})
    except ssl.SSLError, ConnectionResetError, BrokenPipeError:
        raise ShellError(
            f"{token.host} does not take this token; ask for a new one:  crm cluster invite NAME"
        ) from None
    except (OSError, ValueError) as error:
        raise ShellError(
            f"cannot get the cluster's files from {token.host} port {token.port}: {error}; "
            f"is `crm cluster invite` still waiting there, and the port open?",
            tuple(firewall.commands([Port(str(token.port), "tcp")], f"on {token.host}")),
        ) from None


def _send(file: Any, message: Mapping[str, Any]) -> None:
    file.write(json.dumps(message).encode() + b"\n")
    file.flush()


def _receive(file: Any) -> dict[str, Any]:
    line = file.readline(MAX_LINE)
    if not line.endswith(b"\n"):
        raise ValueError("the connection ended" if len(line) < MAX_LINE else "a message is too long")
    message = json.loads(line)
    if not isinstance(message, dict):
        raise ValueError("an answer that is none")
    return message


def _connect(token: Token) -> ssl.SSLSocket:
    """Return a connection to the member that made the token. Raise ShellError if another machine answers."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # The fingerprint below is a stronger check.
    _load(context, Authority(token.secret).issue("invited", Role.USER))
    with socket.create_connection((token.host, token.port), GREETING_LIMIT_S) as plain:
        try:
            stream = context.wrap_socket(plain)
        except ssl.SSLError as error:
            raise ShellError(
                f"TLS with {token.host} has failed ({error.reason}). "
                "You can copy the member's files instead, for:  crm cluster join --config FILE --key FILE"
            ) from None
    shown = stream.getpeercert(binary_form=True) or b""
    if not hmac.compare_digest(hashlib.sha256(shown).digest(), token.fingerprint):
        stream.close()
        raise ShellError(
            f"{token.host} port {token.port} is not the machine that made this token; nothing was taken from it"
        )
    return stream


def _load(context: ssl.SSLContext, own: Credentials) -> None:
    """Load a key and its certificate into an SSL context.

    The ssl module reads keys only from files, so there is a temporary one.
    """
    with tempfile.TemporaryDirectory(prefix="vigil-") as folder:  # The folder has mode 0700.
        path = Path(folder) / "pem"
        path.write_bytes(own.key + own.certificate)
        context.load_cert_chain(path)
