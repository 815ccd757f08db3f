"""Clients of the applications' own protocols. Each call makes a new connection.

They must run in a thread that has entered the lab's network.
"""

import imaplib
import itertools
import json
import smtplib
import socket
import struct
import subprocess
import tempfile
import threading
import warnings
import xmlrpc.client
from abc import ABC, abstractmethod
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from ipaddress import IPv4Address
from typing import Any

import dns.exception
import dns.message
import dns.query
import pika
import smbclient
from paho.mqtt import client as mqtt
from smbprotocol.exceptions import SMBException

from crm.shell.lab.layout import SWITCH_ADDRESS

with warnings.catch_warnings(action="ignore", category=DeprecationWarning):  # It imports old names of pyasn1.
    import ldap3
    from ldap3.core.exceptions import LDAPException

USER, PASSWORD, DOMAIN = "tester", "Secret-of-the-lab-1", "example.org"
ANSWER_S = 30
DATAGRAM_S = 3
_FAILURES = (
    *(HTTPException, xmlrpc.client.Error, imaplib.IMAP4.error, subprocess.SubprocessError, ValueError),
    *(dns.exception.DNSException, pika.exceptions.AMQPError, LDAPException, SMBException),
)
"""smbprotocol raises ValueError if it cannot connect."""


class Client(ABC):
    """A `recording.Store` that can also read. Both raise OSError if the application does not serve."""

    interval_s = 0.5

    def __init__(self, address: str) -> None:
        self.address = address

    def write(self, key: str) -> str:
        with _as_os_error():
            self._write(key)
        return self.address

    def stored(self, keys: list[str]) -> set[str]:
        """Return those of the keys that the application has."""
        with _as_os_error():
            return set(self._read(keys)) & set(keys)

    def prepare(self) -> None:
        """Do what a user does once, in the running application."""
        return

    def close(self) -> None:
        return

    @abstractmethod
    def _write(self, key: str) -> None: ...

    @abstractmethod
    def _read(self, keys: list[str]) -> Iterable[str]: ...

    def _http(self, port: int, method: str, path: str, body: str | None = None, **headers: str) -> bytes:
        with closing(HTTPConnection(self.address, port, timeout=ANSWER_S)) as connection:
            connection.request(method, path, body, {name.replace("_", "-"): each for name, each in headers.items()})
            with connection.getresponse() as answer:
                content = answer.read()
        if answer.status >= 300:
            raise (FileNotFoundError if answer.status == 404 else OSError)(f"{answer.status} {content[:200]!r}")
        return content


@contextmanager
def _as_os_error() -> Iterator[None]:
    try:
        yield
    except _FAILURES as error:
        raise OSError(repr(error)) from error


class Names(Client):
    """Asks DNS by UDP. dnspython refuses an answer from another address. A resolver's answer counts as a write."""

    def __init__(self, address: str, port: int = 53) -> None:
        super().__init__(address)
        self._port = port

    def _write(self, key: str) -> None:
        if not self._resolves(key):
            raise OSError(f"{key} is unknown")

    def _read(self, keys: list[str]) -> Iterable[str]:
        return filter(self._resolves, keys)

    def _resolves(self, key: str) -> bool:
        question = dns.message.make_query(f"{key}.{DOMAIN}", "A")
        return bool(dns.query.udp(question, self.address, DATAGRAM_S, self._port).answer)


class Records(Names):
    def _write(self, key: str) -> None:
        record = {"name": f"{key}.{DOMAIN}.", "type": "A", "ttl": 60, "records": [{"content": "192.0.2.1"}]}
        body = json.dumps({"rrsets": [record | {"changetype": "REPLACE"}]})
        self._http(8081, "PATCH", f"/api/v1/servers/localhost/zones/{DOMAIN}.", body, X_API_Key=PASSWORD)


class Leases(Names):
    """Gets a lease for each host name, as a DHCP relay (RFC 2131) of another network (RFC 3011)."""

    _DISCOVER, _OFFER, _REQUEST, _ACK = b"\1", b"\2", b"\3", b"\5"
    _NAME, _WANTED, _TYPE, _SERVER, _SUBNET, _END = 12, 50, 53, 54, 118, 255
    _HEAD = struct.Struct("!4sI8x4s4x4s6s202x4s")
    _hosts = itertools.count(1)

    def __init__(self, address: str, dhcp_port: int = 67) -> None:
        super().__init__(address)
        self._dhcp_port = dhcp_port

    def _write(self, key: str) -> None:
        host, own = next(self._hosts), {self._NAME: key.encode(), self._SUBNET: IPv4Address("198.18.0.0").packed}
        with socket.socket(type=socket.SOCK_DGRAM) as relay:
            relay.settimeout(DATAGRAM_S)
            relay.bind((SWITCH_ADDRESS, self._dhcp_port))
            offer = self._exchange(relay, host, own | {self._TYPE: self._DISCOVER}, self._OFFER)
            self._exchange(relay, host, own | offer | {self._TYPE: self._REQUEST}, self._ACK)

    def _exchange(
        self, relay: socket.socket, host: int, options: dict[int, bytes], expected: bytes
    ) -> dict[int, bytes]:
        """Return the options that name the answer's lease."""
        gateway, hardware = IPv4Address(SWITCH_ADDRESS).packed, b"\2" + host.to_bytes(5)
        head = self._HEAD.pack(b"\1\1\6\1", host, b"", gateway, hardware, bytes((99, 130, 83, 99)))
        body = b"".join(bytes((code, len(value))) + value for code, value in options.items())
        relay.sendto(head + body + bytes((self._END,)), (self.address, self._dhcp_port))
        answer = relay.recv(1500)
        _, number, address, *_ = self._HEAD.unpack_from(answer)
        found, rest = {}, answer[self._HEAD.size :]
        while rest[0] != self._END:
            found[rest[0]], rest = rest[2 : 2 + rest[1]], rest[2 + rest[1] :]
        if (number, found[self._TYPE]) != (host, expected):
            raise OSError(f"unexpected answer: {found}")
        return {self._WANTED: address, self._SERVER: found[self._SERVER]}


class Issues(Client):
    interval_s = 2.0

    def _write(self, key: str) -> None:
        self._call("POST", "", json.dumps({"title": key}))

    def _read(self, keys: list[str]) -> Iterable[str]:
        pages = itertools.takewhile(bool, (self._call("GET", f"?limit=50&page={each}") for each in itertools.count(1)))
        return [issue["title"] for page in pages for issue in page]

    def _call(self, method: str, query: str, body: str | None = None) -> Any:
        path, login = f"/api/v1/repos/{USER}/work/issues{query}", b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "Content_Type": "application/json"}
        return json.loads(self._http(3000, method, path, body, **headers))


class Pushes(Client):
    """Each push has a branch of its own, so that a later one cannot hide a loss. The first creates the repository."""

    interval_s = 5.0

    def _write(self, key: str) -> None:
        commit = f"git -c user.name={USER} -c user.email={USER}@{DOMAIN} commit --allow-empty --no-gpg-sign -m {key}"
        self._git(f"git init; {commit}; git push $0 HEAD:refs/heads/{key}")

    def _read(self, keys: list[str]) -> Iterable[str]:
        return self._git("git clone --mirror $0 .; git fsck >&2; git log --all --format=%s").split()

    def _git(self, script: str) -> str:
        words = ["timeout", str(ANSWER_S), "env", "-i", "sh", "-ec", script]
        url = f"http://{USER}:{PASSWORD}@{self.address}:3000/{USER}/work.git"
        with tempfile.TemporaryDirectory() as folder:
            ended = subprocess.run([*words, url], cwd=folder, capture_output=True, text=True, check=False)
        if ended.returncode:
            raise OSError(ended.stderr[-300:])
        return ended.stdout


class Retained(Client):
    def _write(self, key: str) -> None:
        with self._session() as session:
            self._until(session, session.publish(f"keys/{key}", key, qos=1, retain=True).is_published)

    def _read(self, keys: list[str]) -> Iterable[str]:
        found: list[str] = []
        with self._session() as session:
            session.on_message = lambda _session, _data, message: found.append(message.payload.decode())
            session.subscribe("keys/#")
            session.publish("keys/end", "end")  # It arrives after the retained messages.
            self._until(session, lambda: "end" in found)
        return found

    @contextmanager
    def _session(self) -> Iterator[mqtt.Client]:
        session = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
        session.connect(self.address, keepalive=ANSWER_S)
        with closing(session.socket()):
            self._until(session, session.is_connected)
            yield session
            session.disconnect()

    def _until(self, session: mqtt.Client, done: Callable[[], bool]) -> None:
        with suppress(RuntimeError):  # `is_published` raises it after a loss of the connection.
            while not done():
                if code := session.loop():
                    raise OSError(mqtt.error_string(code))
            return
        raise OSError("not published")


class Entries(Client):
    _BASE = "dc=example,dc=org"

    def _write(self, key: str) -> None:
        with self._session() as session:
            if not session.add(f"cn={key},{self._BASE}", "device"):
                raise OSError(session.result)

    def _read(self, keys: list[str]) -> Iterable[str]:
        with self._session() as session:
            session.search(self._BASE, "(objectClass=device)", attributes=["cn"])
            return [each["attributes"]["cn"][0] for each in session.response]

    @contextmanager
    def _session(self) -> Iterator[ldap3.Connection]:
        server = ldap3.Server(self.address, get_info=ldap3.NONE, connect_timeout=ANSWER_S)
        login = f"cn=admin,{self._BASE}", PASSWORD
        session = ldap3.Connection(server, *login, raise_exceptions=True, receive_timeout=ANSWER_S)
        try:
            session.bind()
            yield session
        finally:
            if session.socket:
                session.socket.close()


class Mails(Client):
    interval_s = 1.0

    def _write(self, key: str) -> None:
        with closing(smtplib.SMTP(self.address, local_hostname="client", timeout=ANSWER_S)) as session:
            session.sendmail(f"{USER}@{DOMAIN}", f"{USER}@{DOMAIN}", f"Subject: test\r\n\r\n{key}\r\n")

    def _read(self, keys: list[str]) -> Iterable[str]:
        with imaplib.IMAP4(self.address, timeout=ANSWER_S) as session:
            session.login(USER, PASSWORD)
            session.select()
            _, parts = session.uid("fetch", "1:*", "(BODY.PEEK[TEXT])")
        return [each[1].decode().strip() for each in parts if isinstance(each, tuple)]


class Queue(Client):
    """Publishes with confirms. It reads without acknowledgements, so the messages return to the queue."""

    interval_s = 1.0

    def _write(self, key: str) -> None:
        with self._channel() as channel:
            channel.confirm_delivery()
            channel.basic_publish("", "keys", key, pika.BasicProperties(delivery_mode=2), mandatory=True)

    def _read(self, keys: list[str]) -> Iterable[str]:
        with self._channel() as channel:
            return [body.decode() for body in iter(lambda: channel.basic_get("keys")[2], None)]

    @contextmanager
    def _channel(self) -> Iterator[Any]:
        try:
            session = pika.BlockingConnection(pika.ConnectionParameters(self.address, heartbeat=ANSWER_S))
        except pika.adapters.utils.connection_workflow.AMQPConnectorException as error:
            raise OSError(repr(error)) from error
        with session:
            channel = session.channel()
            channel.queue_declare("keys", durable=True)
            yield channel


class Share(Client):
    interval_s = 1.0

    def _write(self, key: str) -> None:
        with self._session() as login, smbclient.open_file(f"//{self.address}/share/{key}", "wb", 0, **login) as file:
            file.write(key.encode())
            file.flush()

    def _read(self, keys: list[str]) -> Iterable[str]:
        with self._session() as login:
            for name in set(smbclient.listdir(f"//{self.address}/share", **login)) & set(keys):
                with smbclient.open_file(f"//{self.address}/share/{name}", **login) as file:
                    yield file.read()

    @contextmanager
    def _session(self) -> Iterator[dict[str, Any]]:
        connections: dict[str, Any] = {}

        def disconnect() -> None:
            for each in list(connections.values()):
                each.disconnect(close=False)

        # The library waits for an answer without a time limit.
        limit = threading.Timer(2 * ANSWER_S, disconnect)
        limit.start()
        try:
            yield {
                "username": USER,
                "password": PASSWORD,
                "connection_timeout": ANSWER_S,
                "connection_cache": connections,
            }
        finally:
            limit.cancel()
            disconnect()


class Posts(Client):
    interval_s = 2.0

    def prepare(self) -> None:
        form = f"user_name={USER}&admin_password={PASSWORD}&admin_password2={PASSWORD}&admin_email={USER}@{DOMAIN}"
        kind = "application/x-www-form-urlencoded"
        self._http(80, "POST", "/wp-admin/install.php?step=2", f"{form}&blog_public=0", Content_Type=kind)

    def _write(self, key: str) -> None:
        self._call("wp.newPost", {"post_title": key, "post_status": "publish"})

    def _read(self, keys: list[str]) -> Iterable[str]:
        return [each["post_title"] for each in self._call("wp.getPosts", {"number": 10_000}, ["post_title"])]

    def _call(self, method: str, *arguments: Any) -> Any:
        body = xmlrpc.client.dumps((0, USER, PASSWORD, *arguments), method)
        answer = self._http(80, "POST", "/xmlrpc.php", body, Content_Type="text/xml")
        if not answer.startswith(b"<?xml"):
            raise OSError(answer[:200])
        return xmlrpc.client.loads(answer)[0][0]


class Uploads(Posts):
    def _write(self, key: str) -> None:
        self._call("wp.uploadFile", {"name": f"{key}.txt", "type": "text/plain", "bits": key.encode()})

    def _read(self, keys: list[str]) -> Iterable[str]:
        for key in keys:
            with suppress(FileNotFoundError):
                yield self._http(80, "GET", f"/wp-content/uploads/{key}.txt").decode()
