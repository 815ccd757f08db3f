"""Which files serve after a power cut, in whole clusters."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from conftest import make_labs, web_service
from test_folders import Shop

from agents.common.formats.mirror_attributes import Loss

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("root", "namespaces", "rsync", "nft")]
BUSY_STORE = """
import itertools, os, time
file = os.open("/srv/shop/table", os.O_RDWR | os.O_CREAT)
for _ in range(0 if os.fstat(file).st_size else 1000):  # That is too much for a pause.
    os.write(file, b"\\1" * (1 << 20))
for number in itertools.count():
    os.pwrite(file, b"row %09d" % number, 0)
    time.sleep(0.002)
"""


@contextmanager
def site(nodes: int, command: str = "/bin/sleep infinity") -> Iterator[Shop]:
    """Yield a service on n1. `--source` has overruled a file of each other node."""
    with make_labs() as make:
        shop = make("cut", nodes=nodes, kind=Shop)
        assert isinstance(shop, Shop)
        for node in shop.lab.nodes:
            shop.sh(node, f"mkdir -p /srv/shop; echo {node} > /srv/shop/first; cat > /srv/store.py", text=BUSY_STORE)
        shop.configure(
            f"{web_service(shop.lab)}\n"
            f'primitive shop ocf:vigil:Process params command="{command}" meta resource-stickiness=10\n'
            "location begin shop 1000: n1"
        )
        shop.sh("n1", "crm -w configure delete begin")
        shop.sh("n1", "crm protect shop --folder /srv/shop --source n1 --accept store-in-mirror")
        yield shop


def cut(shop: Shop, node: str, match: str) -> None:
    shop.sh(node, f"nft 'table ip cut {{ chain in {{ type filter hook input priority 0; {match} drop; }}; }}'")


@pytest.mark.parametrize("reachable", [True, False])
def test_the_files_of_the_newer_spare_serve_whatever_the_constraints_prefer(reachable: bool) -> None:
    with site(3) as shop:
        shop.until("n1", "crm configure show | grep standbys=n2,n3")
        assert "/srv/shop/first" in shop.sh("n1", "crm files list shop --aside")
        shop.configure(
            "location best shop-folders role=Promoted 90000: n1\nlocation next shop-folders role=Promoted 50000: n2"
        )
        shop.sh("n1", "setsid -f sh -c 'while echo line; do sleep 1; done' > /srv/shop/log 2>&1")
        source = f"ip saddr {shop.ip(1)}" if reachable else ""
        cut(shop, "n2", f"{source} tcp sport 5470")
        shop.sh("n1", "cd /srv/shop; mv first second; echo new > upload")
        shop.until("n3", "cd /srv/shop; ls second upload && ! ls first")
        shop.ask("crash", node="n1")
        node = "n2" if reachable else "n3"
        shop.wait(lambda: shop.place("shop") == node, f"shop does not run on {node}")
        assert shop.sh(node, "cd /srv/shop; test ! -e first && cat second upload").split() == ["n1", "new"]
        assert "data-kept-aside" not in shop.sh(node, "crm status", None)
        if not reachable:
            loss = Loss.parse(shop.sh(node, "crm_attribute -l reboot -n shop-files-loss -Gq"))
            assert loss and loss.former == "n1"


def test_a_newer_spare_in_standby_is_awaited_although_a_log_is_open() -> None:
    with site(3) as shop:
        shop.until("n1", "crm configure show | grep standbys=n2,n3")
        shop.sh("n1", "setsid -f sh -c 'while echo line; do sleep 1; done' > /srv/shop/log 2>&1")
        cut(shop, "n2", f"ip saddr {shop.ip(1)} tcp sport 5470")
        shop.sh("n1", "echo new > /srv/shop/upload")
        shop.until("n3", "ls /srv/shop/upload")
        shop.sh("n3", "crm -w node standby n3")
        shop.ask("crash", node="n1")
        shop.until("n2", "crm status | grep 'no copy may serve'")
        assert not shop.places("shop")
        shop.sh("n3", "crm node online n3")
        shop.wait(lambda: shop.places("shop"), "shop does not run")
        assert shop.sh(shop.place("shop"), "cat /srv/shop/upload").strip() == "new"


def test_a_keeper_that_hangs_at_its_promotion_is_replaced() -> None:
    with site(2) as shop:
        shop.until("n1", "crm configure show | grep standbys=n2")
        shop.sh("n2", "kill -STOP $(pgrep -f 'storage[.]mirror[.]keeper')")
        shop.ask("crash", node="n1")
        shop.wait(lambda: shop.places("shop"), "shop does not run", 200)
        assert "fail-count" not in shop.sh("n2", "cibadmin -Q")


def test_resting_keepers_answer_a_planned_move_and_send_a_new_file() -> None:
    rests = "crm status | tr -s '\\n ' ' ' | grep 'lag: up to 1 s, measured'"
    with site(2) as shop:
        shop.until("n1", rests)
        shop.sh("n1", "crm resource switchover shop --timeout 300")
        assert shop.place("shop") == "n2"
        shop.until("n1", rests)
        shop.sh("n2", "echo new > /srv/shop/upload")
        shop.until("n1", "grep new /srv/shop/upload")


def test_a_store_without_moments_moves_as_planned_but_its_old_copy_does_not_serve() -> None:
    with site(2, "/usr/bin/python3 /srv/store.py") as shop:
        shop.sh("n1", "crm --force -w resource param shop-files set max_lag 10")
        barred = "crm status | tr -s '\\n ' ' ' | grep '{} lacks .*/srv/shop, and would not take over'"
        shop.until("n1", barred.format("n2"))
        shop.until("n1", "crm status | grep 'cannot take a moment'")
        shop.sh("n1", "crm --force cluster accept store-in-mirror /srv/shop/table")
        shop.sh("n1", "crm resource switchover shop --timeout 300")
        assert shop.place("shop") == "n2" and "shop-files-loss" not in shop.sh("n2", "cibadmin -Q")
        shop.until("n1", barred.format("n1"))
        shop.ask("crash", node="n2")
        shop.until("n1", "crm status | grep 'no copy may serve'")
        assert not shop.places("shop")
        shop.wait_idle("n1")
        shop.sh("n1", "crm --force protect shop --source n1")
        assert shop.place("shop") == "n1"
