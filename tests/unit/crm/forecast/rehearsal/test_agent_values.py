"""Plans, previews and `crm why` follow the attributes and promotion scores that agents set."""

from dataclasses import replace
from pathlib import Path

import pytest
from lxml import etree
from test_computed_causes import MANY, POWER, settled
from test_fence_reach import edited, site
from test_rehearsal import NOW, single

from crm.admin.commands import nodes, resources
from crm.admin.commands.costs import Kind
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.edit_costs import protection
from crm.forecast.rehearsal.inputs import of_file
from crm.forecast.rehearsal.outcome import Effect
from crm.forecast.rehearsal.run import Rehearsal, rehearse
from crm.forecast.rehearsal.votes import Votes
from crm.forecast.review import next_transitions
from crm.forecast.review.command import Review, review
from crm.forecast.review.plan import MEASURING
from crm.forecast.why.answer import answer
from crm.policy.simulate import StatusSection
from crm.shell.commandline.tree import run as crm
from crm.shell.pages.rehearsal import describe
from messaging.quorum import forecast
from messaging.quorum.votes import Rules

WATCHED = "op monitor interval=10s"
VIP = f"primitive vip ocf:vigil:Dummy {WATCHED}"
AGENTS = {
    "pingd": "ocf:pacemaker:ping params host_list=10.0.0.1",
    "gateway": 'ocf:pacemaker:ping params host_list="10.0.0.1 10.0.0.2" name=gateway multiplier=100',
    "ethmonitor-eth1": "ocf:heartbeat:ethmonitor params interface=eth1",
    "uplink": "ocf:heartbeat:ethmonitor params interface=eth1 name=uplink",
    "check": "ocf:vigil:Check params command=true",
    "proxy": "ocf:vigil:Check params command=true attribute=proxy",
    "opa-sensor": "ocf:pacemaker:attribute",
    "ifspeed": "ocf:pacemaker:ifspeed params iface=eth1",
}
UNKNOWN = "ocf:acme:Sensor"
STANDBY = "node a attributes standby=on\nnode b attributes standby=on"
EVERYTHING_OFF = "property stop-all-resources=true"


def measured(name: str = "pingd", agent: str = "", *more: str) -> etree._Element:
    """Return a cluster in which vip needs an attribute that the clone `sensors` sets."""
    sensors = f"primitive sensor {agent or AGENTS[name]} {WATCHED}\nclone sensors sensor"
    return site("a b", POWER, VIP, sensors, f"location net vip rule -inf: not_defined {name} or {name} lte 0", *more)


def put(cib: etree._Element, node: str, name: str, value: str) -> etree._Element:
    StatusSection(cib, NOW).set_attributes(node, "", {name: value})
    return settled(cib)


def steps(found: Review) -> list[str]:
    return [f"{each.change} {each.where}" for each in found.steps or () if each.what == "vip"]


def proposed(cib: etree._Element, name: str = "vip") -> list[str]:
    return [each.command for way in answer(cib, NOW, name).ways or () for each in way.proposals]


@pytest.mark.parametrize("name", AGENTS)
def test_a_service_stops_and_starts_with_the_agent_of_its_attribute(name: str) -> None:
    found = review(resources.stop("sensors"), DocumentTarget(measured(name)))
    assert found.plan is not None
    assert found.plan.lost() == ("vip",)
    stopped = settled(found.after)
    assert proposed(stopped) == ["crm resource start sensors"]
    back = review(resources.start("sensors"), DocumentTarget(stopped))
    assert back.plan is not None
    assert [each.split()[0] for each in steps(back)] == ["Start"]
    assert any(name in each for each in back.plan.depends_on) is (name != "opa-sensor")


@pytest.mark.parametrize(
    ("agent", "words", "said"),
    [
        (AGENTS["gateway"], "resource stop sensors --safe", "others would be disturbed"),
        (UNKNOWN, "resource stop sensors --safe", "It is not known whether sensor changes it"),
        (AGENTS["gateway"], "--preview resource stop sensors", "Stop vip"),
        (UNKNOWN, "--preview resource stop sensors", "vip depends on the attribute gateway"),
        (AGENTS["gateway"], "--preview -F configure delete sensor", "Stop vip"),
    ],
)
def test_the_shell_gives_no_all_clear(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], agent: str, words: str, said: str
) -> None:
    file = tmp_path / "cib.xml"
    file.write_bytes(before := etree.tostring(measured("gateway", agent)))
    assert crm(["--cib", str(file), *words.split()]) == (1 if "--safe" in words else 0)
    assert said in " ".join("".join(capsys.readouterr()).split())
    assert file.read_bytes() == before


@pytest.mark.parametrize("name", ["vip", "other"])
def test_a_resource_that_sets_nothing_stops_without_a_doubt(name: str) -> None:
    cib = measured("quality", UNKNOWN, "primitive other ocf:heartbeat:IPaddr2")
    assert review(resources.stop(name), DocumentTarget(cib)).costs(frozenset((Kind.OTHERS,))) == ()


def test_a_plan_says_that_the_cluster_decides_between_the_stops_of_an_attributes_agents() -> None:
    stopping, unrelated = (
        review(resources.stop(name), DocumentTarget(measured("gateway"))) for name in ("sensors", "vip")
    )
    assert stopping.plan is not None and unrelated.plan is not None
    assert (stopping.plan.depends_on, unrelated.plan.depends_on) == ((MEASURING,), ())


def test_a_standby_has_no_doubt_about_what_it_leaves_behind() -> None:
    found = review(nodes.Standby(("b",)), DocumentTarget(measured("quality", UNKNOWN)))
    assert found.plan is not None
    assert found.plan.depends_on == ()


def test_a_large_cluster_is_followed_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(next_transitions, "MAX_RESOURCES", 1)
    assert steps(review(resources.stop("sensors"), DocumentTarget(measured())))[0].startswith("Stop")


@pytest.mark.parametrize(("edit", "stops"), [("name=other", True), ("multiplier=5", False)])
def test_an_edit_of_the_agent_counts(edit: str, stops: bool) -> None:
    cib = measured()
    found = Review(cib, edited(cib, f"primitive sensor {AGENTS['pingd']} {edit} {WATCHED}"))
    assert bool(steps(found)) is stops


def test_after_a_restart_an_agent_measures_what_it_has_measured_before() -> None:
    cib = put(measured("check", "", "location home vip 50: a"), "a", "check", "0")
    assert steps(review(resources.Restart("sensors"), DocumentTarget(cib))) == ["Stop b", "Start b"]


@pytest.mark.parametrize(("agent", "name"), [("HealthCPU", "#health-cpu"), ("HealthSMART", "#health-smart")])
def test_only_some_health_agents_take_their_verdict_along(agent: str, name: str) -> None:
    sensors = f"primitive sensor ocf:pacemaker:{agent}\nclone sensors sensor meta allow-unhealthy-nodes=true"
    cib = site("a b", POWER, VIP, sensors, "location home vip 500: a", "property node-health-strategy=migrate-on-red")
    found = review(resources.stop("sensors"), DocumentTarget(put(cib, "a", name, "red")))
    assert steps(found) == (["Move b -> a"] if agent == "HealthSMART" else [])


@pytest.mark.parametrize(
    ("setting", "command"), [(STANDBY, "crm node online"), (EVERYTHING_OFF, "stop-all-resources=false")]
)
@pytest.mark.parametrize("agent", ["ocf:vigil:Stateful", "ocf:linbit:drbd", "ocf:acme:Database", *AGENTS, UNKNOWN])
def test_a_value_that_a_stopped_agent_lacks_is_no_reason_against_its_start(
    setting: str, command: str, agent: str
) -> None:
    if agent in AGENTS or agent == UNKNOWN:
        cib = measured(agent) if agent in AGENTS else measured("quality", agent)
    else:
        primary = f"primitive db {agent}\nclone dbs db meta promotable=true\ncolocation with inf: vip dbs:Promoted"
        cib = site("a b", POWER, VIP, primary)
    cib = settled(cib, setting)
    for attributes in cib.iterfind("status/node_state/transient_attributes/*"):
        del attributes[:]
    assert command in proposed(cib)[0]
    undone = edited(cib, setting.replace("=on", "=off").replace("=true", "=false"))
    assert steps(Review(cib, undone))[0].startswith("Start")


def test_a_proposal_names_what_it_assumes() -> None:
    lines = answer(settled(measured(), STANDBY), NOW, "vip").lines()
    assert "vip depends on the attribute pingd. It is not known what sensor will measure." in lines


def test_the_agent_is_found_in_a_part_of_a_large_cluster() -> None:
    assert proposed(settled(measured("uplink", "", MANY), STANDBY))[0].startswith("crm node online")


def test_an_unknown_agent_is_assumed_to_satisfy_the_rule() -> None:
    sensors = f"primitive sensor {UNKNOWN}\nclone sensors sensor"
    cib = site("a b", POWER, VIP, sensors, "location net vip rule -inf: link ne up or not_defined link")
    assert {pair.get("value") for pair in cib.iterfind("status//nvpair[@name='link']")} == {"up"}


def with_tie_breaker(cib: etree._Element, host: str) -> Rehearsal:
    votes = Votes({"a": 1, "b": 2}, forecast.whole({1: 1, 2: 1}, 2, Rules(tie_breaker="ping", tie_shared=True)))
    return rehearse(replace(of_file(cib), votes=votes, tie_breaker=True, tie_hosts=frozenset((host,))))


@pytest.mark.parametrize(
    ("name", "agent", "host", "down", "uncertain"),
    [
        ("pingd", "", "10.0.0.1", ("vip",), False),
        ("pingd", "", "10.0.0.9", (), False),
        ("pingd", "", "router", (), True),
        ("gateway", "", "10.0.0.1", (), False),
        ("check", 'ocf:vigil:Check params command="ping -c1 10.0.0.1"', "10.0.0.1", (), True),
        ("check", 'ocf:vigil:Check params command="ping -c1 10.0.0.11"', "10.0.0.1", (), False),
    ],
)
def test_agents_miss_the_tie_breaker_too(
    name: str, agent: str, host: str, down: tuple[str, ...], uncertain: bool
) -> None:
    found = with_tie_breaker(measured(name, agent), host)
    result = single(found, "the tie-breaker is lost")
    assert (result.down(), result.uncertain) == (down, uncertain)
    assert found.all_clear is not (bool(down) or uncertain)


@pytest.mark.parametrize(("name", "disturbed"), [("pingd", False), ("check", True)])
def test_only_a_dampened_attribute_outlasts_the_restart_of_its_agent(name: str, disturbed: bool) -> None:
    found = rehearse(of_file(measured(name, "", "location home vip 500: a")))
    assert ("vip" in single(found, "sensor:0 fails on a").affected) is disturbed
    assert found.all_clear


def test_a_rehearsal_gives_no_all_clear_for_the_attribute_of_an_unknown_agent() -> None:
    found = rehearse(of_file(measured("quality", UNKNOWN)))
    text = "\n".join(describe(found))
    assert not found.fails
    assert not found.all_clear
    assert "none leaves a service down, as far as is known" in text
    assert "vip depends on the attribute quality" in text


def test_a_file_keeps_its_ping_rule_and_names_the_assumption() -> None:
    cib = measured()
    del cib.findall("status")[0][:]
    found = with_tie_breaker(cib, "10.0.0.1")
    assert (found.awaited, single(found, "the tie-breaker is lost").down()) == (("pingd",), ("vip",))


@pytest.mark.parametrize("home", "ab")
def test_a_split_shows_the_move_that_either_winner_causes(home: str) -> None:
    found = rehearse(of_file(site("a b", POWER, VIP, f"location home vip 500: {home}")))
    assert single(found, "a cut off from the others").outcomes["vip"].effect is Effect.MOVED


@pytest.mark.parametrize(
    ("setting", "device", "moves"),
    [
        ("node a attributes maintenance=true", "b", True),
        ("node a attributes maintenance=true", "a", False),
        ("property maintenance-mode=true", "b", False),
    ],
)
def test_the_warning_about_maintenance_agrees_with_the_rehearsal(setting: str, device: str, moves: bool) -> None:
    cib = site("a b", POWER, VIP, "location home vip 500: a", f"location device power 500: {device}")
    then = edited(cib, setting)
    assert ("It starts elsewhere only if its node fails" in str(protection.lost(cib, then))) is moves
    assert (single(rehearse(of_file(then)), "node a dies").outcomes["vip"].effect is Effect.MOVED) is moves
