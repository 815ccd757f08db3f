"""The applications. Each also has a section in the manual's page, and a script in `settings/`."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from applications import clients, page


@dataclass(frozen=True)
class Application:
    name: str
    """Its heading on the page. If the page has no commands for it, this is the name of its unit."""
    packages: str
    user: str
    """An account that has different ids on the nodes. Empty if Debian fixes the id."""
    clients: Mapping[str, Callable[[str], clients.Client]]
    """By the kind of data in the page's table."""
    conda: str = ""
    """A package of conda-forge that has one program of the same name."""
    npm: str = ""
    """A package of npm, with its version."""
    also_starts: str = ""
    """A unit that it needs, if the page has no commands for it."""
    more_settings: str = ""
    """Commands for each node, after its script."""
    cron_mark: str = ""
    """A file that its cron job creates."""
    stores: str = ""
    """Patterns for the files that the health has to call stores."""
    late_stores: str = ""
    """A pattern for those that are seldom rewritten. The health may name these, too, but no others."""
    intact: str = ""
    """A command that succeeds if its store is whole."""

    @property
    def is_on_page(self) -> bool:
        return bool(self.clients)

    @property
    def commands(self) -> str:
        """Those for the mirror. The page says how they follow from a command with --data."""
        return re.sub(r"(?s)(.*--data \S+)", r"\1 --source n1", self.proposed).replace("--data", "--folder")

    @property
    def proposed(self) -> str:
        return page.commands(self.name, page.When.FIRST_NODE)

    @property
    def with_volume(self) -> str:
        """The page's commands with --data; "" if it has none."""
        other = page.commands(self.name, page.When.WITH_VOLUME)
        return other or (self.proposed if "--data" in self.proposed else "")

    @property
    def units(self) -> list[str]:
        if not self.is_on_page:
            return [self.name, *self.also_starts.split()]
        return re.findall(r"crm protect (.+?) --", self.commands)[0].split()

    @property
    def service(self) -> str:
        return self.units[0]

    @property
    def address(self) -> str:
        return re.findall(r"--ip (\S+)", self.commands)[0]

    @property
    def folders(self) -> list[str]:
        return re.findall(r"--folder (\S+)", self.commands)


_SQLITE = (
    "python3 -c 'import sqlite3, sys; print(*sqlite3.connect(sys.argv[1], timeout=60, uri=True).execute(sys.argv[2]).fetchone())'"
    " 'file:{}?mode=ro' 'pragma integrity_check' | grep -x ok"
)
_ROWS = (
    Application("dnsmasq", "dnsmasq", "dnsmasq", {"leases": clients.Leases}, late_stores="*/dnsmasq.leases"),
    Application(
        "Gitea",
        "",
        "git",
        {"issues": clients.Issues, "pushes": clients.Pushes},
        conda="gitea",
        stores="*/gitea.db */issues.bleve/* */queues/common/*",
        intact=_SQLITE.format("/var/lib/gitea/data/gitea.db"),
    ),
    Application("Mosquitto", "mosquitto", "mosquitto", {"retained messages": clients.Retained}),
    Application("OpenLDAP", "slapd", "openldap", {"entries": clients.Entries}, stores="*/data.mdb"),
    Application("Postfix and Dovecot", "postfix dovecot-core dovecot-imapd", "postfix", {"mails": clients.Mails}),
    Application(
        "PowerDNS",
        "pdns-server pdns-backend-sqlite3 sqlite3",
        "pdns",
        {"records": clients.Records},
        stores="*/pdns.sqlite3",
        intact=_SQLITE.format("/var/lib/powerdns/pdns.sqlite3"),
    ),
    Application(
        "RabbitMQ", "rabbitmq-server", "rabbitmq", {"durable messages": clients.Queue}, late_stores="*/mnesia/*"
    ),
    Application("Samba", "samba", clients.USER, {"flushed files": clients.Share}, stores="/var/lib/samba/*.tdb"),
    Application("Unbound", "unbound", "unbound", {"local names": clients.Names}),
    Application(
        "WordPress",
        "wordpress libapache2-mod-php php-mysql php-xml cron",
        "",
        {"posts": clients.Posts, "uploads": clients.Uploads},
        cron_mark="/run/lock/wp-cron",
    ),
)
APPLICATIONS = {each.name.split()[0].lower(): each for each in _ROWS}
LABS = ("powerdns,openldap,postfix,mosquitto", "dnsmasq,samba,gitea", "unbound,rabbitmq,wordpress")
"""These applications share their nodes and power cuts, which saves time. Only one of each lab can have port 53."""
RIGS = ("gitea,powerdns", "openldap,samba", "dnsmasq,rabbitmq")
"""The same for those that the page puts on a volume (tests/storage)."""
