"""Asks a server once, by HTTP, DNS or with a command. The director and the health checks share this.

A monitor starts Python for each question, so this module defines no dataclasses, and loads HTTP only on demand.
"""

import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Final
lazy import hashlib
lazy import socket
lazy import ssl
lazy import struct
lazy from http import client
lazy from http.client import HTTPResponse

FAILURES: Final = (OSError, subprocess.TimeoutExpired)
"""What a question raises if the server does not work."""


def problem_of(failure: Exception, timeout_s: float) -> str:
    """Return the text for one of `FAILURES`. It is never empty."""
    if isinstance(failure, TimeoutError | subprocess.TimeoutExpired):
        return f"no answer in {timeout_s:g} s"
    return getattr(failure, "strerror", None) or str(failure) or type(failure).__name__


@contextmanager
def page(server: tuple[str, int], host: str, path: str, timeout_s: float, *, tls: bool) -> Iterator[HTTPResponse]:
    """Request a page, and provide the answer. Raise OSError, also for an answer that is no HTTP."""
    connection: client.HTTPConnection
    try:
        if tls:
            # Only the service is checked. Its certificate is for the virtual address, not for the server's own.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = client.HTTPSConnection(*server, timeout=timeout_s, context=context)
        else:
            connection = client.HTTPConnection(*server, timeout=timeout_s)
        with closing(connection):
            connection.request(
                "GET", path, headers={"Host": host, "User-Agent": "vigil-director", "Connection": "close"}
            )
            with connection.getresponse() as answer:
                yield answer
    except client.HTTPException as error:
        raise OSError(problem_of(error, timeout_s)) from error


def fingerprint(server: tuple[str, int], timeout_s: float) -> str:
    """Return the SHA-256 of the certificate that a server shows; "" if it speaks no TLS."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with suppress(OSError), socket.create_connection(server, timeout_s) as plain, context.wrap_socket(plain) as tls:
        return hashlib.sha256(tls.getpeercert(binary_form=True) or b"").hexdigest()
    return ""


def wrong_status(answer: HTTPResponse, good: Sequence[tuple[int, int]] = ()) -> str:
    """Return the problem, or "" if the status is in one of the ranges. Without ranges, all below 400 are good."""
    is_good = any(low <= answer.status <= high for low, high in good or ((0, 399),))
    return "" if is_good else f"it answered {answer.status} {answer.reason}"


def dns_question(number: int, labels: Sequence[bytes], kind: int) -> bytes:
    """Return a recursive query for a record of the class IN (RFC 1035 4.1)."""
    name = b"".join(bytes((len(label),)) + label for label in labels) + b"\0"
    return struct.pack("!6H", number, 0x0100, 1, 0, 0, 0) + name + struct.pack("!2H", kind, 1)


def command(
    words: Sequence[str], timeout_s: float, environment: Mapping[str, str] | None = None, *, detach: bool = True
) -> tuple[int, str]:
    """Run a command. Return its exit code, and its problem unless the code is 0.

    Without `detach`, it stays in the session of the caller, and only gets a process group of its own.
    """
    with subprocess.Popen(
        words,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=environment,
        start_new_session=detach,
        process_group=None if detach else 0,
    ) as process:
        try:
            out, err = process.communicate(timeout=timeout_s)
        except subprocess.TimeoutExpired:
            # The whole group is killed. A program that the shell started would otherwise keep the pipes open.
            os.killpg(process.pid, 9)
            raise
    if not (code := process.returncode):
        return 0, ""
    said = (err or out).decode("utf-8", "replace").strip().splitlines()
    return code, said[-1] if said else f"exit code {code}"
