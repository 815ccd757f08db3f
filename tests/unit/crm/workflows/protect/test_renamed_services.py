"""What the wizards and `crm protect` have written keeps working after a rename, and after further constraints."""

import re
from collections import defaultdict
from itertools import permutations

import pytest
from test_protect_folder_plans import SHOP, WithFiles
from test_protect_plans import IP, Nodes

from agents.services.guests.facts import CONTAINER, MACHINE
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.named_resources import dangling
from crm.admin.verbs.constraints import moves
from crm.forecast.review.problems import of_configuration, of_edit
from crm.workflows.protect import wizards
from crm.workflows.protect.folders.resources import mirrors
from crm.workflows.protect.guests import resources as guests
from crm.workflows.protect.service import allowed
from crm.workflows.wizards import recipes

DUMMY = "ocf:vigil:Dummy"
OUTSIDE = ("name", "units")
"""Parameters that name a guest, an attribute or units. These keep their names."""


def of_wizard(recipe):
    given = {each.name: each.default or each.example.strip('"') or "word" for each in recipe.parameters}
    given |= {name: "other" for name in ("resource", "mirror", "lvm") if name in given}
    given |= {"id": "made"} if "id" in given else {}
    found = defaultdict(str, {name: "" for name in re.findall(r"\{(\w+)\}", recipe.text) if name not in given})
    if recipe.is_routed:
        found |= {"new": "bgp", "sessions": "bgps", "clone": "all", "top": "all", "directors": "other"}
    return Nodes(f"primitive other {DUMMY}\n{wizards.add_statements(recipe, given).fill(given, found)}").edit.root


def of_protect(kind):
    nodes = WithFiles()
    if kind in (MACHINE, CONTAINER):
        ip = IP if kind == CONTAINER else ""
        guests.write(nodes.edit, guests.Design(kind, "mail", {"name": "mail"}, ip=ip, nodes=("n1",)))
    else:
        nodes.protect("shop", IP, ["8080"], "made", ["n1", "n2"], **({"folders": SHOP} if kind == "folders" else {}))
    return nodes.edit.root


@pytest.mark.parametrize("source", [*recipes.every(), "units", "folders", MACHINE, CONTAINER])
def test_nothing_keeps_the_old_id(source):
    root = of_wizard(recipes.named(source)) if source in recipes.every() else of_protect(source)
    names = root.xpath("configuration//*[self::primitive or self::group or self::clone]/@id")
    assert set(names) - {"other"}
    for old in names:
        edit = Configuration(root)
        mirrors = root.xpath("//primitive[@type='Folders' and @id=$old]", old=old)
        assert ["--source" in each for each in edit.rename(old, "fresh")] == [True] * len(mirrors)
        assert not list(dangling(edit.root))
        texts = edit.root.xpath("configuration/*[self::resources or self::constraints]//@*[name() != 'id']")
        outside = {each.get("value") for each in edit.root.iter("nvpair") if each.get("name") in OUTSIDE}
        kept = [
            text
            for text in texts
            if re.search(rf"(?<![\w./]){re.escape(old)}(?![\w.])", text)
            and text not in set(names) - {old}
            and text.getparent().get("name") not in OUTSIDE
            and not (text.attrname == "attribute" and text in outside)
        ]
        assert kept == [], old


@pytest.mark.parametrize(
    "text",
    [
        f"primitive b {DUMMY} meta container=ID",
        f"primitive b {DUMMY}\ngroup g b meta container=ID",
        "rsc_template t ocf:vigil:Replication params resource=ID\nprimitive b @t",
        "rsc_template t ocf:my:Replication\nprimitive b @t params rule #uname eq n1 resource=ID",
        f"primitive c {DUMMY} params $shared:fake=ID\nprimitive b ocf:vigil:Replication params @shared:resource",
        "primitive b ocf:vigil:RoutedAddress params directors='fault2,ID fault2'",
        "primitive b ocf:vigil:Notify params checks='fault2:0:fault ID:1:fault'",
        "primitive b ocf:vigil:Folders params service=ID",
    ],
)
def test_rename_delete_and_verify_know_the_same_values(text):
    before, after = (
        Nodes(f"primitive ID {DUMMY}\nprimitive fault2 {DUMMY}\n{text}".replace("ID", name)).edit.root
        for name in ("fault", "new")
    )
    renamed, deleted = Configuration(before), Configuration(before)
    renamed.rename("fault", "new")
    assert renamed.root.xpath("//@value") == after.xpath("//@value") and not list(dangling(renamed.root))
    deleted.delete(["fault"])
    for problems in (of_edit(deleted), of_configuration(deleted.root)):
        (found,) = (each for each in problems if each.code == "names-no-resource")
        assert "names fault, which is no resource" in found.message


def test_a_meter_needs_the_primitive_and_not_its_clone():
    edit = Nodes(f"primitive a {DUMMY}\nclone c a\nprimitive m ocf:vigil:Replication params resource=c").edit
    assert ["is a clone" in each.message for each in dangling(edit.root)] == [True]


def test_a_rename_names_what_it_cannot_judge():
    edit = Nodes(f"primitive web {DUMMY}\nprimitive b ocf:my:own params watch=web\nlocation l /^web/ -inf: n1").edit
    assert edit.rename("web", "shop") == [
        "the parameter watch of b still has web",
        "the pattern of location l matches web, but not shop",
    ]


def test_the_ban_of_drbd_gets_the_id_that_its_handler_looks_for_after_a_rename():
    ban = "drbd-fence-by-handler-r0-disks"
    text = f"primitive d ocf:linbit:drbd\nms disks d\nlocation {ban} disks rule $role=Promoted -inf: #uname ne n1"
    edit = Nodes(text).edit
    assert edit.rename("d", "disk") == []
    assert edit.find(ban) is not None and edit.rename("disks", "data") == []
    assert edit.find("drbd-fence-by-handler-r0-data").element.get("rsc") == "data"


def test_permissions_moves_and_bans_follow_a_rename():
    edit = Nodes(f"primitive web {DUMMY}\nrole r deny ref:web write meta:web write location:web").edit
    moves.ban(edit.target, "web", "n1")
    moves.move(edit.target, "web", "n2", until="2099-01-01 00:00:00Z")
    edit.rename("web", "shop")
    assert "web" not in edit.text()
    moves.clear(edit.target, "shop")
    assert edit.root.find(".//rsc_location") is None


def test_protect_repairs_a_check_that_has_lost_its_unit():
    nodes = Nodes()
    nodes.protect("shop", IP, ["8080"])
    nodes.edit.find("shop.service").element.set("id", "app")
    nodes.protect("shop")
    assert "container=app" in nodes.edit.text()


@pytest.mark.parametrize("named", ["shop", "unit", "gone"])
def test_the_service_of_folders_is_found_in_any_order_of_the_constraints(named):
    text = "".join(f"primitive {name} {DUMMY}\n" for name in ("a", "b", "c", "unit")) + (
        f"group shop unit\nprimitive f ocf:vigil:Folders params service={named}\nclone fs f meta promotable=true\n"
    )
    for ties in permutations(
        ("inf: a fs:Unpromoted", "-inf: b fs:Promoted", "inf: c fs:Promoted", "inf: shop fs:Master")
    ):
        nodes = Nodes(text + "\n".join(f"colocation k{number} {tie}" for number, tie in enumerate(ties)))
        assert [each.service for each in mirrors(nodes.edit.root)] == ["shop"]


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("location l shop rule -inf: #uname eq n1", "n2"),
        ("location l b -inf: N1", "n2"),
        ("location l /^sh/ -inf: n1", "n2"),
        ("tag t shop\nlocation l t -inf: n1", "n2"),
        ("node 1: n1 attributes kind=vote\nlocation l shop rule -inf: kind eq vote rule -inf: not_defined pingd", "n2"),
        ("property symmetric-cluster=false\nlocation l shop 0: n2", "n2"),
        ("location l shop resource-discovery=exclusive 0: n2", "n2"),
        ("property symmetric-cluster=false", "n1 n2"),
        ("property symmetric-cluster=false\nlocation l shop 0: n2\nlocation k shop rule 5: pingd gt 0", "n1 n2"),
        ("location l shop -100: n1", "n1 n2"),
        ("location cli-ban-shop-on-n1 shop -inf: n1", "n1 n2"),
        ("location a-unprotect a rule -inf: defined #uname", "n1 n2"),
        ("location l shop rule -inf: #uname eq n1 and date lt 2099-01-01", "n1 n2"),
    ],
)
def test_lasting_constraints_say_which_nodes_may_run_a_service(text, meant):
    nodes = Nodes(f"primitive a {DUMMY}\nprimitive b {DUMMY}\ngroup shop a b\n{text}")
    assert allowed(nodes.edit.root, "shop", ["n1", "n2"]) == meant.split()


def test_a_pattern_bans_a_service_before_it_exists():
    assert allowed(Nodes("location l /.*/ -inf: n1").edit.root, "shop", ["n1", "n2"]) == ["n2"]
