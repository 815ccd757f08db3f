"""Start the web console of this node (`vigil-console`).

It listens on a TCP port with HTTPS, on a Unix socket with plain HTTP, or on both. The socket is for
`ssh -L 5414:/run/vigil-console/socket NODE` and for the lab.
"""

import argparse
import asyncio
import gc
import ipaddress
import logging
import os
import signal
import socket
import ssl
import sys
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.process.log_limit import limit_log
from crm.console.app import application
from crm.console.daemon import Daemon
from crm.console.web import Console

PORT: Final = 5414
ASK_AGAIN_S: Final = 1.0
"""Pause in seconds between attempts to reach the daemon of this node."""
IDLE_S: Final = 75
"""Time in seconds after which a connection without a request is closed."""
BACKLOG: Final = 128
"""Maximum number of browsers that wait for a connection."""
MAX_HEADER_BYTES: Final = 256 * 1024
"""Maximum size of a header. Browsers also send the cookies of other sites in the domain."""
GRACE_S: Final = 1.0
"""Time in seconds for requests that are running when the console stops."""
RENEW_S: Final = 3600.0
"""Time in seconds between two looks for a new certificate."""
_log = logging.getLogger("vigil.console")


async def serve(options: argparse.Namespace) -> None:
    """Serve until SIGTERM or SIGINT. Raise ApiError if the daemon refuses, or OSError if a port is taken."""
    host, port = _endpoint(options.listen) if options.listen else ("", 0)
    url = (options.url or f"https://{socket.getfqdn()}:{port or PORT}").rstrip("/")
    own = (socket.gethostname(), socket.getfqdn(), "localhost", urlsplit(url).hostname)
    names = list(dict.fromkeys(filter(None, (*own, *options.name))))
    daemon = Daemon(options.run_dir)
    answer = await _first_answer(daemon, names, url)
    runner = web.AppRunner(
        application(
            Console(
                daemon,
                url,
                str(answer.get("cluster", "")),
                str(answer.get("node", "")),
                clusters=tuple(each.rstrip("/") for each in options.cluster),
                proxies=tuple(options.proxy),
            )
        ),
        access_log=None,
        max_field_size=MAX_HEADER_BYTES,
        keepalive_timeout=IDLE_S,
        shutdown_timeout=GRACE_S,
    )
    await runner.setup()
    gc.freeze()  # what is loaded now stays, so that later collections need not look at it
    if options.socket:
        await web.UnixSite(runner, options.socket).start()
    renewing = []
    if options.listen:
        https = Https(options.certificate, answer["credentials"])
        await web.SockSite(runner, listener(host, port), ssl_context=https.context).start()
        renewing.append(asyncio.create_task(https.keep(partial(daemon.start, names, url))))
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    _log.warning("serving browsers at %s", url)
    await stop.wait()
    for task in renewing:
        task.cancel()
    await runner.cleanup()


def listener(host: str, port: int) -> socket.socket:
    """Return a listening socket. `::` includes the IPv4 addresses, as in other services; asyncio leaves them out."""
    if host in ("", "::"):
        both = socket.has_dualstack_ipv6()
        family = socket.AF_INET6 if both else socket.AF_INET
        return socket.create_server(("", port), family=family, dualstack_ipv6=both, backlog=BACKLOG)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host, port), family=family, backlog=BACKLOG)


class Https:
    """The TLS settings of a console that runs for years. Each new connection gets the latest good certificate."""

    def __init__(self, path: str, made: str) -> None:
        """Raise OSError for a wrong file."""
        self._path, self._problem = path, ""
        # A failed load spoils a context. So each certificate gets a new one, to which the handshake turns.
        self.context = self._latest = certificate(path, made)
        self.context.sni_callback = self._on_hello

    def _on_hello(self, connection: ssl.SSLObject | ssl.SSLSocket, *_: object) -> None:
        connection.context = self._latest

    async def keep(self, ask: Callable[[], Awaitable[dict[str, Any]]]) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            await self.renew(ask)

    async def renew(self, ask: Callable[[], Awaitable[dict[str, Any]]]) -> None:
        """Read the site's file again, or ask the daemon, which decides whether a new certificate is due."""
        try:
            made = "" if self._path else (await ask())["credentials"]
            self._latest, self._problem = await asyncio.to_thread(certificate, self._path, made), ""
        except (ApiError, OSError) as error:
            if str(error) != self._problem:
                _log.warning("the certificate stays as it is: %s", error)
            self._problem = str(error)


def certificate(path: str, made: str) -> ssl.SSLContext:
    """Return the TLS settings for HTTPS, with a certificate from the site's own file (PEM) or from the cluster."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if path:
        try:
            context.load_cert_chain(path, password="")  # Without a password, OpenSSL would ask for one.
        except ssl.SSLError:
            raise OSError(
                f"--certificate {path}: expected a certificate and its key as PEM, without a password"
            ) from None
        except OSError as error:
            raise OSError(f"--certificate {path}: {error.strerror}") from None
        return context
    # Python loads keys from files only. This one is gone as soon as it was read.
    with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
        file.write(made)
        file.flush()
        context.load_cert_chain(file.name)
    return context


async def _first_answer(daemon: Daemon, hosts: list[str], url: str) -> dict[str, Any]:
    """Return the daemon's first answer. Wait for a daemon that has not started yet."""
    said = ""
    while True:
        try:
            return await daemon.start(hosts, url)
        except ApiError as error:
            if error.code != errors.UNAVAILABLE:
                raise
            if error.message != said:
                _log.warning("waiting for the daemon of this node: %s", error.message)
                said = error.message
        await asyncio.sleep(ASK_AGAIN_S)


def _endpoint(text: str) -> tuple[str, int]:
    """Read an address with an optional port: `[::]:5414`, `10.0.0.1:5414` or `10.0.0.1`."""
    host, _, port = text.rpartition(":") if text.count(":") == 1 or "]:" in text else (text, "", "")
    return host.strip("[]"), int(port or PORT)


def main() -> None:
    sys.exit(start(sys.argv[1:]))


def start(arguments: Sequence[str]) -> int:
    """Parse the options and serve."""
    parser = argparse.ArgumentParser(prog="vigil-console", description="The web console of this node.")
    parser.add_argument(
        "--listen", metavar="ADDRESS:PORT", help=f"serve HTTPS there; [::]:{PORT} unless --socket is given"
    )
    parser.add_argument("--socket", metavar="PATH", help="serve plain HTTP on this Unix socket")
    parser.add_argument("--url", help="address that browsers use, when it is another one")
    parser.add_argument(
        "--name",
        action="append",
        default=[],
        help="further host name or address of this node, for the certificate; may be repeated",
    )
    parser.add_argument(
        "--certificate", metavar="FILE", default="", help="the site's own certificate, chain and key (PEM)"
    )
    parser.add_argument(
        "--cluster",
        action="append",
        default=[],
        metavar="URL",
        help="console of another cluster, for the page Clusters; may be repeated",
    )
    parser.add_argument(
        "--proxy",
        action="append",
        default=[],
        type=ipaddress.ip_network,
        metavar="ADDRESS",
        help="address or network of a reverse proxy whose X-Forwarded-For is true; may be repeated",
    )
    parser.add_argument("--run-dir", help="whose daemon to ask (also: VIGIL_RUN_DIR)")
    options = parser.parse_args(arguments)
    if options.run_dir:
        os.environ["VIGIL_RUN_DIR"] = options.run_dir  # The checks of an edit find this node's agents through it.
    if not options.listen and not options.socket:
        options.listen = f"[::]:{PORT}"
    logging.basicConfig(format="vigil-console: %(message)s", level=logging.WARNING)
    limit_log()
    os.umask(0o077)
    try:
        asyncio.run(serve(options))
    except (ApiError, OSError) as error:
        sys.stderr.write(f"vigil-console: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    main()
