"""Listing, restoring and discarding kept files, with real files and rsync."""

import os
import shutil
import stat
import time

import pytest

from agents.storage.mirror import kept_files, tree
from agents.storage.mirror.kept_files import Selection
from agents.storage.mirror.restoring import Here, Restorer, RestoreRequest
from agents.storage.mirror.scope import Scope
from agents.storage.mirror.trash import ASIDE, DELETED, REPLACED, MassDeletion, Trash

pytestmark = [pytest.mark.needs("root", "rsync"), pytest.mark.usefixtures("roomy")]
NOON, WWW = 1_700_006_400, 33
ALL = Selection()


class Site:
    """One folder, and a shelf for each node."""

    def __init__(self, top):
        self.top, self.root = top, top / "shop"
        self.root.mkdir()
        self.scope = Scope((str(self.root),))

    def store(self, node="n2", now_s=NOON):
        return Trash(self.scope, self.top / "state" / node, lambda: now_s)

    def write(self, name, text, mode=0o640):
        (path := self.root / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        os.chown(path, WWW, WWW)
        path.chmod(mode)
        return path

    def lose(self, path, part=DELETED, node="n2", now_s=NOON):
        for each in sorted([path, *path.rglob("*")] if path.is_dir() else [path], reverse=True):
            self.store(node, now_s).keep(str(each), str(each), part)
            each.rmdir() if each.is_dir() and not each.is_symlink() else each.unlink()

    def restore(self, wanted=ALL, nodes=("n2",), **wish):
        givers = {node: Here(self.store(node), wanted) for node in nodes}
        done = Restorer(self.scope, self.store("n1"), RestoreRequest(**wish)).run(givers)
        return {name: count for name, count in done.items() if count and name != "left_out"}

    def rows(self, wanted=ALL, node="n2"):
        rows = kept_files.listing(self.store(node), wanted, 0, 100)["rows"]
        return [(row["path"].removeprefix(f"{self.root}/"), row["why"]) for row in rows]


def picture(top):
    found = {}
    for path in (top, *top.rglob("*")):
        given = path.lstat()
        content = path.readlink() if path.is_symlink() else path.is_file() and (path.read_bytes(), given.st_mtime_ns)
        found[path] = (given.st_uid, given.st_gid, given.st_mode, content)
    return found


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path.resolve())


def test_an_old_journal_is_not_put_beside_a_later_database(site):
    site.lose(site.write("rows-journal", "old pages"))
    database = site.write("rows", "SQLite format 3\0")
    assert site.restore() == {"failed": 1}
    with database.open("r+b"):
        assert site.restore(overwrite=True) == {"failed": 1}
        assert site.restore(to=str(site.top / "look")) == {"restored": 1}
    site.lose(database)
    assert site.restore() == {"restored": 2}


def test_a_deleted_tree_comes_back_as_it_was(site):
    site.write("uploads/2026/one", "1")
    site.write(os.fsdecode(b"odd \n\xff name"), "2", 0o4755)
    (site.root / "tmp").mkdir(0o700)
    (site.root / "current").symlink_to("/etc")
    for name, mode in (("uploads/2026", 0o2750), ("tmp", 0o1770), ("", 0o751)):
        os.chown(site.root / name, WWW, WWW)
        (site.root / name).chmod(mode)
    before = picture(site.root)
    site.lose(site.root)
    assert ("odd \\n\\xff name", "deleted") in site.rows() and ("tmp", "deleted") in site.rows()
    assert site.restore() == {"restored": 4}
    assert picture(site.root) == before and site.rows() == []


def test_nothing_is_overwritten_unasked_and_what_is_overwritten_is_kept(site):
    site.lose(site.write("page", "mine"), ASIDE)
    page = site.write("page", "ours")
    assert site.restore() == {"exists": 1}
    assert page.read_text() == "ours" and site.rows() == [("page", "unseen")]
    assert site.restore(overwrite=True) == {"restored": 1}
    assert page.read_text() == "mine" and not site.store().with_files_aside()
    assert site.rows() == site.rows(node="n1") == [("page", "replaced")]


def test_the_newest_version_comes_back_or_that_of_a_time(site):
    for minute, node in enumerate(("n2", "n3", "n2", "n3")):
        os.utime(page := site.write("page", f"v{minute}"), (NOON + 60 * minute - 30,) * 2)
        site.lose(page, REPLACED, node, NOON + 60 * minute + 30)
    site.restore(nodes=("n2", "n3"))
    assert (site.root / "page").read_text() == "v3"
    site.restore(Selection(since_s=NOON + 70), ("n2", "n3"), overwrite=True, since_s=NOON + 70)
    assert (site.root / "page").read_text() == "v1"


@pytest.mark.parametrize("since_s", [0, NOON - 60])
def test_a_node_that_was_off_for_a_week_does_not_bring_its_old_version(site, since_s):
    for node, text, age_s, kept_s in (("n2", "today", 3600, NOON), ("n3", "last week", 600_000, NOON + 3600)):
        os.utime(page := site.write("page", text), (NOON - age_s,) * 2)
        site.lose(page, DELETED, node, kept_s)
    assert site.restore(Selection(since_s=since_s), ("n2", "n3"), since_s=since_s) == {"restored": 1}
    assert (site.root / "page").read_text() == "today"


def test_a_file_that_has_not_changed_since_a_time_is_not_set_back(site):
    later_s = int(time.time()) + 600
    site.lose(site.write("page", "last week"), REPLACED, now_s=later_s + 60)
    page = site.write("page", "today")
    assert site.restore(Selection(since_s=later_s), overwrite=True, since_s=later_s) == {"same": 1}
    assert page.read_text() == "today"


def test_the_same_version_on_two_nodes_is_settled_on_both_and_another_stays(site):
    for node, text, now_s in (("n4", "else", NOON), ("n3", "late", NOON), ("n2", "late", NOON + 60)):
        site.lose(site.write("upload", text), ASIDE, node, now_s)
    assert site.restore(nodes=("n2", "n3", "n4"), overwrite=True) == {"restored": 1, "same": 1, "exists": 1}
    assert [bool(site.store(node).with_files_aside()) for node in ("n2", "n3", "n4")] == [False, False, True]


def test_no_link_leads_a_restore_out_of_the_folder_and_the_other_files_go_on(site):
    (outside := site.top / "outside").mkdir()
    (outside / "target").write_text("untouched")
    for name in ("uploads/one", "page", "plain"):
        site.lose(site.write(name, "kept"))
    shutil.rmtree(site.root / "uploads")
    (site.root / "uploads").symlink_to(outside)
    (site.root / "page").symlink_to(outside / "target")
    assert site.restore(overwrite=True) == {"restored": 2, "failed": 1}
    assert [(each.name, each.read_text()) for each in outside.iterdir()] == [("target", "untouched")]
    assert site.rows() == [("uploads/one", "deleted")]


def test_what_is_no_longer_mirrored_is_only_copied_to_a_new_folder(site):
    site.lose(site.write("old", "kept"), ASIDE)
    site.scope = Scope((str(site.top / "other"),))
    assert site.restore() == {"outside": 1}
    assert site.restore(to=str(site.top / "look")) == {"restored": 1}
    assert [each.read_text() for each in (site.top / "look").rglob("old")] == ["kept"]
    assert site.rows() == [("old", "unseen")]
    with pytest.raises(OSError, match="expected a new folder"):
        site.restore(to=str(site.top / "look"))


def test_files_that_an_earlier_version_has_set_aside_get_usable_folders(site):
    site.write("uploads/late", "late")
    old = site.top / "state/n2/aside/2026-12-30-09h" / site.root.relative_to("/")
    old.parent.mkdir(parents=True)
    site.root.rename(old)
    (old / "uploads").chmod(0o700)
    site.root.mkdir()
    assert site.restore() == {"restored": 1, "guessed_rights": True}
    given = (site.root / "uploads").stat()
    assert (given.st_uid, stat.S_IMODE(given.st_mode)) == (WWW, 0o750)
    assert site.rows() == [("uploads/late", "replaced")]


def test_selections(site):
    site.lose(site.write("job", "done"), now_s=NOON - 3600)
    site.lose(site.write("uploads/one", "1"))
    site.lose(site.write("uploads2", "2"), ASIDE)
    site.store().hold(MassDeletion(str(site.root), NOON + 1, NOON + 2, 10))
    assert [name for name, _ in site.rows()] == ["uploads2", "uploads/one", "job"]
    for wanted in (
        Selection(mass=True),
        Selection([f"{site.root}/uploads"]),
        Selection(place="bin", since_s=NOON + 30),
    ):
        assert site.rows(wanted) == [("uploads/one", "deleted")]
    assert len(site.rows(Selection(["/", str(site.root)]))) == 3


def test_a_mass_deletion_is_only_what_it_has_deleted_itself(site):
    minute_s = (time.time() // 60 + 10) * 60
    site.lose(site.write("conf", "old"), REPLACED, now_s=minute_s)
    site.lose(site.write("job", "done"), now_s=minute_s)
    for since_s, expected in ((minute_s, []), (time.time() - 60, [("job", "deleted")])):
        shutil.rmtree(site.top / "state/n2/mass", ignore_errors=True)
        site.store().hold(MassDeletion(str(site.root), since_s, minute_s + 1, 10))
        assert site.rows(Selection(mass=True)) == expected


@pytest.mark.parametrize(("first", "last"), [("test", "test/in"), ("test/in", "test")])
def test_of_a_file_and_a_folder_with_one_name_the_later_comes_back(site, first, last):
    for minute, name in enumerate((first, last)):
        site.write(name, name)
        site.lose(site.root / "test", now_s=NOON + 60 * minute)
    assert site.restore() == {"restored": 1}
    assert (site.root / last).read_text() == last


def test_a_discard_leaves_what_has_come_after_the_list(site):
    site.lose(site.write("deep/seen", "12"), ASIDE)
    (seen,) = kept_files.items(site.store(), ALL)
    assert kept_files.discard(site.store(), ALL, seen.entry.ctime_ns - 1)["files"] == 0
    assert kept_files.discard(site.store(), ALL, time.time_ns()) == {"files": 1, "folders": 0, "bytes": 2}
    assert not list((site.top / "state/n2/aside").iterdir())


def keep_database(site, files, part=ASIDE, now_s=NOON, *, is_folder=False):
    """Let n2 keep a database with these texts, which were written at that time."""
    paths = [site.write(name, text) for name, text in files.items()]
    for each in paths:
        os.utime(each, (now_s, now_s))
    site.store("n2", now_s).keep_database([tree.look(str(each)) for each in paths], part, is_folder=is_folder)
    for each in paths:
        each.unlink()


def texts(folder):
    return {each.name: each.read_text() for each in folder.iterdir()}


def test_a_database_is_restored_only_as_a_whole_and_while_it_is_closed(site):
    keep_database(site, {"rows": "later", "rows-wal": "commits"})
    present, one_part = site.write("rows", "served"), Selection([f"{site.root}/rows-wal"])
    site.write("rows-journal", "of the served one")
    site.write("photo", "stays")
    before = texts(site.root)
    assert site.restore(one_part) == {"exists": 2}
    with present.open("r+b"):
        assert site.restore(one_part, overwrite=True) == {"failed": 2}
        assert site.restore(one_part, to=str(site.top / "look")) == {"restored": 2}
    assert texts(site.root) == before
    assert site.restore(one_part, overwrite=True) == {"restored": 2}
    assert texts(site.root) == {"rows": "later", "rows-wal": "commits", "photo": "stays"}
    assert (present.stat().st_uid, stat.S_IMODE(present.stat().st_mode)) == (WWW, 0o640)
    assert site.rows() == [("rows", "replaced"), ("rows-wal", "replaced")]
    assert site.restore(nodes=["n1"], overwrite=True) == {"restored": 2} and texts(site.root) == before


@pytest.mark.parametrize(("since_s", "state"), [(0, "third"), (NOON + 70, "second"), (NOON - 9, "first")])
def test_the_copies_of_a_database_are_never_mixed(site, since_s, state):
    for minute, name in enumerate(("first", "second", "third")):
        keep_database(site, {"db/CURRENT": name, f"db/{name}": name}, REPLACED, NOON + 60 * minute, is_folder=True)
    site.lose(site.write("db/000007.log", "an old log"), now_s=NOON + 200)
    assert site.restore(Selection(since_s=since_s), since_s=since_s) == {"restored": 2}
    assert texts(site.root / "db") == {"CURRENT": state, state: state}


def test_a_deleted_file_does_not_go_into_an_open_leveldb(site):
    site.lose(site.write("db/000007.log", "an old log"))
    site.write("db/CURRENT", "MANIFEST-000009")
    with site.write("db/LOCK", "").open("r+b"):
        assert site.restore() == {"failed": 1}


def test_a_database_is_discarded_as_a_whole(site):
    keep_database(site, {"rows": "later", "rows-wal": "commits"})
    assert kept_files.discard(site.store(), Selection([f"{site.root}/rows"]), time.time_ns())["files"] == 2
    assert not site.rows()
