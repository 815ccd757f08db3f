"""Judges the answers that one member gets from one address.

Theory of operation. A URL counts only after it has once answered this member, since a firewall may keep the members
out on purpose. From then on it is asked even if nothing listens there any more: that is one of the faults to find. It
is forgotten when the service has closed its port, and answers at another one.

Many applications refuse their check from other machines, or under another host name. Its port is asked in its place.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final
from urllib.parse import urlsplit

from agents.checks.check import Result
from agents.checks.problem import HostProblem, Unmet

FAILURES: Final = 3
"""So many failures in a row are a finding. A restart by hand is usually shorter."""
ASKERS: Final = 2
RANDOM_PORTS: Final = range(32768, 61000)
"""Linux gives these to programs that accept any port. They change with each start."""


def askers(members: Iterable[str], home: str) -> list[str]:
    """Return the members that ask the services of a node: the next ones by name."""
    return sorted({*members} - {home}, key=lambda name: (name < home, name))[:ASKERS]


def _port(url: str) -> str:
    return f"tcp://{urlsplit(url).netloc}"


def _shown(url: str) -> str:
    """Return a URL without its path, which may have a token."""
    return urlsplit(url)._replace(path="", query="", fragment="").geturl()


class ClientAnswers:
    def __init__(self, proven: Iterable[str] = ()) -> None:
        self.proven = set(proven)
        self._failures: dict[str, int] = {}
        self._home = ""

    @property
    def is_in_doubt(self) -> bool:
        return any(0 < self._failures.get(each, 0) < FAILURES for each in self.proven)

    def urls(self, offered: Iterable[str]) -> list[str]:
        return sorted({*self._with_ports(offered), *self.proven})

    def still_open(self, ports: Collection[int]) -> list[str]:
        """Return the proven URLs of ports on which the service listens, even if that is now only at localhost."""
        return sorted(url for url in self.proven if urlsplit(url).port in ports)

    def _with_ports(self, offered: Iterable[str]) -> set[str]:
        return {each for url in offered for each in (url, url if url in self.proven else _port(url))}

    def pause(self) -> None:
        """Note that the service is not expected to answer now."""
        self._failures.clear()

    def judge(self, home: str, offered: Collection[str], answers: Mapping[str, str | None]) -> Result | None:
        """Return the result, or None if there is no news. `answers`: those of `agents.checks.service_probe.ask`."""
        if home != self._home:
            self._home, self._failures = home, {}
        if good := [url for url, problem in answers.items() if problem == ""]:
            self.proven = {*good, *self.proven.intersection(self._with_ports(offered))}
            self.proven -= {_port(url) for url in self.proven if url != _port(url)}
        counted = {url: answers[url] for url in sorted(self.proven)}
        self._failures = {
            url: 0 if problem == "" else self._failures.get(url, 0) + bool(problem) for url, problem in counted.items()
        }
        lost = [url for url, problem in counted.items() if problem and self._failures[url] >= FAILURES]
        if not lost and any(problem != "" for problem in counted.values()):
            return None
        obstacles = [
            HostProblem(Unmet.NO_ANSWER, f"{_shown(url)}: {counted[url]}", about=home, item=str(urlsplit(url).port))
            for url in lost
        ]
        return Result(obstacles, answered=[_shown(url) for url in good if url in self.proven])
