"""Chooses the addresses at which a database listens.

Theory of operation. The word `cluster` in the parameter `listen` stands for loopback and for this node's addresses on
the cluster's links. The other words are the service's addresses. PostgreSQL and MariaDB bind only at their start, and
a standby has no service address then. So the kernel has to allow that (`ip_nonlocal_bind`).

docs/internals/decisions/0170-databases-are-private.md has the reasons.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from agents.common.formats.replication_record import PENDING_NARROWER
from agents.sdk import AgentFailure, Misconfigured

CLUSTER: Final = "cluster"
PROC = Path("/proc")
_LOOPBACK: Final = ("127.0.0.1", "::1")
_EVERYWHERE: Final = frozenset(("*", "0.0.0.0", "::", "::*"))


def split(listen: str) -> list[str]:
    return re.findall(r"[^\s,]+", listen)


def follows_cluster(listen: str) -> bool:
    return CLUSTER in split(listen)


def check(listen: str) -> None:
    """Raise Misconfigured unless each word beside `cluster` is one address."""
    if follows_cluster(listen) and not all(map(is_address, set(split(listen)) - {CLUSTER})):
        raise Misconfigured(f"listen is {listen!r}, expected only IP addresses beside {CLUSTER}")


def is_address(word: str) -> bool:
    with suppress(ValueError):
        return not ip_address(word).is_unspecified
    return False


def choose(listen: str, links: Sequence[str], theirs: str = "") -> list[str]:
    """Return the addresses for a value with `cluster`. `links`: this node's, the preferred one first.

    `theirs`: the setting in the server's own files. If replication works with it, it can leave out loopback and further
    links. Otherwise it is the distribution's default, or from before the cluster.
    """
    own = [*(each for each in _LOOPBACK if each != "::1" or has_ipv6()), *links]
    named = {_spell(word.removeprefix("-")) for word in split(theirs)}
    if links and links[0] in named and not named & _EVERYWHERE:
        own = [each for each in own if each in named or (each in _LOOPBACK and "localhost" in named)]
    return list(dict.fromkeys((*own, *(_spell(word) for word in split(listen) if word != CLUSTER))))


def pending(bound: str, wanted: str, setting: str) -> tuple[str, ...]:
    """Return why a server that has started with `bound` needs a restart. `setting`: the server's name for it."""
    now, then = set(split(bound)), set(split(wanted))
    if now == then:
        return ()
    return (PENDING_NARROWER,) if now & _EVERYWHERE and not then & _EVERYWHERE else (setting,)


def allow_absent(addresses: Iterable[str]) -> None:
    """Let a server bind these addresses while the node lacks them. This needs root. Raise AgentFailure."""
    for version in sorted({ip_address(each).version for each in addresses if each not in _LOOPBACK}):
        setting = PROC / f"sys/net/ipv{version}/ip_nonlocal_bind"
        try:
            if setting.read_text().strip() == "0":
                setting.write_text("1")
        except OSError as error:
            raise AgentFailure(f"a standby needs net.ipv{version}.ip_nonlocal_bind=1: {error.strerror}") from None


def _spell(word: str) -> str:
    return str(ip_address(word)) if is_address(word) else word


def has_ipv6() -> bool:
    with suppress(FileNotFoundError):
        return ip_address("::1").packed.hex() in (PROC / "net/if_inet6").read_text()
    return False
