"""Finds out whether output goes to the journal, from JOURNAL_STREAM (systemd.exec(5)).

vigild needs this module at its start, so it imports nothing large.
"""

import os
from collections.abc import Mapping


def is_journal(descriptor: int, environment: Mapping[str, str]) -> bool:
    """Return whether the output to this descriptor goes to the journal."""
    try:
        device, inode = environment.get("JOURNAL_STREAM", "").split(":")
        found = os.fstat(descriptor)
        return (found.st_dev, found.st_ino) == (int(device), int(inode))
    except ValueError, OSError:
        return False
