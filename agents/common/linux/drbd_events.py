"""Parses `drbdsetup events2 --now --statistics`, whose format DRBD 8.4 and 9 share (drbdsetup(8)). It does no I/O."""

from __future__ import annotations

from dataclasses import dataclass

Fields = dict[str, str]


@dataclass(frozen=True, slots=True)
class Events:
    """The objects of one DRBD resource, each with its fields."""

    resources: list[Fields]
    devices: list[Fields]
    connections: list[Fields]
    peer_devices: list[Fields]
    is_complete: bool

    @classmethod
    def of(cls, name: str, text: str) -> Events:
        def objects(kind: str) -> list[Fields]:
            lines = (line.split() for line in text.splitlines() if line.startswith(f"exists {kind} name:{name} "))
            return [dict(word.partition(":")[::2] for word in words) for words in lines]

        own, devices, peers, volumes = map(objects, ("resource", "device", "connection", "peer-device"))
        return cls(own, devices, peers, volumes, "exists -" in text)

    @property
    def is_primary(self) -> bool:
        return any(each.get("role") == "Primary" for each in self.resources)

    @property
    def is_up_to_date(self) -> bool:
        """Whether this node's own disks have all data."""
        return {each.get("disk") for each in self.devices} == {"UpToDate"}

    def of_peer(self, field: str) -> str:
        """Return a field of the first peer device, or ""."""
        return self.peer_devices[0].get(field, "") if self.peer_devices else ""
