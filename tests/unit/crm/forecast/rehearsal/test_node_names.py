"""The id and the name of a member come from vigil.toml. No edit of the configuration changes them unnoticed."""

from copy import deepcopy

import pytest
from lxml import etree
from test_fence_reach import EACH_ITS_OWN, WEB, site
from test_rehearsal import NOW

from crm.admin.editing.rollback import former_nodes, rolled_back
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.cib.operations import Kind, Operation
from crm.cib.validation import member_names
from crm.health.status.read import read

ABOUT = {"view": {"id": "1.1", "members": [{"id": 1, "name": "a"}, {"id": 2, "name": "b"}]}}


def with_entries(cib: etree._Element, entries: str) -> etree._Element:
    copy = deepcopy(cib)
    for node, entry in zip(copy.iterfind("configuration/nodes/node"), entries.split(), strict=True):
        node.attrib.update(dict(zip(("id", "uname"), entry.split(":"), strict=True)))
    return copy


def refusals(cib: etree._Element, operation: Operation) -> str:
    return " ".join(item.message for item in member_names.brought_by(cib, operation, {"1": "a", "2": "b"}))


@pytest.mark.parametrize(
    "operation",
    [
        Operation(Kind.MODIFY, "<node uname='old'\n id = '2'/>", "nodes"),
        Operation(Kind.MODIFY, '<node uname="old"/>', xpath="//node[@uname='b']"),
        Operation(Kind.TRANSACTION, steps=(Operation(Kind.MODIFY, '<node id="2" uname="old"/>', "nodes"),)),
    ],
)
def test_no_kind_of_change_renames_a_member(operation: Operation) -> None:
    assert "expected 'node 2: b'" in refusals(site("a b", EACH_ITS_OWN, WEB), operation)


@pytest.mark.parametrize(
    ("entries", "advice"),
    [("1:a 2:old", "crm cluster rename old b"), ("1:a 9:b", "cibadmin -R"), ("2:a 1:b", "cibadmin -R")],
)
def test_an_entry_that_contradicts_a_member_is_refused_and_named_if_it_is_there(entries: str, advice: str) -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    wrong = with_entries(cib, entries)
    assert "as in vigil.toml" in refusals(cib, Operation(Kind.REPLACE, xml.to_text(wrong)))
    assert not refusals(wrong, Operation(Kind.REPLACE, xml.to_text(cib))), "the correction is accepted"
    assert not refusals(wrong, Operation(Kind.CREATE, '<node id="7" uname="new"/>', "nodes")), (
        "other changes are accepted, too"
    )
    hints = [
        each.hint for each in read(wrong, StatusAnswer.decode(ABOUT), NOW).notices if "cannot control b" in each.text
    ]
    assert len(hints) == 1
    assert advice in hints[0]
    assert not any("cannot control" in each.text for each in read(cib, StatusAnswer.decode(ABOUT), NOW).notices)


def test_a_rollback_keeps_the_present_names() -> None:
    cib = site("a b", EACH_ITS_OWN, WEB)
    earlier = with_entries(cib, "1:a 2:old")
    assert [node.get("uname") for node in rolled_back(cib, earlier).iterfind("configuration/nodes/node")] == ["a", "b"]
    assert "renamed since then: old." in former_nodes(cib, earlier)
    assert former_nodes(cib, cib) == ""
