"""Copies images between the nodes of a project, over the mutual TLS of the members.

Theory of operation. A spare asks, so no node can write to another one. The node with the record tells the ids, and
gives only those images. Docker computes the id of what it loads, so an image with the right id is the right one. But a
power cut soon after the load leaves that id with empty files. So a mark stands for each copy until it is flushed, and
an image with a mark counts as missing. With containerd's store, an id proves only the manifest (moby issue 49473). An
image also counts as missing until a container has been created from it on this node.

A copy gets a name of its own, so that it does not count as dangling. The names that people use change only at a start.
"""

import fcntl
import json
import os
import re
import shutil
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from agents.common.formats.step_values import known
from agents.common.ipc.client import Client
from agents.common.linux import durable, presence
from agents.keeper import membership
from agents.keeper.links import hosts_in
from agents.runner.host import StepError
from agents.services.compose import docker, facts, outlook, record
from agents.services.compose.facts import Survey
from agents.storage.mirror.transfer.connection import BROKEN, Caller, Certificates, Link

FAILURES: Final = (*BROKEN, StepError)
BLOCK_BYTES: Final = 1 << 20
RESERVE_BYTES: Final = 256 << 20
"""A copy leaves so much of Docker's disk free."""
ROOM_FACTOR: Final = 2
"""Docker keeps the archive while it unpacks the layers."""
_ID: Final = re.compile(r"sha256:[0-9a-f]{64}")


@dataclass(frozen=True, slots=True)
class Settings:
    """What a node knows of a project without its volume. `resolved`: the daemon's file with keys and addresses.

    `node` and `peers` are ids, as in the record, because a node can get another name. Only `resolved` has the names.
    """

    name: str
    folder: str
    node: str
    peers: list[str]
    port: int
    resolved: str
    keeper: str = ""
    """The project after which its keeper is named, if that is another one."""

    @property
    def keeper_name(self) -> str:
        return self.keeper or self.name

    @staticmethod
    def load_all(keeper: str = "") -> list[Settings]:
        """Return those of all projects, or of one keeper."""
        found = (Settings.load(each.stem) for each in sorted(presence.glob(facts.HOME, "*.json")))
        return [each for each in found if keeper in ("", each.keeper_name)]

    def has_neighbours(self) -> bool:
        return len(self.load_all(self.keeper_name)) > 1

    def connect(self) -> Client:
        """Return a client of this node's daemon."""
        return Client(str(Path(self.resolved).parent))

    def tell_run_dir(self) -> None:
        """Let this process find the agents' files, also if the daemon has another folder than the usual one."""
        os.environ.setdefault("VIGIL_RUN_DIR", str(Path(self.resolved).parent))

    @staticmethod
    def locate(project: str) -> Path:
        return facts.HOME / f"{project}.json"

    @classmethod
    def load(cls, project: str) -> Settings:
        made: Settings = known(cls, json.loads(cls.locate(project).read_bytes()))
        return made

    def save(self) -> None:
        durable.write(self.locate(self.name), json.dumps(asdict(self)))

    def read_cluster(self) -> Any:
        return json.loads(Path(self.resolved).read_bytes())

    def read_names(self, *nodes: str) -> list[str]:
        """Return the present names of those nodes that the cluster still has. Raise OSError."""
        return [each["name"] for each in self.read_cluster()["nodes"] if str(each["id"]) in nodes]

    def describe(self, node: str) -> str:
        """Return the words for a node in a message."""
        with suppress(OSError):
            for name in self.read_names(node):
                return name
        return f"the node with the id {node}"


class Exchange:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._certificates: dict[str, Certificates] = {}
        self.survey = Survey()
        """What the node with the data has last told about the project's needs."""

    @property
    def certificates(self) -> Certificates:
        """Return those for the node's present name. They are the same object until that name changes."""
        cluster = self._settings.read_cluster()
        if (name := cluster["node"]["name"]) not in self._certificates:
            self._certificates[name] = Certificates(Path(cluster["cluster"]["key_file"]), name)
        return self._certificates[name]

    def own_hosts(self) -> list[str]:
        cluster = self._settings.read_cluster()
        return membership.own_addresses(cluster, cluster["node"]["name"])

    def serve(self, link: Link) -> None:
        """Answer one question of a spare."""
        link.identify(self._settings.read_names(*self._settings.peers))
        asked = link.receive()
        image, name = asked.get("image"), asked.get("project", self._settings.name)
        try:
            if name != self._settings.name:
                other = next(
                    (each for each in Settings.load_all(self._settings.keeper_name) if each.name == name), None
                )
                if other is None:
                    raise StepError("its keeper does not have that project")
                link.identify(other.read_names(*other.peers))
            wanted = found.wanted if (found := record.read(name)) else None
            if image is None:
                link.send(wanted=wanted, survey=outlook.read(name))
            # After a planned move the record is on the node that asks, and this one has kept the image.
            elif image in (wanted or ()) or image in list_kept(name).values():
                _give(link, image)
            else:
                link.send(refused="the project does not use that image")
        except StepError as error:
            link.send(refused=str(error))

    def ask_wanted(self) -> dict[str, str] | None:
        """Return the images of the node that has the data; None if no other node has them. Raise FAILURES."""
        with self._call() as link:
            link.send(project=self._settings.name)
            answer = link.receive()
        if wanted := answer["wanted"]:
            self.survey = known(Survey, answer["survey"])
        return wanted and {image: str(name) for image, name in wanted.items() if _ID.fullmatch(image)}

    def fetch(self, wanted: Mapping[str, str]) -> dict[str, str]:
        """Copy the images that this node lacks, one at a time. Return why each of those is still missing."""
        failed = {}
        facts.RUN.mkdir(0o700, exist_ok=True)
        with (facts.RUN / "images.lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Two projects can have the same image.
            for image in list_missing(wanted):
                try:
                    self._copy(image, wanted[image])
                except FAILURES as error:
                    failed[image] = str(error)
        return failed

    def _copy(self, image: str, name: str) -> None:
        if presence.exists(mark := _locate_mark(image)):
            with suppress(docker.NotFound):
                docker.call("DELETE", f"/images/{image}", force="1")
            durable.delete(mark)
        with self._call() as link:
            durable.write(mark, "")
            _locate_proof(image).unlink(missing_ok=True)
            try:
                _take(link, self._settings.name, image)
                if why := _try_out(image):
                    advice = f"If {name} was pulled, the other node may lack its layers; pull it on this one"
                    raise StepError(f"no container can be created from it ({why}). {advice}")
                docker.tag(image, _name_kept(self._settings.name, image))
            finally:
                docker.flush_images()
                durable.delete(mark)

    @contextmanager
    def _call(self) -> Iterator[Link]:
        hosts, peers = hosts_in(self._settings.read_cluster()), self._settings.read_names(*self._settings.peers)
        error = OSError(
            f"the cluster has no address of {' or '.join(map(self._settings.describe, self._settings.peers))}"
        )
        for node, host in ((each, host) for each in peers for host in hosts.get(each, {}).values()):
            with ExitStack() as stack:
                try:
                    link = stack.enter_context(Caller(self.certificates).call(node, host, self._settings.port))
                except OSError as failure:
                    error = failure
                    continue
                yield link
                return
        raise error


def list_missing(wanted: Mapping[str, str]) -> list[str]:
    return [each for each in wanted if presence.exists(_locate_mark(each)) or _try_out(each)]


def _try_out(image: str) -> str:
    """Return why no container can be created from an image, or "". A success lasts until the next boot."""
    proof = _locate_proof(image)
    if not docker.find_image(image):
        proof.unlink(missing_ok=True)
        return "Docker does not have it"
    if not presence.exists(proof):
        try:
            trial = docker.create_idle(image, {"vigil.trial": ""})
        except StepError as error:
            return str(error)
        with suppress(docker.NotFound):
            docker.call("DELETE", f"/containers/{trial}", v="1")
        facts.RUN.mkdir(0o700, exist_ok=True)
        proof.touch()
    return ""


def _locate_proof(image: str) -> Path:
    return facts.RUN / f"{image.partition(':')[2]}.tried"


def _locate_mark(image: str) -> Path:
    return facts.HOME / f"{image.partition(':')[2]}.loading"


def describe(image: str, name: str) -> str:
    return f"{name} ({image.partition(':')[2][:12]})"


def list_kept(project: str) -> dict[str, str]:
    """Return the id of each image that has one of the project's own names, by that name."""
    prefix = _name_kept(project, "")
    listed = docker.call("GET", "/images/json", filters=json.dumps({"reference": [prefix.removesuffix(":")]}))
    return {name: each["Id"] for each in listed for name in each.get("RepoTags") or () if name.startswith(prefix)}


def keep_only(project: str, wanted: Mapping[str, str]) -> None:
    """Give these images the project's own names, and take such names from all others.

    Docker deletes an image with its last name, unless a container has it.
    """
    kept = list_kept(project)
    for image in wanted.keys() - kept.values():
        with suppress(docker.NotFound):
            docker.tag(image, _name_kept(project, image))
    for name in (name for name, image in kept.items() if image not in wanted):
        with suppress(StepError):
            docker.call("DELETE", f"/images/{name}")


def _name_kept(project: str, image: str) -> str:
    # Docker permits fewer runs of _ and - in an image's name than Compose does in a project's.
    plain = project if re.fullmatch("[a-z0-9]+([_-][a-z0-9]+)*", project) else f"hex.{project.encode().hex()}"
    return f"localhost/vigil/{plain}:{image.partition(':')[2]}"


def _give(link: Link, image: str) -> None:
    size = docker.find_image(image).get("Size", 0)
    with docker.request("GET", f"/images/{image}/get", None, docker.STREAM_S) as archive:
        link.send(size=size)
        while block := archive.read(BLOCK_BYTES):
            link.send_bytes(block)
    link.send_bytes(b"")


def _take(link: Link, project: str, image: str) -> None:
    root = min(docker.locate_images(), key=lambda each: shutil.disk_usage(each).free)
    room = (shutil.disk_usage(root).free - RESERVE_BYTES) // ROOM_FACTOR
    link.send(project=project, image=image)
    lack = StepError(f"{root} has too little room for it")
    if link.receive()["size"] > room:
        raise lack

    def receive() -> Iterator[bytes]:
        left = room
        while block := link.receive_bytes():
            if (left := left - len(block)) < 0:
                raise lack
            yield block

    with docker.request("POST", "/images/load", receive(), docker.STREAM_S, quiet="1") as answer:
        said = [json.loads(line) for line in answer if line.strip()]
    if not docker.find_image(image):
        why = next((each["error"] for each in said if "error" in each), "it has got another id")
        raise StepError(f"Docker has not loaded it: {why}")
