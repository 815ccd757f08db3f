"""Decides where the server listens and which certificate it shows, and how it verifies its primary."""

from collections.abc import Mapping

from agents.common.formats.replication_record import PENDING_TLS
from agents.databases import listening
from agents.databases.certificates import BY_PASSWORD, NO_TLS, OF_CLUSTER, Certificate
from agents.databases.mariadb import tls
from agents.databases.mariadb.options import SEVERAL_ADDRESSES, Options
from agents.databases.mariadb.parameters import UNCHECKED, Parameters
from agents.databases.mariadb.session import Session
from agents.keeper import files, membership
from agents.keeper.account import privileged
from agents.sdk import NotInstalled


class Access:
    """`shown`: how to verify this server; empty if unknown. `others`: the same for each node.

    `pending`: what would be different after a restart. The files lie among the data, because AppArmor lets
    the server read only its own folders.
    """

    def __init__(self, given: Parameters) -> None:
        self.shown = ""
        self.others: Mapping[str, str] = {}
        self.pending: tuple[str, ...] = ()
        self._given = given
        self._certificate = Certificate(given.datadir, given.node, given.given_addresses)
        self._of_site = given.datadir / "vigil-primary.pem"
        self._primary = ""

    def prepare(self, options: Options) -> dict[str, object]:
        """Return the options for a start."""
        given, self.shown = self._given, ""
        values: dict[str, object] = {"bind_address": given.listen}
        if listening.follows_cluster(given.listen):
            if options.release < SEVERAL_ADDRESSES:
                raise NotInstalled(f"MariaDB {options.version} can listen at only one address; expected listen=*")
            addresses = self._addresses(options)
            with privileged():
                listening.allow_absent(addresses)
            values["bind_address"] = ",".join(addresses)
        if given.tls:
            self._certificate.renew()
            values["ssl"] = "1"
            if not options.values.get("ssl_cert") and options.release < tls.GENERATES:
                values |= dict.fromkeys(("ssl_cert", "ssl_key"), self._certificate.own)
        return values

    def keep(self, session: Session, options: Options) -> None:
        """Look after a running server."""
        given = self._given
        wanted = ",".join(self._addresses(options)) if listening.follows_cluster(given.listen) else given.listen
        bound = session.query("SELECT @@bind_address bound")[0]["bound"]
        [own] = session.query(tls.VARIABLES)
        has_tls, is_ours = own["have_ssl"] == "YES", own["ssl_cert"] == str(self._certificate.own)
        lacking = (PENDING_TLS,) if given.tls and not has_tls else ()
        self.pending = (*listening.pending(bound, wanted, "bind_address"), *lacking)
        if given.tls:
            self._certificate.keep(lambda: is_ours and session.query("FLUSH LOCAL SSL"))
            self._trust()
        if not (given.tls and has_tls):
            self.shown = NO_TLS
        elif is_ours or not own["ssl_cert"]:
            self.shown = OF_CLUSTER if is_ours else BY_PASSWORD
        else:
            self.shown = OF_CLUSTER if given.certified else tls.describe(own, given.datadir).text()

    def choose_host(self, node: str, address: str) -> str:
        """Return the name or the address under which this node connects to another one's server."""
        given = self._given
        if name := given.certified.get(node, ""):
            return name
        if not given.tls or given.certificate_names == UNCHECKED or not (site := self._site_of(node)):
            return address
        own = tls.OfSite.parse(self.shown)
        return tls.choose_host(node, address, site.names, own.names if own else ())

    def way_to(self, session: Session, node: str, address: str) -> dict[str, str | int]:
        """Return the options of CHANGE MASTER that lead to a node's server."""
        given, shown = self._given, self.others.get(node, OF_CLUSTER)
        if (name := given.certified.get(node, "")) or not given.tls or shown == NO_TLS:
            return tls.options(address, name, session.query(tls.VARIABLES)[0])
        self._primary = node
        self._trust()
        trusted = self._of_site if self._site_of(node) else "" if shown == BY_PASSWORD else self._certificate.trusted
        by_name = trusted != self._of_site or given.certificate_names != UNCHECKED
        return tls.verifying(self.choose_host(node, address), str(trusted), by_name=by_name)

    def _site_of(self, node: str) -> tls.OfSite | None:
        return tls.OfSite.parse(self.others.get(node, OF_CLUSTER))

    def _trust(self) -> None:
        if (site := self._site_of(self._primary)) and site.authority != files.read(self._of_site):
            files.write(self._of_site, site.authority)

    def _addresses(self, options: Options) -> list[str]:
        given = self._given
        with privileged():
            links = membership.own_addresses(membership.read_settings(), given.node, given.given_addresses)
        return listening.choose(given.listen, links, options.values.get("bind_address", ""))
