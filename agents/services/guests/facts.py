"""The values that `crm protect`, the daemon and a host exchange about a guest."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from agents.checks.problem import HostProblem, Unmet, WithObstacles

MACHINE: Final = "VirtualMachine"
CONTAINER: Final = "Container"
GUEST_NAME: Final = re.compile(r"(?!\d+\Z)[A-Za-z0-9_][A-Za-z0-9_.+-]{0,127}")
"""virsh would take a number for the id of another machine."""
MISSING: Final = "missing"
LOCAL: Final = "local"


@dataclass(frozen=True, slots=True)
class Order:
    """The parameters of a step. `parameters`: those of the agent. `peers`: the targets of migrations.

    `processor`: the XML of the processor that the running machine has.
    """

    agent: str
    parameters: Mapping[str, str]
    peers: Sequence[str] = ()
    processor: str = ""

    @property
    def name(self) -> str:
        return self.parameters["name"]


@dataclass(frozen=True, slots=True)
class Copy:
    """A guest as one host has it. `parameters`: those with which the agent makes the same; none if it is unknown.

    `problems` prevent its takeover. `image`: the id of a container's image. `private`: the places with data that
    a new container would lack.
    """

    running: bool = False
    parameters: Mapping[str, str] = frozendict()
    problems: Sequence[str] = ()
    starts_at_boot: bool = False
    processor: str = ""
    image: str = ""
    private: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Fitness(WithObstacles):
    """Whether a host can run a guest. `immobile`: what prevents only a live migration. `remarks` prevent nothing.

    `storage`: what is behind each path that the guest writes to: `MISSING`, `LOCAL`, or a text that is equal on hosts
    that share it. `readable`: whether each other path exists. `image` and `processor` must be equal on all hosts.
    `firmware`: like `storage`, for a machine's UEFI settings and TPM. A host that lacks them makes new ones.
    `addresses`: the host's own, for a trusted network.
    """

    immobile: Sequence[str] = ()
    remarks: Sequence[str] = ()
    storage: Mapping[str, str] = frozendict()
    readable: Mapping[str, bool] = frozendict()
    image: str = ""
    processor: str = ""
    obstacles: Sequence[HostProblem] = ()
    firmware: Mapping[str, str] = frozendict()
    addresses: Sequence[str] = ()

    @property
    def missing_paths(self) -> list[HostProblem]:
        paths = [path for path, text in self.storage.items() if text == MISSING]
        paths += (path for path, exists in self.readable.items() if not exists and path not in paths)
        return [HostProblem(Unmet.PATH_MISSING, f"{path} is missing", path=path) for path in paths]
