"""Listing, restoring and discarding kept files, with real files and rsync."""

import os
import shutil
import stat
import time

import pytest

from agents.folders import kept
from agents.folders.kept import Selection
from agents.folders.restoring import Here, Restorer, Wish
from agents.folders.scope import Scope
from agents.folders.shelves import ASIDE, DELETED, REPLACED, MassDeletion, Shelves

pytestmark = pytest.mark.needs("root", "rsync")
NOON, WWW = 1_800_014_400, 33
ALL = Selection()


class Site:
    """One folder, and a shelf for each node."""

    def __init__(self, top):
        self.top, self.root = top, top / "shop"
        self.root.mkdir()
        self.scope = Scope((str(self.root),))

    def store(self, node="n2", now_s=NOON):
        return Shelves(self.scope, self.top / "state" / node, lambda: now_s)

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
        done = Restorer(self.scope, self.store("n1"), Wish(**wish)).run(givers)
        return {name: count for name, count in done.items() if count and name != "left_out"}

    def rows(self, wanted=ALL, node="n2"):
        rows = kept.listing(self.store(node), wanted, 0, 100)["rows"]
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
        site.lose(site.write("page", f"v{minute}"), REPLACED, node, NOON + 60 * minute)
    site.restore(nodes=("n2", "n3"))
    assert (site.root / "page").read_text() == "v3"
    site.restore(Selection(since_s=NOON + 70), ("n2", "n3"), overwrite=True, earliest=True)
    assert (site.root / "page").read_text() == "v1"


def test_the_same_version_on_two_nodes_is_settled_on_both_and_another_stays(site):
    for node, text, now_s in (("n2", "late", NOON + 60), ("n3", "late", NOON), ("n4", "else", NOON)):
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


def test_a_discard_leaves_what_has_come_after_the_list(site):
    site.lose(site.write("deep/seen", "12"), ASIDE)
    (seen,) = kept.items(site.store(), ALL)
    assert kept.discard(site.store(), ALL, seen.entry.ctime_ns - 1)["files"] == 0
    assert kept.discard(site.store(), ALL, time.time_ns()) == {"files": 1, "folders": 0, "bytes": 2}
    assert not list((site.top / "state/n2/aside").iterdir())
