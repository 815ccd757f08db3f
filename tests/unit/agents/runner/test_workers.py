"""Which units may end by design, according to their own files."""

import pytest

from agents.runner.systemd import watch, workers

ALWAYS, NEVER = "[Service]\nRestart=always\n", "[Service]\nRestart=no\n"


@pytest.mark.parametrize(
    ("files", "ends"),
    [
        ({}, ""),
        ({"lib/job@1.service": "[Service]\n Restart = on-success\n"}, "0"),
        ({"lib/job@.service": ALWAYS}, "0"),
        ({"lib/job@.service": "[Service]\n#Restart=always\nRestartSec=1\nRestart=on-failure\n"}, ""),
        ({"lib/job@.service": ALWAYS, "etc/job@.service": "[Service]\n"}, ""),
        ({"lib/job@.service": ALWAYS, "etc/job@1.service.d/override.conf": NEVER}, ""),
        ({"lib/job@.service": NEVER, "lib/job@.service.d/b.conf": ALWAYS, "etc/job@.service.d/a.conf": NEVER}, "0"),
        ({"lib/job@.service": NEVER, "lib/job@.service.d/a.conf": ALWAYS, "etc/job@.service.d/a.conf": ""}, ""),
        ({"lib/job@.service": ALWAYS, "etc/job@1.service.d/zzz-vigil.conf": NEVER}, "0"),
        ({"lib/job@.service": f"{ALWAYS}RuntimeMaxSec=300"}, "0 143 TERM"),
        ({"lib/job@.service": "[Service]\r\nRestart=on-failure\r\nRuntimeMaxSec = 1d\r\n"}, "0 143 TERM"),
        ({"lib/job@.service": f"{NEVER}RuntimeMaxSec=300"}, ""),
        ({"lib/job@.service": f"{ALWAYS}RuntimeMaxSec=9", "etc/job@.service.d/a.conf": "RuntimeMaxSec=infinity"}, "0"),
    ],
)
def test_the_last_setting_of_the_units_own_files_counts(tmp_path, files, ends):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert workers.planned_ends("job@1.service", ["zzz-vigil.conf"], [tmp_path / "etc", tmp_path / "lib"]) == ends


@pytest.mark.parametrize(
    ("result", "active_us", "rests"),
    [("success", 5, True), ("timeout", 11, True), ("timeout", 5, False), ("signal", 11, False)],
)
def test_a_timeout_is_a_planned_end_only_after_the_start_has_succeeded(result, active_us, rests):
    times = {"ExecMainStartTimestampMonotonic": "10", "ActiveEnterTimestampMonotonic": str(active_us)}
    assert watch.rests({"SubState": "auto-restart", "Result": result, **times}) is rests
