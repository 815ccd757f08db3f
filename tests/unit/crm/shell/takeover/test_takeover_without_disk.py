"""SBD without a disk: its detection, its replacement, and the order in which nodes may leave."""

import pytest

from crm import config as configuration
from crm.cib import xml
from crm.shell.takeover import watchdog
from fencing.poison import settings

CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o">{options}</cluster_property_set></crm_config>
<nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="3" uname="c"/><node id="r" uname="r" type="remote"/></nodes>
<resources>{resources}</resources><constraints/></configuration><status>{status}</status></cib>"""
TIMEOUT = '<nvpair id="w" name="stonith-watchdog-timeout" value="{}"/>'
HAS = '<nvpair id="h" name="have-watchdog" value="true"/>'
DISK = '<primitive id="s" class="stonith" type="fence_sbd"/>'
STATE = '<node_state id="{0}" uname="{0}" crmd="{1}"><transient_attributes id="{0}"><instance_attributes id="s{0}">{2}</instance_attributes></transient_attributes></node_state>'
MARK = f'<nvpair id="{{}}-x" name="{watchdog.FREE}" value="yes"/>'
TOML = """[cluster]
name = "c"
[node]
name = "a"
"""


@pytest.mark.parametrize(
    ("options", "resources", "settings", "alone"),
    [
        (TIMEOUT.format("10s"), "", {}, True),
        (TIMEOUT.format("-1"), "", {}, True),
        (HAS, "", {}, True),  # it resets a node without quorum, also where the cluster does not rely on it
        (TIMEOUT.format("0"), "", {}, False),
        ("", "", {}, False),
        (HAS, DISK, {}, False),
        (HAS + TIMEOUT.format("10s"), "", {"SBD_DEVICE": "/dev/sdb"}, False),
    ],
)
def test_sbd_without_a_disk_is_found(options: str, resources: str, settings: dict[str, str], alone: bool) -> None:
    assert watchdog.is_alone(xml.parse(CIB.format(options=options, resources=resources, status="")), settings) is alone


def test_vigil_calculates_the_time_and_takes_the_same_device() -> None:
    cib = xml.parse(CIB.format(options=TIMEOUT.format("10s"), resources="", status=""))
    watchdog.convert(cib)
    assert [pair.get("value") for pair in cib.iter("nvpair")] == ["-1"]
    assert watchdog.section({}) == {"device": "/dev/watchdog", "timeout_ms": 5000}
    given = settings.parse('SBD_WATCHDOG_DEV="/dev/watchdog1"\nSBD_WATCHDOG_TIMEOUT=15  # s\n')
    assert watchdog.section(given) == {"device": "/dev/watchdog1", "timeout_ms": 15_000}


@pytest.mark.parametrize(("nodes", "refused"), [("ab", True), ("abc", False)])
def test_two_nodes_need_more_than_a_watchdog(nodes: str, refused: bool) -> None:
    members = "".join(
        f'[[nodes]]\nid = {number}\nname = "{name}"\naddresses = ["{name}"]\n'
        for number, name in enumerate(nodes, start=1)
    )
    assert bool(list(watchdog.obstacles(configuration.loads(TOML + members)))) is refused


def test_no_node_leaves_while_sbd_guards_another() -> None:
    states = (
        STATE.format("a", "online", MARK.format("a"))
        + STATE.format("b", "online", "")
        + STATE.format("c", "offline", "")
    )
    cib = xml.parse(CIB.format(options="", resources="", status=states))
    assert watchdog.guarded(cib) == ["b"]
    assert watchdog.absent(cib) == ["c"]
