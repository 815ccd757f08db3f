"""Remembers the address of this node's web console, for as long as the console runs.

The address is in a file, because the console does not restart with the daemon.
"""

from pathlib import Path

from agents.common.linux.process_start import start_time


class ConsolePlace:
    def __init__(self, run_dir: Path) -> None:
        self._address = run_dir / "console.url"
        self._process = run_dir / "console.process"

    def remember(self, url: str, pid: int) -> None:
        self._address.write_text(url, encoding="utf-8")
        self._process.write_text(f"{pid} {start_time(pid)}", encoding="utf-8")

    def url(self) -> str:
        """Return the address; empty when the console has ended, or has never run."""
        pid, _, started = _read(self._process).partition(" ")
        # Without a start time, the console runs in a namespace that the daemon cannot see.
        has_ended = bool(started) and start_time(int(pid)) != started
        return "" if has_ended else _read(self._address)


def _read(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except OSError:
        return ""
