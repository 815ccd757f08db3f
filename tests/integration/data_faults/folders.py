"""Lets the driver test `crm protect --folder`. The service writes files, and a server on each node reads them."""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import recording
from conftest import LabCluster

from agents import measurement
from agents.folders import words
from crm.lab import cluster
from crm.verbs import catching_up
from data_faults import plans
from data_faults.plans import Step
from data_faults.services import Service, sh
from data_faults.site import Site
from data_faults.stores import Database
from data_faults.trial import Check, Trial, Wrong

FOLDER, ASIDE = "/srv/uploads", "/srv/.vigil-folders/app-files/aside"
WRITER, READER = 8080, 8081
ARRIVAL_S = 2
RESOURCES = """
primitive db ocf:vigil:Process params command="{server} uploads {writer} {folder}" op monitor interval=2s
primitive db-ip ocf:vigil:IPaddr params ip={ip}
group app db-ip db
primitive reader ocf:vigil:Process params command="{server} reader {reader} {folder}"
clone readers reader
"""


class Files(Database):
    PORT = words.PORT
    INSERT, FIND, ALL = "put {}", "has {}", "whole"

    def __init__(self, dial: Callable[[int], socket.socket], name: str) -> None:
        super().__init__(lambda _: dial(self._port), name)
        self._port = READER

    def write(self, key: str) -> str:
        self._port = WRITER
        return super().write(key)

    def has(self, key: str) -> bool:
        """The driver asks for the newest file, which is still on its way."""
        return not catching_up.wait(lambda: "" if Database.has(self, key) else key, ARRIVAL_S)

    def _log_in(self, connection: socket.socket) -> None:
        self._connection = connection

    def _run(self, statement: str) -> str:
        self._connection.sendall(f"{statement}\n".encode())
        with closing(self._connection.makefile("rb")) as answers:
            if not (line := answers.readline()).endswith(b"\n"):
                raise ConnectionResetError("the server has ended")
        return line.decode().strip()


def set_up(lab: LabCluster) -> None:
    for node in lab.lab.nodes:
        sh(lab, node, f"mkdir {FOLDER}; sync -f {FOLDER}")
    server = f"{sys.executable} -I -S {Path(__file__).with_name('uploads.py')}"
    lab.configure(
        RESOURCES.format(server=server, writer=WRITER, reader=READER, folder=FOLDER, ip=lab.lab.service_address)
    )
    lab.wait_idle("n1")
    lab.crm("n1", "protect", "app", "--folder", FOLDER)


SERVICE = Service(set_up, Files, "uploads", "$VIGIL_RUN_DIR/*/Folders-*.errors")


class FolderTrial(Trial):
    """Also checks that lost files are young and set aside, and that none is torn. `kill` hits the keeper, too."""

    def __init__(self, site: Site, line: str) -> None:
        super().__init__(site, line)
        self._promised: float | None = None
        """Before the first accident, the status has said that the spares have all files up to this time."""

    def _take(self, step: Step) -> None:
        if step.form in plans.ACCIDENTS and self._promised is None:
            self._promised = self._shown()
        if step.name == "kill":
            note = "cat $VIGIL_RUN_DIR/*/Folders-app-files.pid"
            self._site.run(self._nodes[int(step.value)], "sh", "-c", f"set -- $({note}); kill -9 $1")
        super()._take(step)

    def _make_faults(self) -> None:
        self._at_start = self._shown()
        super()._make_faults()

    def _shown(self) -> float | None:
        seen = cluster.status(self._site.lab.lab, self._nodes[0]) or {}
        found = map(measurement.parse, seen.get("measurements", {}).get("app-files", {}).values())
        return min((each.at_s - each.lag_s for each in found if each and each.lag_s is not None), default=None)

    def _compare(self) -> None:
        accident, node = self._last_accident
        if accident != "kill" or node == self._nodes[0]:  # A spare has no server.
            super()._compare()

    def _compare_copies(self, primary: str, stored: set[str]) -> None:
        super()._compare_copies(primary, stored)
        site, aside, torn = self._site, set(), set()
        # A server that dies in a write leaves half a file on its own disk, but never acknowledges it.
        acknowledged = {each.key for each in recording.acknowledged(site.clients.writes[:])}
        for node in site.nodes:
            with site.clients.connection(node) as files:
                aside.update(files.ask(f"whole {ASIDE}").split())
                torn.update(acknowledged.intersection(files.ask("torn").split()))
        if torn:
            raise Wrong(Check.COPIES, f"{len(torn)} files are torn, such as {min(torn)}")
        promised = self._promised or self._at_start
        for write in self._result.lost:
            if write.key not in aside:
                raise Wrong(Check.LOSS, f"{write} is not among the files that are set aside")
            if promised is None or write.ended < promised:
                raise Wrong(Check.STATUS, f"{write} is lost, but the lag has promised all files before {promised}")
