"""A maintenance for now begins at once and lasts, whatever is planned. The policy engine is the judge."""

import time

import pytest
from test_settings_take_effect import by_shell, cluster

from crm.admin.commands.cluster import BeginMaintenance, EndMaintenance, SetAttribute
from crm.admin.commands.command import Author
from crm.admin.commands.nodes import Maintain, Online, Ready, Standby
from crm.admin.verbs import attributes, lifecycle, maintenance, values
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import losses
from crm.admin.verbs.problems import VerbError
from crm.cib import xml
from crm.policy.state import unpack

IN_2200 = 7_260_000_000
LATER = {
    "once": '<date_expression id="d" operation="in_range" start="2200-01-01" end="2201-01-01"/>',
    "recurring": '<date_expression id="d" operation="date_spec"><date_spec id="ds" years="2200"/></date_expression>',
}
UNTIL_2100 = '<date_expression id="d" operation="lt" end="2100-01-01"/>'
SWITCHES = {
    "cluster": ("crm_config", "cluster_property_set", "maintenance-mode", lambda state: state.options.maintenance_mode),
    "node": ("node", "instance_attributes", "maintenance", lambda state: state.nodes[0].maintenance),
    "standby": ("node", "instance_attributes", "standby", lambda state: state.nodes[0].standby),
    "resource": ("primitive", "meta_attributes", "maintenance", lambda state: state.by_id["web"].maintenance),
}
LASTING = [
    ("cluster", BeginMaintenance(), EndMaintenance()),
    ("cluster", SetAttribute(attributes.option("maintenance-mode"), "true"), EndMaintenance()),
    ("node", BeginMaintenance("n1"), EndMaintenance("n1")),
    ("node", Maintain(("n1",)), Ready(("n1",))),
    ("standby", Standby(("n1",)), Online(("n1",))),
    ("resource", BeginMaintenance("web"), EndMaintenance("web")),
]
WINDOWS = [
    (switch, BeginMaintenance(name, "1h"), EndMaintenance(name))
    for switch, name in (("cluster", None), ("node", "n1"), ("resource", "web"))
]


def with_rule(switch, condition, value="true"):
    cib = cluster()
    owner, tag, name, _ = SWITCHES[switch]
    inside = f'<rule id="r" score="0">{condition}</rule><nvpair id="p" name="{name}" value="{value}"/>'
    next(cib.iter(owner)).append(xml.parse_fragment(f'<{tag} id="planned">{inside}</{tag}>'))
    return cib


def run(cib, command):
    command.run(DocumentTarget(cib), Author("crm"))


def holds(cib, switch, at=None):
    return SWITCHES[switch][-1](unpack(cib, at or int(time.time())))


@pytest.mark.parametrize("rule", LATER)
@pytest.mark.parametrize(("switch", "begin", "end"), LASTING + WINDOWS)
def test_work_for_now_leaves_planned_work_alone(rule, switch, begin, end):
    cib = with_rule(switch, LATER[rule])
    for _ in range(2):
        run(cib, begin)
        run(cib, begin)
        assert holds(cib, switch)
        run(cib, end)
        assert (holds(cib, switch), holds(cib, switch, IN_2200)) == (False, True)


@pytest.mark.parametrize("value", ["true", "false"])
@pytest.mark.parametrize(("switch", "begin", "end"), LASTING)
def test_work_for_now_outlasts_a_rule_that_holds(value, switch, begin, end):
    cib = with_rule(switch, UNTIL_2100, value)
    run(cib, begin)
    run(cib, begin)
    assert (holds(cib, switch), holds(cib, switch, IN_2200)) == (True, True)
    run(cib, end)
    assert not holds(cib, switch)


def test_planned_maintenance_does_not_count_as_begun():
    target = DocumentTarget(with_rule("cluster", LATER["once"]))
    with pytest.raises(VerbError, match="is not in maintenance"):
        maintenance.off(target)


def test_other_ways_to_write_the_value_take_effect_too():
    assert holds(by_shell(with_rule("cluster", LATER["once"]), "maintenance-mode", "true"), "cluster")
    cib = with_rule("resource", LATER["once"])
    values.put(DocumentTarget(cib), "web", "maintenance", "true", "meta")
    assert holds(cib, "resource")
    lifecycle.manage(DocumentTarget(cib), "web")
    assert (holds(cib, "resource"), holds(cib, "resource", IN_2200)) == (False, True)


@pytest.mark.parametrize(
    ("switch", "begin"), [each[:2] for each in LASTING + WINDOWS if each[0] in ("node", "standby")]
)
def test_a_contrary_value_until_the_restart_gives_way(switch, begin):
    cib = cluster()
    attributes.put(DocumentTarget(cib), attributes.transient("n1", SWITCHES[switch][2]), "off")
    run(cib, begin)
    assert holds(cib, switch)


def test_a_maintenance_that_stays_overridden_fails_and_changes_nothing():
    cib = cluster("rsc_template t ocf:pacemaker:Dummy meta 9: maintenance=false\nprimitive web @t")
    before = xml.to_text(cib)
    with pytest.raises(VerbError, match="web would not be in maintenance: the value t-"):
        run(cib, BeginMaintenance("web"))
    assert xml.to_text(cib) == before


@pytest.mark.parametrize(("fencing", "rc", "objects"), [("false", 0, True), ("false", 7, False), ("true", 0, False)])
def test_the_end_of_a_maintenance_while_an_absent_node_may_run_the_service(fencing, rc, objects):
    def site(in_maintenance):
        options = f"property stonith-enabled={fencing} maintenance-mode={in_maintenance}"
        cib = cluster(f"node 2: n2\nprimitive web ocf:pacemaker:Dummy\n{options}")
        state = f"""<node_state id="2" uname="n2" in_ccm="false" crmd="offline" join="down" expected="down">
            <lrm id="2"><lrm_resources><lrm_resource id="web" class="ocf" provider="pacemaker" type="Dummy">
            <lrm_rsc_op id="web_last_0" operation="monitor" call-id="1" rc-code="{rc}" op-status="0" interval="0"/>
            </lrm_resource></lrm_resources></lrm></node_state>"""
        cib.find("status").append(xml.parse_fragment(state))
        return cib

    found = [each.text for each in losses.of_edit(site("true"), site("false")) if each.data]
    assert [text.startswith("n2 has left and may still run web.") for text in found] == [True] * objects
