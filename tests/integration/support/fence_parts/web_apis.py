"""Imitations of devices with an API over HTTPS: `web_apis.py redfish|proxmox|vmware ADDRESS PORT FILE...`.

Each FILE has the power of one machine, `on` or `off`. The certificate is self-signed.

The errors of Redfish follow OpenBMC's web server, those of vCenter follow VMware's SDK, and those of Proxmox follow the
logs in public bug reports.
"""

# ruff: noqa: T201 - what it prints is its protocol

import base64
import datetime
import json
import socket
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from power import mood, switch

KIND, ADDRESS, PORT, *FILES = sys.argv[1:]
MACHINES = {Path(each).name: Path(each) for each in FILES}
PATH = Path(FILES[0])
SYSTEMS = "/redfish/v1/Systems"
ALLOWED = "Basic " + base64.b64encode(b"admin:secret").decode()
Answer = tuple[int, object]


def is_on(name: str) -> bool:
    return MACHINES[name].read_text() == "on"


def redfish_error(code: int, name: str) -> Answer:
    return code, {"error": {"code": f"Base.1.8.{name}", "message": name}}


def vmware_error(code: int, name: str) -> Answer:
    return code, {"type": f"com.vmware.vapi.std.errors.{name}", "value": {"messages": [{"default_message": name}]}}


class Service(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        given = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        code, document = getattr(self, KIND)(self.path.strip("/").split("/"), given, mood(PATH.parent))
        body = b"" if document is None else json.dumps(document).encode()
        self.send_response(code)
        if (KIND, code) == ("redfish", 503):
            self.send_header("Retry-After", "10")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def do_DELETE(self) -> None:
        self.do_GET()

    def redfish(self, path: list[str], body: str, now: str) -> Answer:
        match path[2:]:
            case _ if now == "busy":
                return redfish_error(503, "ServiceTemporarilyUnavailable")
            case []:  # The service root needs no login.
                return 200, {"Systems": {"@odata.id": SYSTEMS}}
            case _ if self.headers["Authorization"] != ALLOWED:
                return redfish_error(401, "NoValidSession")
            case ["Systems"]:
                return 200, {"Members": [{"@odata.id": f"{SYSTEMS}/{name}"} for name in MACHINES]}
            case ["Systems", name] if name in MACHINES:
                reset = {"target": f"{SYSTEMS}/{name}/Actions/ComputerSystem.Reset"}
                return 200, {"PowerState": "On" if is_on(name) else "Off", "Actions": {"#ComputerSystem.Reset": reset}}
            case ["Systems", name, "Actions", "ComputerSystem.Reset"]:
                if now == "read-only":
                    return redfish_error(403, "InsufficientPrivilege")
                if now == "locked":
                    return redfish_error(503, "ServiceTemporarilyUnavailable")
                switch(MACHINES[name], {"On": "on", "ForceOff": "off"}[json.loads(body)["ResetType"]])
                return 204, None
        return redfish_error(404, "ResourceMissingAtURI")

    def proxmox(self, path: list[str], body: str, now: str) -> Answer:
        """All guests are on the second of two hosts. The file `.pve1-down` takes the first one away."""
        states = {name: "running" if is_on(name) else "stopped" for name in MACHINES}
        match path[2:]:
            case ["access", "ticket"] if dict(parse_qsl(body)) == {"username": "admin", "password": "secret"}:
                return 200, {"data": {"ticket": "T", "CSRFPreventionToken": "C"}}
            case _ if "PVEAuthCookie=T" not in self.headers.get("Cookie", ""):
                return 401, {"data": None}
            case ["nodes"]:
                return 200, {"data": [{"node": "pve1"}, {"node": "pve2"}]}
            case ["nodes", "pve2", *_] if now == "busy":  # The proxy gets no answer from the other host.
                return 595, None
            case ["nodes", "pve1", *_] if PATH.with_name(".pve1-down").exists():
                return 595, None
            case ["nodes", host, "qemu"]:
                guests = [{"vmid": int(name), "name": f"vm{name}", "status": state} for name, state in states.items()]
                return 200, {"data": guests if host == "pve2" else []}
            case ["nodes", "pve2", "qemu", name, "status", "current"] if name in MACHINES:
                return 200, {"data": {"status": states[name]}}
            case ["nodes", "pve2", "qemu", name, "status", "start" | "stop" as order]:
                if now == "read-only":
                    return 403, {"data": None, "message": f"Permission check failed (/vms/{name}, VM.PowerMgmt)\n"}
                if now != "locked":  # The order for a locked guest is accepted, and its task fails later.
                    switch(MACHINES[name], "on" if order == "start" else "off")
                return 200, {"data": "UPID:pve2:1"}
        return 500, {"data": None}

    def vmware(self, path: list[str], body: str, now: str) -> Answer:
        match path[1:]:
            case _ if now == "busy":
                return vmware_error(503, "service_unavailable")
            case ["com", "vmware", "cis", "session"] if self.headers["Authorization"] == ALLOWED:
                return 200, {"value": "S"}
            case _ if self.headers["vmware-api-session-id"] != "S":
                return vmware_error(401, "unauthenticated")
            case ["vcenter", query]:
                names = [name for name in MACHINES if unquote(query) in ("vm", f"vm?filter.names={name}")]
                states = {name: "POWERED_ON" if is_on(name) else "POWERED_OFF" for name in names}
                return 200, {"value": [{"vm": name, "name": name, "power_state": states[name]} for name in names]}
            case ["vcenter", "vm", name, "power", "start" | "stop" as order]:
                if now == "read-only":
                    return vmware_error(403, "unauthorized")
                if now == "locked":
                    return vmware_error(400, "resource_busy")
                switch(MACHINES[name], "on" if order == "start" else "off")
                return 200, None
        return vmware_error(404, "not_found")


class Server(ThreadingHTTPServer):
    address_family = socket.AF_INET6 if ":" in ADDRESS else socket.AF_INET


def certificate() -> Path:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
    now = datetime.datetime.now(datetime.UTC)
    made = x509.CertificateBuilder().issuer_name(name).subject_name(name).public_key(key.public_key())
    made = made.serial_number(x509.random_serial_number()).not_valid_before(now)
    made = made.not_valid_after(now + datetime.timedelta(days=1))
    plain = serialization.NoEncryption()
    pem = serialization.Encoding.PEM
    path = PATH.with_name(f".{PATH.name}.pem")
    path.write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain)
        + made.sign(key, hashes.SHA256()).public_bytes(pem)
    )
    return path


server = Server((ADDRESS, int(PORT)), Service)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(certificate())
server.socket = context.wrap_socket(server.socket, server_side=True)
print("ready", flush=True)
server.serve_forever()
