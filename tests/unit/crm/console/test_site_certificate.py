"""A wrong file for `--certificate` is named, with what is wrong. A running console takes a new certificate."""

import asyncio
import ssl
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.console.command import Https, certificate


@pytest.mark.parametrize(
    ("name", "problem"), [("missing", "No such file"), ("text", "expected a certificate and its key")]
)
def test_a_wrong_file_is_named(tmp_path: Path, name: str, problem: str) -> None:
    (tmp_path / "text").write_text("no certificate")
    with pytest.raises(OSError, match=f"--certificate .*/{name}: {problem}"):
        certificate(str(tmp_path / name), "")


def made_for(name: str) -> str:
    key, subject = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={name}")
    since, until = datetime(2000, 1, 1, tzinfo=UTC), datetime(2100, 1, 1, tzinfo=UTC)
    signed = x509.CertificateBuilder(subject, subject, key.public_key(), 1, since, until).sign(key, hashes.SHA256())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return (signed.public_bytes(Encoding.PEM) + private).decode()


@pytest.mark.parametrize("server_name", ["", "n1"])
@pytest.mark.parametrize("has_file", [False, True])
def test_a_running_console_takes_a_new_certificate_and_survives_a_wrong_one(
    tmp_path: Path, has_file: bool, server_name: str
) -> None:
    file = tmp_path / "site.pem"
    file.write_text(made_for("first"))
    https = Https(str(file) if has_file else "", file.read_text())
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE

    async def ask() -> dict[str, str]:
        if not file.exists():
            raise ApiError(errors.UNAVAILABLE, "no daemon")
        return {"credentials": file.read_text()}

    async def shown(port: int) -> str:
        await https.renew(ask)
        _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=client, server_hostname=server_name)
        found = x509.load_der_x509_certificate(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
        writer.close()
        await writer.wait_closed()
        return found.subject.rfc4514_string()

    async def story() -> list[str]:
        async with await asyncio.start_server(
            lambda _, each: each.close(), "127.0.0.1", 0, ssl=https.context
        ) as server:
            port, seen = server.sockets[0].getsockname()[1], []
            for text in (made_for("second"), made_for("third").partition("-----BEGIN PRIVATE")[0]):
                file.write_text(text)
                seen.append(await shown(port))
            file.unlink()
            return [*seen, await shown(port)]

    assert asyncio.run(story()) == ["CN=second"] * 3
