"""`crm.config.releases` agrees with what each release has offered, and has a row for all that is new in this one."""

import subprocess
import sys
from pathlib import Path

import pytest

from agents.common.version import OLDEST, VERSION
from crm.config import releases
from crm.shell.commands import database

ROOT = Path(__file__).resolve().parents[2]
RECORDS = ROOT / "tests/releases/features"
WRITTEN_BY_THE_CLUSTER = {"property rules-in-effect", "property spare-check-default"}
WITHOUT_A_ROW = {"status", "set", "reset", "restart", "copy", "restore"}
"""The commands that only read or edit, and the orders that `OLDEST` knows. The review asks the gate about an edit."""


def features(text):
    lines = [line.split() for line in text.splitlines()]
    named = {releases.member(owner, name) for owner, *names in lines for name in names}
    return ({owner for owner, *_ in lines} | named) - WRITTEN_BY_THE_CLUSTER


@pytest.fixture(scope="module")
def offered():
    return features(subprocess.check_output([sys.executable, "tests/releases/features.py"], cwd=ROOT, text=True))


@pytest.mark.parametrize("record", sorted(each.stem for each in RECORDS.glob("*.txt")))
def test_the_table_says_what_a_release_lacks(offered, record):
    def lacks(feature):
        since = releases.SINCE.get(feature, releases.SINCE.get(feature.split()[0]))
        return since is not None and releases.is_older(record, since)

    lacking = offered - features((RECORDS / f"{record}.txt").read_text(encoding="utf-8"))
    assert set(filter(lacks, offered)) == lacking, f"add what is new to crm/config/releases.py, below {VERSION}"


def test_records_and_rows_begin_with_the_oldest_release():
    recorded = {each.stem for each in RECORDS.glob("*.txt")}
    assert OLDEST in recorded and not any(releases.is_older(each, OLDEST) for each in recorded)
    assert set(releases.SINCE.values()) <= (recorded - {OLDEST}) | {VERSION}


def test_each_order_to_a_keeper_has_a_row():
    names = {each.name or each.callback.__name__ for each in database.app.registered_commands}
    assert {name for name in names if f"crm database {name}" not in releases.SINCE} == WITHOUT_A_ROW


def test_releases_are_ordered_by_their_numbers():
    assert releases.is_older("0.9.0", "0.10.0")
    assert not releases.is_older("0.4.0", "0.4.0.dev1")
