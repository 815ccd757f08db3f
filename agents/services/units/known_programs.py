"""What is known of single programs. A row only has what the general rules cannot find out."""

from collections.abc import Iterable
from typing import Final, NamedTuple


class Program(NamedTuple):
    """Each text is a list with blanks between its words."""

    names: str
    """Those of its units and of its executable files."""
    test: str = ""
    """The command that tests its settings, and changes nothing.

    It has to print its errors. A spare tells by them that it only lacks a path that comes with the start.
    """
    passes: str = ""
    """Options of the unit's command that the test needs, too. Of `-c=`, it gets only the value."""
    settings: str = ""
    state: str = ""
    """`~` stands for the home of each account."""
    own: str = ""
    """Folders that each node fills for itself."""
    companions: str = ""
    programs: str = ""
    """Patterns for programs and plugins that it only runs or loads at times."""


_ROWS: Final = (
    Program("apache2 apachectl apache2ctl", "apache2ctl -t", "-f -d", own="/var/lib/apache2"),
    Program("httpd", "httpd -t", "-f -d"),
    Program("dnsmasq", "dnsmasq --test", "-C --conf-file -7 --conf-dir", settings="/etc/dnsmasq.d"),
    Program("docker dockerd", programs="/usr/bin/docker* /usr/lib*/docker/cli-plugins/* /usr/local/lib/docker/*/*"),
    Program("dovecot", "doveconf -n", "-c", state="~/Maildir /var/mail", own="/var/lib/dovecot"),
    Program("exim4", own="/var/lib/exim4"),
    Program("gitea forgejo", programs="/usr/bin/git /usr/bin/git-lfs"),
    Program("haproxy", "haproxy -c", "-f", own="/var/lib/haproxy"),
    Program("mariadb mariadbd", programs="/usr/bin/mariadb /usr/bin/mariadb-backup /usr/lib*/m*/plugin/*.so"),
    Program("named", "named-checkconf", "-t -c=", state="/var/cache/bind /var/lib/bind"),
    Program("nginx", "nginx -t -q", "-c -p", own="/var/lib/nginx"),
    Program("pdns pdns_server", "pdns_server --config=check", "--config-dir --config-name"),
    Program("postfix", "postconf -n", state="~/Maildir /var/mail", own="/var/lib/postfix", companions="dovecot"),
    Program(
        "postgresql",
        settings="/etc/postgresql",
        programs="/usr/lib/postgresql/*/bin/p* /usr/lib/postgresql/*/lib/*.so /usr/pgsql-*/*/* /usr/bin/pgbackrest",
    ),
    Program("slapd", "slaptest -u", "-f -F", own="/var/lib/slapd"),
    Program("smbd smb", "testparm -s", "-s= --configfile="),
    Program("squid", "squid -k parse", "-f", own="/var/spool/squid"),
    Program("unbound", "unbound-checkconf", "-c=", own="/var/lib/unbound"),
    Program("varnish varnishd", own="/var/lib/varnish"),
)
_BY_NAME: Final = {name: row for row in _ROWS for name in row.names.split()}


def row_of(names: Iterable[str]) -> Program:
    """Return the row of the first name that has one, or an empty row."""
    return next((_BY_NAME[each] for each in names if each in _BY_NAME), Program(""))
