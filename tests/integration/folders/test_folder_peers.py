"""When the source has failed, a spare gets the files that another spare has."""

import random
import shutil
from contextlib import suppress
from pathlib import Path

import pytest
import test_folder_transfers
from folder_nodes import Node
from test_folder_transfers import Nodes, caught_up, differences, locked, until

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "rsync")]
nodes = test_folder_transfers.nodes


@pytest.fixture
def three(nodes: Nodes) -> list[Node]:
    nodes.add("c").do("follow", "a", nodes.port)
    caught_up(nodes.a, nodes.all[2])
    return nodes.all


def take(taker: Node, giver: Node) -> None:
    taker.do("take", giver.name, giver.do("give"))
    until(lambda: not taker.do("says", "pending"), lambda: taker.do("says", "errors"))


def files(node: Node) -> dict[str, str]:
    found: dict[str, str] = {}
    for each in node.shop.rglob("*"):
        with suppress(FileNotFoundError):
            found[str(each.relative_to(node.shop))] = "/" if each.is_dir() else each.read_text()
    return found


@pytest.mark.parametrize(
    "between", ["", *(pytest.param(each, marks=pytest.mark.extended) for each in ("boot", "term"))]
)
def test_the_older_spare_gets_all_changes_and_nothing_is_set_aside(
    nodes: Nodes, three: list[Node], between: str
) -> None:
    a, b, c = three
    a.do("sh", "cd /mnt/shop; mkdir old; echo moved > old/file")
    caught_up(a, b)
    b.do("rest")
    inode = (b.shop / "old/file").stat().st_ino
    if between == "term":
        nodes.connect(a, c)
    a.do("sh", "cd /mnt/shop; mv old new; rm one; echo older > two; touch -d 2001-01-01 two; echo 3 > new/three")
    caught_up(a, c)
    a.crash()
    for each in (b, c) if between == "boot" else ():
        each.crash()
        each.boot()
    take(c, b)
    take(b, c)
    assert not differences(a, b) and not differences(a, c) and (b.shop / "new/file").stat().st_ino == inode
    assert b.do("progress") == c.do("progress") and b.do("health") == "sound"
    port = b.do("lead", 9)
    (b.shop / "new/three").unlink()
    c.do("follow", "b", port)
    caught_up(b, c)
    assert not b.shelved("aside") and not c.shelved("aside") and "one" in b.shelved("deleted")


def test_files_count_that_have_overtaken_an_open_log(three: list[Node]) -> None:
    a, b, c = three
    with (a.shop / "log").open("wb", buffering=0) as log:
        log.write(b"line")
        a.do("sh", "cd /mnt/shop; echo -n job > job; echo -n first > two")
        until(lambda: all(files(each).items() >= {("job", "job"), ("two", "first")} for each in (b, c)))
        b.do("rest")
        a.do("sh", "cd /mnt/shop; rm job; echo -n second > two; echo -n new > upload")
        expected = {"one": "one", "two": "second", "upload": "new"}
        until(lambda: files(c) == expected)
        a.crash()
    take(c, b)
    assert b.do("progress") < c.do("progress")
    take(b, c)
    assert files(b) == files(c) == expected and not b.shelved("aside")


@pytest.mark.extended
@pytest.mark.needs("chattr")
def test_each_gets_what_only_the_other_has_and_a_failure_claims_no_progress(three: list[Node]) -> None:
    a, b, c = three
    with locked(c.shop / "one"):
        (a.shop / "one").write_text("only on b")
        caught_up(a, b)
        b.do("rest")
        (a.shop / "two").write_text("only on c")
        caught_up(a, c)
        a.crash()
    with locked(b.shop / "two"):
        b.do("take", "c", c.do("give"))
        until(lambda: "/mnt/shop/two" in b.do("says", "errors"))
        assert b.do("progress") < c.do("progress")
    take(b, c)
    take(c, b)
    assert files(b) == files(c) == {"one": "only on b", "two": "only on c"}


def test_edits_on_a_spare_do_not_travel(three: list[Node]) -> None:
    a, b, c = three
    b.do("rest")
    a.do("sh", "cd /mnt/shop; echo -n new > upload; mv two renamed")
    caught_up(a, c)
    a.crash()
    c.do("sh", "cd /mnt/shop; rm one; echo edit > renamed; echo stray > stray")
    take(b, c)
    assert files(b) == {"one": "one", "two": "two", "upload": "new"}


@pytest.mark.extended
def test_files_that_a_later_source_has_never_had_do_not_return(nodes: Nodes, three: list[Node]) -> None:
    a, b, c = three
    b.do("rest")
    a.do("sh", "cd /mnt/shop; echo late > late; rm one")
    caught_up(a, c)
    c.do("rest")
    nodes.connect(b, a)
    b.crash()
    take(a, c)
    assert files(a) == {"one": "one", "two": "two"}


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(6))
def test_after_random_changes_both_spares_have_the_last_state(three: list[Node], seed: int) -> None:
    (a, b, c), dice = three, random.Random(seed)
    changes = (
        *[lambda one, _: one.write_text(str(dice.random()))] * 3,
        *[lambda one, _: one.mkdir(parents=True), Path.rename] * 2,
        lambda one, _: one.unlink(),
        lambda one, _: shutil.rmtree(one),
    )
    with (a.disk / "etc/shop.conf").open("w") as log:
        if seed % 2:
            log.close()
        for spare in (b, c):
            for _ in range(150):
                with suppress(OSError):
                    dice.choice(changes)(*(a.shop.joinpath(*dice.choices("xyz", k=dice.randint(1, 3))) for _ in "12"))
            until(lambda: files(a) == files(spare) == files(c))  # noqa: B023 - it is called at once
            spare.do("rest")
    take(c, b)
    take(b, c)
    assert files(b) == files(c) == files(a)
    assert not b.shelved("aside") and not c.shelved("aside")
