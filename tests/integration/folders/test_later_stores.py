"""An SQLite database appears in a mirror that had none, and the primary loses its power."""

import pytest
from conftest import make_labs, web_service
from test_folders import Shop
from test_folders_failover import cut

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("root", "namespaces", "rsync", "nft")]
APPLICATION = """
import glob, os, sqlite3, time
databases = {}
while True:
    for order in glob.glob("/run/order-*"):
        name = order.partition("-")[2]
        if name not in databases:
            databases[name] = sqlite3.connect(f"/srv/shop/{name}.db", isolation_level=None)
            databases[name].executescript("pragma journal_mode=wal; create table if not exists rows (n)")
        databases[name].execute("insert into rows values (1)")
        os.remove(order)
    time.sleep(0.1)
"""
ROWS = 'python3 -c \'import sqlite3; print(*sqlite3.connect("/srv/shop/a.db").execute("select count(*) from rows").fetchone())\''


def write(shop, node, name="a"):
    shop.sh(node, f"touch /run/order-{name}")
    shop.until(node, f"test ! -e /run/order-{name}")


def says(shop, node, command, words):
    shop.until(node, f"crm {command} 2>&1 | tr -s '\\n ' ' ' | grep '{words}'")


def await_moment(shop, primary, spare, rows):
    """The spare's files are only copied, because a reader of the database would change them."""
    shop.until(primary, "crm status | grep store-in-mirror")
    copied = ROWS.replace("/srv/shop/", "/run/copy/")
    shop.until(spare, f"rm -rf /run/copy; cp -a /srv/shop /run/copy; {copied} | grep -x {rows}")
    shop.until(spare, "! cibadmin -Q | grep store=open")


@pytest.fixture
def shop():
    with make_labs() as make:
        made = make("store", nodes=2, kind=Shop, forgetting_disks=True)
        for node in made.lab.nodes:
            made.sh(node, "mkdir -p /srv/shop; cat > /srv/shop.py; sync -f /srv", text=APPLICATION)
        made.configure(
            f"{web_service(made.lab)}\nproperty fencing-action=off\n"
            'primitive shop ocf:vigil:Process params command="/usr/bin/python3 /srv/shop.py" meta resource-stickiness=10'
        )
        made.wait(lambda: made.places("shop"), "shop does not run")
        made.sh("n1", "crm protect shop --folder /srv/shop")
        yield made


def test_a_crash_fails_over_unasked_and_the_later_rows_come_back_as_a_whole(shop):
    first, second = shop.roles()
    write(shop, first)
    shop.sh(first, "crm resource switchover shop --timeout 300")
    assert shop.roles() == (second, first)
    write(shop, second)
    await_moment(shop, second, first, 2)
    assert "--data" not in shop.sh(first, "crm cluster health", None)
    shop.sh(first, "crm cluster accept store-in-mirror /srv/shop/a.db")
    cut(shop, first, "tcp sport 5470")
    write(shop, second)
    shop.ask("crash", node=second)
    shop.wait(lambda: shop.places("shop") == [first], "shop does not run")
    assert shop.sh(first, ROWS) == "2"
    shop.sh(first, "nft delete table ip cut")
    shop.ask("power-on", node=second)
    says(shop, first, "files list shop --aside", "set aside, database.*a.db-wal")
    write(shop, first, "a")
    write(shop, first, "a")
    restore = "crm files restore shop /srv/shop/a.db-wal --aside --overwrite 2>&1"
    assert "stop the service first" in shop.sh(first, restore, 1)
    shop.sh(first, f"crm --force -w resource stop shop; {restore}")
    assert shop.sh(first, ROWS) == "3"


def test_a_spare_that_has_no_moment_waits_for_a_person(shop):
    first, second = shop.roles()
    cut(shop, second, "tcp sport 5470")
    write(shop, first)
    says(shop, first, "status", "no spare takes over after a crash")
    shop.sh(first, "crm cluster accept store-in-mirror")
    shop.ask("crash", node=first)
    says(shop, second, "why shop", f"no copy may serve: {second} may have an old or corrupt copy")
    shop.wait_idle(second)
    assert not shop.places("shop")
    shop.sh(second, f"crm --force protect shop --source {second}")
    shop.wait(lambda: shop.places("shop") == [second], "shop does not run")
