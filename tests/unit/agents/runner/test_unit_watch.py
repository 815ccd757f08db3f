"""The rules for restarts, journals and lists of units. tests/contracts/test_systemd_monitor.py has a real systemd."""

import json
import random

import pytest

from agents.runner import catalog
from agents.runner.paths import AgentPaths
from agents.runner.systemd import journal, parts
from agents.runner.systemd.watch import MAX_RESTARTS, REPEAT_S, WINDOW_S, Watch
from agents.services.units.facts import Unit
from agents.types import OperationResult
from crm.admin.editing.catalogue import Installed, proposals
from crm.workflows.protect.final_check import unwatched


def shop(run, restarts=0):
    return {"shop.service": {"ActiveState": "active", "InvocationID": str(run), "NRestarts": str(restarts)}}


def test_rare_restarts_never_add_up():
    watch = Watch("shop.service")
    assert not any(watch.judge(shop(run), run * WINDOW_S / (MAX_RESTARTS - 2)) for run in range(100))


def test_restarts_before_an_upgrade_or_in_maintenance_do_not_count():
    watch = Watch("shop.service")
    assert watch.judge(shop(1, 54), 100) is None
    watch.accept(shop(2, 60), 110)
    assert watch.judge(shop(2, 60), 120) is None


def test_a_fault_outlasts_the_next_monitor_and_then_ends():
    watch = Watch("shop.service")
    watch.judge(shop(1), 0)
    assert [bool(watch.judge(shop(2, 1), now)) for now in (100, 101, 100 + REPEAT_S)] == [True, True, False]


def test_any_output_of_journalctl_gives_a_reason_of_one_line():
    rng, texts = random.Random(1), ("a\nb", None, [27, 91, 109, 255], ["two", "fields"], [999], 7, "", "x" * 5000)
    for _ in range(500):
        entries = [{"MESSAGE": rng.choice(texts), "__MONOTONIC_TIMESTAMP": rng.choice(("5", "x"))}, rng.choice(texts)]
        output = "\n".join(map(json.dumps, entries)).encode()[: rng.choice((20, None))]
        reason = journal.explained(OperationResult(1), list(journal.messages(output, 0))).exit_reason
        assert reason.isprintable() and len(reason) <= 256


def test_the_cause_is_quoted_and_not_the_summary_after_it():
    lines = ['nginx: [emerg] unexpected "}" in /etc/nginx/a:3', "nginx: configuration file /etc/nginx/a test failed"]
    assert journal.explained(OperationResult(1), lines).exit_reason.endswith(lines[0])


def test_a_list_of_units_that_has_timed_out_is_unknown(tmp_path, monkeypatch):
    slow = tmp_path / "systemctl"
    slow.write_text("#!/bin/sh\nexec sleep 100\n")
    slow.chmod(0o755)
    monkeypatch.setattr(catalog, "UNITS_TIMEOUT_MS", 50)
    installed = Installed(AgentPaths(systemctl=str(slow)))
    with pytest.raises(catalog.UnknownUnitsError, match="has not answered"):
        installed.types("systemd")
    assert proposals(installed, "systemd") == []


@pytest.mark.parametrize(
    ("unit", "words"),
    [
        (Unit("a.service"), "A crash is noticed"),
        (Unit("a.service", wrapper=True), "systemd sees no process of a.service, so only a check"),
        (Unit("a.target", wrapper=True, parts=["b.service"]), "Only a check can notice a hang"),
    ],
)
def test_the_promise_follows_the_units_type(unit, words):
    (said,) = unwatched([unit], "a check", checked=False)
    assert said.startswith(words)
    assert not list(unwatched([unit], "a check", checked=True))


def test_an_ordinary_line_of_a_killed_program_is_kept_but_not_quoted():
    told = journal.explained(OperationResult(7, exit_reason="the unit failed: signal"), ["GET /cart 200"])
    assert (told.exit_reason, told.stderr) == ("the unit failed: signal", "GET /cart 200\n")


@pytest.mark.parametrize(("tried", "dead"), [("0", ["b.service"]), ("7000000", [])])
def test_a_part_that_was_never_started_is_not_taken_for_a_skipped_one(tried, dead):
    part = {
        "LoadState": "loaded",
        "ActiveState": "inactive",
        "ConditionResult": "no",
        "ConditionTimestampMonotonic": tried,
    }
    assert parts.dead("a.target", {"a.target": {"Id": "a.target", "Wants": "b.service"}, "b.service": part}) == dead


def loop_faults(pause_s, lengths_s):
    """Monitor a worker in each of its pauses, and return the reasons."""
    watch, began_s, found = Watch("job.service"), 100.0, []
    for run, length_s in enumerate(lengths_s):
        unit = {"ActiveState": "activating", "SubState": "auto-restart", "Result": "success", "Restart": "no"}
        unit |= {"RestartForceExitStatus": "0", "InvocationID": str(run), "NRestarts": str(run)}
        unit["ExecMainStartTimestampMonotonic"] = str(int(began_s * 1e6))
        unit["ExecMainExitTimestampMonotonic"] = str(int((began_s + length_s) * 1e6))
        began_s += length_s + pause_s
        found.append(watch.judge({"job.service": unit}, began_s - pause_s / 2))
    return {each.reason for each in found if each}


@pytest.mark.parametrize("pause_s", [0.1, 2, 5, 20])
def test_a_daemon_that_ends_with_success_at_once_fails_whatever_its_pause(pause_s):
    (reason,) = loop_faults(pause_s, [0.2] * (MAX_RESTARTS + 1))
    assert "ends at once" in reason


@pytest.mark.parametrize(("pause_s", "lengths_s"), [(2, [7] * 50), (2, [0.2, 0.2, 0.2, 7] * 20), (60, [0.2] * 50)])
def test_a_worker_with_real_batches_or_long_pauses_does_not(pause_s, lengths_s):
    assert not loop_faults(pause_s, lengths_s)
