"""Copies between XFS and ext4 keep their ACLs. XFS shows root each ACL a second time, under a name of its own."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from test_folder_transfers import Nodes, caught_up

from agents.runner.host import StepError
from agents.storage.drbd import copying

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "rsync", "setfacl", "mkfs.xfs")]


@pytest.fixture
def disks(tmp_path: Path) -> Iterator[Path]:
    """Yield a folder in which `a` is XFS, and `b` is ext4."""
    with ExitStack() as stack:
        for name, kind in (("a", "xfs"), ("b", "ext4")):
            script = f"truncate -s 320M {name}.img; mkfs.{kind} -q {name}.img; mkdir {name}; mount {name}.img {name}"
            subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", tmp_path / name], check=True)
        yield tmp_path


def rights(folder: Path) -> bytes:
    return subprocess.check_output(["sh", "-c", "find . | sort | xargs getfacl --numeric"], cwd=folder)


@pytest.mark.extended
def test_a_right_that_was_revoked_on_ext4_does_not_come_back_on_xfs(disks: Path) -> None:
    nodes = Nodes(disks)
    a, b = nodes.a, nodes.b
    try:
        a.do("sh", "cd /mnt/shop; mkdir team; touch pay; setfacl -m u:bin:rw pay; setfacl -dm g:adm:rx team")
        nodes.connect(a, b)
        assert rights(a.shop) == rights(b.shop)
        assert not [name for name in os.listxattr(b.shop / "pay") if name.startswith("trusted.")]
        a.do("rest")
        nodes.connect(b, a)
        b.do("sh", "cd /mnt/shop; setfacl -x u:bin pay; mkdir team/new; touch team/new/file")
        caught_up(b, a)
        assert rights(a.shop) == rights(b.shop) and b"user:2:" not in rights(a.shop)
        assert not a.do("says", "flaw") and not a.shelved("aside")
    finally:
        for each in nodes.all:
            each.crash()


@pytest.mark.extended
def test_an_attribute_that_is_too_large_for_a_volume_is_named_before_the_stop(disks: Path) -> None:
    for name in "ab":
        (disks / name / "shop").mkdir()
    (file := disks / "a/shop/report").touch()
    os.setxattr(file, "user.stream", bytes(6000))
    with pytest.raises(StepError, match=r"attribute user\.stream of \S*report\S* does not fit"):
        copying.first_pass(disks / "a/shop", disks / "b/shop", lambda *_: None)
