"""Checks real servers. Each check returns the problem, or an empty text if the server works."""

import hashlib
import os
import re
import socket
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from agents.common.net import requests
from agents.common.process import programs
from agents.network.director.model import Real, Wrong

MOST_BYTES: Final = 1 << 20
"""Maximum number of bytes that are read from an answer."""
MOST_PACKET: Final = 65535
_DNS_TYPES: Final = {"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "PTR": 12, "MX": 15, "TXT": 16, "AAAA": 28, "SRV": 33}
_DNS_ANSWERS: Final = {1: "format error", 2: "server failure", 3: "no such name", 4: "not implemented", 5: "refused"}
"""Names of the DNS response codes (RFC 1035 4.1.1)."""


class Kind(StrEnum):
    TCP = "tcp"
    HTTP = "http"
    HTTPS = "https"
    SMTP = "smtp"
    DNS = "dns"
    UDP = "udp"
    PING = "ping"
    SCRIPT = "script"
    NONE = "none"


@dataclass(frozen=True, slots=True)
class Check:
    """Check of a server, with its timing.

    `port` 0: the server's own port. `status`: ranges of good status codes; if empty, all below 400 are good. `digest`:
    MD5 or SHA-256 of the answer, in hex. `weight`: the script's exit code sets the server's weight.
    `again_s` is the time between a failed check and the next one.
    """

    kind: Kind = Kind.TCP
    timeout_s: float = 3.0
    port: int = 0
    path: str = "/"
    host: str = ""
    status: tuple[tuple[int, int], ...] = ()
    text: str = ""
    digest: str = ""
    script: str = ""
    weight: bool = False
    interval_s: float = 5.0
    again_s: float = 1.0
    retries: int = 1
    rise: int = 1


@dataclass(frozen=True, slots=True)
class Look:
    """Result of a check. `problem` is "" if the server works. `weight` is None unless the check sets it."""

    problem: str = ""
    weight: int | None = None


def status_codes(text: str) -> tuple[tuple[int, int], ...]:
    """Return the ranges of codes in a text such as "200-299 304". Raise Wrong if one is invalid."""
    found = []
    for word in text.replace(",", " ").split():
        match = re.fullmatch(r"([1-9]\d\d)(?:-([1-9]\d\d))?", word)
        low, high = (int(match[1]), int(match[2] or match[1])) if match else (1, 0)
        if low > high:
            raise Wrong(f"check_status: {word!r} is invalid, expected codes such as 200 or ranges such as 200-299")
        found.append((low, high))
    return tuple(found)


def look(check: Check, real: Real) -> Look:
    """Check the server once, and return the result."""
    port = check.port or real.port
    try:
        match check.kind:
            case Kind.TCP:
                socket.create_connection((real.address, port), check.timeout_s).close()
            case Kind.HTTP | Kind.HTTPS:
                return Look(_http(check, real, port))
            case Kind.SMTP:
                return Look(_smtp(check, real, port))
            case Kind.DNS:
                return Look(_dns(check, real, port))
            case Kind.UDP:
                return Look(_udp(check, real, port))
            case Kind.PING:
                return Look(_ping(check, real))
            case Kind.SCRIPT:
                return _script(check, real, port)
    except requests.FAILURES as error:
        return Look(requests.problem_of(error, check.timeout_s))
    return Look()


def _http(check: Check, real: Real, port: int) -> str:
    server, tls = (real.address, port), check.kind is Kind.HTTPS
    with requests.page(server, check.host or real.name, check.path, check.timeout_s, tls=tls) as answer:
        if problem := requests.wrong_status(answer, check.status):
            return problem
        body = answer.read(MOST_BYTES) if check.text or check.digest else b""
    if check.text and re.search(check.text, body.decode("utf-8", "replace")) is None:
        return f"its answer has no {check.text!r}"
    if check.digest:
        found = (hashlib.md5 if len(check.digest) == 32 else hashlib.sha256)(body).hexdigest()
        if found != check.digest.lower():
            return f"the digest of its answer is {found}"
    return ""


def _smtp(check: Check, real: Real, port: int) -> str:
    """Greet a mail server as another mail server would. Return the problem, or "" if it answers correctly."""
    connection = socket.create_connection((real.address, port), check.timeout_s)
    with connection, connection.makefile("rwb") as stream:
        for word, code in ((b"", b"220"), (b"HELO [127.0.0.1]\r\n", b"250"), (b"QUIT\r\n", b"221")):
            stream.write(word)
            stream.flush()
            line = stream.readline(1024)
            while line[3:4] == b"-":
                line = stream.readline(1024)
            if line[:3] != code:
                return f"it said {line.decode('ascii', 'replace').strip()!r}, expected {code.decode()}"
    return ""


def dns_query(number: int, text: str) -> bytes:
    """Build a DNS question (RFC 1035 4.1) from NAME or NAME TYPE. Raise Wrong if one of them is invalid."""
    name, _, kind = text.strip().partition(" ")
    kind = kind.strip().upper() or "SOA"
    if kind not in _DNS_TYPES:
        raise Wrong(f"check_path: {kind!r} is no type of record, expected one of {', '.join(_DNS_TYPES)}")
    try:
        labels = [label.encode("idna") for label in name.strip("./").split(".")] if name.strip("./") else []
    except UnicodeError:
        raise Wrong(f"check_path: {name!r} is no name of a domain") from None
    return requests.dns_question(number, labels, _DNS_TYPES[kind])


def _dns(check: Check, real: Real, port: int) -> str:
    """Ask a DNS server for a record. Return the problem, or "" if it answers.

    `check.path` is NAME or NAME TYPE.
    """
    number = int.from_bytes(os.urandom(2))
    with _datagrams(check, real, port) as asked:
        asked.send(dns_query(number, check.path))
        while True:
            answer = asked.recv(MOST_PACKET)
            if len(answer) >= 12 and int.from_bytes(answer[:2]) == number:
                code = answer[3] & 15
                return f"it answered: {_DNS_ANSWERS.get(code, f'code {code}')}" if code else ""


def _udp(check: Check, real: Real, port: int) -> str:
    """Send an empty packet. Return the problem, or "" if there is none.

    A missing answer is no problem, unless `check.text` requires one.
    """
    with _datagrams(check, real, port) as asked:
        asked.send(b"")
        if check.text:
            answer = asked.recv(MOST_PACKET).decode("utf-8", "replace")
            return "" if re.search(check.text, answer) else f"its answer has no {check.text!r}"
        with suppress(TimeoutError):
            asked.recv(MOST_PACKET)
    return ""


def _datagrams(check: Check, real: Real, port: int) -> socket.socket:
    """Return a connected UDP socket. Unlike an unconnected one, it also reports "port unreachable"."""
    made = socket.socket(socket.AF_INET6 if ":" in real.address else socket.AF_INET, socket.SOCK_DGRAM)
    made.settimeout(check.timeout_s)
    made.connect((real.address, port))
    return made


def _ping(check: Check, real: Real) -> str:
    words = ["ping", "-n", "-q", "-c", "1", real.address]
    try:
        ended = programs.run(words, limit_s=check.timeout_s)
    except FileNotFoundError:
        return "the program ping is not installed on this node"
    return "" if ended.returncode == 0 else "it does not answer to ping"


def _script(check: Check, real: Real, port: int) -> Look:
    """Run the check's script with the server's address and port.

    Exit code 0 means that the server works. With `check.weight`, the codes 2 to 255 also mean that it works, and set
    its weight to 0 to 253. This is how `misc_dynamic` of keepalived.conf(5) works.
    """
    words = ["/bin/sh", "-c", f'{check.script} "$@"', "check", real.address, str(port)]
    code, problem = requests.command(words, check.timeout_s)
    return Look(weight=code - 2) if check.weight and code >= 2 else Look(problem)
