"""Decides where the server listens and which certificate it shows, and how it verifies its primary.

The cluster's certificate is named only on the command line. In a file of the data, it would keep a backup from starting
on another machine.
"""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from agents.common.formats.replication_record import PENDING_TLS
from agents.databases import certificates, listening
from agents.databases.certificates import BY_PASSWORD, NO_TLS, OF_CLUSTER, Certificate
from agents.databases.postgresql.parameters import Parameters
from agents.keeper import membership
from agents.keeper.account import privileged

_PLACEHOLDER: Final = "ssl-cert-snakeoil.pem"
"""The certificate of Debian's package. All machines from one image have its key."""
_IN_FORCE: Final = (
    "SELECT current_setting('listen_addresses'), current_setting('ssl_cert_file'), current_setting('ssl')"
)


class Access:
    """`shown`: how to verify this server; empty if unknown. `others`: the same for each node.

    `pending`: the settings that would be different after a restart. `configured` reads a setting from the files.
    """

    def __init__(self, given: Parameters, configured: Callable[[str, Mapping[str, str]], str]) -> None:
        self.shown = ""
        self.others: Mapping[str, str] = {}
        self.pending: tuple[str, ...] = ()
        self._given = given
        self._configured = configured
        self._certificate = Certificate(given.notes_dir, given.node, given.given_addresses)
        self._judged: object = None

    def choose_addresses(self) -> str:
        """Return listen_addresses, and let the server bind them."""
        given = self._given
        if not listening.follows_cluster(given.listen):
            return given.listen
        # Another data folder hides postgresql.auto.conf, which has the agent's own line.
        theirs = self._configured("listen_addresses", {"data_directory": str(given.notes_dir)})
        addresses = listening.choose(given.listen, self._links(), theirs)
        with privileged():
            listening.allow_absent(addresses)
        return ",".join(addresses)

    def renew(self) -> None:
        """Provide the certificates before a start or a repair. A node needs them before it has any data."""
        if self._given.tls:
            self._certificate.renew()

    def prepare(self) -> dict[str, str]:
        """Return the settings for the command line of a start."""
        if not self._given.tls:
            return {}
        self.renew()
        self.shown = BY_PASSWORD if self._site_has_certificate() else OF_CLUSTER
        files = ("ssl_cert_file", "ssl_key_file") if self.shown == OF_CLUSTER else ()
        return {"ssl": "on", **dict.fromkeys(files, str(self._certificate.own))}

    def keep(self, query: Callable[[str], list[list[str]]], reload: Callable[[], None], loaded: str) -> None:
        """Look after a running server. `loaded`: the time at which it has last read its files."""
        given = self._given
        if given.tls:
            self._certificate.keep(reload)
        links = self._links() if given.tls or listening.follows_cluster(given.listen) else ()
        if self._judged == (occasion := (loaded, links)):
            return
        [[bound, file, ssl]] = query(_IN_FORCE)
        is_ours, has_tls = file == str(self._certificate.own), given.tls and ssl == "on"
        self.shown = NO_TLS if not has_tls else OF_CLUSTER if is_ours else BY_PASSWORD
        pending = listening.pending(bound, self.choose_addresses(), "listen_addresses")
        if given.tls and (not has_tls or is_ours == self._site_has_certificate()):
            pending += ("ssl_cert_file" if has_tls and is_ours else PENDING_TLS,)
        self.pending, self._judged = pending, occasion

    def verifying(self, node: str, address: str) -> dict[str, str]:
        """Return the fields of a connection string that protect the way to a node's server.

        With channel binding, the server proves that it knows the password, and that the certificate is its own
        (RFC 5802, 6). That verifies a site's certificate, whoever has issued it.
        """
        if not self._given.tls or self.others.get(node) == NO_TLS:
            return {}
        if self.others.get(node) == BY_PASSWORD:
            # With a file of authorities in the user's home, libpq would verify the issuer, too.
            fields = {"sslmode": "require", "sslrootcert": str(self._given.notes_dir / "no-authority")}
        else:
            fields = {"sslmode": "verify-full", "sslrootcert": str(self._certificate.trusted)}
            fields |= {"host": certificates.server_name(node), "hostaddr": address}
        return fields | {"channel_binding": "require", "gssencmode": "disable"}

    def _site_has_certificate(self) -> bool:
        return Path(self._configured("ssl_cert_file", {})).name != _PLACEHOLDER and self._configured("ssl", {}) == "on"

    def _links(self) -> list[str]:
        with privileged():
            return membership.own_addresses(membership.read_settings(), self._given.node, self._given.given_addresses)
