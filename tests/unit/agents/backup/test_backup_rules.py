"""The retention, the addresses of repositories, and the tags."""

import contextlib

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from agents.backup import layout, retention
from agents.backup.fetching import choose_places
from agents.backup.layout import Backup, Reason, Snapshot
from agents.backup.repository import Repository, check_place, read_credentials

HOUR_S, NOW_S = 3600, 1_800_000_000
COUNTS = retention.parse(retention.DEFAULT)


def series(sizes, site="here", service="shop", first=0):
    """Return the snapshots of hourly backups, each with its base."""
    found = []
    for number, size in enumerate(sizes, first):
        time_s, base = NOW_S + number * HOUR_S, f"{site[0]}b{number:06}"
        made = Backup("", site, service, "files", time_s, base=base, files=size, size=size * 100)
        found.append(Snapshot(base, {"site": site, "part": "base", "time_s": str(time_s)}))
        found.append(Snapshot(f"{site[0]}a{number:06}", {name: str(each) for name, each in made.tags.items()}))
    return found


def left_after_daily_retention(sizes):
    present = []
    for day in range(0, len(sizes), 24):
        present += series(sizes[day : day + 24], first=day)
        gone = set(retention.choose_forgotten(present, "here", COUNTS, (), NOW_S + day * HOUR_S))
        present = [each for each in present if each.id not in gone]
    return present


def test_the_default_keeps_hours_days_and_months_each_with_its_base():
    left = left_after_daily_retention([50] * 24 * 400)
    backups = layout.list_backups(left)
    assert 48 + 27 + 10 <= len(backups) <= 48 + 30 + 12
    assert {each.id for each in left} == {part for each in backups for part in each.snapshots}


@pytest.mark.parametrize("decline", [[], [60, 30], [80, 55, 40, 25]])
def test_an_emptied_service_keeps_its_last_good_backup_for_good(decline):
    left = left_after_daily_retention([100] * 30 + decline + [1] * 24 * 500)
    assert "ha000029" in {each.id for each in left}


def test_a_queue_that_fills_and_empties_does_not_keep_all_its_backups():
    assert len(layout.list_backups(left_after_daily_retention([100, 1] * 12 * 100))) < 100


def test_a_site_forgets_nothing_of_another_one():
    snapshots = [*series([5] * 200, "old"), *series([5] * 200, "here")]
    gone = retention.choose_forgotten(snapshots, "here", COUNTS, ["ha000003"], NOW_S + 10**8)
    assert gone and all(each.startswith("h") for each in gone)
    assert not {"ha000003", "hb000003"} & set(gone)


def test_a_base_without_a_backup_goes_only_when_nobody_can_be_working_on_it():
    loose = series([5])[:1]
    assert retention.choose_forgotten(loose, "here", COUNTS, (), NOW_S + HOUR_S) == []
    assert retention.choose_forgotten(loose, "here", COUNTS, (), NOW_S + retention.LOOSE_S + 1) == [loose[0].id]


def test_the_tags_of_format_1_stay_readable():
    tags = "vigil part=backup format=1 site=4f2a91c0 service=shop kind=files time_s=1800000000 reason=restore node=n1"
    tags += " base=0a1b2c3d images=11111111+22222222 files=3 size=400 room=500 later=ignored"
    (found,) = layout.list_backups([Snapshot.of({"id": "ab" * 32, "tags": tags.split()})])
    images = ("11111111", "22222222")
    assert found == Backup(
        "abababab", "4f2a91c0", "shop", "files", NOW_S, Reason.RESTORE, "n1", "0a1b2c3d", images, 3, 400, 500
    )


@pytest.mark.parametrize(
    "place",
    [
        "s3:https://me:Hidden@host/bucket",
        "sftp://me:Hidden@host//srv",
        "sftp:me:Hidden@host:/srv",
        "rest:http://a:Hidden@b",
    ],
)
def test_a_password_in_an_address_is_refused_and_not_repeated(place):
    with pytest.raises(ValueError, match="has a password") as raised:
        check_place(place)
    assert "Hidden" not in str(raised.value)


@pytest.mark.parametrize("place", ["", "/", "backup", "sftp:-oProxyCommand=x:/srv", "s3:https://host", "/a\nb"])
def test_other_places_are_refused_with_examples(place):
    with pytest.raises(ValueError, match="expected one such as"):
        check_place(place)


def test_s3_needs_keys_and_ssh_asks_nothing():
    with pytest.raises(ValueError, match="AWS_ACCESS_KEY_ID"):
        Repository("s3:http://127.0.0.1:9/site", "password")
    command = Repository("sftp://me@[::1]:2222//srv/site", "password").options[1]
    assert "BatchMode=yes" in command and command.endswith("-l me -p 2222 ::1 -s sftp")


def test_credentials_may_be_written_for_a_shell():
    lines = ["# keys", "export AWS_ACCESS_KEY_ID='id'", "", "AWS_SECRET_ACCESS_KEY = a=b"]
    assert read_credentials(lines) == {"access_key": "id", "secret_key": "a=b"}
    with pytest.raises(ValueError, match=r"^line 1: expected NAME=VALUE[^!]*$"):
        read_credentials(["Hidden!"])


@seed(137)
@given(st.sampled_from(["", "s3:", "sftp:", "sftp://", "daily=", "AWS_ACCESS_KEY_ID="]), st.text(max_size=30))
def test_the_parsers_accept_or_refuse_any_text(head, rest):
    for parse in (
        lambda text: Repository(text, "p", "a", "s").options,
        retention.parse,
        lambda text: read_credentials([text]),
    ):
        with contextlib.suppress(ValueError):
            assert parse(head + rest) is not None


def test_a_restore_replaces_only_what_belongs_to_both_the_backup_and_the_service():
    assert choose_places(["/srv/a", "/srv/b/x", "/srv/c"], ["/srv/a/inner", "/srv/b", "/srv/cc"]) == [
        "/srv/a/inner",
        "/srv/b/x",
    ]
