"""An edit that ends a remote node names the services there that the cluster leaves alone."""

from copy import deepcopy
from types import SimpleNamespace

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, REMOTE, WEB, edited, site
from test_rehearsal import NOW

from crm.admin.commands.costs import Client, Stance
from crm.admin.commands.resources import stop
from crm.admin.verbs.documents import DocumentTarget
from crm.forecast.review import node_removal, plan
from crm.forecast.review.command import review
from crm.forecast.why.answer import answer
from crm.shell.commandline.tree import run as crm
from crm.shell.commands import cib as cib_commands

GUEST = "primitive vm ocf:vigil:Dummy meta remote-node=far"
ON_A = "location near {} 100: a"
UNMANAGED = "web is unmanaged (meta-attribute is-managed)."


def serving(node: str, *more: str, setting: str = "is-managed=false") -> etree._Element:
    """Return a cluster in which web runs on the node far, and then gets this meta-attribute."""
    holder = node.split()[1]
    cib = site("a b", EACH_ITS_OWN, node, ON_A.format(holder), WEB, "location there web 100: far", *more)
    return edited(cib, f"{WEB} meta {setting}")


def planned(cib: etree._Element, *lines: str) -> plan.Plan:
    found = plan.of(cib, edited(cib, *lines))
    assert found is not None and found.steps
    return found


def without_connection(cib: etree._Element) -> etree._Element:
    changed = deepcopy(cib)
    for element in changed.xpath("//primitive[@id='far'] | //rsc_location[@rsc='far']"):
        element.getparent().remove(element)
    return changed


@pytest.mark.parametrize("setting", ["is-managed=false", "maintenance=true"])
@pytest.mark.parametrize(("fencing", "later"), [("true", "far is fenced."), ("false", "it can run twice.")])
@pytest.mark.parametrize("edit", [f"{REMOTE} meta target-role=Stopped", "location no far rule -inf: defined #uname"])
def test_a_service_runs_on_when_the_connection_ends(edit: str, fencing: str, later: str, setting: str) -> None:
    text = planned(serving(REMOTE, f"property fencing-enabled={fencing}", setting=setting), edit).unwatched
    assert text.startswith("web will run on at far, unwatched: web is ")
    assert text.endswith(f"before far is back, {later}")


@pytest.mark.parametrize(
    "edit",
    [f"{GUEST} target-role=Stopped", "location no vm -inf: a", GUEST.replace("meta", "params fake=new meta")],
    ids=["stop", "move", "restart"],
)
def test_a_service_dies_with_its_guest(edit: str) -> None:
    assert planned(serving(GUEST), edit).warnings == (f"web would die with far, and start nowhere else: {UNMANAGED}",)


@pytest.mark.parametrize(
    ("node", "setting", "edit"),
    [
        (REMOTE, "is-managed=true", f"{REMOTE} meta target-role=Stopped"),
        (GUEST, "is-managed=true", "location no vm -inf: a"),
        (REMOTE, "is-managed=false", "location no far -inf: a"),
        (f"{GUEST} allow-migrate=true", "is-managed=false", "location no vm -inf: a"),
    ],
    ids=["a managed service on a machine", "a managed service in a guest", "the connection moves", "live migration"],
)
def test_nothing_is_said_if_the_cluster_keeps_its_service(node: str, setting: str, edit: str) -> None:
    assert planned(serving(node, setting=setting), edit).warnings == ()


def test_the_question_before_a_standby_names_the_service() -> None:
    cib = serving(GUEST)
    assert "web would die with far" in node_removal.lost_services(cib, ["a"], standby=True)
    assert node_removal.lost_services(cib, ["b"], standby=True) == ""


@pytest.mark.parametrize("client", [each for each in Client if each is not Client.TOOL_IN_SCRIPT])
def test_the_clients_name_the_service(client: Client) -> None:
    told = review(stop("vm"), DocumentTarget(serving(GUEST))).costs(client.kinds(Stance.WARNS, Stance.ASKS))
    assert f"web would die with far, and start nowhere else: {UNMANAGED}" in [each.text for each in told]


def test_a_rollback_names_the_service(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    cib = serving(GUEST)
    monkeypatch.setattr(cib_commands, "LiveSession", lambda _: SimpleNamespace(query_cib=lambda: cib, close=tuple))
    monkeypatch.setattr(cib_commands.versions, "named", lambda *_: edited(cib, f"{GUEST} target-role=Stopped"))
    assert crm(["cib", "rollback", "3"]) == 1
    assert "web would die with far" in capsys.readouterr().err


def test_only_the_edit_that_removes_a_connection_says_that_it_stays() -> None:
    cib = serving(REMOTE)
    removed = without_connection(cib)
    found = plan.of(cib, removed)
    assert found is not None
    assert found.warnings == (
        f"far stays connected: it was removed, but it is needed to stop web later, and {UNMANAGED}",
    )
    assert planned(removed, "primitive other ocf:vigil:Dummy").warnings == ()


def test_crm_why_names_the_service_that_keeps_a_removed_connection() -> None:
    assert answer(without_connection(serving(REMOTE)), NOW, "far").lines() == [
        f"far stays on a: it was removed, but it is needed to stop web later, and {UNMANAGED}",
        "far ends after:  crm resource manage web",
    ]


def test_crm_why_proposes_nothing_for_a_removed_resource_that_is_about_to_stop() -> None:
    found = answer(without_connection(serving(REMOTE, setting="is-managed=true")), NOW, "far")
    assert (found.ways, found.hints) == ((), ())
    assert found.lines()[-1].endswith("stops on a.")


@pytest.mark.parametrize(
    ("edit", "change"),
    [("location go far inf: b", "Migrate"), ("primitive far ocf:pacemaker:remote params port=3122", "Restart")],
)
def test_a_service_is_not_announced_to_start_when_only_its_connection_changes(edit: str, change: str) -> None:
    steps = planned(serving(REMOTE, setting="is-managed=true"), edit).steps
    assert [(each.change, each.what) for each in steps if each.what in ("far", "web")] == [(change, "far")]
