"""Sends a daemon's messages to a log file or standard error, in the format that fits there.

In a file and on a terminal, each line begins with the time, the daemon and the level. The journal of systemd adds the
time itself. It reads the level from a prefix (`<4>`, sd-daemon(3)), so that `journalctl -p warning` works.
"""

import logging
import os
from pathlib import Path

from agents.common.process.journalstream import is_journal
from agents.common.process.log_limit import limit_log

PLAIN = "%(asctime)s.%(msecs)03d {name} %(levelname)s %(message)s"
_PRIORITIES = {logging.DEBUG: 7, logging.INFO: 6, logging.WARNING: 4, logging.ERROR: 3, logging.CRITICAL: 2}


def start(name: str, file: Path | None, level: str, *, realtime: bool = False) -> None:
    """Begin to write the log. Raise OSError if the file cannot be written. `realtime`: the daemon has that priority."""
    journal = file is None and is_journal(2, os.environ)
    handler: logging.Handler
    if file is None:
        handler = logging.StreamHandler()
    else:
        from agents.common.process.log_file import LogFile  # most nodes use the journal, and save the memory

        handler = LogFile(file, realtime=realtime)
    handler.setFormatter(JournalFormatter(name) if journal else plain(name))
    logging.basicConfig(level=level.upper(), handlers=[handler])
    limit_log()
    logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False


def plain(name: str) -> logging.Formatter:
    return logging.Formatter(PLAIN.format(name=name), datefmt="%Y-%m-%dT%H:%M:%S")


class JournalFormatter(logging.Formatter):
    """Puts the priority in front of each line, so that a traceback has the priority of its message."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name}: %(message)s")

    def format(self, record: logging.LogRecord) -> str:
        priority = _PRIORITIES.get(record.levelno, 6)
        return "\n".join(f"<{priority}>{line}" for line in super().format(record).splitlines())
