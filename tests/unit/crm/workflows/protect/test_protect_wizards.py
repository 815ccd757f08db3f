"""The wizards for units and addresses keep their names, and have the plan and the checks of `crm protect`."""

from typing import Any

import pytest
from test_protect_plans import IP, VIP, Nodes

from agents.checks.problem import HostProblem, Unmet
from agents.services.units.facts import Address
from crm.admin.editing.configuration import Configuration
from crm.cib import protected_units
from crm.cib.settings import Reader
from crm.workflows.driver.plan import Work
from crm.workflows.protect import wizards
from crm.workflows.wizards import recipes
from crm.workflows.wizards.recipes import WizardError

OWN = Address(obstacles=[HostProblem(Unmet.ADDRESS_TAKEN, f"{IP} is its own address")])
OUTSIDE = Address(obstacles=[HostProblem(Unmet.NO_NETWORK, f"{IP} is in none of its networks")])
FREE = Address(nic="eth0", prefix=24)
WIZARDS = [
    ("service", {"id": "shop", "unit": "store"}, "store.service", ["shop-service", "shop"]),
    ("nginx", {"ip": IP}, "nginx.service", ["web", "web-ip", "web-server"]),
    ("haproxy", {"ip": IP}, "haproxy.service", ["lb", "lb-ip", "lb-haproxy"]),
    (
        "apache",
        {"id": "www", "ip": IP, "configfile": "/etc/httpd/conf/httpd.conf", "statusurl": "http://127.0.0.1/{a}"},
        "httpd.service",
        ["www", "www-ip", "www-server", "www-check"],
    ),
]


class Plain(Nodes):
    """The applications have no data."""

    def call(self, method: str, /, **params: Any) -> Any:
        if params.get("step") == "discover":
            return {name: {} for name in params["units"].split()}
        return super().call(method, **params)


def plan(nodes: Nodes, wizard: str, values: dict[str, str]) -> Work:
    request = wizards.read_request(recipes.named(wizard), values)
    assert request is not None
    nodes.edit = Configuration(nodes.edit.root)
    return wizards.plan(nodes, nodes.edit, request)


def check_address(n1: Address, n2: Address, values: dict[str, str]) -> Nodes:
    nodes = Nodes()
    nodes.edit, nodes.addresses = Configuration(nodes.edit.root), {"n1": n1, "n2": n2}
    wizards.check_address(nodes, recipes.named("virtual-ip"), {"ip": IP, **values})
    return nodes


@pytest.mark.parametrize("is_live", [True, False])
@pytest.mark.parametrize(("wizard", "values", "unit", "names"), WIZARDS)
def test_a_wizard_protects_its_unit_under_the_former_names(wizard, values, unit, names, is_live) -> None:
    nodes = Plain()
    if is_live:
        assert f"The cluster takes over {unit}, which runs on n2." in plan(nodes, wizard, values).steps
    else:
        nodes.configure(wizards.add_statements(recipes.named(wizard), values).fill(values))
    assert nodes.edit.root.xpath("configuration/resources//*[self::group or self::primitive]/@id") == names
    assert [each.name for each in protected_units.read(Reader(nodes.edit.root)) if not each.is_by_hand] == [unit]


def test_a_server_with_a_file_of_its_own_keeps_its_agent() -> None:
    values = {"ip": IP, "configfile": "/srv/nginx.conf"}
    text = wizards.add_statements(recipes.named("nginx"), values).fill(values)
    assert "web-server ocf:heartbeat:nginx params configfile=/srv/nginx.conf" in text


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("primitive a systemd:a\ngroup web a", "web exists already"),
        (VIP, f"vip already uses {IP}"),
        ("primitive a systemd:nginx", "a already uses nginx.service"),
    ],
)
def test_a_wizard_changes_no_other_service(text: str, said: str) -> None:
    with pytest.raises(WizardError, match=said):
        plan(Plain(text), "nginx", {"ip": IP})


@pytest.mark.parametrize(
    ("n1", "n2", "values", "said"),
    [
        (FREE, OWN, {"nic": "eth0"}, f"n2: {IP} is its own address"),
        (OUTSIDE, OUTSIDE, {}, "in none of its networks"),
        (Address(owner="02:00:00:00:00:01"), FREE, {}, "in use by another machine"),
        (FREE, FREE, {"ip": "shop"}, "the address is 'shop'"),
    ],
)
def test_an_address_that_cannot_move_is_refused(n1, n2, values, said) -> None:
    with pytest.raises(WizardError, match=said):
        check_address(n1, n2, values)


@pytest.mark.parametrize(
    ("n1", "n2", "values"),
    [(FREE, Address(here=True), {}), (FREE, OUTSIDE, {}), (OUTSIDE, OUTSIDE, {"nic": "eth1", "cidr_netmask": "24"})],
)
def test_an_address_that_some_node_can_have_is_accepted(n1, n2, values) -> None:
    assert not check_address(n1, n2, values).changes
