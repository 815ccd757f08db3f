"""The stored form of a rolling update, and who may change it."""

import random
from copy import deepcopy

import pytest
from lxml import etree

from crm.admin.verbs import nodes
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import ownership, xml
from crm.cib.records import updates
from crm.cib.records.updates import Step, Update
from crm.health.alerts.selection import picture_of
from crm.health.status.read import read
from crm.health.status.updating import SILENT_S, obstacles
from crm.policy import inject
from crm.shell.cluster.rolling_state import Stored, seal, unseal
from crm.shell.cluster.rolling_steps import Progress, ordered
from crm.shell.session import ShellError
from messaging.wire import keyring

UPDATE = Update(("n1", "n2"), driver="n2")


def cib(resources: str = "", constraints: str = "") -> etree._Element:
    return xml.parse(f"""<cib admin_epoch="0" epoch="1" num_updates="0" have-quorum="1"><configuration><crm_config>
      <cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
      <nodes><node id="1" uname="n1">
        <instance_attributes id="a"><nvpair id="s" name="standby" value="off"/></instance_attributes></node></nodes>
      <resources>{resources}</resources><constraints>{constraints}</constraints></configuration>
      <status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>""")


@pytest.mark.parametrize("seed", range(20))
def test_an_update_is_read_as_written_and_damage_raises_nothing(seed: int) -> None:
    dice, document = random.Random(seed), cib()
    text = "".join(dice.choices("a&=+% \"'<\n\0é", k=30))
    update = Update(("n1", "n2"), ("n1",), dice.choice(list(Step)), seed % 2 == 0, seed, "ab", "n2", "r", 7, text)
    updates.write(document, update)
    assert updates.read(xml.parse(xml.to_bytes(document))) == update
    (pair,) = document.iterfind(f".//nvpair[@name='{updates.NAME}']")
    pair.set("value", "".join(each for each in pair.get("value", "") if dice.random() > 0.03))
    damaged = updates.read(document)
    assert damaged is None or damaged.left


def test_a_copy_that_says_standby_off_does_not_end_the_standby() -> None:
    current = cib()
    copy = deepcopy(current)
    updates.write(current, UPDATE)
    updates.hold(current, nodes.node_in(current, "n1"))
    ownership.carry_over(current, copy)
    assert updates.read(copy) == updates.read(current)
    assert read(copy, None, 0).nodes[0].state == "standby"


def test_only_a_command_that_a_member_has_sealed_is_run() -> None:
    ours, theirs = (keyring.parse(keyring.generate(), "keys") for _ in range(2))
    assert unseal(seal("apt-get upgrade", ours), ours) == "apt-get upgrade"
    for other in (seal("true", theirs), "true", "00"):
        with pytest.raises(ShellError, match="--resume --run COMMAND"):
            unseal(other, ours)


def test_only_one_process_has_the_update() -> None:
    target, progress = DocumentTarget(cib(), check=False), Progress(UPDATE.nodes)
    first, rival = Stored(target, UPDATE, None), Stored(target, UPDATE, None)
    first.keep(progress)
    with pytest.raises(ShellError, match="taken over"):
        rival.keep(progress)
    Stored(target, UPDATE, updates.read(target.load())).keep(progress)
    with pytest.raises(ShellError, match="taken over"):
        first.keep(progress)


def test_an_update_without_heartbeats_has_stopped() -> None:
    document = cib()
    updates.write(document, UPDATE)
    for now, code in ((1001, "update-running"), (1001 + SILENT_S, "update-stopped")):
        status = read(document, StatusAnswer.decode({"update_heartbeats": {"n2": 1000}}), now)
        assert code in {each.code for each in status.verdict.findings}


@pytest.mark.parametrize(
    ("step", "driver", "back", "expected"),
    [
        (Step.REBOOT, "n2", False, True),
        (Step.REBOOT, "n2", True, False),
        (Step.REBOOT, "n1", False, False),
        (Step.RUN, "n2", False, False),
    ],
)
def test_alerts_wait_while_an_update_reboots_its_own_node(step: Step, driver: str, back: bool, expected: bool) -> None:
    document = cib()
    node = etree.SubElement(document.findall(".//nodes")[0], "node", id="2", uname="n2")
    (inject.node_up if back else inject.node_down)(document, "n2")
    updates.write(document, Update(("n1", "n2"), ("n1",), step, driver=driver))
    updates.hold(document, node)
    problems = picture_of(
        document, StatusAnswer.decode({"update_heartbeats": {}, "quorum": {"quorate": True}}), 1000
    ).problems
    assert [each.expected for each in problems if each.code == "update-stopped"] == [expected]


def test_the_half_done_node_is_first_and_the_own_one_last() -> None:
    progress = Progress(("n1", "n2", "n3", "n4"), done=("n1",), step=Step.RUN)
    assert ordered(progress, "n3", ()).left == ("n2", "n4", "n3")
    assert ordered(progress, "n2", ()).left == ("n2", "n3", "n4")
    assert ordered(Progress(("n1", "n2")), "n2", ("n2",)).left == ("n2", "n1")


def test_a_site_without_the_ticket_can_be_updated() -> None:
    both = "".join(f'<primitive id="{name}" class="ocf" provider="vigil" type="Dummy"/>' for name in ("db", "web"))
    ticket = '<rsc_ticket id="t" rsc="db" ticket="site"/>'
    follows = '<rsc_colocation id="c" rsc="web" with-rsc="db" score="INFINITY"/>'
    banned = '<rsc_location id="l" rsc="web" node="n1" score="-INFINITY"/>'
    about = {"dc": "n1", "quorum": {"quorate": True}, "view": {"id": "1.1"}, "policy_worker": 1}
    assert obstacles(read(cib(both, ticket + follows), StatusAnswer.decode(about), 0)) == []
    assert "web" in [each.subject for each in obstacles(read(cib(both, banned), StatusAnswer.decode(about), 0))]
