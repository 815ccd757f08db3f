"""Asks a name server by UDP, and tells who has answered.

A server on all addresses answers from the node's own address, unless it sets the sender (IP_PKTINFO in ip(7)).
Clients drop such an answer (RFC 2181, section 4). So does a connected socket, and therefore this one is not connected.
"""

import os
import socket
import time
from contextlib import suppress
from typing import Final

from agents.common.net.requests import dns_question

TRIES: Final = 3
ANSWER_S: Final = 1.5
_QUESTION: Final = (b"localhost",), 1
"""The address of localhost, for which a resolver needs no other server."""
_HEADER_BYTES: Final = 12
_IS_ANSWER: Final = 0x80


def sender(ip: str, port: int, answer_s: float = ANSWER_S) -> str:
    """Return the address from which an answer comes, or "" without one. A refusal is an answer, too."""
    query = dns_question(int.from_bytes(os.urandom(2)), *_QUESTION)
    with socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, socket.SOCK_DGRAM) as asker:
        for _ in range(TRIES):
            deadline = time.monotonic() + answer_s
            with suppress(OSError):
                asker.sendto(query, (ip, port))
                while (left_s := deadline - time.monotonic()) > 0:
                    asker.settimeout(left_s)
                    answer, (host, *_) = asker.recvfrom(_HEADER_BYTES)
                    if len(answer) == _HEADER_BYTES and answer[:2] == query[:2] and answer[2] & _IS_ANSWER:
                        return str(host)
    return ""
