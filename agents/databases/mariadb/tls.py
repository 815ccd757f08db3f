"""Chooses how a standby protects its connection to the primary.

From 11.4 on, a standby verifies the primary's certificate by default. The one that a server generates is proven with
the password, also to clients, so it stays. One from a trusted authority has to name the host. The cluster's does, but
hardly any of a site names an IP address. So a keeper tells the names in its certificate, and a standby connects to one
of them. Without that check of the name, MariaDB would also follow a server that offers no TLS.
"""

import base64
import re
import ssl
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding

from agents.common.linux import presence
from agents.databases import listening
from agents.databases.certificates import BY_PASSWORD, NO_TLS, OF_CLUSTER
from agents.sdk import AgentFailure

VARIABLES: Final = "SELECT @@have_ssl have_ssl, @@ssl_cert ssl_cert, @@ssl_ca ssl_ca, @@ssl_capath ssl_capath"
GENERATES: Final = (11, 4)
"""The first release that generates a certificate."""
_HOST: Final = re.compile(r"(\*\.)?[\w.:-]+")


class OfSite(NamedTuple):
    """What a keeper tells about the site's certificate. `authority`: its root, as PEM."""

    authority: str
    names: tuple[str, ...]

    def text(self) -> str:
        return " ".join((base64.b64encode(ssl.PEM_cert_to_DER_cert(self.authority)).decode(), *self.names))

    @classmethod
    def parse(cls, shown: str) -> OfSite | None:
        if shown in ("", OF_CLUSTER, BY_PASSWORD, NO_TLS):
            return None
        root, *names = shown.split()
        return cls(ssl.DER_cert_to_PEM_cert(base64.b64decode(root)), tuple(names))


def options(address: str, name: str, own: Mapping[str, str]) -> dict[str, str | int]:
    """Return options for CHANGE MASTER. `name`: that in the primary's certificate, if given. `own`: see VARIABLES."""
    if name:
        trusted = {f"MASTER_{each.upper()}": own[each] for each in ("ssl_ca", "ssl_capath") if own[each]}
        return {"MASTER_HOST": name, "MASTER_SSL": 1, "MASTER_SSL_VERIFY_SERVER_CERT": 1, **trusted}
    found: dict[str, str | int] = {"MASTER_HOST": address, "MASTER_SSL": int(own["have_ssl"] == "YES")}
    return found | ({"MASTER_SSL_VERIFY_SERVER_CERT": 0} if own["ssl_cert"] else {})


def verifying(host: str, trusted: str, *, by_name: bool) -> dict[str, str | int]:
    """Return the options for a verified primary. `trusted`: the file with the authorities."""
    return {
        "MASTER_HOST": host,
        "MASTER_SSL": 1,
        "MASTER_SSL_CA": trusted,
        "MASTER_SSL_VERIFY_SERVER_CERT": int(by_name),
    }


def choose_host(node: str, address: str, names: Sequence[str], own: Collection[str]) -> str:
    """Return the host for which a node's certificate is valid. `own`: the names in the standby's certificate.

    A name that both have is the service's, and does not lead to one node. Without any other, the address fails the
    verification, and the standby says so.
    """
    if address in names:
        return address
    short = node.partition(".")[0].lower()
    hosts = [each.replace("*", short, 1) for each in names if not listening.is_address(each)]
    of_node = (each for each in hosts if each.partition(".")[0].lower() == short)
    return next(of_node, "") or next((each for each in hosts if each not in own), address)


def describe(values: Mapping[str, str], datadir: Path) -> OfSite:
    """Return the root and the names of the site's certificate. `values`: the server's options. Raise AgentFailure."""
    file = datadir / values["ssl_cert"]
    try:
        last, *others = x509.load_pem_x509_certificates(file.read_bytes())
    except (OSError, ValueError) as error:
        raise AgentFailure(f"its ssl_cert cannot be read: {error}") from None
    names = _names_in(last)
    for _ in (known := [last, *others, *_authorities(values, datadir)]):
        if _has_issued(last, last):
            return OfSite(last.public_bytes(Encoding.PEM).decode(), names)
        last = next((each for each in known if _has_issued(each, last)), last)
    raise AgentFailure(
        f"no standby could verify {file}; expected the certificate of {last.issuer.rfc4514_string()} in ssl_ca"
    )


def _names_in(certificate: x509.Certificate) -> tuple[str, ...]:
    """Return the hosts that OpenSSL accepts. The subject counts only if no alternative name is one of DNS."""
    hosts: list[str] = []
    addresses: list[str] = []
    with suppress(x509.ExtensionNotFound):
        others = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        hosts, addresses = (
            others.get_values_for_type(x509.DNSName),
            [*map(str, others.get_values_for_type(x509.IPAddress))],
        )
    hosts = hosts or [str(each.value) for each in certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
    return tuple(each for each in (*addresses, *hosts) if _HOST.fullmatch(each))


def _authorities(values: Mapping[str, str], datadir: Path) -> Iterator[x509.Certificate]:
    files = [datadir / values["ssl_ca"]] if values.get("ssl_ca") else []
    files += presence.glob(datadir / values["ssl_capath"], "*.[0-9]") if values.get("ssl_capath") else ()
    for file in files:
        with suppress(OSError, ValueError):
            yield from x509.load_pem_x509_certificates(file.read_bytes())


def _has_issued(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature, TypeError, UnsupportedAlgorithm, ValueError:
        return False
    return True
