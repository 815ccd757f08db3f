"""Which settings are left out after their trials, and what a late probe means."""

import pytest

from agents.common.formats import postgresql_settings
from agents.databases.postgresql.config_test import per_session, sift
from agents.databases.postgresql.write_probe import obstacle_of


def start(values):
    if "library" in values:
        return "no such file"
    return "too few" if int(values.get("connections", 100)) <= int(values.get("reserved", 3)) else ""


def syntax(values):
    return "unknown" if "typo" in values else ""


def test_only_the_settings_that_prevent_a_start_are_left_out():
    assert sift({"connections": "50", "library": "x", "jit": "on"}, start, syntax) == {"library": "no such file"}
    assert sift({"connections": "2"}, start, syntax) == {"connections": "too few"}


def test_a_setting_may_need_a_later_one():
    assert sift({"connections": "2", "library": "x", "reserved": "1"}, start, syntax).keys() == {"library"}


def test_only_the_syntax_counts_if_no_trial_succeeds():
    assert sift({"typo": "1", "jit": "on"}, lambda _: "no huge pages", syntax) == {"typo": "unknown"}


@pytest.mark.parametrize("text", ["wal_level=Minimal", "max_wal_senders=0", "max_replication_slots=1"])
def test_a_setting_that_ends_the_replication_is_named(text):
    assert text.partition("=")[0] in postgresql_settings.hindrance(postgresql_settings.parse(text))
    assert postgresql_settings.hindrance(postgresql_settings.parse("wal_level=logical max_wal_senders=2")) == ""


@pytest.mark.parametrize(
    ("wait", "local"),
    [("IPC SyncRep", False), ("Lock relation", False), ("", False), ("IO WalSync", True), ("LWLock WALWrite", True)],
)
def test_only_a_disk_is_a_reason_for_a_failover(wait, local):
    found = obstacle_of(wait, committing=True)
    assert found.text and found.is_local is local


def test_the_libraries_of_a_login_are_tried_where_postgresql_looks_for_them():
    values = {"session_preload_libraries": "a", "local_preload_libraries": 'b, "$libdir/plugins/c"'}
    assert per_session(values) == 'a,"$libdir/plugins/b","$libdir/plugins/c"'
    assert per_session({"local_preload_libraries": ""}) == ""
