"""A real vigil-gateway in front of a node's local API.

The API server and its access control are real. A document stands in for the cluster.
"""

import asyncio
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from crm.admin.verbs.documents import DocumentTarget
from crm.api.server import GATEWAY_START, ApiServer, Call, Hub
from crm.cib import xml
from crm.cib.records import certificates
from crm.cib.records.certificates import Listed, number_of
from crm.config import credentials
from crm.config.certificates import Authorities, Credentials, Role
from crm.daemon.auth import access
from messaging.wire import keyring

CIB: Final = """
<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>
"""
EVENTS: Final = [{"seq": 3, "event": "frobnicated", "time_ms": 5000, "node": "n1", "cause": "view-3.1", "what": "it"}]
LIMIT_S: Final = 30.0


class Node:
    """The API server and the gateway. Both run inside `with`. Users connect to `host`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.document = xml.parse(CIB)
        self.ring = keyring.parse(keyring.generate(), "keys")
        self.hub = Hub()
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port: int = free.getsockname()[1]
        self.host = f"127.0.0.1:{self.port}"
        self.log = folder / "gateway.log"
        self.warns: list[dict[str, str]] = []
        """Warnings in the answer to each change."""
        self.other_release = "0.7.0"
        """The release that n2 has last run."""
        self.on_wait: Callable[[Any], object] = lambda document: None
        """What happens to the document while a client waits for the cluster."""
        self._own = Authorities(self.ring).issue("n1", Role.GATEWAY).text()
        self._loop = asyncio.new_event_loop()
        self._server: ApiServer | None = None
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._gateway: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self._thread.start()
        self.on_loop(self._start())
        with self.log.open("wb") as log:
            command = [sys.executable, "-m", "crm.daemon.gateway.command", "--run-dir", str(self.folder)]
            self._gateway = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + LIMIT_S
        while "serving users" not in (text := self.log.read_text()):
            assert self._gateway.poll() is None, text
            assert time.monotonic() < deadline, f"the gateway does not come up: {text}"
            time.sleep(0.02)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._gateway is not None:
            self._gateway.terminate()
            self._gateway.wait(LIMIT_S)
        assert self._server is not None
        self.on_loop(self._server.close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    @property
    def alive(self) -> bool:
        return self._gateway is not None and self._gateway.poll() is None

    def on_loop(self, work: Any) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(LIMIT_S)

    def user(self, name: str, *, listed: bool = True, **issue: Any) -> Path:
        """Return a file with a certificate of this cluster for a user (or `role`)."""
        made = Authorities(self.ring).issue(name, issue.pop("role", Role.USER), **issue)
        if listed:
            self.change(lambda: certificates.add(self.document, Listed(number(made), name, "9999-01-01"), "2000-01-01"))
        path = self.folder / f"{name}-{len(list(self.folder.iterdir()))}.pem"
        credentials.write(path, made)
        return path

    def replace_key(self) -> None:
        """Replace the cluster's key, as `crm cluster rotate-key` does."""
        self.ring = keyring.parse(keyring.generate(), "keys")
        self._own = Authorities(self.ring).issue("n1", Role.GATEWAY).text()

    def change(self, work: Any) -> None:
        """Change the server's document. The server then checks the rights of its connected users again."""

        async def run() -> None:
            work()
            assert self._server is not None
            self._server.look_again()

        self.on_loop(run())

    def happens(self, **record: Any) -> None:
        self._loop.call_soon_threadsafe(self.hub.publish, record)

    def own_methods(self) -> dict[str, Any]:
        """Return the methods that a subclass adds or replaces."""
        return {}

    async def _start(self) -> None:
        server = ApiServer(self.folder / "crm.sock")
        server.guard(lambda call: access.guard(call, self.document))
        target = DocumentTarget(self.document, check=False)

        async def on_document(call: Call) -> Any:
            if call.method == "cib.query":
                readable = access.Visitor(call, self.document).readable()
                return DocumentTarget(readable).call("cib.query", **call.params)
            if call.method == "cib.apply":
                user, _ = access.user_of(call)
                return {**target.call(call.method, **call.params, user=user), "items": self.warns}
            return target.call(call.method, **call.params)

        async def status(call: Call) -> Any:
            nodes = [{"name": "n1", "id": "1", "state": "online", "member": True, "crm": True}]
            return {
                "node": "n1",
                "cluster": "test",
                "dc": "n1",
                "quorum": {"quorate": True, "reason": "1 of 1 votes"},
                "nodes": nodes,
                "releases": {"n1": "0.7.0"},
                "last_releases": {"n2": self.other_release},
            }

        async def wait(call: Call) -> Any:
            self.on_wait(self.document)
            return {}

        async def events(call: Call) -> Any:
            return {"events": EVENTS[: call.integer("limit")], "missing": ["n2"]}

        async def start(call: Call) -> Any:
            return {"node": "n1", "host": "127.0.0.1", "port": self.port, "credentials": self._own}

        methods = dict.fromkeys(
            ("cib.query", "cib.check", "cib.apply", "attribute.query", "attribute.update"), on_document
        )
        methods |= {"status": status, "wait": wait, "events.query": events, GATEWAY_START: start}
        for name, handler in (methods | self.own_methods()).items():
            server.method(name, handler)
        server.subscription("events", self.hub.serve)
        await server.start()
        self._server = server


def number(made: Credentials) -> str:
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes

    return number_of(x509.load_pem_x509_certificate(made.certificate).fingerprint(hashes.SHA256()))
