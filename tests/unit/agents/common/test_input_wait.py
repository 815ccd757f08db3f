"""The wait of the keepers ends at input, at the end of a connection, and at its deadline."""

import os
import socket

import pytest

from agents.common.process.input_wait import readable


@pytest.mark.parametrize("event", [socket.socket.close, lambda peer: peer.send(b"x")], ids=["end", "input"])
def test_only_the_descriptor_with_an_event_is_returned(event):
    own, peer = socket.socketpair()
    with own, peer, os.fdopen(os.eventfd(0), "rb") as silent:
        event(peer)
        assert readable([silent.fileno(), own.fileno()], 60) == {own.fileno()}


@pytest.mark.parametrize("within_s", [-1, 0, 0.0001])
def test_a_time_that_is_over_ends_the_wait(within_s):
    with os.fdopen(os.eventfd(0), "rb") as silent:
        assert readable([silent.fileno()], within_s) == set()
