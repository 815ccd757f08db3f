"""Types docs/recipes/site.md on two empty machines. Only the names and addresses are the lab's."""

import dataclasses
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from conftest import make_labs
from data_faults import services
from data_faults.clients import enter_network
from data_faults.services import sh
from data_faults.year import building, outside
from fence_endpoints import HERE, SYSTEM_PYTHON, Plugs, process

from crm.shell.lab.layout import SUBNET, SWITCH_ADDRESS, Lab

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(1200),
    pytest.mark.needs("root", "namespaces", "systemd", "podman", "busybox", "sshd", "rsync", "/usr/lib/postgresql"),
]
PAGE = Path(__file__).resolve().parents[3] / "docs/recipes/site.md"
PLUGS = {"n1": f"{SUBNET}.211", "n2": f"{SUBNET}.212"}
LIMIT_S = 180


def commands(room):
    text = PAGE.read_text("utf-8").replace("https://ntfy.example.org/site", f"{outside.CHAT} --format json")
    text = text.replace("alpha", "n1").replace("beta", "n2")
    own = {"1": room.address("n1"), "2": room.address("n2"), "11": PLUGS["n1"], "12": PLUGS["n2"]}
    text = re.sub(r"10\.0\.0\.(\d+)", lambda found: own.get(found[1], f"{SUBNET}.{found[1]}"), text)
    return re.findall(r"^    (\S.*)$", text, re.MULTILINE)


@contextmanager
def plugs_in(room, folder):
    plugs = Plugs(folder / "plugs", *PLUGS)
    with ThreadPoolExecutor(1, initializer=enter_network, initargs=(room,)) as inside, ExitStack() as stack:
        shown = inside.submit(subprocess.check_output, ["ip", "-o", "address", "show", "to", SWITCH_ADDRESS], text=True)
        bridge = shown.result().split()[1]
        for node, address in PLUGS.items():
            inside.submit(subprocess.check_call, ["ip", "address", "add", address, "dev", bridge]).result()
            plug = [SYSTEM_PYTHON, str(HERE / "plug.py"), "tasmota", "80", str(plugs.folder / node), address]
            inside.submit(stack.enter_context, process(plug, folder / f"{node}.log", "ready")).result()
        yield


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with make_labs() as make:
        lab = make(nodes=2, power_on=False, systemd=True, forgetting_disks=True)
        room = lab.lab = building.Servers(*(getattr(lab.lab, each.name) for each in dataclasses.fields(Lab)))
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", room.shared / "key"], check=True)
        (room.shared / "release").write_text("1\n")
        for node in room.nodes:
            building.install(lab, node, building.SITES["site-postgresql"])
        init, invite, join, fencing, database, *rest = commands(room)
        assert len(rest) <= 4 and "configure" not in " ".join(commands(room))
        assert (invite, join) == ("crm cluster invite n2", "crm cluster join --token TOKEN")
        with plugs_in(room, tmp_path_factory.mktemp("site")), outside.chat(room) as messages:
            sh(lab, "n1", f"{init} --deadtime-ms 15000")
            building.join(lab, "n2")
            sh(lab, "n1", f"{fencing} --no-test\n{database}")  # test_packages.py has the plugs' test.
            sh(lab, lab.place("db-ip"), services.POSTGRESQL_TABLE)
            sh(lab, "n1", "\n".join(rest))
            yield lab, messages


def page(lab, path):
    return sh(lab, "n1", f"curl -sm 10 'http://{building.ADDRESSES['shop']}:8080/{path}' || true").strip()


def switch_over(lab):
    def done():
        return lab.crm("n1", "resource", "switchover", "db", check=False).returncode == 0

    lab.wait(done, "the copies have not caught up", LIMIT_S)
    lab.wait(lambda: page(lab, "health") == "ok", "the shop does not answer", LIMIT_S)


def test_the_shop_outlives_a_switchover_and_a_stop_of_its_database(site):
    lab, messages = site
    before, told = page(lab, "process"), len(messages)
    assert "waits for a need" in sh(lab, "n1", "crm rehearse || true")
    switch_over(lab)
    sh(lab, "n1", "crm --force --wait resource stop db")
    lab.wait(lambda: "it needs db-copies" in sh(lab, "n1", "crm status || true"), "the check has not failed", LIMIT_S)
    assert "shop needs db-copies, which does not work now" in sh(lab, "n1", "crm why shop")
    sh(lab, "n1", "crm resource start db")
    lab.wait(lambda: "fail-count" not in sh(lab, "n1", "cibadmin -Q"), "the failure is not cleared", LIMIT_S)
    lab.wait(lambda: page(lab, "health") == "ok", "the shop does not answer", LIMIT_S)
    assert page(lab, "process") == before
    assert not [each for each in messages[told:] if each.names("shop")]


def test_beside_its_database_the_shop_takes_its_uploads_along(site):
    lab, _ = site
    assert page(lab, "put?first") == "ok"
    sh(lab, "n1", "crm --force protect shop --beside db")
    old = lab.place("shop-ip")
    switch_over(lab)
    assert lab.place("shop-ip") == lab.place("db-ip") != old
    assert sh(lab, lab.other(old), "cat /srv/shop/first") == "first\n"
    sh(lab, "n1", "crm --force protect shop --needs db")
