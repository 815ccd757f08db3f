"""Judges a project as `docker compose config` has resolved it: what follows the service, and what cannot.

Theory of operation. The files say what a start on another node will do. The containers say what runs now. If the two
differ in a mount, a variable or a port, a failover would start something else, so that is a problem. Only the
containers know the volumes that their images ask for. This module has no I/O, and its sentences have no values of
variables.
"""

import ipaddress
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from agents.runner.containers.container_names import COMPOSE
from agents.services.compose.facts import Survey
from agents.storage.drbd.facts import mistakes
from agents.storage.mirror.scope import is_within

Json = Mapping[str, Any]
_OF_EACH_NODE: Final = ("/etc/localtime", "/etc/timezone")
_SOCKETS: Final = ("docker.sock", "podman.sock", "containerd.sock")
_FOLDER_OF_SOCKETS: Final = "/run"


class Kind(Enum):
    FOLDER = auto()
    FILE = auto()
    SHARED = auto()
    """It is on a file system of the network."""


@dataclass(frozen=True, slots=True)
class Site:
    """`root`: Docker's folder. `look` returns the real path of a path, and its kind. `drivers`: those of networks."""

    folder: str
    root: str
    ip: str
    look: Callable[[str], tuple[str, Kind]]
    drivers: Mapping[str, str] = frozendict()


def read_label(container: Json, name: str) -> str:
    return str((container["Config"].get("Labels") or {}).get(f"{COMPOSE}.{name}", ""))


def is_one_off(container: Json) -> bool:
    return read_label(container, "oneoff").lower() == "true"


def locate_volume(root: str, name: str) -> str:
    return f"{root}/volumes/{name}/_data"


def list_own_volumes(config: Json, services: Iterable[str]) -> dict[str, str]:
    """Return the name of each volume of these services that Docker keeps in its own folder, by its key in the files."""
    mounts = (each for name in services for each in config["services"][name].get("volumes") or ())
    used = {each["source"]: config["volumes"][each["source"]] for each in mounts if _is_named(each)}
    return {key: each["name"] for key, each in used.items() if not each.get("external") and _is_plain(each)}


def choose_services(config: Json, containers: Sequence[Json]) -> list[str]:
    """Return the services that the cluster starts: those that run, and the jobs that `up` has run with them."""
    own = [each for each in containers if not is_one_off(each)]
    running = {read_label(each, "service") for each in own if each["State"]["Running"]}
    needed = {other for name in running for other in config["services"].get(name, {}).get("depends_on") or ()}
    present = {read_label(each, "service") for each in own} & config["services"].keys()
    return sorted(each for each in present if each in running | needed or not config["services"][each].get("profiles"))


def choose_started(config: Json, noted: Iterable[str], chosen: Iterable[str]) -> list[str]:
    """Return those of the services that have run which a start brings up. `chosen`: those of the takeover.

    A person may have run a job of a profile since, such as a restore. To repeat it would destroy data. So a later
    service of a profile counts only if Docker would start it at a boot, or if another service needs it.
    """
    known = {name: config["services"][name] for name in noted if name in config["services"]}
    lasting = (name for name, each in known.items() if not each.get("profiles") or _starts_at_boot(each))
    found = list({*lasting, *known.keys() & chosen})
    for name in found:
        found += [each for each in known[name].get("depends_on") or () if each in known and each not in found]
    return sorted(found)


def list_removed(config: Json, later: Iterable[str], containers: Sequence[Json]) -> list[str]:
    """Return those of the later services that have a profile, have lost their container, and that no other one needs.

    Compose creates all containers before it starts one. So one that is missing beside a running one was removed.
    """
    own, services = [each for each in containers if not is_one_off(each)], config["services"]
    if not any(each["State"]["Running"] for each in own):
        return []
    kept = {read_label(each, "service") for each in own}
    kept |= {other for name in kept for other in services.get(name, {}).get("depends_on") or ()}
    return sorted(each for each in later if each not in kept and services.get(each, {}).get("profiles"))


def read_policy(service: Json) -> tuple[str, int]:
    """Return the restart policy of a service in Docker's words, and its most attempts."""
    kind, _, count = service.get("restart", "no").partition(":")
    if deployed := (service.get("deploy") or {}).get("restart_policy"):
        condition = deployed.get("condition", "any")
        kind, count = {"any": "always", "none": "no"}.get(condition, condition), deployed.get("max_attempts")
    return kind, int(count or 0) if kind == "on-failure" else 0


def _starts_at_boot(service: Json) -> bool:
    return read_policy(service)[0] in ("always", "unless-stopped")


def survey(
    config: Json, services: Sequence[str], containers: Sequence[Json], files: Sequence[str], site: Site
) -> Survey:
    """`files`: those from which Compose reads the project."""
    found = _Findings(config, site)
    found.add_path("the project", site.folder, is_written=True)
    for path in files:
        found.add_path("the project", path, is_written=False)
    for name in services:
        found.add_service(name, config["services"][name])
    for each in (each for each in containers if not is_one_off(each)):
        if (name := read_label(each, "service")) in services:
            found.add_container(name, each)
        elif each["State"]["Running"]:
            found.problems.append(f"{name} runs, but is not in the files; see:  docker compose up -d --remove-orphans")
    return found.conclude()


def _is_named(mount: Json) -> bool:
    return mount["type"] == "volume" and bool(mount.get("source"))


def _is_plain(volume: Json) -> bool:
    return volume.get("driver", "local") == "local" and not volume.get("driver_opts")


def _unescape(text: object) -> str:
    """Return a value of Compose's output, which doubles each dollar sign."""
    return str(text).replace("$$", "$")


class _Findings:
    def __init__(self, config: Json, site: Site) -> None:
        self._config, self._site = config, site
        self._folders: set[str] = set()
        self._staying: list[tuple[str, str, str]] = []
        """The paths that do not move by themselves, each with its real path and a sentence."""
        self._volumes: set[str] = set()
        self._networks: set[str] = set()
        self._limits: list[str] = []
        self.problems: list[str] = []

    def conclude(self) -> Survey:
        tops = [each for each in self._folders if not any(is_within(each, other) for other in self._folders - {each})]

        def follows(path: str) -> bool:
            return any(is_within(path, each) for each in tops)

        limits = [text for _, real, text in self._staying if text and not follows(real)]
        paths = [each for path, real, _ in self._staying for each in (path, real) if not follows(each)]
        problems, limits = (list(dict.fromkeys(each)) for each in (self.problems, [*self._limits, *limits]))
        return Survey(sorted(tops), problems, limits, sorted(set(paths)), sorted(self._volumes), sorted(self._networks))

    def add_path(self, user: str, path: str, *, is_written: bool) -> None:
        if path in _OF_EACH_NODE:
            return
        real, kind = self._site.look(path)
        text = ""
        if real.rpartition("/")[2] in _SOCKETS or real == _FOLDER_OF_SOCKETS:
            text = f"{user} has the engine's socket {path}. Containers that it makes there do not follow"
        elif kind is Kind.SHARED:
            text = f"{user} uses {path} on a file system of the network, which each node has to mount"
        elif not is_written:
            text = f"{user} reads {path}, which is not copied. Keep it equal on the nodes"
        elif kind is Kind.FILE:
            text = f"{user} may write {path}, which is no folder and does not follow"
        elif any(mistakes([real])) or is_within(self._site.root, real):
            text = f"{user} may write {path}, which belongs to the node and does not follow"
        else:
            self._folders.add(real)
        self._staying.append((path, real, text))

    def add_service(self, name: str, service: Json) -> None:
        for mount in service.get("volumes") or ():
            if mount["type"] == "bind":
                source = os.path.normpath(_unescape(mount["source"]))
                self.add_path(name, source, is_written=not mount.get("read_only"))
            elif _is_named(mount):
                self._add_volume(name, self._config["volumes"][mount["source"]])
        for path in self._list_files(service):
            self.add_path(name, path, is_written=False)
        self._limits += _name_devices(name, service)
        for key in service.get("networks") or ():
            self._add_network(name, self._config["networks"][key])
        for port in service.get("ports") or ():
            self._add_port(name, port)

    def add_container(self, name: str, container: Json) -> None:
        service = self._config["services"][name]
        wanted = {os.path.normpath(each["target"]): each for each in service.get("volumes") or ()}
        differing = []
        for mount in container.get("Mounts") or ():
            place, given = mount["Destination"], wanted.get(mount["Destination"], {})
            if given.get("source"):
                is_bind = given["type"] == "bind"
                source = given["source"] if is_bind else self._config["volumes"][given["source"]]["name"]
                if os.path.normpath(_unescape(source)) != os.path.normpath(mount.get("Name") or mount["Source"]):
                    differing.append(f"the mount {place}")
            elif mount["Type"] == "bind" and not self._may_inherit(service):
                differing.append(f"the mount {place}")
            elif mount["Type"] == "volume" and not service.get("volumes_from"):
                self._limits.append(
                    f"{name} has an anonymous volume at {place}, which is empty after each move. "
                    "If it has data, give it a name first"
                )
        differing += _compare_settings(service, container)
        if differing:
            self.problems.append(
                f"{name} differs from its files in {', '.join(differing)}; put the variables of your shell into .env, "
                "and apply the files:  docker compose up -d"
            )

    def _may_inherit(self, service: Json) -> bool:
        """Return whether a service gets mounts that its `volumes` do not list."""
        return bool(service.get("volumes_from") or any(self._list_files(service)))

    def _list_files(self, service: Json) -> Iterator[str]:
        for kind in ("secrets", "configs"):
            named = (self._config[kind][each["source"]] for each in service.get(kind) or ())
            yield from (each["file"] for each in named if each.get("file"))

    def _add_volume(self, user: str, volume: Json) -> None:
        name, options = volume["name"], volume.get("driver_opts") or {}
        if volume.get("external"):
            self._volumes.add(name)
            self._limits.append(f"{user} has the external volume {name}. Each node has its own, and no data are copied")
        elif _is_plain(volume):
            self._folders.add(locate_volume(self._site.root, name))
        elif {"bind", "rbind"} & set(options.get("o", "").split(",")):
            self.add_path(user, os.path.normpath(options.get("device", "/")), is_written=True)
        elif options.get("type") != "tmpfs":
            kind = options.get("type") or volume.get("driver", "local")
            self._limits.append(f"{user} has the volume {name} of the kind {kind}, which each node has to reach")

    def _add_port(self, user: str, port: Json) -> None:
        host = ipaddress.ip_address(port.get("host_ip") or "0.0.0.0")
        head = f"{user} publishes the port {port.get('published') or port['target']} only at {host}"
        if host.is_loopback:
            self._limits.append(f"{head}. A proxy in front of it has to run on each node, or follow the service")
        elif not host.is_unspecified and str(host) != self._site.ip:
            self.problems.append(f"{head}, which does not follow; expected no address there, or that of --ip")
        if not port.get("published"):
            self._limits.append(f"{user} lets Docker choose the port for {port['target']}, so it changes with a move")

    def _add_network(self, user: str, network: Json) -> None:
        name = network["name"]
        if (driver := network.get("driver") or self._site.drivers.get(name)) in ("macvlan", "ipvlan"):
            self._limits.append(
                f"{user} is in the {driver} network {name}. Each node needs its interface, and the cluster "
                "neither announces nor checks the container's address"
            )
        if network.get("external"):
            self._networks.add(name)
            self._limits.append(f"{user} is in the external network {name}, whose other containers do not follow")


def _compare_settings(service: Json, container: Json) -> Iterator[str]:
    """Yield the variables and ports in which a container differs from its files."""
    present = dict(each.partition("=")[::2] for each in container["Config"].get("Env") or ())
    for key, value in (service.get("environment") or {}).items():
        if value is not None and present.get(key) not in (value, _unescape(value)):
            yield f"the variable {key}"
    publishes = service.get("network_mode", "default") in ("bridge", "default")
    if publishes and _list_published(service) - _list_bound(container):
        yield "its ports"


def _list_published(service: Json) -> set[str]:
    return {str(each["published"]) for each in service.get("ports") or () if each.get("published")}


def _list_bound(container: Json) -> set[str]:
    bindings = (container.get("HostConfig") or {}).get("PortBindings") or {}
    return {each.get("HostPort", "") for listed in bindings.values() for each in listed or ()}


def _name_devices(name: str, service: Json) -> Iterator[str]:
    for each in service.get("devices") or ():
        path = each.partition(":")[0] if isinstance(each, str) else each["source"]
        yield f"{name} has the device {path}, which does not follow. It starts only on a node that has one"
    reserved = ((service.get("deploy") or {}).get("resources") or {}).get("reservations") or {}
    if service.get("gpus") or reserved.get("devices"):
        yield f"{name} reserves a device such as a GPU, which does not follow. It starts only on a node that has one"
    if service.get("privileged"):
        yield f"{name} is privileged, so it may use devices of its node, which do not follow"
