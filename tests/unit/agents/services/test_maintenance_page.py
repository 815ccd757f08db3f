"""`ocf:vigil:ServiceCheck` against a real web server that shows a maintenance page."""

import asyncio
import http.server
import threading
import time

import pytest

from agents.common.net import health_check
from agents.runner import core
from agents.types import AgentId, OcfCode, Operation


class Application(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_):
        pass


class Check:
    def __init__(self, folder, server):
        self.folder, self.server = folder, server
        self.values = {"check": f"http://127.0.0.1:{server.server_port}/", "fall": "2", "warmup": "1"}
        self.tool("exit 0")

    def tool(self, rest):
        (tool := self.folder / "crm_attribute").write_text(f'#!/bin/sh\necho "$*" >> {self.folder}/calls\n{rest}\n')
        tool.chmod(0o755)

    def run(self, action, status):
        self.server.status, places = status, {"HA_RSCTMP": str(self.folder), "HA_SBIN_DIR": str(self.folder)}
        operation = Operation(AgentId.parse("ocf:vigil:ServiceCheck"), action, "c", self.values, environment=places)
        self.last = asyncio.run(core.run(operation))
        return self.last.rc

    def monitors(self, *statuses):
        return [self.run("monitor", each) for each in statuses]

    def age(self, seconds):
        file = self.folder / "ServiceCheck-c.page"
        file.write_text(" ".join(str(float(each) - seconds) for each in file.read_text().split()))

    @property
    def calls(self):
        file = self.folder / "calls"
        return [line.split()[3:] for line in file.read_text().splitlines()] if file.exists() else []


@pytest.fixture
def check(tmp_path):
    with http.server.HTTPServer(("127.0.0.1", 0), Application) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        made = Check(tmp_path, server)
        assert made.run("start", 200) == 0
        yield made
        server.shutdown()


def test_a_page_is_reported_at_once_and_its_end_too(check):
    before = int(time.time())
    assert check.monitors(200, 503, 503, 503, 200, 200) == [0] * 6
    *reports, end = check.calls
    assert end == ["c-unavailable-until", "-D"] and len(reports) == 3
    (until,) = {int(each[2]) for each in reports}
    assert before + 600 <= until <= time.time() + 600


def test_only_a_good_answer_gives_a_page_new_time(check):
    assert check.monitors(503, 500) == [0, 0]
    check.age(601)
    assert check.monitors(503) == [1]
    assert "503 Service Unavailable for more than 600 s" in check.last.exit_reason
    assert check.monitors(200, 503, 503) == [0, 0, 0]


def test_other_errors_and_a_start_get_no_such_time(check):
    assert check.monitors(503, 502, 502) == [0, 0, 1]
    assert check.run("stop", 503) == 0 and check.calls[-1][1] == "-D"
    assert check.run("start", 503) == 1 and check.monitors(503) == [OcfCode.NOT_RUNNING]


def test_the_time_can_be_switched_off(check):
    check.values["maintenance_time"] = "0"
    assert check.monitors(503, 503) == [0, 1] and not check.calls


def test_a_cluster_that_does_not_answer_fails_nothing_and_is_told_later(check):
    check.tool("exit 1")
    assert check.monitors(503, 200) == [0, 0] and check.run("stop", 200) == 0
    check.tool("exit 0")
    assert check.run("start", 200) == 0 and check.monitors(200) == [0]
    assert [each[1] for each in check.calls] == ["-v", "-D", "-D", "-D"]


def test_the_words_of_a_command_are_no_status():
    assert not health_check.is_maintenance_page("my-check", "it answered 503 Busy")
    assert health_check.is_maintenance_page("http://localhost/", "it answered 503 ")
