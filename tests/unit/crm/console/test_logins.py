"""A login needs a certificate of this cluster and its key. Failed attempts are limited."""

from pathlib import Path

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature

from crm.config.certificates import Authorities, Credentials, Role
from crm.daemon.auth.logins import MAX_FAILED, MAX_FROM_ADDRESS, WINDOW_S, Attempts, check
from messaging.wire import keyring


@pytest.fixture
def key_file(tmp_path: Path) -> Path:
    path = tmp_path / "keys"
    path.write_text(keyring.generate())
    path.chmod(0o600)
    return path


def proof(made: Credentials, key_file: Path, challenge: str = "text", signed: str = "text") -> dict[str, str]:
    """Return a proof as the script of the login page sends it."""
    key = serialization.load_pem_private_key(made.key, None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    numbers = decode_dss_signature(key.sign(signed.encode(), ec.ECDSA(hashes.SHA256())))
    signature = b"".join(number.to_bytes(32, "big") for number in numbers).hex()
    own = made.certificate.decode()
    return {"certificate": own, "challenge": challenge, "signature": signature, "key_file": str(key_file)}


def test_a_user_with_the_right_key_is_recognized(key_file: Path) -> None:
    made = Authorities(keyring.load(key_file)).issue("alice", Role.USER)
    found = check(proof(made, key_file))
    assert found is not None
    assert found["user"] == "alice"


def test_a_certificate_without_its_key_proves_nothing(key_file: Path) -> None:
    authorities = Authorities(keyring.load(key_file))
    alice, bob = authorities.issue("alice", Role.USER), authorities.issue("bob", Role.USER)
    stolen = Credentials(alice.certificate, bob.key, alice.trusted)
    assert check(proof(stolen, key_file)) is None
    assert check(proof(alice, key_file, signed="another text")) is None


@pytest.mark.parametrize("role", [role for role in Role if role is not Role.USER])
def test_machine_certificates_cannot_log_in(key_file: Path, role: Role) -> None:
    assert check(proof(Authorities(keyring.load(key_file)).issue("n1", role), key_file)) is None


def test_a_user_of_another_cluster_is_refused(key_file: Path) -> None:
    other = keyring.parse(keyring.generate(), "keys")
    assert check(proof(Authorities(other).issue("alice", Role.USER), key_file)) is None


@pytest.mark.parametrize("part", ["certificate", "signature"])
@pytest.mark.parametrize("text", ["", "00", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----", "é"])
def test_nonsense_is_refused(key_file: Path, part: str, text: str) -> None:
    made = Authorities(keyring.load(key_file)).issue("alice", Role.USER)
    assert check({**proof(made, key_file), part: text}) is None


def test_repeated_failures_block_logins_for_a_while() -> None:
    attempts = Attempts()
    for second in range(MAX_FAILED):
        assert attempts.allowed("alice", "10.0.0.9", second)
        attempts.failed("alice", "10.0.0.9", second)
    assert not attempts.allowed("alice", "10.0.0.9", MAX_FAILED)
    assert attempts.allowed("alice", "10.0.0.8", MAX_FAILED), "failures from another address do not lock alice out"
    assert attempts.allowed("bob", "10.0.0.9", MAX_FAILED)
    assert attempts.allowed("alice", "10.0.0.9", WINDOW_S + MAX_FAILED)


def test_one_address_cannot_try_all_names() -> None:
    attempts = Attempts()
    for number in range(MAX_FROM_ADDRESS):
        attempts.failed(f"user{number}", "10.0.0.9", 1)
    assert not attempts.allowed("root", "10.0.0.9", 2)
