"""Debian's crmsh and pcs, unmodified, drive a node.

On the node's own disk, Vigil provides Pacemaker's commands, as on a machine without Pacemaker. One crmsh process runs
many commands; pcs is started for each command.
"""

import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster

from crm.api.client import Client
from crm.cib import xml
from crm.daemon.base.commands import COMMANDS
from crm.shell.lab import cluster

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "/usr/sbin/crm", "pcs", "ocf:pacemaker:Dummy"),
]
MakeLab = Callable[..., LabCluster]
BIN = Path(sys.executable).parent
PREPARE = f"""
for name in {" ".join((*COMMANDS, "corosync-cmapctl", "corosync-quorumtool"))}; do ln -sf {BIN}/$name /usr/sbin/$name; done
[ -L /run/vigil ] || {{ rmdir /run/vigil 2>/dev/null; ln -s "$VIGIL_RUN_DIR" /run/vigil; }}
"""
PLAIN = "env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root TERM=dumb LC_ALL=C.UTF-8"
"""The environment of a login on that node, without the variables of the tests."""

CRMSH = """
configure
primitive power stonith:fence_vigil_lab params ip={address} ipport={port} pcmk_host_list="n1 n2" op monitor interval=60s
primitive a ocf:pacemaker:Dummy params fake="a b" op monitor interval=10s
primitive b ocf:pacemaker:Dummy op monitor interval=10s
primitive c ocf:pacemaker:Dummy
primitive s ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted
group g b c
clone cs s meta promotable=true
location l a 100: n1
colocation with inf: a g
order after Mandatory: g a
fencing_topology n1: power n2: power
rsc_defaults resource-stickiness=5
op_defaults timeout=40s
property batch-limit=10
tag both a g
role reader read xpath:"//nodes"
acl_target visitor reader
alert told /bin/true to somebody
rename a aa
rename aa a
commit
modgroup g remove c
modgroup g add c before b
filter "sed 's/interval=11s/interval=12s/'" s
set a.fake d
commit
up
resource
move a n2
clear a
meta a set priority 3
utilization a set cpu 2
up
node
attribute n1 set rack 7
standby n2
online n2
"""
PCS = """
resource create p ocf:pacemaker:Dummy op monitor interval=10s --wait=60
resource update p fake=2
resource meta p priority=4
resource move p --wait=60
resource disable p --wait=60
resource enable p --wait=60
constraint location p rule score=5 #uname eq n1
constraint location p prefers n1=7
resource create q ocf:pacemaker:Dummy --group h
resource defaults update migration-threshold=3
constraint colocation set p q sequential=false setoptions score=5
stonith level add 3 n1 power
tag create t q
node standby n2
quorum status
quorum expected-votes 2
status nodes corosync
status
"""


def on_node(made: LabCluster, words: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return cluster.run(made.lab, "n1", shlex.split(words), input=text, text=True, capture_output=True)


def configuration(made: LabCluster) -> str:
    client: Client
    with cluster.api(made.lab, "n1") as client:
        return str(client.call("cib.query", scope="configuration")["xml"])


def test_crmsh_and_pcs_drive_a_node(make_lab: MakeLab) -> None:
    made = make_lab()
    prepared = on_node(made, f"sh -c {shlex.quote(PREPARE)}")
    assert prepared.returncode == 0, prepared.stderr

    typed = CRMSH.format(address=made.lab.power_address, port=made.lab.power_port())
    ran = on_node(made, f"{PLAIN} /usr/sbin/crm", typed)
    said = ran.stdout + ran.stderr
    assert ran.returncode == 0 and "ERROR" not in said and "Traceback" not in said, said
    root = xml.parse_fragment(configuration(made))
    for tag, identity in (
        ("group", "g"),
        ("clone", "cs"),
        ("rsc_location", "l"),
        ("rsc_colocation", "with"),
        ("rsc_order", "after"),
        ("tag", "both"),
        ("acl_role", "reader"),
        ("alert", "told"),
    ):
        assert root.find(f".//{tag}[@id='{identity}']") is not None, f"crmsh made no {tag} {identity}: {said}"
    assert root.find(".//nvpair[@name='priority'][@value='3']") is not None
    assert root.find(".//nvpair[@name='rack'][@value='7']") is not None
    assert len(root.findall(".//fencing-level")) == 2
    assert root.xpath("//primitive[@id='a']//nvpair[@name='fake']/@value") == ["d"]
    assert root.xpath("//group/primitive/@id") == ["c", "b"]
    assert root.find(".//op[@interval='12s']") is not None
    assert root.find(".//utilization/nvpair[@name='cpu']") is not None

    listed = on_node(made, f"sh -c '{BIN}/crm node list --for-pcs > /etc/corosync/corosync.conf'")
    assert listed.returncode == 0, listed.stderr
    assert '"name": "n1"' in on_node(made, f"{PLAIN} /usr/sbin/pcs cluster config --output-format=json").stdout
    wrong = []
    for line in PCS.strip().splitlines():
        ran = on_node(made, f"{PLAIN} /usr/sbin/pcs {line.replace('#', chr(92) + '#')}")
        if ran.returncode:
            wrong.append(f"pcs {line}: {ran.returncode} {ran.stdout}{ran.stderr}")
    assert wrong == []
    assert "p\t(ocf:pacemaker:Dummy):\t Started" in ran.stdout
    root = xml.parse_fragment(configuration(made))
    found = root.find(".//primitive[@id='p']")
    assert found is not None
    assert len(root.findall(".//fencing-level")) == 3
    assert root.find(".//rsc_colocation/resource_set[@sequential='false']") is not None
    values = {pair.get("name"): pair.get("value") for pair in found.iter("nvpair")}
    assert (values["fake"], values["priority"], values.get("target-role")) == ("2", "4", None)
    assert [each.get("id") for each in root.iter("rsc_location") if str(each.get("id")).startswith("cli-")] == []
