"""The checks themselves, with real sockets, files and processes."""

import json
import os
import select
import socket
import subprocess
import sys
import threading
from dataclasses import asdict
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from agents.checks import disk_space, service_probe
from agents.checks.check import Result, stamp
from agents.checks.problem import HostProblem, Unmet, missing
from agents.common.formats.step_values import known
from agents.services.units.facts import Unit


def disk(size_mb, free_mb, files=0, free_files=0, flags=0):
    return os.statvfs_result((1 << 20, 1 << 20, size_mb, size_mb, free_mb, files, free_files, free_files, flags, 255))


@pytest.mark.parametrize(
    ("given", "code"),
    [
        (disk(500_000, 5000), None),
        (disk(10, 9), None),
        (disk(0, 0), None),
        (disk(500_000, 2000), Unmet.DISK_LOW),
        (disk(1000, 90), Unmet.DISK_LOW),
        (disk(1000, 2), Unmet.DISK_FULL),
        (disk(1000, 900, 60_000, 500), Unmet.DISK_LOW),
        (disk(1000, 900, 60_000, 0), Unmet.DISK_FULL),
        (disk(1000, 900, flags=os.ST_RDONLY), Unmet.DISK_FULL),
    ],
)
def test_a_disk_is_low_if_share_and_amount_are_small(given, code):
    found = disk_space.judge("/srv", given)
    assert (found and found.code) == code


def test_a_warning_does_not_end_just_above_its_limit():
    assert disk_space.judge("/srv", disk(1000, 105), warned=True)
    assert not disk_space.judge("/srv", disk(1000, 105))


def test_an_application_does_not_see_the_question_for_its_port():
    def is_seen():
        with socket.create_server(("127.0.0.1", 0)) as server:
            assert service_probe.ask(f"tcp://127.0.0.1:{server.getsockname()[1]}") == ""
            return select.select([server], [], [], 0)[0]

    assert not all(is_seen() for _ in range(3))  # The kernel completes the handshake if this process is held up.


def test_a_closed_port_fails_and_a_slow_application_does_not():
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{server.getsockname()[1]}/"
        assert service_probe.ask(url) == "Connection refused"
        server.listen()
        assert service_probe.ask(url, 0.05) is None


def test_an_application_that_accepts_only_its_host_name_answers():
    class Page(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.headers["Host"].startswith("shop.invalid") else 400)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Page) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url, right, wrong = (
            f"http://{each}:{server.server_port}/up" for each in ("127.0.0.1", "shop.invalid", "x.invalid")
        )
        found = [service_probe.ask(url, own=["true", each]) for each in (right, wrong)]
        server.shutdown()
    assert found[0] == "" and "400" in found[1]


def test_obstacles_pass_between_versions():
    lack = missing("shop.service", "file", "/srv/my shop/a.py")
    sent = json.loads(json.dumps(asdict(Unit("shop", obstacles=[lack]))))
    assert known(Unit, sent).obstacles == (lack,)
    assert HostProblem.of({"code": "of-a-later-version", "cause": "x", "more": 1}) == HostProblem(Unmet.OTHER, "x")


def test_new_data_do_not_change_a_stamp_but_new_rights_do(tmp_path):
    before = stamp(str(tmp_path))
    (tmp_path / "upload").touch()
    assert stamp(str(tmp_path)) == before
    tmp_path.chmod(0o751)
    assert stamp(str(tmp_path)) != before


def test_a_check_that_fails_does_not_keep_the_next_from_finding_a_link(tmp_path):
    (tmp_path / "shop").symlink_to(tmp_path)
    checks = [
        {"kind": "folders", "subject": "broken"},
        {"kind": "folders", "subject": "files", "given": {"paths": [str(tmp_path / "shop")], "exclude": []}},
    ]
    said = subprocess.check_output([sys.executable, "-m", "agents.checks"], input=json.dumps(checks), text=True)
    first, second = map(json.loads, said.splitlines())
    assert "result" not in first
    assert Unmet.NOT_COPIED in [each.code for each in Result.of(second["result"]).obstacles]
