"""Checks logins: a password of this machine, or a certificate of this cluster and its key.

Theory of operation. The daemon starts a separate process, `python -m crm.daemon.auth.logins`, which reads the proof
from standard input and returns the user. So PAM, whose modules may block or crash, and the libraries for certificates
stay out of the daemon. A browser proves a certificate by signing a challenge; the key never leaves the browser.
"""

import datetime
import json
import os
import sys
from collections import deque
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.process import run_process
lazy from crm.cib.records.certificates import number_of

SERVICE: Final = "vigil"
"""Name of the PAM service: /etc/pam.d/vigil, or `other` if that file does not exist."""
LIMIT_S: Final = 20.0
WINDOW_S: Final = 600
"""Time for which a failed login counts."""
MAX_FAILED: Final = 5
"""Failed logins for a user from one address. After that, only waiting or a login link helps."""
MAX_FROM_ADDRESS: Final = 30
MAX_KNOWN: Final = 10_000
"""Number of names and addresses whose failed logins are remembered."""
_SIGNATURE_BYTES: Final = 64
_DISALLOW_NULL_AUTHTOK: Final = 1
"""Flag of pam_authenticate(3). It overrides Debian's `nullok`, which accepts any text for an empty password."""


class Attempts:
    """Failed logins by user and address."""

    def __init__(self) -> None:
        self._failed: dict[tuple[str, str], deque[float]] = {}

    def allowed(self, user: str, address: str, now_s: float) -> bool:
        """Return whether another attempt is allowed."""
        limits = (((user, address), MAX_FAILED), (("", address), MAX_FROM_ADDRESS))
        return all(self._count(key, now_s) < limit for key, limit in limits)

    def failed(self, user: str, address: str, now_s: float) -> None:
        """Remember a failed login."""
        for key in ((user, address), ("", address)):
            self._failed.setdefault(key, deque(maxlen=MAX_FROM_ADDRESS)).append(now_s)
        while len(self._failed) > MAX_KNOWN:
            self._failed.pop(next(iter(self._failed)))

    def _count(self, key: tuple[str, str], now_s: float) -> int:
        times = self._failed.get(key)
        if times is None:
            return 0
        while times and times[0] <= now_s - WINDOW_S:
            times.popleft()
        if not times:
            del self._failed[key]
        return len(times)


async def ask(proof: Mapping[str, str]) -> dict[str, str] | None:
    """Return the user that a proof belongs to, or None for a wrong proof. Raise ApiError if it cannot be checked."""
    command = (sys.executable, "-m", "crm.daemon.auth.logins")
    ended = await run_process(command, os.environ, int(LIMIT_S * 1000), stdin=json.dumps(proof).encode(), cwd=".")
    if ended.timed_out:
        raise ApiError(errors.TIMEOUT, f"no answer about this login within {LIMIT_S:.0f} s")
    if ended.code != 0:
        text = ended.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise ApiError(errors.FAILED, f"logins cannot be checked on this node: {text}")
    found: dict[str, str] | None = json.loads(ended.stdout)
    return found


def check(proof: Mapping[str, str]) -> dict[str, Any] | None:
    """Return the user, and the number of the certificate if there is one. None for a wrong proof."""
    return _by_password(proof) if "password" in proof else _by_certificate(proof)


def _by_password(proof: Mapping[str, str]) -> dict[str, Any] | None:
    import pamela  # type: ignore[import-untyped]

    if not proof["password"]:
        return None
    # `pamela.authenticate` asks as for a login at the keyboard: without flags, and without the remote host.
    conversation = pamela.new_simple_password_conv((proof["password"],), "utf-8")
    try:
        handle = pamela.pam_start(SERVICE, proof["user"], conv_func=conversation)
        if proof.get("address"):
            handle.set_item(pamela.PAM_RHOST, proof["address"])  # access.conf(5): without it, a login is LOCAL
        refused = pamela.PAM_AUTHENTICATE(handle, _DISALLOW_NULL_AUTHTOK)
        pamela.pam_end(handle, refused or pamela.PAM_ACCT_MGMT(handle, _DISALLOW_NULL_AUTHTOK))
    except pamela.PAMError:
        return None
    return {"user": proof["user"]}


def _by_certificate(proof: Mapping[str, str]) -> dict[str, Any] | None:
    """Check that this cluster's authority issued the certificate, and that its key made the signature."""
    from cryptography import x509
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

    from crm.config.certificates import Authorities, Role, identity
    from messaging.wire import keyring

    try:
        own = x509.load_pem_x509_certificate(proof["certificate"].encode())
        raw, key = bytes.fromhex(proof["signature"]), own.public_key()
        if len(raw) != _SIGNATURE_BYTES or not isinstance(key, ec.EllipticCurvePublicKey):
            return None
        half = _SIGNATURE_BYTES // 2
        signature = encode_dss_signature(int.from_bytes(raw[:half], "big"), int.from_bytes(raw[half:], "big"))
        key.verify(signature, proof["challenge"].encode(), ec.ECDSA(hashes.SHA256()))
        names = own.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, InvalidSignature, x509.ExtensionNotFound:
        return None
    if not own.not_valid_before_utc <= datetime.datetime.now(datetime.UTC) <= own.not_valid_after_utc:
        return None
    trusted = x509.load_pem_x509_certificates(Authorities(keyring.load(Path(proof["key_file"]))).trusted)
    if not any(_issued(own, authority) for authority in trusted):
        return None
    found = identity(names.get_values_for_type(x509.DNSName))
    if found is None or found.role is not Role.USER:
        return None
    return {"user": found.name, "certificate": number_of(own.fingerprint(hashes.SHA256()))}


def _issued(own: Any, authority: Any) -> bool:
    from cryptography.exceptions import InvalidSignature

    try:
        own.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def main() -> int:
    """Read one proof from standard input and write the answer."""
    sys.stdout.write(json.dumps(check(json.load(sys.stdin))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
