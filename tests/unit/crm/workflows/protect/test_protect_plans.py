"""What `crm protect` decides from the configuration and the answers of the nodes."""

import random
from dataclasses import asdict, replace
from typing import Any

import pytest

from agents.checks.service_probe import public_checks
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.services.units.facts import Address, Belongings, Machine, Unit
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.forecast.review.lone_addresses import lone_addresses
from crm.policy import inject
from crm.workflows.driver.plan import Work
from crm.workflows.protect import adopt, release, resources, wizards
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.wizards import plans, recipes
from crm.workflows.wizards.recipes import WizardError

IP = "192.0.2.9"
VIP = f"primitive vip ocf:heartbeat:IPaddr2 params ip={IP}\n"
EMPTY = (
    '<cib crm_feature_set="3.20.5" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" have-quorum="1">'
    "<configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)


class Nodes:
    """Two nodes that have every unit. It runs on n2."""

    def __init__(self, text: str = "") -> None:
        self.edit = Configuration(xml.parse(EMPTY))
        self.configure(f"node 1: n1\nnode 2: n2\nproperty stonith-enabled=false\n{text}")
        self.units = {
            node: Unit("", running=node == "n2", start_s=90, stop_s=90, definition="x") for node in ("n1", "n2")
        }
        self.addresses = dict.fromkeys(self.units, Address(nic="eth0", prefix=24))
        self.changes: list[str] = []
        for node in self.units:
            inject.node_up(self.edit.root, node)

    def configure(self, text: str) -> None:
        self.edit.apply(parse(text), Mode.UPDATE)

    def call(self, method: str, /, **params: Any) -> Any:
        node = params.get("node")
        if method == "membership":
            return {"node": "n1"}
        if method == "cib.apply":
            raise ApiError(errors.INVALID, "refused")
        if method == "provisioning.compare":
            return {"is_older": True}
        if method == "application.prepare":
            return self.changes.append(f"{params['step']} {node}")
        if method == "application.discover":
            return {unit: asdict(Belongings(installed=True)) for unit in params["units"].split()}
        if method != "application.inspect":
            return DocumentTarget(self.edit.base).call(method, **params)
        if params["step"] == "ask":
            return {params["checks"]: ""}
        units = {name: replace(self.units[node], name=name) for name in params["units"].split()}
        return asdict(Machine(units, self.addresses[node]))

    def protect(self, units: str = "shop", *values: Any, **options: Any) -> Work:
        self.edit = Configuration(self.edit.root)
        return adopt.plan(self, self.edit, ProtectRequest.of(units.split(), *values, **options))


def test_a_second_call_keeps_the_edits_of_the_user() -> None:
    nodes = Nodes()
    assert not nodes.protect("shop", IP, ["8080"], nodes=["n2"]).questions
    nodes.configure(
        "primitive shop.service systemd:shop meta check-timeouts=false "
        "op start timeout=9min op stop timeout=9min op monitor interval=3s\n"
        "primitive mail ocf:heartbeat:Dummy\ngroup shop shop-ip shop.service shop-check mail meta target-role=Stopped"
    )
    nodes.edit.rename("shop-ip", "front")
    nodes.edit.rename("shop", "store")
    for values in ((), (IP, ["8080"], "store", ["n2"])):
        assert nodes.protect("shop", *values).name == "store" and not nodes.edit.changed
    nodes.units["n2"] = replace(nodes.units["n2"], stop_s=600)
    nodes.protect()
    assert "stop timeout=630s" in nodes.edit.text() and "start timeout=9min" in nodes.edit.text()


def test_the_resources_of_the_older_wizards_become_one_group() -> None:
    nodes = Nodes(f"{VIP}primitive shop systemd:shop")
    (advice,) = lone_addresses(nodes.edit.root)
    assert advice.better.endswith("inf: vip shop")
    nodes.protect("shop", IP)
    assert "group shop-service vip shop" in nodes.edit.text() and not list(lone_addresses(nodes.edit.root))


def test_a_check_stays_text_and_can_be_removed() -> None:
    nodes, check = Nodes(), """test "$(cat '/a b')" = \\"<ü> # $x"""
    nodes.protect("shop", "2001:DB8::0:9", [check])
    assert nodes.edit.root.xpath("//nvpair[@name='check' or @name='ip']/@value") == ["2001:db8::9", check]
    nodes.protect(checks=[])
    assert "ServiceCheck" not in nodes.edit.text()


def test_a_new_address_needs_a_check_without_the_old_one() -> None:
    nodes = Nodes()
    nodes.protect("shop", IP, [f"http://{IP}/"])
    with pytest.raises(WizardError, match="has the old address"):
        nodes.protect("shop", "192.0.2.10")
    assert not nodes.protect("shop", "192.0.2.10", ["80"]).questions and IP not in nodes.edit.text()


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("property maintenance-mode=true", "in maintenance"),
        ("primitive web systemd:nginx\nclone all web", "runs on several nodes"),
        ("primitive web ocf:heartbeat:nginx", "web already runs the program"),
        (f"{VIP}primitive db ocf:heartbeat:Dummy\ncolocation c inf: vip db", "belongs to vip"),
        (f"{VIP}primitive a systemd:a\ngroup one vip a\nprimitive b systemd:nginx\ngroup two b", "two services"),
    ],
)
def test_it_refuses(text: str, problem: str) -> None:
    with pytest.raises(WizardError, match=problem):
        Nodes(text).protect("nginx", IP)


def test_an_address_by_hand_on_the_other_node_is_refused() -> None:
    nodes = Nodes()
    nodes.addresses["n1"] = replace(nodes.addresses["n1"], here=True)
    with pytest.raises(WizardError, match=f"ip address del {IP}/24 dev eth0"):
        nodes.protect("shop", IP)


def test_it_asks_before_it_moves_a_unit_from_a_node_in_standby() -> None:
    (question,) = Nodes("node 2: n2 attributes standby=on").protect("shop", IP).questions
    assert "will move shop.service (n2 -> n1)" in question


def test_a_refused_commit_gives_the_unit_back() -> None:
    nodes = Nodes()
    nodes.units["n1"] = replace(nodes.units["n1"], enabled=True)
    with pytest.raises(ApiError, match="refused"):
        nodes.protect("shop", IP).perform(nodes, "crm")
    assert nodes.changes == ["reserve n2", "take n1", "take n2", "give n2", "cancel n2"]


def test_a_unit_that_needs_a_resource_is_not_given_back() -> None:
    nodes = Nodes("primitive fs ocf:heartbeat:Dummy\nprimitive shop systemd:shop\ncolocation c inf: shop fs")
    with pytest.raises(WizardError, match="shop needs fs"):
        release.plan(nodes, Configuration(nodes.edit.root), "shop")


def test_all_mistakes_of_a_command_line_are_listed() -> None:
    with pytest.raises(WizardError) as raised:
        ProtectRequest.of(["a*", "b@.service", "vigild"], "1.2.3", ["localhost:80/x"], "9 z")
    assert len(raised.value.problems) == 6


def test_both_orders_are_kept() -> None:
    rng = random.Random(1)
    for _ in range(300):
        present, wanted = (rng.sample("abcdef", rng.randrange(6)) for _ in range(2))
        found = resources.in_order(present, wanted)
        assert [each for each in found if each in wanted] == wanted
        assert [each for each in found if each not in wanted] == [each for each in present if each not in wanted]
        assert resources.in_order(found, wanted) == found


def test_behind_a_proxy_the_port_of_the_proxy_is_asked() -> None:
    checks = ["http://localhost:8080/up"]
    assert public_checks(IP, checks, [("127.0.0.1", 8080), ("", 80)]) == [f"tcp://{IP}:80"]
    assert public_checks("2001:db8::9", checks, []) == ["http://[2001:db8::9]:8080/up"]


@pytest.mark.parametrize(
    ("text", "wizard", "values", "said"),
    [
        ("", "virtual-ip", {"ip": IP}, "belongs to no service"),
        (VIP, "service", {"id": "shop", "unit": "shop"}, "inf: vip shop"),
        ("primitive shop systemd:shop", "virtual-ip", {"ip": IP, "resource": "shop"}, ""),
    ],
)
def test_an_older_wizard_names_a_lone_address(text: str, wizard: str, values: dict[str, str], said: str) -> None:
    warnings = plans.plan(
        Nodes(text).edit.target, wizards.add_statements(recipes.named(wizard), values), values
    ).warnings
    assert said in " ".join(warnings) and bool(warnings) == bool(said)


def test_an_older_wizard_refuses_an_address_in_use_and_follows_the_primary() -> None:
    target = Nodes(f"{VIP}primitive db ocf:vigil:Stateful\nclone dbs db meta promotable=true").edit.target
    with pytest.raises(WizardError, match=f"vip already uses {IP}"):
        plans.plan(target, wizards.add_statements(recipes.named("haproxy"), {"ip": IP}), {"ip": IP})
    values = {"id": "second", "ip": "192.0.2.10", "resource": "dbs"}
    assert "inf: second dbs:Promoted" in plans.plan(target, recipes.named("virtual-ip"), values).text


@pytest.mark.parametrize(
    "check", [f"http://{IP}/?token=sesame", f"htp://{IP}/?api_key=sesame", f"curl -u me:sesame {IP}"]
)
def test_no_error_shows_the_secret_of_a_check(check: str) -> None:
    nodes = Nodes()
    with pytest.raises(WizardError, match="the check") as raised:
        nodes.protect("shop", IP, [check])
        nodes.protect("shop", "192.0.2.10")
    assert "sesame" not in str(raised.value)
