"""Asks an application whether it works. A check is a URL with http, https or tcp, or a command for the shell."""

import re
import socket
from collections.abc import Iterable
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult, urlsplit

from agents.common.net import requests
from agents.common.secrecy import covered

TIMEOUT_S: Final = 5
UNAVAILABLE: Final = "it answered 503"
"""Beginning of the problem of an application that lives, and declines to serve (RFC 9110, 15.6.4)."""
FOUND: Final = "VIGIL_CHECK_PROBLEM"
"""The variable with the problem, as JSON, that the daemon has found just before it has started a monitor."""
_PORTS: Final = {"http": 80, "https": 443, "tcp": 0}
_EXPECTED: Final = "expected http://localhost:8080/health, https://..., tcp://localhost:8080 or a command"


def url_of(check: str) -> SplitResult | None:
    """Return the URL of a check, or None for a command. Raise ValueError if it is neither."""
    if not check.strip() or not check.isprintable():
        raise ValueError(f"the check is {covered(check)!r}; {_EXPECTED}")
    if short := re.fullmatch(r"(?:tcp:)?(?:([\w.-]+):)?([0-9]+)", check):
        check = f"tcp://{short[1] or 'localhost'}:{short[2]}"
    if not re.match(r"[\w.-]+:", check):
        return None
    try:
        url = urlsplit(check)
        valid = url.scheme in _PORTS and (url.hostname or "").encode("idna") and port_of(url)
    except ValueError:
        valid = False
    if not valid or " " in check or not check.isascii():
        raise ValueError(f"the check is {covered(check)!r}; {_EXPECTED}")
    if url.username is not None:
        raise ValueError("the URL of a check cannot log in; expected a command such as 'curl -fsS --netrc URL'")
    return url


def port_of(url: SplitResult) -> int:
    return _PORTS[url.scheme] if url.port is None else url.port


def is_maintenance_page(check: str, found: str) -> bool:
    """Return whether a result of `problem` is the answer 503. A command may print anything."""
    return url_of(check) is not None and found.split()[:3] == UNAVAILABLE.split()


def problem(check: str, timeout_s: float = TIMEOUT_S, *, address: str = "") -> str:
    """Run a check once. Return why it fails, or "".

    With an `address`, a URL is asked there. The header Host stays that of the URL.
    """
    url = url_of(check)
    try:
        if url is None:
            return requests.command(("/bin/sh", "-c", check, "sh"), timeout_s)[1]
        return _ask(url, timeout_s, address)
    except requests.FAILURES as error:
        return requests.problem_of(error, timeout_s)


def record(state: Path, answered: float, failures: int, starts: Iterable[str] = ()) -> None:
    """Replace the file in which ocf:vigil:ServiceCheck keeps its last answer, and what has happened since."""
    new = state.with_suffix(".new")
    new.parent.mkdir(parents=True, exist_ok=True)
    new.write_text(f"{answered} {failures} {' '.join(starts)}\n", encoding="ascii")
    new.replace(state)


def _ask(url: SplitResult, timeout_s: float, address: str) -> str:
    server = address or url.hostname or "", port_of(url)
    if url.scheme == "tcp":
        socket.create_connection(server, timeout_s).close()
        return ""
    path = (url.path or "/") + (f"?{url.query}" if url.query else "")
    with requests.page(server, url.netloc, path, timeout_s, tls=url.scheme == "https") as answer:
        return requests.wrong_status(answer)
