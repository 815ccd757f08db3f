"""Keeps Python's garbage collector away from the model of a cluster while that is in use."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collection() -> Iterator[None]:
    """Pause the garbage collector.

    All objects live until the end, so a search for garbage finds none and takes a third of the time. A caller that also
    writes the graph uses this around both. Otherwise a collection between them would visit all objects of the schedule.
    """
    if not gc.isenabled():
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
