"""An imitation of a switched plug, after the makers' manuals: `plug.py FIRMWARE PORT FILE [ADDRESS [PID]]`.

FIRMWARE is tasmota, shelly1 or shelly2. The power is `on` or `off` in FILE. Cutting it kills the process PID, which
stands for the machine. Tests in one process use `serving` instead.
"""

# ruff: noqa: T201 - what it prints is its protocol

import base64
import hashlib
import json
import os
import secrets
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit
from urllib.request import parse_http_list, parse_keqv_list

FIRMWARES = ("tasmota", "shelly1", "shelly2")


@dataclass
class Imitation:
    """A plug with one outlet. `wired` gets each change. `garble` may replace each answer.

    `own_address`: what Tasmota demands in the Referer (SetOption128 0). `busy`: the number of requests that get 429.
    `automated`: it has a power limit, MQTT, and on a Shelly an action. `esp32`: Tasmota has a limit for each outlet.
    `nonces`: the uses of each valid one. `full`: the number of requests for a new nonce that get 429, as with Shelly's
    firmware 2.0. No such answer is known of the other two firmwares.
    """

    firmware: str
    wired: Callable[[str], object] = lambda _: None
    password: str = ""
    on: bool = True
    stuck: bool = False
    timer_s: int = 0
    scheduled: bool = False
    watts: float = 31.5
    mac: str = field(default_factory=lambda: secrets.token_hex(6).upper())
    garble: Callable[[object], object] = lambda answer: answer
    port: int = 0
    own_address: str = ""
    busy: int = 0
    automated: bool = False
    esp32: bool = False
    full: int = 0
    nonces: dict[str, int] = field(default_factory=dict)

    def switch(self, state: str) -> None:
        if not self.stuck and self.on != (state == "on"):
            self.wired(state)
            self.on = state == "on"

    def admits(self, address: str, query: dict[str, str], proof: str) -> bool:
        if not self.password or address == "/shelly":
            return True
        if self.firmware == "tasmota":
            return (query.get("user"), query.get("password")) == ("admin", self.password)
        if self.firmware == "shelly1":
            return proof == "Basic " + base64.b64encode(f"admin:{self.password}".encode()).decode()
        given = parse_keqv_list(parse_http_list(proof.removeprefix("Digest ")))
        nonce = given.get("nonce")
        if nonce not in self.nonces or int(given["nc"], 16) != self.nonces[nonce] + 1:
            return False
        self.nonces[nonce] += 1
        middle = f"{nonce}:{given.get('nc')}:{given.get('cnonce')}:auth"
        return given.get("response") == sha(f"{sha(f'admin:plug:{self.password}')}:{middle}:{sha(f'GET:{address}')}")

    def refusal(self) -> tuple[int, str, object]:
        """Return the status, the challenge and the body for a request without a valid login."""
        if self.firmware == "tasmota":
            return 401, "", {"WARNING": "Need user=<username>&password=<password>"}
        if self.firmware == "shelly1":
            return 401, 'Basic realm="plug"', None
        if self.full:
            self.full -= 1
            return 429, "", None
        nonce = base64.b64encode(secrets.token_bytes(16)).decode()
        self.nonces[nonce] = 0
        return 401, f'Digest qop="auth", realm="plug", nonce="{nonce}", algorithm=SHA-256', None

    def tasmota(self, path: str, query: dict[str, str]) -> object:
        if path != "/cm":
            return None
        command = query.get("cmnd", "").lower()
        if command in ("power1 on", "power1 off"):
            command, state = command.split()
            self.switch(state)
        limit = {"MaxPower1" if self.esp32 else "MaxPower": 60 if self.automated else 0}
        return {
            "power1": {"POWER": "ON" if self.on else "OFF"},
            "status 5": {"StatusNET": {"Mac": bytes.fromhex(self.mac).hex(":").upper()}},
            "status 10": {"StatusSNS": {"ENERGY": {"Power": self.watts}}},
            "status 6": {"StatusMQT": {"MqttHost": "broker" if self.automated else ""}},
            **dict.fromkeys(("maxpower", "maxpower1"), limit),
            "poweronstate": {"PowerOnState": 5 if self.timer_s else 3},
            "pulsetime1": {"PulseTime1": {"Set": self.timer_s * 10, "Remaining": 0}},
            "timers": {"Timers": "ON", "Timer1": {"Enable": int(self.scheduled), "Output": 1, "Action": 1}},
        }.get(command, {"Command": "Unknown"})

    def shelly1(self, path: str, query: dict[str, str]) -> object:
        if path == "/relay/0" and "turn" in query:
            self.switch(query["turn"])
        schedule = {"schedule": self.scheduled, "schedule_rules": ["0700-0123456-on"]}
        return {
            "/shelly": {"type": "SHPLG-S", "mac": self.mac, "auth": bool(self.password)},
            "/relay/0": {"ison": self.on, "has_timer": False},
            "/settings/relay/0": {"default_state": "last", "auto_on": self.timer_s, "auto_off": 0, **schedule},
            "/settings": {"max_power": 60 if self.automated else 2500, "mqtt": {"enable": self.automated}},
            "/settings/actions": {"actions": {"out_off_url": [{"index": 0, "enabled": self.automated}]}},
            "/meter/0": {"power": self.watts, "is_valid": True, "total": 4},
        }.get(path)

    def shelly2(self, path: str, query: dict[str, str]) -> object:
        if path.startswith("/rpc/Switch.") and query.get("id") != "0":
            return None
        was_on = self.on
        if path == "/rpc/Switch.Set":
            self.switch({"true": "on", "false": "off"}[query["on"]])
        job = {"enable": self.scheduled, "calls": [{"method": "Switch.Set", "params": {"id": 0, "on": True}}]}
        return {
            "/shelly": {"gen": 2, "mac": self.mac, "auth_en": bool(self.password)},
            "/rpc/Switch.Set": {"was_on": was_on},
            "/rpc/Switch.GetStatus": {"id": 0, "output": self.on, "apower": self.watts},
            "/rpc/Switch.GetConfig": {
                "initial_state": "restore_last",
                "auto_on": bool(self.timer_s),
                "auto_off": False,
                "power_limit": 60 if self.automated else 4480,
            },
            "/rpc/Webhook.List": {"hooks": [{"event": "switch.off", "enable": self.automated}]},
            "/rpc/MQTT.GetConfig": {"enable": self.automated},
            "/rpc/Schedule.List": {"jobs": [job]},
        }.get(path)


def sha(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


@contextmanager
def serving(plug: Imitation, address: str = "127.0.0.1") -> Iterator[Imitation]:
    """Serve a plug in a thread, and set its `port`."""

    class Service(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            parts = urlsplit(self.path)
            query = dict(parse_qsl(parts.query))
            own = plug.own_address or self.connection.getsockname()[0]
            if parts.path == "/cm" and not self.headers.get("Referer", "")[7:].startswith(own):
                return
            if plug.busy:
                plug.busy -= 1
                self.send_error(429)
                return
            if plug.admits(self.path, query, self.headers.get("Authorization", "")):
                answer = plug.garble(getattr(plug, plug.firmware)(parts.path, query))
                status, challenge = 404 if answer is None else 200, ""
            else:
                status, challenge, answer = plug.refusal()
            self.send_response(status)
            if challenge:
                self.send_header("WWW-Authenticate", challenge)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer((address, plug.port), Service) as server:
        plug.port = server.server_port
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield plug
        finally:
            server.shutdown()


def main(firmware: str, port: str, file: str, address: str = "127.0.0.1", *machine: str) -> None:
    from power import switch

    running = list(machine)

    def wired(state: str) -> None:
        if state == "off" and running:
            os.kill(int(running.pop()), signal.SIGKILL)
        switch(Path(file), state)

    with serving(Imitation(firmware, wired, on=Path(file).read_text() == "on", port=int(port)), address):
        print("ready", flush=True)
        signal.pause()


if __name__ == "__main__":
    main(*sys.argv[1:])
