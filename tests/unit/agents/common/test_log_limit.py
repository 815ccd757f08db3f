"""A lasting fault is logged at a limited rate, and hides no other line."""

import logging
import re
import subprocess
import sys
from pathlib import Path

import pytest

from agents.common.process.log_limit import BURST, INTERVAL_S, MAX_KINDS, LogLimit

PROJECT = Path(__file__).resolve().parents[4]


class Log:
    def __init__(self):
        self.now_s = 0.0
        self.limit = LogLimit(lambda: self.now_s)

    def write(self, texts, level=logging.WARNING):
        records = (logging.LogRecord("vigil", level, "", 0, "%s", (text,), None) for text in texts)
        return [record.getMessage() for record in records if self.limit.filter(record)]


def test_a_flood_becomes_a_burst_and_then_a_line_with_a_count():
    log = Log()
    burst = log.write(["100% full"] * 1000)
    assert burst[:-1] == ["100% full"] * (BURST - 1) and "from now on" in burst[-1]
    log.now_s += INTERVAL_S
    assert log.write(["100% full"] * 5) == [f"100% full ({1000 - BURST} such lines were left out)"]
    log.now_s += INTERVAL_S * BURST
    assert len(log.write(["100% full"] * 1000)) == BURST


@pytest.mark.parametrize("text", ["silent for {} ms", "from 10.0.0.1:{} refused", "took 1.{} s", "<socket at 0x{}f>"])
def test_warnings_that_differ_in_a_number_are_one_fault(text):
    assert len(Log().write(text.format(number) for number in range(200))) == BURST


@pytest.mark.parametrize("text", ["node n{} is dead", "web-{} has failed", "refused 10.0.0.{}"])
def test_names_and_addresses_keep_faults_apart(text):
    assert len(Log().write(text.format(number) for number in range(200))) == 200


def test_progress_and_debugging_are_complete():
    assert len(Log().write((f"transition {number}" for number in range(200)), logging.INFO)) == 200
    assert len(Log().write(["the same"] * 200, logging.DEBUG)) == 200
    assert len(Log().write(["the same"] * 200, logging.INFO)) == BURST


def test_a_flood_stays_limited_among_many_other_lines():
    lines = Log().write(text for number in range(3 * MAX_KINDS) for text in ("flood", f"r{number} has failed"))
    assert sum(line.startswith("flood") for line in lines) == BURST


def test_the_log_of_a_daemon_limits_the_lines_of_libraries_too():
    program = (
        "import logging; from agents.common.process import logs; logs.start('crm', None, 'info')\n"
        "for _ in range(500): logging.getLogger('asyncio').error('socket.accept() out of system resource')"
    )
    ran = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=PROJECT)
    assert len(ran.stderr.splitlines()) == BURST


def test_every_program_that_sets_up_a_log_limits_it():
    sources = (path for name in ("agents", "crm", "fencing", "messaging") for path in (PROJECT / name).rglob("*.py"))
    texts = {path: path.read_text() for path in sources}
    setting_up = [path for path, text in texts.items() if re.search(r"logging\.basicConfig\(", text)]
    assert setting_up and [path for path in setting_up if "limit_log()" not in texts[path]] == []
