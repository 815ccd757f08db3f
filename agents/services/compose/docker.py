"""Asks the Docker of this machine through its socket, and runs Compose.

The keeper asks often, and streams images. So this module uses the engine's HTTP API, and not the program `docker`.
A question through the socket would start a Docker that a person has stopped, so that one is not asked.
"""

import http.client
import json
import os
import socket
import subprocess
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, urlencode

from agents.common.linux import presence
from agents.common.process import programs
from agents.runner.containers.container_names import COMPOSE, DOCKER
from agents.runner.containers.engine import Container
from agents.runner.host import StepError, run
from agents.services.compose.project import STAND_IN, Json, is_anonymous, is_one_off, read_label

RUN = Path("/run")
ANSWER_S: Final = 60
STREAM_S: Final = 1800
"""Docker packs or unpacks a whole image before it says anything."""
CONTAINERD: Final = Path("/var/lib/containerd")
"""containerd's image store is here, if Docker uses the machine's containerd."""
OVERRIDE: Final = "vigil-images.json"
"""The name of the file with which a start chooses images."""
ROOTS_HOME: Final = "/root"
ENDED: Final = ("created", "exited", "dead")


class NotFound(StepError):
    pass


@dataclass(frozen=True, slots=True)
class Invocation:
    """How a person has called Compose."""

    name: str
    folder: str
    files: Sequence[str] = ()
    env_files: Sequence[str] = ()
    home: str = ROOTS_HOME
    """What `~` means in the files."""

    @classmethod
    def of(cls, container: Json) -> Invocation:
        files, env_files = (
            [path for path in read_label(container, f"project.{each}").split(",") if path]
            for each in ("config_files", "environment_file")
        )
        files = [each for each in files if Path(each).name != OVERRIDE]
        return cls(read_label(container, "project"), read_label(container, "project.working_dir"), files, env_files)

    def run(
        self,
        *words: str,
        profiles: Iterable[str] = ("*",),
        more: Sequence[str] = (),
        text: str = "",
        limit_s: float = ANSWER_S,
        given: Mapping[str, str] = frozendict(),
    ) -> str:
        """Return the output of Compose. `more`: further files. `text`: its input. Raise StepError."""
        options = ["--project-name", self.name, "--project-directory", self.folder]
        options += [word for each in profiles for word in ("--profile", each)]
        options += [word for each in (*self.files, *more) for word in ("--file", each)]
        options += [word for each in self.env_files for word in ("--env-file", each)]
        return run_compose(
            *options, *words, folder=self.folder, home=self.home, text=text, limit_s=limit_s, given=given
        )

    def resolve(self, used: Collection[str]) -> Json:
        """Return the project with all profiles, or at least with the services that are used. Raise StepError."""
        try:
            return dict(json.loads(self.run("config", "--format", "json")))
        except StepError:  # A profile that nobody uses may lack its env_file.
            if not (services := sorted({*used} & {*self.run("config", "--services").split()})):
                raise
            return dict(json.loads(self.run("config", "--format", "json", "--", *services, profiles=())))


def run_compose(
    *words: str,
    folder: str = "/",
    home: str = ROOTS_HOME,
    text: str = "",
    limit_s: float = ANSWER_S,
    given: Mapping[str, str] = frozendict(),
) -> str:
    # The set-up and each start have to resolve the files alike, so `given` has only settings of Compose itself.
    variables = {"PATH": os.environ.get("PATH", os.defpath), "HOME": home, "PWD": folder, **given}
    variables["DOCKER_CONFIG"] = f"{ROOTS_HOME}/.docker"  # Otherwise root would run the plugins of that home.
    command = ("docker", f"--host=unix://{RUN}/docker.sock", "compose", *words)
    try:
        ended = programs.run(command, text=text, env=variables, cwd=folder, limit_s=limit_s)
    except subprocess.TimeoutExpired:
        raise StepError(f"docker compose has not ended within {limit_s:.0f} s") from None
    if ended.returncode:
        raise StepError(f"docker compose has failed: {programs.last_words(ended)}")
    return ended.stdout


@contextmanager
def request(
    method: str,
    path: str,
    body: bytes | Iterable[bytes] | None = None,
    limit_s: float | None = ANSWER_S,
    /,
    **query: str,
) -> Iterator[http.client.HTTPResponse]:
    """Yield the engine's answer. Raise StepError or OSError."""
    if not presence.exists(RUN / "docker.pid"):
        raise StepError("Docker does not run; see:  systemctl status docker")
    kind = "application/json" if isinstance(body, bytes) else "application/x-tar"
    with closing(http.client.HTTPConnection("docker")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(limit_s)
        connection.sock.connect(str(RUN / "docker.sock"))
        try:
            target = f"{quote(path, safe='/:@')}?{urlencode(query)}"
            connection.request(method, target, body, {"Content-Type": kind} if body else {})
            answer = connection.getresponse()
            if answer.status >= http.HTTPStatus.BAD_REQUEST:
                error = NotFound if answer.status == http.HTTPStatus.NOT_FOUND else StepError
                raise error(f"Docker refuses: {json.loads(answer.read() or '{}').get('message', answer.reason)}")
            yield answer
        except http.client.HTTPException as error:
            raise StepError(f"Docker has broken off its answer: {error!r}") from None


def call(method: str, path: str, values: Json | None = None, **query: str) -> Any:
    with request(method, path, None if values is None else json.dumps(values).encode(), ANSWER_S, **query) as answer:
        return json.loads(answer.read() or "null")


def find(path: str) -> Json:
    """Return the description of a container, image, volume or network; nothing if Docker does not have it."""
    try:
        return dict(call("GET", path))
    except NotFound:
        return {}


def find_image(name: str) -> Json:
    return find(f"/images/{name}/json")


def locate_images() -> list[Path]:
    """Return the folders to which Docker may write an image."""
    info = call("GET", "/info")
    has_containerd = any("containerd" in value for _, value in info.get("DriverStatus") or ())
    return [Path(info["DockerRootDir"]), *([CONTAINERD] if has_containerd and presence.exists(CONTAINERD) else [])]


def flush_images() -> None:
    """Return when all images are on the disk. Docker flushes the list of its images, but not their files."""
    for each in locate_images():
        run("sync", "--file-system", each)


def tag(image: str, name: str) -> None:
    call("POST", f"/images/{image}/tag", repo=name)


def read_root() -> str:
    return str(call("GET", "/info")["DockerRootDir"])


def list_containers(project: str) -> list[Json]:
    """Return the short descriptions of the containers of a project's services.

    A hook has the labels `project` and `service`, too, and so has any container from an image that Compose has built.
    """
    labels = [f"{COMPOSE}.project={project}", f"{COMPOSE}.config-hash"]
    return list(call("GET", "/containers/json", all="1", filters=json.dumps({"label": labels})))


def list_anonymous(container: Json) -> dict[str, str]:
    """Return the path of each anonymous volume in a container."""
    return {each["Name"]: each["Destination"] for each in container.get("Mounts") or () if is_anonymous(each)}


def format_mount(volume: str, path: str) -> Json:
    return {"Type": "volume", "Source": volume, "Target": path, "VolumeOptions": {"NoCopy": True}}


def create_idle(image: str, labels: Mapping[str, str], mounts: Sequence[Json] = (), name: str = "") -> str:
    """Create a container that can never run. Return its id. containerd's store unpacks the image for it."""
    host = {"NetworkMode": "none", "Mounts": mounts}
    values = {"Image": image, "Entrypoint": ["/never-started"], "Labels": labels, "HostConfig": host}
    with request("POST", "/containers/create", json.dumps(values).encode(), STREAM_S, name=name) as answer:
        return str(json.load(answer)["Id"])


def describe(containers: Iterable[Json]) -> list[Json]:
    """Return the whole descriptions of those that still exist."""
    return list(filter(None, (find(f"/containers/{each['Id']}/json") for each in containers)))


def read_states(containers: Iterable[Json]) -> dict[str, str]:
    """Return how each container of a project is, in words that follow its name."""
    real = (each for each in containers if read_label(each, "config-hash") != STAND_IN)
    found = (Container.of(DOCKER, each) for each in real if not is_one_off(each))
    return {each.name: _describe_state(each) for each in sorted(found, key=lambda each: each.name)}


def is_unhealthy(state: str) -> bool:
    """Return whether a text of `read_states` says that the container's own health check fails."""
    return state.endswith(" unhealthy")


def _describe_state(container: Container) -> str:
    if container.paused:
        return "is paused"
    if not container.running:
        return f"has ended with exit code {container.exit_code}" if container.started_s > 0 else "has not started"
    return f"runs, and is {container.health}" if container.health else "runs, and has no health check"


def read_age(image: Json) -> float:
    """Return the time at which an image was built."""
    return datetime.fromisoformat(image.get("Created") or "1970-01-01T00:00:00Z").timestamp()


def is_newer(image: str, other: str) -> bool:
    """Return whether this node has both images, and the first one was built later."""
    first, second = find_image(image), find_image(other)
    return bool(first and second) and read_age(first) > read_age(second)
