"""Finds the user of a call by the verified TLS certificate, and connects to this node's daemon in that user's name."""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from agents.common.ipc import errors, wire
from agents.common.ipc.errors import ApiError
from crm.api.client import socket_path
from crm.api.server import LOGIN
from crm.cib.records.certificates import number_of
from crm.config.certificates import Role, identity


@dataclass(frozen=True, slots=True)
class User:
    """A user of the network API. `certificate` is its number in the cluster's list."""

    name: str
    certificate: str


def user_of(context: Mapping[str, Iterable[bytes]]) -> User:
    """Return the user from gRPC's auth context. Raise ApiError if the certificate is not a user's."""
    names = [name.decode("ascii", "replace") for name in context.get("x509_subject_alternative_name", ())]
    found = identity(names)
    certificates = list(context.get("x509_pem_cert", ()))
    if found is None or found.role is not Role.USER or not certificates:
        raise ApiError(
            errors.PERMISSION_DENIED, "this is not the certificate of a user: crm cluster certificate USER makes one"
        )
    digest = x509.load_pem_x509_certificate(certificates[0]).fingerprint(hashes.SHA256())
    return User(found.name, number_of(digest))


async def connect(run_dir: str | None, user: User) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection on which all requests are made in the name of `user`.

    Raise ApiError if the daemon is down, or does not accept the certificate.
    """
    path = socket_path(run_dir)
    try:
        reader, writer = await asyncio.open_unix_connection(path)
    except OSError as error:
        raise ApiError(
            errors.UNAVAILABLE, f"no Vigil daemon answers on {path} ({error.strerror}) of this node"
        ) from None
    try:
        writer.write(
            wire.encode({"id": 0, "method": LOGIN, "params": {"user": user.name, "certificate": user.certificate}})
        )
        answer = await _frame(reader)
        if "error" in answer:
            raise ApiError.from_json(answer["error"])
    except BaseException as error:
        writer.close()
        if isinstance(error, (OSError, EOFError)):
            raise ApiError(errors.UNAVAILABLE, "the daemon of this node closed the connection") from None
        raise
    return reader, writer


async def _frame(reader: asyncio.StreamReader) -> dict[str, Any]:
    """Read exactly one frame, since all further bytes belong to the user."""
    decoder = wire.Decoder(wire.MAX_REQUEST_BYTES)
    head = await reader.readexactly(4)
    decoder.feed(head)
    (answer,) = decoder.feed(await reader.readexactly(int.from_bytes(head, "big")))
    return answer
