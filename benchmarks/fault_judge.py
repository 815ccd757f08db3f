"""Watches a lab from outside during faults. Finds services that run twice, and nodes that are reset."""

import time
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread

from fault_site import MOUNT_POINT, Site

from crm.shell.lab.layout import LabError

LOOK_S = 0.1


class Judge:
    """Checks the lab ten times a second.

    `wrongs` describes each broken safety rule. `resets` has the nodes that lost power.
    """

    def __init__(self, site: Site) -> None:
        self.site = site
        self.wrongs: list[str] = []
        self.resets: list[str] = []
        self._written = site.folder / "written"
        self._read = 0
        self._life = ""
        self._ended_lives: set[str] = set()
        self._processes: dict[str, int | None] = {}
        self._over = Event()
        self._thread = Thread(target=self._watch, daemon=True)

    def __enter__(self) -> Judge:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()

    def wrong(self, what: str) -> None:
        self.wrongs.append(f"{time.strftime('%T')} {what}")

    def _watch(self) -> None:
        while not self._over.wait(LOOK_S):
            self._look_at_writers()
            with suppress(LabError):  # the machine is busy, and the keeper did not answer
                self._look_at_nodes()

    def _look_at_writers(self) -> None:
        """Check that a writer is silent after the next one has begun."""
        if not self._written.exists():
            return
        with self._written.open("rb") as file:
            file.seek(self._read)
            whole, end, _ = file.read().rpartition(b"\n")
        self._read += len(whole + end)
        for life in whole.decode().splitlines():
            if life == self._life:
                continue
            if life in self._ended_lives:
                self.wrong(f"two writers at the same time: {life.split()[0]} and {self._life.split()[0]}")
            self._ended_lives.add(self._life)
            self._life = life

    def _look_at_nodes(self) -> None:
        now = self.site.processes()
        for node, pid in now.items():
            if self._processes.get(node) not in (None, pid):
                self.resets.append(node)
        self._processes = now
        address = f"|-- {self.site.lab.service_address}\n"
        for what, file, sign in (
            ("have mounted the file system", "mountinfo", f" {MOUNT_POINT} "),
            ("hold the address", "net/fib_trie", address),
        ):
            # The service may move while the nodes are read one after the other. So only an owner in two readings
            # counts.
            twice = self._with(now, file, sign) & self._with(now, file, sign)
            if len(twice) > 1:
                self.wrong(f"{' and '.join(sorted(twice))} {what}")

    def _with(self, processes: dict[str, int | None], file: str, sign: str) -> set[str]:
        found = set()
        for node, pid in processes.items():
            with suppress(OSError):
                if pid and sign in Path(f"/proc/{pid}/{file}").read_text(encoding="utf-8"):
                    found.add(node)
        return found
