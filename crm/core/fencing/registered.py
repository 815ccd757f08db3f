"""Devices and topology levels that were registered by hand (`stonith_admin --register`), not configured.

The members share them, and they exist until the last of these members ends. A configured device with the same name has
priority. Registering is for testing a device, and for scripts that were written for Pacemaker.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from agents.types import AgentId
from crm.core.fencing.configuration import FenceConfiguration
from crm.core.fencing.owners import with_owner
from fencing.devices import AgentAbilities, Device, Problem, read
from fencing.topology import Level

Stamp = tuple[int, str]
"""Time of a change (seconds since the epoch) and the node that made it. The later change counts at all members."""


@dataclass(slots=True)
class Registered:
    """All registered devices and levels.

    `devices` has the agent's type and parameters by name. `levels` has devices by target, as it was given (NAME,
    @PATTERN or ATTRIBUTE=VALUE), and index. Change them only with `put_device`, `put_level` and `remove`. Changes that
    several members make at the same time, or while they are separated, are merged.
    """

    devices: dict[str, tuple[str, dict[str, str]]] = field(default_factory=dict)
    levels: dict[tuple[str, int], tuple[str, ...]] = field(default_factory=dict)
    _stamps: dict[tuple[str, int], Stamp] = field(default_factory=dict)
    """Last change of every device and level that was ever registered, by name or target, and index.

    A device has index 0.
    """

    def __bool__(self) -> bool:
        """Return whether anything was ever registered."""
        return bool(self._stamps)

    def put_device(self, name: str, agent: str, parameters: Mapping[str, str], when: Stamp) -> None:
        self.devices[name] = (agent, dict(parameters))
        self._stamp(name, 0, when)

    def put_level(self, target: str, index: int, devices: tuple[str, ...], when: Stamp) -> None:
        self.levels[target, index] = devices
        self._stamp(target, index, when)

    def remove(self, name: str, index: int, when: Stamp) -> bool:
        """Remove a device (index 0) or a level. Return whether it existed."""
        if not self._drop(name, index):
            return False
        self._stamp(name, index, when)
        return True

    def _drop(self, name: str, index: int) -> bool:
        if index:
            return self.levels.pop((name, index), None) is not None
        return self.devices.pop(name, None) is not None

    def _stamp(self, name: str, index: int, when: Stamp) -> None:
        last = max((number for number, _ in self._stamps.values()), default=0)
        self._stamps[name, index] = (max(last + 1, when[0]), when[1])  # clocks differ, and may be set back

    @property
    def agents(self) -> frozenset[AgentId]:
        return frozenset(AgentId("stonith", "", agent) for agent, _ in self.devices.values())

    @property
    def names(self) -> tuple[str, ...]:
        """Names of the devices, and descriptions of the levels."""
        return *self.devices, *(f"level {index} of {target}" for target, index in self.levels)

    def beside(self, configured: FenceConfiguration, abilities: Mapping[AgentId, AgentAbilities]) -> FenceConfiguration:
        """Return the configuration together with the registered devices and levels."""
        own = {device.id for device in configured.devices}
        devices: list[Device] = []
        problems: list[Problem] = []
        for name, (kind, parameters) in self.devices.items():
            if name not in own:
                agent = AgentId("stonith", "", kind)
                device, mistakes = read(name, agent, parameters, abilities=abilities.get(agent))
                levels = (*configured.levels, *self.read_levels())
                device, nameless = with_owner(device, configured.attributes, levels, configured.remotes)
                devices.append(device)
                problems += mistakes if nameless is None else [*mistakes, nameless]
        return replace(
            configured,
            devices=(*configured.devices, *devices),
            levels=(*configured.levels, *self.read_levels()),
            problems=(*configured.problems, *problems),
            agents=configured.agents | self.agents,
        )

    def read_levels(self) -> list[Level]:
        found = []
        for (target, index), devices in self.levels.items():
            name, equals, value = target.partition("=")
            if target.startswith("@"):
                found.append(Level(index, devices, pattern=target[1:]))
            elif equals:
                found.append(Level(index, devices, attribute=(name, value)))
            else:
                found.append(Level(index, devices, target=target))
        return found

    def to_json(self) -> dict[str, Any]:
        return {
            "devices": [[name, agent, parameters] for name, (agent, parameters) in self.devices.items()],
            "levels": [[target, index, list(devices)] for (target, index), devices in self.levels.items()],
            "stamps": [[name, index, *stamp] for (name, index), stamp in self._stamps.items()],
        }

    def take(self, known: Mapping[str, Any]) -> None:
        """Merge the registrations of another member. The last change of each device and level counts."""
        devices = {str(name): (str(agent), dict(parameters)) for name, agent, parameters in known["devices"]}
        levels = {(str(target), int(index)): tuple(names) for target, index, names in known["levels"]}
        for name, index, number, by in known["stamps"]:
            if (number, by) <= self._stamps.get((name, index), (-1, "")):
                continue
            self._stamps[name, index] = (number, by)
            if name in devices and not index:
                self.devices[name] = devices[name]
            elif (name, index) in levels:
                self.levels[name, index] = levels[name, index]
            else:
                self._drop(name, index)
