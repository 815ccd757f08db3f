"""What a user asks of `crm protect --compose`."""

import os
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Final

from agents.common.foreign_text import command_line
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.wizards.recipes import WizardError

UNKNOWN_UNIT: Final = "compose"
"""Stands for the project's unit until a node has told the project's name."""


@dataclass(frozen=True, slots=True)
class ComposeRequest:
    """`service` has address, checks, name, nodes and needs. `data` has further folders, and the room."""

    folder: str
    service: ProtectRequest
    data: DataRequest

    def __post_init__(self) -> None:
        if not (self.folder.startswith("/") and self.folder.isprintable()):
            problem = f"--compose is {self.folder!r}; expected the whole path of a folder, such as /srv/shop"
            raise WizardError("nothing was changed", [problem])
        object.__setattr__(self, "folder", os.path.normpath(self.folder))

    @property
    def line(self) -> str:
        head = command_line(("crm", "protect", "--compose", self.folder))
        rest = replace(self.service, units=()).line.removeprefix("crm protect")
        return f"{head}{rest} {command_line(self.data.words)}".rstrip()

    @property
    def asks_for_volume(self) -> bool:
        return bool(self.data.folders or self.data.size or self.data.devices or self.data.trusted)

    def with_folders(self, found: list[str], home: str) -> DataRequest:
        """Return the wish for the volume. A further folder of the user may contain some that were found."""
        named = list(dict.fromkeys((*found, *self.data.folders)))
        outer = [each for each in named if set(named).isdisjoint(map(str, PurePosixPath(each).parents))]
        return DataRequest.of(tuple(outer), self.data.size, self.data.devices, home, self.data.trusted)
