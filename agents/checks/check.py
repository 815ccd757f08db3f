"""The values that the daemon exchanges with an inspection, with other members and with its clients."""

import os
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import Any, Final

from agents.checks.problem import HostProblem, Unmet
from agents.common.foreign_text import written_path

_CONFIGURATION: Final = ("/etc/", "/run/systemd/", "/run/libvirt/qemu/", "/var/lib/dpkg/status", "/var/lib/rpm/")
_PLACES: Final = ("written", "chosen", "follows", "dispensable", "generated", "read")
_BY_PATH: Final = ("files", "settings", "contents", "unordered")
MADE_AT_START: Final = ("/run", "/tmp", "/dev/shm")
SCRIPTS: Final = (".py", ".sh", ".js", ".mjs", ".jar", ".rb", ".pl", ".php", ".dll")
"""The endings of files that an interpreter runs."""
SETTINGS: Final = (".conf", ".cfg", ".cnf", ".ini", ".toml", ".yml", ".yaml", ".env", ".properties")


class Topic(StrEnum):
    """The kind of a check."""

    UNIT = "unit"
    ADDRESS = "address"
    FOLDERS = "folders"
    MACHINE = "machine"
    DOMAIN = "domain"
    """A machine with the agent VirtualDomain."""
    CONTAINER = "container"
    DATABASE = "database"
    NAME = "name"
    ROOM = "room"
    CLIENT = "client"
    HOLDER = "holder"
    PROVIDER = "provider"
    """The provider's assignment of an address."""
    NODE = "node"
    """The cluster's own files and daemons."""
    FENCING = "fencing"


OF_WRITERS: Final = (Topic.UNIT, Topic.CONTAINER)
"""The checks whose `Result.written` holds a service back."""


@dataclass(frozen=True, slots=True)
class Check:
    """The conditions of one kind for one primitive. `subject` is empty for those of the cluster itself."""

    kind: str
    subject: str = ""
    given: Mapping[str, Any] = frozendict()

    @property
    def key(self) -> tuple[str, str]:
        return self.kind, self.subject


@dataclass(frozen=True, slots=True)
class Result:
    """What a check has found on one node."""

    obstacles: Sequence[HostProblem] = ()
    shared: Mapping[str, str] = frozendict()
    """Values that must be equal on all nodes of the resource."""
    files: Mapping[str, str] = frozendict()
    """Digests of files that should be equal. "": the file is missing."""
    listens: Sequence[tuple[str, int]] = ()
    """Address and port of the resource's TCP sockets. The address "" stands for all."""
    folders: Sequence[str] = ()
    """Places of its data that the configuration does not name."""
    stamps: Mapping[str, str] = frozendict()
    """The `stamp` of each path on which the result depends. The check is repeated when one changes."""
    answered: Sequence[str] = ()
    """The URLs at which a client is served."""
    silence: Mapping[str, Any] = frozendict()
    """The last time in which a client got no answer (`crm.health.checks.silences`)."""
    settings: Mapping[str, str] = frozendict()
    """The marks of `agents.checks.settings`, by path."""
    settings_since_s: int | None = None
    """The time of this node's first look at them. 0: it could not note that. None: it does not compare settings."""
    generated: Sequence[str] = ()
    """The settings that a package has generated on this node (`agents.checks.generated_files`)."""
    unordered: Mapping[str, str] = frozendict()
    """For each setting whose order means nothing, a digest of its sorted lines (`agents.checks.assignments`)."""
    written: Sequence[str] = ()
    """The places of state that does not follow. One that is in `contents` counts only if the nodes differ there.

    A place inside a container has the form CONTAINER:PATH.
    """
    contents: Mapping[str, str] = frozendict()
    """For each place that may only have code: the digests of its present and its recent files, with blanks between."""
    forwarded: Sequence[int] = ()
    """The ports of `listens` that an engine forwards to a container. They pass no input rule of a firewall."""
    own: str = ""
    """The node's own address in the network of the service's address."""
    open_on: Mapping[str, Sequence[int]] = frozendict()
    """The ports of the service that no firewall closes, by the node at which this one has tried them."""
    chosen: Sequence[str] = ()
    """The places of `written` that the application has chosen itself. On another node, they may belong to others."""
    has_drbd: bool = False
    """Whether the node has the programs for a volume."""
    follows: Sequence[str] = ()
    """The mirrored and mounted places in which the unit was seen to write."""
    dispensable: Sequence[str] = ()
    """The logs, caches and temporary files that it was seen to write."""
    observed_s: int | None = None
    """For how long it has run here with all its writes observed. None: the node cannot observe them all."""
    writers: Sequence[str] = ()
    """The units, containers and processes that work for it. Only the node's own observer gets them."""
    udp: Sequence[tuple[str, int]] | None = None
    """Like `listens`, for the UDP sockets of a running unit. None: there is no such unit here."""
    containers: Mapping[str, str] = frozendict()
    """The state of each container of a Compose project, in words."""
    project_folder: str = ""
    """The folder of a project that `crm protect --compose` has taken over."""
    runs_s: Sequence[int] = ()
    """The last and the next run of a timer, in seconds since 1970. 0: there is none."""
    versions: Mapping[str, str] = frozendict()
    """Those of the packages that have the application itself."""
    read: Sequence[str] = ()
    """The files in /etc that the unit was seen to read. The other nodes compare them, too."""
    has_tried_start: bool = False
    """It has started the server on trial. That can depend on any file, so the check is never skipped."""

    @classmethod
    def of(cls, sent: Mapping[str, Any]) -> Result:
        known = {each.name: sent[each.name] for each in fields(cls) if each.name in sent}
        known["obstacles"] = tuple(map(HostProblem.of, sent.get("obstacles", ())))
        known["listens"] = tuple((host, port) for host, port in sent.get("listens", ()))
        return cls(**known).with_paths(written_path)

    def with_paths(self, form: Callable[[str], str]) -> Result:
        """Return the result with another form of the paths that the nodes compare and show."""
        places: dict[str, Any] = {name: tuple(map(form, getattr(self, name))) for name in _PLACES}
        places |= {name: {form(path): value for path, value in getattr(self, name).items()} for name in _BY_PATH}
        return replace(self, **places)


def lacks_network(result: Result) -> bool:
    """Return whether a node is cut off from an address. Its questions then say nothing about the service."""
    return any(each.code is Unmet.NO_NETWORK for each in result.obstacles)


def is_in(path: str, places: Iterable[str]) -> bool:
    """Return whether a path is in one of some places, by its name or through a link."""
    tops = tuple(f"{each.rstrip('/')}/" for each in places)
    return bool(tops) and (f"{path}/".startswith(tops) or f"{os.path.realpath(path)}/".startswith(tops))


def stamp(path: str) -> str:
    """Return a text that changes with the existence and rights of a path, and with the content of a setting or program.

    The content of other paths does not count, because data change all the time.
    """
    try:
        found = os.lstat(path)
        if is_link := stat.S_ISLNK(found.st_mode):
            found = os.stat(path)
    except OSError, ValueError:
        return ""
    is_setting = path.startswith(_CONFIGURATION) or path.endswith((*SETTINGS, "/resolved.json", *SCRIPTS))
    is_setting |= stat.S_ISREG(found.st_mode) and bool(found.st_mode & stat.S_IXUSR)
    return f"{found.st_dev} {found.st_mode} {found.st_uid} {is_link} {found.st_ctime_ns * is_setting}"


def stamps(*paths: object) -> dict[str, str]:
    return {str(each): stamp(str(each)) for each in paths if str(each).startswith("/")}
