"""Finds a machine's own name and addresses in settings, and puts those of another machine in their place.

Theory of operation. The name counts only as a value of its own, as in `node = n1`. With a domain it is usually the name
by which clients know the service, and in a path it names a file that keeps that name. A host that is called after its
job, such as `mail`, has no name that could be told from the other words. Comments do not count, and neither does
a line that names the machine as the server of a database or the like. That server does not move.
"""

import ipaddress
import json
import re
import socket
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from agents.common.process import programs

_COMMON: Final = re.compile(
    r"admin|app|backup|cloud|data|db|debian|default|dev|dns|docker|files|ftp|git|home|host|ldap|linux|local(host)?"
    r"|mail|main|master|media|mysql|node|primary|prod|proxy|root|router|server|smtp|storage|test|ubuntu|web|wiki|www"
)
_KEPT: Final = re.compile(
    r"(?i)\s*(#|;|//)|(?!.*(listen|bind))(.*?\W|.*?_)?(db|database|dsn|jdbc|(my|pg|postgre)sql|postgres|pg|mariadb|redis"
    r"|memcached?|mongo|amqp|(ldap|smtp|imap)s?(://|_?(host|server))|(proxy|fastcgi)_?pass|upstream|backend|relay|remote)"
)


@dataclass(frozen=True, slots=True)
class Identity:
    """`name`: "" if it is an ordinary word. `addresses` have the length of their prefix."""

    name: str = ""
    addresses: tuple[str, ...] = ()

    @classmethod
    def read(cls, application: str = "", shared: Collection[str] = ()) -> Identity:
        """Return that of this machine. `application`: the names of its units. `shared`: the addresses that move."""
        name = socket.gethostname().partition(".")[0]
        links = json.loads(programs.try_output(("ip", "-json", "address", "show", "scope", "global")) or "[]")
        # The second address of a network is one that moves. Docker gives each machine the same one.
        own = (each for link in links if not _is_private(link) for each in link.get("addr_info", ()))
        lasting = (each for each in own if each.get("local", "") not in ("", *shared) and not each.get("secondary"))
        addresses = tuple(f"{each['local']}/{each['prefixlen']}" for each in lasting)
        return cls("" if _COMMON.fullmatch(name.lower()) or name.lower() in application.lower() else name, addresses)

    @property
    def words(self) -> list[str]:
        return [each.partition("/")[0] for each in (self.name, *self.addresses) if each]

    def towards(self, other: Identity) -> dict[str, str]:
        """Return the word of another machine for each own one. An address gets that of the same network."""
        theirs = list(map(ipaddress.ip_interface, other.addresses))
        found = {self.name: other.name} if self.name and other.name else {}
        for own in map(ipaddress.ip_interface, self.addresses):
            alike = [each for each in theirs if (each.version, each.is_private) == (own.version, own.is_private)]
            if fitting := [each for each in theirs if each.network == own.network] or alike:
                found[str(own.ip)] = str(fitting[0].ip)
        return found

    def neutral(self, text: str) -> str:
        """Return a text that is equal on all machines whose texts differ only in their own words."""
        return translate(text, dict.fromkeys(self.words, "\0"))


def _is_private(link: Mapping[str, str]) -> bool:
    return link.get("ifname", "").startswith(("docker", "br-", "virbr", "podman", "cni", "vigil"))


def is_named(text: str, words: Iterable[str]) -> bool:
    return translate(text, dict.fromkeys(words, "\0")) != text


def translate(text: str, words: Mapping[str, str]) -> str:
    if not any(each in text for each in words):
        return text
    # The first word of a line is a key, unless it is an address.
    forms = (
        rf"(?<![\w.]){re.escape(each)}(?![\w/]|\.\d)" if re.search("[.:]", each) else _as_value(each) for each in words
    )
    pattern = re.compile("|".join(forms))

    def of_line(line: str) -> str:
        indent = len(line) - len(line.lstrip())
        return line[:indent] + pattern.sub(lambda found: words[found[0]], line[indent:])

    return "".join(each if _KEPT.match(each) else of_line(each) for each in text.splitlines(keepends=True))


def _as_value(name: str) -> str:
    return rf"(?:(?<=[\s=:,\"'@>])|(?<=://)){re.escape(name)}(?![\w.-]|\s*[={{])"
