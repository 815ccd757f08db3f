"""A guest in a lab: a machine that a resource switches on and off, and that runs cluster services while it is on."""

from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import UNHURRIED, LabCluster

import fencing

pytestmark = pytest.mark.needs("namespaces")
MakeLab = Callable[..., LabCluster]
MACHINE = """#!/bin/sh
# A virtual machine, as far as a cluster can tell: the power switch of the lab turns it on and off.
# The mark names its host. It outlives a crash of that host, so the next start removes it.
switch() {{
    printf 'action=%s\\nplug=r1\\nip={ip}\\nipport={port}\\n' "$1" | {agent} >/dev/null 2>&1
}}
case "$1" in
meta-data) echo '<resource-agent name="Machine"><version>1.1</version><actions><action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>' ;;
start) rm -f {mark}.* && switch on && touch {mark}.$OCF_RESKEY_CRM_meta_on_node ;;
stop) test ! -e {mark}.$OCF_RESKEY_CRM_meta_on_node || {{ switch off && rm -f {mark}.*; }} ;;
monitor) test -e {mark}.$OCF_RESKEY_CRM_meta_on_node && switch status || exit 7 ;;
*) exit 3 ;;
esac
"""
CONFIGURATION = """
property stonith-enabled=true stonith-action=reboot
primitive power stonith:fence_vigil_lab params ip={power} ipport={port} pcmk_host_list="n1 n2" op monitor interval=60s
primitive vm ocf:own:Machine op monitor interval=2s meta remote-node=r1 remote-addr={address}
primitive web ocf:vigil:WebServer params port=80 op monitor interval=2s
location web-there web 1000: r1
"""


@pytest.mark.workload("guests")
def test_a_guest_runs_services_while_its_resource_runs(make_lab: MakeLab, tmp_path: Path) -> None:
    agent = tmp_path / "agents" / "own" / "Machine"
    agent.parent.mkdir(parents=True)
    room = make_lab(timers=UNHURRIED, remotes=1, agents=[agent.parents[1]])
    lab = room.lab
    switch = Path(fencing.__file__).parent / "plugins" / "fence_vigil_lab"
    agent.write_text(
        MACHINE.format(ip=lab.power_address, port=lab.power_port(), agent=switch, mark=tmp_path / "machine")
    )
    agent.chmod(0o755)
    room.ask("crash", node="r1")
    address = lab.address("r1")
    room.configure(CONFIGURATION.format(power=lab.power_address, port=lab.power_port(), address=address))
    room.wait(lambda: room.place("web") == "r1", "web does not run on the guest")
    room.wait_idle("n1")
    assert "GuestOnline: [ r1 ]" in room.crm("n1", "status").stdout
    assert room.crm("n1", "node", "standby", "r1").returncode == 0
    room.wait(lambda: room.place("web") in lab.nodes, "web stays on a guest in standby")
    room.crm("n1", "node", "online", "r1")
    room.wait(lambda: room.place("web") == "r1", "web does not return to the guest after standby")

    # The guest and its services move with its resource.
    host = room.place("vm")
    other = room.other(host)
    room.crm("n1", "resource", "move", "vm", other)
    room.wait(lambda: (room.place("vm"), room.place("web")) == (other, "r1"), "the guest does not move")
    room.crm("n1", "resource", "clear", "vm")
    room.wait_idle("n1")

    # The guest fails: its resource is restarted, and no member is fenced.
    before = room.pids_of("r1")["web"]
    room.ask("crash", node="r1")
    room.wait(lambda: room.pids_of("r1").get("web", before) != before, "the guest's service is not recovered")
    room.wait(lambda: room.place("web") == "r1", "the guest's service is not known to run")
    room.wait_idle("n1")
    assert not set(room.fenced_since(0.0)) & set(lab.nodes)

    # The host fails, and the guest fails with it.
    host = room.place("vm")
    other = room.other(host)
    room.ask("crash", node="r1")
    room.ask("crash", node=host)
    room.wait(lambda: (room.place("vm"), room.place("web")) == (other, "r1"), "the guest does not follow its host")
    room.wait_formed()
    room.wait_idle(other)

    # The guest is off while its resource is stopped.
    room.crm(other, "resource", "stop", "vm")
    room.wait(lambda: room.place("web") in lab.nodes, "web does not leave a guest that is stopped")
    room.wait_idle(other)
    assert not room.pids_of("r1")
