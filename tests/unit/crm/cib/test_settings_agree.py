"""Each setting is written in each form. All parts read the same value, or a commit refuses the form."""

import subprocess
import sys
from dataclasses import asdict

import pytest
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.single_values import property_value
from crm.admin.verbs import lifecycle
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import acl, operations, options, values, xml
from crm.cib.inventory import Inventory
from crm.cib.records import rules_in_effect
from crm.cib.settings import Reader
from crm.cib.validation import without_fencing
from crm.cib.validation.verify import check_changes
from crm.core.controller import interlock_guard, properties
from crm.core.fencing import facts
from crm.core.fencing.configuration import read_configuration
from crm.daemon.controller.tiebreak_facts import weight
from crm.forecast.review import data_risks
from crm.forecast.review import values as of_review
from crm.policy.state import unpack

NOW = 1_800_000_000
HOLDS = '<rule id="holds"><date_expression id="holds-1" operation="gt" start="2001-01-01"/></rule>'
ENDED = '<rule id="ended"><date_expression id="ended-1" operation="lt" end="2001-01-01"/></rule>'
DUMMY = 'class="ocf" provider="vigil" type="Dummy"'
WEB = f'<primitive id="web" {DUMMY}/>'


def block(
    identity: str, name: str, value: str, rule: str = "", more: str = "", tag: str = "cluster_property_set"
) -> str:
    return f'<{tag} id="{identity}" {more}>{rule}<nvpair id="{identity}-1" name="{name}" value="{value}"/></{tag}>'


def cib(sets: str = "", resources: str = WEB, defaults: str = "", schema: str = "4.0") -> etree._Element:
    return xml.parse(
        f'<cib validate-with="pacemaker-{schema}" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1"><configuration>'
        f'<crm_config>{sets}</crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>'
        f"<resources>{resources}</resources><constraints/><rsc_defaults>{defaults}</rsc_defaults></configuration><status/></cib>"
    )


def decided(document: etree._Element, now: int = NOW) -> etree._Element:
    """Return the CIB as the members have it after the DC has decided."""
    if change := rules_in_effect.correction(document, now):
        assert isinstance(operations.apply(document, change, check=check_changes), operations.Applied)
    assert rules_in_effect.correction(document, now) is None
    return document


def forms(name: str, wanted: str, other: str, tag: str = "cluster_property_set") -> dict[str, str]:
    """Return sets in which `wanted` is in effect."""

    def one(identity: str, value: str, rule: str = "", more: str = "") -> str:
        return block(identity, name, value, rule, more, tag)

    twice = f'<nvpair id="again" name="{name}" value="{other}"/></{tag}>'
    return {
        "later set": one("a", other) + one("b", wanted),
        "score": one("a", wanted, more='score="5"') + one("b", other),
        "twice in a set": one("a", wanted).replace(f"</{tag}>", twice),
        "pair by id-ref": one("a", wanted, more='score="-1"')
        + one("b", other)
        + f'<{tag} id="c"><nvpair id-ref="a-1"/></{tag}>',
        "set by id-ref": one("a", wanted) + one("b", other) + f'<{tag} id-ref="a"/>',
        "rule holds": one("a", other) + one("b", wanted, HOLDS),
        "rule has ended": one("a", wanted) + one("b", other, ENDED),
        "rule by id-ref": one("z", other, HOLDS, 'score="-1"')
        + one("a", other)
        + one("b", wanted, '<rule id-ref="holds"/>'),
    }


def two_values(option: options.Option) -> tuple[str, str]:
    """Return a value that is not the default, and another one."""
    if option.type is values.BOOLEAN:
        return ("No", "true") if option.default == "true" else ("Yes", "false")
    if choices := [each for each in option.type.choices if each != option.default]:
        return choices[-1], option.default
    return "7", "9"


def answers(document: etree._Element, name: str) -> dict[str, object]:
    """Return what each part makes of the cluster options."""
    controller = (
        *(properties.dc_deadtime_ms, properties.recheck_interval_ms, properties.transition_delay_ms),
        *(properties.shutdown_escalation_ms, properties.crm_restart_grace_ms, properties.watchdog_timeout_ms),
        *(properties.fencing_action, properties.fencing_enabled, properties.node_pending_ms, properties.fences_unseen),
        *(properties.start_failure_is_fatal, properties.probes_at_startup, properties.ignores_quorum),
        *(properties.shutdown_lock, properties.node_action_limit, properties.load_threshold_percent),
        properties.fencing_max_attempts,
    )
    engine = unpack(document, NOW).options
    fencer = read_configuration(document, {}, 0, agreed=True)  # This member's clock is wrong.
    assert engine.fencing_enabled == fencer.enabled == properties.fencing_enabled(document)
    assert engine.fencing_enabled == facts.configured(document).enabled != without_fencing.is_disabled(document)
    assert engine.fencing_action == fencer.action == properties.fencing_action(document)
    assert engine.shutdown_lock == properties.shutdown_lock(document)
    assert engine.start_failure_is_fatal == properties.start_failure_is_fatal(document)
    return {
        "engine": asdict(engine),
        "controller": [read(document) for read in controller],
        "any member": None if name in options.OF_THE_ENGINE else properties.setting(document, name).text,
        "fencer": fencer,
        "access lists": acl.restricted(document, "alice"),
        "review": [str(each) for each in data_risks._allowed_nowhere(document)],  # noqa: SLF001
        "get-property": property_value(Configuration(document), name),
    }


@pytest.mark.parametrize("name", sorted(options.CLUSTER_PROPERTIES.keys() - {options.RULES_IN_EFFECT}))
def test_all_parts_agree_on_an_option(name: str) -> None:
    option = options.CLUSTER_PROPERTIES[name]
    wanted, other = two_values(option)
    expected = answers(cib(block("a", name, wanted)), name)
    assert expected["get-property"] == wanted
    written = forms(name, wanted, other)
    written["first set"] = block("cib-bootstrap-options", name, wanted) + block("b", name, other, more='score="5"')
    for alias in option.aliases:
        written[alias] = block("a", alias, wanted)
        written[f"before {alias}"] = block("a", name, wanted) + block("b", alias, other)
    for form, sets in written.items():
        assert answers(decided(cib(sets)), name) == expected, form
    unset = answers(cib(), name)
    for word in ("#default", *(() if option.type is values.TEXT else ("default",))):
        assert answers(cib(block("a", name, word)), name) == unset, word


@pytest.mark.parametrize("schema", ["2.10", "3.9", "4.0"])
@pytest.mark.parametrize("name", ["fencing-action", "stonith-action"])
def test_poweroff_means_off_in_every_schema(schema: str, name: str) -> None:
    assert answers(cib(block("a", name, "poweroff"), schema=schema), name)["fencer"].action == "off"


@pytest.mark.parametrize(("schema", "enabled"), [("2.10", False), ("4.0", True)])
def test_underscores_count_in_the_schemas_that_had_them(schema: str, enabled: bool) -> None:
    assert (
        answers(cib(block("a", "stonith_enabled", "false"), schema=schema), "stonith-enabled")["fencer"].enabled
        is enabled
    )


def test_the_members_follow_the_clock_of_the_dc() -> None:
    window = '<rule id="r"><date_expression id="d" operation="in_range" start="2030-01-01" end="2030-01-02"/></rule>'
    document, start = cib(block("window", "stonith-enabled", "false", window)), 1_893_456_000
    seen = [properties.fencing_enabled(decided(document, now)) for now in (start - 1, start, start + 2 * 86400)]
    assert seen == [True, False, True]
    operations.apply(document, operations.Operation(operations.Kind.DELETE, xpath="//*[@id='window']"))
    assert Reader(decided(document)).options() == {}


def test_rules_that_only_the_engine_reads_are_not_recorded() -> None:
    stopped = (
        f'<primitive id="web" {DUMMY}>{block("m", "target-role", "Stopped", ENDED, tag="meta_attributes")}</primitive>'
    )
    assert rules_in_effect.correction(cib(block("a", "maintenance-mode", "true", HOLDS), stopped), NOW) is None


@pytest.mark.parametrize(
    ("before", "operation", "text"),
    [
        ("", "create", block("a", "enable-acl", "true", HOLDS)),
        (block("a", "enable-acl", "true"), "modify", f'<cluster_property_set id="a">{HOLDS}</cluster_property_set>'),
        (block("a", "batch-limit", "1", HOLDS), "modify", '<nvpair id="a-1" name="enable-acl"/>'),
    ],
)
def test_a_commit_refuses_a_rule_for_the_access_lists(before: str, operation: str, text: str) -> None:
    with pytest.raises(ApiError, match="enable-acl cannot depend on a rule"):
        DocumentTarget(cib(before)).call("cib.apply", operation=operation, scope="crm_config", xml=text)


@pytest.mark.parametrize("rule", [HOLDS, ENDED])
def test_a_stored_rule_can_only_add_protection(rule: str) -> None:
    for plain, ruled in (("false", "true"), ("true", "false")):
        document = cib(block("a", "enable-acl", plain) + block("b", "enable-acl", ruled, rule))
        DocumentTarget(document).call(
            "cib.apply", operation="create", scope="crm_config", xml=block("c", "batch-limit", "1")
        )
        assert acl.restricted(document, "alice")
        assert property_value(Configuration(document), "enable-acl") == "true"


def places(name: str, wanted: str, other: str, agent: str = DUMMY) -> dict[str, etree._Element]:
    """Return CIBs in which the primitive `r` has `wanted` as a meta-attribute."""

    def meta(identity: str, value: str, more: str = "") -> str:
        return block(identity, name, value, more=more, tag="meta_attributes")

    plain = f'<primitive id="r" {agent}/>'
    template = f'<template id="t" {agent}>{{}}</template><primitive id="r" template="t">{{}}</primitive>'
    by_agent = '<rule id="r1"><rsc_expression id="r2" type="Other"/></rule>'
    own = forms(name, wanted, other, "meta_attributes")
    return {
        **{form: cib(resources=f'<primitive id="r" {agent}>{sets}</primitive>') for form, sets in own.items()},
        "template": cib(resources=template.format(meta("a", wanted), ""), defaults=meta("b", other)),
        "before the template": cib(resources=template.format(meta("a", other), meta("b", wanted))),
        "template with a score": cib(resources=template.format(meta("a", wanted, 'score="1"'), meta("b", other))),
        "group": cib(resources=f'<group id="g">{meta("a", wanted)}{plain}</group>', defaults=meta("b", other)),
        "defaults": cib(resources=plain, defaults=meta("a", wanted)),
        "defaults of another agent": cib(
            resources=plain, defaults=meta("a", wanted) + block("b", name, other, by_agent, tag="meta_attributes")
        ),
    }


@pytest.mark.parametrize("name", ["target-role", "is-managed", "maintenance", "priority", "allow-migrate", "requires"])
def test_the_reader_and_the_review_agree_with_the_engine_on_a_meta_attribute(name: str) -> None:
    wanted, other = two_values(options.RESOURCE_META[name])
    for form, document in places(name, wanted, other).items():
        element = document.find(".//primitive")
        found = Reader(document, NOW).meta(element, name)
        engine = next(each for each in unpack(document, NOW).all_resources if each.id == "r")
        assert (
            found.given == engine.meta[name] == of_review.values(document, element, "meta_attributes")[name] == wanted
        ), form
        assert wanted in (found.pair.get("value"), Reader(document).resolve("nvpair", "a-1").get("value"))


def test_the_daemons_agree_with_the_engine_on_meta_attributes() -> None:
    for form, document in places("priority", "100", "5").items():
        assert weight(decided(document), ["r"]) == 100, form
    for form, document in places("requires", "Quorum", "fencing").items():
        assert interlock_guard._starts_early(document), form  # noqa: SLF001
    for wanted, other, devices in (("Stopped", "Started", 0), ("Started", "Stopped", 1)):
        for form, document in places("target-role", wanted, other, 'class="stonith" type="fence_x"').items():
            assert len(read_configuration(decided(document), {}, 0, agreed=True).devices) == devices, form
            assert len(read_configuration(document, {}, NOW).devices) == devices, form


@pytest.mark.parametrize(
    ("name", "wanted", "other"), [("globally-unique", "true", "false"), ("clone-node-max", "2", "1")]
)
def test_all_parts_agree_whether_a_clone_is_unique(name: str, wanted: str, other: str) -> None:
    for form, sets in forms(name, wanted, other, "meta_attributes").items():
        for own, defaults in ((sets, ""), ("", sets)):
            document = decided(cib(resources=f'<clone id="c">{own}{WEB}</clone>', defaults=defaults))
            assert unpack(document, NOW).resources[0].unique, form
            assert Inventory.of(document).histories == {"web:"}, form


def test_a_clone_may_be_promotable_by_default() -> None:
    document = cib(
        resources=f'<clone id="c">{WEB}</clone>', defaults=block("a", "promotable", "on", tag="meta_attributes")
    )
    assert unpack(document, NOW).resources[0].promotable and lifecycle.is_promotable(document.find(".//clone"))


def test_the_reader_agrees_with_the_engine_on_node_attributes_and_parameters() -> None:
    on_site = '<rule id="s"><expression id="e" attribute="site" operation="eq" value="north"/></rule>'
    ports = block("p", "port", "1", tag="instance_attributes") + block(
        "q", "port", "2", on_site, tag="instance_attributes"
    )
    for form, sets in forms("site", "north", "south", "instance_attributes").items():
        document = cib(resources=f'<primitive id="web" {DUMMY}>{ports}</primitive>')
        document.find(".//node").extend(etree.fromstring(f"<node>{sets}</node>"))
        state, reader = unpack(document, NOW), Reader(document, NOW)
        assert reader.attribute("n1", "site").given == state.nodes[0].attributes["site"] == "north", form
        found = [reader.parameters(document.find(".//primitive"), node.name) for node in state.nodes]
        assert found == [state.operations.parameters(state.resources[0], node) for node in state.nodes]
        assert found == [{"port": "2"}, {"port": "1"}]


def test_the_reader_does_not_load_the_engine() -> None:
    program = "import sys, crm.cib.settings; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    assert "crm.cib.settings" in loaded and "crm.policy" not in loaded
