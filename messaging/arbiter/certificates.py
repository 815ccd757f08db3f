"""Manages the arbiter's certificates: one for itself and one for each cluster that may use it.

    FOLDER/authority.pem, authority.key    signs the others; never leaves this machine
    FOLDER/arbiter.pem                     the arbiter's own certificate and key
    FOLDER/clusters/NAME.pem               certificate, key and authority of one cluster: the file that its nodes get
    FOLDER/records/NAME.json               see `messaging.arbiter.records`

Both ends show a certificate (TLS 1.3). The arbiter accepts only the certificates in `clusters/`. When a file is removed
there, the arbiter refuses its cluster. Nodes accept every *arbiter* certificate of this authority, at any address.
"""

import contextlib
import datetime
import fcntl
import os
import re
import ssl
from collections.abc import Iterator
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from agents.common.linux import presence
from agents.common.linux.durable import write_atomically
from messaging.errors import SetupError

BEGIN = datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)
"""Start of every certificate's validity. It is long ago, because a clock without a battery starts in the past."""

END = datetime.datetime(9999, 12, 31, tzinfo=datetime.UTC)
"""End of every certificate's validity: practically never, so that the tie-breaker does not stop by surprise.

`vigil-arbiter remove` withdraws a certificate.
"""

CLUSTER_NAME = re.compile(r"[A-Za-z0-9._-]{1,64}")
_END = "-----END CERTIFICATE-----\n"


def make_authority(folder: Path, *, force: bool = False) -> None:
    """Make the authority and the arbiter's own certificate. Raise SetupError if there is one already."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _alone(folder):
        if presence.exists(folder / "authority.pem") and not force:
            raise SetupError(f"{folder} is an arbiter's folder already; --force makes all its certificates invalid")
        (folder / "clusters").mkdir(mode=0o700, exist_ok=True)
        for path in (folder / "clusters").glob("*.pem"):
            path.unlink()
        key = ec.generate_private_key(ec.SECP256R1())
        name = _name("vigil arbiter authority")
        builder = _builder(name, name, key.public_key()).add_extension(x509.BasicConstraints(True, 0), critical=True)
        builder = builder.add_extension(_usage(sign=True), critical=True)
        authority = builder.sign(key, hashes.SHA256())
        _write(folder / "authority.key", _key_text(key))
        _write(folder / "authority.pem", _text(authority))
        _write(folder / "arbiter.pem", _issue(folder, "vigil arbiter", ExtendedKeyUsageOID.SERVER_AUTH))


def add_cluster(folder: Path, cluster: str, *, force: bool = False) -> Path:
    """Make the certificate file for the nodes of a cluster, and return its path.

    Raise SetupError if the cluster has a file already, or if there is no authority.
    """
    check_name(cluster)
    path = folder / "clusters" / f"{cluster}.pem"
    with _alone(folder):
        if presence.exists(path) and not force:
            raise SetupError(f"cluster {cluster} is known already: {path}; --force makes a new one and refuses the old")
        made = _issue(folder, cluster, ExtendedKeyUsageOID.CLIENT_AUTH)
        _write(path, made + (folder / "authority.pem").read_text(encoding="ascii"))
    return path


@contextlib.contextmanager
def _alone(folder: Path) -> Iterator[None]:
    """Lock the folder, so that two commands cannot mix the keys and certificates that they write."""
    if not presence.is_dir(folder):
        raise SetupError(f"there is no arbiter in {folder}; make one first: vigil-arbiter init --dir {folder}")
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def remove_cluster(folder: Path, cluster: str) -> None:
    """Delete a cluster's certificate, so that the arbiter refuses the cluster. Raise SetupError if there is none."""
    check_name(cluster)
    try:
        (folder / "clusters" / f"{cluster}.pem").unlink()
    except FileNotFoundError:
        raise SetupError(f"this arbiter knows no cluster {cluster}") from None


def check_name(cluster: str) -> None:
    if not CLUSTER_NAME.fullmatch(cluster) or cluster.startswith("."):
        raise SetupError(
            f"a cluster that uses an arbiter has a name of letters, digits, '.', '_' or '-', got {cluster!r}"
        )


def clusters(folder: Path) -> dict[bytes, str]:
    """Return the name of the cluster for each certificate (DER)."""
    found = {}
    for path in sorted((folder / "clusters").glob("*.pem")):
        text = path.read_text(encoding="ascii")
        found[ssl.PEM_cert_to_DER_cert(text[: text.index(_END) + len(_END)])] = path.stem
    return found


def cluster_of(path: Path) -> str:
    """Return the cluster for which `add_cluster` made a file. Raise SetupError for any other file."""
    try:
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
        (name,) = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    except (OSError, ValueError) as error:
        raise SetupError(f"{path} is not a file that vigil-arbiter add made: {error}") from None
    return str(name.value)


def server_context(folder: Path) -> ssl.SSLContext:
    """Return the arbiter's TLS settings. Raise SetupError if the arbiter has no usable certificates."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_REQUIRED
    try:
        context.load_cert_chain(folder / "arbiter.pem")
        context.load_verify_locations(folder / "authority.pem")
    except FileNotFoundError:
        raise SetupError(f"there is no arbiter in {folder}; make one: vigil-arbiter init --dir {folder}") from None
    except (OSError, ssl.SSLError) as error:
        raise SetupError(f"the certificates in {folder} cannot be used: {error}") from None
    return context


# --- making -----------------------------------------------------------------------------------------------------------


def _issue(folder: Path, name: str, purpose: x509.ObjectIdentifier) -> str:
    try:
        authority = x509.load_pem_x509_certificate((folder / "authority.pem").read_bytes())
        signing = serialization.load_pem_private_key((folder / "authority.key").read_bytes(), None)
    except FileNotFoundError:
        raise SetupError(
            f"there is no arbiter in {folder}; make one first: vigil-arbiter init --dir {folder}"
        ) from None
    except (OSError, ValueError) as error:
        raise SetupError(f"the authority in {folder} cannot be used: {error}") from None
    if not isinstance(signing, ec.EllipticCurvePrivateKey):
        raise SetupError(f"{folder / 'authority.key'} is not a key that vigil-arbiter made")
    key = ec.generate_private_key(ec.SECP256R1())
    builder = _builder(_name(name), authority.subject, key.public_key())
    builder = builder.add_extension(x509.BasicConstraints(False, None), critical=True)
    builder = builder.add_extension(_usage(sign=False), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage([purpose]), critical=True)
    identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(signing.public_key())
    builder = builder.add_extension(identifier, critical=False)
    return _text(builder.sign(signing, hashes.SHA256())) + _key_text(key)


def _builder(subject: x509.Name, issuer: x509.Name, public: ec.EllipticCurvePublicKey) -> x509.CertificateBuilder:
    builder = x509.CertificateBuilder(subject_name=subject, issuer_name=issuer, public_key=public)
    builder = builder.serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(BEGIN).not_valid_after(END)
    return builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)


def _usage(*, sign: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not sign,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=sign,
        crl_sign=sign,
        encipher_only=False,
        decipher_only=False,
    )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _text(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(serialization.Encoding.PEM).decode("ascii")


def _key_text(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    ).decode("ascii")


def _write(path: Path, text: str) -> None:
    write_atomically(path, text.encode("ascii"))
