"""Lets a protected unit start only on the node where the cluster has allowed it.

Theory of operation. A guard is a drop-in in /etc with a condition, so it holds from the boot on, whatever asks for the
start: a person, a timer, a socket, another unit or a package. An unmet condition skips a start without an error, and
the journal names the condition (systemd.unit(5)). So the upgrade of a package goes on.

The condition of `START` asks for one of two files in /run, and a boot removes both:

* the drop-in of a unit that the cluster has started (`agents.runner.systemd.units`). 0.6.0 writes it, too, and so do
  the tools that run an operation by hand. None of them can be locked out.
* a permit, which the daemon gives for all other reasons (`crm.daemon.executor.unit_guards`). systemd looks for it at
  each start, so it needs no reload.

The condition has no `|`, because systemd would join it with such conditions of the unit itself.

systemd starts the parts of a wrapper even if it skips the wrapper. So they have a guard that asks for its files.

A unit with a volume has a second guard, `DATA`. It holds in maintenance, too, because the data may be elsewhere.
"""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence

START: Final = "zzz-guard.from-vigil.conf"
"""An empty condition in a later drop-in would cancel it. Nodes compare no file with `.from-vigil` in its name."""
DATA: Final = "vigil-data.conf"
PREPARING: Final = "zzy-preparing.from-vigil.conf"
"""A unit has it until its installation has ended (`agents.services.provisioning.holding`)."""
_PERMITS: Final = "vigil-allows-the-start-here"
_HEAD: Final = f"""\
# Written by Vigil: this unit starts only on the node where the cluster runs it. crm unprotect removes this file.
# To start it by hand, put its service into maintenance. While vigild is stopped, make its file in /run/{_PERMITS}.
[Unit]
"""


def format_start(owners: Iterable[str]) -> str:
    """Return the guard of a unit that may start where one of these units may."""
    paths = (f"{_format_permit(each)},systemd/system/{_format_name(each)}.d/*-vigil.conf" for each in sorted(owners))
    return f"{_HEAD}ConditionPathExistsGlob=/run/{{{','.join(paths)}}}\n"


def _format_permit(unit: str) -> str:
    return f"{_PERMITS}/{_format_name(unit)}"


def _format_name(unit: str) -> str:
    """Return a pattern for a unit's name. A backslash is the only special character that a name can have."""
    return unit.replace("\\", "?")


@dataclass(frozen=True, slots=True)
class Guards:
    """The guards and permits of a machine. All functions raise OSError. Changed guards need a `daemon-reload`."""

    units: Path = Path("/etc/systemd/system")
    permits: Path = Path("/run", _PERMITS)

    def locate(self, unit: str, kind: str = START) -> Path:
        return self.units / f"{unit}.d" / kind

    def write(self, unit: str, text: str, kind: str = START) -> None:
        durable.write(self.locate(unit, kind), text)

    def remove(self, unit: str, kind: str = START) -> None:
        durable.delete(file := self.locate(unit, kind))
        with suppress(OSError):  # It has other drop-ins.
            file.parent.rmdir()

    def read(self) -> dict[str, str]:
        """Return the text of each unit's `START` guard."""
        files = (folder / START for folder in presence.glob(self.units, "*.d"))
        found = (each for each in files if presence.exists(each))
        return {each.parent.name.removesuffix(".d"): each.read_text("utf-8", "replace") for each in found}

    def arrange(self, owners: Mapping[str, Collection[str]], texts: Mapping[str, str] = frozendict()) -> bool:
        """Guard exactly these units, each for its owners or with its text. Return whether a file has changed."""
        present, wanted = self.read(), {**texts, **{unit: format_start(names) for unit, names in owners.items()}}
        for unit in present.keys() - wanted.keys():
            self.remove(unit)
        for unit, text in wanted.items():
            if present.get(unit) != text:
                self.write(unit, text)
        return present != wanted

    def release(self, owners: Collection[str]) -> None:
        """Remove the guards of these units, and those of their parts."""
        for unit, text in self.read().items():
            if any(f"{_format_permit(each)}," in text for each in owners):
                self.remove(unit)

    def permit(self, units: Collection[str]) -> None:
        """Let exactly these units start."""
        self.permits.mkdir(exist_ok=True)
        present = {each.name for each in self.permits.iterdir()}
        for unit in {*units} - present:
            (self.permits / unit).touch()
        for unit in present.difference(units):
            (self.permits / unit).unlink(missing_ok=True)
