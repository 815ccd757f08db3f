"""Health names a handler of DRBD that does not fit the kernel's version, or that gives up too early."""

import re
from pathlib import Path

import pytest

from crm.health.self_check import drbd_handlers

RECIPE = (Path(__file__).resolve().parents[4] / "docs/recipes/drbd.md").read_text()
FREEZES = "net { fencing resource-and-stonith; }"


def misfits(folder, text, version):
    (folder / "drbd.conf").write_text(text)
    return drbd_handlers.misfits(folder / "drbd.conf", lambda: version)


@pytest.mark.parametrize(("heading", "version"), [("1. Prepare", 8), ("DRBD 9", 9)])
def test_the_handlers_of_the_recipe_fit_their_version_and_no_other(tmp_path, heading, version):
    section = RECIPE.partition(f"\n## {heading}")[2].partition("\n## ")[0]
    text = "\n".join(re.findall(r"^    (.*)", section, re.MULTILINE))
    assert misfits(tmp_path, text, version) == misfits(tmp_path, text, None) == []
    cures = [each.rpartition("Use ")[2] for each in misfits(tmp_path, text, 17 - version)]
    assert cures == (
        ["crm-fence-peer.9.sh as fence-peer", "crm-unfence-peer.9.sh as unfence-peer"]
        if version == 8
        else ["crm-fence-peer.sh as fence-peer", "crm-unfence-peer.sh as after-resync-target"]
    )


@pytest.mark.parametrize(
    ("options", "after"),
    [
        ("", "90"),
        ("--dc-timeout 9999999", "90"),
        ("--timeout 120", "120"),
        ("--timeout 9999999 -t 5", "5"),
        ("--timeout=9999999", ""),
        ("-t 9999999 --dc-timeout 20", ""),
    ],
)
@pytest.mark.parametrize(("script", "version"), [("crm-fence-peer.sh", 8), ("crm-fence-peer.9.sh", 9)])
def test_a_short_timeout_is_reported(tmp_path, script, version, options, after):
    found = misfits(tmp_path, f'{FREEZES} handlers {{ fence-peer "/usr/lib/drbd/{script} {options}"; }}', version)
    assert [f"write on after {after} s" in each for each in found] == [True] * bool(after)


def test_the_timeout_matters_only_where_drbd_holds_writes_back(tmp_path):
    handler = 'handlers { fence-peer "crm-fence-peer.9.sh"; }'
    assert misfits(tmp_path, f"net {{ fencing resource-only; }} {handler}", 9) == []
    (tmp_path / "common.conf").write_text(f"common {{ {FREEZES} }}")
    assert len(misfits(tmp_path, f'include "common.conf"; {handler}', 9)) == 1


@pytest.mark.parametrize(
    ("text", "version"),
    [
        ("version: 8.4.11 (api:1/proto:86-101)\n 0: cs:Connected", 8),
        ("version: 9.2.8 (api:2/proto:86-122)", 9),
        ("", None),
    ],
)
def test_the_version_is_that_of_the_loaded_module(tmp_path, text, version):
    (tmp_path / "drbd").write_text(text)
    assert drbd_handlers.kernel_version(tmp_path / "drbd") == version


def test_without_a_loaded_module_the_installed_one_counts(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert drbd_handlers.kernel_version(tmp_path / "none") is None
    (tmp_path / "modinfo").write_text("#!/bin/sh\necho 9.1.17\n")
    (tmp_path / "modinfo").chmod(0o755)
    assert drbd_handlers.kernel_version(tmp_path / "none") == 9
