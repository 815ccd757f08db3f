"""Which units may end by design, according to their own files."""

import pytest

from agents.runner.systemd import workers

ALWAYS, NEVER = "[Service]\nRestart=always\n", "[Service]\nRestart=no\n"


@pytest.mark.parametrize(
    ("files", "may_end"),
    [
        ({}, False),
        ({"lib/job@1.service": "[Service]\n Restart = on-success\n"}, True),
        ({"lib/job@.service": ALWAYS}, True),
        ({"lib/job@.service": "[Service]\n#Restart=always\nRestartSec=1\nRestart=on-failure\n"}, False),
        ({"lib/job@.service": ALWAYS, "etc/job@.service": "[Service]\n"}, False),
        ({"lib/job@.service": ALWAYS, "etc/job@1.service.d/override.conf": NEVER}, False),
        ({"lib/job@.service": NEVER, "lib/job@.service.d/b.conf": ALWAYS, "etc/job@.service.d/a.conf": NEVER}, True),
        ({"lib/job@.service": NEVER, "lib/job@.service.d/a.conf": ALWAYS, "etc/job@.service.d/a.conf": ""}, False),
        ({"lib/job@.service": ALWAYS, "etc/job@1.service.d/zzz-vigil.conf": NEVER}, True),
    ],
)
def test_the_last_setting_of_the_units_own_files_counts(tmp_path, files, may_end):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert workers.may_end("job@1.service", ["zzz-vigil.conf"], [tmp_path / "etc", tmp_path / "lib"]) is may_end
