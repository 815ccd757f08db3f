"""What `crm protect --folder` decides."""

from dataclasses import asdict, replace
from types import SimpleNamespace
from typing import Any

import pytest
from test_protect_plans import Nodes

from agents.checks.problem import missing
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.storage.drbd.facts import Host
from agents.storage.mirror.inventory import Content, Stock
from crm.admin.editing.configuration import Configuration
from crm.console.forms import protecting
from crm.health.finding import Identity
from crm.policy import inject
from crm.workflows.protect import release
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirrors, proposed, write
from crm.workflows.wizards.recipes import WizardError

SHOP = FolderRequest.of(["/srv/shop/"])


class WithFiles(Nodes):
    def __init__(self, text: str = "") -> None:
        super().__init__(text)
        self.files = {"n1": {}, "n2": {"/srv/shop/a": "1"}}
        self.more: dict[str, Any] = {}
        self.against_drbd = ["it has no DRBD"]

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "volume.inspect":
            if params["node"] not in self.files:
                raise ApiError(errors.UNAVAILABLE, "it is no member of the cluster now")
            return asdict(Host(params["node"], problems=self.against_drbd))
        if method != "folders.inspect":
            return super().call(method, **params)
        if (listed := self.files.get(params["node"])) is None:
            raise ApiError(errors.UNKNOWN_METHOD, "older")
        return asdict(
            Stock(dict.fromkeys(params["paths"].splitlines(), Content(True, len(listed), listed=listed)), **self.more)
        )


def test_a_running_service_gets_folders_without_a_restart_and_gives_them_back() -> None:
    nodes, odd = WithFiles(), """/srv/it's "a" \\ #1"""
    nodes.units["n1"] = replace(nodes.units["n1"], obstacles=[missing("shop", "file", "/srv/shop/a")])
    assert not nodes.protect(folders=SHOP).questions
    nodes.protect(folders=SHOP)
    assert not nodes.edit.changed
    nodes.protect(folders=FolderRequest.of([odd]))
    assert mirrors(nodes.edit.root)[0].listed("paths") == ("/srv/shop", odd)
    release.plan(nodes, edit := Configuration(nodes.edit.root), "shop")
    assert "shop" not in edit.text()


def test_the_consoles_form_makes_the_same_command() -> None:
    nodes = WithFiles()
    nodes.edit = Configuration(nodes.edit.root)
    form = protecting.protect(SimpleNamespace(target=nodes, cib=nodes.edit.base))
    work = form.write(nodes.edit, {"units": "shop", "folders": "'/srv/my shop' /etc/shop", "source": "n2"})
    assert work.line == "crm protect shop.service --folder '/srv/my shop' --folder /etc/shop --source n2"


@pytest.mark.parametrize("text", ["", "primitive shop ocf:heartbeat:Dummy"])
def test_a_store_is_a_risk_with_the_id_of_its_finding(text: str) -> None:
    nodes = WithFiles(text)
    nodes.more = {"stores": ["/srv/shop/a"]}
    _, risk = nodes.protect(folders=SHOP).risks
    assert "/srv/shop/a is an embedded database" in risk.text and "a few seconds" in risk.text
    assert risk.findings == (Identity("store-in-mirror", "shop-folders").id,)
    assert [each.code for each in WithFiles(text).protect(folders=SHOP).risks] == ["fencing-disabled"]


@pytest.mark.parametrize("lacks_volume", [False, True])
def test_the_advice_for_a_store_names_no_volume_that_was_ruled_out(lacks_volume: bool) -> None:
    nodes = WithFiles(
        "property stonith-enabled=true\nprimitive power stonith:fence_vigil_lab params pcmk_host_list='n1 n2'"
    )
    nodes.more, nodes.against_drbd = {"stores": ["/srv/shop/a"]}, ["it has no DRBD"] * lacks_volume
    (risk,) = nodes.protect(folders=SHOP).risks
    assert risk.safe == ("" if lacks_volume else "crm protect shop.service --data /srv/shop")


def test_a_source_can_be_chosen_for_a_database_while_the_other_node_is_off() -> None:
    nodes = WithFiles(
        "property stonith-enabled=true\nprimitive power stonith:fence_vigil_lab params pcmk_host_list='n1 n2'"
    )
    nodes.more, nodes.against_drbd = {"stores": ["/srv/shop/a"]}, []
    nodes.protect(folders=SHOP)
    inject.node_down(nodes.edit.root, "n1")
    del nodes.files["n1"]
    assert nodes.protect(folders=replace(FolderRequest(), source="n2")).line.endswith("--source n2")


def test_different_files_need_a_choice() -> None:
    nodes = WithFiles()
    nodes.files["n1"] = {"/srv/shop/a": "2"}
    with pytest.raises(WizardError, match="different on n2 and n1: /srv/shop/a"):
        nodes.protect(folders=SHOP)
    assert "shop will run on n1 instead of n2." in nodes.protect(folders=replace(SHOP, source="n1")).questions


def test_resources_that_were_configured_by_hand_get_a_port_each() -> None:
    nodes = WithFiles("primitive web ocf:heartbeat:Dummy\nprimitive wiki ocf:heartbeat:Dummy")
    nodes.protect("web", folders=SHOP)
    with pytest.raises(WizardError, match="follows web already"):
        nodes.protect("wiki", folders=FolderRequest.of(["/srv"]))
    nodes.protect("wiki", folders=FolderRequest.of(["/srv/wiki"]))
    nodes.protect("web", folders=FolderRequest.of(removed=["/srv/shop"]))
    assert [(each.service, each.parameters["port"]) for each in mirrors(nodes.edit.root)] == [("wiki", "5471")]


@pytest.mark.parametrize(
    ("wish", "text"),
    [
        (FolderRequest.of(["shop"]), "expected an absolute path"),
        (FolderRequest.of(["/etc"]), "each node needs its own"),
        (FolderRequest.of(["/srv", "/srv/a"]), "is part of /srv"),
        (replace(SHOP, reload_on=("/etc/x",)), "expected a path in /srv/shop"),
        (replace(SHOP, source="n9"), "the source is n9"),
        (FolderRequest.of(source="n1"), "has no folders"),
    ],
)
def test_mistakes_are_refused(wish: FolderRequest, text: str) -> None:
    with pytest.raises(WizardError, match=text):
        WithFiles().protect(folders=wish)


def test_two_plans_of_one_moment_get_different_ports() -> None:
    edit = WithFiles().edit
    for each in [proposed(edit.root, name) for name in ("web", "wiki")] * 2:
        write(edit, each, ())
    assert [each.parameters["port"] for each in mirrors(edit.root)] == ["5470", "5471"]


def test_an_older_node_is_named() -> None:
    nodes = WithFiles()
    del nodes.files["n1"]
    with pytest.raises(WizardError, match="n1 runs an earlier version"):
        nodes.protect(folders=SHOP)


def test_the_folder_of_a_dynamic_user_is_replaced_by_its_real_path_in_all_options() -> None:
    wish = FolderRequest.of(["/var/lib/dyn", "/var/lib/dyn2"], exclude=["*.tmp", "/var/lib/dyn/cache"])
    real = wish.leading_to({"/var/lib/dyn": "/var/lib/private/dyn"})
    assert real == FolderRequest(("/var/lib/private/dyn", "/var/lib/dyn2"), (), ("*.tmp", "/var/lib/private/dyn/cache"))
