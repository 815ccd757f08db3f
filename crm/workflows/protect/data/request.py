"""What a user asks of `crm protect --data`."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Final

from agents.storage.drbd import facts
from crm.workflows.wizards.recipes import WizardError

_SIZE: Final = re.compile(r"([1-9][0-9]{0,6}) ?([MGT])(?:i?B)?", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class DataRequest:
    """`devices`: each is DEVICE for both nodes, or NODE=DEVICE. `source`: the node whose folders count."""

    folders: tuple[str, ...] = ()
    size: str = ""
    devices: tuple[str, ...] = ()
    source: str = ""

    @classmethod
    def of(cls, folders: Sequence[str], size: str = "", devices: Sequence[str] = (), source: str = "") -> DataRequest:
        """Return the wish for what a user has typed. Raise WizardError with all mistakes."""
        paths = tuple(dict.fromkeys(str(PurePosixPath(each)) for each in folders))
        problems = list(facts.mistakes(paths))
        if size and not _SIZE.fullmatch(size):
            problems.append(f"--data-size is {size!r}; expected a size such as 500M or 20G")
        for each in devices:
            if not facts.DEVICE.fullmatch(_split(each)[1]):
                problems.append(f"--data-device is {each!r}; expected one such as /dev/sdb or alpha=/dev/sdb")
        if len({_split(each)[0] for each in devices}) < len(devices):
            problems.append("--data-device names two devices for a node; expected NODE=DEVICE for each")
        if (size or devices) and not paths:
            problems.append("--data-size and --data-device need --data FOLDER")
        if problems:
            raise WizardError("nothing was changed", problems)
        return cls(paths, size, tuple(devices), source if paths else "")

    @property
    def size_bytes(self) -> int:
        return size_bytes(self.size) if self.size else 0

    @property
    def named_nodes(self) -> list[str]:
        return [node for node in (self.source, *(_split(each)[0] for each in self.devices)) if node]

    def device_of(self, node: str) -> str:
        given = dict(map(_split, self.devices))
        return given.get(node) or given.get("", "")

    @property
    def words(self) -> list[str]:
        options = {
            "--data": self.folders,
            "--data-size": [self.size],
            "--data-device": self.devices,
            "--source": [self.source],
        }
        return [word for option, values in options.items() for value in values if value for word in (option, value)]


def size_bytes(text: str) -> int:
    if not (found := _SIZE.fullmatch(text)):
        raise WizardError(f"the size is {text!r}; expected one such as 500M or 20G")
    return int(found[1]) << {"M": 20, "G": 30, "T": 40}[found[2].upper()]


def _split(device: str) -> tuple[str, str]:
    node, equals, path = device.partition("=")
    return (node, path) if equals and not device.startswith("/") else ("", device)
