"""Connects to Corosync's C libraries libcpg and libquorum with ctypes. Their manual pages describe the functions.

The module has only what the daemon needs: one process group, messages in agreed order, and the quorum of each ring. The
libraries call Python functions inside `dispatch`. If such a function fails, `dispatch` raises its exception.
"""

import ctypes
from collections.abc import Callable
from ctypes import CFUNCTYPE, POINTER, Structure, c_char, c_int, c_size_t, c_uint, c_uint32, c_uint64, c_void_p
from typing import Any, Final

from messaging.corosync.events import Arrived, Change, GroupChanged, Process, QuorumChanged, Reason, Ring, RingChanged
from messaging.errors import MessagingError

OK: Final = 1
TRY_AGAIN: Final = 6
ALL: Final = 2
"""Argument of `dispatch`: handle all waiting events, without blocking."""
AGREED: Final = 2
MODEL_V1: Final = 1
INITIAL_RING: Final = 1
TRACK_CURRENT_AND_CHANGES: Final = 1 | 2
NAME_BYTES: Final = 128


class Lost(MessagingError):
    """Raised if corosync does not answer, or has stopped answering."""


class _Name(Structure):
    _fields_ = (("length", c_uint32), ("value", c_char * NAME_BYTES))


class _Address(Structure):
    _fields_ = (("nodeid", c_uint32), ("pid", c_uint32), ("reason", c_uint32))


class _Ring(Structure):
    _fields_ = (("nodeid", c_uint32), ("seq", c_uint64))


class _Vector(Structure):
    _fields_ = (("base", c_void_p), ("size", c_size_t))


_Deliver = CFUNCTYPE(None, c_uint64, POINTER(_Name), c_uint32, c_uint32, c_void_p, c_size_t)
_Addresses = (POINTER(_Address), c_size_t)
_Confchg = CFUNCTYPE(None, c_uint64, POINTER(_Name), *_Addresses, *_Addresses, *_Addresses)
_RingChanged = CFUNCTYPE(None, c_uint64, _Ring, c_uint32, POINTER(c_uint32))
_Quorum = CFUNCTYPE(None, c_uint64, c_uint32, _Ring, c_uint32, POINTER(c_uint32))


class _CpgModel(Structure):
    _fields_ = (
        ("model", c_int),
        ("deliver", _Deliver),
        ("confchg", _Confchg),
        ("ring", _RingChanged),
        ("flags", c_uint),
    )


class _QuorumModel(Structure):
    _fields_ = (("model", c_int), ("quorum", _Quorum), ("nodelist", c_void_p))


class _Service:
    """The common part of both libraries: a handle, a descriptor that is readable when events wait, and callbacks."""

    def __init__(self, library: str, prefix: str) -> None:
        try:
            self._library = ctypes.CDLL(library)
        except OSError as error:
            raise Lost(f"{library} is not there ({error}); install corosync and its libraries") from None
        self._prefix = prefix
        self._handle = c_uint64()
        self._fault: BaseException | None = None
        self.fd = -1

    def call(self, name: str, *arguments: Any, may_wait: bool = False) -> bool:
        """Call a function of the library. Return False if corosync is busy and `may_wait` is set.

        Raise Lost for any other failure.
        """
        result = getattr(self._library, f"{self._prefix}_{name}")(*arguments)
        if result == TRY_AGAIN and may_wait:
            return False
        if result != OK:
            raise Lost(f"corosync: {self._prefix}_{name} failed with {result}")
        return True

    def opened(self) -> None:
        number = c_int()
        self.call("fd_get", self._handle, ctypes.byref(number))
        self.fd = number.value

    def dispatch(self) -> None:
        """Run the callbacks of all waiting events."""
        self.call("dispatch", self._handle, c_int(ALL), may_wait=True)
        if self._fault is not None:
            fault, self._fault = self._fault, None
            raise fault

    def close(self) -> None:
        getattr(self._library, f"{self._prefix}_finalize")(self._handle)

    def guarded(self, work: Callable[..., None]) -> Callable[..., None]:
        """Return a wrapper that keeps the callback's exception for `dispatch`. Exceptions cannot pass through C."""

        def run(*arguments: Any) -> None:
            if self._fault is None:
                try:
                    work(*arguments)
                except BaseException as error:
                    self._fault = error

        return run


class Group(_Service):
    """The connection to a process group of corosync. `emit` gets its events, in the same order at all members."""

    def __init__(self, name: str, emit: Callable[[Arrived | GroupChanged | RingChanged], None]) -> None:
        super().__init__("libcpg.so.4", "cpg")
        self._emit = emit
        text = name.encode()[:NAME_BYTES]
        self._name = _Name(len(text), text)
        self._model = _CpgModel(
            MODEL_V1,
            _Deliver(self.guarded(self._on_message)),
            _Confchg(self.guarded(self._on_group)),
            _RingChanged(self.guarded(self._on_ring)),
            INITIAL_RING,
        )
        self.call("model_initialize", ctypes.byref(self._handle), c_int(MODEL_V1), ctypes.byref(self._model), None)
        self.opened()
        number = c_uint32()
        self.call("local_get", self._handle, ctypes.byref(number))
        self.node_id = number.value

    def join(self) -> bool:
        return self.call("join", self._handle, ctypes.byref(self._name), may_wait=True)

    def leave(self) -> None:
        self.call("leave", self._handle, ctypes.byref(self._name), may_wait=True)

    def send(self, payload: bytes) -> bool:
        """Send to all members, this one included. Return False if corosync accepts no more at the moment."""
        buffer = ctypes.create_string_buffer(payload, len(payload))
        vector = _Vector(ctypes.cast(buffer, c_void_p), len(payload))
        return self.call("mcast_joined", self._handle, c_int(AGREED), ctypes.byref(vector), c_uint(1), may_wait=True)

    def _on_message(self, _: int, name: Any, node: int, pid: int, data: int, size: int) -> None:
        self._emit(Arrived(node, ctypes.string_at(data, size)))

    def _on_group(
        self, _: int, name: Any, members: Any, count: int, left: Any, gone: int, joined: Any, new: int
    ) -> None:
        self._emit(
            GroupChanged(
                frozenset(Process(members[at].nodeid, members[at].pid) for at in range(count)),
                tuple(Change(left[at].nodeid, Reason(left[at].reason)) for at in range(gone)),
                tuple(Change(joined[at].nodeid, Reason(joined[at].reason)) for at in range(new)),
            )
        )

    def _on_ring(self, _: int, ring: _Ring, count: int, nodes: Any) -> None:
        self._emit(RingChanged(Ring(ring.seq, ring.nodeid), frozenset(nodes[at] for at in range(count))))


class Quorum(_Service):
    """The connection to corosync's quorum provider. `emit` gets the provider's verdict for each ring."""

    def __init__(self, emit: Callable[[QuorumChanged], None]) -> None:
        super().__init__("libquorum.so.5", "quorum")
        self._emit = emit
        self._model = _QuorumModel(MODEL_V1, _Quorum(self.guarded(self._on_quorum)), None)
        kind = c_uint32()
        self.call(
            "model_initialize",
            ctypes.byref(self._handle),
            c_int(MODEL_V1),
            ctypes.byref(self._model),
            ctypes.byref(kind),
            None,
        )
        if not kind.value:
            raise Lost("corosync has no quorum provider; corosync.conf needs  quorum { provider: corosync_votequorum }")
        self.opened()
        self.call("trackstart", self._handle, c_uint(TRACK_CURRENT_AND_CHANGES))

    def _on_quorum(self, _: int, quorate: int, ring: _Ring, count: int, nodes: Any) -> None:
        self._emit(
            QuorumChanged(Ring(ring.seq, ring.nodeid), bool(quorate), frozenset(nodes[at] for at in range(count)))
        )
