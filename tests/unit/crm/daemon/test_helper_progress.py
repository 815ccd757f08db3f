"""The one rule for helpers, with real processes."""

import asyncio
import os
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from agents.common.process import pulse, stillness
from crm.daemon.base import progress

WAITS = "import sys; print(flush=True); sys.stdin.read()"
BEATS = f"import sys; from agents.common.process import pulse; pulse.begin(sys.argv[2], sys.argv[1]); {WAITS}"


@contextmanager
def helper(program, *words):
    with subprocess.Popen(
        [sys.executable, "-c", program, *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as made:
        made.stdout.readline()
        try:
            yield made
        finally:
            made.kill()


def test_only_the_helper_whose_pulse_has_stopped_is_killed_and_told(tmp_path):
    async def first_report():
        told = asyncio.Queue()
        watch = asyncio.create_task(progress.watch_pulses(tmp_path, lambda *report: told.put_nowait(report)))
        try:
            return await asyncio.wait_for(told.get(), 120), told.empty()
        finally:
            watch.cancel()

    with helper(BEATS, tmp_path, "the patient one") as patient, helper(BEATS, tmp_path, "the hung one") as hung:
        hung.send_signal(signal.SIGSTOP)
        assert asyncio.run(first_report()) == (("the hung one", stillness.NO_PROGRESS), True)
        assert (hung.wait(), patient.poll()) == (-signal.SIGKILL, None)
        assert list(pulse.list_living(tmp_path)) == [patient.pid]
        assert len(list((tmp_path / "pulses").iterdir())) == 1


def test_a_note_does_not_count_for_a_later_process_with_its_id(tmp_path):
    (tmp_path / "pulses").mkdir()
    with helper(WAITS) as stranger:
        (tmp_path / f"pulses/{stranger.pid}-1").write_text("the keeper of db")
        assert pulse.list_living(tmp_path) == {}


def test_a_helper_that_gets_no_processor_does_not_hang(monkeypatch):
    monkeypatch.setattr(progress, "LOOK_S", 0)
    monkeypatch.setattr("time.clock_gettime_ns", lambda _: 7)
    with helper("print(flush=True)\nwhile True: pass") as starved:
        assert not asyncio.run(progress.hangs(starved.pid))


def test_work_that_waits_for_a_still_process_is_given_up(monkeypatch):
    monkeypatch.setattr(progress, "LOOK_S", 0.01)
    with helper(WAITS) as still, pytest.raises(progress.HangError):
        asyncio.run(progress.unless_it_hangs(still.pid, asyncio.Event().wait()))


def test_a_pulse_counts_although_a_coarse_clock_charges_no_time_for_it(monkeypatch, tmp_path):
    monkeypatch.setattr("time.clock_gettime_ns", lambda _: 7)
    with helper(BEATS, tmp_path, "the patient one") as patient:
        assert not asyncio.run(progress.hangs(patient.pid))
        patient.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, patient.pid, os.WSTOPPED)
        monkeypatch.setattr(progress, "LOOK_S", 0.01)
        assert asyncio.run(progress.hangs(patient.pid))
