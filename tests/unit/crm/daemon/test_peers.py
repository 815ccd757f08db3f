"""One question to all members."""

import asyncio

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.daemon.base.peers import Peers


def first_of(*handlers):
    """Return member 1 of a group whose members answer "name" with these handlers. One with None is silent."""

    def wire(sender):
        def send(to, payload):
            if handlers[to - 1]:
                asyncio.get_running_loop().call_soon(members[to].on_message, sender, payload)

        return send

    members = {number: Peers(wire(number)) for number in range(1, len(handlers) + 1)}
    for peers, handler in zip(members.values(), handlers, strict=True):
        peers.handler("name", handler)
    return members[1]


async def echo(params):
    return params["word"]


async def refuse(params):
    raise ApiError(errors.FAILED, "no")


def test_the_answers_have_the_order_of_the_members_and_lack_a_refusal():
    answers = asyncio.run(first_of(echo, refuse, echo).ask_all((3, 2, 1), "name", {"word": None}, None, me=1))
    assert list(answers.items()) == [(3, None), (1, None)]


def test_a_late_member_is_left_out():
    assert asyncio.run(first_of(echo, None).ask_all((1, 2), "name", {"word": "a"}, 0, me=1)) == {1: "a"}


def test_an_answer_is_taken_while_another_member_is_silent():
    async def take(member, answer):
        peers.on_view()  # Only this ends the question to the silent member.

    peers = first_of(echo, None, echo)
    assert asyncio.run(peers.ask_all((2, 3), "name", {"word": "a"}, None, take=take)) == {3: "a"}
