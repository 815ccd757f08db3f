"""A value travels beside its sentence, and decides. The sentence counts only if an older member has sent no value."""

import pytest

from crm.cib.replication import wire
from crm.core.events import words
from messaging.quorum.votes import Ballots, Rules, judge
from messaging.types import Member, Shortfall, ViewId
from messaging.wire import messages


@pytest.mark.parametrize(
    ("nodes", "rules", "cut_off", "lacks"),
    [
        (1, Rules(), False, Shortfall.OTHER),
        (2, Rules(wait_for_all=True), False, Shortfall.UNSEEN_NODES),
        (2, Rules(two_node=True), True, Shortfall.NETWORK),
        (2, Rules(tie_breaker_votes=1), True, Shortfall.NETWORK),
        (2, Rules(tie_breaker_votes=1), False, Shortfall.ONE_VOTE),
        (3, Rules(), False, Shortfall.ONE_VOTE),
        (5, Rules(), False, Shortfall.OTHER),
    ],
)
def test_all_members_learn_what_a_view_lacks(nodes, rules, cut_off, lacks):
    verdict = judge(Ballots(1, nodes, 1, nodes, False, False, cut_off=cut_off, awaited=nodes - 1), rules)
    assert verdict.shortfall is lacks
    members = (Member(node_id=1, name="n1", incarnation=1),)
    sent = messages.Install(ViewId(1, 1), members, (), (), verdict.quorate, False, "", (), shortfall=lacks)
    got = messages.decode(messages.encode(sent))
    assert (got.quorate, got.satisfied, got.shortfall) == (verdict.quorate, False, lacks)


def test_a_shortfall_of_a_later_release_is_no_error():
    assert Shortfall(63) is Shortfall.OTHER


@pytest.mark.parametrize(("reason", "hangs"), [("the disk does not answer", False), ("no space left", True)])
def test_the_words_about_a_disk_do_not_count(reason, hangs):
    sent = wire.encode(wire.Unsaved(wire.Mark(1, 1, 1), reason, hangs))
    assert wire.decode(sent).hangs is hangs


@pytest.mark.parametrize("fields", [{"text": "other words", "devices": "a, b"}, {"text": "n2 was fenced by a, b"}])
def test_new_and_older_events_name_the_devices(fields):
    record = {"event": "fenced", "target": "n2", "action": "off", **fields}
    assert words.sentence(record) == "n2 was fenced by a, b (off)"
