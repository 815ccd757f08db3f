"""`crm status`: the data that it reads from a CIB and from the daemon, and how it draws them."""

import json
from dataclasses import replace
from typing import Any

import pytest
from lxml import etree

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import Level
from crm.health.status.headline import headline
from crm.health.status.model import ClusterStatus, State
from crm.health.status.read import read
from crm.policy import inject
from crm.shell.session import LiveSession
from crm.shell.status.render import ASCII, Style, render
from crm.shell.status.text import show

NOW = 1_900_000_000
TEXT = """
node 1: n1
node 2: n2
primitive ip ocf:vigil:IPaddr params ip=10.0.0.1 op monitor interval=10s
primitive web ocf:vigil:WebServer op monitor interval=10s
group front ip web
primitive pages ocf:vigil:Dummy
clone everywhere pages
primitive data ocf:vigil:Stateful op monitor interval=10s role=Promoted
clone copies data meta promotable=true
primitive power stonith:fence_lab
"""
OVERVIEW: dict[str, Any] = {
    "node": "n1",
    "cluster": "demo",
    "dc": "n2",
    "busy": False,
    "transition": None,
    "quorum": {"quorate": True, "reason": "2 of 2 votes; majority"},
    "nodes": [
        {"name": "n1", "state": "online", "member": True, "crm": True},
        {"name": "n2", "state": "online", "member": True, "crm": True},
    ],
    "view": {"id": "7.1"},
    "controller": {"state": "S_IDLE"},
    "fencing": {"history": []},
    "policy_worker": 123,
}


def cib(text: str = TEXT) -> etree._Element:
    configuration = Configuration(xml.empty("demo"))
    configuration.apply(parse(text), Mode.CREATE)
    configuration.root.set("have-quorum", "1")
    status = xml.ensure_section(configuration.root, "status")
    for number in ("1", "2"):
        attributes = {
            "id": number,
            "uname": f"n{number}",
            "in_ccm": "true",
            "crmd": "online",
            "join": "member",
            "expected": "member",
        }
        node = etree.SubElement(status, "node_state", attributes)
        etree.SubElement(etree.SubElement(node, "lrm", id=number), "lrm_resources")
    return configuration.root


def happened(
    root: etree._Element,
    node: str,
    resource: str,
    operation: str,
    rc: int,
    *,
    interval: int = 0,
    status: int = 0,
    call: int = 1,
) -> None:
    """Add one operation to a node's history."""
    resources = root.find(f"status/node_state[@id='{node}']/lrm/lrm_resources")
    assert resources is not None
    history = resources.find(f"lrm_resource[@id='{resource}']")
    if history is None:
        history = etree.SubElement(
            resources, "lrm_resource", {"id": resource, "class": "ocf", "provider": "vigil", "type": "Dummy"}
        )
    expected = 7 if operation == "monitor" and not interval else 0
    etree.SubElement(
        history,
        "lrm_rsc_op",
        {
            "id": f"{resource}_{operation}_{interval}", "operation": operation, "operation_key": f"{resource}_{operation}_{interval}",
            "call-id": str(call), "rc-code": str(rc), "op-status": str(status), "interval": str(interval),
            "transition-key": f"1:1:{expected}:00000000-0000-0000-0000-000000000000", "last-rc-change": str(NOW - 60),
            "exit-reason": "it broke" if rc not in (0, 7, 8) else "",
        },
    )  # fmt: skip


@pytest.fixture
def running() -> etree._Element:
    root = cib()
    for resource in ("ip", "web", "pages", "data", "power"):
        happened(root, "1", resource, "start", 0)
    happened(root, "2", "pages", "start", 0)
    happened(root, "2", "data", "start", 0)
    happened(root, "1", "data", "promote", 0, call=2)
    scores = etree.SubElement(root.find("configuration/nodes/node[@id='2']"), "instance_attributes", id="scores")
    etree.SubElement(scores, "nvpair", id="score", name="master-data", value="5")
    return root


def drawn(status: ClusterStatus, **style: Any) -> str:
    return "\n".join(line.plain.rstrip() for line in render(status, Style(**{"width": 100, **style})))


def section(text: str, title: str) -> str:
    """Return the lines below a title."""
    return text.split(f"\n{title}\n", 1)[1].split("\n\n", 1)[0]


def test_the_picture_of_a_healthy_cluster(running: etree._Element) -> None:
    text = drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW))
    assert text.splitlines()[0] == "demo · 2 of 2 nodes online · quorum · DC n2 · idle"
    assert section(text, "Nodes").splitlines() == [
        "  ● n1  online      this node, 5 resources",
        "  ● n2  online      DC, 2 resources",
    ]
    assert [line.split() for line in section(text, "Resources").splitlines()] == [
        ["front", "group"],
        ["●", "ip", "Started", "n1", "ocf:vigil:IPaddr"],
        ["●", "web", "Started", "n1", "ocf:vigil:WebServer"],
        ["everywhere", "clone", "ocf:vigil:Dummy"],
        ["●", "Started", "n1", "n2"],
        ["copies", "clone", "ocf:vigil:Stateful", "(promotable)"],
        ["★", "Promoted", "n1"],
        ["●", "Unpromoted", "n2"],
        ["●", "power", "Started", "n1", "stonith:fence_lab"],
    ]
    assert "Failures" not in text
    assert read(running, StatusAnswer.decode(OVERVIEW), NOW).good


def test_only_what_needs_attention_has_an_exclamation_mark(running: etree._Element, capsys: Any) -> None:
    class OnDocument(LiveSession):
        def __init__(self) -> None: ...
        def overview(self) -> StatusAnswer:
            return StatusAnswer.decode(OVERVIEW)

        def query_cib(self) -> etree._Element:
            return running

    found = tuple(Finding(Code.NODES_DIFFER, each, "web", f"A {each}.") for each in (Level.WARNING, Level.NOTICE))
    status = replace(read(running, StatusAnswer.decode(OVERVIEW), NOW), found=found)
    assert "! A warning." in drawn(status) and "· A notice." in drawn(status)
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr("crm.health.status.read.of_state", lambda *_: status)
        show(OnDocument())
    assert "  ! A warning.\n  - A notice.\n" in capsys.readouterr().out


def test_a_restricted_user_gets_a_note_and_no_conclusions_from_missing_parts() -> None:
    part = xml.parse(
        '<cib validate-with="pacemaker-4.0"><configuration><resources>'
        '<primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources></configuration></cib>'
    )
    (notice,) = read(part, StatusAnswer.decode({**OVERVIEW, "restricted": True}), NOW).notices
    assert "that the access control lists let you read" in notice.text


def test_the_author_of_the_last_change_is_shown_if_known(running: etree._Element) -> None:
    running.set("cib-last-written", "Sat Nov 21 16:22:06 2026")
    for name, value, expected in (
        ("origin", "n1", "2026 on n1"),
        ("client", "cibadmin", "2026 by cibadmin on n1"),
        ("user", "tony", "2026 by tony (cibadmin) on n1"),
    ):
        running.set(f"update-{name}", value)
        assert read(running, StatusAnswer.decode(OVERVIEW), NOW).written.endswith(expected)


def test_a_health_attribute_that_is_not_good_is_shown_where_it_counts(running: etree._Element) -> None:
    state = running.find("status/node_state[@id='2']")
    assert state is not None
    values = etree.SubElement(etree.SubElement(state, "transient_attributes", id="2"), "instance_attributes", id="s")
    for number, value in enumerate(("green", "red", "yellow", "-5")):
        etree.SubElement(values, "nvpair", id=f"h{number}", name=f"#health-{number}", value=value)
    assert read(running, StatusAnswer.decode(OVERVIEW), NOW).nodes[1].notes == ()
    options = xml.ensure_section(running, "crm_config")
    holder = etree.SubElement(options, "cluster_property_set", id="health")
    etree.SubElement(holder, "nvpair", id="strategy", name="node-health-strategy", value="only-green")
    assert read(running, StatusAnswer.decode(OVERVIEW), NOW).nodes[1].notes == (
        "#health-1=red",
        "#health-2=yellow",
        "#health-3=-5",
    )


def test_the_same_picture_from_a_file_needs_no_daemon(running: etree._Element) -> None:
    text = drawn(read(running, None, NOW))
    assert "from a file" in text
    assert "Daemons" not in text
    assert "Started" in text


@pytest.mark.parametrize("width", [24, 30, 40, 60, 80, 120])
def test_no_line_is_wider_than_the_terminal(running: etree._Element, width: int) -> None:
    happened(running, "2", "web", "start", 1)
    lines = drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW), width=width).splitlines()
    longest = max(len(word) for line in lines for word in line.split())
    assert all(len(line) <= max(width, longest + 12) for line in lines)
    if width >= 60:
        assert all(len(line) <= width for line in lines)


def test_a_narrow_terminal_loses_the_agent_but_no_resource(running: etree._Element) -> None:
    text = drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW), width=50)
    assert "ocf:vigil" not in text
    for name in ("ip", "web", "everywhere", "copies", "power"):
        assert name in text


def test_plain_characters_where_the_terminal_knows_no_others(running: etree._Element) -> None:
    assert drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW), glyphs=ASCII).isascii()


def test_without_a_fencing_device_it_says_why_nothing_starts() -> None:
    root = cib(TEXT.replace("primitive power stonith:fence_lab", ""))
    status = read(root, StatusAnswer.decode(OVERVIEW), NOW)
    assert status.notices[0].level is Level.ERROR
    text = drawn(status)
    assert "Nothing is started: fencing-enabled is true, and no fencing device is configured." in text
    assert "crm fencing setup" in text
    assert not status.good


def test_without_resources_there_is_nothing_to_complain_about() -> None:
    assert read(cib("node 1: n1"), StatusAnswer.decode(OVERVIEW), NOW).notices == ()


def test_fencing_that_is_switched_off_is_noted(running: etree._Element) -> None:
    Configuration.apply(edited := Configuration(running), parse("property stonith-enabled=false"), Mode.CREATE)
    assert any(
        "Fencing is switched off" in notice.text
        for notice in read(edited.root, StatusAnswer.decode(OVERVIEW), NOW).notices
    )


def test_no_quorum_says_why_and_what_follows(running: etree._Element) -> None:
    overview = {**OVERVIEW, "quorum": {"quorate": False, "reason": "1 of 3 votes"}, "dc": None}
    text = drawn(read(running, StatusAnswer.decode(overview), NOW))
    assert "NO QUORUM" in text
    assert "No quorum: 1 of 3 votes. no-quorum-policy=stop: all resources are stopped" in text
    assert "There is no DC" in text


def test_a_node_that_is_alone_checks_its_own_network_first(running: etree._Element) -> None:
    state = running.find("status/node_state[@id='2']")
    assert state is not None
    for name, value in (("in_ccm", "false"), ("crmd", "offline"), ("join", "down"), ("expected", "down")):
        state.set(name, value)
    overview = {
        **OVERVIEW,
        "quorum": {"quorate": False, "reason": "1 of 2 votes"},
        "view": {"id": "8.1", "members": [{"name": "n1"}]},
    }
    text = drawn(read(running, StatusAnswer.decode(overview), NOW))
    assert text.index("crm cluster doctor") < text.index("crm cluster start")


def test_a_node_without_network_is_the_reason_and_not_the_nodes_that_it_does_not_hear(running: etree._Element) -> None:
    state = running.find("status/node_state[@id='2']")
    assert state is not None
    state.set("in_ccm", "false")
    overview = {
        **OVERVIEW,
        "node": "n1",
        "quorum": {"quorate": False, "reason": "1 of 2 votes"},
        "own_network": {"text": "eth0 has no carrier", "command": "ip link set eth0 up"},
    }
    found = headline(read(running, StatusAnswer.decode(overview), NOW))
    assert found.reason.startswith("n1 has no network: eth0 has no carrier")
    assert not any("Switch n2 on" in step for step in found.steps)


def test_a_lost_node_is_named_with_what_to_do(running: etree._Element) -> None:
    state = running.find("status/node_state[@id='2']")
    assert state is not None
    state.set("in_ccm", "false")
    state.set("crmd", "offline")
    text = drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW))
    assert "n2  UNCLEAN" in text
    assert "crm node clearstate n2" in text


def test_standby_and_maintenance_of_nodes(running: etree._Element) -> None:
    configuration = Configuration(running)
    configuration.apply(parse("node n1 attributes standby=on\nnode n2 attributes maintenance=true"), Mode.CREATE)
    text = section(drawn(read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW)), "Nodes")
    assert "n1  standby" in text
    assert "still has resources" in text
    assert "n2  maintenance" in text


def test_a_failure_is_shown_with_its_reason_count_and_remedy(running: etree._Element) -> None:
    happened(running, "1", "web", "monitor", 1, interval=10000, call=3)
    state = running.find("status/node_state[@id='1']")
    assert state is not None
    transient = etree.SubElement(
        etree.SubElement(state, "transient_attributes", id="1"), "instance_attributes", id="status-1"
    )
    etree.SubElement(transient, "nvpair", id="x", name="fail-count-web#monitor_10000", value="2")
    etree.SubElement(transient, "nvpair", id="y", name="last-failure-web#monitor_10000", value=str(NOW - 60))
    status = read(running, StatusAnswer.decode(OVERVIEW), NOW)
    text = section(drawn(status), "Failures")
    assert "web monitor every 10 s on n1: error (1), it broke" in text
    assert "web has failed 2 times on n1" in text
    assert "crm resource cleanup" in text
    assert not status.good


def test_a_declared_failure_is_shown_as_such(running: etree._Element) -> None:
    happened(running, "1", "web", "asyncmon", 1, call=3)
    text = section(drawn(read(running, StatusAnswer.decode(OVERVIEW), NOW)), "Failures")
    assert "web on n1: declared failed by somebody" in text and "asyncmon" not in text


def test_pending_operations_are_shown_as_such(running: etree._Element) -> None:
    happened(running, "2", "ip", "start", 193, status=-1)
    history = running.find("status/node_state[@id='1']/lrm/lrm_resources/lrm_resource[@id='ip']")
    assert history is not None
    parent = history.getparent()
    assert parent is not None
    parent.remove(history)
    overview = {**OVERVIEW, "transition": {"number": 12, "in_flight": ["ip_start_0 on n2"], "aborted": None}}
    status = read(running, StatusAnswer.decode(overview), NOW)
    assert status.resources[0].children[0].state is State.STARTING
    assert status.resources[0].children[0].nodes == ("n2",)
    assert status.activity == "transition 12: ip_start_0 on n2"


def test_disabled_unmanaged_and_maintenance_are_flags_of_their_resource(running: etree._Element) -> None:
    configuration = Configuration(running)
    text = "group front ip web meta target-role=Stopped\nprimitive power stonith:fence_lab meta is-managed=false"
    configuration.apply(parse(text), Mode.UPDATE)
    front, *_, power = read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW).resources
    assert front.flags == ("disabled",)
    assert front.children[0].flags == ()
    assert power.flags == ("unmanaged",)


def test_a_resource_that_failed_everywhere_says_so(running: etree._Element) -> None:
    root = cib()
    happened(root, "1", "web", "start", 5, call=2)
    happened(root, "2", "web", "start", 5, call=2)
    for node in ("1", "2"):
        happened(root, node, "web", "stop", 0, call=3)
        state = root.find(f"status/node_state[@id='{node}']")
        assert state is not None
        holder = etree.SubElement(
            etree.SubElement(state, "transient_attributes", id=node), "instance_attributes", id=f"status-{node}"
        )
        etree.SubElement(holder, "nvpair", id=f"f{node}", name="fail-count-web#start_0", value="INFINITY")
    text = drawn(read(root, StatusAnswer.decode(OVERVIEW), NOW))
    assert "failed too often on n1, n2; crm resource cleanup web allows it again" in text
    assert "not installed (5)" in text
    assert "web has failed on each of n1, n2, and that counts as fatal; it may not run there" in text


def test_a_failure_that_expires_says_when_the_resource_may_return(running: etree._Element) -> None:
    web = next(each for each in running.iter("primitive") if each.get("id") == "web")
    options = {"migration-threshold": "1", "failure-timeout": "10min"}
    pairs = "".join(f'<nvpair id="w-{name}" name="{name}" value="{value}"/>' for name, value in options.items())
    web.insert(0, etree.fromstring(f'<meta_attributes id="w">{pairs}</meta_attributes>'))
    inject.count_failure(inject.node_state(running, "n1"), "web", "monitor", 10_000, NOW - 60)
    (count,) = read(running, StatusAnswer.decode(OVERVIEW), NOW).fail_counts
    assert (count.node, count.banned, count.until) == ("n1", True, NOW - 60 + 600)


def test_moves_and_bans_are_always_shown(running: etree._Element) -> None:
    configuration = Configuration(running)
    configuration.apply(
        parse("location cli-prefer-front front inf: n2\nlocation cli-ban-web-on-n1 web -inf: n1"), Mode.CREATE
    )
    text = section(drawn(read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW)), "Moves and bans")
    assert "front is to run on n2, until it is cleared" in text
    assert "web must not run on n1, until it is cleared" in text


def test_a_ban_that_is_over_is_shown_as_expired(running: etree._Element) -> None:
    rule = 'rule -inf: #uname eq n1 and date lt "2020-01-01 00:00:00Z"'
    configuration = Configuration(running)
    configuration.apply(parse(f"location cli-ban-web-on-n1 web {rule}"), Mode.CREATE)
    (ban,) = read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW).bans
    assert ban.expired
    assert ban.node == "n1"


def test_fencing_history_and_what_is_pending(running: etree._Element) -> None:
    history = [
        {"target": "n2", "action": "reboot", "outcome": "done", "reason": "it was lost", "device": "power", "text": "", "began": NOW - 9, "ended": NOW - 8},
        {"target": "n3", "action": "off", "outcome": "failed", "reason": "", "device": "power", "text": "no answer", "began": NOW - 5, "ended": NOW},
    ]  # fmt: skip
    text = section(
        drawn(read(running, StatusAnswer.decode({**OVERVIEW, "fencing": {"history": history}}), NOW)), "Fencing"
    )
    assert "n2 reboot: done by power, because it was lost" in text
    assert "n3 off: failed by power (no answer)" in text


def test_a_fencing_that_fails_again_and_again_is_one_line(running: etree._Element) -> None:
    failed = {
        "target": "n3",
        "action": "off",
        "outcome": "failed",
        "reason": "",
        "device": "power",
        "text": "no answer",
    }
    history = [{**failed, "began": NOW - 9 + number, "ended": NOW - 8 + number} for number in range(4)]
    history.append({**failed, "text": "wrong password", "began": NOW, "ended": NOW})
    text = drawn(read(running, StatusAnswer.decode({**OVERVIEW, "fencing": {"history": history}}), NOW))
    lines = section(text, "Fencing").splitlines()
    assert len(lines) == 2 and "failed 4 times by power (no answer)" in lines[0] and "wrong password" in lines[1]


def test_maintenance_mode_is_said_before_all_else(running: etree._Element) -> None:
    configuration = Configuration(running)
    configuration.apply(parse("property maintenance-mode=true"), Mode.CREATE)
    text = drawn(read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW))
    assert text.index("Maintenance mode") < text.index("Nodes")


def test_the_answer_for_programs_holds_the_same(running: etree._Element) -> None:
    answer = json.loads(json.dumps(read(running, StatusAnswer.decode(OVERVIEW), NOW).to_json()))
    assert answer["good"] is True
    assert answer["resources"][0]["children"][1] == {
        "id": "web", "kind": "primitive", "agent": "ocf:vigil:WebServer", "state": "Started", "nodes": ["n1"], "flags": [],
        "reason": "", "children": [], "since": 0, "part_of": "", "accessory": False,
    }  # fmt: skip


def test_colours_are_left_out_where_they_are_not_wanted(
    running: etree._Element, monkeypatch: pytest.MonkeyPatch
) -> None:
    from io import StringIO

    from rich.console import Console

    monkeypatch.setenv("NO_COLOR", "1")
    output = StringIO()
    console = Console(file=output, force_terminal=True, width=100)
    for line in render(read(running, StatusAnswer.decode(OVERVIEW), NOW), Style()):
        console.print(line)
    assert "\x1b[3" not in output.getvalue()


def many(count: int) -> etree._Element:
    """Return a cluster with this number of groups of two. One group is unhealthy."""
    root = cib()
    resources = root.find("configuration/resources")
    assert resources is not None
    for child in list(resources):
        resources.remove(child)
    for number in range(count):
        group = etree.SubElement(resources, "group", id=f"site{number:02d}")
        for kind in ("ip", "web"):
            name = f"site{number:02d}-{kind}"
            etree.SubElement(group, "primitive", {"id": name, "class": "ocf", "provider": "vigil", "type": "Dummy"})
            happened(root, "1" if number % 2 else "2", name, "start", 0)
    happened(root, "1", "site01-web", "monitor", 7, interval=5000, call=2)
    single = {"id": "alone", "class": "ocf", "provider": "vigil", "type": "Dummy"}
    etree.SubElement(resources, "primitive", single)
    happened(root, "1", "alone", "start", 0)
    return root


def test_of_many_resources_only_unhealthy_ones_keep_their_own_lines() -> None:
    status = read(many(20), None, NOW)
    text = drawn(status, width=80)
    assert "site01-web" in section(text, "Resources") and "site00" not in section(text, "Resources")
    by_node = section(text, "Started, by node (crm status --full has a line for each)").splitlines()
    assert [line.split()[1] for line in by_node if "●" in line] == ["n1", "n2"]
    words = " ".join(by_node)
    assert "alone" in words and "site00 (2)" in words and "site01" not in words
    assert all(f"site{number:02d}" in text for number in range(20)), "nothing is left out"
    assert max(len(line) for line in text.splitlines()) <= 80


def test_full_has_a_line_for_each_and_so_have_few_resources() -> None:
    assert "by node" not in drawn(read(many(20), None, NOW), full=True)
    assert drawn(read(many(20), None, NOW), full=True).count("site") > 60
    assert "by node" not in drawn(read(many(5), None, NOW))


@pytest.mark.parametrize(
    "nodes", ["", "node n2 attributes maintenance=on", "node n1 attributes standby=on\nnode n2 attributes standby=on"]
)
@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ("group front ip web meta is-managed=false", "is unmanaged (meta-attribute is-managed"),
        ("group front ip web meta maintenance=true", "is in maintenance mode (meta-attribute maintenance"),
        ("rsc_defaults is-managed=false", "is unmanaged (meta-attribute is-managed in rsc_defaults"),
    ],
)
def test_a_setting_of_a_stopped_resource_goes_before_the_states_of_nodes(nodes: str, setting: str, reason: str) -> None:
    configuration = Configuration(cib())
    configuration.apply(parse(f"{setting}\n{nodes}"), Mode.UPDATE)
    status = read(configuration.root, StatusAnswer.decode(OVERVIEW), NOW)
    assert all(reason in member.reason for member in status.resources[0].children)
    assert reason in headline(status).reason


def test_a_node_at_its_first_start_is_not_told_to_invite_itself() -> None:
    starting = {**OVERVIEW, "dc": None, "nodes": [{"name": name, "member": False} for name in ("n1", "n2")]}
    notices = read(xml.empty("demo"), StatusAnswer.decode(starting), NOW).notices
    assert [each.about for each in notices if each.code == "node-never-joined"] == [("n2",)]
