"""Runs on both nodes of a service, all the time: `python -m agents.services.compose.keeper NAME`.

Theory of operation. One process with one port serves all projects of a service. Where the data are, it notes the image
of each new container, and gives images to the spare. On the spare it fetches them, and removes the ended containers
that have no data, so that nobody starts one there. It tells the cluster of one that runs.
What the node lacks, and how its containers are, stands in a file for `checks`.

`docker compose up` gives containers their restart policies again, until the next monitor. So the keeper leaves a
standing guard, which switches them off at the next boot.
"""

import json
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from agents.common.ipc.client import Client
from agents.common.ipc.errors import ApiError
from agents.common.linux import durable, presence
from agents.common.process import imports, pulse
from agents.runner.containers import boot_guard
from agents.runner.containers.container_names import COMPOSE, DOCKER, Named
from agents.runner.host import StepError
from agents.services.compose import (
    checks,
    docker,
    facts,
    images,
    independence,
    late_volumes,
    leftovers,
    outlook,
    outsiders,
    record,
)
from agents.services.compose.facts import Neighbour
from agents.services.compose.images import FAILURES, Exchange, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record
from agents.storage.mirror.transfer.connection import Certificates, Server
from agents.storage.mirror.transfer.link_port import LinkPort

ROUND_S: Final = 5
RETRY_S: Final = 60
"""A copy that has failed is tried again after this time."""
LISTEN_AGAIN_S: Final = 0.5


class Keeper:
    def __init__(self, settings: Settings, exchange: Exchange) -> None:
        self._settings, self._exchange = settings, exchange
        self._wanted: Mapping[str, str] = {}
        self._failed: dict[str, str] = {}
        self._reported: set[str] = set()
        self._staying: set[str] = set()
        self._kept: Sequence[str] = ()
        self._outsiders: Sequence[Sequence[str]] = ()
        self._lookout = outlook.Lookout(
            settings.name, settings.node, settings.describe, has_neighbours=settings.has_neighbours()
        )
        self._retry_s = self._probe_s = self._give_s = 0.0

    def describe(self) -> Neighbour:
        """Return what the project uses, on whichever node it runs."""
        survey = outlook.read(name := self._settings.name) or asdict(self._exchange.survey)
        return Neighbour(name, self._settings.folder, networks=survey.get("joined", ()), written=survey["folders"])

    def do_round(self, now_s: float, outside: Sequence[Neighbour] = ()) -> None:
        """`outside`: the unprotected projects of this node that need this one."""
        name = self._settings.name
        try:
            self._outsiders = [(each.name, self._format_joining(each)) for each in outside]
            self._kept = leftovers.list_kept(name)
            if found := record.note_containers(name, self._settings.node):
                images.keep_only(name, found.wanted)
                if found.wanted != self._wanted:  # After a power cut, this node may be the only one with a new image.
                    docker.flush_images()
                self._wanted = found.wanted
                self._staying.clear()
                late_volumes.settle(name, containers := docker.describe(docker.list_containers(name)))
                failure = independence.review(found, self._settings.node, containers)
                self._tell({}, docker.read_states(containers), failure)
                self._lookout.look(found, now_s)
                self._fetch_pruned(now_s)
                self._give_unused_back(found, now_s)
            else:
                self._lookout.forget()
                self._be_spare(now_s)
        except FAILURES as error:
            self._tell({"unknown": f"it cannot keep the images of {name} up to date: {error}"})

    def _format_joining(self, other: Neighbour) -> str:
        if record.read(self._settings.name):
            return facts.format_joining(other.folder)
        service = self._settings.name
        with suppress(ApiError), closing(self._settings.connect()) as client:
            service = _find_id(client, f"//resources/*[descendant-or-self::{self._primitive}]") or service
        return facts.format_joining(other.folder, service, self._settings.describe(self._settings.node))

    @property
    def _primitive(self) -> str:
        """The step of an XPath that leads to the project's resource."""
        return f"primitive[@type='{facts.name_unit(self._settings.name).removesuffix('.service')}']"

    def _fetch_pruned(self, now_s: float) -> None:
        """Get the images of hooks and finished jobs back, which a prune takes because no container has them."""
        if now_s >= self._retry_s and (
            gone := {each: name for each, name in self._wanted.items() if not docker.find_image(each)}
        ):
            self._retry_s = now_s + RETRY_S
            self._exchange.fetch(gone)

    def _give_unused_back(self, found: Record, now_s: float) -> None:
        name = self._settings.name
        if found.node == self._settings.node and now_s >= self._give_s:
            self._give_s = now_s + outlook.AGAIN_S  # A copy that fails may have filled the node's disk.
            for volume in late_volumes.list_unused(name, found.anonymous):
                if (latest := record.read(name)) and volume not in latest.anonymous:
                    late_volumes.give_back(name, volume)
            self._give_s = now_s

    def _be_spare(self, now_s: float) -> None:
        name = self._settings.name
        if wanted := self._exchange.ask_wanted():
            self._wanted = wanted
            if record.read(name) is None:
                leftovers.remove_empty(name, self._staying, self._exchange.survey.folders.__contains__)
                self._report_second_copy(now_s)
        missing = images.list_missing(self._wanted)
        if missing and (now_s >= self._retry_s or not self._failed.keys() >= set(missing)):
            self._tell_missing(missing)
            self._failed, self._retry_s = self._exchange.fetch(self._wanted), now_s + RETRY_S
            missing = list(self._failed)
        if wanted and not missing:
            images.keep_only(name, wanted)
        self._tell_missing(missing)

    def _report_second_copy(self, now_s: float) -> None:
        """Let the cluster probe this node now, and not only in its next round. The cluster decides about the stop."""
        name = self._settings.name
        running = {each["Id"] for each in docker.list_containers(name) if each["State"] == "running"}
        if not running or (running <= self._reported and now_s < self._probe_s):
            return
        self._reported, self._probe_s = running, now_s + RETRY_S
        node = self._settings.describe(self._settings.node)
        text = f"found containers of {name} on the spare {node}"
        try:
            with closing(self._settings.connect()) as client:
                resource = _find_id(client, f"//resources//{self._primitive}")
                if resource and record.read(name) is None:
                    client.call("events.request", text=text)
                    client.call("resource.refresh", resource=resource, node=node, alone=True)
        except ApiError as error:
            self._probe_s = now_s
            raise StepError(f"it has {text}, and cannot tell the cluster: {error.message}") from None

    def _tell_missing(self, missing: list[str]) -> None:
        def explain(image: str) -> str:
            why = f"whose copy has failed: {self._failed[image]}" if image in self._failed else "which is being copied"
            return f"it lacks the image {images.describe(image, self._wanted[image])}, {why}"

        obstacles = {each: each for each in outlook.list_obstacles(self._exchange.survey)}
        self._tell({self._wanted[each]: explain(each) for each in missing} | obstacles)

    def _tell(self, lacks: Mapping[str, str], containers: Mapping[str, str] | None = None, failure: str = "") -> None:
        file = checks.locate_report(self._settings.name)
        report = {"lacks": lacks, "containers": containers or {}, "failure": failure}
        text = json.dumps({**report, "kept": self._kept, "outsiders": self._outsiders})
        if not presence.exists(file) or file.read_text("utf-8") != text:
            durable.write(file, text)
            sys.stderr.writelines(f"{each}\n" for each in lacks.values())


def _find_id(client: Client, xpath: str) -> str:
    return ElementTree.fromstring(client.call("cib.query", xpath=xpath)["xml"]).get("id", "")


def do_rounds(keepers: Mapping[str, Keeper]) -> None:
    """Let the keeper of each project do its round."""
    outside = []
    with suppress(*FAILURES):  # Each round reports a Docker that does not answer.
        protected = [each.name for each in Settings.load_all()]
        outside = list(outsiders.find([each.describe() for each in keepers.values()], protected))
    for name, keeper in keepers.items():
        keeper.do_round(time.monotonic(), [each for member, each in outside if member == name])


def _note_creations(projects: Sequence[Settings]) -> None:
    """Note each container as soon as it is created. A round reports the errors."""
    wanted = {"type": ["container"], "event": ["create"], "label": [f"{COMPOSE}.config-hash"]}
    while True:
        with suppress(*FAILURES), docker.request("GET", "/events", None, None, filters=json.dumps(wanted)) as events:
            for each in projects:
                with suppress(*FAILURES):
                    record.note_containers(each.name, each.node)
            for line in events:
                actor = json.loads(line)["Actor"]
                for each in (each for each in projects if each.name == actor["Attributes"].get(f"{COMPOSE}.project")):
                    # Compose creates several at once, and starts them without waiting for the notes.
                    threading.Thread(target=note_creation, args=(each, actor), daemon=True).start()
        time.sleep(LISTEN_AGAIN_S)


def note_creation(settings: Settings, actor: Json) -> None:
    """`actor`: the container, as an event of the engine describes it."""
    name, is_one_off = settings.name, actor["Attributes"].get(f"{COMPOSE}.oneoff", "").lower() == "true"
    with suppress(*FAILURES):
        if not is_one_off and (found := record.read(name)) and found.takes_all_volumes:
            late_volumes.take(name, actor["ID"])
    with suppress(*FAILURES):
        if record.note_containers(name, settings.node):
            late_volumes.settle(name, docker.describe([{"Id": actor["ID"]}]))


class Listener:
    """The port at which the other node asks."""

    def __init__(self, port: int, exchange: Exchange) -> None:
        self._port, self._exchange = port, exchange
        self._server: Server | None = None
        self._shown: Certificates | None = None

    def open(self) -> None:
        """Listen with the certificate for the node's present name. Raise FAILURES."""
        if (certificates := self._exchange.certificates) is not self._shown:
            certificates.context(server=True)  # That takes longer than a caller waits.
            self.close()
            port = LinkPort(self._port, self._exchange.own_hosts)
            self._server, self._shown = Server(port, certificates, self._exchange.serve), certificates

    def close(self) -> None:
        if self._server is not None:
            self._server.close()
        self._server = self._shown = None


def main(name: str) -> None:
    imports.load_all()
    if not (projects := Settings.load_all(name)):
        raise SystemExit(f"{facts.HOME} has no project for the keeper {name}")
    first, root = min(projects, key=lambda each: each.name != name), ""
    first.tell_run_dir()
    pulse.begin(f"the keeper of {name}", str(Path(first.resolved).parent))
    facts.RUN.mkdir(0o700, exist_ok=True)
    threading.Thread(target=_note_creations, args=(projects,), daemon=True).start()
    with suppress(*FAILURES):
        root = docker.read_root()
    boot_guard.guard(facts.name_keeper(name), [Named(DOCKER, project=each.name) for each in projects], root)
    keepers = {each.name: Keeper(each, Exchange(each)) for each in projects}
    listener = Listener(first.port, Exchange(first))
    while True:
        with suppress(*FAILURES):  # The daemon may not have written its settings yet. The spare reports a silent port.
            listener.open()
        do_rounds(keepers)
        time.sleep(ROUND_S)


if __name__ == "__main__":
    main(sys.argv[1])
