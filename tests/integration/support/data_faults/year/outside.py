"""What stands outside the site: the clients of its web services, and the chat that gets its alerts."""

import json
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from crm.shell.lab.layout import SWITCH_ADDRESS, Lab
from data_faults.clients import enter_network
from data_faults.stores import Database, Refused
from data_faults.year import shop
from data_faults.year.judge import Message

CHAT_PORT = 9099
CHAT = f"http://{SWITCH_ADDRESS}:{CHAT_PORT}/hook"


class Shop(Database):
    """A statement is the path of a page. Each request has its own connection."""

    PORT = shop.PORT

    def write(self, key: str) -> str:
        if (answer := self.ask(f"/cgi-bin/put?{key}")) != "ok":
            raise Refused(answer or "no answer")
        return self._name

    def _log_in(self, connection: socket.socket) -> None:
        self._connection = connection

    def _run(self, statement: str) -> str:
        with closing(self), self._connection.makefile("rb") as answer:
            self._connection.sendall(f"GET {statement} HTTP/1.0\r\n\r\n".encode())
            return answer.read().decode().partition("\r\n\r\n")[2].strip()


class Wiki(Shop):
    PORT = 8090


@contextmanager
def chat(lab: Lab) -> Iterator[list[Message]]:
    """Receive alerts in the lab's network. Yield the growing list of them."""
    messages: list[Message] = []

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            sent = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            # A digest has its messages in place of the remedy.
            text = sent["remedy" if sent.get("code") == "several" else "desc"]
            messages.append(Message(time.time(), sent["state"], sent.get("code", ""), sent.get("subject", ""), text))
            self.send_response_only(HTTPStatus.OK)
            self.end_headers()

    with ThreadPoolExecutor(1, initializer=enter_network, initargs=(lab,)) as inside:
        server = inside.submit(ThreadingHTTPServer, (SWITCH_ADDRESS, CHAT_PORT), Hook).result()
    with server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield messages
        finally:
            server.shutdown()
