"""Sources and spares without a cluster. Each is a process with its own /mnt, and uses real rsync, TLS and inotify."""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import roomy_disk

from agents.storage.mirror import rules
from agents.storage.mirror.local_copy import LocalCopy
from agents.storage.mirror.peers import Giver, Peer, Taker
from agents.storage.mirror.scope import Scope
from agents.storage.mirror.source import Source
from agents.storage.mirror.spare import Spare
from agents.storage.mirror.transfer.connection import Certificates
from agents.storage.mirror.trash import Trash

SCOPE = Scope(("/mnt/shop", "/mnt/etc/shop.conf"), ("*.tmp", "/mnt/shop/cache"))


class Node:
    """`disk` is what the node sees as /mnt."""

    def __init__(self, place: Path, name: str, keys: Path) -> None:
        self.name, self.disk, self._keys = name, place / name, keys
        self.shop = self.disk / "shop"
        self.shop.mkdir(parents=True)
        (self.disk / "etc").mkdir()
        self.boot()

    def boot(self, release: Path | None = None) -> None:
        """`release`: a folder with the files of an earlier version."""
        inside = ("unshare", "-m", "sh", "-ec", 'mount --bind "$0" /mnt; exec "$@"', self.disk)
        program = ("env", f"PYTHONPATH={release}", sys.executable) if release else (sys.executable,)
        script = release / "tests/integration/support/folder_nodes.py" if release else __file__
        command = (*inside, *program, "-X", "utf8", script, self.name, self._keys)
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def crash(self) -> None:
        with self.process:
            self.process.kill()

    def do(self, *words: object) -> Any:
        """Call a method of `Inside`."""
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(json.dumps(words) + "\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def shelved(self, part: str) -> dict[str, str]:
        found = (each for each in (self.disk / "state" / part).rglob("*") if each.is_symlink() or each.is_file())
        return {each.name: str(each.readlink()) if each.is_symlink() else each.read_text() for each in found}

    def shelved_names(self, part: str) -> list[str]:
        return [each.name for each in (self.disk / "state" / part).rglob("*") if each.is_file()]


class Inside:
    def __init__(self, name: str, keys: str) -> None:
        self._copy = LocalCopy(SCOPE, Path("/mnt/state"), 900, lambda _: None)
        self._certificates = Certificates(Path(keys), name)
        self._role: Source | Spare | Giver | Taker | None = None

    def rest(self) -> None:
        if self._role:
            self._role.close()
        self._role = None
        self._copy.resign()

    def health(self) -> str:
        self._copy.settle()
        return self._copy.health

    def lead(self, serial: int) -> int:
        self.rest()
        self._copy.settle()
        self._copy.lead((1, serial))
        listener = socket.create_server(("127.0.0.1", 0))
        self._role = Source(self._copy, listener, self._certificates, ("a", "b", "c"), lambda: None)
        return int(listener.getsockname()[1])

    def follow(self, source: str, port: int) -> None:
        self.rest()
        self._role = Spare(self._copy, source, [("127.0.0.1", port)], self._certificates, lambda _: "")

    def give(self) -> int:
        self.rest()
        listener = socket.create_server(("127.0.0.1", 0))
        self._role = Giver(self._copy, listener, self._certificates, ("a", "b", "c"))
        return int(listener.getsockname()[1])

    def take(self, giver: str, port: int) -> None:
        self.rest()
        self._role = Taker(self._copy, self._certificates, lambda _: "", lambda _: None)
        self._role.peers = [Peer(giver, (("127.0.0.1", port),))]

    def progress(self) -> list[object]:
        return [self._copy.front, self._copy.notes.position]

    def finish(self) -> int:
        assert isinstance(self._role, Source)
        self._role.final = True
        return self._copy.settle_all()

    def has_reached(self, spare: str, tick: int | None = None) -> bool:
        assert isinstance(self._role, Source)
        reached = self._role.standing(spare).tick
        return reached is not None and reached >= (self._copy.settle() if tick is None else tick)

    def says(self, name: str) -> str:
        return str(getattr(self._role, name) or "")

    def lacking(self) -> dict[str, str]:
        assert isinstance(self._role, Spare)
        return self._role.lacking

    def lags(self) -> list[float]:
        """Return the age of the oldest change that is owed, and that of the last round."""
        assert isinstance(self._role, Spare) and self._role.complete_at and self._role.as_of
        return [time.monotonic() - each for each in (self._role.complete_at, self._role.as_of)]

    def limit_lag(self, max_lag_s: float) -> None:
        assert isinstance(self._role, Source)
        self._role.max_lag_s = max_lag_s

    def stores(self, *names: str) -> list[str]:
        if names:
            self._copy.note(stores=list(names))
        return list(self._copy.notes.stores)

    def has_moment_after(self, spare: str, time_s: float) -> bool:
        assert isinstance(self._role, Source)
        standing = self._role.standing(spare)
        return bool(standing.whole) and standing.outdated_since > time_s

    def is_torn(self, spare: str) -> bool:
        assert isinstance(self._role, Source)
        self._copy.note(written=self._copy.notes.stores)
        return self._role.progress()[spare].is_torn

    def peak_mib(self) -> float:
        return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024

    def warns(self, now: float = 0) -> bool:
        """Review the files that are set aside, as the keeper does."""
        store, rotations = Trash(SCOPE, self._copy.home), self._copy.rotations
        rotations.review(store, now, repairing=bool(self._copy.edits))
        return bool(store.with_files_aside(rotations.hides))

    def fit(self) -> list[str]:
        assert isinstance(self._role, Source)
        return list(rules.standbys((), self._role.progress(), "abc", self._role.max_lag_s, None))

    def store_lag_s(self, spare: str) -> float:
        assert isinstance(self._role, Source)
        return self._role.progress()[spare].store_lag_s

    def mass_deletions(self) -> list[str]:
        return [each.root for each in self._copy.mass_deletions]

    def ground(self) -> str:
        """Return what is wrong with the mounts."""
        with suppress(OSError):
            self._copy.settle()
        return " ".join(self._copy.unmounted)

    def sh(self, script: str) -> str:
        return subprocess.check_output(["sh", "-ec", script], text=True, stdin=subprocess.DEVNULL)

    def cpu_s(self) -> float:
        helpers = (pid for each in Path("/proc/self/task").glob("*/children") for pid in each.read_text().split())
        ticks = 0
        for pid in helpers:
            with suppress(OSError):
                ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]))
        return sum(os.times()[:4]) + ticks / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    shutil.disk_usage = roomy_disk.usage
    node = Inside(*sys.argv[1:])
    for verb, *arguments in map(json.loads, sys.stdin):
        sys.stdout.write(json.dumps(getattr(node, verb)(*arguments)) + "\n")
        sys.stdout.flush()
