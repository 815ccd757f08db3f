"""Let the quorum disk fail or hang for single nodes, while their daemons have it open.

Theory of operation. Each node mounts a file system of one file over LAB/qdisk, in its own mount namespace. The keeper
serves it through /dev/fuse, and passes each read and write on to the real file. So it can answer one node with errors,
or not at all, while the others go on. Nothing is cached, and nothing is mounted on the host.

The messages are those of Linux's include/uapi/linux/fuse.h, version 7.23.
"""

import asyncio
import errno
import os
import stat
import struct
from contextlib import suppress
from enum import IntEnum, StrEnum
from pathlib import Path
from typing import Final

FUSE: Final = "/dev/fuse"
MAX_WRITE_BYTES: Final = 1 << 17
_REQUEST: Final = struct.Struct("=IIQ24x")
"""`fuse_in_header`: length, operation and number."""
_ANSWER: Final = struct.Struct("=IiQ")
_TRANSFER: Final = struct.Struct("=8xQI20x")
"""`fuse_read_in` and `fuse_write_in`: offset and size."""
_ATTRIBUTES: Final = struct.Struct("=16xQQ44xII20x")
"""`fuse_attr_out`: inode, size, mode and links."""
_HELLO: Final = struct.pack("=II12xI40x", 7, 23, MAX_WRITE_BYTES)
_OPENED_WITHOUT_CACHE: Final = struct.pack("=8xI4x", 1)


class QuorumDiskFault(StrEnum):
    FAIL = "fail"
    HANG = "hang"
    RESUME = "resume"


class _Operation(IntEnum):
    FORGET = 2
    GETATTR = 3
    OPEN = 14
    READ = 15
    WRITE = 16
    INIT = 26
    INTERRUPT = 36
    BATCH_FORGET = 42


class QuorumDiskPath:
    """One node's way to the quorum disk. Its fault outlasts a boot, as that of a cable or a storage system does."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._fault = QuorumDiskFault.RESUME
        self._kernel: int | None = None
        self._waiting: list[bytes] = []
        self._is_off = False

    def connect(self) -> int:
        """Return the descriptor that a booting node has to mount."""
        self.disconnect()
        self._kernel = os.open(FUSE, os.O_RDWR | os.O_NONBLOCK)
        return self._kernel

    def serve(self) -> None:
        """Begin to answer. The kernel refuses that before the node has mounted the descriptor."""
        if self._kernel is not None:
            asyncio.get_running_loop().add_reader(self._kernel, self._read, self._kernel)

    def release(self) -> None:
        """Fail all requests of a node that has lost its power. A process that waits for the disk cannot be killed."""
        self._is_off = True
        self.suffer(self._fault)

    def disconnect(self) -> None:
        kernel, self._kernel, self._waiting, self._is_off = self._kernel, None, [], False
        if kernel is not None:
            asyncio.get_running_loop().remove_reader(kernel)
            os.close(kernel)

    def suffer(self, fault: QuorumDiskFault) -> None:
        """Begin or end a fault. A write that has waited arrives now, as it would from a real queue."""
        self._fault, waiting, self._waiting = fault, self._waiting, []
        for request in waiting:
            self._handle(request)

    def _read(self, kernel: int) -> None:
        try:
            request = os.read(kernel, 2 * MAX_WRITE_BYTES)
        except OSError as error:
            if error.errno not in (errno.EAGAIN, errno.ENOENT):  # The node's mounts have ended.
                self.disconnect()
            return
        self._handle(request)

    def _handle(self, request: bytes) -> None:
        _, operation, number = _REQUEST.unpack_from(request)
        if self._kernel is None or operation in (_Operation.FORGET, _Operation.BATCH_FORGET, _Operation.INTERRUPT):
            return
        hangs = self._fault is QuorumDiskFault.HANG and not self._is_off
        if hangs and operation in (_Operation.READ, _Operation.WRITE):
            self._waiting.append(request)
            return
        try:
            code, body = 0, self._perform(operation, request[_REQUEST.size :])
        except OSError as error:
            code, body = error.errno or errno.EIO, b""
        with suppress(OSError):  # The process that asked has ended.
            os.write(self._kernel, _ANSWER.pack(_ANSWER.size + len(body), -code, number) + body)

    def _perform(self, operation: int, arguments: bytes) -> bytes:
        match operation:
            case _Operation.INIT:
                return _HELLO
            case _Operation.GETATTR:
                return _ATTRIBUTES.pack(1, self._file.stat().st_size, stat.S_IFREG | 0o600, 1)
            case _Operation.OPEN:
                return _OPENED_WITHOUT_CACHE
            case _Operation.READ | _Operation.WRITE:
                return self._transfer(operation, arguments)
        raise OSError(errno.ENOSYS, "the kernel does without this operation")

    def _transfer(self, operation: int, arguments: bytes) -> bytes:
        if self._fault is QuorumDiskFault.FAIL or self._is_off:
            raise OSError(errno.EIO, "the disk fails")
        offset, size = _TRANSFER.unpack_from(arguments)
        with self._file.open("r+b", buffering=0) as file:
            if operation == _Operation.READ:
                return os.pread(file.fileno(), size, offset)
            return struct.pack("=I4x", os.pwrite(file.fileno(), arguments[_TRANSFER.size :], offset))
