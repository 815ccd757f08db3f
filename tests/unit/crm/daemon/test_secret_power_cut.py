"""A secret and its sum are two files. They have to fit whenever the power fails."""

import os
from pathlib import Path

import pytest

from crm.daemon.executor.secret_parameters import read_value, sum_of, write_value


def test_a_secret_is_readable_at_each_step_and_its_folder_is_synced_last(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "power/password"
    write_value(file, "old")
    steps: list[tuple[str, int]] = []
    monkeypatch.setattr(
        os, "fsync", lambda synced: steps.append((read_value(file, "password"), os.fstat(synced).st_ino))
    )
    write_value(file, "new")
    assert steps[0][0] == "old" and steps[-1] == ("new", file.parent.stat().st_ino)
    assert file.with_suffix(".sign").read_text() == f"{sum_of('new')}\n"
