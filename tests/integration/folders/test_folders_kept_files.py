"""`crm files`, the end of a mirror's record, and a dynamic user, on two machines with systemd."""

import json
from collections.abc import Iterator

import pytest
from conftest import make_labs
from test_folders import Shop

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd", "rsync"),
    pytest.mark.extended,
]
PICTURE = "cd /srv/shop; find . -printf '%p %u %g %m %y\\n' | sort; find . -type f | sort | xargs cat"


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with make_labs() as make:
        made = make("kept", systemd=True, forgetting_disks=True, kind=Shop)
        assert isinstance(made, Shop)
        made.configure("property stonith-enabled=false")
        made.install("shop.service", "[Service]\nExecStart=/bin/sleep infinity\n")
        made.sh("n1", "mkdir -p /srv/shop/uploads/2026 /srv/shop/tmp; cd /srv/shop; echo deny > .htaccess")
        made.sh("n1", "cd /srv/shop; for i in $(seq 30); do echo $i > uploads/2026/p$i; done")
        made.sh("n1", "chown -R www-data: /srv/shop; chmod 2750 /srv/shop/uploads/2026; systemctl start shop")
        made.sh("n1", "crm protect shop --folder /srv/shop --accept fencing-disabled")
        yield made


def test_a_mass_deletion_is_undone_from_the_spare(shop: Shop) -> None:
    primary, spare = shop.roles()
    before = shop.sh(primary, PICTURE)
    shop.sh(primary, "rm -rf /srv/shop/*")
    shop.until(spare, "test ! -e /srv/shop/uploads -a ! -e /srv/shop/tmp && crm files list shop --mass | grep p30")
    listed = json.loads(shop.sh(primary, "crm files list shop --json"))
    assert listed["nodes"][spare]["bin"]["files"] == 30 and listed["mass_deletions"][0]["root"] == "/srv/shop"
    assert f"31 restored on {primary}" in shop.sh(spare, "crm files restore shop --mass")
    assert shop.sh(primary, PICTURE) == before
    shop.wait(lambda: shop.sh(spare, PICTURE, None) == before, "the spare lacks the restored files")


def test_a_decision_ends_the_finding_and_overwrites_nothing_unasked(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(spare, "echo stray > /srv/shop/stray; echo allow > /srv/shop/.htaccess")
    shop.until(primary, "test $(crm files list shop --aside | grep -c /srv/shop/) = 2")
    assert "/srv/shop/.htaccess: another" in shop.sh(primary, "crm files restore shop --aside", 1)
    assert shop.sh(primary, "cat /srv/shop/stray /srv/shop/.htaccess").split() == ["stray", "deny"]
    assert "has discarded 1 file" in shop.sh(primary, "crm files discard shop --aside --force")
    shop.until(primary, "! crm status | grep data-kept-aside")


def test_a_mirror_that_comes_back_waits_for_a_choice(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(primary, "crm configure save /root/right.crm")
    removal = "crm --wait configure delete --force shop-folders shop-files 2>&1"
    assert "The mirror of /srv/shop ends" in shop.sh(primary, removal)
    shop.sh(primary, f"crm --wait resource move shop {spare} && crm resource clear shop")
    shop.sh(spare, "echo paid > /srv/shop/invoice")
    assert "--source NODE" in shop.sh(primary, "crm --wait configure apply -f /root/right.crm --exactly 2>&1", 1)
    shop.until(primary, "crm status | grep -- --source")
    shop.sh(primary, f"crm --force protect shop --source {spare}")
    assert shop.roles() == (spare, primary)
    shop.until(primary, "grep paid /srv/shop/invoice")
    assert "ocf:vigil" not in shop.sh(primary, "crm cib history; crm_mon -1 | grep 'Last change'")


def test_the_state_folder_of_a_dynamic_user_follows_its_unit(shop: Shop) -> None:
    start = "/bin/sh -c 'echo %H >> /var/lib/dyn/starts; exec sleep infinity'"
    shop.install("dyn.service", f"[Service]\nDynamicUser=yes\nStateDirectory=dyn\nExecStart={start}\n")
    shop.sh("n1", "systemctl start dyn")
    assert "/var/lib/private/dyn" in shop.sh("n1", "crm protect dyn --folder /var/lib/dyn")
    for count, node in enumerate(("n2", "n1"), 2):
        shop.sh("n1", f"crm resource switchover dyn {node} --timeout 300")
        shop.until(node, f"test $(wc -l < /var/lib/dyn/starts) = {count}")
    assert "files-not-copied" not in shop.sh("n1", "crm status", None)
    assert json.loads(shop.sh("n1", "crm files list dyn --aside --json"))["files"] == []
