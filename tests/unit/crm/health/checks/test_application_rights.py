"""An application gains no right through its links, its settings or its open files."""

import os
import re
import struct
import tempfile
from pathlib import Path

import pytest
from test_state import application, command, made

from agents.checks.check import Check, Topic
from agents.checks.problem import Unmet
from agents.services.units import checks, inspection, state_folders
from agents.services.units.facts import Unit
from agents.services.units.rights import Rights
from crm.cib import xml
from crm.health.checks.required_checks import foreign_places

USER, OTHER, GROUP = 40_001, 40_002, 40_003
pytestmark = pytest.mark.needs("root")


def folder(path, owner=0, mode=0o755, group=0):
    made(path / "file")
    os.chown(path, owner, group)
    path.chmod(mode)
    return path


def link(path, target, owner=USER):
    path.symlink_to(target)
    os.lchown(path, owner, 0)


@pytest.fixture
def top(monkeypatch):
    """Return a disk that all users may enter. It has the application's folder `own`."""
    with tempfile.TemporaryDirectory(prefix="disk") as name:
        monkeypatch.setattr(state_folders.dispensable, "VOLATILE", re.compile(f"(?!{name}/)"))
        monkeypatch.setattr(state_folders.mounts, "mounted", dict)
        folder(folder(Path(name)) / "own", USER)
        yield Path(name)


def look(top, followed=("own",), foreign=(), **properties):
    paths = [str(top / each) for each in followed]
    others = [str(top / each) for each in foreign]
    state = state_folders.State(application(paths, **{"User": str(USER), **properties}), paths, others)
    return [[os.path.relpath(each.path, top) for each in found] for found in (state.places(), state.refused.values())]


@pytest.mark.parametrize(
    ("owner", "mode", "group", "counts"),
    [
        *((USER, 0o500, 0, True), (0, 0o770, GROUP, True), (OTHER, 0o777, 0, True)),
        *((0, 0o700, 0, False), (0, 0o755, GROUP, False), (OTHER, 0o775, 0, False), (0, 0o1777, 0, False)),
    ],
)
def test_a_link_leads_to_state_only_if_its_user_may_write_there(top, owner, mode, group, counts):
    link(top / "own/exports", folder(top / "books", owner, mode, group))
    assert look(top, SupplementaryGroups=str(GROUP)) == ([["books"], []] if counts else [[], ["books"]])


def test_an_open_folder_behind_a_closed_one_is_closed(top):
    link(top / "own/exports", folder(folder(top / "books", mode=0o700) / "inner", mode=0o777))
    assert look(top) == [[], ["books/inner"]]


@pytest.mark.parametrize(("mask", "counts"), [(7, True), (5, False)])
def test_an_acl_gives_the_right_within_its_mask(top, mask, counts):
    entries = ((1, 7, 0), (2, 7, USER), (4, 5, 0), (16, mask, 0), (32, 5, 0))
    value = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *each) for each in entries)
    os.setxattr(folder(top / "books"), "system.posix_acl_access", value)
    assert Rights([USER]).writers(str(top / "books"), [USER, OTHER]) == [USER] * counts


def test_only_a_link_that_no_user_can_change_is_the_choice_of_root(top):
    link(folder(top / "site") / "static", folder(top / "books"), owner=0)
    link(top / "own/static", folder(top / "more"), owner=0)
    assert look(top, ("own", "site")) == [["books"], ["more"]]


def test_the_link_of_a_worker_has_not_the_rights_of_a_unit_that_root_starts(top):
    link(top / "own/exports", folder(top / "books"))
    assert look(top, User="") == [[], ["books"]]


def test_a_link_in_the_middle_of_a_path_of_the_unit_counts_too(top):
    link(top / "own/current", folder(top / "books"))
    folder(top / "books/2026")
    assert look(top, (), WorkingDirectory=f"{top}/own/current/2026") == [[], ["books/2026"]]


@pytest.mark.parametrize(("owner", "places"), [(0, ["books"]), (USER, ["books/uploads"])])
def test_settings_that_the_application_may_change_lead_only_to_its_own_folders(top, owner, places):
    folder(folder(top / "books") / "uploads", USER)
    os.chown(made(top / "shop.conf", f"data = {top}/books"), owner, 0)
    assert look(top, ExecStart=command(f"/opt/shop/serve {top}/shop.conf"))[0] == places


@pytest.mark.parametrize(("owner", "place"), [(0, "books/file"), (USER, "books")])
def test_the_right_to_one_file_is_no_right_to_its_folder(top, monkeypatch, owner, place):
    monkeypatch.setattr(state_folders.State, "_pids", [str(os.getpid())])
    monkeypatch.setattr(state_folders.State, "_users", {str(os.getpid()): USER})
    with (folder(top / "books", owner) / "file").open("a"):
        assert look(top)[0] == [place]


@pytest.mark.parametrize(("owner", "mirrored", "warns"), [(0, "books", 1), (0, "other", 0), (USER, "books", 0)])
def test_a_service_that_copies_such_a_place_already_gets_a_finding(top, monkeypatch, owner, mirrored, warns):
    link(top / "own/exports", folder(top / "books", owner))
    monkeypatch.setattr(checks, "has_systemd", lambda: True)
    monkeypatch.setattr(inspection, "with_family", lambda name: (Unit(name), [{"Id": name, "User": str(USER)}]))
    given = {"unit": "shop.service", "provided": [], "cloned": False, "timeouts_s": {}, "listens": []}
    found = checks.unit(Check(Topic.UNIT, "shop", {**given, "mirrored": [f"{top}/own", f"{top}/{mirrored}"]}))
    assert [(each.code, each.path) for each in found.obstacles] == [(Unmet.NO_RIGHT, f"{top}/books")] * warns


def test_a_link_in_the_folder_of_another_service_is_not_this_one_s(top):
    link(top / "own/mine", folder(top / "books", USER))
    link(folder(top / "theirs", OTHER) / "new", folder(top / "more", OTHER), OTHER)
    assert look(top, ("own", "theirs"), foreign=("theirs",)) == [["books"], []]


def test_the_own_folders_behind_a_link_count_at_any_depth(top):
    link(top / "own/big", folder(top / "big"), owner=0)
    folder(folder(top / "big/a") / "uploads", USER)
    assert look(top) == [["big/a/uploads"], ["big"]]


@pytest.mark.parametrize(("owner", "is_told"), [(USER, True), (0, False)])
def test_a_named_folder_of_others_is_told_if_the_user_has_files_there(top, owner, is_told):
    os.chown(folder(top / "drop", mode=0o1777) / "file", owner, 0)
    os.chown(made(top / "shop.conf", f"spool = {top}/drop"), USER, 0)
    state = state_folders.State(application([], User=str(USER), ExecStart=command(f"/opt/a {top}/shop.conf")), [])
    assert not state.places()
    assert state.refused[f"{top}/drop"].written is is_told


def test_a_stopped_dynamic_user_has_the_groups_of_its_unit(top):
    link(top / "own/media", folder(top / "media", mode=0o2775, group=GROUP))
    assert look(top, User="", SupplementaryGroups=str(GROUP)) == [["media"], []]


def test_an_empty_folder_of_root_has_not_the_application_among_its_writers(top):
    (top / "hooks").mkdir(0o700)
    state = state_folders.State(application([], User=str(USER)), [f"{top}/hooks", f"{top}/missing"])
    assert state.writers() == {f"{top}/hooks": ["root"]}


def test_a_search_that_leaves_places_out_says_so(top):
    for number in range(state_folders.MAX_PLACES + 1):
        link(top / f"own/{number}", folder(top / f"tenant{number}", USER))
    state = state_folders.State(application([f"{top}/own"], User=str(USER)), [f"{top}/own"])
    assert len(state.places()) == state_folders.MAX_PLACES
    assert state.has_more


def test_the_mirror_of_another_service_is_foreign():
    cib = xml.parse(
        "<cib><configuration><resources>"
        + "".join(
            f'<primitive id="{name}" class="systemd" type="{name}"/><clone id="{name}-mirror">'
            f'<primitive id="{name}-folders" class="ocf" provider="vigil" type="Folders">'
            f'<instance_attributes id="{name}-a"><nvpair id="{name}-p" name="paths" value="/srv/{name}"/>'
            "</instance_attributes></primitive></clone>"
            for name in ("shop", "wiki")
        )
        + '</resources><constraints><rsc_colocation id="c" rsc="shop" with-rsc="shop-mirror" score="INFINITY"/>'
        "</constraints></configuration><status/></cib>"
    )
    assert foreign_places(cib, "n1", ["shop"]) == ["/srv/wiki"]
    assert foreign_places(cib, "n1", []) == ["/srv/shop", "/srv/wiki"]


@pytest.mark.parametrize(
    ("owner", "mode", "expected"), [(OTHER, 0o775, True), (OTHER, 0o755, False), (USER, 0o775, False)]
)
def test_a_unit_does_not_judge_the_groups_of_another_unit(top, owner, mode, expected):
    link(top / "own/media", folder(top / "media", mode=mode, group=GROUP), owner)
    state = state_folders.State(application([f"{top}/own"], User=str(USER)), [f"{top}/own"])
    assert not state.places()
    assert state.is_for_another_unit(state.refused[f"{top}/media"]) is expected


@pytest.mark.parametrize(("place", "owner", "counts"), [("roots", 0, True), ("own", 0, False), ("roots", USER, False)])
def test_a_file_in_etc_behind_a_link_is_a_setting_unless_the_application_has_chosen_it(top, place, owner, counts):
    folder(top / "roots")
    link(top / place / "settings", "/etc/shells", owner)
    link(top / place / "folder", "/etc/default", 0)
    paths = [str(top / place)]
    state = state_folders.State(application(paths, User=str(USER)), paths)
    assert state.linked_settings() == ["/etc/shells"] * counts
    assert not state_folders.State(application(paths), paths, paths).linked_settings()
