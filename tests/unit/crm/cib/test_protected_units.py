"""Which units need a guard, and when people may start them on any node."""

import json

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import protected_units, xml
from crm.cib.protected_units import ProtectedUnit
from crm.cib.settings import Reader
from crm.workflows.protect import resources

EMPTY = (
    '<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">'
    "<configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)


def configure(text: str, *, protect: bool = True) -> Configuration:
    site = Configuration(xml.parse(EMPTY))
    if protect:
        resources.write(site, resources.Design("shop", {"shop.service": (90, 90)}, "192.0.2.9", ()))
    site.apply(parse(f"node 1: n1\nnode 2: n2\n{text}"), Mode.UPDATE)
    return site


def find(site: Configuration, node: str = "n1") -> list[ProtectedUnit]:
    return protected_units.select(protected_units.read(Reader(site.root)), node)


def test_a_protected_unit_may_start_beside_any_member_of_its_group() -> None:
    members = frozenset(("shop-ip", "shop.service"))
    assert find(configure("")) == [ProtectedUnit("shop.service", "shop.service", members, is_unmanaged=False)]


@pytest.mark.parametrize(
    ("text", "is_guarded"),
    [
        ("primitive a systemd:a meta multiple-active=stop_unexpected\ngroup g a", True),
        ("primitive a systemd:a meta check-timeouts=false", True),
        ("primitive a systemd:a", False),
        ("primitive a systemd:../a meta check-timeouts=true", False),
        ("primitive a systemd:a meta check-timeouts=true\ngroup g a\nclone c g", False),
        ("primitive a systemd:a meta check-timeouts=true\nprimitive b systemd:a.service\nclone c b", False),
    ],
)
def test_only_what_protect_has_marked_and_runs_once_is_guarded(text: str, is_guarded: bool) -> None:
    assert any(not each.is_by_hand for each in find(configure(text, protect=False))) == is_guarded


@pytest.mark.parametrize(("discovery", "guarded"), [("never", ["n2"]), ("exclusive", ["n1"]), ("always", ["n1", "n2"])])
def test_a_node_on_which_the_cluster_does_not_look_keeps_its_unit(discovery: str, guarded: list[str]) -> None:
    site = configure(f"location l shop resource-discovery={discovery} 0: n1")
    assert [node for node in ("n1", "n2") if find(site, node)] == guarded


@pytest.mark.parametrize(
    ("text", "is_unmanaged"),
    [
        ("property maintenance-mode=true", True),
        ("group shop shop-ip shop.service meta maintenance=true", True),
        ("group shop shop-ip shop.service meta is-managed=false", True),
        ("node 1: n1 attributes maintenance=true", False),
    ],
)
def test_people_may_start_a_unit_that_the_cluster_leaves_alone_everywhere(text: str, is_unmanaged: bool) -> None:
    assert [each.is_unmanaged for each in find(configure(text))] == [is_unmanaged]


@pytest.mark.parametrize("agent", ["service:mail", "lsb:mail", "lsb:mail.sh"])
def test_an_init_script_has_a_unit_that_is_guarded_where_it_is_enabled(agent: str) -> None:
    site = configure(f"primitive a {agent} meta multiple-active=stop_unexpected\ngroup g a", protect=False)
    assert [(each.name, each.is_by_hand) for each in find(site)] == [("mail.service", True)]


def test_a_remote_node_gets_the_same_units() -> None:
    units = protected_units.read(Reader(configure("location l shop resource-discovery=never 0: n1").root))
    assert [ProtectedUnit.decode(json.loads(json.dumps(each.encode()))) for each in units] == units


def test_a_unit_on_its_way_back_to_systemd_has_no_guard() -> None:
    site = configure("")
    resources.begin_leaving(site, site.root.xpath("//primitive[@id='shop.service']")[0])
    assert find(site) == []


def test_protect_marks_a_unit_that_was_configured_by_hand() -> None:
    site = configure("primitive mine systemd:shop meta multiple-active=block", protect=False)
    resources.write(site, resources.Design("shop", {"shop.service": (90, 90)}, "", ()))
    assert [(each.resource, each.is_by_hand) for each in find(site)] == [("mine", False)]
    assert site.root.xpath("//nvpair[@name='multiple-active']/@value") == ["block"]
