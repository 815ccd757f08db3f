"""`crm backup` on a whole site, under writing clients. The tests share one site, and the last one destroys it."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator

import backup_site
import compose_shop
import pytest
from backup_site import LOGIN, PASSWORD, REDIS, SECRET_KEY, STORES, Clients, ask_database, find_node, read_backup
from rig import Rig, until
from rig_faults import cut_power, other
from rig_stages import KEPT, MARKS, home, settle, user_mode_files

pytestmark = [pytest.mark.extended, pytest.mark.timeout(7200), *MARKS]

ROUNDS = 4
"""Each has a backup of five services."""
_SECRETS = f"-e {PASSWORD[:-1]}[{PASSWORD[-1]}] -e {SECRET_KEY[:-1]}[{SECRET_KEY[-1]}]"
"""The patterns do not match themselves."""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Clients]:
    if not (backup_site.IN_LAB or user_mode_files()):
        pytest.skip("needs User-mode Linux")
    rig = backup_site.make_rig(tmp_path_factory.mktemp("site") if backup_site.IN_LAB and not KEPT else home())
    with contextlib.ExitStack() as stack:
        if not os.environ.get("VIGIL_BACKUP_KEPT"):
            stack.callback(backup_site.end, rig)
            backup_site.build(rig)
        clients = Clients(rig)
        clients.stored = {name: max(read_live(rig, name), default=0) for name in STORES}
        yield clients


def back_up(rig: Rig, name: str, node: str = "n1") -> str:
    return json.loads(rig.run(node, f"crm backup now {name} --json"))["done"][0].split()[2].rstrip(",")


def read_live(rig: Rig, name: str) -> set[int]:
    if name in ("pg", "maria"):
        return set(ask_database(rig, name, "select n from numbers"))
    files = "/srv/shop/uploads/keys" if name == "shop" else f"/srv/{name}/pages/*"
    return set(map(int, rig.attempt(find_node(rig, f"{name}-ip"), f"cat {files}").stdout.split()))


def test_each_backup_has_a_state_that_the_clients_could_have_seen(site: Clients) -> None:
    made = []
    with site.writing(*STORES):
        for name in [*STORES] * ROUNDS:
            least = site.stored[name]
            made.append((name, back_up(site.rig, name), least, site.stored[name] + 1))
    for name, backup, least, most in made:
        first, *others = read_backup(site.rig, "n2", name, backup)
        assert least <= len(first) <= most and first == set(range(1, len(first) + 1)), (name, backup, first)
        assert all(each in (first, first - {len(first)}) for each in others), (name, backup, first, others)


def test_one_command_takes_a_mistake_back_and_another_undoes_that(site: Clients) -> None:
    rig = site.rig
    with site.writing(*STORES):
        pass
    rig.run("n1", f"crm backup now {' '.join(STORES)}")
    before = {name: read_live(rig, name) for name in STORES}
    for name in ("pg", "maria"):
        ask_database(rig, name, "drop table numbers")
        ask_database(rig, name, "create table numbers (n integer primary key)")
    for name, path in (("notes", "/srv/notes/pages"), ("wiki", "/srv/wiki/pages"), ("shop", "/srv/shop/uploads/keys")):
        rig.run(find_node(rig, f"{name}-ip"), f"rm -r {path}")
    rig.run(find_node(rig, "cache-ip"), f"{REDIS} flushall")
    for name in STORES:
        assert before[name] and not read_live(rig, name)
        rig.run("n2", f"crm --force backup restore {name}")
        assert read_live(rig, name) == before[name]
        assert name != "wiki" or len(set(rig.each("cat /srv/wiki/pages/* | md5sum"))) == 1
        rig.run("n1", f"crm --force backup restore {name} --undo")
        assert not read_live(rig, name)
        assert name != "wiki" or rig.each("ls /srv/wiki/pages") == [""] * 2
    rig.run("n2", "crm --force backup restore cache")
    assert rig.each(f"{REDIS} get greeting") == ["hello\n"] * 2
    assert len(set(rig.each("su postgres -c 'psql -Atc \"select count(*) from numbers\" app'"))) == 1
    assert len(set(rig.each("mariadb -Ne 'select count(*) from app.numbers'"))) == 1


def bring_back(rig: Rig, node: str) -> None:
    rig.boot(node)
    rig.wait(node, f"crm status | grep 'Online:.*{node}'")
    settle(rig, other(node))


def cut_during(rig: Rig, node: str, line: str, process: str) -> None:
    """Type a command on a node, and cut its power as soon as a process runs there. That process is held first."""
    watch = f"until pkill -STOP -f '{process}'; do read -t 0.02 <> <(:); done; :"
    with contextlib.ExitStack() as stack:
        watcher, command = (
            stack.enter_context(subprocess.Popen(rig.ssh(node, each), stdin=subprocess.DEVNULL))
            for each in (watch, line)
        )
        stack.callback(watcher.kill)
        stack.callback(command.kill)
        until(lambda: watcher.poll() == 0 or command.poll() is not None, process, every_s=0.05)
        assert watcher.poll() == 0, f"{line} has ended before {process}"
        cut_power(rig, node)


def test_a_power_cut_during_a_backup_loses_no_earlier_one(site: Clients) -> None:
    rig, node = site.rig, find_node(site.rig, "notes-ip")
    backup = back_up(rig, "notes")
    saved = read_backup(rig, node, "notes", backup)
    cut_during(rig, node, "crm backup now notes", "^restic backup .*part=backup")
    settle(rig, other(node))
    assert read_backup(rig, other(node), "notes", backup) == saved
    assert read_backup(rig, other(node), "notes", back_up(rig, "notes", other(node))) == saved
    bring_back(rig, node)


@pytest.mark.parametrize("name", ["wiki", "notes", "pg"])
def test_the_other_node_finishes_a_restore_that_a_power_cut_has_interrupted(site: Clients, name: str) -> None:
    rig = site.rig
    until(lambda: "replica-" not in rig.attempt("n1", "crm cluster health --json").stdout, "both copies are whole")
    backup, before = back_up(rig, name), read_live(rig, name)
    with site.writing(name):
        later = read_live(rig, name)
    node = find_node(rig, f"{name}-ip")
    cut_during(rig, node, f"crm --force backup restore {name} --id {backup}", "^rsync .*vigil-work")
    rig.wait(other(node), "! cibadmin -Q -o crm_config | grep -q backup-restoring")
    settle(rig, other(node))
    assert read_live(rig, name) == before != later
    rig.run(other(node), f"crm --force backup restore {name} --undo")
    assert read_live(rig, name) >= later
    bring_back(rig, node)


def test_no_secret_is_in_a_process_list_a_log_or_the_configuration(site: Clients) -> None:
    node = find_node(site.rig, "notes-ip")
    listing = (
        "crm backup now notes @cluster > /dev/null & while kill -0 $! 2> /dev/null; do ps -eww -o args; sleep 0.1; done"
    )
    logs = "journalctl -o cat; cibadmin -Q; crm events; grep -rah '' /var/log/mysql /var/log/postgresql"
    site.rig.run(node, f"({listing}; {logs}) > /run/seen; grep -q '^restic ' /run/seen")
    assert site.rig.attempt(node, f"set -f; grep -a {_SECRETS} /run/seen").stdout == ""


def test_one_command_brings_all_services_back_on_a_bare_machine(site: Clients) -> None:
    rig = site.rig
    with site.writing(*STORES):
        pass
    rig.run("n1", "crm backup now")
    before = {name: read_live(rig, name) for name in STORES}
    for node in ("n1", "n2"):
        rig.off(node)
    new = backup_site.bare_machine(rig)
    rebuild = f"crm backup rebuild {LOGIN} --address 10.77.0.{new[1]}"
    assert "cannot fence n1 and n2" in rig.attempt(new, rebuild).stderr
    said = rig.run(new, f"{rebuild} --accept multiple-active")
    assert "notes: the data are of" in said
    assert {name: read_live(rig, name) for name in STORES} == before
    assert compose_shop.list_running(rig, new) == ["shop-web-1"]
    assert rig.run(new, f"{REDIS} -h {backup_site.FAR} get greeting") == "hello\n"
    rig.wait(new, f"grep -x 10.77.0.{new[1]} /run/wiki-name")
    with site.writing(*STORES):
        rig.run(new, "crm backup now")
    assert len(json.loads(rig.run(new, "crm backup list --json"))["sites"]) == 2
