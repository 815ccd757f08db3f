"""The outbox batches changes, and sends some of them again after their view has ended."""

from dataclasses import fields, replace

import pytest

from crm.core.attributes.messages import Release, Told, Wish
from crm.core.controller.effects import Multicast
from crm.core.controller.messages import Changes, Result, decode, encode
from crm.core.controller.outbox import MAX_IN_AIR, Outbox
from crm.core.controller.status import Attributes, ForgetResource, NodeState, Quorum


def _wish(name: str) -> Changes:
    return Changes(reason=f"{name} was set", words=(Wish("2", "n2", name, "1"),), promises=(1,))


def _sent(outbox: Outbox) -> list[Changes]:
    found = []
    for effect in outbox.flush():
        assert isinstance(effect, Multicast) and isinstance(effect.message, Changes)
        found.append(effect.message)
        outbox.landed(effect.tag)
    return found


def test_a_burst_of_attributes_is_few_messages() -> None:
    outbox = Outbox("1")
    for number in range(400):
        outbox.add(_wish(f"a{number}"))
    (message,) = _sent(outbox)
    assert len(message.words) == 400 and message.reason == "a0 was set, and others"


def test_client_changes_are_batched_while_an_earlier_one_is_in_flight() -> None:
    outbox = Outbox("1")
    outbox.add(_wish("a"))
    (first,) = outbox.flush()
    assert isinstance(first, Multicast)
    outbox.add(_wish("b"))
    outbox.add(_wish("c"))
    assert outbox.flush() == []
    outbox.landed(first.tag)
    (message,) = _sent(outbox)
    assert len(message.words) == 2


def test_results_are_batched_while_earlier_results_are_in_flight() -> None:
    outbox = Outbox("1")
    for key in ("a", "b", "c"):
        outbox.add(Changes(results=(Result(key, True),)))
        outbox.flush()
    outbox.landed(1)
    (message,) = _sent(outbox)
    assert [each.transition_key for each in message.results] == ["b", "c"]


def test_a_clients_change_is_sent_again_whatever_node_it_concerns() -> None:
    outbox = Outbox("1")
    outbox.again(_wish("x"))
    outbox.again(Changes((ForgetResource("2", "web"), Attributes("2", "n2", {"f": None})), promises=(1,), reason="r"))
    (first,) = _sent(outbox)
    (second,) = _sent(outbox)
    assert len(first.words) == 1 and len(second.updates) == 2


def test_changes_that_the_next_dc_will_regenerate_are_not_sent_again() -> None:
    outbox = Outbox("1")
    outbox.again(Changes(words=(Release("x", ()), Told("1", "n1", {}, {}, {}))))
    outbox.again(Changes((NodeState("2", "n2", True), Attributes("2", "n2", {"f": "1"}))))
    assert outbox.empty


def test_attribute_messages_survive_the_wire_with_their_changes() -> None:
    changes = Changes((), (), "x was set", words=(Wish("2", "n2", "x", "value++"), Release("x", (("2", "n2", None),))))
    assert decode(encode(changes)) == changes


def test_unsent_updates_of_an_earlier_dc_are_dropped_in_the_next_view() -> None:
    """Seed 465076278: they would count as the new view's membership, and a node without quorum would act as quorate."""
    outbox = Outbox("1")
    for _ in range(MAX_IN_AIR + 1):
        outbox.add(Changes((Attributes("2", "n2", {"f": None}),), (Result("k", True),), "cleared", True))
        outbox.flush()
    outbox.add(Changes((Quorum(True, "1"), NodeState("2", "n2", True)), (), "membership", True))
    outbox.add(Changes((), (), "the configuration may be changed", True, True))
    outbox.on_view()
    for tag in range(1, MAX_IN_AIR + 1):
        outbox.landed(tag)
    assert {(each.updates, each.expected, each.opens) for each in _sent(outbox)} == {((), False, False)}


@pytest.mark.parametrize("name", [each.name for each in fields(Changes) if each.default == ()])
def test_a_message_has_the_entries_of_all_its_changes(name: str) -> None:
    outbox = Outbox("1")
    for entry in ("first", "second"):
        outbox.add(replace(Changes(), **{name: (entry,)}))
    (sent,) = outbox.flush()
    assert getattr(sent.message, name) == ("first", "second")
