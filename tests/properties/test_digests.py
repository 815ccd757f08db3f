"""An unchanged definition never restarts a service, whatever its characters and whoever has recorded its digest."""

import random

import pytest
from lxml import etree

from agents.types import AgentId, OperationResult
from crm.cib.digest import operation_digest
from crm.core.controller.transitions.graph import parse
from crm.core.executor.history import LrmWriter, entries
from crm.core.executor.types import AgentTraits, Order
from crm.policy.schedule import schedule

NOW = 1_700_000_000
AGENT = AgentId("ocf", "test", "Service")
PIECES = (*"\t\n\r\x7f\x85\xa0\u2028\ufeff\ufffdäß€😀 <>&\"'\\#:=%$,;/aZ09_-.", "&#xA;", "&amp;", "\\n", "]]>", "\r\n")
NAMES = ("command", "Command", "2nd", "a-b", "größe", "a b", "a:b", "xmlns", "xml:lang", "-x", "a=b", "€")
CIB = """<cib validate-with="pacemaker-4.0" crm_feature_set="3.20.0" have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="f" name="fencing-enabled" value="false"/></cluster_property_set>
</crm_config><nodes><node id="1" uname="n1"/></nodes><resources><primitive id="app" class="ocf" provider="test"
type="Service"><instance_attributes id="own"/><operations><op id="m" name="monitor" interval="10s">
<instance_attributes id="extra"/></op></operations></primitive></resources><constraints/></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"""

OF_PACEMAKER_2 = {
    "a\nbcdef": "074b8aacd8b0a8e5ceaaa190481ee858",
    "a\tbcdef": "2b902ed12b7336762004382298c8942a",
    "a\rbcdef": "1c607f91fc914821a933a41bad25ae5c",
    "a'bcdef": "47346a6fca923fc70f10db7d0c350c7a",
    "a\x7fbcdef": "637f2f0497c72484009584c8ecc66b5a",
    "a€bcdef": "13f9a8a3f881ff3db01a03b4a4e7419d",
}
"""The digests that `crm_simulate -S` of Pacemaker 2.1.5 has recorded for these values of the parameter `x`."""
SCRIPT = "echo 'a'\n\tsleep 9\r"
OF_OLDER_EXECUTORS, OF_OLDER_ENGINES = "81c80299f79edfed76e9c3bf21f0bf7f", "732aa72931a92700c332c1b21a4e0b19"
"""The digests of `x=SCRIPT` in the releases that had two functions for them."""


def cluster(own: dict[str, str], extra: dict[str, str] | None = None) -> etree._Element:
    cib = etree.fromstring(CIB)
    for where, values in (("own", own), ("extra", extra or {})):
        for number, (name, value) in enumerate(values.items()):
            pair = {"id": f"{where}-{number}", "name": name, "value": value}
            etree.SubElement(cib.find(f".//*[@id='{where}']"), "nvpair", pair)
    return cib


def started(cib: etree._Element, traits: AgentTraits) -> etree._Element:
    """Return the CIB after the first transition has passed through the controller and the executor."""
    recorded = {}
    actions = (synapse.action for synapse in parse(schedule(cib, NOW, masked=False).to_xml()).synapses)
    for call, action in enumerate(sorted(actions, key=lambda each: (each.interval_ms, each.task)), 1):
        key = f"{action.id}:1:{action.target_rc}:11111111-2222-3333-4444-555555555555"
        order = Order("app", AGENT, action.task, key, action.interval_ms, action.target_rc, action.parameters, traits)
        entry, _ = entries(order, OperationResult(action.target_rc), call, "n1", NOW)
        recorded[entry["id"]] = entry
    cib.find("status/node_state").append(etree.fromstring(LrmWriter("1").text([("app", AGENT, [*recorded.values()])])))
    return etree.fromstring(etree.tostring(cib))


def tasks(cib: etree._Element, masked: bool = False) -> set[str]:
    return {action.task for action in schedule(cib, NOW, masked=masked).synapses}


@pytest.mark.parametrize("seed", range(100))
def test_only_a_changed_definition_has_an_effect(seed: int) -> None:
    source = random.Random(seed)

    def some(least: int) -> dict[str, str]:
        names = source.sample(NAMES, source.randint(least, 3))
        return {name: "".join(source.choices(PIECES, k=source.randint(0, 6))) for name in names}

    own = some(1)
    declared = tuple(name for name in own if " " not in name)  # A history separates these names by blanks.
    traits = AgentTraits(source.choice((None, (), declared[:1])), source.choice(((), declared[-1:])))
    cib = started(cluster(own, some(0)), traits)
    assert tasks(cib) == tasks(cib, masked=True) == set()
    pair = cib.find(".//nvpair[@id='own-0']")
    pair.set("value", pair.get("value") + source.choice(PIECES))
    assert tasks(cib) & {"stop", "reload-agent"}


def with_digest(value: str, digest: str, origin: str) -> etree._Element:
    cib = started(cluster({"x": value}), AgentTraits(restart=("x",)))
    start = cib.find(".//lrm_rsc_op[@operation='start']")
    start.attrib.update({"op-digest": digest, "op-restart-digest": digest, "crm-debug-origin": origin})
    return cib


@pytest.mark.parametrize(
    ("value", "digest", "origin"),
    [(SCRIPT, OF_OLDER_EXECUTORS, "vigil"), *((*each, "do_update_resource") for each in OF_PACEMAKER_2.items())],
)
def test_an_upgrade_or_a_takeover_restarts_nothing(value: str, digest: str, origin: str) -> None:
    assert tasks(with_digest(value, digest, origin)) == set()
    assert "stop" in tasks(with_digest(f"{value}.", digest, origin))


def test_an_older_dc_accepts_the_digests_of_a_newer_member() -> None:
    assert operation_digest({"x": SCRIPT}) == OF_OLDER_ENGINES


@pytest.mark.parametrize(("before", "after"), [("a    b", "a\tb"), ("a\\nb", "a\nb")])
def test_the_spelling_of_pacemaker_2_hides_no_change_of_what_vigil_has_started(before: str, after: str) -> None:
    assert "stop" in tasks(with_digest(after, operation_digest({"x": before}), "vigil"))
