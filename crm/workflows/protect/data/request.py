"""What a user asks of `crm protect --data`."""

import re
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Final, Self
lazy from pathlib import PurePosixPath

from crm.workflows.protect.folders.request import SourceNode
from crm.workflows.protect.options import Kind, Option, Request
from crm.workflows.protect.request import TrustedNetwork, read_trusted_network
lazy from agents.common.net.trusted import NONE
lazy from agents.storage.drbd import facts
lazy from crm.workflows.wizards.recipes import WizardError

_SIZE: Final = r"(?i)([1-9][0-9]{0,6}) ?([MGT])(?:i?B)?"
_option = partial(Option, kinds=~Kind.MACHINES)


@dataclass(frozen=True, slots=True)
class DataRequest(Request):
    """`devices`: each is DEVICE for both nodes, or NODE=DEVICE."""

    folders: Annotated[tuple[str, ...], _option(
        "--data FOLDER", "Move it onto DRBD: no flushed write is lost. Repeatable.", "Data",
        hint="such as /var/lib/shop",
        note="Folders that move onto DRBD, so that no flushed write is lost. The application stops for a moment",
        usual=True,
    )] = ()  # fmt: skip
    size: Annotated[str, _option(
        "--data-size SIZE", "The size of that volume, such as 20G.", "Size for the data",
        hint="default: three times as much, and at least 1G",
    )] = ""  # fmt: skip
    devices: Annotated[tuple[str, ...], _option(
        "--data-device [NODE=]DEVICE", "An empty device for it. Repeatable.", "Devices for the data",
        hint="such as /dev/sdb or alpha=/dev/sdb",
    )] = ()  # fmt: skip
    source: SourceNode = ""
    trusted: TrustedNetwork = ""

    def checked(self, *, finds_folders: bool = False) -> Self:
        """`finds_folders`: the plan will add folders of its own."""
        paths = tuple(dict.fromkeys(str(PurePosixPath(each)) for each in self.folders))
        size, devices = self.size, tuple(self.devices)
        problems = list(facts.mistakes(paths))
        if size and not re.fullmatch(_SIZE, size):
            problems.append(f"--data-size is {size!r}; expected a size such as 500M or 20G")
        for each in devices:
            if not facts.DEVICE.fullmatch(_split(each)[1]):
                problems.append(f"--data-device is {each!r}; expected one such as /dev/sdb or alpha=/dev/sdb")
        if len({_split(each)[0] for each in devices}) < len(devices):
            problems.append("--data-device names two devices for a node; expected NODE=DEVICE for each")
        if (size or devices) and not (paths or finds_folders):
            problems.append("--data-size and --data-device need --data FOLDER")
        trusted = read_trusted_network(self.trusted, problems)
        if problems:
            raise WizardError("nothing was changed", problems)
        return replace(self, folders=paths, devices=devices, source=self.source if paths else "", trusted=trusted)

    @property
    def trusted_network(self) -> str:
        """The network for clear text; "" for a tunnel."""
        return "" if self.trusted == NONE else self.trusted

    @property
    def size_bytes(self) -> int:
        return size_bytes(self.size) if self.size else 0

    @property
    def named_nodes(self) -> list[str]:
        return [node for node in (self.source, *(_split(each)[0] for each in self.devices)) if node]

    def device_of(self, node: str) -> str:
        given = dict(map(_split, self.devices))
        return given.get(node) or given.get("", "")


def size_bytes(text: str) -> int:
    if not (found := re.fullmatch(_SIZE, text)):
        raise WizardError(f"the size is {text!r}; expected one such as 500M or 20G")
    return int(found[1]) << {"M": 20, "G": 30, "T": 40}[found[2].upper()]


def _split(device: str) -> tuple[str, str]:
    node, equals, path = device.partition("=")
    return (node, path) if equals and not device.startswith("/") else ("", device)
