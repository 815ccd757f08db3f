"""Gives the first releases the functions that they expect of Python. conda-forge's builds lack them."""
# These releases have no agents.common.linux.syscalls, so the banned names are needed here.
# ruff: noqa: TID251

import ctypes
import os
import signal

_LIBRARY = ctypes.CDLL(None, use_errno=True)
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434


def _checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


if not hasattr(os, "pidfd_open"):
    os.pidfd_open = lambda pid, flags=0: _checked(_LIBRARY.syscall(_PIDFD_OPEN, pid, flags))
    signal.pidfd_send_signal = lambda fd, number: _checked(_LIBRARY.syscall(_PIDFD_SEND_SIGNAL, fd, number, None, 0))
if not hasattr(os, "memfd_create"):
    os.MFD_CLOEXEC = 1
    os.memfd_create = lambda name, flags=os.MFD_CLOEXEC: _checked(_LIBRARY.memfd_create(name.encode(), flags))
