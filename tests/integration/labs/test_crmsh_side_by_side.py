"""Commands of crmsh have the same effect in `crm` as in Debian's crmsh.

One crmsh runs a whole session and saves the configuration after each command. `crm` runs each command on the
configuration from before it. The comparison ignores generated ids, the order of values and constraints, and empty
elements.
"""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest
from lxml import etree

from crm.shell.main import start

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs("/usr/sbin/crm", "ocf:pacemaker:Dummy", "ocf:heartbeat:IPaddr2"),
]

CRMSH: Final = Path("/usr/sbin/crm")
SESSIONS: Final = {
    "resources": """
        configure primitive web ocf:pacemaker:Dummy
        configure primitive db Dummy params state=/run/db fake="two words" op monitor interval=10s timeout=20s meta target-role=Started
        configure primitive st ocf:pacemaker:Stateful op monitor role=Master interval=11s op monitor role=Slave interval=12s
        configure primitive disk ocf:heartbeat:Filesystem params device=/dev/vg/data directory=/srv fstype=ext4 op stop timeout=60s
        configure primitive addr IPaddr2 params ip=10.0.0.9 cidr_netmask=24 utilization units=2
        configure group service disk addr meta resource-stickiness=100
        configure clone all-web web meta interleave=true clone-max=2
        configure ms replicated st meta master-max=1 notify=true
        configure rsc_template small ocf:pacemaker:Dummy op monitor interval=30s
        configure primitive from-small @small params state=/run/small
        configure modgroup service add db
        configure modgroup service remove db
        configure modgroup service add db before addr
        configure rename service all-services
        configure delete from-small
        configure delete small
    """,
    "constraints": """
        configure primitive a Dummy
        configure primitive b Dummy
        configure primitive c Dummy
        configure primitive d Dummy
        configure location a-here a 200: node1
        configure location b-never b -inf: node1
        configure location c-rule c rule 50: #uname eq node1 and pingd gt 100
        configure location d-rule d rule -inf: not_defined pingd or pingd lte 0
        configure location several { a b } 10: node1
        configure colocation b-with-a inf: b a
        configure colocation apart -100: c d
        configure colocation chain inf: ( a b ) c
        configure order a-first Mandatory: a b
        configure order start-stop Optional: a:start c:stop symmetrical=false
        configure order one-by-one Serialize: a b c
        configure order sets Mandatory: a [ b c ] d
        configure rsc_ticket site-a ticketA: a loss-policy=stop
        configure delete chain sets
        configure delete a-first b-with-a
        configure group g a b
        configure delete g
    """,
    "options": """
        configure property stonith-enabled=false
        configure property no-quorum-policy=freeze cluster-recheck-interval=5min
        configure rsc_defaults resource-stickiness=10
        configure rsc_defaults migration-threshold=3 failure-timeout=1h
        configure op_defaults timeout=40s
        configure property stonith-enabled=true
        configure primitive f1 stonith:null params hostlist=node1
        configure fencing_topology f1
        configure node node1 attributes rack=7
        configure role watcher read xpath:/cib
        configure acl_target alice watcher
        configure tag front f1
        configure alert told /usr/local/bin/tell to admin@example.org
    """,
    "paths": """
        configure primitive web ocf:pacemaker:Dummy params state=/run/web op monitor interval=10s timeout=20s op start timeout=30s interval=0
        configure set web.state /run/other
        configure set web.monitor.timeout 33s
        configure set web.monitor.10s.timeout 34s
        configure set web.monitor.10s.interval 15s
        configure set web.monitor.10s.timeout 35s
        configure set web.start.0.timeout 36s
        configure set web.monitor.on-fail block
        configure set web.op.monitor.interval 9s
    """,
    "forms": """
        configure primitive a Dummy operations $id=a-ops op monitor interval=10s OCF_CHECK_LEVEL=10
        configure primitive b Dummy params rule #uname eq node1 state=/x params state=/y
        configure primitive c Dummy
        configure location hours a rule 10: date spec hours=9-16 weekdays=1-5
        configure location pinged a rule pingd: defined pingd
        configure colocation rack 10: a b node-attribute=rack
        configure order mixed Mandatory: [ a b ] ( c ) symmetrical=false
        configure role writer write meta:a read status deny ref:b
        configure rsc_defaults $id=there rule #uname eq node1 resource-stickiness=3
        configure tag both: a b
    """,
    "resource": """
        resource stop p0
        resource start p0
        resource stop c1
        resource start c1
        resource manage p0
        resource unmanage p0
        resource manage p0
        resource maintenance p2 on
        resource maintenance p2 off
        resource meta p0 set priority 10
        resource meta p0 delete priority
        resource param p0 set fake 5
        resource param p0 delete fake
        resource utilization p2 set cpu 4
        resource utilization p2 delete cpu
        resource promote ms1
        resource demote ms1
    """,
    "node": """
        node standby node1
        node online node1
        node maintenance node1
        node ready node1
        node attribute node1 set rack 7
        node attribute node1 delete rack
        node utilization node1 set memory 2048
        node utilization node1 delete memory
    """,
}
"""The commands of each session, typed at the top level in this order."""

_PRIMITIVE = '<primitive id="{}" class="ocf" provider="pacemaker" type="Dummy"/>'
_RESOURCES = (
    '<primitive id="st" class="stonith" type="null"><instance_attributes id="st-i">'
    '<nvpair id="st-i-h" name="hostlist" value="node1"/></instance_attributes></primitive>'
    + "".join(_PRIMITIVE.format(name) for name in ("p0", "p2", "p3"))
    + f'<clone id="c1">{_PRIMITIVE.format("p1")}</clone>'
    + '<clone id="ms1"><meta_attributes id="ms1-m"><nvpair id="ms1-m-p" name="promotable" value="true"/></meta_attributes>'
    '<primitive id="s1" class="ocf" provider="pacemaker" type="Stateful"/></clone>'
)
_CIB = (
    '<cib crm_feature_set="3.15.0" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>'
    '<nodes><node id="1" uname="node1"/></nodes><resources>{}</resources><constraints/></configuration><status/></cib>'
)
_NAMED = {
    *("primitive", "group", "clone", "master", "bundle", "template", "node", "tag", "obj_ref", "alert"),
    *("rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket", "acl_role", "acl_target", "role"),
}
"""Elements whose id people choose."""
_SHELLS = {
    *("meta_attributes", "instance_attributes", "utilization", "operations", "constraints", "tags", "acls", "alerts"),
    *("rsc_defaults", "op_defaults", "fencing-topology", "cluster_property_set", "crm_config"),
}
"""Elements that mean nothing when they are empty."""
_UNORDERED = _SHELLS | {"bundle", "clone", "configuration", "nodes", "resources"}
_SAME_WORD = {"Master": "Promoted", "Slave": "Unpromoted", "0s": "0"}

DIFFERENT: Final = {
    "configure ms ": "crmsh writes the element master, which today's schema has not",
    "resource promote ms1": "crmsh adds a second set of meta-attributes for it",
    "node standby node1": "crmsh refuses, since no machine of this name answers a ping",
    "node maintenance node1": "crmsh forgets which resources were in maintenance before",
}
"""Prefixes of the commands that have another effect, each with the reason."""

Shape = tuple[str, tuple[tuple[str, str], ...], tuple["Shape", ...]]


@dataclass(frozen=True, slots=True)
class Step:
    """A command, with the files of the configuration before it and after it."""

    words: str
    before: Path
    after: Path


def in_crmsh(commands: list[str], folder: Path) -> list[Step]:
    """Run the commands in one crmsh process."""
    cib = folder / "cib.xml"
    cib.write_text(_CIB.format("" if commands[0].startswith("configure") else _RESOURCES))
    before = folder / "start.xml"
    lines = ["configure", f"save xml {before}"]
    steps = []
    for number, words in enumerate(commands):
        after = folder / f"{number}.xml"
        level, _, command = words.partition(" ")
        lines += [command] if level == "configure" else ["up", words, "configure"]
        lines.append(f"save xml {after}")
        steps.append(Step(words, before, after))
        before = after
    plain = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(folder), "TERM": "dumb", "LC_ALL": "C.UTF-8"}
    ran = subprocess.run(
        [CRMSH, "-F"],
        input="\n".join(lines) + "\n",
        env=plain | {"CIB_file": str(cib)},
        text=True,
        capture_output=True,
        check=False,
    )
    (folder / "said").write_text(ran.stdout + ran.stderr)
    return steps


def shape(file: Path) -> Shape:
    """Return a saved configuration in a form that can be compared."""
    root = etree.parse(os.fspath(file)).getroot()
    return _shape(root if root.tag == "configuration" else root.find("configuration"))


def _shape(element: etree._Element) -> Shape:
    tag = str(element.tag)
    values = {
        name: _SAME_WORD.get(value, value) for name, value in element.attrib.items() if name != "id" or tag in _NAMED
    }
    inner = [_shape(child) for child in element if isinstance(child.tag, str)]
    if tag == "rule" and values.get("boolean-op") == "and":
        del values["boolean-op"]
    if tag == "master":
        tag = "clone"
        inner.append(("meta_attributes", (), (("nvpair", (("name", "promotable"), ("value", "true")), ()),)))
    kept = [child for child in inner if child[1] or child[2] or child[0] not in _SHELLS]
    if tag in _UNORDERED:
        kept.sort()
    return tag, tuple(sorted(values.items())), tuple(kept)


@pytest.mark.parametrize("session", SESSIONS)
def test_a_command_has_the_same_effect_as_in_crmsh(
    session: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    mine, script = tmp_path / "mine.xml", tmp_path / "script"
    monkeypatch.setenv("CIB_file", str(mine))
    monkeypatch.setenv("HOME", str(tmp_path))
    wrong = []
    for step in in_crmsh([line.strip() for line in SESSIONS[session].strip().splitlines()], tmp_path):
        mine.write_bytes(step.before.read_bytes())
        script.write_text(f"{step.words}\n")
        start(["-F", "-f", str(script)])
        if shape(mine) != shape(step.after) and not step.words.startswith(tuple(DIFFERENT)):
            wrong.append(step.words)
    assert wrong == []
