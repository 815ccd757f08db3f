"""logrotate runs on a spare, too. Its files raise no warning unless they have content that no source has had."""

import pytest
import test_folder_transfers
from folder_nodes import Node
from test_folder_transfers import Nodes, caught_up, differences, until

from agents.storage.mirror.log_rotations import REPAIR_S

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "rsync")]
nodes = test_folder_transfers.nodes
MORE = (
    "create",
    "copytruncate",
    "create;compress;dateext;dateformat -%s",
    "copytruncate;compress;olddir /mnt/shop/old",
)


def is_repaired(source: Node, spare: Node) -> bool:
    assert not spare.do("warns")
    aside = [each for each in (spare.disk / "state/aside").rglob("*") if each.is_file()]
    return not aside and not differences(source, spare)


@pytest.mark.needs("logrotate")
@pytest.mark.parametrize(
    "options", ["create;compress;delaycompress", *(pytest.param(each, marks=pytest.mark.extended) for each in MORE)]
)
def test_logrotate_on_both_nodes_sets_nothing_aside(nodes: Nodes, options: str) -> None:
    a, b = nodes.a, nodes.b
    for each in nodes.all:
        (each.disk / "rules").write_text(f"/mnt/shop/app.log {{;rotate 3;{options};}};".replace(";", "\n"))
    for day, (order, away) in enumerate((((b, a), False), ((a, b), True), ((a, b), False))):
        a.do("sh", f"cd /mnt/shop; mkdir -p old; seq {day} 9000 >> app.log")
        caught_up(a, b)
        if away:
            b.do("rest")
        a.do("sh", "echo last >> /mnt/shop/app.log")
        for each in order:  # On a spare it can fail, because the mirror moves files, too.
            each.do("sh", "logrotate -f -s /mnt/rotated /mnt/rules || true")
        if away:
            b.do("follow", "a", nodes.port)
        until(lambda: is_repaired(a, b), lambda: b.do("sh", "ls -lR /mnt/shop /mnt/state"))
    assert list(a.shop.rglob("app.log?*")) and not b.do("warns", REPAIR_S)


def test_only_known_content_goes_to_the_bin(nodes: Nodes) -> None:
    a, b = nodes.a, nodes.b
    b.do("rest")
    b.do("sh", "cd /mnt/shop; mv two other; mv one one.1; echo -n ' more' >> one.1; echo -n junk > one.2.gz")
    (a.shop / "two").unlink()
    nodes.connect(a, b)
    assert not b.do("warns") and b.do("warns", REPAIR_S)
    assert (b.shelved("aside"), b.shelved("deleted")) == ({"one.1": "one more", "one.2.gz": "junk"}, {"other": "two"})
