"""`crm protect --folder` on two machines with systemd, and what people do to such a service."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import make_labs
from test_protect import Site

from agents.runner.systemd.guard import Guards

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "systemd", "rsync")]
ASIDE = "/srv/.vigil-folders/shop-files/aside"


class Shop(Site):
    def until(self, node: str, line: str) -> None:
        self.wait(lambda: self.sh(node, f"({line}) >/dev/null 2>&1; echo $?") == "0", f"{node}: {line}")

    def roles(self) -> tuple[str, str]:
        """Wait until the spare follows. Return the primary and the spare."""
        found: list[tuple[str, str]] = []

        def follows() -> bool:
            self.wait_idle("n1")
            spares = json.loads(self.sh("n1", "crm status --json", None))["standbys"]
            found.extend((e["primary"], e["node"]) for e in spares if e["primary"] and e["progress"] == "follows")
            return bool(found)

        self.wait(follows, "no spare follows")
        return found[0]


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with make_labs() as make:
        made = make("files", systemd=True, kind=Shop)
        assert isinstance(made, Shop)
        made.configure("property stonith-enabled=false")
        made.install("shop.service", "[Service]\nWorkingDirectory=/srv\nExecStart=/bin/sleep infinity\n")
        made.sh("n2", "mkdir /srv/shop; echo first > /srv/shop/first; systemctl start shop")
        pid = made.shows("n2", "shop", "MainPID")
        made.sh("n1", "crm protect shop --folder /srv/shop --accept fencing-disabled")
        assert made.roles() == ("n2", "n1") and made.shows("n2", "shop", "MainPID") == pid
        yield made


def test_files_follow_a_switchover(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(primary, "echo last > /srv/shop/last; crm resource switchover shop --timeout 300")
    assert shop.place("shop.service") == spare
    assert shop.sh(spare, "cat /srv/shop/first /srv/shop/last").split() == ["first", "last"]


@pytest.mark.extended
def test_a_switchover_brings_a_removed_folder_back(shop: Shop) -> None:
    primary, _ = shop.roles()
    shop.sh(primary, "rm -r /srv/shop")
    shop.until(primary, "crm status | grep folder-emptied")
    shop.sh(primary, "crm resource switchover shop")
    assert shop.sh(primary, "cat /srv/shop/first") == "first"


@pytest.mark.extended
@pytest.mark.parametrize("chosen", [True, False])
def test_a_move_by_hand_destroys_nothing(shop: Shop, chosen: bool) -> None:
    (primary, spare), file = shop.roles(), f"/srv/shop/by-hand-{chosen}"
    shop.sh(primary, "crm --force -w resource maintenance shop on; systemctl stop shop")
    shop.sh(spare, f"systemctl start shop; touch {file}")
    shop.until(spare, f"crm status | grep 'crm protect shop --source {spare}'")
    if chosen:
        shop.sh(spare, f"crm --force protect shop --source {spare}")
    shop.sh(spare, f"ls {file} && crm --force -w resource maintenance shop off")
    shop.until(*((primary, f"ls {file}") if chosen else (spare, f"ls {ASIDE}/*{file}")))
    assert shop.roles()[0] == shop.place("shop.service") == (spare if chosen else primary)


@pytest.mark.extended
def test_a_folder_that_was_emptied_during_a_stop_does_not_serve(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(
        primary, "crm --force -w resource stop shop-folders && rm /srv/shop/*; crm --force resource start shop-folders"
    )
    shop.until(primary, "ls /srv/shop/first")
    assert shop.roles() == (spare, primary)


@pytest.mark.extended
def test_an_old_copy_serves_only_when_it_is_chosen(shop: Shop) -> None:
    primary, spare = shop.roles()
    crm = "crm --force --accept replica-behind -w node"
    shop.sh(
        primary,
        f"{crm} standby {spare}; touch /srv/shop/alone; {crm} standby {primary}; "
        f"crm --force --accept replica-behind node online {spare}",
        None,
    )
    shop.until(spare, "crm why shop | grep 'no copy may serve'")
    assert not shop.places("shop.service")
    shop.sh(spare, f"crm --force protect shop --source {spare} && {crm} online {primary}")
    shop.until(primary, f"ls {ASIDE}/*/srv/shop/alone")


@pytest.mark.extended
def test_an_unmount_moves_the_service(shop: Shop) -> None:
    (primary, spare), mount = shop.roles(), "mount -t tmpfs none /srv/disk"
    pid = shop.shows(primary, "shop", "MainPID")
    shop.sh(primary, f"mkdir /srv/disk; {mount}; touch /srv/disk/file; crm protect shop --folder /srv/disk")
    assert shop.roles() == (primary, spare) and shop.shows(primary, "shop", "MainPID") == pid
    shop.sh(primary, "umount -l /srv/disk")
    shop.until(spare, "systemctl is-active shop && ls /srv/disk/file")
    assert not shop.sh(primary, f"ls -A /srv/disk; {mount}")
    shop.until(primary, "ls /srv/disk/file")
    shop.sh(primary, "crm -w resource cleanup; crm protect shop --no-folder /srv/disk")


@pytest.mark.extended
def test_a_service_that_cannot_start_takes_its_folders_along(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(primary, "mkdir -p /etc/systemd/system/shop.service.d")
    shop.install("shop.service.d/broken.conf", "[Service]\nExecStartPre=/bin/false\n", primary)
    shop.sh(primary, "systemctl kill shop")
    shop.until(spare, "systemctl is-active shop")
    shop.install("shop.service.d/broken.conf", "", primary)
    shop.sh(primary, "crm -w resource cleanup")
    assert shop.roles() == (spare, primary)


@pytest.mark.extended
def test_unprotect_leaves_nothing_and_can_be_taken_back(shop: Shop) -> None:
    primary, spare = shop.roles()
    pid = shop.shows(primary, "shop", "MainPID")
    shop.sh(spare, "crm unprotect shop")
    assert "shop" not in shop.sh(spare, "crm configure show; touch /srv/shop/stray")
    assert "/srv/shop/stray" in shop.sh(spare, "crm protect shop --folder /srv/shop", 1)
    shop.sh(spare, f"crm protect shop --folder /srv/shop --source {primary}")
    shop.until(spare, f"ls {ASIDE}/*/srv/shop/stray")
    assert shop.shows(primary, "shop", "MainPID") == pid


@pytest.mark.extended
@pytest.mark.needs("haproxy", "openssl")
def test_the_recipe_renews_a_certificate(shop: Shop) -> None:
    recipe = (Path(__file__).parents[3] / "docs/recipes/folders.md").read_text()
    (hook,), (command,) = re.findall(r"```sh\n(.*?)```", recipe, re.DOTALL), re.findall("crm protect haproxy.*", recipe)
    renew = (
        "mkdir -p /etc/letsencrypt; cd /etc/letsencrypt; openssl req -x509 -newkey ed25519 -nodes -subj /CN={} "
        "-keyout privkey.pem -out fullchain.pem; RENEWED_LINEAGE=. sh -e"
    )
    shop.install("certbot.service", "[Service]\nExecStart=/bin/true\n")
    shop.install("certbot.timer", "[Timer]\nOnCalendar=daily\n")
    shop.sh("n1", renew.format("old"), text=hook)
    shop.sh("n1", "cat > /etc/haproxy/haproxy.cfg", text="frontend site\n bind :443 ssl crt /etc/haproxy/site.pem\n")
    shop.sh("n1", f"{command.replace('10.0.0.100', shop.ip(150))} --source n1")
    shop.sh("n1", renew.format("renewed"), text=hook)
    shop.until("n2", asking := f"openssl s_client -connect {shop.ip(150)}:443 </dev/null | grep renewed")
    assert "renewed" in shop.sh("n1", f"crm resource switchover haproxy && {asking}")
    shop.sh("n1", "crm unprotect haproxy")


@pytest.mark.extended
@pytest.mark.needs("chattr")
def test_a_locked_file_is_named_and_a_planned_move_is_refused(shop: Shop) -> None:
    (primary, spare), file = shop.roles(), "/srv/shop/locked"
    shop.sh(primary, f"echo one > {file}")
    shop.until(spare, f"chattr +i {file}")
    try:
        shop.sh(primary, f"echo two > {file}")
        shop.until(primary, f"crm status | tr -s '\\n ' ' ' | grep '{file} (Operation not permitted)'")
        for command in (
            "rehearse",
            "resource switchover shop",
            f"node standby {primary}",
            f"resource move shop {spare}",
        ):
            assert file in shop.sh(primary, f"crm {command} 2>&1", None), command
        assert shop.place("shop.service") == primary
    finally:
        shop.sh(spare, f"chattr -i {file}")
    shop.until(spare, f"grep two {file}")


@pytest.mark.extended
def test_a_mass_deletion_is_an_event(shop: Shop) -> None:
    primary, spare = shop.roles()
    shop.sh(primary, "mkdir /srv/shop/cache; cd /srv/shop/cache; touch $(seq 100)")
    shop.until(spare, "ls /srv/shop/cache/99")
    shop.sh(primary, "rm -r /srv/shop/cache")
    shop.until(primary, "COLUMNS= crm events | grep 'mass deletion.*crm files restore shop --mass'")


@pytest.mark.extended
def test_work_by_hand_on_a_node_in_standby_counts(shop: Shop) -> None:
    (primary, spare), crm = shop.roles(), "crm --force -w"
    shop.sh(primary, f"{crm} resource stop shop-folders && {crm} node standby {primary}")
    shop.sh(primary, "touch /srv/shop/in-standby; crm --force resource start shop-folders", None)
    shop.until(
        spare, f"crm status | tr -s '\\n ' ' ' | grep '{primary} has the new or changed file /srv/shop/in-standby'"
    )
    assert not shop.places("shop.service")
    shop.sh(spare, f"{crm} node online {primary}")
    shop.until(spare, "ls /srv/shop/in-standby")


@pytest.mark.extended
def test_a_spare_that_has_served_by_hand_goes_on(shop: Shop) -> None:
    _, spare = shop.roles()
    shop.sh(spare, "crm --force -w resource stop shop-folders")
    permit = Guards().permits / "shop.service"
    shop.sh(spare, f"touch {permit}; systemctl start shop; touch /srv/shop/served; systemctl stop shop")
    shop.sh(spare, "crm --force -w resource start shop-folders", None)
    assert shop.roles()[0] == spare and shop.sh(spare, "ls /srv/shop/served")
