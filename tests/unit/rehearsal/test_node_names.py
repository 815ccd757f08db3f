"""The id and the name of a member come from vigil.toml. No edit of the configuration changes them unnoticed."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, WEB, site
from test_rehearsal import NOW

from crm.editing.rollback import former_nodes, rolled_back
from crm.tools.cibadmin import for_running_cluster
from crm.tools.command import Failure
from crm.verbs import safeguards
from crm.verbs.status.read import read

ABOUT = {"view": {"id": "1.1", "members": [{"id": 1, "name": "a"}, {"id": 2, "name": "b"}]}}


def with_entries(cib: etree._Element, entries: str) -> etree._Element:
    copy = deepcopy(cib)
    for node, entry in zip(copy.iterfind("configuration/nodes/node"), entries.split(), strict=True):
        node.attrib.update(dict(zip(("id", "uname"), entry.split(":"), strict=True)))
    return copy


@pytest.mark.parametrize(
    ("entries", "advice"),
    [("1:a 2:old", "crm cluster rename old b"), ("1:a 9:b", "cibadmin -R"), ("2:a 1:b", "cibadmin -R")],
)
def test_an_entry_that_contradicts_a_member_is_named_before_and_after_the_edit(entries: str, advice: str) -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    wrong = with_entries(cib, entries)
    assert "could not control it" in safeguards.removed(cib, wrong).now
    assert safeguards.removed(wrong, cib).now == ""
    hints = [each.hint for each in read(wrong, ABOUT, NOW).notices if "cannot control b" in each.text]
    assert len(hints) == 1
    assert advice in hints[0]
    assert not any("cannot control" in each.text for each in read(cib, ABOUT, NOW).notices)


def test_a_rollback_keeps_the_present_names() -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    earlier = with_entries(cib, "1:a 2:old")
    assert [node.get("uname") for node in rolled_back(cib, earlier).iterfind("configuration/nodes/node")] == ["a", "b"]
    assert "renamed since then: old." in former_nodes(cib, earlier)
    assert former_nodes(cib, cib) == ""


class Running:
    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        return ABOUT["view"]


def test_a_saved_cib_brings_neither_its_status_nor_other_ids_into_a_running_cluster() -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    sent = etree.fromstring(for_running_cluster(Running(), etree.tostring(cib, encoding="unicode"), force=False))
    assert ([each.tag for each in sent], sent.get("have-quorum")) == (["configuration"], None)
    nodes = etree.tostring(with_entries(cib, "2:a 1:b").findall("configuration/nodes")[0], encoding="unicode")
    with pytest.raises(Failure, match="contradicts"):
        for_running_cluster(Running(), nodes, force=False)
    assert for_running_cluster(Running(), nodes, force=True) == nodes
