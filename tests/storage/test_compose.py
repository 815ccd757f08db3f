"""`crm protect --compose` with Debian 14's Docker and the real DRBD, under a client that writes all the time."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from compose_shop import (
    ADDRESS,
    CONTAINERS,
    DATABASE,
    Customer,
    list_running,
    shopping,
    update_shop,
    with_containerd_store,
    with_docker,
    with_newer_docker,
    with_shop,
)
from playwright.sync_api import expect
from rig import LIMIT_S, Rig, until
from rig_console import browsing
from rig_faults import bring_back, cut_power, other
from rig_stages import MARKS, booted, clustered, machines, settle, user_mode_files
from volume_service import await_copy

from agents.runner.repair.containers import REPLACE_S

pytestmark = [pytest.mark.extended, pytest.mark.needs("/usr/lib/postgresql/15/bin/postgres", "chromium"), *MARKS]

PROTECT = f"protect --compose /srv/shop --ip {ADDRESS} --data-size 300M"
UPDATE = "cd /srv/shop && docker compose --profile jobs up -d --pull never"
INVOCATION = "systemctl show -p InvocationID compose-project-shop"
STARTS = "docker events --since 1 --until $(date +%s.%N) -f event=start --format '{{.Actor.Attributes.name}}'"


def take_over(rig: Rig, customer: Customer) -> None:
    assert customer.find_server() == "n1"
    assert DATABASE in rig.run("n2", f"crm --preview {PROTECT} 2>&1")
    assert rig.each("ls /etc/systemd/system | grep -c shop || true") == ["0\n"] * 2
    said = rig.run("n2", f"crm --force {PROTECT}")
    assert "n2 has each flushed write" in said and "shop-db-1 runs, and is healthy." in said, said
    customer.address = ADDRESS
    assert list_running(rig, customer.find_server()) == CONTAINERS
    rig.wait("n2", "crm status | grep 'shop-db-1 on n1 runs, and is healthy'")
    assert "worker 1 waits" in rig.run("n2", "crm status --full")


def take_over_in_console(rig: Rig, customer: Customer) -> None:
    def browse() -> None:
        with browsing(rig) as page:
            page.goto("/configuration/form/protect-compose")
            for label, value in {"Folder": "/srv/shop", "Address": ADDRESS}.items():
                page.get_by_label(label, exact=True).fill(value)
            page.get_by_role("button", name="Show the plan").click()
            page.get_by_text("shop will stop while its last changes are copied.").wait_for()
            page.get_by_label("I agree to this").check()
            page.get_by_role("button", name="Commit").click()
            expect(page.locator("#state")).to_contain_text("n2 has each flushed write", timeout=LIMIT_S * 1000)
            rig.wait("n1", "crm status | grep 'shop-db-1 on n1 runs, and is healthy'")
            page.goto("/resource/shop")
            for text in ("shop-db-1 runs, and is healthy", "shop-worker-1 | worker 1 waits"):
                expect(page.locator("body")).to_contain_text(text, timeout=60_000)

    with ThreadPoolExecutor() as thread:
        thread.submit(browse).result()
    customer.address = ADDRESS
    assert list_running(rig, customer.find_server()) == CONTAINERS


def drill(rig: Rig, customer: Customer) -> None:
    """A job that a person has run once is not repeated by a start."""
    rig.run("n1", "cd /srv/shop && docker compose up restore")
    said = rig.run("n1", "crm --force drill shop")
    assert "On n2, shop-worker-1 runs, and has no health check. Its log ends with: worker 1 waits" in said, said
    assert rig.run("n1", "cat /srv/shop/uploads/restores") == "restored\n"
    assert "On n2, shop-db-1 runs, and is healthy." in said, said
    assert customer.find_server() == "n1"


def survive_power_cut(rig: Rig, customer: Customer) -> None:
    cut_power(rig, old := customer.find_server())
    assert list_running(rig, new := customer.find_server()) == CONTAINERS
    assert rig.run(new, "docker exec shop-worker-1 cat /version") == f"{customer.stored[-1][1]}\n"
    bring_back(rig, old)
    await_copy(rig, other(old))
    assert not rig.run(old, STARTS)


def misuse_spare(rig: Rig, customer: Customer) -> None:
    spare = other(home := customer.find_server())
    since = rig.run(home, INVOCATION)
    assert rig.attempt(spare, UPDATE).returncode
    assert rig.attempt(spare, "docker run --rm -v shop_rows:/rows localhost/database sh -c :").returncode
    files = "{name: shop, services: {worker: {image: $(docker images -q | head -1), init: true, command: sleep 9d}}}"
    rig.run(spare, f'echo "{files}" | docker compose -f - up -d --pull never')
    until(lambda: not list_running(rig, spare), "the cluster ends the second copy", 120)
    assert "found containers of shop on the spare" in rig.run(home, "crm events")
    rig.run(spare, "docker compose -p shop down -v; docker system prune -af --volumes && docker volume prune -af")
    rig.wait(spare, "test $(docker images -q | sort -u | wc -l) = 3")
    assert (customer.find_server(), rig.run(home, INVOCATION)) == (home, since)


def update(rig: Rig, customer: Customer, version: int = 2) -> None:
    home = customer.find_server()
    since = rig.run(home, INVOCATION)
    images = update_shop(rig, home, version)
    rig.wait(other(home), f"docker image inspect {' '.join(images)} && ! ls /var/lib/vigil-compose/*.loading")
    assert (customer.find_server(), customer.stored[-1][1]) == (home, version)
    assert rig.run(home, INVOCATION) == since
    assert "fail-count" not in rig.run(home, "cibadmin -Q")


def add_volume(rig: Rig, customer: Customer) -> None:
    home = customer.find_server()
    added = r"    volumes: [notes:/notes]\nvolumes: {notes: {}}\n"
    rig.run(home, f"printf '{added}' >> /srv/shop/compose.override.yaml && {UPDATE}")
    rig.run(home, "docker exec shop-worker-1 sh -c 'echo kept > /notes/first && sync'")
    rig.wait(home, "crm status | grep 'cannot take over.*the volume shop_notes does not follow'")
    rig.run(home, "crm --force protect --compose /srv/shop")
    rig.wait(home, "! crm status | grep 'does not follow'")
    survive_power_cut(rig, customer)
    assert rig.run(customer.find_server(), "docker exec shop-worker-1 cat /notes/first") == "kept\n"


def remove_service(rig: Rig, customer: Customer) -> None:
    home = customer.find_server()
    since, file = rig.run(home, INVOCATION), "/srv/shop/compose.override.yaml"
    extra = "  extra: {image: localhost/database, init: true, network_mode: none, command: sleep 9d, restart: always}"
    rig.run(home, f"sed -i '1a\\{extra}' {file} && {UPDATE}")
    rig.wait(
        home,
        "crm status | grep shop-extra-1 && docker inspect -f {{.HostConfig.RestartPolicy.Name}} shop-extra-1 | grep -x no",
    )
    rig.run(home, f"sed -i /extra:/d {file} && {UPDATE} --remove-orphans")
    count = len(customer.stored) + REPLACE_S + 20  # The customer writes at most once a second.
    until(lambda: len(customer.stored) > count, "the monitor has had time to miss the container", 600)
    assert rig.run(home, INVOCATION) == since and "fail-count" not in rig.run(home, "cibadmin -Q")


def refuse_older_image(rig: Rig, customer: Customer) -> None:
    """The power fails between an update and the copy of its image."""
    spare = other(home := customer.find_server())
    rig.run(spare, "systemctl stop vigil-images-shop")
    update_shop(rig, home, 3)
    until(lambda: customer.stored[-1][1] == 3, "the update serves")
    cut_power(rig, home)
    rig.wait(spare, "crm status | grep 'the data have last run with the image'")
    assert not list_running(rig, spare)
    rig.run(spare, "systemctl start vigil-images-shop")
    bring_back(rig, home)
    rig.run(spare, "crm resource cleanup shop")
    await_copy(rig, customer.find_server())


def give_back(rig: Rig, customer: Customer) -> None:
    settle(rig, home := customer.find_server())
    assert f"The project shop runs on {home}, with its restart policies." in rig.run(home, "crm --force unprotect shop")
    assert customer.find_server() == home
    policies = rig.run(home, f"docker inspect -f '{{{{.HostConfig.RestartPolicy.Name}}}}' {' '.join(CONTAINERS)}")
    assert policies.split() == ["unless-stopped", "always", "on-failure"]
    assert (
        rig.each("find /etc/systemd/system /var/lib/vigil-compose -name '*shop*'; mount | grep drbd || :") == [""] * 2
    )
    customer.address = f"10.77.0.{home[1]}"
    cut_power(rig, home)  # A late fencing would switch the machine off again.
    rig.boot(home)
    assert customer.find_server() == home


STORY = (
    *(take_over, drill, survive_power_cut, misuse_spare, survive_power_cut, add_volume),
    *(update, survive_power_cut, refuse_older_image, give_back),
)
SHORT_STORY = (
    take_over_in_console,
    update,
    remove_service,
    survive_power_cut,
    misuse_spare,
    survive_power_cut,
    give_back,
)


@pytest.mark.parametrize(
    ("store", "story"), [((), STORY), ((with_containerd_store,), SHORT_STORY)], ids=["overlay2", "containerd"]
)
def test_a_project_keeps_its_data_and_images_from_the_takeover_to_its_return(store: tuple, story: tuple) -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    stages = (with_docker, booted, with_newer_docker, *store, with_shop, clustered)
    with machines(*stages, user_mode=True) as rig, shopping(rig) as customer:
        for step in story:
            step(rig, customer)
