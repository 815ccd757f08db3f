"""Debian's Prometheus with the shipped rules. It runs outside of the labs, so it survives their faults."""

import ctypes
import json
import re
import socket
import socketserver
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from conftest import ANSWER_LIMIT_S, LabCluster

from crm.shell.lab.layout import LabError

SHIPPED = Path(__file__).resolve().parents[3] / "install/monitoring"
RULES = (SHIPPED / "vigil.rules.yml").read_text()
LOOK_S = 0.5
Series = list[dict[str, str]]


@dataclass
class Prometheus:
    address: str

    def query(self, expression: str) -> Series:
        url = f"http://{self.address}/api/v1/query?{urlencode({'query': expression})}"
        with build_opener(ProxyHandler({})).open(url, timeout=ANSWER_LIMIT_S) as answer:
            return [each["metric"] for each in json.load(answer)["data"]["result"]]

    def wait(self, expression: str, holds: Callable[[Series], bool] = bool) -> None:
        deadline = time.monotonic() + ANSWER_LIMIT_S
        while not holds(found := self.query(expression)):
            assert time.monotonic() < deadline, f"{expression}: {found}; alerts: {self.query('ALERTS')}"
            time.sleep(LOOK_S)

    def fires(self, alert: str, **labels: str) -> None:
        more = "".join(f', {name}="{value}"' for name, value in labels.items())
        self.wait(f'ALERTS{{alertname="{alert}", alertstate="firing"{more}}}')

    def is_quiet(self) -> None:
        """Wait until all nodes answer, and several evaluations in a row have raised no alert."""
        self.wait("min(min_over_time(up[4s])) == 1 unless on () count_over_time(ALERTS[3s])")


@contextmanager
def _relay(lab: LabCluster, node: str) -> Iterator[str]:
    """Yield an address of the host's loopback that leads to the metrics on a node's loopback."""

    def network() -> Path:
        """Return the node's network namespace. It is a new one after each boot."""
        return Path(f"/proc/{lab.pids_of(node)['vigild'][0]}/ns/net")

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError, LookupError, LabError):  # The node is off.
                with network().open() as file:
                    assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0  # for this thread only
                with socket.create_connection(("127.0.0.1", 9664), timeout=5) as inside:
                    inside.sendall(self.request.recv(8192))
                    while data := inside.recv(65536):
                        self.request.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@contextmanager
def watching(folder: Path, labs: Sequence[LabCluster]) -> Iterator[Prometheus]:
    """Scrape all nodes of the labs. The rules fire without their waiting times."""
    with ExitStack() as stack:
        targets = [stack.enter_context(_relay(lab, node)) for lab in labs for node in lab.lab.nodes]
        settings = {
            "global": {"scrape_interval": "3s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [{"job_name": "vigil", "static_configs": [{"targets": targets}]}],
        }
        (folder / "rules.yml").write_text(re.sub(r"(?m)^ +for: \w+$", "", RULES))
        (folder / "prometheus.yml").write_text(json.dumps(settings))
        log = folder / "log"
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:0"]
        output = stack.enter_context(log.open("w"))
        process = stack.enter_context(subprocess.Popen(["prometheus", *options], cwd=folder, stderr=output))
        stack.callback(process.kill)
        labs[0].wait(lambda: "Server is ready" in log.read_text() or process.poll() is not None, "no Prometheus")
        assert process.poll() is None, log.read_text()
        made = Prometheus(re.findall(r'"Listening on" address=(\S+)', log.read_text())[0])
        made.wait(f"count(vigil_info) == {len(targets)}")
        yield made
        assert not re.findall(r".*(?:Evaluating rule failed|Expanding alert template failed).*", log.read_text())
