"""crm_resource on a CIB file: locations, values, moves and bans."""

import calendar
import re
import time
from importlib import import_module

import pytest
from lxml import etree
from tools_cib import Bench, on_a_file

from crm.admin.verbs.overview.text import View, report
from crm.admin.verbs.overview.words import fencing_sentence
from crm.api.status_answer import FenceRequest
from crm.cib import xml
from crm.policy.state import unpack
from crm.shell.tools import crm_mon, crm_resource, exits
from crm.shell.tools.command import parse

bench = on_a_file


@pytest.mark.parametrize(
    ("resource", "places"),
    [
        ("d1", "resource d1 is running on: n1\n"),
        ("c", "resource c is running on: n1 Promoted\nresource c is running on: n2\n"),
        ("st", "resource st is running on: n1 Promoted\nresource st is running on: n2\n"),
        ("st:0", "resource st:0 is running on: n1 Promoted\n"),
    ],
)
def test_a_resource_is_located(bench: Bench, resource: str, places: str) -> None:
    ran = bench.run("crm_resource", "--locate", "-r", resource)
    assert (ran.code, ran.out) == (exits.OK, places)


def test_a_resource_that_does_not_run_or_does_not_exist(bench: Bench) -> None:
    ran = bench.run("crm_resource", "-W", "-r", "g")
    assert (ran.code, ran.out, ran.err) == (exits.OK, "", "resource g is NOT running\n")
    for command in ("-W", "-q", "-w", "-M", "-B", "-U", "-C", "-g x", "-p x -v 1", "-d x", "--why", "-a"):
        ran = bench.run("crm_resource", "-r", "nope", *command.split())
        assert ran.code == exits.NOSUCH, command
        assert "Resource 'nope' not found" in ran.err


def test_lists(bench: Bench) -> None:
    assert bench.run("crm_resource", "-l").out.split() == ["d1", "g1", "g2", "st:0", "st:1"]
    assert bench.run("crm_resource", "-Q", "-W", "-r", "d1").out == "n1\n"
    shown = bench.run("crm_resource").out
    assert shown.startswith("Full List of Resources:\n  * d1\t(ocf:pacemaker:Dummy):\t Started n1\n")
    assert "    * Promoted: [ n1 ]\n" in shown
    history = bench.run("crm_resource", "-O", "-r", "st", "-N", "n1").out.splitlines()
    assert len(history) == 1
    assert history[0].startswith("st\t(ocf:pacemaker:Stateful):\t Promoted: st_promote_0 (node=n1, call=5, rc=0, ")


def test_the_configuration_of_a_resource_is_shown(bench: Bench) -> None:
    shown = bench.run("crm_resource", "-r", "d1", "-q").out
    assert shown.startswith('d1\t(ocf:pacemaker:Dummy):\t Started n1\nResource XML:\n<primitive id="d1" ')
    assert bench.run("crm_resource", "-Q", "-r", "d1", "-w").out.startswith('<primitive id="d1" ')


def test_values_are_shown_set_and_deleted(bench: Bench) -> None:
    assert bench.run("crm_resource", "-r", "d1", "-g", "fake").out == "x\n"
    assert bench.run("crm_resource", "-r", "d1", "--meta", "-g", "target-role").out == "Started\n"
    ran = bench.run("crm_resource", "-r", "d1", "-g", "nope")
    assert (ran.code, ran.err) == (exits.NOSUCH, "Attribute 'nope' not found for 'd1'\n")
    ran = bench.run("crm_resource", "-r", "d1", "-p", "fake", "-v", "y")
    assert ran.out == "Set 'd1' option: id=d1-instance_attributes-fake name=fake value=y\n"
    assert bench.values("fake") == ["y"]
    ran = bench.run("crm_resource", "-r", "d1", "-d", "fake")
    assert ran.out == "Deleted 'd1' option: id=d1-instance_attributes-fake name=fake\n"
    assert bench.run("crm_resource", "-r", "d1", "-d", "fake").code == exits.OK
    assert bench.values("fake") == []
    assert bench.run("crm_resource", "-r", "d1", "-p", "fake").code == exits.USAGE


def test_an_agent_keeps_its_utilization_up_to_date(bench: Bench) -> None:
    assert bench.run("crm_resource", "-Q", "-r", "d1", "-z", "-g", "cpu").code == exits.NOSUCH
    assert bench.run("crm_resource", "-r", "d1", "-z", "-p", "cpu", "-v", "2").code == exits.OK
    assert bench.find("//primitive[@id='d1']/utilization[@id='d1-utilization']/nvpair") == [
        {"id": "d1-utilization-cpu", "name": "cpu", "value": "2"}
    ]
    assert bench.run("crm_resource", "-Q", "-r", "d1", "-z", "-g", "cpu").out == "2\n"
    assert bench.run("crm_resource", "--resource=d1", "--utilization", "--delete-parameter=cpu").code == exits.OK
    assert bench.values("cpu") == []


def test_meta_attributes_of_a_cloned_resource_go_to_the_clone(bench: Bench) -> None:
    ran = bench.run("crm_resource", "-r", "st", "-m", "-p", "is-managed", "-v", "false")
    assert ran.out.startswith("Performing update of 'is-managed' on 'c', the parent of 'st'\n")
    assert bench.find("//clone[@id='c']/meta_attributes/nvpair[@name='is-managed']")[0]["value"] == "false"


def test_a_new_set_of_a_group_comes_before_its_members(bench: Bench) -> None:
    assert bench.run("crm_resource", "-r", "g", "-m", "-p", "is-managed", "-v", "false").code == exits.OK
    group = bench.document().find(".//group")
    assert group is not None
    assert [child.tag for child in group] == ["meta_attributes", "primitive", "primitive"]


def constraints(bench: Bench) -> list[dict[str, str]]:
    return bench.find("//constraints/rsc_location")


def prefer(resource: str, node: str, role: str = "Started") -> dict[str, str]:
    return {"id": f"cli-prefer-{resource}", "rsc": resource, "role": role, "node": node, "score": "INFINITY"}


def ban(resource: str, node: str, role: str = "Started") -> dict[str, str]:
    identity = f"cli-ban-{resource}-on-{node}"
    return {"id": identity, "rsc": resource, "role": role, "node": node, "score": "-INFINITY"}


def test_a_move_is_a_preference_and_replaces_an_earlier_one_and_the_ban(bench: Bench) -> None:
    assert bench.run("crm_resource", "-r", "d1", "-B", "-N", "n2").code == exits.OK
    assert constraints(bench) == [ban("d1", "n2")]
    assert bench.run("crm_resource", "-r", "d1", "-M", "-N", "n2").code == exits.OK
    assert constraints(bench) == [prefer("d1", "n2")]
    assert bench.run("crm_resource", "-r", "d1", "-M", "-N", "n2", "-f").code == exits.OK
    assert constraints(bench) == [prefer("d1", "n2"), ban("d1", "n1")]


def test_a_move_without_a_node_is_a_ban_from_where_it_is(bench: Bench) -> None:
    ran = bench.run("crm_resource", "-r", "d1", "-M")
    assert ran.out.startswith("WARNING: Creating rsc_location constraint 'cli-ban-d1-on-n1' with a score of -INFINITY")
    assert constraints(bench) == [ban("d1", "n1")]
    assert bench.run("crm_resource", "-Q", "-r", "c", "-B", "--promoted").out == ""
    assert constraints(bench)[1:] == [ban("c", "n1", "Promoted")]


@pytest.mark.parametrize(
    ("words", "code", "complaint"),
    [
        ("-r d1 -M -N n1", exits.EXISTS, "Requested item already exists"),
        ("-r d1 -M -N nx", exits.NOSUCH, "Node 'nx' not found"),
        ("-r g -B", exits.USAGE, "Resource 'g' not moved: active in 0 locations."),
        ("-r st:0 -B -N n2", exits.INVALID_PARAM, "Cannot operate on clone resource instance 'st:0'"),
        ("-r d1 -B -N n2 --promoted", exits.INVALID_PARAM, "d1 is no promotable clone"),
        ("-r d1 -M -N n2 -u soon", exits.USAGE, "Invalid duration specified: soon"),
        ("-M -N n2", exits.USAGE, "Must supply a resource id with -r"),
        ("-W", exits.USAGE, "Must supply a resource id with -r"),
        ("-U", exits.USAGE, "Must supply a resource id with -r"),
        ("-r d1 -D", exits.USAGE, "You need to specify a resource type with -t"),
        ("--wait", exits.DISCONNECT, "needs a running cluster"),
        ("-r d1 -C", exits.DISCONNECT, "needs a running cluster"),
    ],
)
def test_an_impossible_request_says_why_and_changes_nothing(
    bench: Bench, words: str, code: int, complaint: str
) -> None:
    before = bench.path.read_bytes()
    ran = bench.run("crm_resource", *words.split())
    assert ran.code == code
    assert complaint in ran.err
    assert bench.path.read_bytes() == before


def test_a_lifetime_becomes_a_rule_that_ends(bench: Bench) -> None:
    ran = bench.run("crm_resource", "-r", "d1", "-M", "-N", "n2", "-u", "PT1H")
    assert ran.out.startswith("Migration will take effect until: ")
    (rule,) = bench.find("//rsc_location[@id='cli-prefer-d1']/rule")
    assert rule == {"id": "cli-prefer-rule-d1", "score": "INFINITY", "boolean-op": "and"}
    (date,) = bench.find("//rsc_location[@id='cli-prefer-d1']/rule/date_expression")
    assert date["operation"] == "lt"
    end = calendar.timegm(time.strptime(date["end"].removesuffix("Z"), "%Y-%m-%d %H:%M:%S"))
    assert abs(end - time.time() - 3600) < 600
    assert bench.run("crm_resource", "-r", "d1", "-U", "--expired").out == ""
    assert len(constraints(bench)) == 1


def test_clear_removes_only_the_selected_constraints(bench: Bench) -> None:
    for words in ("-r d1 -B -N n1", "-r d1 -B -N n2", "-r c -B -N n2 --promoted", "-r c -B -N n1"):
        assert bench.run("crm_resource", *words.split()).code == exits.OK
    assert bench.run("crm_resource", "-r", "d1", "-U", "-N", "n2").out == "Removing constraint: cli-ban-d1-on-n2\n"
    assert bench.run("crm_resource", "-r", "c", "-U", "--promoted").out == "Removing constraint: cli-ban-c-on-n2\n"
    assert constraints(bench) == [ban("d1", "n1"), ban("c", "n1")]
    assert "Node n1 (score=-INFINITY, id=cli-ban-d1-on-n1, rsc=d1)" in bench.run("crm_resource", "-a", "-r", "d1").out
    assert bench.run("crm_resource", "-r", "d1", "-U").code == exits.OK
    assert bench.run("crm_resource", "-r", "c", "--clear").code == exits.OK
    assert constraints(bench) == []


def test_a_resource_is_deleted_from_the_configuration(bench: Bench) -> None:
    assert bench.run("crm_resource", "-r", "g2", "-D", "-t", "primitive").code == exits.OK
    assert bench.find("//primitive[@id='g2']") == []
    ran = bench.run("crm_resource", "-r", "g2", "-D", "-t", "primitive")
    assert (ran.code, "Resource 'g2' not found" in ran.err) == (exits.NOSUCH, True)
    assert bench.run("crm_resource", "-r", "g1", "-D", "-t", "group").code == exits.OK
    assert bench.find("//primitive[@id='g1']") != []
    assert bench.run("crm_resource", "-r", "g1", "-D", "-t", "thing").code == exits.USAGE


def test_why_is_answered_in_sentences(bench: Bench) -> None:
    assert "d1" in bench.run("crm_resource", "--why", "-r", "d1").out
    assert "g1" in bench.run("crm_resource", "--why").out


@pytest.mark.parametrize("more", [(), ("-r", "d1"), ("--output-as", "xml")])
def test_why_refuses_an_unknown_node_once(bench: Bench, more: tuple[str, ...]) -> None:
    ran = bench.run("crm_resource", "--why", "-N", "nope", *more)
    assert ran.code == exits.NOSUCH
    assert (ran.out + ran.err).count("Node 'nope' not found") == 1


def test_the_monitor_shows_the_cluster_once(bench: Bench) -> None:
    shown = bench.run("crm_mon", "-1rfA").out
    for line in (
        "  * Current DC: n1 (version unknown) - partition with quorum",
        "  * 2 nodes configured",
        "  * 5 resource instances configured",
        "  * Online: [ n1 n2 ]",
        "Full List of Resources:",
        "    * Unpromoted: [ n2 ]",
        "    * loc                             \t: office    ",
        "Migration Summary:",
    ):
        assert line in shown.splitlines()
    ran = bench.run("crm_mon", "-s")
    assert (ran.code, ran.out) == (exits.OK, "CLUSTER OK: 2 nodes online, 5 resource instances configured\n")
    assert bench.run("crm_mon", "-d").code == exits.USAGE, "no output file is given"


def test_agents_of_databases_find_the_promoted_node_in_the_monitors_xml(bench: Bench) -> None:
    shown = bench.run("crm_mon", "-1", "--output-as=xml").out
    assert re.search('<resource id="st" .* role="Promoted".* active="true".* orphaned="false".* failed="false"', shown)
    assert re.search('<node name="n1" .* online="true"', shown)
    assert etree.fromstring(shown).find("status").attrib == {"code": "0", "message": "OK"}
    assert bench.run("crm_mon", "-1X").out.startswith("<crm_mon version=")


def test_the_monitor_shows_failures_and_their_counts(bench: Bench) -> None:
    bench.run("crm_attribute", "-N", "n1", "-l", "reboot", "-n", "fail-count-d1#monitor_10000", "-v", "2")
    text = bench.path.read_text().replace(
        'operation="start" crm-debug', 'operation="start" exit-reason="it broke" crm-debug'
    )
    bench.path.write_text(text.replace('call-id="5" rc-code="0"', 'call-id="5" rc-code="1"', 1))
    shown = bench.run("crm_mon", "-1f").out
    assert "    * d1: migration-threshold=1000000 fail-count=2\n" in shown
    assert re.search(r"  \* d1 start on n1 returned 'error' \(it broke\) at .* 2023 after 10ms\n", shown)
    assert re.search(r"d1_start_0 on n1 'error' \(1\): call=5, status='complete'", bench.run("crm_mon", "-1R").out)


@pytest.mark.parametrize("option", ["--include", "--exclude"])
def test_an_unknown_section_is_refused_with_the_known_ones(bench: Bench, option: str) -> None:
    ran = bench.run("crm_mon", "-1", f"{option}=nodes,nope")
    assert ran.code == exits.USAGE
    assert "counts, dc, " in ran.err and ran.out == ""


@pytest.mark.parametrize(
    ("options", "shown"),
    [
        ([], ["Failed Fencing Actions:", "Pending Fencing Actions:"]),
        (["-m2"], ["Failed Fencing Actions:", "Fencing History:", "Pending Fencing Actions:"]),
        (["-m", "0"], []),
        (["-U", "fencing"], []),
        (["-I", "none,fencing-succeeded"], ["Fencing History:"]),
    ],
)
def test_the_monitor_shows_the_requested_level_of_fencing_history(
    bench: Bench, options: list[str], shown: list[str]
) -> None:
    document = xml.parse(bench.path.read_bytes())
    state = unpack(document, 1_700_000_000)
    given = parse(crm_mon.TABLE, options)
    record = {"target": "n2", "action": "off", "device": "power", "reason": "", "text": "", "began": 1, "ended": 2}
    history = [FenceRequest(**record, outcome=outcome) for outcome in ("done", "failed", "pending")]
    lines = report(state, crm_mon.view_of(given, crm_mon.chosen_sections(given), state), history)
    assert [line for line in lines if "Fencing" in line] == shown
    assert sum("off of n2" in line for line in lines) == len(shown)


def test_every_command_of_crm_resource_has_its_function() -> None:
    for module, function in crm_resource.COMMANDS.values():
        assert callable(getattr(import_module(f"crm.shell.tools.resources.{module}"), function))


def test_the_list_for_test_suites_has_a_line_for_each_resource(bench: Bench) -> None:
    lines = bench.run("crm_resource", "-c").out.splitlines()
    assert all(line.startswith(("Resource: ", "Constraint ")) for line in lines)
    assert any(line.startswith("Resource: primitive ") for line in lines)


@pytest.mark.parametrize(("every_attempt", "lines"), [(False, 2), (True, 4)])
def test_fencings_with_the_same_result_are_shown_once(bench: Bench, every_attempt: bool, lines: int) -> None:
    common = {
        "device": "",
        "by": "n1",
        "client": "",
        "reason": "",
        "text": "",
        "began": 1,
        "ended": 2,
        "outcome": "failed",
    }
    history = [FenceRequest(target, "reboot", **common) for target in ("n2", "n2", "n2", "n3")]
    view = View(sections=frozenset({"fencing-failed"}), every_attempt=every_attempt)
    shown = report(unpack(xml.load(bench.path), 0), view, history)
    assert len([line for line in shown if line.startswith("  * ")]) == lines


def test_the_newest_failure_is_shown_with_any_later_success(bench: Bench) -> None:
    common = {"device": "pdu", "by": "n1", "client": "", "reason": "", "began": 1, "target": "n2", "action": "reboot"}
    ends = [("failed", "no route"), ("failed", "wrong password"), ("done", "")]
    history = [
        FenceRequest(**common, outcome=outcome, text=text, ended=60 * n) for n, (outcome, text) in enumerate(ends, 1)
    ]
    view = View(sections=frozenset({"fencing-failed"}))
    (line,) = [each for each in report(unpack(xml.load(bench.path), 0), view, history) if each.startswith("  * ")]
    assert line.endswith(" (a later attempt succeeded)")
    history[2] = history[2].changed(device="", text="n2 is off on the word of root")
    (line,) = [each for each in report(unpack(xml.load(bench.path), 0), view, history) if each.startswith("  * ")]
    assert line.endswith(" (a person said later that it is off)"), "the device still does not work"
    (line,) = [each for each in report(unpack(xml.load(bench.path), 0), view, history[:2]) if each.startswith("  * ")]
    assert line.endswith(fencing_sentence(history[1]))
