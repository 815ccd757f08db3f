"""A spare has the old moment or the new one, wherever it is interrupted."""

import itertools
import math
import os
from contextlib import closing, suppress

import pytest

from agents.storage.mirror.databases import redo_log
from agents.storage.mirror.databases.named_rights import Rights
from agents.storage.mirror.databases.redo_log import PIECE, File, Plan
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.scope import Scope

OLD = {"table": b"old rows and more", "index": b"old keys", "journal": b"old pages"}
NEW = {"table": b"new rows", "index": b"old keys, new keys", "next": b"\0\0new"}
PIECES = ((0, 0, b"new"), (1, 8, b", new keys"), (2, 2, b"new"))


class Cut(BaseException):
    """The process ends here."""


class Spare:
    def __init__(self, top):
        self.root, self.home = top / "db", top / "state"
        self.root.mkdir(parents=True)
        for name, content in OLD.items():
            (self.root / name).write_bytes(content)

    def commit(self):
        rights = Rights(os.getuid(), os.getgid(), 0o640, {})
        files = [File(f"{self.root}/{name}", len(content), 10**18, rights) for name, content in NEW.items()]
        with redo_log.drafting(str(self.home), Plan("term", 7, files, [f"{self.root}/journal"])) as draft:
            draft.writelines(PIECE.pack(number, offset, len(data)) + data for number, offset, data in PIECES)
            draft.flush()
            redo_log.commit(str(self.home))

    def start(self):
        with closing(LocalCopy(Scope((str(self.root),)), self.home, 900, lambda _: None)) as copy:
            copy.settle()
            return copy.ledger.row(f"{self.root}/table")

    def content(self):
        return {each.name: each.read_bytes() for each in self.root.iterdir()}


def test_the_next_start_ends_a_moment_that_was_cut_at_any_step(tmp_path, monkeypatch):
    for cut in itertools.count():
        (spare := Spare(tmp_path.resolve() / str(cut))).commit()
        steps, has_ended = itertools.count(), False

        def cutting(call, cut=cut, steps=steps):
            def step(*given, **more):
                if next(steps) == cut:
                    raise Cut
                return call(*given, **more)

            return step

        with monkeypatch.context() as patch, suppress(Cut):
            for name in ("pwrite", "ftruncate", "unlink", "fsync"):
                patch.setattr(os, name, cutting(getattr(os, name)))
            has_ended = bool(redo_log.replay(str(spare.home), 0))
        assert spare.start().tick == 7
        assert spare.content() == NEW and not redo_log.exists(str(spare.home))
        if has_ended:
            break
    assert cut > len(PIECES)


def test_work_since_the_boot_is_not_written_over(tmp_path):
    (spare := Spare(tmp_path.resolve())).commit()
    os.utime(spare.home / "moment", (1, 1))
    assert redo_log.replay(str(spare.home), booted_s=2) is None
    assert spare.content() == OLD
    assert redo_log.replay(str(spare.home), booted_s=math.inf) and spare.content() == NEW


def test_another_name_of_a_file_keeps_its_content(tmp_path):
    spare = Spare(tmp_path.resolve())
    os.link(spare.root / "table", tmp_path / "other")
    spare.commit()
    spare.start()
    assert spare.content() == NEW and (tmp_path / "other").read_bytes() == OLD["table"]


def test_a_copy_does_not_serve_while_its_moment_cannot_be_written(tmp_path):
    (spare := Spare(tmp_path.resolve())).commit()
    (spare.root / "next").symlink_to(tmp_path / "outside")
    with closing(LocalCopy(Scope((str(spare.root),)), spare.home, 900, lambda _: None)) as copy:
        with pytest.raises(OSError, match="symbolic links"):
            copy.settle()
        assert copy.health == "old" and not (tmp_path / "outside").exists()
