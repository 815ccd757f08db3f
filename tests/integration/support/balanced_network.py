"""A small network for tests of load balancing, in namespaces of its own: a director, two real servers and a client on
one switch.

Run as process 1 of a PID namespace (`unshare --pid --fork --kill-child --mount-proc --net --mount`): whatever it starts
ends with it. It reads steps as JSON lines, one answer each:

    {"on": "d", "run": ["ip", "addr"]}                          {"code": 0, "out": "..."}
    {"on": "r1", "agent": "RealServer", "action": "start", "parameters": {...}}
                                                                {"code": 0, "out": "...", "said": "..."}
    {"serve": "r1"}, {"end": "r1"}                              its web server begins and ends
    {"ask": "http://10.9.0.100/", "times": 6}                   {"answers": ["r1", "r2", ""]}: the servers
"""

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

ADDRESSES = {"d": 9, "c": 10, "r1": 11, "r2": 12}
SERVER = """
import http.server, sys
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.send_header("Connection", "close"); self.end_headers(); self.wfile.write(sys.argv[1].encode())
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("", 80), Page).serve_forever()
"""
LIMIT_S = 20.0


def sh(*words: str, on: str = "") -> subprocess.CompletedProcess[str]:
    prefix = ["ip", "netns", "exec", on] if on else []
    return subprocess.run([*prefix, *words], capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)


def build() -> None:
    commands = ["mount -t tmpfs tmpfs /run", "mkdir -p /run/netns", "ip link add br0 type bridge", "ip link set br0 up"]
    for name, number in ADDRESSES.items():
        commands += [
            f"ip netns add {name}",
            f"ip link add v{name} type veth peer name eth0 netns {name}",
            f"ip link set v{name} master br0 up",
            f"ip -n {name} link set lo up",
            f"ip -n {name} address add 10.9.0.{number}/24 dev eth0",
            f"ip -n {name} link set eth0 up",
        ]
    for command in commands:
        done = sh(*command.split())
        if done.returncode != 0:
            raise SystemExit(f"{command}: {done.stderr}")


class Network:
    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.servers: dict[str, subprocess.Popen[bytes]] = {}

    def step(self, step: dict[str, Any]) -> dict[str, Any]:
        if "serve" in step:
            name = step["serve"]
            words = ["ip", "netns", "exec", name, sys.executable, "-c", SERVER, name]
            self.servers[name] = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            address = f"http://10.9.0.{ADDRESSES[name]}/"
            deadline = time.monotonic() + LIMIT_S
            while self.ask(address) != name and time.monotonic() < deadline:
                time.sleep(0.05)
            return {}
        if "end" in step:
            self.servers.pop(step["end"]).kill()
            return {}
        if "ask" in step:
            return {"answers": [self.ask(step["ask"]) for _ in range(step.get("times", 1))]}
        if "agent" in step:
            return self.agent(step)
        done = sh(*step["run"], on=step.get("on", ""))
        return {"code": done.returncode, "out": done.stdout + done.stderr}

    @staticmethod
    def ask(address: str) -> str:
        return sh("curl", "-s", "-m", "2", address, on="c").stdout

    def agent(self, step: dict[str, Any]) -> dict[str, Any]:
        folder = Path(self.folder) / step["on"]
        folder.mkdir(exist_ok=True)
        own = {
            **{f"OCF_RESKEY_{name}": value for name, value in step.get("parameters", {}).items()},
            "HA_RSCTMP": str(folder),
            "OCF_RESOURCE_INSTANCE": step.get("instance", "lb"),
            "VIGIL_PYTHON": sys.executable,
        }
        agents = Path(__file__).resolve().parents[3] / "agents" / "ocf"
        words = ["ip", "netns", "exec", step["on"], str(agents / step["agent"]), step["action"]]
        done = subprocess.run(words, capture_output=True, text=True, env={**os.environ, **own}, check=False)
        return {"code": done.returncode, "out": done.stdout, "said": done.stderr}


def main() -> None:
    build()
    network = Network(sys.argv[1])
    for line in sys.stdin:
        sys.stdout.write(json.dumps(network.step(json.loads(line))) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
