"""Routed addresses without a network: the settings, the wizard, the status, and the hashing of a farm."""

import ipaddress
import random
import shlex
from collections import Counter

import pytest
from lxml import etree

from agents.common.formats import routing_attributes
from agents.common.net.echo import checksum
from agents.network.director import nft
from agents.network.director.model import Real
from agents.network.routing import bird_config, forwarding_test, route_preference
from agents.network.routing.damping import MOST_RISE, STABLE, Damping
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.resources import state_in
from crm.cib import xml
from crm.health.status import routes
from crm.health.status.model import as_notices
from crm.workflows.wizards import plans, recipes

START = """node 1: n1
node 2: n2
property fencing-enabled=false
primitive web ocf:vigil:Dummy
primitive db ocf:vigil:Stateful
clone db-copies db meta promotable=true
primitive lb ocf:vigil:Director params virtual=203.0.113.10:80 real_servers=192.0.2.21
clone lb-all lb
"""
FIRST = "ip=203.0.113.10 routers=192.0.2.1 local_as=65001"


def cluster(more: str = "") -> etree._Element:
    configuration = Configuration(xml.empty())
    configuration.apply(parse(START + more), Mode.CREATE)
    return configuration.root


def plan(words: str, before: str = ""):
    values = dict(word.split("=", 1) for word in shlex.split(words))
    return plans.of_statements(cluster(before), recipes.named("routed-ip"), values)


def test_the_same_command_changes_nothing_and_a_second_address_shares_the_sessions() -> None:
    first = plan(f"{FIRST} resource=web").text
    assert plan(f"{FIRST} resource=web", first).text == ""
    both = cluster(first + plan(f"{FIRST} id=second ip=203.0.113.11 resource=db", first).text)
    assert both.xpath("count(//primitive[@type='Routing'])") == 1
    assert both.xpath("//rsc_colocation[@rsc='second']/@with-rsc-role") == ["Promoted"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("resource=web", "routed already uses 203.0.113.10"),
        ("id=other", "routed already uses 203.0.113.10"),
        ("ip=203.0.113.11", "expected another id"),
        ("routers=192.0.2.2", "set routers '192.0.2.1 192.0.2.2'"),
        ("password=word", "crm resource secret routing set password -"),
    ],
)
def test_another_wish_is_not_taken_for_a_repetition(words: str, said: str) -> None:
    with pytest.raises(recipes.WizardError, match=said):
        plan(f"{FIRST} {words}", plan(FIRST).text)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("ip=203.0.113.10/32", "expected an address"),
        ("ip=2001:db8::10", "routers has no IPv6 address"),
        ("routers=fe80::1", "link-local"),
        ("local_as=", "local_as is missing"),
        ("local_as=4294967296", "expected a number"),
        ("protocol=rip", "expected bgp or ospf"),
        ("resource=nothing", "expected the id of a resource"),
        ("resource=web mode=all", "expected a clone"),
        ("resource=lb", "crm resource param lb set backend nft"),
    ],
)
def test_a_wrong_value_is_refused_with_what_is_expected(words: str, said: str) -> None:
    with pytest.raises(recipes.WizardError, match=said):
        plan(f"{FIRST} {words}")


def test_a_password_becomes_a_secret_and_absent_nodes_are_named() -> None:
    found = plan(f"{FIRST} password=hidden")
    assert "hidden" not in repr(found)
    assert [each.text for each in found.actions] == ["Give each node the password of routing."]
    assert any("n2" in each and "cibsecret sync" in each for each in found.warnings)


@pytest.mark.parametrize("seed", range(3))
def test_no_value_changes_the_structure_of_birds_configuration(seed: int) -> None:
    chance, accepted = random.Random(seed), 0
    neighbour = routing_attributes.Neighbour(
        ipaddress.ip_address("192.0.2.1"), "eth0", ipaddress.ip_address("192.0.2.11")
    )

    def structure(given: dict[str, str]) -> list[str]:
        text = bird_config.text(routing_attributes.Peering.read(given), [neighbour], "n1")
        return [letter for outside in text.split('"')[::2] for letter in outside if letter in "{};#\n"]

    for _ in range(300):
        good = {"routers": "192.0.2.1", "local_as": "1", "password": "a", "protocol": chance.choice(("bgp", "ospf"))}
        name = chance.choice((*good, "area", "hello", "router_as"))
        try:
            found = structure(good | {name: "".join(chance.choices('0129."\\;{}# \n²', k=chance.randint(1, 4)))})
        except ValueError as error:
            assert str(error).startswith(name)
        else:
            accepted += 1
            assert found == structure(good)
    assert accepted


def notices(sessions: str, *outcomes: str) -> list[tuple[str, str]]:
    cib = cluster(plan(f"{FIRST} mode=all").text)
    history = "".join(
        f'<lrm_resource id="{name}" class="ocf" provider="vigil" type="{agent}"><lrm_rsc_op id="{name}_last_0" '
        'operation="start" call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource>'
        for name, agent in (("routing", "Routing"), ("routed", "RoutedAddress"))
    )
    for number, outcome in enumerate(outcomes, 1):
        values = {routing_attributes.SESSIONS: sessions, "route-routed": outcome}
        pairs = "".join(f'<nvpair id="{name}{number}" name="{name}" value="{text}"/>' for name, text in values.items())
        node = (
            f'<node_state id="{number}" uname="n{number}" in_ccm="true" crmd="online" join="member" expected="member">'
            f'<transient_attributes id="{number}"><instance_attributes id="a{number}">{pairs}</instance_attributes>'
            f'</transient_attributes><lrm id="{number}"><lrm_resources>{history}</lrm_resources></lrm></node_state>'
        )
        cib.find("status").append(etree.fromstring(node))
    return [(each.level, each.code) for each in as_notices(routes.read(state_in(cib)))]


def test_a_withdrawn_route_is_an_error_only_on_the_last_node() -> None:
    ill = "its check fails"
    assert notices("192.0.2.1 up", "announced", ill) == [("notice", "route-announced"), ("warning", "route-withdrawn")]
    assert notices("192.0.2.1 up", ill, ill) == [("error", "route-withdrawn")]


@pytest.mark.parametrize(
    "sessions", ["", "none", "192.0.2.1 up; 192.0.2.2 Idle", f"192.0.2.1 {routing_attributes.UP_WITHOUT_BFD}"]
)
def test_what_is_unknown_or_half_up_is_not_good(sessions: str) -> None:
    assert notices(sessions, "") == [("warning", "router-session-down"), ("warning", "route-unconfirmed")]


def test_a_ping_has_valid_checksums() -> None:
    packet = forwarding_test.ping(
        ipaddress.ip_address("192.0.2.11"), ipaddress.ip_address("203.0.113.10"), b"\xff\xfe\x01\x02"
    )
    assert (checksum(packet[:20]), checksum(packet[20:])) == (0, 0)


@pytest.mark.parametrize("seed", range(3))
def test_buckets_follow_the_weights_and_only_those_of_a_lost_server_move(seed: int) -> None:
    chance = random.Random(seed)
    table = tuple(Real(f"192.0.2.{number}", 80, chance.randint(1, 3)) for number in chance.sample(range(255), 5))
    before = nft.buckets(table, weighted=True)
    share = nft.BUCKETS / sum(real.weight for real in table)
    assert Counter(before) == pytest.approx({real: real.weight * share for real in table}, rel=0.2)
    after = nft.buckets(table[:0:-1], weighted=True)
    assert {old for old, new in zip(before, after, strict=True) if old != new} == {table[0]}


def test_a_filtered_route_is_an_error_unless_another_node_may_serve() -> None:
    filtered, unsure = routing_attributes.FILTERED + "192.0.2.1", routing_attributes.UNCONFIRMED + "192.0.2.1"
    assert notices("192.0.2.1 up", filtered) == [("error", "route-withdrawn")]
    assert [level for level, _ in notices("192.0.2.1 up", filtered, unsure)] == ["warning", "warning"]


def announced(checks: str, rise: int = 3) -> str:
    damping = Damping(fall=2, rise=rise)
    return "".join("-" if damping.on_check("" if each == "+" else "it fails") else "+" for each in checks)


def test_the_first_route_comes_at_once_and_each_return_takes_longer() -> None:
    assert announced("--+-+--+++--++++++") == "--++++---++------+"
    assert announced("+--+--+", rise=0) == "++-++-+"
    assert announced("+--" + "+" * (STABLE + 3) + "--+++").endswith("+---+"), "a stable time is rewarded"


@pytest.mark.parametrize("period", [2, 3, 10, 45])
def test_a_flapping_check_loses_its_route_until_it_stays_good(period: int) -> None:
    flap = "+" * period + "-" * period
    assert announced(flap * 30 + "+" * MOST_RISE)[6 * len(flap) :].startswith("-" * 24 * len(flap))
    assert announced(flap * 30 + "+" * MOST_RISE).endswith("+")


class Members(dict):
    """One private attribute of each member."""

    def of_all(self, _name):
        return dict(self)

    def share(self, nodes, _name, value):
        self.update(dict.fromkeys(nodes, value or ""))


def test_each_holder_outbids_the_last_one_and_ranks_begin_anew_after_a_calm_time(tmp_path) -> None:
    ip, members = ipaddress.ip_address("2001:db8::10"), Members(n1="")
    for number in (1, 2, 3):
        claim = route_preference.Claim(ip, tmp_path, members)
        assert route_preference.read(tmp_path) == {ip: number}
        members[f"n{number + 1}"] = ""  # The next holder joins late, and this one dies.
        claim.renew(1)
        del members[f"n{number}"]
    claim.renew(route_preference.OUTBID_S)
    assert (route_preference.read(tmp_path), members) == ({ip: 0}, {"n4": "3"})
    claim.renew(route_preference.FORGET_S)
    assert route_preference.Claim(ip, tmp_path, members).rank == 1
    route_preference.release(ip, tmp_path)
    assert route_preference.read(tmp_path) == {}
