"""Ordinary clients on a lab's network: each makes one attempt, and has the patience of a browser."""

import http.client
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import NamedTuple

from data_faults import stores
from data_faults.clients import enter_network

from crm.shell.lab.layout import Lab

PATIENCE_S = 20
INTERVAL_S = 0.02


class Visit(NamedTuple):
    began: float
    ended: float
    answer: str
    error: str


def fetch(address: str, port: int) -> str:
    with closing(http.client.HTTPConnection(address, port, timeout=PATIENCE_S)) as page:
        page.request("GET", "/")
        return page.getresponse().read().decode().strip()


def transact(address: str) -> str:
    with closing(stores.Postgresql(lambda port: socket.create_connection((address, port), PATIENCE_S), "")) as database:
        database.write(f"visitor-{time.time_ns()}")
    return "committed"


def inside[T](lab: Lab, work: Callable[[], T]) -> T:
    """Call a function on the lab's network. A socket that it makes stays there."""
    with ThreadPoolExecutor(1, initializer=enter_network, initargs=(lab,)) as thread:
        return thread.submit(work).result()


def dial(lab: Lab, address: str, port: int, limit_s: float = PATIENCE_S) -> socket.socket:
    return inside(lab, lambda: socket.create_connection((address, port), limit_s))


@contextmanager
def visiting(lab: Lab, ask: Callable[[], str], interval_s: float = INTERVAL_S) -> Iterator[list[Visit]]:
    """Begin a visit at each interval, whether the last one has ended or not. The list is complete at the end."""
    visits: list[Visit] = []
    stop = threading.Event()

    def visit() -> None:
        began = time.time()
        try:
            answer, error = ask(), ""
        except Exception as caught:
            answer, error = "", repr(caught)
        visits.append(Visit(began, time.time(), answer, error))

    def arrive() -> None:
        with ThreadPoolExecutor(round(PATIENCE_S / interval_s)) as crowd:
            while not stop.wait(interval_s):
                crowd.submit(visit)

    with ThreadPoolExecutor(1, initializer=enter_network, initargs=(lab,)) as thread:
        arriving: Future[None] = thread.submit(arrive)
        try:
            yield visits
        finally:
            stop.set()
            arriving.result()


def has_answered(visits: list[Visit], answer: str, since: float) -> bool:
    return any(each.answer == answer and each.began > since for each in visits[:])
