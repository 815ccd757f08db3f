"""The daemon answers good monitors of Vigil's own agents itself, and leaves all else to the agent."""

import asyncio
import os
import threading
import time
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from agents.common.formats import monitor_result
from agents.common.formats.monitor_result import MonitorResult
from agents.runner import core, inline_monitors
from agents.runner.paths import AgentPaths
from agents.runner.running import RunningAgents
from agents.types import AgentId, ExecStatus, OcfCode, Operation


@pytest.fixture
def paths(tmp_path):
    return replace(AgentPaths.from_environment(), rsctmp=tmp_path, run_dir=None)


@pytest.fixture
def run(paths, tmp_path, monkeypatch):
    """Return a function that runs an operation as the daemon does. It says whether a program was started."""
    started, real = [], core.run_process
    monkeypatch.setattr(core, "run_process", lambda *given, **named: started.append(1) or real(*given, **named))

    def run(operation):
        started.clear()
        return asyncio.run(core.Runner(paths, RunningAgents(tmp_path / "ledger")).run(operation)), bool(started)

    return run


def monitor(kind, resource, **parameters):
    agent = AgentId("ocf", "vigil", kind)
    return Operation(agent, "monitor", resource=resource, parameters=parameters, timeout_ms=60_000, interval_ms=1000)


def keep(folder, kind, code=OcfCode.OK, valid_s=600):
    monitor_result.write(folder / f"{kind}-db.verdict", MonitorResult(code), valid_s)
    (folder / f"{kind}-db.password").write_text("secret\n")


@pytest.mark.parametrize("kind", ["PostgreSQL", "MariaDB", "Folders"])
@pytest.mark.parametrize("code", [OcfCode.OK, OcfCode.RUNNING_PROMOTED])
def test_a_good_verdict_needs_no_program_and_the_agent_agrees(run, tmp_path, kind, code):
    keep(tmp_path, kind, code)
    asked = monitor(kind, "db:1", password="secret")
    (own, started), (probe, probed) = run(asked), run(replace(asked, interval_ms=0))
    assert (own.rc, started, probe.rc, probed) == (code, False, code, True)


@pytest.mark.parametrize("case", ["failed", "expired", "dead", "news", "password", "damaged", "missing", "other agent"])
def test_all_else_about_a_keeper_is_left_to_the_agent(paths, tmp_path, case):
    keep(tmp_path, "PostgreSQL", OcfCode.FAILED_PROMOTED if case == "failed" else 0, -5 if case == "expired" else 600)
    file, asked = tmp_path / "PostgreSQL-db.verdict", monitor("PostgreSQL", "db", password="secret")
    prepared = core.OcfConvention(paths, {"HA_RSCTMP": str(tmp_path)}).prepare(asked)
    match case:
        case "dead":
            file.write_text(file.read_text().replace(f" {os.getpid()} ", " 99999999 "))
        case "news":
            file.with_suffix(".news").touch()
        case "password":
            file.with_suffix(".password").write_text("former\n")
        case "damaged":
            file.write_bytes(b"\xff 0")
        case "missing":
            file.unlink()
        case "other agent":
            prepared = replace(prepared, argv=("/usr/lib/ocf/resource.d/vigil/PostgreSQL", "monitor"))
    assert asyncio.run(inline_monitors.answer(asked, prepared)) is prepared


@pytest.fixture
def shop():
    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            server.asked += 1
            server.may_answer.wait()
            self.send_response(server.status, "as \0 told")
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        server.status, server.asked, server.may_answer = 200, 0, threading.Event()
        server.may_answer.set()
        server.handle_error = lambda *_: None
        server.monitor = monitor("ServiceCheck", "shop", check=f"http://127.0.0.1:{server.server_port}/", fall="2")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.may_answer.set()
        server.shutdown()


def test_each_monitor_asks_a_url_once_and_only_failures_start_the_agent(run, shop):
    assert run(shop.monitor)[0].rc == OcfCode.NOT_RUNNING
    assert run(replace(shop.monitor, action="start", interval_ms=0))[0].ok
    shop.asked, seen = 0, []
    for shop.status in (200, 500, 200, 500, 500):
        result, started = run(shop.monitor)
        seen.append((result.ok, started))
    assert seen == [(True, False), (True, True), (True, False), (True, True), (False, True)]
    assert shop.asked == 5 and "it answered 500" in result.exit_reason


def test_a_url_that_hangs_keeps_to_the_timeout_of_the_monitor(run, shop, tmp_path):
    (tmp_path / "ServiceCheck-shop.state").write_text("1.0 0 \n")
    shop.may_answer.clear()
    result, _ = run(replace(shop.monitor, timeout_ms=50))
    assert (result.status, (tmp_path / "ServiceCheck-shop.state").read_text()) == (ExecStatus.TIMEOUT, "1.0 0 \n")


def test_a_check_that_fails_at_last_tells_the_time_since_its_last_answer(run, shop, tmp_path):
    (tmp_path / "ServiceCheck-shop.state").write_text(f"{time.monotonic() - 40} 0 \n")
    shop.status = 500
    assert run(shop.monitor)[0].lapse is None
    lapse = run(shop.monitor)[0].lapse
    assert lapse.doubt_ms == shop.monitor.interval_ms and lapse.down_ms >= 39_000


@pytest.mark.parametrize(("valid_s", "least_s", "most_s"), [(600, 30, 30), (10, 0.001, 11)])
def test_a_good_verdict_lasts_until_it_expires_or_until_the_slow_poll(run, tmp_path, valid_s, least_s, most_s):
    keep(tmp_path, "PostgreSQL", valid_s=valid_s)
    assert least_s <= run(monitor("PostgreSQL", "db", password="secret"))[0].lasts_ms / 1000 <= most_s
