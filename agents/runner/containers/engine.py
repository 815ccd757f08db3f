"""Asks the Docker or podman of this machine about some containers, and changes them.

A question must not start Docker through its socket: it would start the containers that have a restart policy. So an
engine that does not run, and has left no container running, is not asked.
"""

import json
import os
import re
import shutil
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from agents.common.linux import presence
from agents.runner.containers.container_names import COMPOSE, DOCKER, PODMAN, Named
from agents.runner.process import run_process

RUN = Path("/run")
_TASKS: Final = {DOCKER: ("docker/runtime-runc/moby",), PODMAN: ("crun", "runc")}
"""Below `RUN`, the runtimes have a folder for each running container."""
_AT_BOOT: Final = {DOCKER: ("always", "unless-stopped", "on-failure"), PODMAN: ("always", "unless-stopped")}
"""Docker takes the end by a power cut for a failure. podman needs podman-restart.service for a start at boot."""
_EXIT_CODES: Final = {
    DOCKER: ("--until=0s", "--filter=event=die", "--format={{.Actor.Attributes.exitCode}}"),
    PODMAN: ("--stream=false", "--filter=event=died", "--format={{.ContainerExitCode}}"),
}
AT_ONCE: Final = 40
"""The descriptions of so many containers fit into the output of one program."""
TRIAL_S: Final = 30


class EngineError(Exception):
    """An engine has refused a command, or has not answered in time."""


class EngineSilent(EngineError):
    """It has not answered in time, and may only be busy."""


@dataclass(frozen=True, slots=True)
class Container:
    engine: str
    id: str
    name: str
    running: bool = False
    exit_code: int = 0
    started_s: float = 0
    """Its last start, since the epoch."""
    health: str = ""
    policy: str = ""
    """Its restart policy; "" for none."""
    written: tuple[str, ...] = ()
    """The folders and files of this machine that it may write."""
    ports: tuple[tuple[str, int], ...] = ()
    """Its published TCP ports, each with the host's address. "" stands for all."""
    networks: tuple[str, ...] = ()
    """Its own addresses, each with a prefix length."""
    paused: bool = False
    removes_itself: bool = False
    created_s: float = 0
    private: tuple[tuple[str, str], ...] = ()
    """Its layer and its volumes without a name: each folder on this machine, with its path in the container."""
    service: str = ""
    """Its service in a project of Compose."""
    pid: int = 0
    ended_s: float = 0
    image: str = ""
    network: str = ""
    """Its first network, or a mode such as `host`."""

    @property
    def starts_at_boot(self) -> bool:
        return self.policy in _AT_BOOT[self.engine]

    @classmethod
    def of(cls, engine: str, found: Mapping[str, Any]) -> Container:
        """Read the output of `inspect`, which both engines share."""
        state, host = found["State"], found.get("HostConfig") or {}
        policy = (host.get("RestartPolicy") or {}).get("Name") or "no"
        bound = (
            each for port, all_ in (host.get("PortBindings") or {}).items() if "/tcp" in port for each in all_ or ()
        )
        networks = ((found.get("NetworkSettings") or {}).get("Networks") or {}).values()
        shared, private = _writable(found)
        return cls(
            engine,
            found["Id"],
            found["Name"].removeprefix("/"),
            bool(state.get("Running") or state.get("Paused")),
            state.get("ExitCode", 0),
            _seconds(state.get("StartedAt", "")),
            (state.get("Health") or state.get("Healthcheck") or {}).get("Status", ""),
            "" if policy in ("no", "never") else policy,
            shared,
            tuple(
                ("" if (ip := each.get("HostIp", "")) in ("0.0.0.0", "::") else ip, int(each["HostPort"]))
                for each in bound
                if each.get("HostPort", "").isdecimal()
            ),
            tuple(f"{each['IPAddress']}/{each['IPPrefixLen']}" for each in networks if each.get("IPAddress")),
            bool(state.get("Paused")),
            bool(host.get("AutoRemove")),
            _seconds(found.get("Created", "")),
            private,
            _service(found),
            state.get("Pid", 0),
            _seconds(state.get("FinishedAt", "")),
            found.get("Image", ""),
            host.get("NetworkMode", ""),
        )


def _service(found: Mapping[str, Any]) -> str:
    labels = (found.get("Config") or {}).get("Labels") or {}
    return str(labels.get(f"{COMPOSE}.service", ""))


def _writable(found: Mapping[str, Any]) -> tuple[tuple[str, ...], tuple[tuple[str, str], ...]]:
    """Return `written` and `private` of a container. containerd's store does not tell the layer."""
    mounts = [each for each in found.get("Mounts") or () if each.get("RW") and each.get("Source")]
    unnamed = [each for each in mounts if re.fullmatch("[0-9a-f]{64}", each.get("Name") or "")]
    private = [(each["Source"], each["Destination"]) for each in unnamed]
    if layer := ((found.get("GraphDriver") or {}).get("Data") or {}).get("UpperDir"):
        private.append((layer, "/"))
    return tuple(each["Source"] for each in mounts if each not in unnamed), tuple(private)


def _seconds(text: str) -> float:
    with suppress(ValueError, OverflowError):
        return datetime.fromisoformat(text).timestamp()
    return 0


def _find_loader() -> Path:
    """Return this machine's dynamic loader. It needs no library, so it runs in any image, and it ends at once."""
    return max(Path("/").glob("lib*/ld-*.so*"), default=Path("/bin/true"))


def has_tasks(engine: str) -> bool:
    """Return whether any container of an engine may run. This needs no answer of the engine."""
    return any(any((RUN / each).glob("*")) for each in _TASKS[engine])


class Engines:
    """The calls of one operation, which share its time. Each raises EngineError."""

    def __init__(self, environment: Mapping[str, str], limit_s: float) -> None:
        self._environment = {**environment, "LC_ALL": "C.UTF-8"}
        self._end_s = time.monotonic() + limit_s

    @property
    def left_s(self) -> float:
        return self._end_s - time.monotonic()

    def behind(self, engine: str) -> str:
        """Return the engine that serves a command. podman can stand in for `docker`."""
        has_docker = (
            self._program("dockerd") or presence.exists(RUN / "docker.pid") or presence.exists(RUN / "snap.docker")
        )
        return PODMAN if engine == DOCKER and not has_docker else engine

    async def containers(self, wanted: Iterable[Named], *, ended_too: bool = True) -> list[Container]:
        found: dict[str, Container] = {}
        for named in wanted:
            if self.answers(engine := self.behind(named.engine)):
                ids = await self._ids(engine, named, ["--all"] * ended_too)
                for each in await self._described(engine, [each for each in ids if each not in found]):
                    if not named.project or named.is_project_of(each["Config"].get("Labels") or {}):
                        found[each["Id"]] = Container.of(engine, each)
        return sorted(found.values(), key=lambda each: each.name)

    async def change(self, containers: Sequence[Container], *words: str) -> None:
        for engine in sorted({each.engine for each in containers}):
            await self._call(engine, *words, *(each.id for each in containers if each.engine == engine))

    async def has_succeeded(self, removed: Container) -> bool:
        """Return whether the engine's events show that a container has ended with success."""
        asked = ("events", f"--since={int(removed.started_s)}", f"--filter=container={removed.id}")
        codes = await self._call(removed.engine, *asked, *_EXIT_CODES[removed.engine])
        return codes.split()[-1:] == ["0"]

    async def was_stopped(self, ended: Container) -> bool:
        """Return whether Docker's events show that a command has stopped a container since its start."""
        asked = (
            f"--since={ended.started_s:.6f}",
            "--until=0s",
            f"--filter=container={ended.id}",
            "--filter=event=stop",
        )
        return bool(await self._call(DOCKER, "events", *asked))

    async def try_out(self, model: Container) -> str:
        """Return why Docker refuses a trial container with the image and the ports of one that is down, or "".

        The trial has nothing else of the model. So a refusal is the fault of this node, and not of the application.
        """
        ports = [f"--publish={f'[{ip}]' if ':' in ip else ip}:{port}:{port}" for ip, port in model.ports]
        options = ["--rm", "--detach", "--pull=never", "--user=0", f"--label={COMPOSE}.oneoff=True", *ports]
        options += [
            f"--mount=type=bind,source={_find_loader()},target=/vigil-trial,readonly",
            "--entrypoint=/vigil-trial",
        ]
        try:
            await self._call(DOCKER, "run", *options, f"--network={model.network if ports else 'none'}", model.image)
        except EngineSilent:
            return ""
        except EngineError as error:
            return str(error)
        return ""

    async def can_disarm(self, engine: str) -> bool:
        """Return whether an engine can change a restart policy. podman has learned that in version 5.1."""
        return engine == DOCKER or "--restart" in await self._call(engine, "update", "--help")

    async def disarm(self, containers: Sequence[Container]) -> None:
        """Keep the engine from starting these containers at boot, as far as it permits that."""
        for engine in sorted({each.engine for each in containers if each.starts_at_boot}):
            if await self.can_disarm(engine):
                for each in (each for each in containers if each.starts_at_boot and each.engine == engine):
                    await self.change([each], "update", "--restart=no")

    async def list_restarted(self, without: Iterable[Named]) -> list[str]:
        """Return the ids of the containers that `podman-restart.service` of podman before 5.1 starts."""
        ids = await self._ids(PODMAN, Named(PODMAN), ("--all", "--filter=restart-policy=always"))
        own = {each.id for each in await self.containers(without)}
        return [each for each in ids if each not in own]

    async def docker_root(self) -> str:
        """Return the folder with Docker's files; "" if Docker does not run."""
        return await self._call(DOCKER, "info", "--format={{.DockerRootDir}}") if self.answers(DOCKER) else ""

    def answers(self, engine: str) -> bool:
        runs = (
            engine == PODMAN
            or has_tasks(engine)
            or any(presence.exists(RUN / each) for each in ("docker.pid", "snap.docker"))
        )
        return runs and self._program(engine) is not None

    def _program(self, name: str) -> str | None:
        return shutil.which(name, path=f"{self._environment.get('PATH', os.defpath)}:/snap/bin")

    async def _ids(self, engine: str, named: Named, options: Sequence[str]) -> list[str]:
        try:
            return (await self._call(engine, "ps", "-q", "--no-trunc", *options, *_filters(named))).split()
        except EngineError:
            if named.pod and named.pod not in (await self._call(engine, "pod", "ps", "--format={{.Name}}")).split():
                return []
            raise

    async def _described(self, engine: str, ids: Sequence[str]) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = []
        for part in _parts(ids):
            try:
                found += json.loads(await self._call(engine, "container", "inspect", *part))
            except (EngineError, ValueError) as error:
                # A container may be gone by now, and a power cut can tear the layer of one that has ended.
                if part[1:]:
                    found += [one for each in part for one in await self._described(engine, [each])]
                elif await self._call(engine, "ps", "-q", f"--filter=id={part[0]}"):
                    raise EngineError(str(error)) from None
        return found

    async def _call(self, engine: str, *words: str) -> str:
        local = (f"--host=unix://{RUN}/docker.sock",) if engine == DOCKER else ()
        try:
            argv = (self._program(engine) or engine, *local, *words)
            ended = await run_process(argv, self._environment, max(1, round(self.left_s * 1000)))
        except OSError as error:
            raise EngineError(f"{engine} cannot be run: {error.strerror}") from None
        if ended.timed_out:
            raise EngineSilent(f"{engine} does not answer in time")
        if ended.code != 0:
            lines = ended.stderr.decode(errors="replace").strip().splitlines() or [""]
            # These verbs give the cause first, and end with a summary or a hint.
            said = lines[0 if engine == DOCKER and words[0] in ("start", "run") else -1]
            raise EngineError(f"{engine} {words[0]} has failed: {said}")
        return ended.stdout.decode(errors="replace").strip()


def _parts(ids: Sequence[str]) -> Iterator[Sequence[str]]:
    return (ids[first : first + AT_ONCE] for first in range(0, len(ids), AT_ONCE))


def _filters(named: Named) -> list[str]:
    wanted = {
        f"name=^/?{named.name.replace('.', '[.]')}$": named.name,
        f"pod={named.pod}": named.pod,
        f"label={COMPOSE}.project={named.project}": named.project,
        f"label=PODMAN_SYSTEMD_UNIT={named.unit}": named.unit,
    }
    return [f"--filter={text}" for text, value in wanted.items() if value]
