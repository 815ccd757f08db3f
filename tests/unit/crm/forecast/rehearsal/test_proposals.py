"""The proposals of `crm why` in typical situations: each achieves the goal, and no smaller change does."""

import shlex
from collections.abc import Callable
from copy import deepcopy
from pathlib import Path

import pytest
from lxml import etree
from test_rehearsal import NOW, cluster, primitive

from crm.admin.verbs import lifecycle
from crm.forecast.rehearsal.fault_simulation import Place, fail, rest
from crm.forecast.why.answer import answer
from crm.forecast.why.connected import connected
from crm.forecast.why.proposals import ways_out
from crm.policy import inject
from crm.policy.explain import explain_text
from crm.policy.inject import OperationSpec
from crm.shell.commandline.tree import run as crm
from crm.shell.shell import Shell

WEB, DB, MAIL = primitive("web"), primitive("db"), primitive("mail")


def meta(name: str, **options: str) -> str:
    pairs = "".join(
        f'<nvpair id="{name}-{key}" name="{key.replace("_", "-")}" value="{value}"/>' for key, value in options.items()
    )
    return f'<meta_attributes id="{name}-meta">{pairs}</meta_attributes>'


def with_meta(text: str, name: str, **options: str) -> str:
    return text.replace("<operations>", meta(name, **options) + "<operations>", 1)


def location(node: str, score: str = "-INFINITY", rsc: str = "web", identity: str = "") -> str:
    return f'<rsc_location id="{identity or f"l-{node}"}" rsc="{rsc}" node="{node}" score="{score}"/>'


def attribute(cib: etree._Element, node: str, name: str) -> None:
    for element in cib.iterfind("configuration/nodes/node"):
        if element.get("uname") == node:
            element.append(
                etree.fromstring(
                    f'<instance_attributes id="a-{node}"><nvpair id="a-{node}-{name}" name="{name}" value="on"/></instance_attributes>'
                )
            )


BOUND = '<rsc_colocation id="together" rsc="web" with-rsc="db" score="INFINITY"/>'
APART = '<rsc_colocation id="apart" rsc="web" with-rsc="db" score="-INFINITY"/>'
AFTER = '<rsc_order id="after" first="db" then="web" kind="Mandatory"/>'
TICKET = '<rsc_ticket id="site" rsc="web" ticket="here"/>'

SET = (
    '<rsc_colocation id="row" score="INFINITY"><resource_set id="row-0"><resource_ref id="db"/><resource_ref id="web"/>'
    "</resource_set></rsc_colocation>"
)
PING = (
    '<rsc_location id="ping" rsc="web"><rule id="ping-r" score="-INFINITY">'
    '<expression id="ping-e" attribute="pingd" operation="lt" value="1" type="number"/></rule></rsc_location>'
)

SSD = (
    '<rsc_location id="ssd" rsc="web"><rule id="ssd-r" score="INFINITY">'
    '<expression id="ssd-e" attribute="disk" operation="eq" value="fast"/></rule></rsc_location>'
)
REMOTE = primitive("r").replace('provider="vigil" type="Dummy"', 'provider="pacemaker" type="remote"')

Event = Callable[[etree._Element], object]


def fails(node: str, name: str = "web") -> Event:
    return lambda cib: fail(cib, OperationSpec(name, "monitor", 10_000, node, 1), NOW)


def both(*events: Event) -> Event:
    return lambda cib: [event(cib) for event in events]


def status(node: str, name: str, value: str) -> Event:
    """Return an event that sets a transient attribute of a node."""

    def happen(cib: etree._Element) -> None:
        state = inject.node_state(cib, node)
        identity = str(state.get("id"))
        attributes = inject.child(state, "transient_attributes", id=identity)
        block = inject.child(attributes, "instance_attributes", id=f"status-{identity}")
        etree.SubElement(block, "nvpair", id=f"{identity}-{name.replace('#', '.')}", name=name, value=value)

    return happen


def tag(name: str, *members: str) -> Event:
    def happen(cib: etree._Element) -> None:
        found = etree.SubElement(inject.child(inject.child(cib, "configuration"), "tags"), "tag", id=name)
        for member in members:
            etree.SubElement(found, "obj_ref", id=member)

    return happen


def without_quorum(cib: etree._Element) -> None:
    inject.node_down(cib, "b")
    inject.quorum(cib, "false")


def loaded(name: str) -> str:
    """Return a primitive that needs two processors. web has the lowest priority."""
    load = f'<utilization id="{name}-u"><nvpair id="{name}-cpu" name="cpu" value="2"/></utilization><operations>'
    return with_meta(primitive(name), name, priority="0" if name == "web" else "5").replace("<operations>", load, 1)


def small_nodes(cib: etree._Element) -> None:
    for node in cib.iterfind("configuration/nodes/node"):
        identity = f"u-{node.get('id')}"
        node.append(
            etree.fromstring(
                f'<utilization id="{identity}"><nvpair id="{identity}-cpu" name="cpu" value="2"/></utilization>'
            )
        )


SITUATIONS: list[tuple[str, str, str, str, Event | None, str | None, tuple[str, ...], str]] = [
    # name, resources, constraints, options, later events, wanted node, proposal, answer of crm why
    ("stopped by hand", with_meta(WEB, "web", target_role="Stopped"), "", "", None, None, ("crm resource start web",), "its target-role is Stopped"),
    ("its group is stopped", f'<group id="g">{meta("g", target_role="Stopped")}{WEB}</group>', "", "", None, None, ("crm resource start g",), "its target-role is Stopped"),
    ("banned by hand", WEB, location("b", identity="cli-ban-web-on-b"), "", None, "b", ("crm resource move web b",), "constraint cli-ban-web-on-b bans it from b"),
    ("banned from everywhere by hand", WEB, location("a", identity="cli-ban-web-on-a") + location("b", identity="cli-ban-web-on-b"), "", None, None, ("crm resource clear web",), "constraint cli-ban-web-on-a bans it from a"),
    ("moved away by hand", WEB, location("a", "INFINITY", identity="cli-prefer-web"), "", None, "b", ("crm resource move web b",), "+INFINITY  location constraint cli-prefer-web"),
    ("a location constraint", WEB, location("b"), "", None, "b", ("crm configure delete l-b", "crm resource move web b"), "constraint l-b bans it from b"),
    ("nowhere, by two constraints", WEB, location("a") + location("b"), "", None, None, ("crm configure delete l-a",), "The constraints l-a and l-b together leave no node for web"),
    ("all is stopped", WEB, "", "stop-all-resources=true", None, None, ("crm configure property stop-all-resources=false",), "the cluster option stop-all-resources"),
    ("maintenance", WEB, "", "maintenance-mode=true", None, None, ("crm maintenance off",), "the cluster is in maintenance mode"),
    ("unmanaged", with_meta(WEB, "web", is_managed="false"), "", "", None, None, ("crm resource manage web",), "web is unmanaged"),
    ("the node is in standby", WEB, location("a"), "", lambda cib: attribute(cib, "b", "standby"), None, ("crm node online b",), "b: b is in standby"),
    ("failed on one, banned from the other", with_meta(WEB, "web", migration_threshold="1"), location("a"), "", lambda cib: fail(cib, OperationSpec("web", "monitor", 10_000, "b", 1), NOW), None, ("crm resource cleanup web b",), "b: failed once there (migration-threshold 1)"),
    ("what it is bound to is stopped", WEB + with_meta(DB, "db", target_role="Stopped"), BOUND, "", None, None, ("crm resource start db",), "constraint together binds it to db, which is stopped"),
    ("what it waits for is stopped", WEB + with_meta(DB, "db", target_role="Stopped"), AFTER, "", None, None, ("crm resource start db",), "it must wait until db starts (ordering constraint after)"),
    ("what it is bound to may not be there", WEB + DB, BOUND + location("b", rsc="db"), "", None, "b", ("crm configure delete l-b", "crm resource move web b"), "constraint together binds it to db, which is on a"),
    ("it keeps apart, and has one node", WEB + DB, APART + location("b") + location("b", rsc="db", identity="db-b"), "", None, None, ("crm configure delete l-b",), "constraint apart keeps it away from db, which is on a"),
    ("the ticket is elsewhere", WEB, TICKET, "", None, None, ("crm site ticket grant here",), "ticket here is not granted"),
    ("no node is allowed by itself", WEB, "", "symmetric-cluster=false", None, "b", ("crm resource move web b",), "the cluster is opt-in"),
    ("it runs where it is", WEB, "", "", None, "a", ("crm resource move web a",), "+100  resource-stickiness, because it is on b now"),
    ("it prefers the other node", WEB, location("a", "200"), "", None, "b", ("crm resource move web b",), "+200  location constraint l-a"),
    ("it failed once too often", with_meta(WEB, "web", migration_threshold="1"), "", "", fails("b"), "b", ("crm resource cleanup web b", "crm resource move web b"), "monitor failed on b: Simulated action result"),
    ("its failure has not expired", with_meta(WEB, "web", migration_threshold="1", failure_timeout="1h"), "", "", fails("b"), "b", ("crm resource cleanup web b", "crm resource move web b"), "failed once there"),
    ("it could start nowhere", WEB, "", "", both(status("a", "fail-count-web#start_0", "INFINITY"), status("b", "fail-count-web#start_0", "INFINITY")), None, ("crm resource cleanup web",), "a and b: failed there, and is not tried again"),
    ("a failure blocks it", WEB.replace('interval="10s"', 'interval="10s" on-fail="block"'), "", "", fails("b"), "a", ("crm resource cleanup web b", "crm resource move web a"), "it is blocked: monitor failed on b"),
    ("the member before it failed", f'<group id="g">{with_meta(DB, "db", migration_threshold="1")}{WEB}</group>', location("a", rsc="g"), "", fails("b", "db"), None, ("crm resource cleanup db b",), "it must be with db, which is stopped"),
    ("the member before it is stopped", f'<group id="g">{with_meta(DB, "db", target_role="Stopped")}{WEB}</group>', "", "", None, None, ("crm resource start db",), "it must be with db, which is stopped"),
    ("no quorum", WEB, "", "", without_quorum, None, ("crm cluster start",), "this part of the cluster has no quorum"),
    ("the node is off", WEB, "", "", lambda cib: inject.node_down(cib, "b"), "b", ("crm cluster start", "crm resource move web b"), "b is offline"),
    ("all nodes are in standby", WEB, "", "", both(lambda cib: attribute(cib, "a", "standby"), lambda cib: attribute(cib, "b", "standby")), None, ("crm node online a",), "a and b are in standby"),
    ("its node is in maintenance", WEB, "", "", lambda cib: attribute(cib, "b", "maintenance"), "a", ("crm node ready b", "crm resource move web a"), "b is in maintenance mode"),
    ("it is in maintenance", with_meta(WEB, "web", maintenance="true"), "", "", None, None, ("crm maintenance off web",), "web is in maintenance mode"),
    ("unmanaged where it runs", WEB, "", "", lambda cib: lifecycle.set_one(cib, "web", "is-managed", "false"), "a", ("crm resource manage web", "crm resource move web a"), "web is unmanaged"),
    ("a sick disk", WEB, location("a"), "node-health-strategy=migrate-on-red", status("b", "#health-disk", "red"), None, ("crm node status-attr b delete '#health-disk'",), "the health of b is bad (#health-disk=red)"),
    ("only healthy nodes", WEB, "", "node-health-strategy=only-green", status("a", "#health-disk", "yellow"), "a", ("crm node status-attr a delete '#health-disk'", "crm resource move web a"), "the health of a is bad (#health-disk=yellow)"),
    ("no capacity is left", "".join(loaded(name) for name in ("db", "mail", "web")), "", "placement-strategy=utilization", small_nodes, None, (), "a has not enough capacity left for it (cpu: 2 needed, 0 left; db uses 2 of 2 cpu"),
    ("the ticket is on standby", WEB, TICKET, "", both(lambda cib: inject.ticket(cib, "here", "granted", "true"), lambda cib: inject.ticket(cib, "here", "standby", "true")), None, ("crm site ticket activate here",), "ticket here is in standby"),
    ("a chain of colocations", WEB + DB + with_meta(MAIL, "mail", target_role="Stopped"), BOUND + '<rsc_colocation id="too" rsc="db" with-rsc="mail" score="INFINITY"/>', "", None, None, ("crm resource start mail",), "too: colocation of db with mail, score INFINITY"),
    ("a chain of orderings", WEB + DB + with_meta(MAIL, "mail", target_role="Stopped"), AFTER + '<rsc_order id="first" first="mail" then="db" kind="Mandatory"/>', "", None, None, ("crm resource start mail",), "it must wait until mail starts (ordering constraint first)"),
    ("what it is bound to was banned", WEB + DB, BOUND + location("b", rsc="db", identity="cli-ban-db-on-b"), "", None, "b", ("crm resource clear db", "crm resource move web b"), "binds it to db, which is on a"),
    ("a set of colocated resources", WEB + with_meta(DB, "db", target_role="Stopped"), SET, "", None, None, ("crm resource start db",), "colocation constraint row binds it to db, which is stopped"),
    ("a rule about the network", WEB, PING, "", both(status("a", "pingd", "0"), status("b", "pingd", "0")), None, (), "pingd is 0 on a and b, below 1, so location constraint ping keeps web off a and b"),
    ("a clone that was banned", f'<clone id="c">{WEB}</clone>', location("b", rsc="c", identity="cli-ban-c-on-b"), "", None, "b", ("crm resource clear c",), "location constraint cli-ban-c-on-b bans it from b"),
    ("a clone with too few instances", f'<clone id="c">{meta("c", clone_max="1")}{WEB}</clone>', "", "", None, "a", ("crm resource move c a",), "All instances that c may have (1) are placed: on b"),
    ("a guard on the member before it", f'<group id="g">{DB}{WEB}</group>', PING.replace('"web"', '"db"'), "", both(status("a", "pingd", "0"), status("b", "pingd", "0")), None, (), "pingd is 0 on a and b, below 1, so location constraint ping keeps db off a and b"),
    ("a guard with a finite score", WEB, PING.replace("-INFINITY", "-1000"), "", both(status("a", "pingd", "0"), status("b", "pingd", "1")), "a", (), "location constraint ping (pingd is 0 on a, below 1)"),
    ("a rule that allows a node", WEB, SSD, "symmetric-cluster=false", lambda cib: attribute(cib, "a", "disk"), None, (), "ssd needs disk eq fast, and disk is on on a"),
    ("its remote node is stopped", WEB + with_meta(REMOTE, "r", target_role="Stopped"), location("a") + location("b"), "", None, None, ("crm resource start r",), "r is offline, because its connection is stopped (the target-role of r is Stopped)"),
    ("stopped, and nowhere to go", with_meta(WEB, "web", target_role="Stopped"), "", "", both(lambda cib: attribute(cib, "a", "standby"), lambda cib: attribute(cib, "b", "standby")), None, ("crm resource start web", "crm node online a"), "a and b are in standby"),
    ("banned by a tag", WEB, location("a", rsc="t") + location("b", rsc="t"), "", tag("t", "web"), None, ("crm configure delete l-a",), "location constraint l-a bans it from a"),
    ("no instance is wanted", f'<clone id="c">{meta("c", clone_max="0")}{WEB}</clone>', "", "", None, None, ("crm resource meta c delete clone-max",), "c may have no instance (clone-max=0)"),
    ("what it needs has no node in an opt-in cluster", WEB + DB, BOUND + location("a", "0"), "symmetric-cluster=false", None, None, ("crm resource move db a",), "binds it to db, which is stopped"),
]  # fmt: skip


def situation(resources: str, constraints: str, options: str, happened: Event | None) -> etree._Element:
    cib = cluster("a b", resources, constraints, options)
    rest(cib, NOW, frozenset())
    if happened is not None:
        happened(cib)
        rest(cib, NOW, frozenset())
    return cib


@pytest.mark.parametrize(
    ("what", "resources", "constraints", "options", "happened", "node", "expected", "fact"),
    SITUATIONS,
    ids=[each[0] for each in SITUATIONS],
)
def test_the_facts_and_the_way_out(
    what: str,
    resources: str,
    constraints: str,
    options: str,
    happened: Event | None,
    node: str | None,
    expected: tuple[str, ...],
    fact: str,
    tmp_path: Path,
) -> None:
    cib = situation(resources, constraints, options, happened)
    before = etree.tostring(cib)
    assert fact in "\n".join(answer(cib, NOW, "web", node).lines())
    assert commands(cib, "web", node) == expected, what
    assert etree.tostring(cib) == before
    if expected and all(command.startswith(ON_A_FILE) for command in expected):
        places = [place.node for place in after(expected, cib, tmp_path / "cib.xml")]
        assert node in places if node else places


ON_A_FILE = (
    "crm resource start",
    "crm resource m",
    "crm resource clear",
    "crm maintenance",
    "crm node online",
    "crm node ready",
    "crm configure",
)
"""The commands that `crm --cib FILE` can run, too."""


def after(commands: tuple[str, ...], cib: etree._Element, path: Path) -> tuple[Place, ...]:
    """Return where web runs after these commands."""
    path.write_bytes(etree.tostring(cib))
    for command in commands:
        words = ["--cib", str(path), "--run-dir", str(path.parent), *shlex.split(command)[1:]]
        assert crm(words, Shell()) == 0, command
    return rest(etree.fromstring(path.read_bytes()), NOW, frozenset()).placement["web"]


def commands(cib: etree._Element, resource: str, node: str | None) -> tuple[str, ...]:
    """Return the commands of the best way; none if no command is known."""
    ways = ways_out(deepcopy(cib), NOW, resource, node)
    return tuple(proposal.command for proposal in ways[0].proposals) if ways else ()


def test_nothing_is_proposed_for_a_running_service() -> None:
    cib = cluster("a b", WEB)
    rest(cib, NOW, frozenset())
    assert ways_out(cib, NOW, "web", None) == ()


def test_without_a_fence_device_the_way_out_is_to_add_one() -> None:
    cib = cluster("a b", WEB)
    resources = cib.find("configuration/resources")
    resources.remove(resources.find("primitive[@class='stonith']"))
    rest(cib, NOW, frozenset())
    assert "there is no fencing device" in explain_text(cib, "web", None, NOW)
    assert commands(cib, "web", None) == ("crm fencing setup",)


def test_a_demoted_clone_gets_the_command_that_promotes_it() -> None:
    stateful = WEB.replace('type="Dummy"', 'type="Stateful"')
    promotable = meta("c", promotable="true", target_role="Unpromoted")
    cib = cluster("a b", f'<clone id="c">{promotable}{stateful}</clone>')
    status("a", "master-web", "10")(cib)
    rest(cib, NOW, frozenset())
    lines = answer(cib, NOW, "c").lines()
    assert lines[-2:] == ["It would be promoted after:", "  crm resource promote c"]


def test_an_anticolocated_resource_is_moved_away() -> None:
    cib = cluster("a b", WEB + DB, APART + location("a", "200", rsc="db"))
    rest(cib, NOW, frozenset())
    assert answer(cib, NOW, "web", "a").lines()[-2:] == ["It would run on a after:", "  crm resource move db b"]


def test_a_move_names_the_other_services_that_it_moves() -> None:
    cib = cluster("a b", WEB + DB, BOUND.replace('"web" with-rsc="db"', '"db" with-rsc="web"') + location("b", "10"))
    rest(cib, NOW, frozenset())
    assert answer(cib, NOW, "web", "a").lines()[-2:] == ["  crm resource move web a", "That also moves db."]


def test_a_resource_stopped_by_hand_may_have_other_obstacles() -> None:
    cib = cluster("a b", with_meta(WEB, "web", target_role="Stopped"), PING)
    both(status("a", "pingd", "0"), status("b", "pingd", "0"))(cib)
    said = answer(cib, NOW, "web").lines()
    assert "After `crm resource start web`:" in said
    assert "    a and b: pingd is 0 on a and b, below 1, so location constraint ping keeps web off a and b" in said
    assert said[-1] == "No command is known after which it would run."


def test_after_a_start_a_lost_node_must_still_be_fenced() -> None:
    fence = '<primitive id="power" class="stonith" type="fence_x"><instance_attributes id="p"><nvpair id="p-h" name="pcmk_host_list" value="a"/></instance_attributes></primitive>'
    cib = cluster("a b", WEB + fence, location("b", "50"))
    cib.find("configuration/resources").remove(cib.find("configuration/resources/primitive[@id='fence']"))
    rest(cib, NOW, frozenset())
    inject.node_fail(cib, "b")
    lifecycle.set_one(cib, "web", "target-role", "Stopped")
    commands = [line.split("     ")[0].strip() for line in answer(cib, NOW, "web").lines()[-2:]]
    assert commands == ["crm resource start web", "crm node clearstate b"]


def test_no_clean_up_is_proposed_for_a_service_that_an_absent_node_may_still_run() -> None:
    """Its monitor has timed out, and then the node left in maintenance. The service may still write its data there."""
    cib = cluster("a b", WEB, location("b", "50"))
    rest(cib, NOW, frozenset())
    attribute(cib, "b", "maintenance")
    fails("b")(cib)
    inject.node_state(cib, "b").attrib.update(
        {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
    )
    said = answer(cib, NOW, "web").lines()
    assert "  crm node ready b" in said
    assert not any("cleanup" in line for line in said)


def test_in_a_large_cluster_others_still_use_capacity() -> None:
    """Only the largest users of capacity stay in the examined part. The usage of the others is subtracted from the
    nodes.
    """
    others = "".join(loaded(f"r{number}").replace('value="2"', 'value="1"') for number in range(20))
    cib = cluster("a", others + loaded("web"), "", "placement-strategy=utilization")
    node = cib.find("configuration/nodes/node")
    node.append(etree.fromstring('<utilization id="u"><nvpair id="u-cpu" name="cpu" value="21"/></utilization>'))
    rest(cib, NOW, frozenset())
    part = connected(cib, "web", NOW, above=5)
    assert len(part.findall("configuration/resources//primitive")) == 6
    assert part.find("configuration/nodes/node/utilization/nvpair").get("value") == "5"
    assert "a has not enough capacity left for it (cpu: 2 needed, 1 left" in explain_text(part, "web", None, NOW)


def test_fence_devices_are_explained_like_services() -> None:
    cib = cluster("a b", WEB)
    rest(cib, NOW, frozenset())
    assert ways_out(cib, NOW, "fence", None) == ()
    lifecycle.set_one(cib, "fence", "target-role", "Stopped")
    rest(cib, NOW, frozenset())
    assert commands(cib, "fence", None) == ("crm resource start fence",)
