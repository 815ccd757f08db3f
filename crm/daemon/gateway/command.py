"""`vigil-gateway`: the network API of this node.

Theory of operation. The gateway has no configuration and no rights of its own. The node's daemon tells it where to
listen and gives it a certificate. It passes each user's requests to the daemon in that user's name. So the cluster
works the same without it, and only this process listens for users on a network.

TLS accepts certificates of the cluster's authority, and the daemon then accepts those on the cluster's list. When the
cluster's key is replaced, the next connection gets a certificate of the new key.
"""

import argparse
import asyncio
import logging
import os
import signal
import sys
import threading
from typing import Any, Final

import grpc
from grpc import aio
from grpc_health.v1 import health, health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.log_limit import limit_log
from crm.api.client import Client
from crm.api.proto import cluster_pb2 as pb
from crm.api.server import GATEWAY_START
from crm.daemon.gateway.service import ClusterService
lazy from crm.config.certificates import Credentials

MAX_CONNECTIONS: Final = 200
"""Maximum number of connections. Further ones are closed at once."""
MAX_CALLS: Final = 200
"""Maximum number of simultaneous calls of all users. Further ones get RESOURCE_EXHAUSTED.

The daemon accepts 256 clients.
"""
MAX_CALLS_A_CONNECTION: Final = 32
MAX_REQUEST_BYTES: Final = 64 * 1024 * 1024
"""Maximum size of a request, as in the local API. The largest one replaces a whole CIB."""
HANDSHAKE_LIMIT_MS: Final = 10_000
IDLE_LIMIT_MS: Final = 600_000
"""Time after which a connection without a call is closed."""
KEEPALIVE_MS: Final = 30_000
"""Time until a silent connection is tested. The user counts as gone after KEEPALIVE_LIMIT_MS without an answer."""
KEEPALIVE_LIMIT_MS: Final = 20_000
ANSWER_LIMIT_S: Final = 30.0
ASK_AGAIN_S: Final = 1.0
"""Pause between two attempts to reach the daemon of this node."""
GRACE_S: Final = 2.0


OPTIONS: Final = (
    ("grpc.max_allowed_incoming_connections", MAX_CONNECTIONS),
    ("grpc.max_concurrent_streams", MAX_CALLS_A_CONNECTION),
    ("grpc.max_receive_message_length", MAX_REQUEST_BYTES),
    ("grpc.server_handshake_timeout_ms", HANDSHAKE_LIMIT_MS),
    ("grpc.max_connection_idle_ms", IDLE_LIMIT_MS),
    ("grpc.keepalive_time_ms", KEEPALIVE_MS),
    ("grpc.keepalive_timeout_ms", KEEPALIVE_LIMIT_MS),
    ("grpc.so_reuseport", 0),
)
SERVICE: Final = pb.DESCRIPTOR.services_by_name["Cluster"]
_log = logging.getLogger("vigil.gateway")


class Certificate:
    """The gateway's certificate and the authorities that it trusts.

    gRPC asks for them at every connection, in its own threads.
    """

    def __init__(self, run_dir: str | None) -> None:
        self._run_dir = run_dir
        self._text = ""
        self._lock = threading.Lock()

    def ask(self) -> dict[str, Any]:
        """Return the address to listen on and the credentials. Raise ApiError if the daemon is down."""
        with Client(self._run_dir, timeout_s=ANSWER_LIMIT_S) as client:
            answer: dict[str, Any] = client.call(GATEWAY_START)
        return answer

    def configuration(self, answer: dict[str, Any]) -> grpc.ServerCertificateConfiguration:
        self._text = answer["credentials"]
        key, own, trusted = _parts(self._text)
        return grpc.ssl_server_certificate_configuration([(key, own)], trusted)

    def renewed(self) -> grpc.ServerCertificateConfiguration | None:
        """Return the new certificate; None while it is unchanged, or when the daemon does not answer."""
        with self._lock:
            try:
                answer = self.ask()
            except ApiError as error:
                _log.warning("the certificate stays as it is: %s", error.message)
                return None
            return None if answer["credentials"] == self._text else self.configuration(answer)


class Health(health.aio.HealthServicer):  # type: ignore[name-defined,misc]
    """The health service of gRPC.

    `vigil.v1.Cluster` is healthy when the daemon answers. The process as a whole (the empty name) is healthy while it
    runs.
    """

    def __init__(self, certificate: Certificate) -> None:
        super().__init__()
        self._certificate = certificate

    async def Check(self, request: health_pb2.HealthCheckRequest, context: Any) -> health_pb2.HealthCheckResponse:
        try:
            await asyncio.to_thread(self._certificate.ask)
            state = health_pb2.HealthCheckResponse.SERVING
        except ApiError:
            state = health_pb2.HealthCheckResponse.NOT_SERVING
        await self.set(SERVICE.full_name, state)
        return await super().Check(request, context)


def _parts(text: str) -> tuple[bytes, bytes, bytes]:
    found = Credentials.parse(text)
    return found.key, found.certificate, found.trusted


async def serve(run_dir: str | None) -> None:
    """Serve users until SIGTERM or SIGINT. Raise ApiError if the daemon refuses, or OSError if the port is in use."""
    certificate = Certificate(run_dir)
    answer = await _first_answer(certificate)
    server = aio.server(options=OPTIONS, maximum_concurrent_rpcs=MAX_CALLS)
    add_service(server, ClusterService(run_dir), certificate)
    credentials = grpc.dynamic_ssl_server_credentials(
        certificate.configuration(answer),
        certificate.renewed,  # type: ignore[arg-type]  # None: as it was
        require_client_authentication=True,
    )
    host, port = answer["host"], answer["port"]
    where = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    try:
        server.add_secure_port(where, credentials)
    except RuntimeError:
        raise OSError(f"cannot listen on {where}: is another process there?") from None
    await server.start()
    _log.warning("serving users on %s", where)
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    await stop.wait()
    await server.stop(GRACE_S)


async def _first_answer(certificate: Certificate) -> dict[str, Any]:
    """Return the daemon's first answer. Wait for a daemon that has not started yet."""
    said = ""
    while True:
        try:
            return await asyncio.to_thread(certificate.ask)
        except ApiError as error:
            if error.code != errors.UNAVAILABLE:
                raise
            if error.message != said:
                _log.warning("waiting for the daemon of this node: %s", error.message)
                said = error.message
        await asyncio.sleep(ASK_AGAIN_S)


def add_service(server: Any, service: ClusterService, certificate: Certificate) -> None:
    """Add our service, according to cluster.proto, and gRPC's services for health and reflection."""
    handlers = {}
    for method in SERVICE.methods:
        kind = f"{'stream' if method.client_streaming else 'unary'}_{'stream' if method.server_streaming else 'unary'}"
        handlers[method.name] = getattr(grpc, f"{kind}_rpc_method_handler")(
            getattr(service, method.name),
            request_deserializer=getattr(pb, method.input_type.name).FromString,
            response_serializer=getattr(pb, method.output_type.name).SerializeToString,
        )
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(SERVICE.full_name, handlers),))
    health_pb2_grpc.add_HealthServicer_to_server(Health(certificate), server)
    names = (SERVICE.full_name, health.SERVICE_NAME, reflection.SERVICE_NAME)
    reflection.enable_server_reflection(names, server)


def main() -> None:
    sys.exit(start(sys.argv[1:]))


def start(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="vigil-gateway", description="The network API of this node.")
    parser.add_argument("--run-dir", help="whose daemon to stand before (also: VIGIL_RUN_DIR)")
    options = parser.parse_args(arguments)
    if options.run_dir:
        os.environ["VIGIL_RUN_DIR"] = options.run_dir  # The checks of an edit find this node's agents through it.
    logging.basicConfig(format="vigil-gateway: %(message)s", level=logging.WARNING)
    limit_log()
    try:
        asyncio.run(serve(options.run_dir))
    except (ApiError, OSError) as error:
        sys.stderr.write(f"vigil-gateway: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    main()
