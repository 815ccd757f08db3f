"""Tells who has started a process, also after that process has ended.

The kernel writes each fork into a ring for each processor (perf_event_open(2), `task`). A ring that is mapped read-only
is overwritten, so it always has the newest records, and nobody has to empty it. All records have one size, which
divides that of the ring. The ids are those of the reader's PID namespace, unlike those of the process connector.
`tests/contracts/test_write_events.py` asks the kernel.
"""

import errno
import mmap
import os
import struct
import sys
from typing import Final

from agents.common.linux.syscalls import by_library

RING_BYTES: Final = 65_536
"""That is the start and the end of 1,024 processes."""
_PERF_EVENT_OPEN: Final = {"x86_64": 298, "aarch64": 241, "riscv64": 241, "ppc64le": 319}
_SOFTWARE, _DUMMY, _WITH_TASKS, _CLOSE_ON_EXEC, _FORK = 1, 9, 1 << 13, 8, 7
_ATTRIBUTES: Final = struct.Struct("=IIQ24xQ16x")
_HEAD: Final = struct.Struct("=IHHI")
_RECORD: Final = struct.Struct("=8xIIIIQ")


class RecentForks:
    """Raises OSError if the kernel does not tell them."""

    def __init__(self) -> None:
        number = _PERF_EVENT_OPEN.get(os.uname().machine)
        if not number or sys.maxsize < 2**32 or sys.byteorder != "little":
            raise OSError(errno.ENOSYS, "perf_event_open is unknown on this processor")
        attributes = _ATTRIBUTES.pack(_SOFTWARE, _ATTRIBUTES.size, _DUMMY, _WITH_TASKS)
        self._rings: list[mmap.mmap] = []
        for processor in range(os.sysconf("SC_NPROCESSORS_CONF")):
            try:
                event = by_library("syscall", number, attributes, -1, processor, -1, _CLOSE_ON_EXEC)
            except OSError as error:
                if error.errno == errno.ENODEV:  # The processor is offline.
                    continue
                raise
            try:
                self._rings.append(mmap.mmap(event, mmap.PAGESIZE + RING_BYTES, prot=mmap.PROT_READ))
            finally:
                os.close(event)

    def parent_of(self, pid: int) -> int:
        """Return the process that has started the newest one with this id, or 0 if that is too long ago."""
        head, found = _HEAD.pack(_FORK, 0, _RECORD.size, pid), [(0, 0)]
        for ring in self._rings:
            place = mmap.PAGESIZE - 1
            while (place := ring.find(head, place + 1)) >= 0:
                if place % _RECORD.size == 0:
                    _, parent, thread, _, time_ns = _RECORD.unpack_from(ring, place)
                    found += [(time_ns, parent)] if thread == pid else []
        return max(found)[1]
