"""The text of a node's history is the one that lxml would write."""

from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from agents.types import AgentId
from crm.core.executor import history

TEXTS = st.text(st.sampled_from("ab <>&\"'\n\t\rä\U0001f600"), max_size=6)


@given(TEXTS, st.lists(st.dictionaries(st.sampled_from(["id", "exit-reason"]), TEXTS, min_size=1), max_size=3))
def test_every_value_is_read_back_unchanged(resource: str, entries: list[dict[str, str]]) -> None:
    text = history.LrmWriter("1").text([(resource, AgentId("ocf", "vigil", "Dummy"), list(entries))])
    assert text is not None
    lrm = etree.fromstring(text)
    assert etree.tostring(lrm, encoding="unicode") == text
    assert lrm[0][0].get("id") == resource
    assert [dict(each.attrib) for each in lrm.iter("lrm_rsc_op")] == entries


def test_a_node_without_resources_has_no_history() -> None:
    assert history.LrmWriter("1").text([]) is None


def test_the_text_follows_the_changes_of_the_history() -> None:
    writer, dummy = history.LrmWriter("1"), AgentId("ocf", "vigil", "Dummy")
    writer.text([("a", dummy, [{"id": "a_last_0", "rc-code": "7"}]), ("b", dummy, []), ("gone", dummy, [])])
    later: list[history.Recorded] = [("a", dummy, [{"id": "a_last_0", "rc-code": "0"}]), ("b", dummy, [])]
    assert writer.text(later) == history.LrmWriter("1").text(later)
