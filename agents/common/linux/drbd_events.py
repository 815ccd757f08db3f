"""Parses `drbdsetup events2 --now --statistics`, whose format DRBD 8.4 and 9 share (drbdsetup(8)). It does no I/O."""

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

    @property
    def disk(self) -> str:
        """The state of this node's first disk, such as `UpToDate`; "" if the resource is down."""
        return self.devices[0].get("disk", "") if self.devices else ""

    @property
    def is_connected(self) -> bool:
        return any(each.get("connection") == "Connected" for each in self.connections)

    @property
    def is_peer_primary(self) -> bool:
        return any(each.get("role") == "Primary" for each in self.connections)

    @property
    def is_in_step(self) -> bool:
        """Whether both disks get each write, and no resync runs."""
        flows = self.of_peer("replication") == "Established" or self.of_peer("replication").startswith("Verify")
        return flows and self.is_up_to_date and self.of_peer("peer-disk") == "UpToDate"

    @property
    def out_of_sync_bytes(self) -> int:
        return 1024 * int(self.of_peer("out-of-sync") or 0)

    def of_peer(self, field: str) -> str:
        """Return a field of the first peer device, or ""."""
        return self.peer_devices[0].get(field, "") if self.peer_devices else ""
