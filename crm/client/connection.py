"""Connects to the gateway of the first of several nodes that answers.

Nodes that cannot be reached are skipped. A refusal ends the search, since every node of the cluster would refuse too.
"""

import datetime
import os
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

# gRPC also writes about broken connections to standard error, although the errors already say this.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")

import grpc
from cryptography import x509

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api import grpc_errors
from crm.api.proto import cluster_pb2 as pb
from crm.client import hosts as addresses
from crm.client.hosts import DEFAULT_PORT as DEFAULT_PORT  # programs may import it from here
from crm.config.certificates import Credentials, Role, server_name
from crm.config.credentials import CredentialsError, load

ENV_CERTIFICATE: Final = "VIGIL_CERTIFICATE"
CONNECT_LIMIT_S: Final = 5.0
"""Time limit for one host."""
LIFE_EVERY_S: Final = 15.0
"""Pause in seconds between two checks whether a watched node still answers."""
LIFE_LIMIT_S: Final = 10.0
"""Time limit in seconds for each of these checks."""
MAX_ANSWER_BYTES: Final = 256 * 1024 * 1024
"""Maximum size of an answer, enough for a whole CIB with status."""
SERVICE: Final = pb.DESCRIPTOR.services_by_name["Cluster"]


def certificate_path() -> Path:
    """Return the path in `VIGIL_CERTIFICATE`, or else the default path in the user's configuration folder."""
    folder = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    return Path(os.environ.get(ENV_CERTIFICATE) or f"{folder}/vigil/certificate.pem").expanduser()


def credentials(path: Path | None = None) -> Credentials:
    """Return a user's credentials. Raise ApiError if there are none, or if they have expired."""
    path = certificate_path() if path is None else path
    try:
        if not path.exists():
            text = (
                f"there is no certificate {path}; on a node, crm cluster certificate USER makes one: copy it there, "
                f"or name another file with --certificate"
            )
            raise ApiError(errors.PERMISSION_DENIED, text)
        found = load(path)
        identity = found.identity
    except CredentialsError as error:
        raise ApiError(errors.PERMISSION_DENIED, str(error)) from None
    except ValueError as error:
        text = f"{path} cannot be used: {error}; on a node, crm cluster certificate USER makes a new one"
        raise ApiError(errors.PERMISSION_DENIED, text) from None
    if identity.role is not Role.USER:
        raise ApiError(errors.PERMISSION_DENIED, f"{path} is the certificate of a {identity.role}, not of a user")
    until = x509.load_pem_x509_certificate(found.certificate).not_valid_after_utc
    if until < datetime.datetime.now(datetime.UTC):
        text = (
            f"the certificate {path} ended on {until:%Y-%m-%d}; on a node, "
            f"crm cluster certificate {identity.name} makes another"
        )
        raise ApiError(errors.PERMISSION_DENIED, text)
    return found


def open_channel(hosts: Sequence[str], found: Credentials) -> tuple[grpc.Channel, str]:
    """Connect to the first host that answers. Return the connection and this host.

    Raise ApiError if no host answers, or if one refuses.
    """
    if not hosts:
        raise ApiError(errors.BAD_REQUEST, "expected at least one host")
    problems: list[ApiError] = []
    for host in hosts:
        try:
            return _open(host, found), host
        except ApiError as error:
            if error.code not in (errors.UNAVAILABLE, errors.TIMEOUT, errors.BAD_REQUEST):
                raise
            problems.append(error)
    if len(problems) == 1:
        code = errors.BAD_REQUEST if problems[0].code == errors.BAD_REQUEST else errors.UNAVAILABLE
        raise ApiError(code, problems[0].message)
    raise ApiError(errors.UNAVAILABLE, "\n  ".join(["no host answers:", *(each.message for each in problems)]))


def _open(host: str, found: Credentials) -> grpc.Channel:
    """Connect to one host, and wait until the cluster has accepted the user."""
    target, port = addresses.target(host)
    channel = _channel(target, found)
    try:
        # This sends nothing.
        for _ in method(channel, "Connect")(iter(()), timeout=CONNECT_LIMIT_S):
            pass
    except grpc.RpcError as error:
        channel.close()
        if (
            error.code() is grpc.StatusCode.DEADLINE_EXCEEDED
            and grpc_errors.from_trailer(error.trailing_metadata()) is None
        ):
            raise ApiError(errors.UNAVAILABLE, f"{host}: {addresses.NO_ANSWER.format(port=port)}") from None
        raise explain(error, host) from None
    return channel


class Lifeline:
    """Ends a call without a time limit when its node no longer answers. Use it as a context around the call.

    A machine that has lost its power sends nothing, not even the end of the connection. So this class asks the node for
    a sign of life while the call lasts. The question is a call of its own, since a gRPC server may treat
    frequent pings of HTTP/2 as an attack.
    """

    def __init__(self, channel: grpc.Channel, call: Any, host: str) -> None:
        self._channel, self._call, self._host = channel, call, host
        self._over = threading.Event()
        self._lost = False

    def __enter__(self) -> Lifeline:
        threading.Thread(target=self._look, name="lifeline", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._call.cancel()

    def explain(self, error: grpc.RpcError) -> ApiError:
        """Return an error that says why the call has ended."""
        if self._lost:
            return ApiError(errors.UNAVAILABLE, f"{self._host} does not answer any more. Try again with another node")
        return explain(error, self._host)

    def _look(self) -> None:
        while not self._over.wait(LIFE_EVERY_S):
            try:
                for _ in method(self._channel, "Connect")(iter(()), timeout=LIFE_LIMIT_S):
                    pass
            except grpc.RpcError as error:
                if error.code() in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE):
                    self._lost = True
                    self._call.cancel()
                    return
            except ValueError:  # the channel was closed
                return


def method(channel: grpc.Channel, name: str) -> Any:
    """Return the function that calls this method of cluster.proto."""
    described = SERVICE.methods_by_name[name]
    kind = (
        f"{'stream' if described.client_streaming else 'unary'}_{'stream' if described.server_streaming else 'unary'}"
    )
    return getattr(channel, kind)(
        f"/{SERVICE.full_name}/{name}",
        request_serializer=getattr(pb, described.input_type.name).SerializeToString,
        response_deserializer=getattr(pb, described.output_type.name).FromString,
    )


def _channel(target: str, found: Credentials) -> grpc.Channel:
    tls = grpc.ssl_channel_credentials(found.trusted, found.key, found.certificate)
    options = [
        ("grpc.ssl_target_name_override", server_name(Role.GATEWAY)),
        ("grpc.max_receive_message_length", MAX_ANSWER_BYTES),
        ("grpc.enable_http_proxy", 0),
    ]
    return grpc.secure_channel(target, tls, options)


def explain(error: grpc.RpcError, host: str) -> ApiError:
    """Return an ApiError for a failed call. A refusal by the gateway is returned unchanged."""
    said = grpc_errors.from_trailer(error.trailing_metadata())
    if said is not None:
        return said
    details = str(error.details())
    match error.code():
        case grpc.StatusCode.DEADLINE_EXCEEDED:
            return ApiError(errors.TIMEOUT, f"{host}: no answer within the time limit")
        case grpc.StatusCode.UNAVAILABLE:
            return ApiError(errors.UNAVAILABLE, f"{host}: {addresses.reason(details, addresses.target(host)[1])}")
        case grpc.StatusCode.CANCELLED:
            return ApiError(errors.CANCELLED, f"{host}: the call was cancelled")
    return ApiError(errors.FAILED, f"{host}: {details}")
