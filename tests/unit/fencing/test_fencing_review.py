"""`crm fencing check`: the ways to fence each node, their times, and what is wrong."""

import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.types import AgentId
from crm.admin.verbs.documents import FileTarget
from crm.admin.verbs.fence import fencing as verbs
from crm.admin.verbs.problems import VerbError
from crm.cib import xml
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from crm.core.fencing.registered import Registered
from crm.core.fencing.review import Facts, Finding, review
from fencing.devices import AgentAbilities, Device, read
from fencing.poison.disk import create
from fencing.poison.times import derive
from fencing.topology import Level
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

ABLE = AgentAbilities(frozenset(("reboot", "off", "on", "monitor", "status")), "plug")


def device(identity: str, agent: str = "fence_ipmilan", **parameters: str) -> Device:
    return read(identity, AgentId("stonith", "", agent), parameters, abilities=ABLE)[0]


def configuration(
    *devices: Device, levels: tuple[Level, ...] = (), nodes: tuple[str, ...] = ("n1", "n2")
) -> FenceConfiguration:
    attributes: Mapping[str, Mapping[str, str]] = {name: {} for name in nodes}
    return FenceConfiguration(devices=devices, levels=levels, attributes=attributes)


def codes(findings: tuple[Finding, ...]) -> list[tuple[str, str]]:
    return [(finding.code, finding.subject) for finding in findings]


def test_two_nodes_with_a_device_each_and_a_delay_are_fine() -> None:
    found = review(
        configuration(device("i1", pcmk_host_list="n1", pcmk_delay_base="5s"), device("i2", pcmk_host_list="n2")),
        Facts(duel=True, deadtime_ms=2000, monitor_ms={"i1": 60_000, "i2": 60_000}, running={"i1": "n2", "i2": "n1"}),
    )

    assert found.findings == ()
    assert found.good
    assert [(node.name, node.ways, node.longest_ms) for node in found.nodes] == [
        ("n1", ("i1 reboot",), 67_000),
        ("n2", ("i2 reboot",), 62_000),
    ]


@pytest.mark.parametrize("name", ["fencing-action", "stonith-action"])
def test_the_check_plans_the_configured_action(name: str) -> None:
    document = xml.parse(f"""<cib><configuration>
        <crm_config><cluster_property_set id="o"><nvpair id="a" name="{name}" value="off"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="n1"/></nodes>
        <resources><primitive id="pdu" class="stonith" type="fence_apc"><instance_attributes id="p">
          <nvpair id="h" name="pcmk_host_list" value="n1"/></instance_attributes></primitive></resources>
        <constraints/></configuration><status/></cib>""")

    assert review(read_configuration(document, {}, 0), Facts()).nodes[0].ways == ("pdu off",)


def test_a_node_without_a_device_is_an_error_and_named() -> None:
    found = review(configuration(device("i1", pcmk_host_list="n1")), Facts())

    assert codes(found.findings) == [("no-device", "n2")]
    assert not found.good


def test_an_agent_that_cannot_fence_needs_a_real_device_beside_it() -> None:
    ping, power = (
        device("ping", "fence_heuristics_ping", pcmk_host_list="n1 n2"),
        device("power", pcmk_host_list="n1 n2"),
    )
    assert codes(review(configuration(ping), Facts()).findings) == [
        ("companion", "ping"),
        ("no-device", "n1"),
        ("no-device", "n2"),
    ]
    assert codes(review(configuration(ping, power), Facts()).findings) == [("companion", "ping")]
    levels = tuple(Level(1, ("ping", "power"), target=node) for node in ("n1", "n2"))
    assert review(configuration(ping, power, levels=levels), Facts()).findings == ()


def test_a_device_that_only_the_node_itself_may_use_does_not_count() -> None:
    alone = read(
        "i1", AgentId("stonith", "", "fence_x"), {"pcmk_host_list": "n1 n2"}, abilities=ABLE, barred=frozenset(("n2",))
    )

    assert codes(review(configuration(alone[0]), Facts()).findings) == [("no-device", "n1")]


@pytest.mark.parametrize(
    ("parameters", "facts"),
    [
        ({"pcmk_delay_max": "5s"}, Facts(duel=True)),
        ({"pcmk_delay_base": "n1:5s;n2:0s"}, Facts(duel=True)),
        ({}, Facts(duel=True, delayed=True)),
        ({}, Facts(duel=False)),
    ],
)
def test_something_must_let_one_of_two_nodes_shoot_first(parameters: dict[str, str], facts: Facts) -> None:
    assert review(configuration(device("pdu", pcmk_host_list="n1 n2", **parameters)), facts).findings == ()


def test_two_nodes_that_fence_each_other_at_once_are_reported() -> None:
    both_wait = device("pdu", pcmk_host_list="n1 n2", pcmk_delay_base="5s")

    assert codes(review(configuration(both_wait), Facts(duel=True)).findings) == [("duel", "")]
    assert review(configuration(both_wait, nodes=("n1", "n2", "n3")), Facts(duel=True)).findings[0].code == "no-device"


def test_a_node_that_starts_alone_must_not_fence_back() -> None:
    """Both nodes reach the ping node, but not each other. They would fence each other in turns."""
    pdu = device("pdu", pcmk_host_list="n1 n2", pcmk_delay_base="n1:5s;n2:0s")

    assert codes(review(configuration(pdu), Facts(duel=True, returns=True)).findings) == [("fences-back", "")]
    assert review(configuration(pdu), Facts(duel=False, returns=True)).findings == ()


def test_every_device_is_monitored_and_runs_somewhere() -> None:
    found = review(
        configuration(device("pdu", pcmk_host_list="n1 n2")), Facts(monitor_ms={"pdu": 0}, running={"pdu": ""})
    )

    assert codes(found.findings) == [("not-running", "pdu"), ("unwatched", "pdu")]


def test_an_action_that_cannot_be_done_in_its_time_is_an_error() -> None:
    short = device("disk", "fence_vigil_sbd", pcmk_host_list="n1 n2", pcmk_off_timeout="90s")

    found = review(configuration(short), Facts(needed_ms={"disk": 73_000}))

    assert codes(found.findings) == [("short-timeout", "disk")]
    assert "60 s for reboot, and 73 s are needed" in found.findings[0].text
    assert "pcmk_reboot_timeout=73s" in found.findings[0].text


def test_a_topology_is_listed_in_the_order_of_its_levels() -> None:
    power, storage = device("pdu", pcmk_host_list="n1 n2"), device("scsi", "fence_scsi", pcmk_host_list="n1 n2")
    levels = (Level(1, ("scsi", "pdu"), target="n1"), Level(2, ("gone",), target="n1"))

    found = review(configuration(power, storage, levels=levels), Facts())

    assert found.nodes[0].ways == ("scsi off, pdu off, then pdu on",)
    assert codes(found.findings) == [("missing-device", "n1")]


def test_a_device_for_another_node_does_not_count_even_in_a_topology() -> None:
    of_one, of_both = device("i1", pcmk_host_list="n1"), device("pdu", pcmk_host_list="n1 n2")
    levels = (Level(1, ("i1",), target="n2"), Level(2, ("pdu",), target="n2"))

    found = review(configuration(of_one, of_both, levels=levels), Facts())

    assert found.nodes[1].ways == ("pdu reboot",)
    assert codes(found.findings) == [("strange-device", "n2")]


def test_an_action_that_the_agent_does_not_have_is_an_error() -> None:
    found = review(configuration(device("pdu", pcmk_host_list="n1 n2", pcmk_reboot_action="powerof")), Facts())

    (finding,) = found.findings
    assert finding.severity == "error" and "has no action 'powerof'; expected one of monitor, off, on" in finding.text


def test_manual_fencing_alone_is_a_warning() -> None:
    found = review(configuration(device("me", "meatware", pcmk_host_list="n1 n2")), Facts())

    assert codes(found.findings) == [("person", "n1"), ("person", "n2")]


def test_a_pill_that_no_watcher_would_read_is_an_error() -> None:
    found = review(
        configuration(device("pill", "fence_vigil_sbd", pcmk_host_list="n1 n2")), Facts(deaf={"pill": ("n2",)})
    )

    assert codes(found.findings) == [("deaf", "pill"), ("no-device", "n2")]
    assert "cannot end n2" in found.findings[0].text


@pytest.mark.parametrize("agent", ["fence_vigil_sbd", "fence_sbd", "external/sbd"])
def test_pills_for_virtual_machines_are_a_warning(agent: str) -> None:
    devices = device("pill", agent, pcmk_host_list="n1 n2"), device("host", "fence_virsh", pcmk_host_list="n1 n2")
    assert codes(review(configuration(*devices), Facts(virtual=True)).findings) == [("pausable", "pill")]


def test_a_hypervisor_is_seen_by_the_processors_flag(tmp_path: Path) -> None:
    cpuinfo = tmp_path / "cpuinfo"
    for text, virtual in (
        ("flags\t: fpu hypervisor lahf_lm\n", True),
        ("flags\t: fpu\nmodel name\t: hypervisor\n", False),
    ):
        cpuinfo.write_text(text)
        assert verbs.is_virtual_machine(str(cpuinfo)) is virtual
    assert not verbs.is_virtual_machine(str(tmp_path / "missing"))


@pytest.mark.parametrize("agent", ["null", "external/ssh"])
def test_devices_for_tests_are_no_protection(agent: str) -> None:
    assert codes(review(configuration(device("d", agent, pcmk_host_list="n1 n2")), Facts()).findings) == [
        ("powerless", "d")
    ]


def test_without_fencing_nothing_else_matters() -> None:
    assert codes(review(configuration(), Facts(enabled=False)).findings) == [("disabled", "")]
    assert codes(review(configuration(), Facts()).findings) == [("no-devices", "")]


CIB = """<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources><primitive id="disk" class="stonith" type="fence_vigil_sbd">
<instance_attributes id="a"><nvpair id="b" name="devices" value="{disk}"/><nvpair id="c" name="pcmk_host_list" value="n1 n9"/></instance_attributes>
<operations><op id="d" name="monitor" interval="60s"/></operations></primitive></resources><constraints/></configuration><status/></cib>"""


def test_a_cib_in_a_file_is_checked_with_the_times_of_its_disk(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    create(str(disk), derive(30)).close()
    path = tmp_path / "cib.xml"
    path.write_text(CIB.format(disk=disk))

    found = verbs.check(FileTarget(str(path)))

    assert codes(found.findings) == [
        ("short-timeout", "disk"),
        ("short-timeout", "disk"),
        ("no-device", "n2"),
        ("unknown-node", "disk"),
    ]


class Cluster:
    """Answers as a daemon would while n2 is fenced. The first device of n2 is broken."""

    def __init__(self, *, confirmed: bool = True) -> None:
        self.confirmed = confirmed
        self.fenced: list[str] = []
        self.registered = Registered()
        self.disk: dict[str, Any] = {}

    def call(self, method: str, /, **params: Any) -> Any:
        match method:
            case "status":
                nodes = [{"name": name, "state": "online"} for name in ("n1", "n2")]
                return {"node": "n1", "nodes": nodes, "fencing": {"history": []}}
            case "node.fence":
                self.fenced.append(params["node"])
                if not self.confirmed:
                    raise ApiError(errors.FAILED, "n2 could not be fenced")
                return {"text": "n2 was fenced by pdu"}
            case "events.query":
                told = {"target": "n2", "node": "n1", "time_ms": time.time() * 1000, "action": "reboot", "exec_ms": 200}
                return {
                    "events": [
                        {**told, "device": "bmc", "ok": False, "text": "no route"},
                        {**told, "device": "bmc", "ok": False, "text": "no route"},
                        {**told, "device": "bmc", "ok": False, "text": "no route", "by": "n3"},
                        {**told, "device": "pdu", "ok": True},
                    ]
                }
            case "cib.query":
                return {"xml": CIB.format(disk="")}
            case "fencing.devices":
                return {"devices": [], "registered": self.registered.to_json()}
            case "fencing.monitor":
                return {"devices": {}}
            case "membership":
                return {"members": [{"name": "n1"}, {"name": "n2"}]}
            case "messaging.query":
                standing = forecast.standing_document(forecast.whole({1: 1, 2: 1}, 2, Rules(wait_for_all=True)))
                return {"evidence_detail": self.disk, "standing": standing, "names": {"1": "n1", "2": "n2"}}
        return {}

    def close(self) -> None:
        pass


class Pair(Cluster):
    """Two nodes with these rules of quorum."""

    def __init__(self, **rules: Any) -> None:
        super().__init__()
        self.rules = Rules(**rules)

    def call(self, method: str, /, **params: Any) -> Any:
        if method != "messaging.query":
            return super().call(method, **params)
        standing = forecast.standing_document(forecast.whole({1: 1, 2: 1}, 2, self.rules))
        return {"standing": standing, "names": {"1": "n1", "2": "n2"}}


@pytest.mark.parametrize(
    ("rules", "parameters", "expected"),
    [
        ({"two_node": True, "wait_for_all": True}, {}, ["switch the other off at once"]),
        ({"two_node": True}, {"pcmk_delay_base": "n1:5s"}, ["fences the other one back"]),
        ({"two_node": True, "wait_for_all": True}, {"pcmk_delay_max": "5s"}, []),
        ({"two_node": True, "tie_breaker": "arbiter"}, {}, []),
        ({"tie_breaker": "ping", "tie_shared": True, "wait_for_all": True}, {}, ["switch the other off at once"]),
    ],
)
def test_a_commit_warns_of_two_nodes_that_would_fence_each_other(
    rules: dict[str, Any], parameters: dict[str, str], expected: list[str]
) -> None:
    document = xml.parse(CIB.format(disk="").replace("n1 n9", "n1 n2").replace("fence_vigil_sbd", "fence_ipmilan"))
    held = document.find(".//instance_attributes")
    assert held is not None
    for name, value in parameters.items():
        held.append(xml.parse_fragment(f'<nvpair id="{name}" name="{name}" value="{value}"/>'))
    found = verbs.duels(Pair(**rules), document)
    assert len(found) == len(expected)
    assert all(words in text for words, text in zip(expected, found, strict=True)), found


def test_a_rehearsal_reports_each_step_until_the_node_is_back() -> None:
    cluster = Cluster()

    steps = list(verbs.rehearse(cluster, "n2"))

    assert cluster.fenced == ["n2"]
    assert [step.what for step in steps] == [
        "bmc reboot on n1, 2 tries, 0.4 s: failed: no route",
        "bmc reboot on n3, 0.2 s: failed: no route",
        "pdu reboot on n1, 0.2 s: done",
        "n2 was fenced by pdu",
        "what it ran has been recovered",
        "n2 is back in the cluster",
    ]
    assert all(step.ok for step in steps)


class Starting(Cluster):
    """The fence device starts while the client waits for the cluster, if it starts at all."""

    def __init__(self, *, starts: bool) -> None:
        super().__init__()
        self.starts = starts
        self.history = ""

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "wait":
            entry = '<lrm_rsc_op id="e" operation="start" rc-code="0" call-id="3"/>'
            resource = f'<lrm_resource id="disk" class="stonith" type="fence_vigil_sbd">{entry}</lrm_resource>'
            if not self.starts:
                raise ApiError(errors.TIMEOUT, "the cluster is still busy after 10000 ms")
            self.history = (
                f'<node_state id="1" uname="n1"><lrm><lrm_resources>{resource}</lrm_resources></lrm></node_state>'
            )
        if method == "cib.query":
            return {"xml": CIB.format(disk="").replace("<status/>", f"<status>{self.history}</status>")}
        return super().call(method, **params)


@pytest.mark.parametrize("starts", [True, False])
def test_a_device_that_is_about_to_start_is_not_called_failed(starts: bool) -> None:
    found = verbs.check(Starting(starts=starts))
    assert (("not-running", "disk") in codes(found.findings)) is not starts


def test_manual_registrations_are_checked_like_configured_devices() -> None:
    """They are also reported, because they are lost when the last node stops."""
    cluster = Cluster()
    assert verbs.check(cluster).nodes[1].ways == ()
    cluster.registered.put_device("hand", "meatware", {"pcmk_host_list": "n1 n2"}, (1, "n1"))
    cluster.registered.put_level("n1", 1, ("hand",), (1, "n1"))

    found = verbs.check(cluster)

    assert [node.ways for node in found.nodes] == [("hand reboot",), ("hand reboot",)]
    assert ("not-running", "hand") not in codes(found.findings)
    (told,) = (finding for finding in found.findings if finding.code == "registered")
    assert "hand, level 1 of n1" in told.text


@pytest.mark.parametrize(
    ("disk", "told"),
    [
        ({"nodes": {"n2": "silent"}}, "n2 does not write to the one of this node"),
        ({"nodes": {"n2": "silent"}, "other_disk": "n2 and this node have different disks"}, "different disks"),
        ({"nodes": {"n2": "none", "n3": "silent"}}, ""),
        ({}, ""),
    ],
)
def test_a_member_that_is_not_on_the_quorum_disk_is_reported(disk: dict[str, Any], told: str) -> None:
    """n3 is off."""
    cluster = Cluster()
    cluster.disk = disk

    found = [finding.text for finding in verbs.check(cluster).findings if finding.code == "quorum-disk"]

    assert len(found) == bool(told)
    assert all(told in text for text in found)


def test_a_rehearsal_ends_where_fencing_fails() -> None:
    steps = list(verbs.rehearse(Cluster(confirmed=False), "n2"))

    assert (steps[-1].what, steps[-1].ok) == ("n2 could not be fenced", False)


def test_a_rehearsal_refuses_the_local_node_and_unknown_nodes() -> None:
    with pytest.raises(VerbError, match="would not live to see the end"):
        verbs.affected(Cluster(), "n1")
    with pytest.raises(VerbError, match="'nx' not found"):
        verbs.affected(Cluster(), "nx")
    assert verbs.affected(Cluster(), "n2") == []
