"""Lets the driver test `crm protect --folder`. The service writes files, and a server on each node reads them."""

import socket
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import recording
from conftest import LabCluster

from agents.common.formats import mirror_attributes, replication_lag
from crm.admin.verbs.replicas import catching_up
from crm.shell.lab import cluster
from data_faults import plans
from data_faults.plans import Step
from data_faults.services import Service, sh
from data_faults.site import Site
from data_faults.stores import Database
from data_faults.trial import Check, Trial, Wrong, await_none

FOLDER, ASIDE = "/srv/uploads", "/srv/.vigil-folders/app-files/aside"
QUEUE, LOGS = "/srv/queue", "/srv/logs"
SERVER = f"{sys.executable} -I -S {Path(__file__).with_name('uploads.py')}"
UNMIRRORED, SAVED = "$VIGIL_LAB_SHARED/unmirrored.crm", "$VIGIL_LAB_SHARED/saved.crm"
JOBS = 20
BY_HAND_FILES = 12
"""On a spare without systemd, fewer than ten files count as stray edits."""
ROTATE = f"""cd {LOGS}; exec 3>> app.log; seq 500 >&3; date +%N >> other.log; sleep 1
    [ ! -e app.log.2.gz ] || mv app.log.2.gz app.log.3.gz; [ ! -e app.log.1 ] || {{ gzip app.log.1; mv app.log.1.gz app.log.2.gz; }}
    mv app.log app.log.1; date +%N >&3; date +%N > app.log; cp other.log other.log.1; : > other.log; sleep 1; date +%N >&3"""
LIST = f"find {QUEUE} {LOGS} -type f -exec md5sum {{}} + | sort -k2"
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
    PORT = mirror_attributes.PORT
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
        sh(lab, node, f"mkdir {FOLDER} {QUEUE} {LOGS}; sync -f {FOLDER}")
    lab.configure(
        RESOURCES.format(server=SERVER, writer=WRITER, reader=READER, folder=FOLDER, ip=lab.lab.service_address)
    )
    lab.wait_idle("n1")
    sh(lab, lab.place("db-ip"), f"echo > {LOGS}/session; sync -f {LOGS}")
    # The tests of upgrades run this with releases that lack the option and the command.
    accept = "$(crm -h | grep -q -e --accept && echo --accept store-in-mirror)"
    protect = f"crm protect app --folder {FOLDER} --folder {QUEUE} --folder {LOGS} {accept}"
    renew = "if crm resource -h | grep -q renew-defaults; then crm resource renew-defaults app; fi"
    sh(lab, "n1", f"crm configure save {UNMIRRORED}; {protect}; {renew}; crm configure save {SAVED}")


SERVICE = Service(set_up, Files, "uploads", "$VIGIL_RUN_DIR/*/Folders-*.errors", patterns=plans.FOLDERS)


def mirrored_until(site: Site, node: str, mirror: str) -> float | None:
    """Return the time up to which the spares have all files, according to the lag that a node shows."""
    seen = cluster.status(site.lab.lab, node) or {}
    found = map(replication_lag.parse, seen.get("measurements", {}).get(mirror, {}).values())
    return min((each.at_s - each.lag_s for each in found if each and each.lag_s is not None), default=None)


class FolderTrial(Trial):
    """Also checks that lost files are young and set aside, and that none is torn. `kill` hits the keeper, too.

    An older copy that serves lacks acknowledged files, so it counts as a loss. After work by hand, the cluster may ask
    for the right copy instead. Ordinary work has to leave health good, and exactly the files that the person has left.
    """

    def __init__(self, site: Site, line: str) -> None:
        super().__init__(site, line)
        self._promised: float | None = None
        """Before the first accident, the status has said that the spares have all files up to this time."""
        self._left: str | None = None
        """The queue and the logs, as the last chore has left them."""

    def _actions(self) -> dict[str, Callable[..., object]]:
        return super()._actions() | {
            "empty-queue": self._empty_queue,
            "rotate-logs": lambda: self._chore(self._server(Check.HEALING), ROTATE),
            "apply-saved": self._apply_saved,
            "standby": lambda node: self._crm(node, f"--force --wait node standby {node}"),
            "online": self._online,
            "serve-by-hand": self._serve_by_hand,
            "unmirror": self._unmirror,
        }

    def _take(self, step: Step) -> None:
        if step.form in plans.ACCIDENTS and self._promised is None:
            self._promised = self._shown()
        if step.name == "kill":
            note = "cat $VIGIL_RUN_DIR/*/Folders-app-files.pid"
            self._site.run(self._nodes[int(step.value)], "sh", "-c", f"set -- $({note}); kill -9 $1")
        super()._take(step)

    def _make_faults(self) -> None:
        if plans.is_calm(self._steps):
            self._clear_alarms()
        self._at_start = self._shown()
        super()._make_faults()

    # --- what a person does -------------------------------------------------------------------------------------------

    def _clear_alarms(self) -> None:
        """Remove what the faults of earlier trials have left."""
        for node in self._nodes:
            self._script(node, f"rm -rf {ASIDE}")
        self._script(self._nodes[0], "crm --wait resource cleanup")
        self._await_good_health()

    def _await_good_health(self) -> None:
        def alarm() -> str:
            status = self._site.status(self._nodes[0])
            return "" if status.get("health") == "good" else f"health has {status.get('findings')}"

        await_none(self._site, Check.ALARM, alarm)

    def _chore(self, node: str, script: str) -> None:
        self._script(node, script)
        self._left = self._listed(node)

    def _listed(self, node: str) -> str:
        return self._site.run(node, "sh", "-c", LIST).stdout

    def _await_chores(self) -> None:
        def difference() -> str:
            other = [(node, has) for node in self._nodes if (has := self._listed(node)) != self._left]
            return f"{other[0][0]} has\n{other[0][1]}but the person has left\n{self._left}" if other else ""

        await_none(self._site, Check.COPIES, difference)

    def _empty_queue(self) -> None:
        node = self._server(Check.HEALING)
        self._chore(node, f"for job in $(seq {JOBS}); do date +%N > {QUEUE}/$job; done")
        self._await_chores()
        self._chore(node, f"rm {QUEUE}/*")

    def _apply_saved(self) -> None:
        self._resume(self._nodes[0], f"configure apply -f {SAVED} --exactly")

    def _resume(self, node: str, command: str) -> None:
        """After work by hand, the service may wait for a choice. `--wait` would report that as a failure."""
        if plans.is_calm(self._steps):
            self._script(node, f"crm --force --wait {command}")
        else:
            self._script(node, f"crm --force {command}; crm cluster wait")
            self._choose_if_asked()

    def _unmirror(self, node: str) -> None:
        """Let the clients rest until the node serves. Without a mirror, nothing would bring their files there."""
        site = self._site
        with site.clients.resting():
            await_none(
                site, Check.COPIES, lambda: "" if self._complete(node) else f"{node} does not get the last files"
            )
            apply = f"crm --force --wait configure apply -f {UNMIRRORED} --exactly"
            self._script(node, f"{apply}; crm --wait resource move app {node}; crm --wait resource clear app")
        if (server := self._server(Check.PLANNED)) != node:
            raise Wrong(Check.PLANNED, f"{server} serves after a move to {node}")

    def _online(self, node: str) -> None:
        self._resume(node, f"node online {node}")

    def _serve_by_hand(self, node: str) -> None:
        def serve() -> None:
            start = f"setsid {SERVER} uploads {WRITER} {FOLDER} >/dev/null 2>&1 & echo $! > /run/by-hand"
            enough = len(self._on_disk(node)) + BY_HAND_FILES
            self._script(node, start)
            await_none(self._site, Check.PLANNED, lambda: "" if len(self._on_disk(node)) > enough else "no uploads")
            self._script(node, f"kill $(cat /run/by-hand); rm {LOGS}/session*; echo > {LOGS}/session$(date +%N)")

        self._stop_all(serve)
        self._choose_if_asked()

    def _put_snapshot_back(self, node: str) -> None:
        """Replace the node's disk. That destroys the files that no other node has."""
        super()._put_snapshot_back(node)
        site = self._site
        writes = site.clients.writes[:]
        elsewhere = {key for other in self._nodes if other != node for key in self._on_disk(other)}
        site.missed.update(each.key for each in recording.lost(writes, elsewhere))

    def _roll_back_stopped(self, node: str) -> None:
        super()._roll_back_stopped(node)
        self._choose_if_asked()

    def _roll_back_cut(self, node: str) -> None:
        site = self._site
        self._promised = self._promised or self._shown()
        # Only a running node shows its files.
        elsewhere = {key for other in self._nodes if other != node for key in self._on_disk(other)}
        site.power_cut()
        super()._put_snapshot_back(node)
        site.missed.update(each.key for each in recording.lost(site.clients.writes[:], elsewhere))
        self._boot_first(node)
        self._choose_if_asked()

    def _on_disk(self, node: str) -> set[str]:
        return set(self._site.run(node, "find", FOLDER, "-type", "f", "-printf", "%f ").stdout.split())

    def _complete(self, node: str) -> bool:
        writes = self._site.clients.writes[:]
        return not recording.lost(writes, self._on_disk(node) | self._site.missed)

    def _choose_if_asked(self) -> None:
        """Wait until the service runs. If the status asks for a copy instead, name one that has all files."""
        site, since = self._site, time.time()

        def asked() -> bool:
            return "--source" in site.run(self._nodes[0], "crm", "status").stdout

        down = "the service stays down, and the status does not ask for a copy"
        await_none(site, Check.HEALING, lambda: "" if site.clients.served(since) or asked() else down)
        if not site.clients.served(since):
            node = next(filter(self._complete, self._nodes), None)
            if node is None:
                raise Wrong(Check.LOSS, "no copy has all files, so an older one has served")
            self._result.asked += 1
            self._crm(node, f"--force protect app --source {node}")

    # --- the checks ---------------------------------------------------------------------------------------------------

    def _shown(self) -> float | None:
        return mirrored_until(self._site, self._nodes[0], "app-files")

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
        if self._left is not None and not self._accidents:
            self._await_chores()
        if plans.is_calm(self._steps):
            self._await_good_health()
