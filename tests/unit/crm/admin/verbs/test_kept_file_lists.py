"""What `crm files` and the console make of the answers of several nodes."""

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.replicas import kept_files
from crm.admin.verbs.replicas.kept_files import Mirror, Selection
from crm.console.html import Html
from crm.shell.commands.files import describe

SHOP = Mirror("shop", ("shop-files",), ("n1", "n2", "n3", "n4"), ("n1", "n2", "n3"), "n1", "n1")
NONE = {"files": 0, "folders": 0, "bytes": 0}
ROW = {"place": "bin", "why": "deleted", "kind": "file", "size": 1, "owner": "a:b", "mode": "0644", "kept": 60}


class Nodes:
    """Each node has so many files in its bin, and the end of its last mass deletion. A page has two rows."""

    def __init__(self, **nodes):
        self.nodes, self.orders = nodes, []

    def call(self, method, /, **order):
        if method != "files.list":
            self.orders.append((method, order))
            return {}
        if isinstance(given := self.nodes[order["node"]], ApiError):
            raise given
        count, end_s = given
        rows = [{**ROW, "path": f"/srv/{each}"} for each in range(count)][order["offset"] :][: min(2, order["limit"])]
        masses = [{"root": "/srv", "since_s": end_s, "until_s": end_s, "files": count}] if end_s else []
        totals = {"aside": NONE, "bin": {**NONE, "files": count}}
        return {"known": count > 0, "listed": 7, "mass_deletions": masses, "rows": rows, **totals}


def test_all_pages_are_read_and_nodes_that_cannot_answer_are_named():
    old = ApiError(errors.UNAVAILABLE, "n3 runs an earlier version of Vigil")
    kept = kept_files.read(Nodes(n1=(0, 0), n2=(5, 0), n3=old), SHOP, Selection(), None)
    assert [row["path"] for row in kept.rows] == [f"/srv/{each}" for each in range(5)]
    assert kept.unasked == {"n3": old.message, "n4": "n4 is offline"}
    assert "  and 3 more; -n prints more, and a path selects some" in describe("shop", kept, kept.rows[:2], whole=True)


def test_a_mass_deletion_that_the_nodes_have_seen_at_different_times_needs_a_choice():
    nodes, wanted = Nodes(n1=(0, 0), n2=(5, 86_000), n3=(5, 90_002)), Selection(mass=True)
    with pytest.raises(ApiError, match="Expected --node NODE"):
        kept_files.restore(nodes, SHOP, wanted, kept_files.read(nodes, SHOP, wanted))
    nodes.nodes.update(n1=(0, 1000), n2=(5, 90_000))
    kept_files.restore(nodes, SHOP, wanted, kept_files.read(nodes, SHOP, wanted))
    assert [(order["node"], order["holders"]) for _, order in nodes.orders] == [("n1", "n2 n3")]


def test_without_a_primary_files_are_only_copied():
    nodes, stopped = Nodes(n1=(0, 0), n2=(1, 0)), Mirror("shop", ("shop-files",), ("n1", "n2"), ("n1", "n2"))
    kept = kept_files.read(nodes, stopped, Selection())
    with pytest.raises(ApiError, match="has no primary"):
        kept_files.restore(nodes, stopped, Selection(), kept)
    assert kept_files.restore(nodes, stopped, Selection(), kept, to="/root/look") == {"node": "n2"}


def test_a_refusal_is_an_error_and_not_an_empty_list():
    with pytest.raises(ApiError, match="application's data"):
        kept_files.read(Nodes(n1=ApiError(errors.PERMISSION_DENIED, "permission denied")), SHOP, Selection())


def test_the_console_shows_the_bin_and_a_path_stays_text():
    empty, full = Nodes(n1=(0, 0), n2=(0, 0), n3=(0, 0)), Nodes(n1=(0, 0), n2=(3, 90_000), n3=(0, 0))
    places = {"aside": kept_files.read(empty, SHOP, Selection()), "bin": kept_files.read(full, SHOP, Selection(), 2)}
    values = {"service": "shop", "selected": "shop", "most": 2, "amount": kept_files.amount, "size_text": str}
    page = Html().render("files.html", places=places, path="/<b>", paths=["/<b>"], **values)
    for text in ("n4 is offline", "/srv/1", "newest 2 of 3", "Undo this deletion", "Nothing in /&lt;b&gt;"):
        assert text in page


def test_a_list_without_a_node_does_not_say_that_nothing_is_kept() -> None:
    kept = kept_files.read(Nodes(n1=(0, 0), n2=(0, 0), n3=(0, 0)), SHOP, Selection(), None)
    assert list(describe("shop", kept, [], whole=True)) == ["nothing is kept on n1, n2, n3, but n4 may have some"]
