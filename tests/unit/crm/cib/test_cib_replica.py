"""Replication of the CIB: replies and their timing, also under partitions, crashes and slow disks."""

import random
from collections.abc import Iterable, Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from crm.cib import xml
from crm.cib.operations import Kind, Operation
from crm.cib.replication import wire
from crm.cib.replication.lineage import Lineage
from crm.cib.replication.own_requests import MAX_ATTEMPTS
from crm.cib.replication.replica import (
    Changed,
    CibReplica,
    Effect,
    GroupView,
    KeepAside,
    Multicast,
    Notice,
    Persist,
    Reply,
    Send,
    Withdraw,
    configuration_bytes,
    durable_bytes,
)
from crm.cib.replication.wire import Change, CibMessageError, Differs, Durable, Mark, Unsaved
from crm.cib.xml import Version


def _create(name: str) -> Operation:
    return Operation(Kind.CREATE, xml=f'<primitive id="{name}" class="lsb" type="x"/>')


_STATUS = Operation(Kind.MODIFY, xml="<cib have-quorum='1'/>")


def _replica(me: int = 1, *group: int, quorate: bool = True) -> CibReplica:
    replica = CibReplica(me, f"session-{me}", xml.empty())
    replica.on_view(GroupView(1, 1, frozenset(group or (me,)), quorate))
    replica.synchronised()
    return replica


def _payload(effects: Sequence[Effect]) -> bytes:
    (multicast,) = [effect for effect in effects if isinstance(effect, Multicast)]
    return multicast.payload


def _only(effects: Sequence[Effect], kind: type[Any]) -> list[Any]:
    return [effect for effect in effects if isinstance(effect, kind)]


# One member


def test_a_change_is_persisted_before_the_client_gets_its_reply() -> None:
    replica = _replica()
    effects = replica.on_delivered(1, 1, _payload(replica.request(7, _create("a"))))
    assert effects == [Changed(Version(0, 1, 0), frozenset({"resources"}), 1)]
    (persist,) = replica.flush()
    assert isinstance(persist, Persist)
    assert (persist.document, persist.digest) == (durable_bytes(replica.document), xml.digest(persist.document))
    assert replica.on_persisted(persist.ticket) == [Reply(7, Version(0, 1, 0))]
    assert replica.flush() == []


def test_a_status_change_is_answered_at_once_and_not_written() -> None:
    replica = _replica()
    effects = replica.on_delivered(1, 1, _payload(replica.request(7, _STATUS)))
    assert _only(effects, Reply) == [Reply(7, Version(0, 0, 1))]
    assert replica.flush() == []


def test_a_refused_change_is_answered_with_the_reason() -> None:
    replica = _replica()
    (reply,) = replica.on_delivered(
        1, 1, _payload(replica.request(7, Operation(Kind.DELETE, xml='<primitive id="z"/>')))
    )
    assert isinstance(reply, Reply)
    assert (reply.error, reply.message) == ("not-found", "there is no primitive z")
    assert replica.pending == 0


def test_a_successful_reply_carries_the_warnings() -> None:
    replica = _replica()
    typo = '<rsc_defaults><meta_attributes id="m"><nvpair id="n" name="prioritty" value="1"/></meta_attributes></rsc_defaults>'
    replica.on_delivered(1, 1, _payload(replica.request(7, Operation(Kind.CREATE, xml=typo))))
    (reply,) = _persist(replica)
    assert isinstance(reply, Reply)
    assert (reply.error, [item.code for item in reply.items]) == ("", ["unknown-option"])


def test_many_changes_delivered_together_are_written_once() -> None:
    replica = _replica()
    for number in range(50):
        replica.on_delivered(number + 1, 1, _payload(replica.request(number, _create(f"r{number}"))))
    (persist,) = replica.flush()
    assert isinstance(persist, Persist)
    later = replica.on_delivered(99, 1, _payload(replica.request(99, _create("late"))))
    assert _only(later, Reply) == []
    assert replica.flush() == []
    effects = replica.on_persisted(persist.ticket)
    assert [reply.request for reply in _only(effects, Reply)] == list(range(50))
    (second,) = _only(effects, Persist)
    assert [reply.request for reply in _only(replica.on_persisted(second.ticket), Reply)] == [99]


def test_without_a_view_a_change_is_refused() -> None:
    replica = CibReplica(1, "s", xml.empty())
    (reply,) = replica.request(1, _STATUS)
    assert isinstance(reply, Reply)
    assert reply.error == "unavailable"


def test_a_client_learns_that_its_change_is_in_effect_but_unsaved() -> None:
    replica = _replica()
    replica.on_delivered(1, 1, _payload(replica.request(7, _create("a"))))
    (persist,) = replica.flush()
    assert isinstance(persist, Persist)
    (reply,) = replica.on_persist_failed(persist.ticket, "n1 has no space left")
    assert isinstance(reply, Reply)
    assert (reply.request, reply.error) == (7, "unsaved")
    assert len(reply.lacking) == 1 and not reply.quorum_lost
    assert "in effect" in reply.message
    assert "n1 has no space left" in reply.message
    assert replica.unsaved == ("n1 has no space left",)
    assert replica.flush() == []  # no retry loop: the owner of the disk triggers the next attempt
    (again,) = replica.disk_again()
    assert isinstance(again, Persist)
    assert f'id="{"a"}"'.encode() in again.document
    assert replica.on_persisted(again.ticket) == []
    assert replica.unsaved == ()


# Several members


def test_a_member_with_a_failing_disk_stays_and_clients_are_warned_until_it_works() -> None:
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    for number, first in ((7, True), (8, False)):
        payload = _payload(one.request(number, _create(f"r{number}")))
        for replica in (one, two):
            replica.on_delivered(number, 1, payload)
        assert _persist(one) == []
        effects = two.flush()
        if first:
            (persist,) = effects
            assert isinstance(persist, Persist)
            effects = two.on_persist_failed(persist.ticket, "n2 is read-only")
        (told,) = effects
        assert isinstance(told, Send)
        (reply,) = one.on_direct(2, told.payload)
        assert isinstance(reply, Reply)
        assert (reply.request, reply.error) == (number, "unsaved")
        assert one.unsaved == two.unsaved == ("n2 is read-only",)
    (persist,) = two.disk_again()
    assert isinstance(persist, Persist)
    (told,) = two.on_persisted(persist.ticket)
    assert isinstance(told, Send)
    assert one.on_direct(2, told.payload) == []
    assert one.unsaved == two.unsaved == ()


def test_no_client_waits_for_a_disk_that_hangs_and_the_warning_ends_with_the_hang() -> None:
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    hanging: Persist | None = None
    for number in (7, 8):
        payload = _payload(one.request(number, _create(f"r{number}")))
        for replica in (one, two):
            replica.on_delivered(number, 1, payload)
        assert _persist(one) == []
        effects = two.flush()
        if hanging is None:
            (hanging,) = _only(effects, Persist)
            effects = two.on_persist_late(hanging.ticket, "n2 hangs")
        (told,) = _only(effects, Send)
        (reply,) = _only(one.on_direct(2, told.payload), Reply)
        assert (reply.request, reply.error) == (number, "unsaved")
        assert two.flush() == []
    assert hanging is not None
    (newest,) = _only(two.on_persisted(hanging.ticket), Persist)
    assert b'id="r8"' in newest.document
    assert one.unsaved == two.unsaved == ("n2 hangs",)
    (told,) = _only(two.on_persisted(newest.ticket), Send)
    assert one.on_direct(2, told.payload) == []
    assert one.unsaved == two.unsaved == ()


def test_a_member_that_cannot_save_the_configuration_of_another_one_withdraws() -> None:
    """Changes that were confirmed without this member would not be on its disk."""
    two = _replica(2, 2)
    two.on_view(GroupView(2, 1, frozenset({1, 2}), True))
    agreed = xml.empty("other")
    xml.set_version(agreed, Version(0, 9, 0))
    two.adopt(xml.to_bytes(agreed))
    two.synchronised()
    (persist,) = two.flush()
    assert isinstance(persist, Persist)
    assert [type(effect) for effect in two.on_persist_failed(persist.ticket, "n2 is read-only")] == [Withdraw]


def _persist(replica: CibReplica) -> list[Effect]:
    (persist,) = replica.flush()
    assert isinstance(persist, Persist)
    return replica.on_persisted(persist.ticket)


def test_an_acknowledgement_may_arrive_before_the_sender_has_applied_its_change() -> None:
    """Seed 43 of the cluster simulator.

    Another member can have the change on disk before the multicast reaches its sender. The client must still get its
    reply.
    """
    asker, quick = _replica(1, 1, 2), _replica(2, 1, 2)
    payload = _payload(asker.request(7, _create("a")))
    quick.on_delivered(1, 1, payload)
    (told,) = _only(_persist(quick), Send)
    assert asker.on_direct(2, told.payload) == []
    asker.on_delivered(1, 1, payload)
    assert _only(_persist(asker), Reply) == [Reply(7, Version(0, 1, 0))]


_SET = Operation(Kind.MODIFY, xml='<primitive id="a" class="lsb" type="x"/>', scope="resources", allow_create=True)


def test_a_repeated_change_is_not_confirmed_before_the_first_one() -> None:
    replica = _replica()
    for number in (7, 8):
        assert _only(replica.on_delivered(number, 1, _payload(replica.request(number, _SET))), Reply) == []
    assert [(reply.request, reply.error) for reply in _only(_persist(replica), Reply)] == [(7, ""), (8, "")]
    assert _only(replica.on_delivered(9, 1, _payload(replica.request(9, _SET))), Reply), "nothing is left to write"


def test_a_change_that_is_sent_again_waits_for_the_disks_of_its_first_attempt() -> None:
    """Seed 2930002241: only the others had got the first attempt. The second changed nothing, and was confirmed."""
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    two.on_delivered(1, 1, _payload(one.request(7, _SET)))
    again = _payload(one.on_undelivered(7))
    for replica in (one, two):
        replica.on_view(GroupView(2, 1, frozenset({1, 2}), True))
    one.adopt(two.copy())
    for replica in (one, two):
        replica.synchronised()
        assert _only(replica.on_delivered(1, 1, again), Reply) == []
    assert _only(_persist(one), Reply) == []
    (told,) = _only(_persist(two), Send)
    assert [(reply.request, reply.error) for reply in _only(one.on_direct(2, told.payload), Reply)] == [(7, "")]


def test_a_change_that_the_others_have_built_on_is_not_reported_as_not_applied() -> None:
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    payload = _payload(one.request(7, _create("a")))
    for replica in (one, two):
        replica.on_delivered(1, 1, payload)
    _persist(two)  # Its confirmation and the next change do not reach the first member.
    two.on_delivered(2, 2, _payload(two.request(1, _create("b"))))
    for replica in (one, two):
        replica.on_view(GroupView(2, 1, frozenset({1, 2}), True))
    assert _only(one.adopt(two.copy()), Reply) == []
    for replica in (one, two):
        replica.synchronised()
    _persist(one)
    (told,) = _only(_persist(two), Send)
    assert [(reply.request, reply.error) for reply in _only(one.on_direct(2, told.payload), Reply)] == [(7, "")]


def test_an_acknowledgement_from_an_earlier_view_does_not_count() -> None:
    asker, other = _replica(1, 1, 2), _replica(2, 1, 2)
    first = _payload(asker.request(7, _create("a")))
    other.on_delivered(5, 1, first)
    (told,) = _only(_persist(other), Send)
    asker.on_direct(2, told.payload)
    for replica in (asker, other):
        replica.on_view(GroupView(2, 1, frozenset((1, 2)), True))
        replica.synchronised()
    asker.on_delivered(1, 1, _payload(asker.request(8, _create("b"))))
    assert _only(_persist(asker), Reply) == []


def test_the_client_gets_ok_when_every_member_has_the_change_on_disk() -> None:
    one, two, three = (_replica(me, 1, 2, 3) for me in (1, 2, 3))
    payload = _payload(one.request(7, _create("a")))
    for replica in (one, two, three):
        replica.on_delivered(1, 1, payload)
    assert _persist(one) == []
    (ack,) = _persist(two)
    assert isinstance(ack, Send)
    assert ack.node == 1
    assert one.on_direct(2, ack.payload) == []
    (ack,) = _persist(three)
    assert isinstance(ack, Send)
    assert one.on_direct(3, ack.payload) == [Reply(7, Version(0, 1, 0))]


def test_a_member_that_left_is_waited_for_no_longer() -> None:
    one = _replica(1, 1, 2)
    one.on_delivered(1, 1, _payload(one.request(7, _create("a"))))
    assert _persist(one) == []
    assert one.on_view(GroupView(2, 1, frozenset({1}), True, frozenset({2}))) == []
    assert one.synchronised() == [Reply(7, Version(0, 1, 0))]


def test_a_member_that_joins_must_have_written_the_agreed_document_first() -> None:
    one = _replica(1, 1, 2)
    one.on_delivered(1, 1, _payload(one.request(7, _create("a"))))
    assert _persist(one) == []
    view = GroupView(2, 1, frozenset({1, 3}), True, frozenset({2}))
    three = CibReplica(3, "new", xml.empty())
    three.on_view(view)
    three.adopt(xml.to_bytes(one.document))
    assert three.synchronised() == []
    assert _only(one.on_view(view) + one.synchronised(), Reply) == []
    sent = [effect for effect in _persist(three) if isinstance(effect, Send)]
    assert [send.node for send in sent] == [1]
    assert one.on_direct(3, sent[0].payload) == [Reply(7, Version(0, 1, 0))]


def test_a_change_missing_from_the_agreed_document_is_reported_as_not_applied() -> None:
    one = _replica(1, 1, 2)
    one.on_delivered(1, 1, _payload(one.request(7, _create("a"))))
    one.on_view(GroupView(2, 3, frozenset({1, 2, 3}), True, frozenset({3})))
    agreed = xml.empty("other")
    xml.set_version(agreed, Version(0, 9, 0))
    (reply,) = _only(one.adopt(xml.to_bytes(agreed)), Reply)
    assert (reply.error, reply.request) == ("not-applied", 7)


def test_changes_that_come_while_a_view_is_joined_wait_for_the_agreed_document() -> None:
    one = _replica(1, 1)
    one.on_view(GroupView(2, 1, frozenset({1, 2}), True))
    assert one.on_delivered(1, 1, _payload(one.request(7, _create("a")))) == []
    agreed = xml.empty("other")
    xml.set_version(agreed, Version(0, 9, 0))
    one.adopt(xml.to_bytes(agreed))
    effects = one.synchronised()
    assert [effect.version for effect in _only(effects, Changed)] == [Version(0, 10, 0)]
    assert len(xml.xpath(one.document, "//primitive")) == 1


def test_a_change_whose_view_ends_before_it_was_applied_is_multicast_again_a_few_times() -> None:
    one = _replica(1, 1)
    effects: list[Effect] = one.request(7, _create("a"))
    for attempt in range(2, MAX_ATTEMPTS + 1):
        one.on_view(GroupView(attempt, 1, frozenset({1, attempt}), True))
        one.on_delivered(1, 1, _payload(effects))
        effects = one.on_view(GroupView(10 * attempt, 1, frozenset({1}), True))
        assert len(_only(effects, Multicast)) == 1
    (reply,) = one.on_undelivered(7)
    assert isinstance(reply, Reply)
    assert reply.error == "not-applied"
    assert one.on_undelivered(7) == []


def test_stray_messages_of_peers_are_noticed_and_ignored() -> None:
    one = _replica(1, 1, 2)
    before = xml.to_bytes(one.document)
    durable = wire.encode(Durable(Mark(1, 1, 1), Version(), "x"))
    for effects in (
        one.on_delivered(1, 2, b"nonsense"),
        one.on_delivered(2, 2, durable),
        one.on_direct(2, b""),
        one.on_direct(2, wire.encode(Change("s", 1, _STATUS))),
        one.on_direct(2, wire.encode(Differs(Version(0, 3, 0), "x"))),
    ):
        assert [type(effect) for effect in effects] == [Notice]
    assert xml.to_bytes(one.document) == before


def test_a_copy_that_differs_at_the_same_version_makes_that_member_withdraw() -> None:
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    two.document.set("silently", "damaged")
    payload = _payload(one.request(7, _create("a")))
    for replica in (one, two):
        replica.on_delivered(1, 1, payload)
    _persist(one)
    (ack,) = _persist(two)
    assert isinstance(ack, Send)
    notice, told, reply = one.on_direct(2, ack.payload)
    assert isinstance(notice, Notice)
    assert isinstance(told, Send)
    assert isinstance(reply, Reply)
    (withdraw,) = two.on_direct(1, told.payload)
    assert isinstance(withdraw, Withdraw)


# After a partition


def test_changes_made_without_quorum_are_kept_aside_when_another_copy_wins() -> None:
    one = _replica(1, 1, quorate=False)
    one.on_delivered(1, 1, _payload(one.request(7, _create("mine"))))
    (persist,) = one.flush()
    assert isinstance(persist, Persist)
    assert persist.lineage == "1.1m:1"
    one.on_persisted(persist.ticket)
    taken = xml.empty()
    xml.set_version(taken, Version(0, 9, 0))
    one.on_view(GroupView(2, 2, frozenset({1, 2}), True))
    aside, changed = one.adopt(xml.to_bytes(taken))
    assert isinstance(aside, KeepAside)
    assert b'id="mine"' in aside.document
    assert "without quorum" in aside.why
    assert isinstance(changed, Changed)
    assert changed.everything
    one.synchronised()
    (persist,) = one.flush()
    assert isinstance(persist, Persist)
    assert (persist.version, persist.lineage) == (Version(0, 9, 0), "")


@pytest.mark.parametrize("cut_off", [True, False])
@pytest.mark.parametrize("delivered", [True, False])
def test_a_change_is_not_confirmed_if_its_node_loses_quorum_meanwhile(cut_off: bool, delivered: bool) -> None:
    """The other side may never have got it, and its configuration counts."""
    one = _replica(1, 1, 2)
    payload = _payload(one.request(7, _create("mine")))
    if delivered:
        one.on_delivered(1, 1, payload)
        assert _persist(one) == []
    one.on_view(GroupView(2, 1, frozenset({1}), not cut_off, frozenset({2}), cut_off))
    effects = one.synchronised()
    if not delivered:
        one.on_delivered(1, 1, _payload(one.on_undelivered(7)))
        effects = _persist(one)
    (reply,) = _only(effects, Reply)
    assert (reply.error, reply.quorum_lost) == (("unsaved", True) if cut_off else ("", False))


@pytest.mark.parametrize("quorate", [True, False])
def test_a_client_is_warned_that_a_change_without_quorum_may_be_lost(quorate: bool) -> None:
    one = _replica(1, 1, quorate=quorate)
    one.on_delivered(1, 1, _payload(one.request(7, _create("mine"))))
    (reply,) = _persist(one)
    assert isinstance(reply, Reply)
    assert reply.error == ""
    assert [item.code for item in reply.items] == ([] if quorate else ["no-quorum"])


@pytest.mark.parametrize(("quorate", "begin"), [(True, "the change is in force, but too"), (False, "this side")])
def test_the_warning_denies_the_quorum_only_if_it_is_missing(quorate: bool, begin: str) -> None:
    one = _replica(1, 1)
    one.on_view(GroupView(2, 1, frozenset({1}), quorate))
    one.synchronised(quorate=False)
    one.on_delivered(1, 1, _payload(one.request(7, _create("mine"))))
    (reply,) = _only(_persist(one), Reply)
    assert [(item.code, item.message[: len(begin)]) for item in reply.items] == [("no-quorum", begin)]


@pytest.mark.parametrize(("theirs", "kept"), [("web", False), ("web db", False), ("db", True), ("db web", True)])
def test_a_change_that_the_others_have_made_again_in_a_later_view_is_not_lost(theirs: str, kept: bool) -> None:
    """The change reached this member just before it was cut off. Its sender never saw it arrive."""
    one, two = _replica(1, 1), _replica(2, 2)
    one.on_delivered(1, 1, _payload(one.request(1, _create("web"))))
    two.on_view(GroupView(2, 2, frozenset({2}), True))
    two.synchronised()
    for number, name in enumerate(theirs.split(), 1):
        two.on_delivered(number, 2, _payload(two.request(number, _create(name))))
        _persist(two)
    assert bool(_only(one.adopt(two.copy()), KeepAside)) is kept
    assert one.digest() == two.digest()


@pytest.mark.parametrize("has_edit", [False, True])
def test_the_record_of_a_keeper_that_was_cut_off_is_no_configuration_to_keep(has_edit: bool) -> None:
    def record(primary: str) -> Operation:
        pair = f'<nvpair id="db_replication-db-copies" name="db-copies" value="primary={primary}"/>'
        text = f'<cluster_property_set id="db_replication">{pair}</cluster_property_set>'
        return Operation(Kind.MODIFY, xml=text, scope="crm_config", allow_create=True)

    one, two = _replica(1, 1, quorate=False), _replica(2, 2)
    one.on_delivered(1, 1, _payload(one.request(1, record("n1"))))
    two.on_delivered(1, 2, _payload(two.request(1, record("n2"))))
    if has_edit:
        one.on_delivered(2, 1, _payload(one.request(2, _create("mine"))))
    assert one.digest() != two.digest()
    assert bool(_only(one.adopt(two.copy()), KeepAside)) is has_edit


def test_an_older_or_equal_copy_is_not_kept_aside() -> None:
    one = _replica(1, 1)
    same = xml.parse(xml.to_bytes(one.document))
    xml.set_version(same, Version(0, 0, 9))
    assert _only(one.adopt(xml.to_bytes(same)), KeepAside) == []
    newer = xml.empty("demo")
    xml.set_version(newer, Version(0, 1, 0))
    assert _only(one.adopt(xml.to_bytes(newer)), KeepAside) == []


def test_a_copy_that_is_not_older_than_the_adopted_one_is_kept_aside() -> None:
    one = _replica(1, 1)
    one.on_delivered(1, 1, _payload(one.request(7, _create("mine"))))
    other = xml.empty("demo")
    xml.set_version(other, Version(0, 1, 0))
    (aside,) = _only(one.adopt(xml.to_bytes(other)), KeepAside)
    assert "changes made on this side that are not in version 0.1.0" in aside.why


def test_a_copy_contained_in_the_adopted_one_is_not_kept_whatever_its_version() -> None:
    one, two = _replica(1, 1, 2), _replica(2, 1, 2)
    payload = _payload(one.request(1, _create("a")))
    for replica in (one, two):
        replica.on_delivered(1, 1, payload)
    two.on_delivered(2, 1, _payload(one.request(2, _create("b"))))
    assert two.standing > one.standing
    assert _only(one.adopt(two.copy()), KeepAside) == []
    assert (one.lineage, one.digest()) == (two.lineage, two.digest())


def test_changes_of_a_minority_that_a_quorate_view_takes_over_are_confirmed_on_disk() -> None:
    one = CibReplica(1, "s", xml.empty(), lineage=Lineage.parse("3.1q:2 4.1m:5"))
    assert one.standing == (3, 1, 2, 5)
    one.on_view(GroupView(9, 2, frozenset({1, 2}), True))
    one.synchronised()
    (persist,) = one.flush()
    assert isinstance(persist, Persist)
    assert persist.lineage == "3.1q:2 4.1m:5 9.2q:5"


@pytest.mark.parametrize("earlier", ["3.1q:2", "3.1q:1 4.1m:2"])
def test_changes_of_a_view_that_may_be_forgotten_rank_below_those_of_a_later_view_with_a_lower_number(
    earlier: str,
) -> None:
    stale, later = (CibReplica(me, "s", xml.empty(), lineage=Lineage.parse(earlier)) for me in (1, 2))
    for me, replica, sequence in ((1, stale, 9000), (2, later, 5)):
        replica.on_view(GroupView(sequence, me, frozenset({me, 3}), True))
        replica.synchronised(quorate=replica is later)
        replica.on_delivered(1, me, _payload(replica.request(1, _create(f"of-{me}"))))
    assert later.standing > stale.standing


def test_automatic_changes_do_not_raise_the_standing_of_a_copy() -> None:
    one = _replica()
    effects = one.on_delivered(1, 1, _payload(one.request(1, _create("node"), automatic=True)))
    assert _only(effects, Changed)[0].automatic
    assert one.standing == (0, 0, 0, 0)


def test_an_invalid_document_is_not_adopted() -> None:
    one = _replica(1, 1)
    before = xml.to_bytes(one.document)
    with pytest.raises(xml.CibSyntaxError):
        one.adopt(b"<cib")
    assert xml.to_bytes(one.document) == before


# The wire


_TEXTS = st.text(st.characters(codec="utf-8"), max_size=20)
_VERSIONS = st.builds(Version, *[st.integers(0, 2**40)] * 3)
_OPERATIONS = st.recursive(
    st.builds(
        Operation,
        st.sampled_from(list(Kind)),
        xml=_TEXTS,
        scope=_TEXTS,
        xpath=_TEXTS,
        if_version=st.none() | _VERSIONS,
        allow_create=st.booleans(),
        all_matches=st.booleans(),
        stamp=st.lists(st.tuples(_TEXTS, _TEXTS), max_size=2).map(tuple),
        user=_TEXTS,
        groups=st.lists(_TEXTS, max_size=2).map(tuple),
    ),
    lambda inner: st.builds(Operation, st.just(Kind.TRANSACTION), steps=st.lists(inner, max_size=3).map(tuple)),
    max_leaves=5,
)
_MESSAGES = (
    st.builds(Change, _TEXTS, st.integers(0, 2**40), _OPERATIONS, st.booleans())
    | st.builds(Durable, st.builds(Mark, *[st.integers(0, 2**40)] * 3), _VERSIONS, _TEXTS)
    | st.builds(Unsaved, st.builds(Mark, *[st.integers(0, 2**40)] * 3), _TEXTS)
    | st.builds(Differs, _VERSIONS, _TEXTS)
)


@given(_MESSAGES)
def test_messages_survive_the_wire(message: wire.Message) -> None:
    assert wire.decode(wire.encode(message)) == message


@given(_MESSAGES, st.data())
def test_damaged_messages_are_refused_or_are_other_messages(message: wire.Message, data: st.DataObject) -> None:
    payload = bytearray(wire.encode(message))
    payload[data.draw(st.integers(0, len(payload) - 1))] ^= data.draw(st.integers(1, 255))
    try:
        wire.decode(bytes(payload))
    except CibMessageError as error:
        assert str(error)


# A world of members: total order within views, partitions, crashes with loss of memory, slow disks


class _Node:
    def __init__(self, me: int) -> None:
        self.me = me
        self.disk: tuple[bytes, str] | None = None
        self.life = 0
        self.up = False
        self.replica = CibReplica(me, "", xml.empty())
        self.writing: Persist | None = None
        self.refuses = False
        self.refused = False
        """Whether the disk has refused a write since the node started."""
        self.aside: list[bytes] = []

    def start(self) -> None:
        self.life += 1
        self.up = True
        self.refuses = self.refused = False
        document = xml.parse(self.disk[0]) if self.disk else xml.empty()
        lineage = Lineage.parse(self.disk[1]) if self.disk else None
        self.replica = CibReplica(
            self.me, f"{self.me}.{self.life}", document, lineage=lineage, apply_updates=_set_quorum
        )
        self.writing = None


def _set_quorum(document: etree._Element, updates: Iterable[Any]) -> list[Any]:
    changed = [update for update in updates if document.get("have-quorum") != update]
    for update in changed:
        document.set("have-quorum", update)
    return changed


class _World:
    """Partitions are sets of nodes that share a view and a log of multicasts, delivered to each at its own pace."""

    def __init__(self, seed: int, size: int) -> None:
        self.random = random.Random(seed)
        self.nodes = {me: _Node(me) for me in range(1, size + 1)}
        self.views = 0
        self.sides: list[set[int]] = []
        self.logs: list[list[tuple[int, bytes, int]]] = []
        self.place: dict[int, tuple[int, int]] = {}
        self.directs: dict[int, list[tuple[int, bytes]]] = {}
        self.requests = 0
        self.acknowledged: dict[str, frozenset[int]] = {}
        self.asked: dict[int, tuple[str, int]] = {}
        self.withdrawn: set[int] = set()

    def partition(self, sides: list[set[int]]) -> None:
        """Every member of an old side delivers all of its log first: views are virtually synchronous."""
        for me in list(self.place):
            while self.step(me):
                pass
        before = {me: side for side in self.sides for me in side}
        self.sides = [side for side in sides if side]
        self.logs = [[] for _ in self.sides]
        self.place = {me: (index, 0) for index, side in enumerate(self.sides) for me in side}
        self.directs = {me: [] for me in self.place}
        for side in self.sides:
            self.views += 1
            quorate = len(side) * 2 > len(self.nodes)
            for me in side:
                mates = before.get(me, set())
                view = GroupView(
                    self.views, min(side), frozenset(side), quorate, frozenset(mates - side | side - mates)
                )
                self.perform(me, self.nodes[me].replica.on_view(view))
            self._agree(side)

    def _agree(self, side: set[int]) -> None:
        members = [self.nodes[me] for me in side]
        source = max(members, key=lambda node: (node.replica.standing, node.replica.version, -node.me)).replica
        copy, digest = source.copy(), source.digest()
        for node in members:
            if node.replica.digest() != digest:
                self.perform(node.me, node.replica.adopt(copy))
            self.perform(node.me, node.replica.synchronised())

    def crash(self, me: int) -> None:
        self.nodes[me].up = False
        self.asked = {request: asked for request, asked in self.asked.items() if asked[1] != me}
        del self.place[me]
        self.partition([side - {me} for side in self.sides])

    def let_go(self) -> None:
        """Remove the members that cannot save an adopted configuration. They come back later."""
        while self.withdrawn:
            me = self.withdrawn.pop()
            if me in self.place:
                self.crash(me)

    def change_disk(self, me: int, *, refuses: bool) -> None:
        node = self.nodes[me]
        node.refuses = refuses
        if not refuses:
            self.perform(me, node.replica.disk_again())

    def ask(self, me: int) -> None:
        self.requests += 1
        name = f"r{self.requests}"
        self.asked[self.requests] = (name, me)
        self.perform(me, self.nodes[me].replica.request(self.requests, _create(name)))

    def step(self, me: int) -> bool:
        """Deliver one message to a member. Return False if there is none."""
        node = self.nodes[me]
        if self.directs[me]:
            self.perform(me, node.replica.on_direct(*self.directs[me].pop(0)))
            return True
        side, position = self.place[me]
        if position >= len(self.logs[side]):
            return False
        sender, payload, _ = self.logs[side][position]
        self.place[me] = (side, position + 1)
        self.perform(me, node.replica.on_delivered(position + 1, sender, payload))
        return True

    def write(self, me: int) -> None:
        """Complete the member's pending writes, and flush as the daemon does."""
        node = self.nodes[me]
        if node.writing is not None:
            persist, node.writing = node.writing, None
            if node.refuses:
                node.refused = True
                self.perform(me, node.replica.on_persist_failed(persist.ticket, f"{me} refuses"))
                return
            node.disk = (persist.document, persist.lineage)
            self.perform(me, node.replica.on_persisted(persist.ticket))
        if node.writing is None:
            self.perform(me, node.replica.flush())

    def perform(self, me: int, effects: Sequence[Effect]) -> None:
        node = self.nodes[me]
        for effect in effects:
            match effect:
                case Multicast(payload, request):
                    self.logs[self.place[me][0]].append((me, payload, request))
                case Send(to, payload):
                    if to in self.sides[self.place[me][0]]:
                        self.directs[to].append((me, payload))
                case Persist():
                    assert node.writing is None
                    node.writing = effect
                case Reply(request, _, error):
                    name, _ = self.asked.pop(request)
                    if not error:
                        self._check_durable(name, me)
                    elif error == "unsaved":
                        self._check_refused(name, me)
                case KeepAside(_, document, _):
                    node.aside.append(document)
                case Changed() | Notice():
                    assert not isinstance(effect, Notice), effect
                case Withdraw():
                    self.withdrawn.add(me)

    def _check_durable(self, name: str, me: int) -> None:
        """Check that every member of the view has the change on disk at this moment."""
        side = self.sides[self.place[me][0]]
        for member in side:
            disk = self.nodes[member].disk
            assert disk is not None, (name, member)
            assert f'id="{name}"'.encode() in disk[0], (name, member)
        self.acknowledged[name] = frozenset(side)

    def _check_refused(self, name: str, me: int) -> None:
        """Check a reply that the change is unsaved: a disk really refuses it, and all other members have it on disk."""
        lacking = [
            member
            for member in self.sides[self.place[me][0]]
            if (disk := self.nodes[member].disk) is None or f'id="{name}"'.encode() not in disk[0]
        ]
        assert all(self.nodes[member].refused for member in lacking), (name, lacking)

    def settle(self) -> None:
        busy = True
        while busy:
            busy = sum(self.step(me) for me in self.place) > 0
            for me in self.place:
                if self.nodes[me].writing is not None or self.nodes[me].replica.dirty:
                    self.write(me)
                    busy = True


@pytest.mark.parametrize("seed", range(60))
def test_in_any_history_an_acknowledged_change_is_on_every_disk_and_copies_end_up_equal(seed: int) -> None:
    size = 2 + seed % 4
    world = _World(seed, size)
    everybody = set(world.nodes)
    for node in world.nodes.values():
        node.start()
    world.partition([everybody])
    for _ in range(120):
        up = list(world.place)
        choice = world.random.random()
        if not up or choice < 0.03:
            down = [me for me in everybody if not world.nodes[me].up]
            if down:
                world.nodes[down[0]].start()
                world.partition([*(world.sides or [set()])[:-1], (world.sides or [set()])[-1] | {down[0]}])
        elif choice < 0.05 and len(up) > 1:
            world.crash(world.random.choice(up))
        elif choice < 0.09:
            cut = {me for me in up if world.random.random() < 0.5}
            world.partition([cut, set(up) - cut])
        elif choice < 0.12:
            me = world.random.choice(up)
            world.change_disk(me, refuses=not world.nodes[me].refuses)
        elif choice < 0.35:
            world.ask(world.random.choice(up))
        elif choice < 0.75:
            world.step(world.random.choice(up))
        else:
            world.write(world.random.choice(up))
        world.let_go()
    for me in world.place:
        world.change_disk(me, refuses=False)
    world.settle()
    for me in everybody:
        if not world.nodes[me].up:
            world.nodes[me].start()
    world.partition([everybody])
    world.settle()
    documents = {xml.to_bytes(node.replica.document) for node in world.nodes.values()}
    assert len(documents) == 1
    assert len({configuration_bytes(xml.parse(node.disk[0])) for node in world.nodes.values() if node.disk}) <= 1
    assert not any(node.replica.pending for node in world.nodes.values())
    (final,) = documents
    kept = b"".join(document for node in world.nodes.values() for document in node.aside)
    for name, side in world.acknowledged.items():
        quorate = len(side) * 2 > size
        assert f'id="{name}"'.encode() in (final if quorate else final + kept), f"{name} was acknowledged by {side}"
