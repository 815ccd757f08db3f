"""Listens for other routers after the cluster has stopped advertising. A backup is silent until then."""

import select
import socket
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from ipaddress import ip_address
from typing import Final

from agents.network.vrrp.packet import Rejected
from agents.network.vrrp.settings import Instance
from agents.network.vrrp.wire import Wire

MARGIN_MS: Final = 1000


def other_router(instances: Sequence[Instance]) -> str:
    """Return a sentence about the first router that advertises; "" if none does. Raise OSError.

    A backup with the lowest priority waits for its advertisements, and for one more interval (RFC 9568 6.1).
    """
    wait_ms = max(((each.adverts + 1) * each.interval_ms + MARGIN_MS for each in instances), default=0)
    deadline = time.monotonic() + wait_ms / 1000
    with ExitStack() as stack:
        wires = [stack.enter_context(closing(_open(each))) for each in instances]
        while (left_s := deadline - time.monotonic()) > 0:
            for wire in select.select(wires, [], [], left_s)[0]:
                with suppress(Rejected, BlockingIOError):
                    if (advert := wire.receive()) and advert.priority:
                        return f"{advert.source} has become master of the virtual router {wire.instance.id}"
    return ""


def _open(instance: Instance) -> Wire:
    nobody = ip_address(bytes(len(instance.to[0].packed)))
    return Wire(instance, socket.if_nametoindex(instance.nic) if instance.nic else 0, nobody)
