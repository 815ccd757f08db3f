"""Asks a host of libvirt why its guest is off. No I/O.

Theory of operation. `fence_virsh` says "off" about a guest that has moved away, and about each answer that it does not
understand. But libvirt knows the reason: `virsh domstate GUEST --reason` prints "shut off (migrated)". The agent has no
option for that. It appends its `plug` to `virsh domstate` in the host's shell, so the question travels in that
parameter (docs/internals/decisions/0070-why-a-guest-is-off.md). The exit code of `status` then means:

    on      the guest runs on this host, or has moved away
    off     the guest has ended here, or has not run here since libvirt started
    error   anything else, such as a guest whose memory is saved, so that it can go on later

A `destroy` can fail and leave the guest "in shutdown", as when its disk hangs. The agent reports success then, although
QEMU lives, and its last writes may still arrive. So right after a `destroy`, that state counts as "on".
"""

from collections.abc import Mapping
from typing import Final

AGENT: Final = "fence_virsh"
# The agent also reads the echo of this line, so its key words are split. A comma would separate two guests.
_QUESTION: Final = (
    " --reason | { read -r s && case $s in running*|paused*|idle*|*migrated*%s) echo run''ning;;"
    " *saved*) false;; 'shut off'*|crashed*) ;; *) false;; esac || echo err''or:; }"
)


def asking_why(options: Mapping[str, str], *, destroyed: bool = False) -> dict[str, str]:
    """Return the options of a `status` that says "off" only if the guest has ended on this host."""
    question = _QUESTION % ("|'in shutdown'*" if destroyed else "")
    return {name: value + question if name in ("plug", "port") else value for name, value in options.items()}
