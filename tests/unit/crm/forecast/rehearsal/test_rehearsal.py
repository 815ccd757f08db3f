"""Rehearsed faults: the fate of the services, the nodes that continue, and the report."""

import json
from pathlib import Path

import pytest
from lxml import etree

from crm.forecast.rehearsal import assumed, run
from crm.forecast.rehearsal.fault_simulation import Times, begin
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import Question, Rehearsal, Result, rehearse
from crm.forecast.rehearsal.votes import Votes
from crm.policy.forecast import MAX_ROUNDS, until_idle
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline.tree import run as crm
from crm.shell.pages import rehearsal
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

NOW = 1_700_000_000
MONITOR = '<operations><op id="{0}-m" name="monitor" interval="10s"/></operations>'
SITE = """\
primitive fence stonith:fence_vigil_lab
primitive db ocf:vigil:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted
clone dbs db meta promotable=true
primitive ip ocf:vigil:IPaddr params ip=10.0.0.9 op monitor interval=5s
primitive web ocf:vigil:WebServer op monitor interval=10s
group front ip web
colocation front-db inf: front dbs:Promoted
order front-after Mandatory: dbs:promote front:start
primitive lonely ocf:vigil:Dummy
location l lonely -inf: b
location l2 lonely -inf: c
"""


def cluster(nodes: str, resources: str, constraints: str = "", options: str = "") -> etree._Element:
    """Return a cluster before its first decision, with all nodes online."""
    names = nodes.split()
    listed = "".join(f'<node id="{number}" uname="{name}"/>' for number, name in enumerate(names, 1))
    pairs = "".join(
        f'<nvpair id="o-{name}" name="{name}" value="{value}"/>'
        for name, _, value in (each.partition("=") for each in options.split())
    )
    cib = etree.fromstring(
        f'<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config><cluster_property_set id="o">{pairs}'
        f'</cluster_property_set></crm_config><nodes>{listed}</nodes><resources><primitive id="fence" class="stonith" type="x"/>{resources}</resources>'
        '<rsc_defaults><meta_attributes id="d"><nvpair id="d-s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>'
        f"<constraints>{constraints}</constraints></configuration><status/></cib>"
    )
    assumed.all_is_well(cib)
    return cib


def primitive(name: str, monitor: bool = True) -> str:
    return f'<primitive id="{name}" class="ocf" provider="vigil" type="Dummy">{MONITOR.format(name) if monitor else ""}</primitive>'


def ask(
    cib: etree._Element, *, votes: Votes | None = None, tie_breaker: bool = False, double: bool = False
) -> Rehearsal:
    names = [str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")]
    votes = votes or Votes({name: number for number, name in enumerate(names, 1)})
    return rehearse(Question(cib, NOW, votes, Times(fence_ms=500), tie_breaker, double))


def single(rehearsal: Rehearsal, text: str) -> Result:
    (found,) = (result for result in rehearsal.results if [str(fault) for fault in result.faults] == [text])
    return found


def test_a_service_moves_when_its_node_dies_and_is_away_until_it_is_fenced() -> None:
    found = ask(cluster("a b c", primitive("web")))
    (where,) = (fault.node for result in found.results for fault in result.faults if fault.kind == "resource")
    for node in ("a", "b", "c"):
        outcome = single(found, f"node {node} dies").outcomes["web"]
        assert (outcome.effect, outcome.away_ms) == ((Effect.MOVED, 2500) if node == where else (Effect.NONE, 0))
    assert single(found, f"web fails on {where}").outcomes["web"].effect is Effect.RESTARTED


def test_a_service_bound_to_one_node_dies_with_it_and_the_constraints_are_named() -> None:
    banned = '<rsc_location id="only-a" rsc="web" node="b" score="-INFINITY"/>'
    found = ask(cluster("a b", primitive("web"), banned))
    lost = single(found, "node a dies")
    assert lost.down() == ("web",)
    assert "only-a" in lost.reasons["web"]


def test_a_resource_without_a_monitor_is_named() -> None:
    found = ask(cluster("a b", primitive("web", monitor=False)))
    assert [each.resource for each in found.unwatched] == ["web"]


def test_two_deaths_of_three_take_the_quorum_and_everything_with_it() -> None:
    found = ask(cluster("a b c", primitive("web")), double=True)
    assert all(not result.down() for result in found.results if len(result.faults) == 1)
    worse = {tuple(map(str, result.faults)): services for result, services in run.beyond_single(found)}
    assert worse["node a dies", "node b dies"] == ("web",)


def test_the_tie_breaker_is_needed_when_one_of_two_is_dead() -> None:
    rules = Rules(tie_breaker="ping", tie_shared=True)
    votes = Votes({"a": 1, "b": 2}, forecast.whole({1: 1, 2: 1}, 2, rules))
    found = ask(cluster("a b", primitive("web")), votes=votes, tie_breaker=True, double=True)
    assert not single(found, "node a dies").down()
    assert not single(found, "the tie-breaker is lost").down()
    worse = {tuple(map(str, result.faults)) for result, _ in run.beyond_single(found)}
    assert ("node a dies", "the tie-breaker is lost") in worse


def test_pairs_give_the_same_in_one_process_and_in_several(monkeypatch: pytest.MonkeyPatch) -> None:
    cib = cluster("a b c", "".join(primitive(f"r{number}") for number in range(4)))
    alone = ask(cib, double=True)
    monkeypatch.setattr(run, "WORTH_A_POOL", 1)
    assert ask(cib, double=True) == alone


def test_the_command_rehearses_a_file_and_an_edited_configuration(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "shop.xml"
    path.write_bytes(etree.tostring(cluster("a b c", "")))
    site = tmp_path / "site.crm"
    site.write_text(SITE.replace("primitive fence stonith:fence_vigil_lab\n", ""))
    page = tmp_path / "page.html"
    assert crm(["--cib", str(path), "rehearse", "--with", str(site), "--html", str(page)]) == 1
    said = capsys.readouterr().out
    assert "DOWN: lonely" in said
    assert "moved: dbs, front" in said
    assert "The constraints l and l2 together leave no node for lonely" in said
    assert b"lonely" not in path.read_bytes()
    assert '<td class="down"' in page.read_text()

    assert crm(["--cib", str(path), "rehearse", "--with", str(site), "--html", str(page), "--json"]) == 1
    told = json.loads(capsys.readouterr().out)
    assert told["fails"] and not told["all_clear"]
    lost = next(each for each in told["results"] if each["faults"][0]["kind"] == "node" and each["reasons"])
    assert lost["affected"]["lonely"].items() >= {"effect": "down", "away_ms": None}.items()


def test_user_text_is_escaped_on_the_page() -> None:
    found = ask(cluster("a b", primitive("web")))
    page = rehearsal.html(found, "<script>alert(1)</script>")
    assert "<script>" not in page


@pytest.mark.parametrize("grouped", [False, True])
def test_a_node_without_the_agent_is_no_way_out_whatever_an_earlier_probe_said(grouped: bool) -> None:
    cib = cluster("a b", f'<group id="g">{primitive("ip")}{primitive("web")}</group>' if grouped else primitive("web"))
    while not (transition := schedule(cib, NOW)).idle:
        execute(cib, transition, NOW, realistic=True)
    (where,) = {place.node for place in begin(cib, NOW, Votes({"a": 1, "b": 2}))[0].placement["web"]}
    other = "b" if where == "a" else "a"
    assert single(ask(cib), f"node {where} dies").down() == ()
    assumed.agents_are_missing(cib, where, ["web"], NOW + 1)
    assert single(ask(cib), f"node {where} dies").down() == (), "a running service stays where it is"
    assumed.agents_are_missing(cib, other, ["web"], NOW + 1)
    found = ask(cib)
    assert single(found, f"node {where} dies").down() == ("g" if grouped else "web",)
    assert single(found, f"node {other} dies").down() == ()


def test_a_rehearsal_says_that_a_lost_node_could_not_be_fenced(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "cib.xml"
    stopped = '<meta_attributes id="m"><nvpair id="m-t" name="target-role" value="Stopped"/></meta_attributes>'
    for text, expected in (("", False), (stopped, True)):
        cib = cluster("a b", primitive("web"))
        device = cib.find("configuration/resources/primitive")
        assert device is not None
        device.extend([etree.fromstring(text)] if text else [])
        path.write_bytes(etree.tostring(cib))
        crm(["--cib", str(path), "rehearse"])
        assert ("fence is stopped, and no other device can fence" in capsys.readouterr().out) is expected


@pytest.mark.parametrize("strategy", ["utilization", "balanced", "minimal"])
def test_a_cluster_with_capacities_comes_to_rest(strategy: str) -> None:
    """Each of its transitions has pseudo-actions, even if there is nothing to do."""
    cib = cluster("a b c", primitive("web"), options=f"placement-strategy={strategy}")
    for each in cib.xpath("configuration/nodes/node | //primitive[@id='web']"):
        pairs = etree.SubElement(each, "utilization", id=f"u-{each.get('id')}")
        etree.SubElement(pairs, "nvpair", id=f"cpu-{each.get('id')}", name="cpu", value="2")
    found = ask(cib)
    assert found.results and not any(result.restless for result in found.results)
    assert len(list(until_idle(cib, schedule(cib, NOW), NOW))) < MAX_ROUNDS
