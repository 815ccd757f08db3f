"""`crm ra test` touches nothing that it has not started, and passes nothing that it has not tried."""

import json

import pytest
from lxml import etree
from planted_agents import on_own_machine, plant
from test_agent_tester import agent, crm

from agents.types import AgentId
from crm.admin.verbs.same_service import resources_like

pytestmark = pytest.mark.long
isolated = pytest.mark.needs("namespaces")
CIB = """<cib><configuration><nodes/><resources>
<template id="t" class="ocf" provider="own" type="shop"/><clone id="c"><primitive id="shop" template="t">
  <instance_attributes id="a"><nvpair id="a1" name="data" value="/srv"/></instance_attributes></primitive></clone>
<primitive id="vip" class="ocf" provider="vigil" type="IPaddr">
  <instance_attributes id="b"><nvpair id="b1" name="ip" value="192.0.2.1"/></instance_attributes></primitive>
<primitive id="web" class="systemd" type="nginx.service"/>
</resources></configuration></cib>"""


@pytest.mark.parametrize(
    ("name", "parameters", "expected"),
    [
        ("ocf:heartbeat:IPaddr2", {"ip": "192.0.2.1", "nic": "eth0"}, ["vip"]),
        ("ocf:vigil:IPaddr", {"ip": "192.0.2.2"}, []),
        ("ocf:draft:shop", {"data": "/other"}, ["shop"]),
        ("ocf:own:shop_copy", {"data": "/srv"}, ["shop"]),
        ("ocf:heartbeat:nginx", {}, ["web"]),
        ("ocf:own:other", {}, []),
    ],
)
def test_the_resources_of_the_cluster_are_recognized(name, parameters, expected):
    assert resources_like(etree.fromstring(CIB), AgentId.parse(name), parameters) == expected


def test_a_node_whose_daemon_is_down_refuses(tmp_path, monkeypatch):
    (tmp_path / "resolved.json").write_text("{}")
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    ran = crm(tmp_path, "test", agent(tmp_path))
    assert ran.returncode != 0 and "cannot be asked" in ran.stderr


@pytest.mark.parametrize(
    ("monitor", "options"),
    [("test -e $S || exit 7", ["--force"]), ("exit 8", ["--sequence", "stop"]), ("exit 1", []), ("exit 5", [])],
)
def test_a_service_that_may_run_is_left_alone(tmp_path, monkeypatch, monitor, options):
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    (tmp_path / "it.state").touch()
    touch = f"touch {tmp_path}/touched"
    ran = crm(tmp_path, "test", *options, agent(tmp_path, monitor=monitor, start=touch, stop=touch))
    assert ran.returncode == 1 and "has not passed" in ran.stdout
    assert not (tmp_path / "touched").exists()


@isolated
@pytest.mark.parametrize("words", ["Folders paths=/run/shop", "Template source=/etc/hosts target=/run/hosts"])
def test_an_agent_that_needs_a_cluster_is_not_called_broken(tmp_path, words):
    said = on_own_machine(tmp_path, f"$CRM ra test ocf:vigil:{words}; exit")
    assert "needs a running cluster" in said and "broken" not in said


def test_an_agent_that_cannot_start_passes_in_no_report(tmp_path):
    it = agent(tmp_path, start="echo ocf-exit-reason:no program >&2; exit 5")
    ran = crm(tmp_path, "test", "--json", "--junit", "report.xml", it)
    assert ran.returncode == 1 and json.loads(ran.stdout)["ok"] is False
    assert 'failures="1"' in (tmp_path / "report.xml").read_text()


@isolated
@pytest.mark.parametrize(
    ("user", "expected"),
    [
        ("", "2 rules hold"),
        ("unshare --map-user=1000 --map-group=1000", "2 rules hold"),
        ("setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin", "cannot be isolated"),
    ],
)
def test_a_stop_that_kills_by_name_reaches_no_other_process(tmp_path, user, expected):
    plant(tmp_path, end="pkill -9 -x shopd; gone")
    script = f"./shopd 600 & {user} $CRM ra test --sequence 'start stop' own/shop; grep State /proc/$!/status"
    said = on_own_machine(tmp_path, script)
    assert expected in said and "sleeping" in said


@isolated
def test_a_parameter_that_the_test_leaves_out_costs_no_file(tmp_path):
    (tmp_path / "data/cache").mkdir(parents=True)
    (tmp_path / "data/precious").touch()
    agent(tmp_path, stop=f"rm -f $S {tmp_path}/data/$OCF_RESKEY_folder/*")
    path, described = tmp_path / "own/it", '<parameters><parameter name="folder" required="1"/></parameters><actions>'
    path.write_text(path.read_text().replace("<actions>", described))
    assert "writes outside HA_RSCTMP" in on_own_machine(tmp_path, "$CRM ra test own/it folder=cache; exit")
    assert (tmp_path / "data/precious").exists()


@isolated
def test_files_that_the_agent_leaves_mounted_in_its_folder_are_kept(tmp_path):
    agent(tmp_path, start=f'mkdir "$S mount" && mount --bind {tmp_path}/own "$S mount"')
    assert "1 rules hold" in on_own_machine(tmp_path, "TMPDIR=/run $CRM ra test --sequence start own/it; exit")
    assert (tmp_path / "own/it").exists()


@isolated
def test_the_service_is_stopped_after_the_command_was_killed(tmp_path):
    agent(tmp_path, start="echo > /run/started; sleep 600", stop="echo stopped > /run/stopped")
    script = """mkfifo /run/started /run/stopped; TMPDIR=/run $CRM ra test --sequence start own/it &
        timeout 60 cat /run/started; kill -9 $!; timeout 60 cat /run/stopped"""
    assert on_own_machine(tmp_path, script).split() == ["stopped"]
