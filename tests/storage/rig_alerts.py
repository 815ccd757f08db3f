"""A webhook outside the machines, which records the cluster's messages about its health."""

import contextlib
import json
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from rig import SWITCH, Rig

PLACE = (SWITCH[0], 7080)


@contextlib.contextmanager
def alerted(rig: Rig) -> Iterator[list[dict[str, Any]]]:
    """Add the webhook to the cluster, and yield the growing list of its messages."""
    messages: list[dict[str, Any]] = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            messages.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            sys.stdout.write(f"{messages[-1]}\n")  # A failed test shows them.
            self.send_response(HTTPStatus.NO_CONTENT)
            self.end_headers()

    with ThreadPoolExecutor(1, initializer=rig.enter) as inside:
        server = inside.submit(ThreadingHTTPServer, PLACE, Receiver).result()
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            rig.run("n1", f"crm alert add http://{PLACE[0]}:{PLACE[1]}/ --format json")
            yield messages
        finally:
            server.shutdown()
