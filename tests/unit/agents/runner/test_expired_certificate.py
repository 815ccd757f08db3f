"""An expired certificate is named as the cause of a failure, although the agent does not know it."""

import asyncio
import datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from agents.runner.diagnosis import hints
from agents.runner.diagnosis.expired_certificate import expired_certificate
from agents.runner.diagnosis.hints import Failure

pytestmark = pytest.mark.needs("openssl")


@pytest.fixture(autouse=True)
def without_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "agents.runner.diagnosis.expired_certificate.LOOK_MS", 0
    )  # A busy host needs longer for openssl.


def certificate(path: Path, days: int) -> None:
    """Write a certificate that expires in `days` days."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "shop")])
    now = datetime.datetime.now(datetime.UTC)
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(1).not_valid_before(now - datetime.timedelta(days=30))
    signed = builder.not_valid_after(now + datetime.timedelta(days=days)).sign(key, hashes.SHA256())
    path.write_bytes(signed.public_bytes(serialization.Encoding.PEM))


@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("SSLCertificateFile {0}", "shop.conf"),
        ('  SSLCertificateFile   "{0}"', "sites-enabled/shop"),
        ("ssl_certificate {0};", "conf.d/shop.conf"),
        ("ssl-cert = {0}", "shop.conf"),
        ("bind *:443 ssl crt {0}", "shop.conf"),
    ],
)
def test_the_certificate_of_a_configuration_is_checked(line: str, place: str, tmp_path: Path) -> None:
    file, settings = tmp_path / "shop.pem", tmp_path / place
    settings.parent.mkdir(exist_ok=True)
    settings.write_text(f"# SSLCertificateFile /does/not/count\n{line.format(file)}\n")
    parameters = {"configfile": str(tmp_path / "shop.conf"), "port": "443"}
    certificate(file, -1)
    found = asyncio.run(expired_certificate(parameters))
    assert found.startswith(f"a certificate has expired: {file} (")
    assert hints.hint(Failure("ocf", "apache", "start", reason=found)).startswith("renew the certificate")
    certificate(file, 1)
    assert asyncio.run(expired_certificate(parameters)) == ""


def test_without_a_configuration_nothing_is_read() -> None:
    assert asyncio.run(expired_certificate({"ip": "10.0.0.1", "directory": "/srv"})) == ""
