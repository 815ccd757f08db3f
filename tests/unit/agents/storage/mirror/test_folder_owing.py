"""What a spare is still owed: renamed content, files that fail, and files with holes."""

import random
from pathlib import Path

from agents.storage.mirror import failed_files, renames, tree
from agents.storage.mirror.transfer import sparse_files


def test_a_rotation_holds_each_former_name_and_ends_in_a_circle() -> None:
    origins = {"/log.2": {"/log.1"}, "/log.1": {"/log"}, "/a": {"/b"}, "/b": {"/a"}}
    assert renames.former_names(origins, ["/log.2", "/other"]) == {"/log.1", "/log"}
    assert renames.former_names(origins, ["/a"]) == {"/a", "/b"}
    assert renames.with_folders(["/srv/shop/x"]) == {"/srv/shop/x", "/srv/shop", "/srv", "/"}


def test_files_of_a_renamed_folder_find_their_own_old_names() -> None:
    dice = random.Random(1)
    for _ in range(100):
        inner = {"/".join(dice.choices("abc", k=3)) for _ in range(12)}
        old = [*(f"/srv/old/{each}" for each in inner), "/srv/stranger"]
        dice.shuffle(old)
        pairs = renames.pair([f"/srv/new/{each}" for each in inner], old)
        assert pairs == {f"/srv/new/{each}": f"/srv/old/{each}" for each in inner}


def test_no_old_name_is_used_twice() -> None:
    assert list(renames.pair(["/x/a", "/y/a", "/z/b"], ["/w/a"]).values()) == ["/w/a"]


def test_a_failed_file_is_tried_less_often_and_keeps_its_age() -> None:
    failures, now, rests = failed_files.Failures(), 100.0, []
    for _ in range(6):
        failures.add("/a", "locked", since=now, now=now)
        assert not failures.due(now)
        rests.append(failures.files["/a"].due - now)
        now += rests[-1]
        assert failures.due(now) == {"/a"}
    assert rests == [1, 2, 4, 8, 15, 15] and failures.files["/a"].since == 100


def test_long_lists_are_cut() -> None:
    assert failed_files.with_causes(dict.fromkeys("edcba", "why")) == "a (why), b (why), c (why) and 2 more"


def test_a_digest_depends_on_the_content_and_not_on_the_holes(tmp_path: Path) -> None:
    dice, dense, sparse = random.Random(2), tmp_path / "dense", tmp_path / "sparse"
    for _ in range(50):
        size = dice.randrange(1, 400_000)
        content = bytearray(size)
        with sparse.open("wb") as file:
            file.truncate(size)
            for offset in dice.choices(range(size), k=3):
                file.seek(offset)
                file.write(b"x")
                content[offset] = ord("x")
        dense.write_bytes(content + b"more")
        assert sparse_files.digest(str(sparse), size) == sparse_files.digest(str(dense), size) != ""
        content[dice.randrange(size)] ^= 1
        dense.write_bytes(content)
        assert sparse_files.digest(str(sparse), size) != sparse_files.digest(str(dense), size)
        assert sparse_files.digest(str(sparse), size + 1) == ""


def test_holes_take_no_room(tmp_path: Path) -> None:
    with (tmp_path / "map").open("wb") as file:
        file.truncate(1 << 36)
    entry = tree.look(str(tmp_path / "map"))
    assert sparse_files.is_sparse(entry) and entry.room == tree.DISK_BLOCK
