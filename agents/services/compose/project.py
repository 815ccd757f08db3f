"""Judges a project as `docker compose config` has resolved it: what follows the service, and what cannot.

Theory of operation. The files say what a start on another node will do. The containers say what runs now. Compose
compares the two (`agreement`). Only the containers know the volumes that their images ask for. This module has no I/O,
and its sentences have no values of variables.
"""

import ipaddress
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final

from agents.runner.containers.container_names import COMPOSE
from agents.runner.containers.duties import LASTING, Duty
from agents.services.compose import facts
from agents.services.compose.facts import Survey
from agents.storage.drbd.facts import mistakes
from agents.storage.mirror.scope import is_within

Json = Mapping[str, Any]
BUILT_IN_NETWORKS: Final = ("bridge", "host", "none")
SHARED_SPACES: Final = frozendict({"network_mode": "NetworkMode", "ipc": "IpcMode", "pid": "PidMode"})
"""The keys with which a service joins another one's container, each with its name in the engine."""
MAX_NAMED: Final = 8
"""A sentence names so many variables."""
STAND_IN: Final = "stand-in"
"""The hash of a container that only hands anonymous volumes on (`volumes`)."""
_ANONYMOUS: Final = re.compile("[0-9a-f]{64}")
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
    """`root`: Docker's folder. `look` returns the real path of a path, and its kind.

    `networks` and `volumes`: the engine's descriptions, by name. `follows` is true for a path that follows already.
    """

    folder: str
    root: str
    ip: str
    look: Callable[[str], tuple[str, Kind]]
    networks: Mapping[str, Json] = frozendict()
    volumes: Mapping[str, Json] = frozendict()
    follows: Callable[[str], bool] = lambda _: False

    def can_follow(self, path: str) -> bool:
        real, kind = self.look(path)
        return kind is Kind.FOLDER and not (any(mistakes([real])) or is_within(self.root, real))


@dataclass(frozen=True, slots=True)
class Judgement:
    """What Compose says. `differing`: the services whose containers the files would not create.

    `unset`: the variables that the files use, and that a start would lack. `variables`: those that it would have.
    """

    differing: Collection[str] = ()
    unset: Sequence[str] = ()
    variables: Collection[str] = ()


def read_label(container: Json, name: str) -> str:
    return str((container["Config"].get("Labels") or {}).get(f"{COMPOSE}.{name}", ""))


def is_one_off(container: Json) -> bool:
    return read_label(container, "oneoff").lower() == "true"


def read_slot(container: Json) -> tuple[str, str]:
    return read_label(container, "service"), read_label(container, "container-number")


def is_anonymous(mount: Json) -> bool:
    return bool(_ANONYMOUS.fullmatch(mount.get("Name") or ""))


def can_be_made(network: Json) -> bool:
    """Return whether a node can create a network by itself, from the engine's description."""
    is_own = network.get("Scope", "local") == "local" and not (network.get("ConfigFrom") or {}).get("Network")
    return is_own and network.get("Name") not in BUILT_IN_NETWORKS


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


def read_duties(config: Json, services: Sequence[str]) -> dict[str, Duty]:
    """Return what the monitor has to do for each service.

    Docker would leave a service without a policy down. If the clients need it, the cluster starts it again.
    """
    known = config["services"]
    serving = [name for name in services if known[name].get("ports")]
    needed = with_dependencies(config, serving, services)
    conditions = (pair for name in needed for pair in (known[name].get("depends_on") or {}).items())
    lasting = {*serving, *(name for name, each in conditions if each.get("condition") == "service_healthy")}

    def read(name: str) -> Duty:
        policy, attempts = read_policy(known[name])
        if policy == "no" and name in needed:
            policy = "always" if name in lasting else "on-failure"
        return Duty(policy, attempts, name in needed)

    return {name: read(name) for name in services}


def with_dependencies(config: Json, named: Iterable[str], among: Collection[str]) -> list[str]:
    """Return these services, and those of `among` without which Compose would not start them."""
    found = list(named)
    for name in found:
        needs = (config["services"][name].get("depends_on") or {}).items()
        found += [other for other, how in needs if how.get("required", True) and other in among and other not in found]
    return sorted(found)


def list_joined(service: Json) -> list[str]:
    """Return the services whose containers have to exist before one of this service can be created."""
    spaces = (service.get(key, "").partition(":") for key in SHARED_SPACES)
    donors = (each.partition(":")[0] for each in service.get("volumes_from") or ())
    return [*(name for kind, _, name in spaces if kind == "service"), *(each for each in donors if each != "container")]


def list_profiles(config: Json, services: Iterable[str]) -> list[str]:
    return sorted({each for name in services for each in config["services"][name].get("profiles") or ()})


def list_networks(config: Json, services: Iterable[str]) -> list[str]:
    keys = {key for name in services for key in config["services"][name].get("networks") or ()}
    return sorted(config["networks"][each]["name"] for each in keys)


def list_helpers(config: Json, services: Iterable[str]) -> list[str]:
    """Return the names of the images that hooks run, and that services mount."""
    found = set()
    for service in (config["services"][name] for name in services):
        found |= {each["source"] for each in service.get("volumes") or () if each["type"] == "image"}
        found |= {each.get("image") for each in service.get("pre_start") or ()} - {None, service.get("image")}
    return sorted(found)


def _starts_at_boot(service: Json) -> bool:
    return read_policy(service)[0] in LASTING


def survey(
    config: Json,
    services: Sequence[str],
    containers: Sequence[Json],
    files: Sequence[str],
    site: Site,
    judgement: Judgement | None = None,
) -> Survey:
    """`files`: those from which Compose reads the project."""
    found = _Findings(config, site, judgement or Judgement())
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
    found.add_unused_volumes()
    return found.conclude()


def _is_named(mount: Json) -> bool:
    return mount["type"] == "volume" and bool(mount.get("source"))


def _is_plain(volume: Json) -> bool:
    return volume.get("driver", "local") == "local" and not volume.get("driver_opts")


def _unescape(text: object) -> str:
    """Return a value of Compose's output, which doubles each dollar sign."""
    return str(text).replace("$$", "$")


class _Findings:
    def __init__(self, config: Json, site: Site, judgement: Judgement) -> None:
        self._config, self._site, self._judgement = config, site, judgement
        self._folders: set[str] = set()
        self._staying: list[tuple[str, str, str]] = []
        """The paths that do not move by themselves, each with its real path and a sentence."""
        self._volumes: set[str] = set()
        self._networks: set[str] = set()
        self._joined: set[str] = set()
        self._limits: list[str] = []
        self.problems: list[str] = []

    def conclude(self) -> Survey:
        tops = [each for each in self._folders if not any(is_within(each, other) for other in self._folders - {each})]

        def follows(path: str) -> bool:
            return any(is_within(path, each) for each in tops) or self._site.follows(path)

        limits = [text for _, real, text in self._staying if text and not follows(real)]
        paths = [each for path, real, _ in self._staying for each in (path, real) if not follows(each)]
        problems, limits = (list(dict.fromkeys(each)) for each in (self.problems, [*self._limits, *limits]))
        names = map(sorted, (set(paths), self._volumes, self._networks, self._joined))
        return Survey(sorted(tops), problems, limits, *names)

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
        elif not self._site.can_follow(real):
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
            elif mount["type"] not in ("volume", "tmpfs", "image"):
                self.problems.append(f"{name} has a mount of the type {mount['type']}; expected a volume or a folder")
        self._add_secrets(name, service)
        for image in (each for each in list_helpers(self._config, [name]) if "@" in each):
            self.problems.append(f"{name} needs the image {image}, but a copy has no digest; name it by a tag")
        self._limits += _name_devices(name, service)
        for key in service.get("networks") or ():
            self._add_network(name, self._config["networks"][key])
        for port in service.get("ports") or ():
            self._add_port(name, port)

    def add_container(self, name: str, container: Json) -> None:
        for mount in filter(is_anonymous, container.get("Mounts") or ()):
            self._add_volume(name, {"name": mount["Name"], "external": True})
        passed = _list_passed(self._config["services"][name], container)
        if name in self._judgement.differing or passed:
            unset = ", ".join(list(dict.fromkeys((*passed, *self._judgement.unset)))[:MAX_NAMED])
            advice = f"If your shell has set {unset}, put that into .env. " if unset else ""
            self.problems.append(f"{name} differs from its files. {advice}To apply the files:  docker compose up -d")

    def add_unused_volumes(self) -> None:
        """Add the project's volumes that no started service mounts. A job or a removed service has written them."""
        for name, each in self._site.volumes.items():
            is_own = (each.get("Labels") or {}).get(f"{COMPOSE}.project") == self._config.get("name", "")
            if is_own and each["Driver"] == "local" and not each.get("Options"):
                self._folders.add(locate_volume(self._site.root, name))

    def _add_secrets(self, user: str, service: Json) -> None:
        for kind in ("secrets", "configs"):
            for each in (self._config[kind][one["source"]] for one in service.get(kind) or ()):
                if each.get("file"):
                    self.add_path(user, each["file"], is_written=False)
                elif (variable := each.get("environment")) and variable not in self._judgement.variables:
                    self.problems.append(f"{user} gets {variable} from your shell; put that variable into .env")

    def _add_volume(self, user: str, volume: Json) -> None:
        """`external` says only who deletes a volume. The engine knows how such a one was made."""
        name = volume["name"]
        if volume.get("external"):
            made = self._site.volumes.get(name, {})
            volume = {"driver": made.get("Driver", "local"), "driver_opts": made.get("Options")}
            self._volumes |= {name} if volume["driver"] != "local" else set()
        options = volume.get("driver_opts") or {}
        if _is_plain(volume):
            folder = locate_volume(self._site.root, name)
            if not is_within(self._site.look(folder)[0], str(facts.HOME)):  # Otherwise it follows with the record.
                self._folders.add(folder)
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
        made = self._site.networks.get(name := network["name"], {})
        self._joined.add(name)
        if (driver := network.get("driver") or made.get("Driver")) in ("macvlan", "ipvlan"):
            self._limits.append(
                f"{user} is in the {driver} network {name}. Each node needs its interface, and the cluster "
                "neither announces nor checks the container's address"
            )
        if network.get("external") and not can_be_made(made):
            self._networks.add(name)


def _list_passed(service: Json, container: Json) -> list[str]:
    """Return the variables that the files take from the shell, and that a container has got from there."""
    present = {each.partition("=")[0] for each in container["Config"].get("Env") or () if "=" in each}
    return [key for key, value in (service.get("environment") or {}).items() if value is None and key in present]


def _name_devices(name: str, service: Json) -> Iterator[str]:
    for each in service.get("devices") or ():
        path = each.partition(":")[0] if isinstance(each, str) else each["source"]
        yield f"{name} has the device {path}, which does not follow. It starts only on a node that has one"
    reserved = ((service.get("deploy") or {}).get("resources") or {}).get("reservations") or {}
    if service.get("gpus") or reserved.get("devices"):
        yield f"{name} reserves a device such as a GPU, which does not follow. It starts only on a node that has one"
    if service.get("privileged"):
        yield f"{name} is privileged, so it may use devices of its node, which do not follow"
