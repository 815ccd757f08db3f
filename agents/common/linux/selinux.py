"""Gives a file the label of SELinux that it would have if a service had made it. The kernel computes that label."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

POLICY = Path("/sys/fs/selinux")
SYSTEMD_CONTEXT = Path("/proc/1/attr/current")
_LABEL: Final = "security.selinux"
_MAX_CONTEXT_BYTES: Final = 4096


def hand_over_empty_file(path: str, program: str) -> None:
    """Label an empty file as if systemd had started the program, and that had made it.

    A program that Vigil starts stays in Vigil's domain, so its files get another label than those of its service.
    `nginx -t` leaves an empty PID file, which the confined nginx could then not open. A file with content is the
    service's own. restorecon does not help, because a policy need not list the files in /run.
    """
    with suppress(OSError):  # SELinux is off, or there is no such file.
        domain = new_context(SYSTEMD_CONTEXT.read_bytes(), os.getxattr(program, _LABEL), "process")
        wanted = new_context(domain, os.getxattr(Path(path).parent, _LABEL), "file", Path(path).name)
        with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            found = os.fstat(file.fileno())
            if (found.st_size, found.st_nlink) == (0, 1) and os.getxattr(file.fileno(), _LABEL) != wanted:
                os.setxattr(file.fileno(), _LABEL, wanted)


def new_context(maker: bytes, parent: bytes, kind: str, name: str = "") -> bytes:
    """Return the context of a new process or file, as security_compute_create_name(3) does. Raise OSError."""
    words = (maker, parent, (POLICY / "class" / kind / "index").read_bytes(), os.fsencode(name))
    with (POLICY / "create").open("r+b", buffering=0) as kernel:
        kernel.write(b" ".join(word.rstrip(b"\0\n") for word in words))
        return kernel.read(_MAX_CONTEXT_BYTES)
