"""The values that `crm.workflows.protect.compose` and the nodes exchange, and the names of a project's parts."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from agents.common.foreign_text import command_line
from agents.common.formats.step_values import known
from agents.runner.containers import duties
from agents.storage.drbd.facts import COMPOSE_HOME, COMPOSE_UNIT
from agents.storage.mirror.scope import is_within

NAME: Final = re.compile(r"[a-z0-9][a-z0-9_-]{0,47}")
"""The names that Compose gives a project, as far as they fit into the name of a volume."""
HOME = Path(COMPOSE_HOME)
RUN = duties.FOLDER
PORTS: Final = range(5479, 5469, -1)
"""firewalld's service `vigil` opens these. Mirrored folders take them from the other end."""
START_S: Final = 600
LEAST_STOP_S: Final = 90
LOG_MARK: Final = " | "
"""It stands between the name of a container and a line of its log."""
_NEWER: Final = ("keeper", "followed", "more")
"""A node of 0.6.0 refuses an order with one of these fields."""
_UNIT: Final = re.compile(rf"{COMPOSE_UNIT}({NAME.pattern})\.service")


def name_unit(project: str) -> str:
    return f"{COMPOSE_UNIT}{project}.service"


def name_keeper(keeper: str) -> str:
    """`keeper`: the name of the first project of its service."""
    return f"vigil-images-{keeper}.service"


def locate_record(project: str) -> str:
    """Return the folder of a project's record, which follows with its data."""
    return f"{COMPOSE_HOME}/{project}"


def find_project(unit: str) -> str:
    """Return the project of a unit that `crm protect --compose` has written, or ""."""
    return found[1] if (found := _UNIT.fullmatch(unit)) else ""


def format_joining(folder: str, service: str = "", node: str = "") -> str:
    """Return the line that adds a project to its neighbours. `node`: where it runs, if their `service` is elsewhere."""
    move = (("crm", "--wait", "resource", "move", service, node), ("crm", "resource", "clear", service))
    return " && ".join(map(command_line, (*(move if node else ()), ("crm", "protect", "--compose", folder))))


@dataclass(frozen=True, slots=True)
class Order:
    """The parameters of a step. `paths`, `volumes` and `networks`: what the node is asked to look for.

    `followed`: the folders of the service's other projects. `more`: the orders of further projects for the same step.
    """

    name: str = ""
    folder: str = ""
    ip: str = ""
    home: str = ""
    nodes: Sequence[str] = ()
    port: int = 0
    stop_s: int = LEAST_STOP_S
    paths: Sequence[str] = ()
    volumes: Sequence[str] = ()
    networks: Sequence[str] = ()
    is_mirrored: bool = False
    keeper: str = ""
    followed: Sequence[str] = ()
    more: Sequence[Order] = ()

    def __post_init__(self) -> None:
        if not (NAME.fullmatch(self.name) if self.name else self.folder):
            raise ValueError(f"the project is called {self.name!r}; expected up to 48 small letters, digits, _ and -")
        if self.keeper and not NAME.fullmatch(self.keeper):
            raise ValueError(f"the keeper is called {self.keeper!r}; expected the name of a project")
        if self.folder and not (self.folder.startswith("/") and self.folder.isprintable()):
            raise ValueError(f"the folder is {self.folder!r}; expected a whole path, such as /srv/shop")
        if not all(type(each) is int and 0 <= each < 1 << 16 for each in (self.port, self.stop_s)):
            raise ValueError("expected numbers for the port and the time")
        if any(each.more or not each.name for each in self.more):
            raise ValueError("expected a name in each further order, and no further ones in it")

    @classmethod
    def of_all(cls, orders: Sequence[Order]) -> Order:
        return replace(orders[0], more=tuple(orders[1:]))

    @property
    def parts(self) -> list[Order]:
        return [replace(self, more=()), *self.more]

    def text(self) -> str:
        return json.dumps({name: value for name, value in asdict(self).items() if value or name not in _NEWER})

    @classmethod
    def of(cls, text: str) -> Order:
        """Raise ValueError unless the text is a valid order."""
        try:
            given = json.loads(text)
            return cls(**{**given, "more": tuple(cls(**each) for each in given.get("more", ()))})
        except (TypeError, AttributeError) as error:
            raise ValueError(f"expected an order for a project: {error}") from None


@dataclass(frozen=True, slots=True)
class Survey:
    """What follows a project, and what does not. The sentences begin in lower case.

    `problems` prevent the set-up. A person has to accept `limits`. Each node needs `paths`, `volumes` and `networks`.
    `joined`: all networks of the project.
    """

    folders: Sequence[str] = ()
    problems: Sequence[str] = ()
    limits: Sequence[str] = ()
    paths: Sequence[str] = ()
    volumes: Sequence[str] = ()
    networks: Sequence[str] = ()
    joined: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Neighbour:
    """A project of a node. It shares a network or a folder with the projects `tied`, and with `strangers`.

    `rank` orders the starts: 1 if it publishes a port, as a proxy does, and 2 if it runs in the network of another one.
    `paths`: its folder, and all that it mounts. `written`: those of them that would follow it.
    """

    name: str
    folder: str
    tied: Sequence[str] = ()
    strangers: Sequence[str] = ()
    rank: int = 0
    networks: Sequence[str] = ()
    paths: Sequence[str] = ()
    written: Sequence[str] = ()

    def needs(self, other: Neighbour) -> bool:
        """Return whether it uses a network or a folder of the other one, which may be on another node."""
        has_folder = any(is_within(path, each) for path in self.paths for each in other.written)
        return has_folder or not {*self.networks}.isdisjoint(other.networks)


@dataclass(frozen=True, slots=True)
class Host:
    """The result of an inspection. `name`: the project of the folder; "" if this node knows none."""

    problem: str = ""
    engine: Mapping[str, str] = frozendict()
    """The properties of Docker that have to be equal on both nodes."""
    name: str = ""
    running: bool = False
    has_record: bool = False
    port: int = 0
    """That of its keeper, if it has one."""
    keeper: str = ""
    projects: Sequence[Neighbour] = ()
    """All that run on this node, or whose data it has."""
    folder: str = ""
    """The real path of the order's folder."""
    is_older: bool = False
    """It runs 0.6.0."""
    free_ports: Sequence[int] = ()
    lacks: Sequence[str] = ()
    survey: Survey = field(default_factory=Survey)
    containers: Mapping[str, str] = frozendict()
    """The state of each container, in words."""
    working: Sequence[str] = ()
    """The containers of recorded services that run steadily and are not unhealthy, or have ended with success."""
    restarting: Sequence[str] = ()
    private: Sequence[str] = ()
    """The places with data that cannot follow, because they are in a container's layer."""
    listens: Sequence[tuple[str, int]] = ()
    stop_s: int = LEAST_STOP_S
    files: Sequence[str] = ()
    users: Mapping[str, int] = frozendict()
    groups: Mapping[str, int] = frozendict()

    @classmethod
    def of(cls, sent: Mapping[str, Any]) -> Host:
        projects = [known(Neighbour, each) for each in sent.get("projects", ())]
        parts = {"survey": known(Survey, sent.get("survey", {})), "projects": projects}
        made: Host = known(cls, {**sent, **parts, "is_older": "projects" not in sent})
        return made
