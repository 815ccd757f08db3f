"""What agents and clients rely on, and a comparison with Pacemaker 2.1 on a file cannot show."""

import pytest
from lxml import etree
from tools_cib import CIB, Bench, on_a_file

from crm.admin.commands.cluster import SetAttribute
from crm.admin.commands.nodes import Fence, Standby
from crm.admin.commands.resources import Ban, Restart
from crm.admin.verbs import attributes
from crm.admin.verbs.documents import FileTarget
from crm.api.node_names import spelled
from crm.cib import options
from crm.forecast.review.command import review
from crm.shell.main import start

bench = on_a_file


def test_a_name_is_not_guessed_between_nodes_that_differ_only_in_case() -> None:
    assert [spelled(name, ["db", "DB", "Web"]) for name in ("db", "DB", "Db", "WEB")] == ["db", "DB", "Db", "Web"]


def test_the_case_of_a_name_hides_no_cost(bench: Bench) -> None:
    bench.run("crm_resource", "-r", "d1", "-B", "-N", "n2")
    bench.run("crm_simulate", "-X", "-x", str(bench.path))

    def reviews(node: str) -> list[object]:
        standby = SetAttribute(attributes.permanent(node, "standby"), "on")
        commands = (Fence(node), Standby((node,)), standby, Ban("d1", node), Restart("c", node))
        found = [review(command, FileTarget(str(bench.path))) for command in commands]
        assert all(each.costs() for each in found[:4])
        return [(each.steps, each.costs()) for each in found]

    assert reviews("N1") == reviews("n1")


def test_the_list_of_options_has_each_name_that_the_cluster_reads(bench: Bench) -> None:
    listed = etree.fromstring(bench.run("crm_attribute", "--list-options=cluster", "--output-as=xml").out)
    names = [name for each in options.CLUSTER_PROPERTIES.values() for name in (each.name, *each.aliases)]
    assert listed.xpath("//parameter/@name") == names


@pytest.mark.parametrize(("option", "shown"), [("-VV", False), ("-VVV", True)])
def test_crmsh_gets_no_notices_from_crm_verify(bench: Bench, option: str, shown: bool) -> None:
    ran = bench.run("crm_verify", option, "-X", CIB.replace("<clone", "<master").replace("</clone", "</master"))
    assert (ran.code, "notice:" in ran.err) == (0, shown)


def test_a_question_about_features_collects_no_report(bench: Bench) -> None:
    assert bench.run("crm_report", "--features").out == "2.1.5-vigil: acls cibsecrets systemd\n"
    assert bench.run("crm_report", "-v").out.startswith("crm_report 2.1.5 ")


def test_counting_works_with_the_option_of_pacemaker_3(bench: Bench) -> None:
    bench.run("crm_attribute", "-N", "n1", "-t", "reboot", "-n", "t", "--score", "-v", "value++")
    bench.run("cibadmin", "-M", "--score", "-X", '<nvpair id="status-1-t" value="value+=2"/>')
    assert bench.values("t") == ["8"]


def test_the_shell_finds_nodes_as_the_tools_do(bench: Bench) -> None:
    for line in (
        "resource move d1 N2 forever",
        "node attribute N2 set rack 7",
        "maintenance on N2",
        "maintenance off N2",
    ):
        assert start(line.split()) == 0, line
    assert bench.find("//rsc_location")[0]["node"] == "n2"
    assert [pair["value"] for pair in bench.find("//node[@uname='n2']//nvpair")] == ["7"]


def test_a_role_in_a_rule_of_parameters_is_taken_as_by_crmsh(bench: Bench) -> None:
    line = "configure primitive p ocf:vigil:Dummy params rule $role=Started site eq east state=/p"
    assert start(line.split()) == 0
    assert bench.values("state") == ["/p"]
